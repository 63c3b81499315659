// With default settings, strangers get nothing that the application keeps from them, and nothing is lost unnoticed.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { Run, eventually, freePort, httpGet } = require("../harness");
const { settled, spySocket } = require("../support/phoenix_client");

const SECRET = "s".repeat(32);
const HEAD = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config,
     args: [user_service]}`;
const TOPICS = `${HEAD}
pubsub: {names: [MyApp.PubSub]}
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["private:*", "seen:*"], meta: {via: gateway}}]
sockets:
  - path: /socket
    user_id_param: user_id
    channels:
      - {topic: "list:*", broadcasts: true}
      - {topic: "kept:*", broadcasts: true, history: {size: 10}}
      - {topic: "private:*"}
      - {topic: "heard:*", broadcasts: true, relay: {group: "{topic_rest}"}}
      - {topic: "seen:*", relay: {group: "{topic_rest}"}}
      - {topic: "relayed:*", relay: {group: "{topic_rest}"}}`;
// Nothing here names a PubSub.
const tokens = (keysFile, adminPort) => `${HEAD}
admin: {port: ${adminPort}}
sockets:
  - path: /socket
    id: "users:{user_id}"
    auth:
      - {type: jwt, algorithm: HS256, secret: ${SECRET}}
      - {type: jwt, jwks_file: ${keysFile}, audience: web}
    channels: [{topic: "list:*", broadcasts: true}]`;

const b64 = (value) => Buffer.from(value).toString("base64url");
const claims = (more = "", lifeS = 600) => `{"sub":"u1","aud":"web","exp":${Date.now() / 1000 + lifeS}${more}}`;
const hmac = (text) => crypto.createHmac("sha256", SECRET).update(text).digest();

function jwt(body, header = { alg: "HS256" }, sign = hmac) {
  const text = `${b64(JSON.stringify(header))}.${b64(body)}`;
  return `${text}.${b64(sign(text))}`;
}

// Returns a key whose x is published as `change` makes it, and a token of that key.
function oddKey(kid, namedCurve, bits, change) {
  for (;;) {
    const { publicKey, privateKey: key } = crypto.generateKeyPairSync("ec", { namedCurve });
    const jwk = publicKey.export({ format: "jwk" });
    const x = change(Buffer.from(jwk.x, "base64url"));
    const sign = (text) => crypto.sign(`sha${bits}`, Buffer.from(text), { key, dsaEncoding: "ieee-p1363" });
    if (x) return { jwk: { ...jwk, kid, x: b64(x) }, token: jwt(claims(), { alg: `ES${bits}`, kid }, sign) };
  }
}

const KEYS = {
  whole: oddKey("whole", "P-256", 256, (x) => x),
  short: oddKey("short", "P-521", 512, (x) => x[0] === 0 && x.subarray(1)),
  padded: oddKey("padded", "P-256", 256, (x) => Buffer.concat([Buffer.of(0), x])),
  tooLarge: oddKey("large", "P-256", 256, (x) => Buffer.concat([Buffer.of(1), x])),
};
const sockets = [];
let run, svc, topics, logins, adminPort;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("TestPubSub.start(); TestApp.Presence.start()");
  const keysFile = `${run.dir}/keys.json`;
  fs.writeFileSync(keysFile, JSON.stringify({ keys: Object.values(KEYS).map(({ jwk }) => jwk) }));
  adminPort = await freePort();
  topics = await run.gateway(TOPICS, { name: "topics" });
  logins = await run.gateway(tokens(keysFile, adminPort), { name: "logins" });
  for (const name of ["MyApp", "TestApp"]) await topics.waitLine(new RegExp(`is a member of PubSub.*svc@.*${name}`));
});
after(() => {
  for (const socket of sockets) socket.disconnect();
  return run?.stop();
});

const withToken = (token) => Conn.open(logins, "vsn=2.0.0", { headers: { authorization: `Bearer ${token}` } });
const statusOf = (token) =>
  withToken(token).then(
    (conn) => conn.close().then(() => 101),
    (error) => error.status,
  );
const broadcast = (topic, event, payload = "%{}") =>
  svc.run(`TestPubSub.broadcast("${topic}", "${event}", ${payload})`);

describe("a socket with a JWT", () => {
  it("ends when the token expires (P-086)", async () => {
    const conn = await eventually(() => withToken(jwt(claims("", 1))).catch(() => null), "a token is still fresh");
    assert.equal(await conn.recv(), '(WS close code=1008 reason="token expired")');
  });

  it("ends at a logout on a PubSub that nobody has named, whose other broadcasts stay private (B-8701)", async () => {
    const conn = await (await withToken(jwt(claims()))).join("list:1");
    const members = () => svc.run("TestPubSub.members(MyApp.PubSub.Adapter)");
    const gateways = async (name) => (await members()).split(name).length;
    await eventually(async () => (await gateways("logins")) === (await gateways("topics")), "it has joined the PubSub");
    await broadcast("list:1", "internal");
    await broadcast("users:u1", "disconnect");
    assert.match(await conn.recv(), /^\(WS close/);
  });

  it("takes large numbers and many keys in claims that nobody reads", async () => {
    const permissions = JSON.stringify(Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`p${i}`, 1])));
    for (const value of ["18446744073709551615", permissions])
      assert.equal(await statusOf(jwt(claims(`,"perms":${value}`))), 101);
    assert.equal(await statusOf(jwt(claims(',"perms":18446744073709551615,"perms":1'))), 403);
  });

  it("is refused for claims that are nested too deeply, and the log says so", async () => {
    const nested = (levels) => jwt(claims(`,"a":${"[".repeat(levels - 1)}${"]".repeat(levels - 1)}`));
    assert.deepEqual([await statusOf(nested(16)), await statusOf(nested(17))], [101, 403]);
    await logins.waitLine(/nested more than 16 levels/);
  });

  it("takes an EC key whose issuer has added or dropped a leading zero", async () => {
    const statuses = [];
    for (const { token } of Object.values(KEYS)) statuses.push(await statusOf(token));
    assert.deepEqual(statuses, [101, 101, 101, 403]);
  });
});

it("the admin port without a token gives a foreign host name only probes and metrics (N-8703)", async () => {
  const get = (page, host) => httpGet(adminPort, page, { headers: { host: `${host}:${adminPort}` } });
  const open = (host) => {
    const headers = { host: `${host}:${adminPort}`, authorization: `Bearer ${jwt(claims())}` };
    return Conn.open({ port: adminPort }, "vsn=2.0.0", { origin: `http://${headers.host}`, headers });
  };
  for (const host of ["other.test", "localhost.other.test", "127.0.0.1.other.test"]) {
    const { status, body } = await get("/functions.json", host);
    assert.equal(status, 403, host);
    assert.match(body, /set admin.token_file/);
    await assert.rejects(open(host), { status: 403 });
    for (const page of ["/health", "/ready", "/metrics"]) assert.equal((await get(page, host)).status, 200, page);
  }
  for (const host of ["localhost", "127.0.0.1", "[::1]"]) {
    assert.equal((await get("/functions.json", host)).status, 200, host);
    await (await open(host)).close();
  }
});

