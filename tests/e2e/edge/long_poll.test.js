// Long polling (L-): raw requests for what docs/internals/spec says, and phoenix.js of three generations in Node and in a browser.
// @partly-timed
// @posix
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Poller } = require("../support/poller");
const { ROOT, Run, TIMED, atLast, config, eventually, freePort, patience, sleep, within } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");

// A session ends when its client pauses for 1.5 windows, so only the tests of the window have a short one.
const WINDOW = patience(1500);
const LONGEST = 15000;
const BRIEF = [undefined, "/brief/longpoll"];
const KEY = "k".repeat(32);
const b64 = (v) => Buffer.from(v).toString("base64url");
function jwt(user) {
  const text = `${b64('{"alg":"HS256","kid":"a"}')}.${b64(JSON.stringify({ sub: user, aud: "web", exp: Math.floor(Date.now() / 1000) + 600 }))}`;
  return `${text}.${crypto.createHmac("sha256", KEY).update(text).digest("base64url")}`;
}

let run, svc, gateway, settings;

const CHANNELS = `
    channels:
      - {topic: "api:*", event: api, in_order: false, functions: ["*/*"]}
      - {topic: "room:*", event: api, join_module: AuthService, join_function: join, join_nodes: ["svc@127.0.0.1"],
         functions: ["*/*"]}
`;
const sockets = (keys, window = LONGEST) => `sockets:
  - path: /socket
    user_id_param: user_id
    id: "users:{user_id}"
    long_poll_ms: ${window}
    max_frame_bytes: 1000000${CHANNELS}
  - path: /brief
    user_id_param: user_id
    long_poll_ms: ${WINDOW}${CHANNELS}
  - path: /named
    user_id_param: token
    long_poll_ms: ${window}${CHANNELS}
  - path: /jwt
    auth: [{type: jwt, jwks_file: "${keys}", audience: web}]
    check_origin: "false"
    long_poll_ms: ${window}${CHANNELS}
  - path: /asked
    auth: [{type: remote, module: AuthService, function: connect, nodes: ["svc@127.0.0.1"]}]
    check_origin: remote
    origin_module: AuthService
    origin_function: origin_allowed?
    origin_args: [":shop", 7]
    origin_nodes: ["svc@127.0.0.1"]${CHANNELS}
  - path: /unheard
    auth: [{type: remote, module: AuthService, function: connect, nodes: ["nobody@127.0.0.1"]}]${CHANNELS}
`;

before(async () => {
  run = await Run.start();
  const keys = path.join(run.dir, "keys.json");
  fs.writeFileSync(keys, JSON.stringify({ keys: [{ kty: "oct", alg: "HS256", kid: "a", k: b64(KEY) }] }));
  svc = await run.beam("svc");
  settings = config().replace(/^sockets:\n(?: .*\n|\n)*/m, `${sockets(keys)}\n`);
  gateway = await run.gateway(settings);
});
after(() => run?.stop());

const request = (ref, type, args) => ["1", ref, "api:lobby", "api", { service: "user_service", request_type: type, request_id: `r${ref}`, args }];
const echo = (ref, msg = "x") => request(ref, "echo", { msg });
const heartbeat = (ref) => [null, ref, "phoenix", "heartbeat", {}];
const refs = (messages) => messages.filter((m) => m[3] === "phx_reply").map((m) => m[1]);

// Polls until n replies have come.
async function replies(client, n) {
  const got = [];
  while (refs(got).length < n) {
    const { status, messages } = await client.poll();
    assert.equal(status, 200);
    got.push(...messages);
  }
  return got;
}

// Resolves with { waiting }, a GET that has reached its session: of two, the later one ends the other (L-042).
async function waitingPoll(client, options) {
  const polls = [client.poll(options), client.poll(options)];
  const ended = await Promise.race(polls.map((poll, i) => poll.then(() => i)));
  assert.equal((await polls[ended]).status, 204);
  return { waiting: polls[1 - ended] };
}

// What comes back for bytes on a connection of their own: all of it until the gateway closes, or until it matches.
function exchange(bytes, until, to = gateway) {
  const promise = new Promise((resolve, reject) => {
    const socket = net.connect(to.port, "127.0.0.1", () => socket.write(bytes));
    let text = "";
    const done = () => resolve(text) ?? socket.destroy();
    socket.on("data", (d) => (text += d) && until?.test(text) && done());
    socket.on("error", reject).on("close", done);
  });
  return within(atLast(15000), promise, "an answer");
}

