// The generated client repeats a call only if it has not run, and says so only if it knows (E-3200).
// @quick
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { LiveWorld } = require("../support/live_world");

const RETRIES = 2;

// Lets two minutes pass, and returns the call's error.
async function errorOf(world, api) {
  const result = api.attempt("board/save", { row: 0 }, { retries: RETRIES });
  await world.pass(120000);
  return (await result).error;
}

const response = (status, body) => async () => ({
  ok: status < 300,
  status,
  headers: new Headers(),
  text: async () => (typeof body === "string" ? body : JSON.stringify(body)),
});

async function byHttp(answer) {
  const world = new LiveWorld();
  let tries = 0;
  const fetch = () => {
    tries++;
    return answer();
  };
  const { outcome } = await errorOf(world, world.client.createHttpClient("/api", { fetch }));
  return [outcome, tries];
}

for (const outcome of ["not_run", "unknown", "answered"])
  for (const can_retry of [true, false]) {
    const expected = [outcome, outcome === "not_run" && can_retry ? 1 + RETRIES : 1];
    const refusal = { code: "unavailable", outcome, can_retry };

    it(`by channel, an error with ${outcome} and can_retry: ${can_retry}`, async () => {
      const world = new LiveWorld();
      world.refusal = () => ({ ...refusal, error: "no" });
      assert.deepEqual([(await errorOf(world, world.api)).outcome, world.requests.length], expected);
    });

    it(`by HTTP, an error with ${outcome} and can_retry: ${can_retry}`, async () => {
      for (const status of [409, 429, 500, 503])
        assert.deepEqual(await byHttp(response(status, { ...refusal, message: "no" })), expected, `${status}`);
    });
  }

// Without requests.typed_errors, an answer has no code.
for (const [refusal, isRepeated] of [
  [{ error: "Permission denied" }, false],
  [{ error: "Permission denied", outcome: "answered" }, false],
  [{ error: "Permission denied", code: "permission_denied" }, false],
  [{ error: "Service temporarily unavailable", can_retry: true }, true],
  [{ error: "Call timed out", outcome: "unknown" }, true],
])
  for (const [kind, follow] of Object.entries({
    "a live result": (api) => api.live("board/get", { row: 0 }),
    "a stream with restart": (api) => api.stream("board/feed", {}, { restart: true }),
  }))
    it(`${kind} ${isRepeated ? "starts again after" : "ends with"} ${JSON.stringify(refusal)}`, async () => {
      const world = new LiveWorld();
      world.refusal = () => refusal;
      let failure;
      follow(world.api).next().catch((error) => (failure = error.message));
      await world.pass(60000);
      const earlier = world.requests.length;
      await world.pass(120000);
      assert.equal(world.requests.length > earlier, isRepeated);
      assert.equal(failure, isRepeated ? undefined : refusal.error);
    });

const NO_ANSWERS = {
  "a proxy's 500": response(500, ""),
  "a proxy's 502": response(502, "<h1>Bad Gateway</h1>"),
  "a proxy's 503": response(503, { message: "no healthy upstream" }),
  "a proxy's 504": response(504, "null"),
  "a page in place of the result": response(200, "<html>"),
  "a lost connection": () => Promise.reject(new TypeError("fetch failed")),
  silence: () => new Promise(() => {}),
};
for (const [name, answer] of Object.entries(NO_ANSWERS))
  it(`after ${name}, the outcome is unknown and the call is not repeated`, async () =>
    assert.deepEqual(await byHttp(answer), ["unknown", 1]));

it("by channel, the same holds for a connection that ends while the call runs", async () => {
  const world = new LiveWorld();
  world.workMs = () => 1000;
  world.later(500, () => {
    world.connection = {};
    world.listeners.error[0]();
  });
  assert.deepEqual([(await errorOf(world, world.api)).outcome, world.requests.length], ["unknown", 1]);
});

