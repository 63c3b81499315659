// The soak's followers, who use the generated client's live() by fetch. Whatever breaks meanwhile, each result is the
// follower's own, and the last is the current one (F-5810, F-5812).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { runInThisContext } = require("node:vm");
const { ROOT, atLast } = require("../harness");
const { pause } = require("./soak_pace");
const { compileClient } = require("./till");

const DELAY_MS = 500;

// The result changes once, at the time `at`, so the nodes need no shared state.
async function follow(api, v) {
  const signal = AbortSignal.timeout(atLast(120000));
  for await (const [own, hasRung] of api.live("steady/alarm", { v, at: Date.now() + DELAY_MS }, { signal })) {
    assert.equal(own, v);
    if (hasRung) return;
  }
  assert.fail("the loop has ended");
}

// Follows at the gateways in turn, until over() says so.
async function followAlarms(ledger, over) {
  const source = fs.readFileSync(`${ROOT}/rel/client/typed_client.ts`, "utf8");
  const { createHttpClient } = runInThisContext(compileClient(source));
  for (let n = 0; !over(); n++, await pause(1000)) {
    const { name, port } = ledger.gateways[n % ledger.gateways.length];
    const asUser = (url, init) => fetch(`${url}?user_id=follower`, init);
    try {
      await follow(createHttpClient(`http://127.0.0.1:${port}/api`, { fetch: asUser }), `follower${n}`);
    } catch (error) {
      ledger.violations.push(`a follower at ${name}: ${error.message}`);
    }
  }
}

module.exports = { followAlarms };
