// The soak's guests, who use the generated client by fetch. Calls may fail while things break, but a guest reaches only
// the functions for anyone, as nobody, and each stream that starts gives its own item (F-261 to F-265).
"use strict";
const assert = require("node:assert/strict");
const { runInThisContext } = require("node:vm");
const { pause } = require("./soak_pace");
const { clientSource, compileClient } = require("../till");

function mayGuestsCall({ sockets }) {
  const [channel] = sockets[0].channels;
  return !channel.require_user;
}

// The stream ends only by the check of its scope (F-5410).
async function leaveTeam(api, team) {
  let seen = [];
  const follow = async () => {
    const options = { restart: true, onStart: () => (seen = []) };
    for await (const item of api.chunks("steady/leaving_stream", { team }, options)) seen.push(item);
  };
  await assert.rejects(follow, { code: "permission_denied" });
  assert.deepEqual(seen, [team]);
}

async function visit(api, settings, v) {
  assert.ok((await api.attempt("steady/for_users")).error, "a function for users has answered");
  const { error } = await api.attempt("steady/for_guests", { stray: 1 });
  assert.ok(error, "a stray argument was ignored");
  let seen = [];
  const options = { restart: true, onStart: () => (seen = ["start"]) };
  for await (const item of api.chunks("steady/guest_stream", { v }, options)) seen.push(item);
  assert.deepEqual(seen, ["start", [v, null]]);
  assert.ok(mayGuestsCall(settings), "a guest was admitted");
  const { scope_check_interval_ms: intervalMs, typed_errors: hasCodes } = settings.requests;
  if (intervalMs && hasCodes) await leaveTeam(api, v);
}

// Visits the gateways in turn, until over() says so.
async function callAsGuests(ledger, over) {
  const source = clientSource();
  const { createHttpClient } = runInThisContext(compileClient(source));
  for (let n = 0; !over(); n++, await pause(1000)) {
    const { name, port, settings } = ledger.gateways[n % ledger.gateways.length];
    try {
      await visit(createHttpClient(`http://127.0.0.1:${port}/api`), settings, `guest${n}`);
    } catch (error) {
      const isRightlyRefused = error.code === "unauthenticated" && !mayGuestsCall(settings);
      if (!isRightlyRefused) ledger.violations.push(`a guest of ${name}: ${error.message}`);
    }
  }
}

module.exports = { callAsGuests };