it("a socket that needs no token refuses a domain that a stranger may have pointed here (P-009)", async () => {
  const statusFor = (gateway, origin, more = {}) => {
    const headers = { host: new URL(origin).host, ...more };
    return Conn.open(gateway, "user_id=u1&vsn=2.0.0", { origin, headers }).then(
      (conn) => conn.close().then(() => 101),
      (error) => error.status,
    );
  };
  for (const origin of ["http://other.test", "http://localhost.other.test:4000", "http://127.0.0.1.other.test"])
    assert.equal(await statusFor(topics, origin), 403, origin);
  await topics.waitLine(/Origin is not allowed.*listen.host/);
  for (const host of ["localhost:4000", "app.localhost", "gateway", "192.168.1.5:4000", "[::1]"])
    assert.equal(await statusFor(topics, `http://${host}`), 101, host);
  // Some native clients send the URL's own scheme, which no page can have.
  for (const scheme of ["https", "ws", "wss"]) assert.equal(await statusFor(topics, `${scheme}://shop.test`), 101);
  assert.equal(await statusFor(logins, "http://shop.test", { authorization: `Bearer ${jwt(claims())}` }), 101);
});

it("a binary broadcast ends the channel of a client that cannot read it, and is not replayed (B-8700)", async () => {
  const old = await Conn.open(topics, "user_id=u1&vsn=1.0.0");
  const other = await (await Conn.open(topics)).join("kept:1");
  const join = async (recover) => {
    old.send({ topic: "kept:1", event: "phx_join", payload: { recover }, ref: "1" });
    return (await old.recvJson()).payload.response;
  };
  const { position } = await join("");
  await broadcast("kept:1", "bytes", "{:binary, <<255>>}");
  await broadcast("kept:1", "behind the gap");
  assert.equal((await old.recvJson()).event, "phx_error");
  assert.ok(Buffer.isBuffer(await other.recv()));
  assert.equal((await other.recvJson())[3], "behind the gap");
  assert.equal((await join(position)).recovered, false);
  await broadcast("kept:1", "next");
  assert.equal((await old.recvJson()).event, "next");
  await Promise.all([old.close(), other.close()]);
});

