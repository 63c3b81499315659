// Each way to start that the manual and rel/ show, for a single application after the installer (F-7356).
"use strict";
const { describeStarts } = require("../support/starts");

describeStarts({ umbrella: false });
