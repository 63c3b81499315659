// The client of `ctl types --client` tells what has become of each call (E-3200), on a line with delay.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const { json } = require("node:stream/consumers");
const { after, before, describe, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, Run, atLast, eventually, sleep, within } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { clientSource, compileClient, jwt, startGateway, startLine, startTill } = require("../support/till");

const LIMIT = `rate_limiter:
  api_limits: [{service: till, request_type: limited, key: user_id, max_requests: 1, window_ms: 1000}]`;
let run, till, gateway, createClient, createHttpClient;

const job = (how = "ok") => ({ id: randomUUID(), how });
const runsOf = async ({ id }) => (await till.ids("ran")).filter((other) => other === id).length;
const started = (args) => eventually(() => runsOf(args), "the call runs");
const stopped = ({ id }) => eventually(async () => (await till.ids("stopped")).includes(id), "the producer stops");
const release = ({ id }) => till.run(`Till.release("${id}")`);
const soon = (promise) => within(atLast(10000), promise, "the client");

async function connect(t, { Phoenix = Socket, transport = WebSocket, at = gateway, ...more } = {}) {
  const { params, isDown = false, topic = "api:lobby", ...options } = more;
  const user = randomUUID();
  const line = Object.assign(await startLine(at.port), { isDown });
  const timing = { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 };
  const socket = new Phoenix(line.url, { transport, params: params ?? { token: jwt(user) }, ...timing });
  const channel = socket.channel(topic);
  const closes = [];
  socket.onClose(({ code }) => closes.push(code));
  socket.connect();
  channel.join();
  t.after(() => {
    for (const each of [...socket.channels]) each.leave(1);
    socket.disconnect();
  });
  return { line, socket, channel, closes, user, client: createClient(channel, { event: "api", ...options }) };
}

// Renews the socket with a token that is about to end, so that a test can set its scene at any pace.
async function expire({ socket, user }) {
  const channel = socket.channel("beamgate:token");
  channel.join();
  const renew = (lifeS) =>
    new Promise((resolve) => {
      const push = channel.push("renew", { token: jwt(user, lifeS) }, atLast(10000));
      push.receive("ok", () => resolve(true)).receive("error", () => resolve(false));
    });
  for (let lifeS = 0.3; !(await renew(lifeS)); lifeS *= 2) assert.ok(lifeS < 30);
}

// On a busy machine a short token may be over too early. The scene is then played with a longer one.
async function withShortTokens(play) {
  for (let lifeS = 1; !(await play(lifeS)); lifeS *= 2) assert.ok(lifeS < 16, "no token was long enough");
}

// Resolves with a stream whose producer has begun.
async function watch(client, args, options) {
  const stream = client.stream("till/watch", args, options);
  assert.deepEqual([(await stream.next()).value, (await stream.next()).value], ["started", "watching"]);
  return stream;
}

before(async () => {
  run = await Run.start();
  till = await startTill(run);
  gateway = await startGateway(run, LIMIT);
  ({ createClient, createHttpClient } = runInThisContext(compileClient(await awaitTypes(gateway, "--client"))));
});
after(() => run?.stop());

