// Results of the last release that today's program deliberately does not give. A row is
// { probe: /^ctl --json stats$/, result: /^\.old_field/, why: "..." }, with patterns for record/offers.txt.
// A break for users also stands in CHANGELOG.md. A row that nothing needs fails the test.
"use strict";

module.exports = [];
