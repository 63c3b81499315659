// What an application had from nginx: a sub-path (U-2403) and forwarding headers (U-2404), for pages and sockets.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { after, before, it } = require("node:test");
const { eventually } = require("../harness");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { ask, begin } = require("../../hosted/table/page_rows");

const UPGRADE = {
  Connection: "Upgrade",
  Upgrade: "websocket",
  "Sec-WebSocket-Version": "13",
  "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
};
let run, node;
let started = 0;

const entry = (more, endpoint = "Pages.Endpoint") => `{nodes: [${node.node}], endpoint: ${endpoint}, ${more}}`;
const lines = async (gateway, target, pattern, options) =>
  (await ask(gateway.port, target, options)).body.split("\n").filter((line) => pattern.test(line));
const urlOf = async (gateway, target) => (await lines(gateway, target, /^url/))[0]?.replace(/^.*:80/, "");

async function start(entries, { top = "", listen = "", ready = entries.length, line = /ready for pages/ } = {}) {
  const text = `${top}listen: {port: @PORT@, ${listen}}\napplications: [${entries}]\n`;
  const gateway = await startGateway(run, text, { name: `gateway${started++}` });
  await eventually(() => gateway.count(line) >= ready, "the applications are ready", 120000);
  return gateway;
}

async function upgrade(gateway, path) {
  const headers = { ...UPGRADE, Host: "shop.test" };
  const request = http.get({ host: "127.0.0.1", port: gateway.port, path, headers, agent: false });
  const [response, socket] = await Promise.race([once(request, "upgrade"), once(request, "response")]);
  (socket ?? response).destroy();
  return response.statusCode;
}

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  await node.run(`Application.stop(:table)
    config = Application.get_env(:table, Pages.Endpoint)
    Application.put_env(:table, Pages.Endpoint, Keyword.put(config, :url, host: "shop.test", path: "/eu/shop/"))
    Application.start(:table)`);
});

after(() => run?.stop());