const fetchOf = ({ where, token }) => `GET ${where}?vsn=2.0.0&token=${token} HTTP/1.1\r\nHost: x\r\n\r\n`;
const end = (poller) => poller.send("{").finally(() => poller.close()); // A malformed frame ends a session (L-052).
const GONE = `bglp-${"0".repeat(96)}`;

describe("a session", () => {
  let client;
  before(async () => (client = await (await new Poller(gateway).open()).join()));
  after(() => client.close());

  it("calls a function (L-041, L-049, C-78)", async () => {
    assert.equal(await client.send([echo("2")]), 200);
    const { status, messages, token } = await client.poll();
    assert.deepEqual([status, token], [200, client.token]);
    assert.equal(messages[0][4].result, "x");
    assert.deepEqual(refs(messages), ["2"]);
  });

  it("answers a fetch as soon as there is a message, and 204 when the window is over (C-79)", async () => {
    const waiting = client.poll();
    await client.send([request("3", "slow", { ms: 200 })]);
    const { status, ms } = await waiting;
    assert.equal(status, 200);
    assert.ok(ms > 190, `${ms} ms`);
    const brief = await new Poller(gateway, ...BRIEF).open();
    const late = await brief.poll();
    await end(brief);
    assert.deepEqual([late.status, late.messages], [204, []]);
    assert.ok(late.ms >= WINDOW - 20, `${late.ms} ms`);
  });

  it("ends a fetch when a second one comes (L-042)", async () => {
    const { waiting: older } = await waitingPoll(client);
    const newer = client.poll();
    const { status, ms } = await older;
    assert.equal(status, 204);
    if (TIMED) assert.ok(ms < LONGEST - 1000, "before the window is over");
    await client.send([echo("4")]);
    assert.deepEqual(refs((await newer).messages), ["4"]);
  });

  it("loses nothing with a fetch that was given up (L-043)", async () => {
    const giveUp = new AbortController();
    // Its only connection leads to the worker that has the session, so no answer can cross the news of its end.
    const quitter = await (await new Poller(gateway).open()).join();
    const waiting = quitter.poll({ signal: giveUp.signal });
    assert.equal(await quitter.send(""), 200); // This reaches the session behind the fetch.
    giveUp.abort();
    await assert.rejects(waiting);
    await quitter.send([echo("5")]);
    assert.deepEqual(refs(await replies(quitter, 1)), ["5"]);
    await end(quitter);
  });

  it("loses nothing with an answer that was only half taken (L-043)", async () => {
    const n = 20000000; // more than the kernel's buffers hold
    await client.send([request("h", "big", { n })]);
    const socket = net.connect(gateway.port, "127.0.0.1");
    socket.pause();
    socket.write(fetchOf(client));
    await new Promise((resolve) => socket.once("readable", resolve)); // It may have come by way of another worker.
    socket.destroy();
    const got = await replies(client, 1);
    assert.deepEqual([got[0][4].result.length, refs(got)], [n, ["h"]]);
  });

  it("takes 150 lines, whatever their ends, and answers each (L-048, L-052, C-85, C-86)", async () => {
    const lines = Array.from({ length: 150 }, (_, i) => JSON.stringify(echo(`m${i}`)));
    assert.equal(await client.send(`\n${lines.slice(0, 75).join("\r\n")}\n\n${lines.slice(75).join("\n")}\r\n`), 200);
    assert.deepEqual(refs(await replies(client, 150)).sort(), lines.map((_, i) => `m${i}`).sort());
  });

  it("takes more than a frame's bytes at once, if each frame is short enough (L-055)", async () => {
    const lines = ["l0", "l1", "l2"].map((ref) => echo(ref, "x".repeat(400000)));
    assert.equal(await client.send(lines), 200);
    assert.deepEqual(refs(await replies(client, 3)).sort(), ["l0", "l1", "l2"]);
    const long = await (await new Poller(gateway).open()).join();
    assert.equal(await long.send([echo("l3", "x".repeat(1000001))]), 410);
    long.close();
  });

  it("takes the whole body for one frame when it is not called ndjson (L-047, C-91)", async () => {
    for (const [i, headers] of [{ "content-type": "application/json" }, {}, { "content-type": "text/plain" }].entries())
      assert.equal(await client.send(JSON.stringify(echo(`t${i}`), null, 1), headers), 200);
    assert.equal(await client.send([echo("t3"), echo("t4")], { "content-type": "application/x-ndjson; charset=utf-8" }), 200);
    assert.deepEqual(refs(await replies(client, 5)).sort(), ["t0", "t1", "t2", "t3", "t4"]);
    assert.equal(await client.send(""), 200);
  });

  it("reads a line of base64 as a binary frame (L-046, C-87)", async () => {
    const names = ["1", "b1", "api:lobby", "api"];
    const frame = Buffer.concat([Buffer.from([0, ...names.map((n) => n.length)]), Buffer.from(names.join("")), Buffer.from([1, 255])]);
    assert.equal(await client.send(frame.toString("base64")), 200);
    assert.deepEqual(refs(await replies(client, 1)), ["b1"]); // an error, as by WebSocket (C-53)
  });

  it("gets a large result whole, and many in pieces of 256 KiB (L-040)", async () => {
    const big = Array.from({ length: 4 }, (_, i) => request(`g${i}`, "big", { n: 200000 }));
    await client.send(big);
    await sleep(300);
    const got = [];
    let polls = 0;
    for (; refs(got).length < 4; polls++) got.push(...(await client.poll()).messages);
    assert.ok(polls >= 2 && polls <= 5, `${polls} polls`);
    for (const m of got.filter((f) => f[3] === "api")) assert.equal(m[4].result.length, 200000);
  });

  it("keeps text as it is, through JSON in JSON", async () => {
    const text = 'a "b" \\ \n \t \u0001 é 漢 😀 </script>';
    await client.send([echo("q", text)]);
    assert.equal((await client.poll()).messages[0][4].result, text);
  });

  it("is not held up by a slow join (L-050, C-88)", async () => {
    const order = [];
    const sent = client.send([["7", "7", "room:slow", "phx_join", {}], echo("8")]).then((status) => order.push(status));
    const got = await replies(client, 2).finally(() => order.push("joined"));
    await sent;
    assert.deepEqual([refs(got), order], [["8", "7"], [200, "joined"]]);
  });

  it("counts as one client, whose requests are no new connections (L-081)", async () => {
    const before = await gateway.metric("client_accepted_total");
    for (let i = 0; i < 20; i++) {
      await client.send([echo(`k${i}`)]);
      await replies(client, 1);
    }
    assert.equal(await gateway.metric("client_accepted_total"), before);
    assert.equal(await gateway.metric("client_connected"), 1);
  });
});

