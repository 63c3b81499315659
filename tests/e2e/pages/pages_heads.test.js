// What of a request's head reaches an application: forwarding headers on every way (U-008), and its limits (U-037).
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http2 = require("node:http2");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { eventually } = require("../harness");
const { COWBOY, startGateway, startNode, startRun } = require("../support/pages_rig");
const { ask } = require("../../hosted/table/page_rows");

const BANDIT = { skip: COWBOY && "it needs Bandit" };
const FORWARDING = ["x-forwarded-for", "x-forwarded-host", "x-real-ip", "x-client-ip", "forwarded", "fly-client-ip"];
const FORGED = Object.fromEntries(FORWARDING.map((name) => [name, "10.1.1.1"]));
const UPGRADE = {
  Connection: "Upgrade",
  Upgrade: "websocket",
  "Sec-WebSocket-Version": 13,
  "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
};
let run, node, gateway, port;

const config = (pages) => `listen: {port: @PORT@, http2: true, trusted_proxies: [127.0.0.3],
  client_address_header: Fly-Client-IP}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: ${pages}}]
`;

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  gateway = await startGateway(run, config(true));
  port = gateway.port;
  await gateway.waitLine(/ready for pages/, 120000);
});

after(() => run?.stop());

// The socket /guarded and the route /refused both answer 403 with the names of the headers that they have got.
async function arrived(to, target, localAddress) {
  const { status, body } = await ask(to, target, { headers: { ...UPGRADE, ...FORGED }, localAddress });
  assert.equal(status, 403, target);
  return FORWARDING.filter((name) => body.split(" ").includes(name));
}

async function pollSaw(localAddress) {
  await ask(port, `/guarded/longpoll?note=${localAddress}`, { headers: FORGED, localAddress });
  return node.run(`Pages.Routes.noted("${localAddress}")`);
}

it("a stranger's forwarding headers reach no route by an upgrade, no socket and no poll", async () => {
  for (const target of ["/refused", "/guarded/websocket"]) {
    assert.deepEqual(await arrived(port, target, "127.0.0.2"), []);
    assert.deepEqual(await arrived(port, target, "127.0.0.3"), FORWARDING);
  }
  assert.equal(await pollSaw("127.0.0.2"), '[""]');
  assert.match(await pollSaw("127.0.0.3"), /x-forwarded-for/);
});

it("without pages they pass, as on the own port", async () => {
  const other = await startGateway(run, config(false), { name: "other" });
  await other.waitLine(/ready for clients/);
  assert.deepEqual(await arrived(other.port, "/guarded/websocket", "127.0.0.2"), FORWARDING);
  await other.stop();
});

async function byHttp2(headers) {
  const session = http2.connect(`http://127.0.0.1:${port}`, { maxSendHeaderBlockLength: 200000 });
  try {
    return (await once(session.request({ ":path": "/status/200", ...headers }).resume(), "response"))[0][":status"];
  } finally {
    session.destroy();
  }
}

const byHttp1 = async (headers, more) => (await ask(port, "/status/200", { headers, ...more })).status;
const cookies = (count) => ({ cookie: Array.from({ length: count }, (_, i) => `c${i}=${"x".repeat(3500)}`) });
const many = (count) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`x-${i}`, "1"]));
const long = (bytes) => ({ "x-long": "x".repeat(bytes) });

it("a client gets the limits that the endpoint has for its version of HTTP", BANDIT, async () => {
  for (const headers of [cookies(10), cookies(13), long(33000), long(40000), many(60)])
    assert.deepEqual([await byHttp2(headers), await byHttp1(headers)], [200, 431]);
  assert.equal(await byHttp1({ cookie: "x".repeat(10100) }), 200);
  assert.deepEqual([await byHttp1(long(32758)), await byHttp1(long(32759))], [200, 431]);
  assert.equal(await byHttp2(cookies(24)), 431);
  assert.equal((await ask(port, `/status/200?${"x".repeat(9980)}`)).status, 414);
});

it("a route is counted by its method, unless a client has invented that (U-2700)", BANDIT, async () => {
  await eventually(async () => {
    for (const method of ["QUERY", "INVENTED"]) await ask(port, "/routed", { method });
    const names = JSON.parse((await gateway.admin("/routes.json")).body).rows.map((row) => row.name);
    return names.includes("QUERY /routed") && names.includes("* /routed");
  }, "both routes are counted");
});

it("a client gets the limits of its scheme", BANDIT, async () => {
  const from = gateway.lines.length;
  const certs = new Certs(run);
  const { crt, key } = certs.leaf("own", certs.authority());
  await node.run(`https = [ip: {127, 0, 0, 1}, port: 0, certfile: "${crt}", keyfile: "${key}"]
    https = [https: https ++ [http_1_options: [max_header_length: 50_000]]]
    Application.stop(:table)
    Application.put_env(:table, Pages.Endpoint, https ++ Application.get_env(:table, Pages.Endpoint))
    Application.start(:table)`);
  await gateway.waitLine(/ready for pages/, 0, from);
  const by = (scheme) => byHttp1({ ...long(48000), "X-Forwarded-Proto": scheme }, { localAddress: "127.0.0.3" });
  assert.deepEqual([await by("https"), await by("http")], [200, 431]);
});
