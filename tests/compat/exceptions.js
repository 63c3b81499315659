// Results of the last release that today's program deliberately does not give. A row is
// { probe: /^ctl --json stats$/, result: /^\.old_field/, why: "..." }, with patterns for the lines of record/offers.txt.
// A break for users also stands in docs/upgrading.md. A row that nothing needs fails the test.
"use strict";

module.exports = [
  {
    probe: /^options (?!.*"jwt"[^}]*"audience").*"jwt".*"jwks_(file|url)"/,
    result: /^exit /,
    why: "a key set without an audience took tokens for other applications",
  },
  { probe: /^import /, result: /^defaults: 1\.3$/, why: "no break: a new file needs no such line" },
  { probe: /"node_overlap"/, result: /./, why: "drain.node_overlap lost confirmed writes, and is deleted" },
];