describe("who comes in", () => {
  const status = async (client, method = "GET", options) => (await client.request(method, options)).json?.status;
  const whoami = async (client) => {
    await client.join();
    await client.send([request("w", "whoami", {})]);
    return (await client.poll()).messages[0][4].result.user_id;
  };

  it("a parameter called token is the user's, and shown to the authentication each time (L-023)", async () => {
    const client = await new Poller(gateway, "token=alice&vsn=2.0.0", "/named/longpoll/").open();
    assert.equal(await whoami(client), "alice");
    client.close();
  });

  it("a token in X-Phoenix-AuthToken, as it is (P-018)", async () => {
    const client = new Poller(gateway, "vsn=2.0.0", "/jwt/longpoll");
    assert.equal(await status(client), 403); // C-82
    const { json } = await client.request("GET", { headers: { "x-phoenix-authtoken": jwt("bob") } });
    client.token = json.token;
    assert.equal(await whoami(client), "bob");
    client.close();
  });

  it("answers are not cached, and for pages of any origin (L-002, L-010, L-030)", async () => {
    for (const [method, token] of [["GET", null], ["GET", "garbage"], ["GET", GONE], ["POST", GONE]]) {
      const { status: code, headers, json } = await Object.assign(new Poller(gateway), { token }).request(method);
      const seen = ["content-type", "cache-control", "access-control-allow-origin"].map((name) => headers[name]);
      assert.deepEqual([code, ...seen], [200, "application/json; charset=utf-8", "no-store", "*"]);
      assert.equal(json.status, method === "GET" && token === GONE ? 500 : 410);
    }
    for (const method of ["HEAD", "PUT", "PATCH", "DELETE"]) {
      const { status: code, text } = await new Poller(gateway).request(method);
      assert.deepEqual([code, text], [400, ""], method);
    }
  });

  it("a service may refuse it; where none can decide, it shall try again (L-032)", async () => {
    const says = (token, path) => status(new Poller(gateway, `token=${token}&vsn=2.0.0`, `/${path}/longpoll`));
    const answers = [await says("user:a", "asked"), await says("expired", "asked"), await says("raise", "asked"), await says("user:a", "unheard")];
    assert.deepEqual(answers, [410, 403, 500, 500]);
    const from = (host) => status(new Poller(gateway, "token=user:a&vsn=2.0.0", "/asked/longpoll"), "GET", { headers: { origin: `https://${host}` } });
    assert.deepEqual([await from("shop.example"), await from("evil.example"), await from("raise.example")], [410, 403, 500]);
  });

  it("vsn is judged when the session is opened, and not again (L-004)", async () => {
    for (const vsn of ["vsn=2.0", "vsn=2.1.0", "vsn=abc", "vsn[]=2"]) assert.equal(await status(new Poller(gateway, vsn)), 403, vsn);
    const client = await new Poller(gateway).open();
    await client.send([heartbeat("h")]); // so that the GET does not wait
    assert.equal(await status(client, "GET", { query: "vsn=9" }), 200);
    client.close();
  });

  it("V1 works, also line by line (L-046)", async () => {
    const client = await new Poller(gateway, "user_id=u1").open();
    await client.send([{ topic: "api:lobby", event: "phx_join", payload: {}, ref: "1" }]);
    assert.deepEqual((await client.poll()).messages[0].payload, { status: "ok", response: {} });
    client.close();
  });

  it("a session is unknown on another socket, and with another secret (L-022)", async () => {
    const client = await new Poller(gateway).open();
    const thief = Object.assign(new Poller(gateway, "vsn=2.0.0", "/named/longpoll"), { token: client.token });
    assert.equal(await status(thief), 500);
    const guess = client.token.slice(0, -1) + (client.token.endsWith("0") ? "1" : "0");
    assert.equal(await status(Object.assign(new Poller(gateway), { token: guess })), 500);
    assert.equal(await status(Object.assign(new Poller(gateway), { token: guess }), "POST"), 410);
    assert.equal(await status(thief, "GET", { headers: { "x-phoenix-longpoll-token": client.token } }), 500);
    const byHeader = Object.assign(new Poller(gateway), { token: GONE });
    await client.send([heartbeat("h")]); // so that the GET does not wait
    const headers = { "x-phoenix-longpoll-token": client.token };
    assert.equal(await status(byHeader, "GET", { headers }), 200); // L-020
    for (const c of [client, thief, byHeader]) c.close();
  });

  it("a page of another origin may ask what it may send, if it may connect (L-070, C-89)", async () => {
    const asks = { headers: { origin: "https://shop.example", "access-control-request-headers": "content-type,x-phoenix-authtoken" } };
    const { status: code, headers, text } = await new Poller(gateway, "vsn=2.0.0", "/jwt/longpoll").request("OPTIONS", asks);
    assert.deepEqual([code, text], [200, ""]);
    assert.equal(headers["access-control-allow-origin"], "*");
    assert.equal(headers["access-control-allow-headers"], "content-type,x-phoenix-authtoken");
    assert.equal(headers["access-control-allow-methods"], "get, post, options");
    assert.equal(await status(new Poller(gateway), "OPTIONS", asks), 403);
  });
});

