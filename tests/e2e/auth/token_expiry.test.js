// With close_on_expiry, which is the default for JWTs, sockets and event streams end with their token (P-086).
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, Run, TIMED, atLast, config, eventually, httpGet, sleep, within } = require("../harness");
const { Conn } = require("../client");
const { settled, spySocket } = require("../support/phoenix_client");
const { PollConn, Poller } = require("../support/poller");

const SECRET = "0123456789abcdef".repeat(4);
const LIFE_S = 2;
const EXPIRED = { code: 1008, reason: "token expired" };
// Its call lasts until the test lets it go.
const HELD = `defmodule Held do
  def call do
    Enum.find(Stream.interval(20), fn _ -> :persistent_term.get(:go, false) end)
    {:ok, "done"}
  end

  def hook(request, config) do
    :persistent_term.put({:waits, request.request_id}, true)
    Enum.find(Stream.interval(20), fn _ -> :persistent_term.get({:go, request.request_id}, false) end)
    {:ok, request, config}
  end
end
TestService.Supporter.extra([
  TestService.Supporter.fun("held", :call, [], mfa: {Held, :call, []}, timeout: 120_000),
  TestService.Supporter.fun("held_ticks", :stream_ticks, [{"ms", :num}], response_type: :stream, request_info: true,
    timeout: :infinity, before_execute: {Held, :hook}, hook_timeout: 120_000)
])`;
const CHANNELS = '[{topic: "api:*", event: api, broadcasts: true, in_order: false}]';
const JWT = `type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web`;
// /socket is also the application's.
const SOCKETS = `sockets:
  - path: /socket
    channels: ${CHANNELS}
    auth:
      - {${JWT}}
      - {type: phoenix_token, secret: "${SECRET}", salt: salt, close_on_expiry: true, renewable: true}
  - {path: /aged, auth: [{${JWT}, max_age_s: 60, leeway_s: 30}], channels: ${CHANNELS}}
  - {path: /lasting, auth: [{${JWT}, close_on_expiry: false}], channels: ${CHANNELS}}
`;
const STAND_IN = { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` };
const MORE = `pubsub: {names: [App.PubSub]}
http_api: {path: /api, socket: /socket}
applications: [{nodes: [svc@127.0.0.1], endpoint: App.Endpoint}]
`;
let run, svc, gateway;

const b64 = (value) => Buffer.from(value).toString("base64url");
const signed = (text, key) => `${text}.${crypto.createHmac("sha256", key).update(text).digest("base64url")}`;
const now = () => Date.now() / 1000;
const claims = (times) => JSON.stringify({ sub: crypto.randomUUID(), aud: "web", ...times });
const jwt = (times) => signed(`${b64('{"alg":"HS256"}')}.${b64(claims(times))}`, SECRET);
const open = (token, socket = "socket") =>
  Conn.open(gateway, `vsn=2.0.0&token=${token}`, { path: `/${socket}/websocket` });
const closed = (conn) => within(atLast(10000), conn.closed, "the close");
const request = (type, id, args = {}) => [
  "1",
  id,
  "api:lobby",
  "api",
  { service: "user_service", request_type: type, request_id: id, args },
];

// The term {"u", SignedMs, MaxAgeS}, as Phoenix.Token.sign/4 wraps it.
function phoenixToken(lifeS) {
  const term = Buffer.from([131, 104, 3, 109, 0, 0, 0, 1, 117, 110, 6, 0, 0, 0, 0, 0, 0, 0, 97, lifeS]);
  term.writeUIntLE(Date.now(), 12, 6);
  return signed(`${b64("HS256")}.${b64(term)}`, crypto.pbkdf2Sync(SECRET, "salt", 1000, 32, "sha256"));
}

// On a busy machine a short token may be over before the test has set its scene. Then it gets a longer one.
async function inTime(prepare) {
  for (let lifeS = LIFE_S; ; lifeS *= 2) {
    const exp = now() + lifeS;
    try {
      return await prepare(exp, lifeS);
    } catch (error) {
      if (now() < exp || lifeS > 30) throw error;
    }
  }
}

async function framesUntil(conn, isLast) {
  const frames = [await conn.recvJson()];
  while (!isLast(frames.at(-1))) frames.push(await conn.recvJson());
  return frames;
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc", STAND_IN);
  await svc.run(HELD);
  const text = config().replace(/^sockets:\n(?: .*\n|\n)*/m, SOCKETS);
  gateway = await run.gateway(`${text}\n${MORE}`);
  await gateway.waitLine(/ready for clients/);
});
after(() => run?.stop());

describe("a token's end", { concurrency: true }, () => {
  const tokens = {
    "a JWT's exp": ["socket", (exp) => jwt({ exp })],
    "exp with leeway_s": ["aged", (exp) => jwt({ iat: now(), exp: exp - 30 })],
    "max_age_s before exp": ["aged", (exp) => jwt({ iat: exp - 90, exp: exp + 3600 })],
    "a Phoenix.Token's age": ["socket", (_, lifeS) => phoenixToken(lifeS)],
  };
  for (const [name, [socket, make]] of Object.entries(tokens)) {
    it(`by ${name} closes the socket, and not before the token is refused`, async () => {
      let token;
      const conn = await inTime((...life) => open((token = make(...life)), socket));
      assert.deepEqual(await closed(conn), EXPIRED);
      await assert.rejects(open(token, socket), { status: 403 });
    });
  }

  it("closes no socket with the option off, and none whose token goes on", async () => {
    const [lasting, ending] = await inTime((exp) =>
      Promise.all([open(jwt({ exp }), "lasting"), open(jwt({ exp: exp + 0.5 }))]),
    );
    const far = await open(jwt({ exp: 1e300 }));
    await closed(ending);
    for (const conn of [lasting, far])
      assert.equal((await (await conn.join()).call("echo", { msg: "m" })).push.result, "m");
  });

  // The close waits only two seconds for the pong, which a busy machine may miss.
  it("makes phoenix.js connect with a fresh token, and none of its calls fails", async (t) => {
    const usedS = await inTime(async (_, lifeS) => {
      const { socket, frames } = spySocket(gateway, { params: () => ({ token: jwt({ exp: now() + lifeS }) }) });
      t.after(() => socket.disconnect());
      const channel = socket.channel("api:lobby");
      const results = [];
      channel.on("api", (response) => results.push(response.result));
      channel.join(atLast(10000));
      let calls = 0;
      for (let isLast = false; !isLast; calls++) {
        isLast = frames.closes.includes(EXPIRED.code);
        const payload = request("slow", `r${calls}`, { ms: 50 })[4];
        assert.equal((await settled(channel.push("api", payload, lifeS * 2000)))[0], "ok");
      }
      assert.deepEqual(results, Array(calls).fill({ slept: 50 }));
      return lifeS;
    });
    if (TIMED) assert.equal(usedS, LIFE_S);
  });

  it("finds the manual's client with a token that is ready, so it never falls back to long polling", async (t) => {
    const [, lines] = /## When a token expires[^]*?```js\n([^]*?)```/.exec(
      fs.readFileSync(`${ROOT}/docs/authentication.md`, "utf8"),
    );
    const names = ["Socket", "fetchToken", "TOKEN_LIFE_MS", "setInterval"];
    const page = new (async () => {}).constructor(...names, `${lines}\nreturn socket;`);
    await inTime(async (_, lifeS) => {
      const options = { transport: WebSocket, longPollFallbackMs: atLast(10000) };
      const make = function (url, more) {
        return new Socket(gateway.url, { ...more, ...options });
      };
      const fetchToken = () => sleep(80).then(() => jwt({ exp: now() + lifeS }));
      const repeat = (fn, ms) => t.after(clearInterval.bind(null, setInterval(fn, ms)));
      const socket = await page(make, fetchToken, lifeS * 1000, repeat);
      t.after(() => socket.disconnect());
      let opens = 0;
      socket.onOpen(() => opens++);
      socket.connect();
      await eventually(() => opens > 1 || socket.transport === LongPoll, "the second connection");
      assert.equal(socket.transport, WebSocket);
    });
  });

  it("tells a client that polls before it is closed, so that it keeps its next call", async () => {
    const conn = await inTime(async (exp) => {
      const fresh = await PollConn.open(gateway, `vsn=2.0.0&token=${jwt({ exp })}`);
      fresh.send(["1", "1", "api:lobby", "phx_join", {}]);
      assert.match(await fresh.inbox.take(), /"status":"ok"/);
      return fresh;
    });
    assert.match(await conn.inbox.take(60000), /"api:lobby","phx_error"/);
    assert.match(await conn.inbox.take(), /polls no more/);
  });

  it("ends streams and lets nothing new in or out, but the close waits for a running call", async () => {
    const topic = "api:news";
    const conn = await inTime(async (exp) => {
      const fresh = await (await (await open(jwt({ exp }))).join()).join(topic, "2");
      fresh.send(["4", "4", "room:old", "phx_join", {}]);
      assert.match(await fresh.recv(), /"room:old".*"status":"ok"/);
      fresh.send(request("stream_ticks", "stream", { ms: 100 }));
      fresh.send(request("held", "held"));
      await fresh.fence();
      assert.ok(now() < exp);
      return fresh;
    });
    const end = (await framesUntil(conn, (frame) => frame[4].request_id === "stream" && !frame[4].has_more)).at(-1)[4];
    assert.deepEqual([end.success, end.error], [false, "Authentication required"]);
    assert.deepEqual((await conn.recvJson()).slice(2, 4), ["room:old", "phx_error"]);
    const isLeft = async () => (await svc.run(':pg.get_local_members(:channels, "room:old")')) === "[]";
    await eventually(isLeft, "the application's side has ended");
    assert.equal((await conn.call("echo", { msg: "m" })).push.can_retry, true);

    const listener = await (await open(jwt({ exp: now() + 3600 }))).join(topic);
    await svc.run(`App.Endpoint.broadcast("room:old", "secret", %{})
      TestPubSub.broadcast_in(App.PubSub.Adapter, "${topic}", "secret")`);
    assert.equal((await listener.recvJson())[3], "secret");
    const relayed = await svc.run(`erlang = &:rpc.call(:"${gateway.node}", :erlang, &1, &2)
      sent = for pid <- erlang.(:processes, []), {:label, "${topic}" <> _} <- [erlang.(:process_info, [pid, :label])],
        do: send(pid, {:relay_message, %{result: "secret"}})
      erlang.(:node, []) && length(sent)`);
    assert.deepEqual([relayed, (await listener.recvJson())[4].result], ["2", "secret"]);
    conn.send(["3", "3", "api:more", "phx_join", {}]);
    conn.send(["5", "5", "room:new", "phx_join", {}]);
    assert.deepEqual(await conn.fence(), []);

    await svc.run(":persistent_term.put(:go, true)");
    assert.equal((await conn.recvJson())[4].result, "done");
    assert.deepEqual(await closed(conn), EXPIRED);
  });

  it("waits for an application's reply a second longer than it takes calls", async () => {
    const usedS = await inTime(async (exp, lifeS) => {
      const conn = await open(jwt({ exp }));
      conn.send(["1", "1", "room:slow", "phx_join", {}]);
      assert.match(await conn.recv(), /"status":"ok"/);
      conn.send(["1", "e", "room:slow", "echo", {}]); // A channel that has never replied is not awaited.
      await conn.recv();
      // On a busy machine the reply may be late, so further tries aim earlier.
      const afterS = lifeS === LIFE_S ? 2.4 : 4 / lifeS;
      conn.send(["1", "2", "room:slow", "later", { ms: Math.round((exp + afterS - now()) * 1000) }]);
      await closed(conn);
      assert.match(conn.inbox.items.join(), /"2","room:slow","phx_reply"/);
      return lifeS;
    });
    if (TIMED) assert.equal(usedS, LIFE_S);
  });

  it("ends a session of long polling", async (t) => {
    let poller;
    t.after(() => poller.agent.destroy());
    const exp = await inTime(async (at) => {
      poller = new Poller(gateway, `vsn=2.0.0&token=${jwt({ exp: at })}`);
      await poller.open();
      return at;
    });
    const headers = { "x-phoenix-longpoll-token": poller.token };
    await eventually(async () => (await poller.request("GET", { headers })).json.status === 500, "the session's end");
    assert.ok(now() >= exp);
  });

  it("ends event streams and NDJSON with an error, but answers a call", async () => {
    const post = (name, token, accept, args) =>
      httpGet(gateway.port, `/api/user_service/${name}`, {
        method: "POST",
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json", accept },
        body: JSON.stringify(args),
        ms: 60000,
      });
    const [events, lines, call] = await inTime(async (exp, lifeS) => {
      const token = jwt({ exp });
      const answers = await Promise.all([
        post("stream_ticks", token, "text/event-stream", { ms: 100 }),
        post("stream_ticks", token, "*/*", { ms: 100 }),
        post("slow", token, "*/*", { ms: lifeS * 1000 + 300 }),
      ]);
      for (const { status } of answers) assert.equal(status, 200);
      return answers;
    });
    assert.match(events.body, /"tick":2[^]*event: error\ndata: .*"unauthenticated".*the token has expired.*\n\n$/);
    assert.match(lines.body, /"tick":2[^]*\{"error":.*the token has expired.*\n$/);
    assert.match(call.body, /slept/);
  });

  it("ends a stream by HTTP that was still in its hook", async () => {
    const { conn, answer, id } = await inTime(async (exp) => {
      const [token, id] = [jwt({ exp }), crypto.randomUUID()];
      const conn = await open(token);
      const headers = { authorization: `Bearer ${token}`, "content-type": "application/json", "x-request-id": id };
      const options = { method: "POST", headers, body: '{"ms":100}', ms: 120000 };
      let hasEnded = false;
      const answer = httpGet(gateway.port, "/api/user_service/held_ticks", options)
        .catch((error) => ({ body: error.message }))
        .finally(() => (hasEnded = true));
      const waits = async () => (await svc.run(`:persistent_term.get({:waits, "${id}"}, false)`)) === "true";
      await eventually(async () => hasEnded || (await waits()), "the hook runs");
      assert.equal(hasEnded, false);
      return { conn, answer, id };
    });
    assert.deepEqual(await within(120000, conn.closed, "the token's end"), EXPIRED);
    await svc.run(`:persistent_term.put({:go, "${id}"}, true)`);
    const { body } = await within(atLast(60000), answer, "the stream's end");
    assert.match(body, /"unauthenticated".*the token has expired/);
  });

  it("is put off by a renewal on the application's socket, also by long polling (P-087)", async (t) => {
    for (const Transport of [Conn, PollConn]) {
      const conn = await Transport.open(gateway, `vsn=2.0.0&token=${phoenixToken(100)}`);
      t.after(() => conn.close());
      conn.send(["1", "1", "beamgate:token", "renew", { token: jwt({ sub: "u", exp: now() + 3600 }) }]);
      assert.ok(JSON.parse(await conn.inbox.take(60000))[4].response.expires_in_ms > 3000000);
    }
  });

  it("closes all of a crowd", async () => {
    const crowd = await inTime((exp) => Promise.all(Array.from({ length: 80 }, () => open(jwt({ exp })))));
    for (const conn of crowd) assert.deepEqual(await closed(conn), EXPIRED);
  });
});
