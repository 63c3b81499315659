// What the last three releases offered keeps working.
// @check
"use strict";
const { describeRelease, recentReleases } = require("../../compat/replay");

recentReleases.forEach(describeRelease);