describe("the end of a session", () => {
  it("answers a waiting fetch at once when the user is disconnected (L-045, C-92)", async () => {
    const client = await (await new Poller(gateway, "user_id=u7&vsn=2.0.0").open()).join();
    const { waiting } = await waitingPoll(client);
    assert.equal(await svc.run(`:rpc.call(:"beamgate@127.0.0.1", Beamgate, :disconnect, ["users:u7"])`), "1");
    assert.equal((await waiting).status, 500); // not 204, when the window is over
    assert.equal(await client.send([echo("2")]), 410);
    client.close();
  });

  it("comes with a frame that would close a WebSocket (L-052)", async () => {
    for (const bad of ["{bad", "[1,2]", "!!!"]) {
      const client = await (await new Poller(gateway).open()).join();
      assert.equal(await client.send(`${bad}\n${JSON.stringify(echo("2"))}`), 410, bad);
      assert.equal((await client.poll()).status, 500);
      client.close();
    }
  });

  it("comes when nobody fetches any more, whatever is sent (L-044)", async () => {
    const alone = await run.gateway(settings, { name: "alone" });
    const client = await new Poller(alone, ...BRIEF).open();
    const began = Date.now(); // The join fetches for the last time.
    await client.join();
    while ((await client.send([echo("2")])) === 200) await sleep(50);
    const lived = Date.now() - began;
    assert.ok(lived > WINDOW * 1.4 && lived < atLast(WINDOW * 3), `${lived} ms`);
    await eventually(async () => (await alone.metric("channel_joined")) === 0, "its channels have ended");
    client.close();
    await alone.stop();
  });

  it("comes when a half-taken answer exceeds the budget for unsent output (L-043, E-3100)", async (t) => {
    const n = 12000000; // more than the kernel's buffers hold; two answers are more than twice the budget
    const small = await run.gateway(`${settings}workers: 1\nlimits: {max_unsent_bytes: 10000000}\n`, { name: "budget" });
    const [away, reader] = [new Poller(small), new Poller(small)];
    t.after(() => small.stop());
    for (const client of [away, reader]) {
      t.after(() => client.close());
      await (await client.open()).join();
    }
    await away.send([request("a", "big", { n })]);
    const socket = net.connect(small.port, "127.0.0.1").pause();
    socket.write(fetchOf(away));
    await new Promise((resolve) => socket.once("readable", resolve));
    socket.destroy();

    await reader.send([request("b", "big", { n })]);
    await eventually(async () => (await small.metric("limit_unsent_total")) > 0, "the older answer is dropped");
    assert.equal((await replies(reader, 1))[0][4].result.length, n);
    const { status, messages } = await away.poll();
    assert.deepEqual([status, messages], [500, []]);
  });

  it("has bounds for one address, which gets its room back (L-044, L-081)", async () => {
    const small = await run.gateway(`${settings}limits: {max_connections_per_address: 5}\n`, { name: "small" });
    const clients = [];
    const open = async () => {
      const client = new Poller(small, ...BRIEF);
      clients.push(client);
      return (await client.request("GET")).json?.status;
    };
    let opened = 0;
    while ((await open()) === 410) opened++;
    assert.ok(opened >= 2 && opened <= 5, `${opened}`);
    for (const client of clients) client.close();
    await eventually(async () => (await open()) === 410, "there is room again");
    await eventually(async () => (await small.metric("client_connected")) === 0, "nobody fetches");
    for (const client of clients) client.close();
    await small.stop();
  });

  it("comes with a stop of the gateway, which holds up nobody (L-045)", async () => {
    const second = await run.gateway(config(), { name: "second" });
    const [waits, busy] = [await (await new Poller(second).open()).join(), await (await new Poller(second).open()).join()];
    const waiting = waits.poll();
    await busy.send([request("2", "slow", { ms: 300 })]);
    const late = busy.poll();
    const stopped = second.stop();
    const untilEnd = async (poller, first) => {
      const frames = [];
      for (let answer = await first; answer.status !== 500; answer = await poller.poll())
        frames.push(...answer.messages);
      return frames.map(([, ref, , event]) => `${event} ${ref}`).filter((frame) => frame.startsWith("phx_"));
    };
    const began = Date.now();
    const seen = await Promise.all([untilEnd(waits, waiting), untilEnd(busy, late)]);
    assert.deepEqual(seen, [["phx_error 1"], ["phx_reply 2", "phx_error 1"]]);
    await stopped;
    if (TIMED) assert.ok(Date.now() - began < patience(2000));
    assert.equal((await Object.assign(new Poller(gateway), { token: waits.token }).poll()).status, 500); // L-033
    for (const c of [waits, busy]) c.close();
  });
});

