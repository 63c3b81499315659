// What the releases before the last three offered keeps working.
// @check
"use strict";
const { describeRelease, earlyReleases } = require("../../compat/replay");

earlyReleases.forEach(describeRelease);
