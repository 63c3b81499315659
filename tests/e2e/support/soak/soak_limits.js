// The soak's input past the limits on one message. Each gateway refuses it, or in a dry run serves it, and goes on.
"use strict";
const assert = require("node:assert/strict");
const { Conn } = require("../../client");
const { atLast, within } = require("../../harness");
const { PAST_JSON_LIMITS } = require("./soak_kinds");

const MALFORMED = 1011;

// Returns whether all calls have their answers. The second one is too long even to be read (E-020).
async function callPastLimits(client) {
  const { requests, limits } = client.gateway.settings;
  const max = requests.max_payload_bytes;
  const send = (name, args) => client.send(name, { service: "steady", args });
  const tooLong = [max, 2 * max + 2000].map((bytes) => send("too_long", { padding: "x".repeat(bytes) }));
  const served = [...(limits.dry_run ? Object.keys(PAST_JSON_LIMITS) : []), "echo"].map((name) => send(name));
  const calls = [...tooLong, ...served];
  await client.answers(calls);
  for (const q of tooLong) q.mustNotRun = true;
  return calls.every((q) => q.outcome);
}

// Returns whether the gateway has closed the socket for that message, and not for another reason.
async function isClosedFor(gateway, padding) {
  const conn = await Conn.open(gateway, "user_id=past&vsn=2.0.0").catch(() => null);
  if (!conn) return false;
  conn.send(["1", "1", "api:lobby", "phx_join", { padding }]);
  const { code } = await within(atLast(120000), conn.closed, "the close for a message past a limit");
  assert.doesNotMatch(conn.inbox.items.join(), /phx_reply/);
  return code === MALFORMED;
}

// Resolves with whether the client's gateway has judged all such input.
async function sendPastLimits(client) {
  const paddings = client.gateway.settings.limits.dry_run ? [] : Object.values(PAST_JSON_LIMITS);
  const closes = paddings.map((padding) => isClosedFor(client.gateway, padding));
  return (await Promise.all([callPastLimits(client), ...closes])).every(Boolean);
}

module.exports = { sendPastLimits };
