// Each way to start that the manual and rel/ show, for an umbrella, except those that differ only for the gateway.
"use strict";
const { describeStarts } = require("../support/starts");

describeStarts({ umbrella: true });
