// A gateway is ready before its nodes have described their functions. It waits only some seconds for a slow node, and
// then refuses `ctl types`, the OpenAPI document and the list of tools (E-2303).
"use strict";
const assert = require("node:assert/strict");
const { ctl, eventually } = require("../harness");

// Resolves with the output of `ctl types` when the gateway has the descriptions of all its services.
function awaitTypes(gateway, ...args) {
  const types = async () => {
    const { code, out, err } = await ctl(gateway, "types", ...args);
    assert.equal(code, 0, err);
    return out;
  };
  return eventually(types, `the nodes of ${gateway.name} describe their functions`, 180000);
}

module.exports = { awaitTypes };
