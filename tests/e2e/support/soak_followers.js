// The soak's followers, who use the generated client's live() by fetch, and with shared loops by a channel. Whatever
// breaks meanwhile, each result is the follower's own, and the last is the current one (F-5810, F-5812, F-7421).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { runInThisContext } = require("node:vm");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, atLast, sleep } = require("../harness");
const { pause } = require("./soak_pace");
const { compileClient } = require("./till");

const DELAY_MS = 500;

// The result changes once, at the time `at`, so the nodes need no shared state.
async function follow(api, v, at) {
  const signal = AbortSignal.timeout(atLast(120000));
  for await (const [own, hasRung] of api.live("steady/alarm", { v, at }, { signal })) {
    assert.equal(own, v);
    if (hasRung) return;
  }
  assert.fail("the loop has ended");
}

function followByFetch({ createHttpClient }, port, v) {
  const asUser = (url, init) => fetch(`${url}?user_id=follower`, init);
  return follow(createHttpClient(`http://127.0.0.1:${port}/api`, { fetch: asUser }), v, Date.now() + DELAY_MS);
}

// Two equal loops begin together, a third comes late, and a fourth has other arguments.
async function followByChannel({ createClient }, port, v) {
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport: WebSocket, params: { user_id: "follower" } });
  const channel = socket.channel("api:lobby");
  const [api, at] = [createClient(channel, { event: "api" }), Date.now() + DELAY_MS];
  socket.connect();
  channel.join();
  try {
    const late = sleep(DELAY_MS / 2).then(() => follow(api, v, at));
    await Promise.all([follow(api, v, at), follow(api, v, at), late, follow(api, `${v}b`, at)]);
  } finally {
    channel.leave(1);
    socket.disconnect();
  }
}

// Follows at the gateways in turn, until over() says so.
async function followAlarms(ledger, over) {
  const source = fs.readFileSync(`${ROOT}/rel/client/typed_client.ts`, "utf8");
  const client = runInThisContext(compileClient(source));
  for (let n = 0; !over(); n++, await pause(1000)) {
    const { name, port } = ledger.gateways[n % ledger.gateways.length];
    try {
      await Promise.all([followByFetch, followByChannel].map((way) => way(client, port, `follower${n}`)));
    } catch (error) {
      ledger.violations.push(`a follower at ${name}: ${error.message}`);
    }
  }
}

module.exports = { followAlarms };
