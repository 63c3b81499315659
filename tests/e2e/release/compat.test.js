// What the last release offered keeps working, and so do the configuration files and snapshots of all releases.
// @check
"use strict";
const { describeFiles, describeRelease, earlierReleases, lastRelease } = require("../../compat/replay");

describeRelease(lastRelease);
describeFiles(earlierReleases);