describe("a kept connection", () => {
  let client;
  const head = (method, more) => `${method} /socket/longpoll?vsn=2.0.0&token=${client.token} HTTP/1.1\r\nHost: x\r\n${more}\r\n`;
  const post = (body, more = "") => head("POST", `Content-Length: ${body.length}\r\n${more}`) + body;
  before(async () => (client = await (await new Poller(gateway).open()).join()));
  after(() => client.close());

  it("answers requests that come at once one after another", async () => {
    // The gateway answers heartbeats itself, so in their order. Calls may overtake each other.
    const [a, b] = ["a", "b"].map((ref) => post(JSON.stringify(heartbeat(ref))));
    const text = await exchange(a + b + head("GET", "Connection: close\r\n"));
    assert.equal(text.split("HTTP/1.1 200 OK").length, 4, text);
    assert.match(text, /"status":200}HTTP.*"status":200}HTTP.*\["\[/s);
    assert.match(text, /\[null,\\"a\\".*\[null,\\"b\\"/);
  });

  it("never takes a body for a request, nor a request for a body", async () => {
    const hidden = "GET /health HTTP/1.1\r\nHost: x\r\n\r\n";
    const refused = {
      "two lengths": [head("POST", `Content-Length: ${hidden.length}\r\nContent-Length: 0\r\n`), 400],
      "a list of lengths": [head("POST", "Content-Length: 0, 0\r\n"), 400],
      "a length with a sign": [head("POST", "Content-Length: +5\r\n"), 400],
      "a length and chunks": [head("POST", "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n"), 400],
      "no chunks": [head("POST", "Transfer-Encoding: chunked\r\n"), 400],
      "a body that is too long": [head("POST", "Content-Length: 1000001\r\n"), 413],
      "a GET with a body": [head("GET", `Content-Length: ${hidden.length}\r\n`), 200],
    };
    await client.send([echo("z")]); // so that the GET does not wait
    for (const [name, [request, status]] of Object.entries(refused)) {
      const text = await exchange(request + hidden);
      assert.match(text, new RegExp(`^HTTP/1.1 ${status} `), name);
      assert.match(text, /connection: close/, name);
      assert.equal(text.split("HTTP/1.1 ").length, 2, `${name}: ${text}`);
    }
    assert.match(await exchange(post(hidden, "Connection: close\r\n")), /^HTTP\/1.1 200 OK.*"status":410}$/s);
    client = await (await new Poller(gateway).open()).join();
  });

  it("reads no body of strangers, and waits for a slow one only so long", async () => {
    const stranger = `POST /socket/longpoll?token=${GONE} HTTP/1.1\r\nHost: x\r\nContent-Length: 900000\r\n\r\n`;
    assert.match(await exchange(stranger), /connection: close.*"status":410}$/s);
    const hasty = await run.gateway(`${settings}limits: {message_timeout_ms: 1000}\n`, { name: "hasty" });
    const slow = await new Poller(hasty).open();
    const half = `POST /socket/longpoll?token=${slow.token} HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n12345`;
    const began = Date.now();
    assert.equal(await exchange(half, null, hasty), "");
    if (TIMED) assert.ok(Date.now() - began < patience(3000));
    slow.close();
    await hasty.stop();
  });

  it("ends a session that fetches without end, and the connection with it", async () => {
    // The rate is one that a busy machine exceeds too, even if each fetch passes through another worker.
    const strict = await run.gateway(`${config()}limits: {messages_per_s: 20}\n`, { name: "strict" });
    const flooder = await new Poller(strict).open();
    const endless = fetchOf(flooder).repeat(3000); // each ends the other's
    for (const text of await Promise.all([exchange(endless, null, strict), exchange(endless, null, strict)])) {
      assert.match(text, /connection: close.*"status":500}$/s);
      assert.ok(text.split('"status":204').length > 15);
    }
    flooder.close();
    await strict.stop();
    client = await (await new Poller(gateway).open()).join();
  });

  it("says that it goes on when a client waits for that", async () => {
    const body = JSON.stringify(echo("e"));
    const asks = head("POST", `Content-Length: ${body.length}\r\nExpect: 100-continue\r\n`);
    assert.match(await exchange(asks, /\r\n\r\n/), /^HTTP\/1.1 100 Continue\r\n\r\n$/);
  });
});

