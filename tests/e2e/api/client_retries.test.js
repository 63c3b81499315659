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

// Starts a call, and then announces a handover. Returns a function that delivers a message past the channel.
async function inHandover(world, call) {
  const channel = Object.assign(world.channel(), { topic: "api:1", onMessage: (_event, payload) => payload });
  const listeners = [];
  Object.assign(channel.socket, { onMessage: (listener) => listeners.push(listener), onClose() {}, onOpen() {} });
  world.workMs = () => 600000;
  call(world.client.createClient(channel));
  await world.pass(500);
  world.emit("error", { reason: "restart" });
  return (message) => listeners.forEach((listener) => listener(message));
}

for (const [topic, event, drained, sendings] of [
  ["beamgate:handover", "drained", "api:1", 2],
  ["beamgate:handover", "drained", "api:10", 1],
  ["beamgate:handover", "drained", "api:", 1],
  ["beamgate:handover", "other", "api:1", 1],
  ["room", "drained", "api:1", 1],
])
  it(`in a handover of api:1, ${event} of ${drained} on ${topic} makes ${sendings} of an unanswered call`, async () => {
    const world = new LiveWorld();
    const deliver = await inHandover(world, (api) => api.attempt("board/save", { row: 0 }));
    deliver({ topic, event, payload: { topic: drained } });
    world.emit("phx_reply", { status: "ok" }, "1");
    await world.pass(500);
    assert.equal(world.requests.length, sendings);
  });

it("a call whose acknowledgement has come without its reply is not sent again in a handover", async () => {
  const world = new LiveWorld();
  const deliver = await inHandover(world, (api) => api.attempt("board/save", { row: 0 }));
  world.emit("phoenix_gen_api", { request_id: world.requests[0].request_id, success: true, async: true });
  deliver({ topic: "beamgate:handover", event: "drained", payload: { topic: "api:1" } });
  world.emit("phx_reply", { status: "ok" }, "1");
  await world.pass(500);
  assert.equal(world.requests.length, 1);
});

it("in a handover, only the dropped answer of the call's own topic, event and id is taken", async () => {
  const world = new LiveWorld();
  let answer;
  const deliver = await inHandover(world, (api) => (answer = api.call("board/save", { row: 0 })));
  const { request_id } = world.requests[0];
  const send = (result, change, id = request_id) => {
    const payload = { request_id: id, success: true, result };
    deliver({ topic: "api:1", event: "phoenix_gen_api", join_ref: "0", payload, ...change });
  };
  for (const change of [{ topic: "api:10" }, { event: "phoenix_gen_api2" }, { join_ref: "1" }, { join_ref: null }])
    send(change, change);
  send("another call's", {}, `${request_id}0`);
  send("own");
  assert.equal(await answer, "own");
});

it("two clients of a channel neither get each other's answers nor stop each other's streams", async () => {
  let draws = 0;
  const world = new LiveWorld(() => 1 / (2 + draws++));
  const clients = [world.api, world.client.createClient(world.channel())];
  const rows = Promise.all(clients.map(async (api, row) => (await api.call("board/get", { row })).row));
  void world.api.chunks("board/get:changes", { row: 0 }).next();
  await world.pass(1000);
  assert.deepEqual([await rows, world.twins.size], [[0, 1], 1]);
});

// Each function starts something that waits in vain. Its client has these options.
const silentChannel = (world, options) => {
  world.workMs = () => 2 ** 32;
  return world.client.createClient(world.channel(), options).call("board/save", { row: 0 });
};
const lostChannel = (world, options) => {
  world.connection = null;
  return silentChannel(world, options);
};
const httpClient = (world, options) => world.client.createHttpClient("/api", options);
const never = () => new Promise(() => {});
const silentFetch = (world, options) => httpClient(world, { ...options, fetch: never }).call("board/save");
const silentToken = (world, options) => httpClient(world, { ...options, token: never }).call("board/save");
const silentStream = (world, options) => {
  const fetch = async () => ({ ok: true, body: { getReader: () => ({ read: never }) } });
  return httpClient(world, { ...options, fetch }).stream("board/feed").next();
};

for (const [start, outcome, fixedMs] of [
  [silentChannel, "unknown"],
  [lostChannel, "not_run"],
  [silentFetch, "unknown"],
  [silentToken, "not_run"],
  [silentStream, "unknown", 45000],
])
  it(`the wait of a ${start.name} lasts its time, and ends as ${outcome}`, async () => {
    for (const [timeoutMs, ms] of [[undefined, 60000], [700, 700], [2 ** 40, 2 ** 31 - 1]]) {
      const world = new LiveWorld();
      let failure;
      start(world, { timeoutMs }).catch((error) => (failure = error));
      await world.pass((fixedMs ?? ms) - 1);
      assert.equal(failure, undefined);
      await world.pass(2);
      assert.equal(failure?.outcome, outcome);
    }
  });

it("by HTTP, a retry waits for Retry-After, and has the token of its own time", async () => {
  const world = new LiveWorld();
  const [tokens, sent] = [["ann", "eve", undefined], []];
  const refusal = response(429, { message: "no", outcome: "not_run", can_retry: true });
  const fetch = async (_url, { headers }) => {
    sent.push([Math.floor((world.now - began) / 1000), headers.authorization]);
    return { ...(await refusal()), headers: new Headers({ "retry-after": "7" }) };
  };
  const began = world.now;
  await errorOf(world, httpClient(world, { fetch, token: () => tokens.shift() }));
  assert.deepEqual(sent, [[0, "Bearer ann"], [7, "Bearer eve"], [14, undefined]]);
});

it("each way asks for exactly the service, function and version that it is given", async () => {
  const world = new LiveWorld();
  const name = "a%2F..%2Fb/c%3Fd%40e@1.0.0";
  const fetch = (url, { headers }) => response(200, [url, headers["api-version"]])();
  assert.deepEqual(await httpClient(world, { fetch }).call(name), ["/api/a%2F..%2Fb/c%3Fd%40e", "1.0.0"]);
  await Promise.all([world.api.call(name), world.pass(100)]);
  const { service, request_type, version } = world.requests[0];
  assert.deepEqual([service, request_type, version], ["a/../b", "c?d@e", "1.0.0"]);
});

it("each method tells the page of a missing login, and of no other refusal", async () => {
  for (const code of ["unauthenticated", "permission_denied"])
    for (const method of ["call", "attempt", "stream", "chunks", "live"]) {
      const world = new LiveWorld();
      let logins = 0;
      world.refusal = () => ({ code, error: "no" });
      const started = world.client.createClient(world.channel(), { onUnauthenticated: () => logins++ })[method]("a/b");
      (started.next?.() ?? started).catch(() => {});
      await world.pass(1000);
      assert.equal(logins, code === "unauthenticated" ? 1 : 0, `${method} ${code}`);
    }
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

it("a token is renewed when half of its time has passed", async () => {
  const world = new LiveWorld();
  const socket = renewableSocket(world);
  world.client.createClient({ ...world.channel(), socket }, { token: () => "new" });
  await world.pass(29999);
  assert.deepEqual(socket.tokens, []);
  await world.pass(2);
  assert.deepEqual(socket.tokens, ["new"]);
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
