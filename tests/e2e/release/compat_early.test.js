// What the releases before the last offered keeps working.
// @slow repeats for each release most of what `compat` observes for the last
// @unwatched the records were made without watchers
"use strict";
const { describeRelease, earlierReleases } = require("../../compat/replay");

earlierReleases.forEach(describeRelease);
