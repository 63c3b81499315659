// Each way to start that the manual and rel/ show, for an umbrella.
"use strict";
const { describeStarts } = require("../support/starts");

describeStarts({ umbrella: true });