it("with strip_url_path, pages, sockets and polls are served below the path of the URL, and without it", async () => {
  const gateway = await start([entry("pages: true, strip_url_path: true")], { top: "workers: 2\n", ready: 2 });
  await gateway.waitLine(/ready for clients.* page=http:\/\/shop.test:\d+\/eu\/shop\//);
  for (const prefix of ["/eu/shop", "//eu//shop", ""]) {
    assert.equal(await urlOf(gateway, `${prefix}/seen/a%20b?x=1`), "/seen/a%20b?x=1");
    for (const socket of ["/live/websocket", "/upgrade"]) assert.equal(await upgrade(gateway, prefix + socket), 101);
    assert.match((await ask(gateway.port, `${prefix}/guarded/longpoll`)).body, /"status":403/);
  }
  for (const target of ["/eu/shop", "/eu/shopseen", "/eu/seen", "/eu/shop/eu/shop/seen"])
    assert.equal((await ask(gateway.port, target)).body, "no such page");
});

it("no default takes a prefix off, since a proxy may have taken one, and the log asks for the option", async () => {
  const warning = /level=warn.*URL has a path.* path="\/eu\/shop" .*strip_url_path.*true without.*false behind/;
  for (const [option, warnings] of [["", 1], ["strip_url_path: false", 0]]) {
    const gateway = await start([entry(`pages: true, ${option}`)]);
    assert.equal((await ask(gateway.port, "/eu/shop/seen")).status, 404);
    assert.equal(await upgrade(gateway, "/eu/shop/live/websocket"), 404);
    assert.equal(gateway.count(warning), warnings);
  }
});

it("a sub-path leads neither past the list of sockets nor to the gateway's own routes", async () => {
  const strips = "strip_url_path: true, paths: [/live]";
  const gateway = await start([entry(`pages: true, ${strips}`)], { listen: "ready_path: /seen/ready" });
  assert.equal(await upgrade(gateway, "/eu/shop/live/websocket"), 101);
  assert.equal(await upgrade(gateway, "/eu/shop/private/websocket"), 404);
  for (const socket of ["private", "%70rivate"])
    assert.equal((await ask(gateway.port, `/eu/shop/${socket}/longpoll`)).status, 404);
  assert.equal(await urlOf(gateway, "/seen/ready"), undefined);
  assert.equal(await urlOf(gateway, "/eu/shop/seen/ready"), "/seen/ready?");
  const sockets = await start([entry(strips)], { line: /ready for clients/ });
  assert.equal(await upgrade(sockets, "/eu/shop/live/websocket"), 101);
  for (const target of ["/eu/shop/seen", "/eu/shop/health"])
    assert.equal((await ask(sockets.port, target)).status, 404);
});

it("a redirect to https gets its prefix back, and no other does (U-2450)", async () => {
  const gateway = await start([entry("pages: true, strip_url_path: true")]);
  async function redirected(target, to) {
    await node.run(`Pages.Routes.offer("a", [{"location", "${to}"}], 301)`);
    const response = await begin(gateway.port, target).end().answered;
    response.destroy();
    return response.headers.location;
  }
  for (const site of ["https://shop.test", "https://shop.test:8443"])
    assert.equal(await redirected("/eu/shop/assets/a?b", `${site}/assets/a?b`), `${site}/eu/shop/assets/a?b`);
  const others = ["", "http://shop.test", "https://other.test", "https://shop.test/eu/shop"];
  for (const to of [...others.map((site) => `${site}/assets/a?b`), "https://shop.test/assets/a"])
    assert.equal(await redirected("/eu/shop/assets/a?b", to), to);
  assert.equal(await redirected("/assets/a", "https://shop.test/assets/a"), "https://shop.test/assets/a");
});

it("two applications share a host in either order, but a sub-path takes nothing from a named host", async (t) => {
  const second = http.createServer((_, response) => response.end("second")).listen(run.ownPort, "127.0.0.1");
  t.after(() => second.close());
  const [shop, secure] = [entry("pages: true, strip_url_path: true"), entry("pages: true", "Pages.SecureEndpoint")];
  for (const entries of [[shop, secure], [secure, shop]]) {
    const gateway = await start(entries);
    assert.equal(await urlOf(gateway, "/eu/shop/seen"), "/seen?");
    assert.equal((await ask(gateway.port, "/seen")).body, "second");
  }
  const gateway = await start([shop, entry("pages: true, hosts: [shop.test]", "Pages.SecureEndpoint")]);
  assert.equal((await ask(gateway.port, "/eu/shop/seen")).body, "second");
});

it("a page that waits for the first node loses its prefix too", async () => {
  await node.run("Application.stop(:table)");
  const gateway = await start([entry("pages: true, strip_url_path: true, wait_ms: 60000")], { ready: 0 });
  const waiting = [urlOf(gateway, "/eu/shop/seen?late"), ask(gateway.port, "/eu/shop/%6Cive/%6Congpoll")];
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 2, "both wait");
  await node.run("Application.start(:table)");
  assert.deepEqual([await waiting[0], (await waiting[1]).status], ["/seen?late", 503]);
});

it("forwarded_headers names the visitor to pages and sockets, whatever the visitor claims", async () => {
  const headers = { "X-Forwarded-For": "192.0.2.9", "X-Real-IP": "192.0.2.9" };
  const forwarded = (gateway) => lines(gateway, "/seen", /^> x-/, { headers });
  const rest = ["> x-forwarded-proto: http", "> x-forwarded-host: shop.test"];
  const adds = entry("pages: true, forwarded_headers: true");
  assert.deepEqual(await forwarded(await start([adds])), ["> x-forwarded-for: 127.0.0.2", ...rest]);
  const behindProxy = await start([adds], { listen: "trusted_proxies: [127.0.0.2]" });
  assert.deepEqual(await forwarded(behindProxy), ["> x-forwarded-for: 192.0.2.9", "> x-real-ip: 192.0.2.9", ...rest]);
  const sockets = await start([entry("forwarded_headers: true")], { line: /ready for clients/ });
  const refusal = await ask(sockets.port, "/guarded/websocket?note=upgrade", { headers: { ...UPGRADE, ...headers } });
  await ask(sockets.port, "/guarded/longpoll?note=poll", { headers });
  for (const names of [refusal.body, (await ask(behindProxy.port, "/noted/poll")).body])
    assert.deepEqual(names.match(/x-\S+/g), ["x-forwarded-for", "x-forwarded-proto", "x-forwarded-host"]);
});