for (const [topic, event, drained, sendings] of [
  ["beamgate:handover", "drained", "api:1", 2],
  ["beamgate:handover", "drained", "api:10", 1],
  ["beamgate:handover", "drained", "api:", 1],
  ["beamgate:handover", "other", "api:1", 1],
  ["room", "drained", "api:1", 1],
])
  it(`in a handover of api:1, ${event} of ${drained} on ${topic} makes ${sendings} of an unanswered call`, async () => {
    const world = new LiveWorld();
    const channel = Object.assign(world.channel(), { topic: "api:1" });
    const listeners = [];
    Object.assign(channel.socket, { onMessage: (listener) => listeners.push(listener), onClose() {}, onOpen() {} });
    world.workMs = () => 2000;
    void world.client.createClient(channel).attempt("board/save", { row: 0 });
    await world.pass(500);
    world.emit("error", { reason: "restart" });
    for (const listener of listeners) listener({ topic, event, payload: { topic: drained } });
    world.emit("phx_reply", { status: "ok" }, channel.joinRef());
    await world.pass(500);
    assert.equal(world.requests.length, sendings);
  });

// Returns a socket whose token has a minute left, and which notes the tokens that renew it.
function renewableSocket(world) {
  const tokens = [];
  const reply = {
    receive(status, hook) {
      if (status === "ok") hook({ expires_in_ms: 60000 });
      return reply;
    },
  };
  const push = (_event, { token }) => tokens.push(token) && reply;
  const channel = { canPush: () => true, join: () => reply, push, onError() {}, onClose() {} };
  return { ...world.channel().socket, tokens, channel: () => channel, onError() {} };
}

it("each socket is renewed once, with the token of its newest client", async () => {
  const world = new LiveWorld();
  const [shared, other] = [renewableSocket(world), renewableSocket(world)];
  const addClient = (socket, token) => world.client.createClient({ ...world.channel(), socket }, { token });
  addClient(shared, () => "admin");
  await world.pass(31000);
  addClient(shared, () => "demoted");
  addClient(shared, undefined);
  addClient(other, () => "eve");
  await world.pass(31000);
  assert.deepEqual([shared.tokens, other.tokens], [["admin", "demoted"], ["eve"]]);
});

it("a stream that has started is not repeated for a call in onStart that has not run", async () => {
  const world = new LiveWorld();
  let starts = 0;
  const refusal = response(503, { code: "unavailable", message: "no", outcome: "not_run", can_retry: true });
  const fetch = async (url) => {
    if (url.endsWith("save")) return refusal();
    starts++;
    const unread = [Buffer.from("event: start\ndata: null\n\n")];
    const read = () => (unread.length ? Promise.resolve({ value: unread.pop() }) : new Promise(() => {}));
    return { ok: true, body: { getReader: () => ({ read }) } };
  };
  const api = world.client.createHttpClient("/api", { fetch });
  const first = api.stream("board/feed", {}, { retries: RETRIES, onStart: () => api.call("board/save") }).next();
  const failure = first.catch((error) => error);
  await world.pass(120000);
  assert.deepEqual([(await failure).code, starts], ["unavailable", 1]);
});

it("by HTTP, followers of one live result with different tokens each get their own", async () => {
  const world = new LiveWorld();
  let user;
  const subscribers = [];
  const fetch = async (url, { headers }) => {
    if (url.endsWith("changes")) subscribers.push(headers.authorization);
    const unread = [Buffer.from("event: next\ndata: true\n\n")];
    const read = () => (unread.length ? Promise.resolve({ value: unread.pop() }) : new Promise(() => {}));
    return { ok: true, body: { getReader: () => ({ read }) }, text: async () => JSON.stringify(headers.authorization) };
  };
  const api = world.client.createHttpClient("/api", { fetch, token: () => user });
  for (user of ["ann", "eve"]) {
    const first = api.live("board/mine").next();
    await world.pass(1000);
    assert.equal((await first).value, `Bearer ${user}`);
  }
  assert.deepEqual(subscribers, ["Bearer ann", "Bearer eve"]);
});
