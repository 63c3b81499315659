// What each release offered keeps working.
// @check
"use strict";
const { describeRelease, releases } = require("../../compat/replay");

releases.forEach(describeRelease);