// A load balancer without a memory: each request goes to the other gateway than the one before.
class Wanderer extends Poller {
  constructor(gateways, query, where) {
    super(gateways[0], query, where);
    this.gateways = gateways;
    this.turn = 0;
  }

  request(...args) {
    this.to = this.gateways[this.turn++ % this.gateways.length];
    return super.request(...args);
  }
}

describe("several gateways behind one address (L-024)", () => {
  let other, client;
  const there = () => eventually(async () => {
    const probe = Object.assign(new Poller(other), { token: client.token });
    return (await probe.send("")) === 200;
  }, "the gateways know each other");

  before(async () => {
    other = await run.gateway(settings, { name: "other" });
    client = await new Wanderer([gateway, other], "user_id=w1&vsn=2.0.0").open();
    await there();
  });
  after(() => client.close());

  it("any of them takes a session's requests", async () => {
    await client.join();
    for (let i = 0; i < 6; i++) {
      assert.equal(await client.send([echo(`${i}a`), echo(`${i}b`, "é")]), 200);
      assert.deepEqual(refs(await replies(client, 2)).sort(), [`${i}a`, `${i}b`]);
    }
    const waiting = [client.poll(), client.send([request("s", "slow", { ms: 200 })])];
    assert.deepEqual(refs((await waiting[0]).messages), ["s"]);
    await waiting[1];
    const brief = await new Wanderer([gateway, other], ...BRIEF).open();
    const [one, two] = [await brief.poll(), await brief.poll()];
    await end(brief);
    assert.deepEqual([one.status, two.status], [204, 204]);
    assert.ok(Math.min(one.ms, two.ms) >= WINDOW - 20);
  });

  it("loses nothing with a request that is given up at the other one (L-043)", async () => {
    for (const [i, to] of [other, gateway, other, gateway].entries()) {
      const giveUp = new AbortController();
      const quitter = Object.assign(new Poller(to), { token: client.token });
      const { waiting } = await waitingPoll(quitter, { signal: giveUp.signal });
      giveUp.abort();
      await assert.rejects(waiting);
      // This reaches the session behind the news of the lost request. An answer that crossed that news would end it.
      assert.equal(await quitter.send(""), 200);
      quitter.close();
      client.turn = i >> 1; // Each of them is asked next.
      assert.equal(await client.send([echo(`g${i}`)]), 200);
      assert.deepEqual(refs(await replies(client, 1)), [`g${i}`]);
    }
  });

  it("lets no message overtake an answer that is stuck at the other one (L-057)", async () => {
    const sendBuffer = Number(fs.readFileSync("/proc/sys/net/ipv4/tcp_wmem", "utf8").match(/\d+/g)[2]);
    const n = sendBuffer + 2000000; // more than the kernel holds for a client that does not read
    for (const next of [gateway, other]) {
      const own = await (await new Poller(gateway).open()).join();
      const socket = net.connect(other.port, "127.0.0.1").on("error", () => {});
      await own.send([request("h", "big", { n })]);
      socket.write(fetchOf(own));
      await new Promise((resolve) => socket.once("readable", resolve));
      const again = Object.assign(new Poller(next), { token: own.token });
      await again.send([echo("later")]);
      const got = await replies(again, 2);
      assert.deepEqual([got[0][4].result.length, refs(got)], [n, ["h", "later"]]);
      again.close();
      await end(own);
      socket.destroy();
    }
    client.close(); // Its session may have run out meanwhile.
    client = await (await new Wanderer([gateway, other], "user_id=w1&vsn=2.0.0").open()).join();
  });

  it("what the other one passes on, and has to wait, counts as kept", async () => {
    const kept = () => gateway.metric("client_buffered_bytes");
    const away = Object.assign(new Poller(other), { token: client.token });
    const lines = Array.from({ length: 2000 }, (_, i) => JSON.stringify(["1", `${i}`, "nobody", "x", { pad: "x".repeat(500) }]));
    const sent = away.send(lines.join("\n")); // two seconds' messages more than may come at once
    const got = replies(client, lines.length);
    await eventually(async () => (await kept()) >= 1000000, "it counts");
    assert.equal(await sent, 200);
    await got;
    await eventually(async () => (await kept()) < 1000000, "it counts no longer");
    away.close();
  });

  it("a forged token of the other one is refused", async () => {
    const forged = client.token.replace(/.$/, (c) => (c === "0" ? "1" : "0"));
    for (const gw of [gateway, other]) {
      assert.equal((await Object.assign(new Poller(gw), { token: forged }).poll()).status, 500);
    }
  });

  it("a gateway that dies keeps nobody waiting elsewhere", async () => {
    const third = await run.gateway(settings, { name: "dies" });
    const lost = await new Poller(third).open();
    const away = Object.assign(new Poller(gateway), { token: lost.token });
    await eventually(async () => (await away.send("")) === 200, "the gateways know each other");
    const { waiting } = await waitingPoll(away);
    third.stopping = true;
    await third.kill();
    const { status, ms } = await waiting;
    assert.equal(status, 500);
    if (TIMED) assert.ok(ms < LONGEST - 1000, "before the window is over");
  });

  it("a gateway that stops sends its waiting requests on, and its sessions begin anew elsewhere", async () => {
    client.close(); // Its session may have run out meanwhile.
    client = await (await new Wanderer([gateway, other], "user_id=w1&vsn=2.0.0").open()).join();
    const away = Object.assign(new Poller(other), { token: client.token });
    const lost = await new Poller(other).open();
    const own = lost.poll(); // On the kept connection it reaches the worker that has the session, ahead of the next.
    const guest = await waitingPoll(away);
    const stopped = other.stop();
    const { status, ms } = await guest.waiting;
    assert.equal(status, 204);
    if (TIMED) assert.ok(ms < LONGEST - 1000, "before the window is over");
    assert.equal((await own).status, 500);
    await stopped;
    client.gateways = [gateway];
    assert.equal(await client.send([echo("z")]), 200);
    assert.deepEqual(refs(await replies(client, 1)), ["z"]);
    assert.equal((await Object.assign(new Poller(gateway), { token: lost.token }).poll()).status, 500);
  });
});