describe("a large broadcast (B-8700)", () => {
  const ofBytes = (bytes) => `%{rows: String.duplicate("x", ${bytes})}`;

  it("arrives up to 1 MiB", async () => {
    const conn = await (await Conn.open(topics)).join("list:1");
    await broadcast("list:1", "rows", ofBytes(1000000));
    await broadcast("list:1", "next");
    assert.equal((await conn.recvJson())[4].rows?.length, 1000000);
    await conn.close();
  });

  it("beyond that ends the channels of its topic, and no others", async () => {
    const conn = await (await (await Conn.open(topics)).join("list:2", "2")).join("list:3", "3");
    await broadcast("list:2", "rows", ofBytes(1100000));
    await broadcast("list:2", "behind the gap");
    assert.deepEqual((await conn.recvJson()).slice(2, 4), ["list:2", "phx_error"]);
    await broadcast("list:3", "other");
    assert.deepEqual((await conn.recvJson()).slice(2, 4), ["list:3", "other"]);
    await conn.close();
  });

  it("that cannot be read ends only the channels that would have got it", async () => {
    const conn = await (await (await Conn.open(topics)).join("list:4", "4")).join("list:5", "5");
    const deep = "Enum.reduce(1..600, 0, &%{&1 => &2})";
    const plain = `{:forward_to_local, "list:5", {:saved, ${deep}}, Phoenix.PubSub}`;
    await svc.run(`for pid <- :pg.get_members(Phoenix.PubSub, MyApp.PubSub.Adapter), node(pid) != node() do
      send(pid, ${plain})
    end; :ok`);
    await broadcast("internal", "saved", deep);
    await broadcast("list:4", "saved", deep);
    await broadcast("list:5", "other");
    const next = async () => (await conn.recvJson()).slice(2, 4).join(" ");
    assert.deepEqual([await next(), await next()].sort(), ["list:4 phx_error", "list:5 other"]);
    await conn.close();
  });

  it("that each join repeats ends the channels again only after a pause (B-8702)", async () => {
    const conn = await (await Conn.open(topics)).join("list:6", "1");
    await broadcast("list:6", "rows", ofBytes(1100000));
    assert.equal((await conn.recvJson())[3], "phx_error");
    await conn.join("list:6", "2");
    await broadcast("list:6", "rows", ofBytes(1100000));
    await broadcast("list:6", "meanwhile");
    assert.equal((await conn.recvJson())[3], "meanwhile");
    assert.equal((await conn.recvJson())[3], "phx_error");
    await conn.close();
  });
});

describe("presence", () => {
  // Returns a function that gives the metas by key, without phx_ref, and the frames that the client has got.
  async function enter(user_id, topic) {
    const { socket, frames } = spySocket(topics, { params: { user_id } });
    sockets.push(socket);
    const channel = socket.channel(topic);
    const presence = new Presence(channel);
    assert.equal((await settled(channel.join()))[0], "ok");
    const withoutRef = ({ phx_ref, ...meta }) => assert.ok(phx_ref) ?? meta;
    const list = () => Object.fromEntries(presence.list((key, { metas }) => [key, metas.map(withoutRef)]));
    return { list, heard: () => JSON.stringify(frames.received.items) };
  }

  // Waits for the keys, so that wrong metas fail at once.
  async function shows(client, want) {
    await eventually(() => Object.keys(want).every((key) => client.list()[key]), `${Object.keys(want)} are shown`);
    assert.deepEqual(client.list(), want);
  }

  const track = (topic, key, meta) => svc.run(`TestApp.Presence.track("${topic}", "${key}", ${meta}); :ok`);
  const OWN = [{ via: "gateway" }];

  it("shows what fetch/2 returns (T-006)", async () => {
    await svc.run(`defmodule Jason do
      def encode!(all), do: "{" <> Enum.map_join(all, ",", &entry/1) <> "}"
      defp entry({key, %{metas: [meta]}}), do: ~s("#{key}":{"metas":[{"phx_ref":"#{meta.phx_ref}"#{plan(meta)}}]})
      defp plan(%{plan: %{name: name}}), do: ~s(,"plan":"#{name}")
      defp plan(_), do: ""
    end`);
    await track("private:1", "invisible", "%{}");
    await track("private:1", "nina", '%{ip: "10.1.2.3", device: "phone"}');
    const ann = await enter("ann", "private:1");
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }] });
    await track("private:1", "paul", '%{plan: %{__struct__: Plan, name: "gold"}}');
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }], paul: [{ plan: "gold" }] });
    assert.match(ann.heard(), /nina/);
    assert.doesNotMatch(ann.heard(), /10\.1\.2\.3|invisible/);
  });

  it("asks fetch/2 again for each newcomer, and shows only the metas that it returns (T-006)", async (t) => {
    const hide = (devices) => svc.run(`:persistent_term.put(:hidden_devices, ~w(${devices}))`);
    t.after(() => hide(""));
    await hide("watch");
    for (const device of ["phone", "watch"]) await track("private:3", "nina", `%{device: "${device}"}`);
    await track("private:3", "paul", '%{device: "tablet"}');
    const ann = await enter("ann", "private:3");
    await eventually(() => ann.list().paul, "paul is shown");
    await hide("phone tablet");
    const bob = await enter("bob", "private:3");
    const all = { ann: OWN, bob: OWN, nina: [{ device: "watch" }] };
    await shows(bob, all);
    await eventually(() => assert.deepEqual(ann.list(), all) ?? true, "the earlier client sees the same");
    await enter("cid", "private:3");
    await shows(bob, { ...all, cid: OWN });
    assert.doesNotMatch(bob.heard(), /paul|phone/);
  });

  it("logs a key that fetch/2 has made up (T-006)", async () => {
    await enter("anonymous", "private:4");
    await topics.waitLine(/fetch.2 has returned a key that nobody is tracked under/);
  });

  it("shows nobody new while fetch/2 fails, and corrects the list by itself (T-8700)", async () => {
    await track("private:2", "nina", '%{ip: "10.1.2.3", device: "phone"}');
    const ann = await enter("ann", "private:2");
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }] });
    await svc.run(":persistent_term.put(:fetch_fails, true)");
    await track("private:2", "invisible", '%{ip: "10.1.2.4"}');
    await enter("invisible", "private:2");
    const bob = await enter("bob", "private:2");
    await shows(bob, { ann: [{}], nina: [{}] });
    await svc.run(":persistent_term.put(:fetch_fails, false)");
    const all = { ann: OWN, bob: OWN, nina: [{ device: "phone" }] };
    for (const client of [ann, bob])
      await eventually(() => assert.deepEqual(client.list(), all) ?? true, "all see the same");
    assert.doesNotMatch(ann.heard() + bob.heard(), /10\.1\.2|invisible/);
  });

  it("gets its list from a fetch/2 that is always slow (T-006)", async () => {
    const ann = await enter("ann", "private:slow");
    await eventually(() => assert.deepEqual(ann.list(), { ann: OWN }) ?? true, "the list is shown");
  });
});