describe("the generated client", { concurrency: true }, () => {
  it("says whether a failed call has run, and repeats none that may have", async (t) => {
    const { client } = await connect(t, { retries: 3 });
    for (const [name, how, outcome, runs] of [
      ["sync", "refuse", "answered", 1],
      ["async", "raise", "answered", 1],
      ["hooked", "ok", "answered", 1],
      ["hasty", "hold", "unknown", 1],
      ["sync", "return Process.exit(self(), :kill)", "unknown", 1],
      ["sync", 1, "not_run", 0],
      ["async", 1, "not_run", 0],
      ["sync", "x".repeat(2_500_000), "not_run", 0],
      ["missing", "ok", "not_run", 0],
    ]) {
      const args = job(how);
      const { error } = await client.attempt(`till/${name}`, args);
      if (runs) await started(args);
      assert.deepEqual([name, error.outcome, await runsOf(args)], [name, outcome, runs]);
      assert.match(error.requestId, /-\d+$/);
      await release(args);
    }
  });

  it("waits as a rate limit asks, and then repeats the call", async (t) => {
    const { client } = await connect(t);
    const burst = () => Promise.all([1, 2].map(() => client.attempt("till/limited", job())));
    const { error } = await eventually(async () => (await burst()).find((end) => end.error), "a refusal");
    assert.deepEqual([error.outcome, error.canRetry, error.retryAfterMs >= 1000], ["not_run", true, true]);
    const args = job();
    assert.equal(await client.call("till/limited", args, { retries: 5 }), args.id);
    assert.equal(await runsOf(args), 1);
  });

  for (const name of ["phoenix", "phoenix-1.7"]) {
    it(`gets the answers that cross a handover, also after ${name} has tried to join again`, async (t) => {
      const Phoenix = require(name).Socket;
      const connection = await connect(t, { Phoenix });
      const { client, channel, socket, closes } = connection;
      const args = job("hold");
      await client.call("till/sync", job());
      // This hook runs before the channel has seen the notice, so the call crosses it.
      const crossing = new Promise((resolve) => {
        channel.onMessage = (_, payload) => {
          if (payload?.reason === "restart") resolve({ end: client.attempt("till/sync", args) });
          return payload;
        };
      });
      await expire(connection);
      const { end } = await soon(crossing);
      const later = client.call("till/sync", job());
      await eventually(() => channel.state === "joining" && socket.isConnected(), "the attempt to join");
      await release(args);
      assert.deepEqual(await end, { data: args.id });
      await later;
      assert.deepEqual(closes, [1008]);
    });
  }

  it("sends a call again that the gateway has not read before the end of a handover", async (t) => {
    const connection = await connect(t);
    const { client, channel, socket } = connection;
    const [read, unread] = [job(), job()];
    await client.call("till/sync", job());
    const ends = new Promise((resolve) => {
      channel.onMessage = (_, payload) => {
        if (payload?.reason !== "restart") return payload;
        const first = client.attempt("till/none", read);
        socket.conn.send = () => {}; // A busy page sends too late.
        resolve(Promise.all([first, client.attempt("till/sync", unread)]));
        return payload;
      };
    });
    await expire(connection);
    assert.deepEqual(await soon(ends), [{ data: undefined }, { data: unread.id }]);
    await started(read);
    assert.deepEqual([await runsOf(read), await runsOf(unread)], [1, 1]);
  });

  it("keeps an unsent call through failed connects, and never sends one that it has rejected", async (t) => {
    const { client, line, channel, closes } = await connect(t, { isDown: true });
    const [kept, aborted, late] = [job(), job(), job()];
    const controller = new AbortController();
    const keptEnd = client.attempt("till/sync", kept);
    const abortedEnd = client.attempt("till/sync", aborted, { signal: controller.signal });
    const { error } = await createClient(channel, { event: "api", timeoutMs: 50 }).attempt("till/sync", late);
    await eventually(() => closes.length > 1, "failed connects");
    controller.abort();
    line.isDown = false;
    assert.deepEqual(await keptEnd, { data: kept.id });
    assert.deepEqual([error.outcome, error.canRetry, (await abortedEnd).error.outcome], ["not_run", true, "not_run"]);
    await assert.rejects(client.call("till/sync", aborted, { signal: controller.signal }), { outcome: "not_run" });
    await client.call("till/sync", job());
    assert.deepEqual([await runsOf(kept), await runsOf(aborted), await runsOf(late)], [1, 0, 0]);
  });

  const withFallback = (name) =>
    class extends require(name).Socket {
      constructor(url, options) {
        super(url, { ...options, longPollFallbackMs: atLast(10000) });
      }
    };

  for (const name of ["phoenix", "phoenix-1.7"])
    it(`${name} returns to a WebSocket that has worked, although connects fail (F-5816)`, async (t) => {
      const { client, line, socket, closes } = await connect(t, { Phoenix: withFallback(name) });
      await client.call("till/sync", job());
      line.isDown = true;
      line.cut();
      await eventually(() => closes.length > 2 || socket.transport !== WebSocket, "failed connects");
      assert.equal(socket.transport, WebSocket);
      line.isDown = false;
      await client.call("till/sync", job());
    });

  it("still falls back to long polling if no WebSocket has worked (F-5816)", async (t) => {
    const { client, line, socket } = await connect(t, { Phoenix: withFallback("phoenix"), isDown: true });
    await eventually(() => socket.transport === LongPoll, "the fallback");
    line.isDown = false;
    await client.call("till/sync", job());
  });

  it("names a refused join, and fails at once on a channel that was left", async (t) => {
    const { client, channel } = await connect(t, { topic: "other", timeoutMs: 100 });
    const message = async () => (await client.attempt("till/sync", job())).error.message;
    await eventually(async () => /join was refused.*unmatched topic/.test(await message()), "the reason");
    channel.leave();
    assert.equal(await message(), "the channel is closed");
  });

  it("knows no outcome after an abort or a lost connection", async (t) => {
    const { client, line } = await connect(t, { retries: 3 });
    const args = job("hold");
    const controller = new AbortController();
    const stream = await watch(client, args);
    const ends = [client.attempt("till/async", args), client.attempt("till/sync", args, { signal: controller.signal })];
    await eventually(async () => (await runsOf(args)) === 2, "both calls run");
    controller.abort();
    assert.equal((await soon(ends[1])).error.outcome, "unknown");
    line.cut();
    assert.equal((await soon(ends[0])).error.outcome, "unknown");
    await assert.rejects(stream.next(), { interrupted: true, outcome: "unknown" });
    await release(args);
  });

  async function connectInOrder(t, options) {
    const connection = await connect(t, { topic: "ordered:lobby", ...options });
    await eventually(() => connection.channel.state === "joined", "the join");
    return connection;
  }

  for (const how of ["timed out", "was aborted", "is another client's"])
    it(`does not give up on calls that wait behind one that ${how} (F-5814)`, async (t) => {
      const timeoutMs = 2000;
      const { client, channel } = await connectInOrder(t, { timeoutMs });
      const [held, controller, ...queued] = [job("hold"), new AbortController(), job(), job()];
      const holder = how === "is another client's" ? createClient(channel, { event: "api" }) : client;
      const first = holder.attempt("till/sync", held, { signal: controller.signal });
      const ends = Promise.all(queued.map((args) => client.attempt("till/sync", args)));
      await started(held);
      if (how === "was aborted") controller.abort();
      await sleep(timeoutMs * 1.25);
      assert.equal(await runsOf(queued[0]), 0);
      await release(held);
      assert.deepEqual(await ends, [{ data: queued[0].id }, { data: queued[1].id }]);
      assert.equal((await first).error?.outcome, holder === client ? "unknown" : undefined);
    });

  it("times a call out after its turn has come, also once an earlier one was lost (F-5814)", async (t) => {
    const { client, channel, line, closes } = await connectInOrder(t, { timeoutMs: 300 });
    const [lost, first, second] = [job("hold"), job("hold"), job("hold")];
    await client.attempt("till/sync", lost);
    line.cut();
    await eventually(() => closes.length > 0 && channel.state === "joined", "the next join");
    const ends = [first, second].map((args) => client.attempt("till/sync", args));
    await soon(ends[0]);
    await release(first);
    const { error } = await soon(ends[1]);
    assert.deepEqual([error.message, error.outcome], ["the gateway has not replied in time", "unknown"]);
    await started(second);
    await Promise.all([release(lost), release(second)]);
  });

  it("sends no integer that JavaScript may have rounded (F-5815)", async (t) => {
    const { client, channel } = await connect(t);
    const byHttp = createHttpClient("/api", { fetch: () => assert.fail("sent") });
    const refusal = { code: "invalid_argument", outcome: "not_run", message: /integer at "(id|0)" is too large/ };
    for (const id of [JSON.parse("9007199254740993"), -(2 ** 53), { ids: [2 ** 64] }]) {
      for (const each of [client, byHttp]) {
        assert.equal((await each.attempt("till/sync", { id })).error.outcome, "not_run");
        await assert.rejects(each.call("till/sync", { id }), refusal);
        await assert.rejects(each.stream("till/watch", { id }).next(), refusal);
        await assert.rejects(each.live("till/sync", { id }).next(), refusal);
      }
    }
    const push = t.mock.method(channel, "push");
    const sound = [Number.MAX_SAFE_INTEGER, 6e23, "9007199254740993"];
    for (const id of sound) await client.attempt("till/missing", { id });
    assert.deepEqual(push.mock.calls.map((call) => call.arguments[1].args.id), sound);
    const circle = {};
    assert.match((await client.attempt("till/sync", Object.assign(circle, { circle }))).error.message, /be encoded/);
  });

  it("stops a quiet stream at once, by return() or by a signal", async (t) => {
    const { client } = await connect(t);
    const [returned, aborted] = [job(), job()];
    const controller = new AbortController();
    const streams = [await watch(client, returned), await watch(client, aborted, { signal: controller.signal })];
    for (const stream of streams) await stream.next();
    const reads = streams.map((stream) => stream.next().catch((error) => error));
    await soon(streams[0].return());
    controller.abort();
    assert.equal((await reads[0]).done, true);
    assert.equal((await soon(reads[1])).interrupted, false);
    await Promise.all([stopped(returned), stopped(aborted)]);
  });

  it("stops a stream that is still in its checks", async (t) => {
    const { client, channel } = await connect(t);
    await client.call("till/sync", job());
    const ended = new Promise((resolve) => channel.on("api", (response) => response.has_more || resolve(response)));
    const stream = client.stream("till/guarded", job());
    await Promise.all([stream.next(), stream.return()]);
    assert.equal((await soon(ended)).success, true);
  });

  it("tells a stream that an expiry has interrupted from one that has failed", async (t) => {
    const connection = await connect(t);
    for (const how of ["refuse", "raise"]) {
      const args = job(`return Till.write("${how}", "hold"); Till.write("", "${how}")`);
      const failing = await watch(connection.client, args);
      await connection.client.call("till/sync", job()); // The gateway's monitor has reached the producer by then.
      await release({ id: how });
      await assert.rejects(failing.next(), { interrupted: false });
    }
    const stream = await watch(connection.client, job());
    await stream.next();
    await expire(connection);
    await assert.rejects(stream.next(), { interrupted: true, code: "unauthenticated" });
  });

  it("is not held by a none call after an expiry, and is told of the token while another call holds it", async (t) => {
    const connection = await connect(t);
    const { client, closes } = connection;
    const [unheard, awaited] = [job("hold"), job("hold")];
    await client.call("till/none", unheard);
    const answer = client.call("till/async", awaited);
    await started(awaited);
    await expire(connection);
    const error = await eventually(async () => (await client.attempt("till/sync", job())).error, "a refusal");
    assert.equal(error.message, "Service temporarily unavailable: the token has expired");
    assert.deepEqual([error.outcome, error.canRetry], ["not_run", true]);
    const isLogged = () => gateway.log().includes('reason="the token has expired"');
    await eventually(() => client.attempt("till/sync", job()).then(isLogged), "a line that passes the log's limit");
    await release(awaited);
    assert.equal(await answer, awaited.id);
    await eventually(() => closes.includes(1008), "the close");
    await release(unheard);
  });

  it("keeps a stream through five renewals, although one fetch fails and the first token is stale", (t) =>
    withShortTokens(async (lifeS) => {
      let token = jwt("ann", -1);
      let [fetches, renewals] = [0, 0];
      const fetchToken = async () => (++fetches === 3 ? assert.fail("offline") : (token = jwt("ann", lifeS)));
      const { client, socket, closes } = await connect(t, { params: () => ({ token }), token: fetchToken });
      socket.onMessage(({ payload, ref, join_ref }) => {
        if (ref !== join_ref && payload.response?.expires_in_ms) renewals++;
      });
      const args = job("hold");
      const last = watch(client, args).then((stream) => stream.next()).catch((error) => error);
      await eventually(() => renewals >= 5 || closes.includes(1008), "five renewals");
      await release(args);
      return (await last).value === args.id && !closes.includes(1008);
    }));

  it("replaces a token that is refused before its expiry", async (t) => {
    let token = jwt("cy");
    const fetchToken = () => (token = jwt("cy"));
    const { client, line, closes } = await connect(t, { params: () => ({ token }), token: fetchToken });
    await client.call("till/sync", job());
    token += "x"; // as after a change of the secret
    line.cut();
    await eventually(() => closes.length > 0, "the loss");
    await soon(client.call("till/sync", job()));
  });

  // Resolves with a client whose token has expired, and whose `token` throws.
  async function lockedOut(t, thrown, more) {
    let connection;
    await withShortTokens(async (lifeS) => {
      let knowsExpiry = false;
      const params = { token: jwt("ann", lifeS) };
      connection = await connect(t, { params, token: () => Promise.reject(thrown), ...more });
      connection.socket.onMessage(({ payload }) => (knowsExpiry ||= payload.response?.expires_in_ms > 0));
      await eventually(() => connection.closes.length > 0, "the expiry");
      return knowsExpiry;
    });
    return connection.client;
  }

  async function timesOutWith(client, text) {
    const late = () => client.attempt("till/sync", job()).then((end) => end.error.cause && end.error);
    const { message, canRetry } = await eventually(late, "the cause");
    assert.deepEqual([new RegExp(`in time.*${text}`).test(message), canRetry], [true, true]);
  }

  it("fails waiting calls with the cause when `token` throws, unless the network is down", async (t) => {
    const [logout, offline] = [new Error("signed out"), new TypeError("Failed to fetch")];
    const client = await lockedOut(t, logout, { retries: 3 });
    const { error } = await soon(client.attempt("till/sync", job()));
    assert.deepEqual([error.code, error.outcome, error.canRetry], ["unauthenticated", "not_run", false]);
    assert.equal(error.cause, logout);
    await timesOutWith(await lockedOut(t, offline, { timeoutMs: 100 }), "Failed to fetch");
  });

  it("takes no failure of `token` for a logout before the first connect, and names it at a timeout", async (t) => {
    const token = () => Promise.reject(new Error("status code 502"));
    const { client, line } = await connect(t, { isDown: true, token });
    const waiting = client.attempt("till/sync", job());
    await timesOutWith((await connect(t, { isDown: true, token, timeoutMs: 100 })).client, "status code 502");
    line.isDown = false;
    assert.equal((await soon(waiting)).error, undefined);
  });

  it("joins the topic of renewals once if the socket has none, and the log names the option", async (t) => {
    const at = await startGateway(run, "", { name: "fixed", renewable: false });
    const { client, socket } = await connect(t, { at, token: () => jwt("ann") });
    let refusals = 0;
    socket.onMessage(({ topic }) => (refusals += topic === "beamgate:token"));
    for (let i = 0; i < 5; i++) await client.call("till/sync", job()); // Each takes longer than a rejoin waits.
    assert.equal(refusals, 1);
    await at.waitLine(/level=info.*no method of the socket is renewable.*auth\[\]\.renewable/);
  });

  it("gives an abort a code, and the signal's reason", async (t) => {
    const { client } = await connect(t);
    const [args, controller, reason] = [job("hold"), new AbortController(), new Error("a newer search")];
    const end = client.attempt("till/sync", args, { signal: controller.signal });
    await started(args);
    controller.abort(reason);
    for (const { error } of [await end, await client.attempt("till/sync", job(), { signal: controller.signal })])
      assert.deepEqual([error.code, error.cause === reason], ["canceled", true]);
    await release(args);
  });

  it("refuses a string that is cut inside an emoji, and the call beside it is answered", async (t) => {
    const { client, closes } = await connect(t);
    const ids = ["\u{1f600}".slice(0, 1), "a\u{1f600}".slice(2), "\u{1f600} \\ud83d"];
    const [high, low, whole] = await Promise.all(ids.map((id) => client.attempt("till/sync", { id, how: "ok" })));
    for (const { error } of [high, low]) assert.deepEqual([error.code, error.outcome], ["invalid_argument", "not_run"]);
    assert.deepEqual([whole, closes], [{ data: ids[2] }, []]);
  });

  it("is not needed for a renewal: the manual's lines for phoenix.js do it", (t) =>
    withShortTokens(async (lifeS) => {
      const blocks = fs.readFileSync(`${ROOT}/docs/authentication.md`, "utf8").split(/```(?:js)?\n/);
      const lines = blocks.find((block) => block.includes('channel("beamgate:token")'));
      const { socket, closes } = await connect(t, { params: () => ({ token: jwt("bob", lifeS) }) });
      let fetches = 0;
      const fetchToken = async () => ++fetches && jwt("bob", lifeS);
      new Function("socket", "fetchToken", "token", lines)(socket, fetchToken);
      await eventually(() => fetches > 3 || closes.length > 0, "three renewals");
      return closes.length === 0;
    }));
});

// Before 1.8.20, phoenix.js numbers nothing, so the gateway cannot tell a repeated request from a new one.
class UnnumberedLongPoll extends LongPoll {
  degraded = true;
}

// A browser repeats a request by itself when a connection that it has reused is reset.
it("long polling: does not send a call again whose answer was lost before a handover", async (t) => {
  const args = job();
  let isLost = false;
  class Lossy extends UnnumberedLongPoll {
    ajax(method, headers, body, params, onTimeout, callback) {
      super.ajax(method, headers, body, params, onTimeout, (answer) => {
        if (isLost || !JSON.stringify(answer).includes(args.id)) return callback(answer);
        isLost = true;
        this.ajax(method, headers, body, params, onTimeout, callback);
      });
    }
  }
  const connection = await connect(t, { transport: Lossy });
  const end = connection.client.attempt("till/sync", args);
  await eventually(() => isLost, "the loss");
  await expire(connection);
  assert.deepEqual([(await end).error?.outcome, await runsOf(args)], ["unknown", 1]);
});

it("long polling: runs a call once whose POST is repeated, and does not refuse the copy", async (t) => {
  class Repeating extends UnnumberedLongPoll {
    ajax(method, headers, body, params, onTimeout, callback) {
      const repeat = () => super.ajax(method, headers, body, params, onTimeout, callback);
      super.ajax(method, headers, body, params, onTimeout, body?.includes("request_id") ? repeat : callback);
    }
  }
  const { client, channel } = await connect(t, { transport: Repeating });
  const [limited, plain] = [job("hold"), job()];
  const end = client.attempt("till/limited", limited);
  await client.call("till/sync", plain);
  await createClient(channel, { event: "api" }).call("till/sync", job()); // It follows the copies.
  await started(limited);
  await release(limited);
  assert.deepEqual([await end, await runsOf(limited), await runsOf(plain)], [{ data: limited.id }, 1, 1]);
});

// A stop closes the ports, so a client is served only on connections that it has kept (P-4240). Whether fetch() keeps
// and reuses one depends on timing. This transport has one for its polls and one for its messages.
class KeptLongPoll extends LongPoll {
  agents = { GET: new http.Agent({ keepAlive: true }), POST: new http.Agent({ keepAlive: true }) };

  ajax(method, headers, body, params, _onTimeout, callback) {
    const answer = (response) => this.isActive() && callback(response);
    const request = http.request(this.endpointURL(params), { method, headers, agent: this.agents[method] });
    request.on("response", (response) => json(response).then(answer, () => answer(null)));
    request.on("error", () => answer(null)).end(body);
  }

  stop(readyState) {
    super.stop(readyState);
    for (const agent of Object.values(this.agents)) agent.destroy();
  }
}

// The call leaves before the notice is read. The client has no earlier call, by which the gateway could know its kind.
for (const [name, end] of Object.entries({ "a stop": (at) => at.stop(), "an upgrade": (at) => at.ctl("upgrade") }))
  it(`long polling: ${name} waits until a slow client has read its notice (P-085)`, async (t) => {
    const at = await startGateway(run, "workers: 1", { name: name.replace(" ", "_") });
    const args = job();
    let cross, answer;
    class Slow extends KeptLongPoll {
      ajax(method, headers, body, params, onTimeout, callback) {
        super.ajax(method, headers, body, params, onTimeout, async (response) => {
          if (method === "GET" && cross) await cross();
          callback(response);
        });
      }
    }
    const { client, channel, socket } = await connect(t, { at, transport: Slow });
    await eventually(() => channel.state === "joined" && !socket.conn.awaitingBatchAck, "the join");
    cross = async () => {
      cross = null;
      await sleep(800);
      answer = client.attempt("till/sync", args);
    };
    await Promise.all([end(at), eventually(() => answer, "the call")]);
    const { error } = await answer;
    assert.deepEqual([error?.outcome, await runsOf(args)], error ? ["not_run", 0] : [undefined, 1]);
  });

describe("in an upgrade (P-085)", { concurrency: true }, () => {
  it("a stream is interrupted at the first refusal, so that a retry finds the new worker", async (t) => {
    const at = await startGateway(run, "workers: 1\ndrain: {timeout_ms: 10000}", { name: "streaming" });
    const { client, closes } = await connect(t, { at, retries: 2 });
    const args = job("hold");
    const end = (await watch(client, args)).next().catch((error) => error);
    const upgraded = at.ctl("upgrade");
    for (; closes.length === 0; await sleep(250)) await client.call("till/sync", job());
    const { interrupted, message } = await end;
    assert.deepEqual([interrupted, message, closes[0]], [true, "Stream producer is gone", 1012]);
    await Promise.all([upgraded, release(args)]);
  });

  it("a client stays with its none calls, so that a later one cannot pass them", async (t) => {
    const more = "workers: 1\ndrain: {timeout_ms: 600000}\nfunctions: [{match: till/none, max_running: 1}]";
    const at = await startGateway(run, more, { name: "ordered" });
    const [writer, idle] = [await connect(t, { at }), await connect(t, { at })];
    const [held, last] = [job("hold"), job()];
    await writer.client.call("till/none", held);
    await idle.client.call("till/sync", job());
    await started(held);
    const upgraded = at.ctl("upgrade");
    await eventually(() => idle.closes.length > 0, "an idle client moves");
    await writer.client.call("till/none", last);
    assert.deepEqual(writer.closes, []);
    await release(held);
    await upgraded;
    await eventually(() => writer.closes.length > 0, "the writer moves");
    assert.deepEqual([writer.closes[0], await runsOf(last)], [1012, 1]);
  });

  it("after half of the drain's time it can queue no more, is served, and at the end it moves", async (t) => {
    const more = "workers: 1\ndrain: {timeout_ms: 10000}\nfunctions: [{match: till/none, max_running: 1}]";
    const at = await startGateway(run, more, { name: "acknowledged" });
    const { client, closes } = await connect(t, { at });
    const [held, ...queued] = [job("hold"), job(), job(), job()];
    for (const args of [held, ...queued]) await client.call("till/none", args);
    await started(held);
    const upgraded = at.ctl("upgrade");
    const isAccepted = (args) => client.call("till/none", args).then(() => queued.push(args), () => false);
    while (closes.length === 0 && (await isAccepted(job()))) await sleep(250);
    assert.deepEqual(closes, []);
    await client.call("till/async", job());
    for (; closes.length === 0; await sleep(250)) await client.call("till/sync", job());
    await release(held);
    await upgraded;
    assert.deepEqual([closes[0], await Promise.all(queued.map(runsOf))], [1012, queued.map(() => 1)]);
  });

  it("a call that never ends does not keep such a client", async (t) => {
    const more = "workers: 1\ndrain: {timeout_ms: 2000}\nfunctions: [{match: till/none, max_running: 1}]";
    const at = await startGateway(run, more, { name: "overdue" });
    const { client, closes } = await connect(t, { at });
    const [held, hanging] = [job("hold"), job("hold")];
    for (const args of [held, job()]) await client.call("till/none", args);
    const end = client.attempt("till/sync", hanging);
    await started(hanging);
    const upgraded = at.ctl("upgrade");
    await soon(eventually(() => closes.length > 0, "the client is closed"));
    assert.equal((await end).error.outcome, "unknown");
    await Promise.all([release(held), release(hanging), upgraded]);
  });
});

describe("in a stop (P-083)", { concurrency: true }, () => {
  // fetch() could send a poll of the next session on a connection that the stopping gateway is just closing.
  for (const [name, transport] of Object.entries({ WebSocket, LongPoll: KeptLongPoll }))
    it(`${name}: no call that crosses the close is left in doubt`, async (t) => {
      const at = await startGateway(run, "", { name: `stopping${name}` });
      const { client, closes, line } = await connect(t, { at, transport });
      await client.call("till/sync", job());
      line.port = gateway.port;
      const [stopped, jobs, answers] = [at.stop(), [], []];
      for (; closes.length === 0 && !at.exit; await sleep(20)) {
        jobs.push(job());
        answers.push(client.attempt("till/sync", jobs.at(-1)).then(({ error }) => error?.outcome ?? "ok"));
      }
      const outcomes = await Promise.all(answers);
      const runs = await till.ids("ran");
      const expected = jobs.map(({ id }) => ({ 0: "not_run", 1: "ok" })[runs.filter((one) => one === id).length]);
      assert.deepEqual(outcomes, expected);
      await stopped;
    });

  it("a client with a stream is served for a while, can queue nothing, and stays for its none calls", async (t) => {
    const more = `drain: {timeout_ms: 16000, stream_timeout_ms: 16000}
functions: [{match: till/none, max_running: 1}]`;
    const at = await startGateway(run, more, { name: "ending" });
    const [writer, idle] = [await connect(t, { at }), await connect(t, { at })];
    const [watched, first, last] = [job("hold"), job("hold"), job("hold")];
    const end = (await watch(writer.client, watched)).next().catch((error) => error);
    for (const args of [first, last]) await writer.client.call("till/none", args);
    await Promise.all([started(first), idle.client.call("till/sync", job())]);
    const stopped = at.stop();
    await eventually(() => idle.closes.length > 0, "an idle client is closed");
    await assert.rejects(writer.client.call("till/none", job()), { outcome: "not_run" });
    for (const type of ["till/sync", "till/async"]) await writer.client.call(type, job());
    while (!(await writer.client.attempt("till/sync", job())).error) await sleep(250);
    assert.equal((await end).interrupted, true);
    await release(first);
    await started(last);
    for (let i = 0; i < 3; i++) await assert.rejects(writer.client.call("till/sync", job()), { outcome: "not_run" });
    assert.deepEqual(writer.closes, []);
    await Promise.all([release(last), release(watched), stopped]);
  });
});

it("long polling: is told of an upgrade before its session ends", async (t) => {
  const at = await startGateway(run, "workers: 2", { name: "upgraded" });
  const { client, channel } = await connect(t, { transport: LongPoll, at });
  await client.call("till/sync", job());
  const told = new Promise((resolve) => channel.onError(resolve));
  await at.ctl("upgrade");
  assert.deepEqual(await told, { reason: "restart" });
});

it("knows no outcome on a node that is lost, and calls its streams interrupted", async (t) => {
  const { client } = await connect(t);
  const args = job("hold");
  const end = client.attempt("till/sync", args);
  const stream = await watch(client, args);
  await started(args);
  till.run("System.halt()").catch(() => {});
  assert.equal((await end).error.outcome, "unknown");
  await assert.rejects(stream.next(), { interrupted: true, outcome: "unknown" });
  assert.equal((await client.attempt("till/sync", job())).error.outcome, "not_run");
});

it("compiles without the types of the DOM or of Node.js, as one file and as its sources", () => {
  const ts = require("typescript");
  const options = { strict: true, skipLibCheck: true, types: [], lib: ["lib.es2020.d.ts"] };
  Object.assign(options, { target: ts.ScriptTarget.ES2020, module: ts.ModuleKind.NodeNext });
  const roots = [`${ROOT}/rel/client/index.ts`, `${ROOT}/rel/client/joined.ts`];
  const host = ts.createCompilerHost(options);
  host.readFile = (name) => (name === roots[1] ? clientSource() : ts.sys.readFile(name));
  const program = ts.createProgram(roots, options, host);
  assert.deepEqual(ts.getPreEmitDiagnostics(program).map((problem) => problem.messageText), []);
  const checker = program.getTypeChecker();
  const exportsOf = (root) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(root)));
  const [listed, joined] = roots.map((root) => exportsOf(root).map(({ name }) => name));
  assert.deepEqual(joined.sort(), listed.sort());
});

it("is not generated before a service has been loaded", async () => {
  const early = await startGateway(run, "", { name: "early", wait: false, node: "absent" });
  await early.waitLine(/msg="started"/);
  await assert.rejects(early.ctl("types", "--client"), /the service "till" has not been loaded/);
});