// One page for each way to come to long polling. They come from a server of their own, so each is of another origin.
const PAGES = {
  "phoenix.js 1.4": { file: "phoenix-1.4/priv/static/phoenix.js", polls: true },
  "phoenix.js 1.7": { file: "phoenix-1.7/priv/static/phoenix.js", polls: true },
  "phoenix.js 1.8": { file: "phoenix/priv/static/phoenix.js", polls: true },
  // It falls back when a WebSocket fails. One that is only slow is not given up, for a call would be lost with it.
  "phoenix.js 1.8 with longPollFallbackMs": {
    file: "phoenix/priv/static/phoenix.js",
    options: { longPollFallbackMs: 60000 },
  },
  "phoenix.js 1.8 with authToken": { file: "phoenix/priv/static/phoenix.js", polls: true, socket: "jwt" },
};

// In the page.
function connect([url, polls, options]) {
  const { Socket, LongPoll } = window.Phoenix;
  const again = { reconnectAfterMs: () => 100, rejoinAfterMs: () => 100, ...(polls ? { transport: LongPoll } : {}) };
  window.socket = new Socket(url, { ...again, ...options });
  window.socket.connect();
  window.channel = window.socket.channel("api:lobby", {});
  window.joins = 0;
  window.channel.join().receive("ok", () => window.joins++);
}