it("a pending member may join only a topic that has neither broadcasts nor presence (R-8700)", async () => {
  const relay = (fun, args) => svc.run(`:rpc.call(:"${topics.node}", PhoenixGenApi.Relay, :${fun}, [${args}])`);
  async function join(user, topic) {
    const conn = await Conn.open(topics, `user_id=${user}&vsn=2.0.0`);
    conn.send(["1", "1", topic, "phx_join", {}]);
    const { status, response } = (await conn.recvJson())[4];
    await conn.close();
    return response.reason ?? status;
  }
  const joins = async (user) => [await join(user, "heard:board"), await join(user, "seen:board")];
  assert.equal(await relay("create_group", '"board", :strict_private, "boss", nil'), ":ok");
  assert.deepEqual(await joins("eve"), [":pending", ":pending"]);
  assert.doesNotMatch(await relay("get_group_info", '"board"'), /eve/);
  assert.equal(await join("eve", "relayed:board"), "ok");

  assert.equal(await relay("join_group", '"board", "bob", nil'), "{:ok, :pending}");
  assert.deepEqual(await joins("bob"), [":pending", ":pending"]);
  assert.equal(await relay("accept_member", '"board", "boss", "bob"'), ":ok");
  assert.deepEqual(await joins("bob"), ["ok", "ok"]);
});

it("a member who is removed from a private group stops hearing its topic (R-8700)", async () => {
  const relay = (fun, args) => svc.run(`:rpc.call(:"${topics.node}", PhoenixGenApi.Relay, :${fun}, [${args}])`);
  await relay("create_group", '"staff", :strict_private, "boss", nil');
  await relay("create_group", '"hall", :public, "boss", nil');
  await relay("join_group", '"staff", "bob", nil');
  await relay("accept_member", '"staff", "boss", "bob"');
  const conn = await Conn.open(topics, "user_id=bob&vsn=2.0.0");
  for (const topic of ["heard:staff", "relayed:staff", "heard:hall"]) await conn.join(topic, topic);
  for (const group of ["staff", "hall"]) assert.equal(await relay("leave_group", `"${group}", "bob"`), ":ok");
  await broadcast("heard:staff", "secret");
  await broadcast("heard:hall", "news");
  assert.deepEqual((await conn.recvJson()).slice(2, 4), ["heard:staff", "phx_error"]);
  assert.deepEqual((await conn.recvJson()).slice(2, 4), ["heard:hall", "news"]);
  await conn.close();
});
