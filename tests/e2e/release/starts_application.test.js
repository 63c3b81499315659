// Each way to start that the manual and rel/ show, for a single application after the installer (F-7356).
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { untakenStarts } = require("../support/start_commands");
const { describeStarts } = require("../support/starts");

describeStarts({ umbrella: false });

it("the manual and rel/ show no other way to start", () => assert.deepEqual(untakenStarts(), []));
