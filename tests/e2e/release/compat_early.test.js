// What the releases before the last offered keeps working.
// @slow repeats for each release most of what `compat` observes for the last
"use strict";
const { describeRelease, earlierReleases } = require("../../compat/replay");

earlierReleases.forEach(describeRelease);
