// What the last release offered keeps working, and so do the configuration files and snapshots of all releases.
// @check
// @unwatched the records were made without watchers
"use strict";
const { describeFiles, describeRelease, earlierReleases, lastRelease } = require("../../compat/replay");

describeRelease(lastRelease);
describeFiles(earlierReleases);
