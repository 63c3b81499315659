// The soak's followers, who use the generated client's live() by fetch, with shared loops by a channel, and through
// TanStack Query. Whatever breaks meanwhile, each result is the follower's own, and the last is the current one
// (F-5810, F-5812, F-7421, F-8542).
"use strict";
const assert = require("node:assert/strict");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { atLast, eventually, sleep } = require("../../harness");
const { QueryTab, loadAsInBrowser } = require("../query_tab");
const { pause } = require("./soak_pace");
const { clientSource } = require("../till");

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

function httpClient({ createHttpClient }, port) {
  const asUser = (url, init) => fetch(`${url}?user_id=follower`, init);
  return createHttpClient(`http://127.0.0.1:${port}/api`, { fetch: asUser });
}

const followByFetch = (client, port, v) => follow(httpClient(client, port), v, Date.now() + DELAY_MS);

async function followByQuery(client, port, v) {
  const tab = new QueryTab(client, httpClient(client, port), "steady/alarm", { v, at: Date.now() + DELAY_MS });
  const hasRung = () => tab.shown?.[1];
  await eventually(() => hasRung() || tab.error, "the alarm in a query", 120000).finally(tab.close);
  assert.ifError(tab.error);
  for (const [own] of tab.results) assert.equal(own, v);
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

const WAYS = [followByFetch, followByChannel, followByQuery];

// Follows at the gateways in turn, until over() says so.
async function followAlarms(ledger, over) {
  const source = clientSource();
  const client = loadAsInBrowser(source);
  for (let n = 0; !over(); n++, await pause(1000)) {
    const { name, port } = ledger.gateways[n % ledger.gateways.length];
    try {
      await Promise.all(WAYS.map((way) => way(client, port, `follower${n}`)));
    } catch (error) {
      ledger.violations.push(`a follower at ${name}: ${error.message}`);
    }
  }
}

module.exports = { followAlarms };