function call([msg, ms]) {
  const { channel } = window;
  const payload = { service: "user_service", request_type: "echo", request_id: msg, args: { msg } };
  return new Promise((resolve, reject) => {
    const ref = channel.on("api", (p) => p.request_id === msg && (channel.off("api", ref), resolve(p.result)));
    channel.push("api", payload, ms)
      .receive("error", (r) => reject(new Error(JSON.stringify(r))))
      .receive("timeout", () => reject(new Error("timeout")));
  });
}

// Playwright itself waits for these without an end.
const evaluate = (page, fn, arg) => within(atLast(15000), page.evaluate(fn, arg), `${fn.name || fn} in ${page.url()}`);

describe("pages in a browser", needsBrowser, () => {
  let context, text, port, restarted, shop;
  const pages = {};

  // The gateway on the same port as before.
  async function start(name) {
    const gw = await run.gateway(text, { name, wait: false });
    gw.port = port;
    return gw.ready();
  }

  before(async () => {
    port = await freePort();
    const keys = path.join(run.dir, "keys.json");
    text = config().replace(/^sockets:\n(?: .*\n|\n)*/m, `${sockets(keys, 4000)}\n`)
      .replace("port: @PORT@", `port: ${port}`);
    restarted = await start("before");
    shop = http.createServer((request, response) => {
      const known = Object.values(PAGES).some(({ file }) => request.url === `/${file}`);
      const script = known ? fs.readFileSync(path.join(ROOT, "node_modules", request.url)) : "";
      response.setHeader("content-type", "text/html").end(`<script>${script}</script>`);
    });
    await new Promise((resolve) => shop.listen(0, "127.0.0.1", resolve));
    context = await (await launchBrowser()).newContext();
    context.setDefaultTimeout(patience(60000));
  });
  after(async () => {
    await context?.browser().close();
    shop?.close();
  });

  for (const [name, p] of Object.entries(PAGES)) {
    it(`${name} joins and calls`, async () => {
      const page = (pages[name] = await within(atLast(15000), context.newPage(), "a new page"));
      await page.goto(`http://127.0.0.1:${shop.address().port}/${p.file}`);
      const options = p.socket ? { authToken: jwt("bob") } : { params: { user_id: "u1" } };
      await evaluate(page, connect, [`ws://127.0.0.1:${port}/${p.socket || "socket"}`, p.polls, { ...options, ...p.options }]);
      assert.equal(await evaluate(page, call, ["one", 50000]), "one");
    });
  }

  it("all are joined again after a restart of the gateway (L-033, L-080)", async () => {
    await restarted.stop();
    const fallback = pages["phoenix.js 1.8 with longPollFallbackMs"];
    await eventually(() => evaluate(fallback, () => window.socket.transport === window.Phoenix.LongPoll), "it has fallen back");
    restarted = await start("after");
    for (const [name, page] of Object.entries(pages)) {
      await eventually(() => evaluate(page, call, [`two${Math.random()}`, 2000]), `${name} calls again`);
      assert.ok((await evaluate(page, () => window.joins)) >= 2, name);
    }
    // One that was slow to answer may have been given up.
    await eventually(async () => (await restarted.metric("client_polling")) === Object.keys(PAGES).length, "one session for each page");
  });
});
