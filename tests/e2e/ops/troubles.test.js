// Troubles on real nodes (O-162, O-163): each has its finding, which goes with the cure, and no healthy use has
// an error. Every row runs against one process and against two workers, with a window of 4 s in place of 20.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { tlsListener } = require("../certs");
const { eventually, freePort, sleep } = require("../harness");
const { phoenixToken } = require("../support/http_client");
const { startGateway, startRun } = require("../support/pages_rig");
const rig = require("../support/troubles_rig");

const { awaitFinding, findingsOf, keepTrying, request, set, talk } = rig;
const WINDOW_MS = 4000;
const SECRET = "trouble".repeat(10);
const ANY = 'channels: [{topic: "api:*", functions: ["*/*"]}]';
const ON_A = "nodes: [a@127.0.0.1]";
let run, a, b, gateways, collector;

const service = (name) => `  - {service: ${name}, ${ON_A}, module: Trouble, function: offer, args: [${name}]}`;
const settings = (name, collectorPort) => `listen: {port: @PORT@, trusted_proxies: [127.0.0.9]}
sockets:
  - path: /socket
    user_id_param: user
    channels:
      - {topic: "api:*", event: api, in_order: false}
      - {topic: "asked:*", join_module: Trouble, join_function: join, join_nodes: [a@127.0.0.1]}
  - {path: /small, max_frame_bytes: 1024, channels: [{topic: "api:*"}]}
  - {path: /topics, channels: [{topic: "api:*"}]}
  - {path: /origins, origins: ["https://shop.test"], channels: [{topic: "api:*"}]}
  - {path: /remote, auth: [{type: remote, module: Trouble, function: connect, ${ON_A}}], ${ANY}}
  - {path: /salt, auth: [{type: phoenix_token, secret: ${SECRET}, salt: user}], ${ANY}}
  - {path: /jwt, auth: [{type: jwt, algorithm: HS256, secret: ${SECRET}}],
     channels: [{topic: "api:*", event: api, functions: ["*/*"]}]}
  - {path: /clock, auth: [{type: jwt, algorithm: HS256, secret: ${SECRET}}], ${ANY}}
  - {path: /members, auth: [{type: jwt, algorithm: HS256, secret: ${SECRET}}], ${ANY}}
services:
${["shop", "empty", "raising"].map(service).join("\n")}
pull: {interval_ms: 1000}
push: {token: right, snapshot_file: ${run.dir}/${name}/pushes}
http_api: {path: /api}
mcp: {path: /mcp, socket: /jwt, functions: ["shop/plain"]}
requests: {breaker_threshold: 1000}
rate_limiter: {api_limits: [{service: shop, request_type: limited, key: user_id, max_requests: 1, window_ms: 600000}]}
opentelemetry: {endpoint: "http://127.0.0.1:${collectorPort}", one_in: 5}
applications: [{endpoint: Trouble.Endpoint, nodes: [a@127.0.0.1, b@127.0.0.1], pages: true, wait_ms: 100}]
`;

// Starts a gateway of one process and one with workers.
const startBoth = (name, config, options) =>
  Promise.all(
    ["", "workers: 2\n"].map(async (workers, i) => {
      const gateway = await startGateway(run, config(name + i) + workers, { name: name + i, ...options });
      await eventually(async () => (await gateway.admin("/ready")).status === 200, `${name} is ready`);
      return gateway;
    }),
  );

const allReady = () =>
  eventually(async () => {
    const states = await Promise.all(gateways.map(async (gateway) => (await gateway.ctl("applications")).out));
    return states.every((text) => /a@\S+ +ready/.test(text) && /b@\S+ +ready/.test(text));
  }, "both nodes are ready");

before(async () => {
  run = await startRun({ borrows: true });
  run.env.BEAMGATE_TEST_HEALTH_STEP_MS = String(WINDOW_MS / 10);
  collector = http.createServer((asked, response) => asked.resume() && response.writeHead(collector.status).end("{}"));
  const port = await freePort();
  Object.assign(collector, { status: 200 }).unref().listen(port, "127.0.0.1");
  [a, b] = await Promise.all(["a", "b"].map((name) => rig.startNode(run, name)));
  for (const name of ["gate0", "gate1"]) fs.mkdirSync(`${run.dir}/${name}`);
  gateways = await startBoth("gate", (name) => settings(name, port));
  await allReady();
});
after(() => run?.stop());

const join = (topic) => [topic, "phx_join", {}];
const call = (from, request_type, service = "shop") =>
  talk(from, "/socket", "", [join("api:lobby"), ["api:lobby", "api", { service, request_type, request_id: "1" }]]);
const POST = { method: "POST", headers: { "content-type": "application/json" }, body: "{}" };
const WITH_DEADLINE = { ...POST, headers: { ...POST.headers, "connect-timeout-ms": 400 } };
const page = (from) => request(from, "/page");

function jwt(secret, claims = {}) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const text = `${part({ alg: "HS256" })}.${part({ sub: "u", exp: Math.floor(Date.now() / 1000) + 3600, ...claims })}`;
  return `${text}.${crypto.createHmac("sha256", secret).update(text).digest("base64url")}`;
}

const withToken = (from, path, token, messages = []) =>
  talk(from, path, "", messages, { headers: { authorization: `Bearer ${token}` } });
const broken = (name, how, nodes = () => [a, b]) => (on) => set(nodes(), name, on ? how : "nil");
const onEach = (fn) => Promise.all(gateways.map(fn));

let version = 0;
async function push(name, token, to = gateways) {
  const functions = `[TestPusher.fun("${name}", "echo", :echo, [{"msg", :string}])]`;
  const config = `TestPusher.config("${name}", "${++version}", ${functions})`;
  await a.run(`Application.put_env(:phoenix_gen_api, :push_token, "${token}")`);
  await Promise.all(to.map(({ node }) => a.run(`TestPusher.push(:"${node}", ${config})`)));
}

// A row that another test covers names that test's file and case in `omitted`.
const SERVICES_CASE = "finds what is wrong with services and applications, but nothing at the start or in a deploy";
const ELSEWHERE = [
  { name: "epmd dies", omitted: ["health", "finds that epmd has gone"] },
  { name: "the only node of a function hangs, and its breaker opens", omitted: ["health", SERVICES_CASE] },
  { name: "a rolling deploy, in which one node of a pattern leaves", omitted: ["health", SERVICES_CASE] },
  {
    name: "a stream inherits its module's result_encoder",
    omitted: ["../functions/fields", "refuses a stream that only inherits an encoder (F-213)"],
  },
];

it("the tests that cover omitted rows exist", () => {
  for (const { name, omitted } of ELSEWHERE)
    assert.ok(fs.readFileSync(`${__dirname}/${omitted[0]}.test.js`, "utf8").includes(`it("${omitted[1]}"`), name);
});

const hasCountedCrash = (gateway) =>
  eventually(async () => {
    const { body } = await gateway.admin("/metrics");
    return /^beamgate_health_check_findings\{check="failures",severity="error"\} [1-9]/m.test(body) &&
      /^beamgate_hosted_channel_crashes_total [1-9]/m.test(body);
  }, "the metrics have the crash and its finding");

// A row is [name, finding, attempt(from, isBroken), turn(isBroken)]. Either function may be missing.
function trouble([name, finding, attempt, turn]) {
  it(name, async () => {
    let isBroken = true;
    await turn?.(true);
    const stop = keepTrying(attempt ? gateways : [], (from) => attempt(from, isBroken));
    try {
      await awaitFinding(gateways, finding);
      for (const gateway of gateways) assert.doesNotMatch((await findingsOf(gateway)).join(), /secret database/);
      if (/channels .* with a crash/.test(finding.source)) await onEach(hasCountedCrash);
      isBroken = false;
      await turn?.(false);
      await awaitFinding(gateways, new RegExp(finding.source.replace(/^\S+ \w+: /, "")), false);
    } finally {
      if (isBroken) await turn?.(false);
      await stop();
    }
  });
}

const together = (title, rows) => describe(title, { concurrency: true }, () => rows.forEach(trouble));
const inTurn = (title, rows) => describe(title, () => rows.forEach(trouble));
const calls = (name, how, why) =>
  new RegExp(`^\\w+ error: \\d+ % of the calls of .shop/${name}. ${how} .*${why}`);
const ofFunction = (name, part, how, why) => [
  `the function "${name}"`, calls(name, "fail", why), (from) => call(from, name), broken(part, how),
];

it("a hook or callback that raises is a failure by HTTP, without its text (E-043)", async () => {
  for (const [type, part] of [["hooked", "hook"], ["guarded", "callback"]]) {
    const post = () =>
      request({ gateway: gateways[0] }, `/api/shop/${type}?user=u`, { ...POST, patience: 60000 });
    await eventually(async () => (await post()).status === 200, `${type} can be called`);
    await set([a], part, ":raise");
    const { status, body } = await post().finally(() => set([a], part, "nil"));
    assert.deepEqual([status, JSON.parse(body).message], [500, "Internal Server Error"]);
  }
});

it("exceptions do not queue at the code server of a node that lacks Plug.Exception", async () => {
  const post = () => request({ gateway: gateways[0] }, "/api/shop/raises?user=u", { ...POST, patience: 20000 });
  await set([a], "raises", ":raise");
  await a.run("Code.ensure_loaded(:seq_trace)"); // Traced calls need it.
  await eventually(async () => (await post()).status === 500, "the function raises");
  await a.run("1"); // The node loads what prints a number.
  await sleep(1100); // The node looks for the module again after a second.
  await a.run(`:erlang.register(:holder, spawn(fn ->
    :erlang.suspend_process(:erlang.whereis(:code_server))
    :timer.sleep(30_000)
  end))`);
  const waiting = () => a.run(
    ":erlang.element(2, :erlang.process_info(:erlang.whereis(:code_server), :message_queue_len))");
  // No call waits for a search that has failed before (E-7501).
  const statuses = [];
  await sleep(200);
  while (statuses.length < 20) statuses.push((await post()).status);
  const queue = await waiting();
  assert.equal(await a.run(":erlang.is_pid(:erlang.whereis(:holder))"), "true", "the code server is still suspended");
  await a.run(":erlang.exit(:erlang.whereis(:holder), :kill)");
  await set([a], "raises", "nil");
  assert.deepEqual(statuses, Array(20).fill(500));
  assert.ok(Number(queue) < statuses.length, `${queue} wait`);
});

together("functions", [
  ofFunction("raises", "raises", ":raise", "since \\d\\d:\\d\\d:\\d\\d UTC. Most often: .*RuntimeError at Trouble"),
  ofFunction("exits", "exits", ":exit", "noproc"),
  ofFunction("tuple", "tuple", "{:return, {1, 2}}", "tuple"),
  ofFunction("slow", "slow", ":hang", "timed out"),
  ofFunction("hooked", "hook", ":raise", "before_execute failed"),
  ofFunction("guarded", "callback", ":raise", "permission_callback failed"),
  ["a function hangs, and its clients leave", calls("hangs", "are abandoned by their clients", "has not answered"),
    (from) => request(from, "/api/shop/hangs?user=u", { ...POST, patience: 1000 }), broken("hangs", ":hang")],
  ["a function misses its callers' deadline", calls("late", "fail", "Connect-Timeout-Ms"),
    (from) => request(from, "/api/shop/late?user=u", WITH_DEADLINE), broken("late", ":hang")],
  ["35 % of the calls fail", calls("flaky", "fail", "RuntimeError"),
    (from) => call(from, "flaky"), broken("flaky", "{:raise, 35}")],
  ["everybody is rate-limited", calls("limited", "are refused", "Rate limit"),
    (from, bad) => call(from, bad ? "limited" : "plain")],
]);

together("sockets of the gateway", [
  ["the connect function raises", /^failures error: .* connects to \/remote fail .*Trouble\.connect/,
    (from) => talk(from, "/remote"), broken("connect function", ":raise")],
  ["the join function raises", /^failures error: .* joins of `asked:\*` on \/socket fail .*Trouble\.join/,
    (from) => talk(from, "/socket", "", [join("asked:known")]), broken("join function", ":raise")],
  ["a wrong salt", /^refusals error: .* connects to \/salt are refused .*salt/,
    (from, bad) => withToken(from, "/salt", phoenixToken(SECRET, bad ? "other" : "user"))],
  ["a wrong JWT secret", /^refusals error: .* connects to \/jwt are refused .*sign/,
    (from, bad) => withToken(from, "/jwt", jwt(bad ? "other" : SECRET))],
  ["the issuer's clock is ahead", /^refusals error: .* connects to \/clock are refused .*leeway_s/,
    (from, bad) => withToken(from, "/clock", jwt(SECRET, bad ? { nbf: Math.floor(Date.now() / 1000) + 120 } : {}))],
  ["the site's Origin is not listed", /^refusals error: .* connects to \/origins are refused .*https:\/\/www\.test/,
    (from, bad) => talk(from, "/origins", "", [], { origin: bad ? "https://www.test" : "https://shop.test" })],
  ["the clients' topic is not listed", /^refusals error: .* joins on \/topics are refused .*unmatched topic/,
    (from, bad) => talk(from, "/topics", "", [join(bad ? `old:${Math.random()}` : "api:lobby")])],
  ["every client is closed with 1009", /^refusals error: .* sockets on \/small are closed by the gateway .*1009/,
    (from, bad) => talk(from, "/small", "", [["api:1", "phx_join", { text: "x".repeat(bad ? 2000 : 1) }]])],
  ["verified users share one address", /^refusals error: .* joins on \/members are refused .*unmatched topic/,
    ({ gateway, address: sub }, bad) =>
      withToken({ gateway, address: "127.0.0.4" }, "/members", jwt(SECRET, { sub }), [join(bad ? "old" : "api:1")])],
]);

together("lasting states", [
  ["the supporter returns no functions", /^empty_service warning: The service empty/,
    null, broken("empty", "{:return, {:ok, []}}")],
  ["its clients call them", /^refusals error: .* requests are refused .*unsupported function of the service gone/,
    (from, bad) => (bad ? call(from, "plain", "gone") : sleep(0))],
  ["the supporter raises", /^pull warning: The service raising/, null, broken("raising", ":raise")],
  ["a wrong push token", /^push warning: .*"pushed" was refused \(invalid_push_token/,
    null, (on) => push("pushed", on ? "wrong" : "right")],
  ["SIGHUP with a faulty file", /^reload warning: The last reload was refused/, null, (on) =>
    onEach((gateway) => {
      const text = fs.readFileSync(gateway.file, "utf8");
      fs.writeFileSync(gateway.file, on ? `${text}nonsense: 1\n` : text.replace("nonsense: 1\n", ""));
      return process.kill(gateway.pids()[0], "SIGHUP");
    })],
  ["a proxy is not trusted", /^untrusted_proxy warning: 127\.0\.1\.\d+ sends/,
    (from, bad) => request(from, "/page", { headers: bad ? { "x-forwarded-for": "192.0.2.1" } : {} })],
]);

together("more lasting states", [
  ["the snapshot cannot be written", /^snapshot warning: push\.snapshot_file cannot be written/, null, async (on) => {
    const [from, to] = on ? ["", ".away"] : [".away", ""];
    for (const { name } of gateways) fs.renameSync(`${run.dir}/${name}${from}`, `${run.dir}/${name}${to}`);
    if (on) await push("kept", "right");
  }],
  ["the collector is dead", /^collector warning: .*does not accept spans/,
    (from) => call(from, "plain"), (on) => (collector.status = on ? 500 : 200)],
]);

describe("files, names and certificates", { concurrency: true }, () => {
  const config = (name) => `listen: {port: @PORT@}
sockets: [{path: /socket, channels: [{topic: "api:*"}]}]
push: {token: right, snapshot_file: ${run.dir}/${name}.pushes}\n`;

  it("the snapshot cannot be read", async () => {
    for (const name of ["torn0", "torn1"]) fs.writeFileSync(`${run.dir}/${name}.pushes`, "no snapshot");
    const torn = await startBoth("torn", config);
    await awaitFinding(torn, /^snapshot warning: push\.snapshot_file could not be read \(.+\)/);
    await push("again", "right", torn);
    await awaitFinding(torn, /^snapshot/, false);
    await Promise.all(torn.map((gateway) => gateway.stop()));
  });

  it("a typo in pubsub.names, one in mcp.functions, and a Presence module that no node runs", async () => {
    const typos = await startBoth("typos", () => `listen: {port: @PORT@}
sockets: [{path: /socket, channels: [{topic: "api:*", event: api, in_order: false}]}]
services:\n${service("shop")}
pubsub: {names: [Shop.PubSub, Shop.PubSbu]}
presence:
  - {module: Shop.Absent, pubsub: Shop.PubSub, topics: ["api:a"]}
  - {module: Shop.Plain, pubsub: Shop.PubSub, topics: ["api:b"], fetch: false}
mcp: {path: /mcp, functions: ["shop/pl*", "shpo/*"]}\n`);
    await a.run(`:pg.join(Phoenix.PubSub, Shop.PubSub.Adapter, Process.whereis(:init))`);
    const isOfName = (text) => /^(pubsub|mcp_pattern|presence)/.test(text);
    const found = async (gateway) => (await findingsOf(gateway)).filter(isOfName);
    await Promise.all(typos.map((gateway) => eventually(async () => {
      const names = (await found(gateway)).map((text) => text.split("`")[1]);
      assert.deepEqual(names.sort(), ["Shop.Absent", "Shop.PubSbu", "shpo/*"]);
      return true;
    }, "only the typos are found")));
    await Promise.all(typos.map((gateway) => gateway.stop()));
  });

  it("every client rejects the certificate", async () => {
    const { port, ca, settings: listener } = await tlsListener(run);
    const secure = [await startGateway(run, config("secure") + listener, { name: "secure" })];
    const finding = /^refusals error: .* new (TLS )?connections are refused .*certificate/;
    let trusted;
    const stop = keepTrying(secure, ({ address: localAddress }) => new Promise((resolve) =>
      https.get({ host: "127.0.0.1", port, localAddress, ca: trusted, agent: false }, (res) => res.resume())
        .on("error", () => {}).on("close", resolve)));
    await awaitFinding(secure, finding).then(() => (trusted = ca)).then(() => awaitFinding(secure, finding, false))
      .finally(stop);
    assert.ok(secure[0].count(/TLS client has left without a request|TLS handshake failed/));
    await secure[0].stop();
  });

  it("a page hangs, and its client keeps waiting", async () => {
    await set([a, b], "route cart", ":hang");
    const waits = onEach((gateway) => request({ gateway }, "/shop/cart", { patience: 600000 }));
    await awaitFinding(gateways, /^page_wait warning: 1 page of .* GET "\/shop\/cart" on the node [ab]@/)
      .finally(() => set([a, b], "route cart", "nil"));
    await waits;
    for (const gateway of gateways) assert.equal(gateway.count(/path="?\/shop\/cart/), 0);
    await awaitFinding(gateways, /^page_wait/, false);
  });

  it("an upgrade fails", async () => {
    const gateway = await startGateway(run, `${config("stuck")}workers: 1\n`, { name: "stuck" });
    const isReady = () => eventually(async () => (await gateway.admin("/ready")).status === 200, "stuck is ready");
    const finding = /^upgrade warning: The last upgrade has failed \(the spare worker could not start/;
    const text = fs.readFileSync(gateway.file, "utf8");
    await isReady();
    fs.writeFileSync(gateway.file, `${text}nonsense: 1\n`);
    await eventually(() => gateway.ctl("upgrade").then(() => gateway.count(/upgrade failed/)), "it has failed");
    await awaitFinding([gateway], finding);
    process.kill(gateway.pids()[1], "SIGKILL");
    await gateway.waitLine(/worker ended and is replaced/).then(isReady);
    await awaitFinding([gateway], finding);
    fs.writeFileSync(gateway.file, text);
    assert.equal((await gateway.ctl("upgrade")).code, 0);
    await awaitFinding([gateway], /^upgrade/, false);
    await gateway.stop();
  });
});

// The replies must differ, because the gateway does not read a frame that many clients share.
const clickIn = (from, topic) => talk(from, "/app", "", [join(topic), [topic, "click", {}]]);
const appConnect = (path, how, finding) => [
  `connect/3 ${path}`, finding, (from) => talk(from, `/${path}`, `as=${path}`), broken(`connect ${path}`, how),
];

together("an application's sockets", [
  appConnect("raises", ":raise", /^failures error: .* connects to \/raises fail .*status 500/),
  appConnect("refuses", "{:return, :error}", /^refusals error: .* connects to \/refuses are refused .*status 403/),
  appConnect("hangs", ":hang", /^failures error: .* connects to \/hangs fail .*does not return/),
  ["join/3 raises", /^failures error: .* joins of `(other topics|hall:\*)` on \/app fail .*crashed/,
    (from) => talk(from, "/app", "", [join("hall:1")]), broken("join hall:1", ":raise")],
  ["handle_in/3 raises",
    /^failures error: .* channels of `room:\*` on \/app that get events end with a crash .*after an event/,
    (from) => talk(from, "/app", "", [join("room:1"), ["room:1", "click", {}]]), broken("event room:1", ":raise")],
]);

// The session names the first LiveView of a page.
const sessionOf = async (view) => JSON.parse(await a.run(
  `Phoenix.LiveView.Static.sign_token(Trouble.Endpoint, %{view: ShopWeb.${view}, router: Trouble.Router})`));
const sessions = {};
async function live(from, view, params, events = [], options = {}) {
  const topic = `lv:phx-${Math.random()}`, session = await (sessions[view] ??= sessionOf(view));
  const messages = [[topic, "phx_join", { session, ...params }], ...events.map((event) => [topic, event, {}])];
  return talk(from, "/app", "", messages, { headers: { cookie: "session=1" }, ...options });
}
const crashes = (view, when) =>
  new RegExp(`^failures error: .* channels of .ShopWeb\\.${view}. on /app .*end with a crash .*${when} an event`);
const STALE = '{:return, {:error, %{reason: "stale"}}}';
const basket = (from) => request(from, `/shop/basket/${Math.random()}`, { method: "PUT" });

together("routes and LiveViews", [
  ["one route always gives 500", /^failures error: 100 % of the requests for `PUT \/shop\/basket\/:id` fail/,
    (from) => Promise.all([basket(from), page(from)]), broken("route basket", "{:return, 500}")],
  ["a LiveView crashes on a timer's message", crashes("ClockLive", "without"),
    (from) => live(from, "ClockLive", { as: "timer" }, [], { stayMs: 2500 }), broken("live tick", ":raise")],
  ["every save crashes after some other events", crashes("FormLive", "after"),
    (from) => live(from, "FormLive", { as: "form" }, [...Array(5).fill("validate"), "save"]),
    broken("live save", ":raise")],
  ["one LiveView crashes when it is navigated to", /^failures error: 100 % of the joins of `ShopWeb\.CartLive` on/,
    (from) => Promise.all([{ as: "cart", redirect: "https://shop.test/shop/c%61rt?x=1" }, { as: "home" }].map(
      (params) => live(from, "HomeLive", params))), broken("mount cart", ":raise")],
  ["every token gets 401", /^refusals error: .* requests for `GET \/shop\/orders` are refused .*status 401/,
    (from) => request(from, "/shop/orders", { headers: { authorization: "Bearer old" } }),
    broken("route orders", "{:return, 401}")],
  ["all members get 403", /^refusals error: .* requests for `GET \/shop\/members\/:id` are refused/,
    (from) => request(from, "/shop/members/7", { headers: { cookie: "session=1" } }),
    broken("route members", "{:return, 403}")],
]);

// More than three broken routes would give one finding for the application.
together("routes that stall, or are not ASCII", [
  ["a route outside ASCII fails", /^failures error: 100 % of the requests for `GET \/shop\/über\/注文` fail/,
    (from) => request(from, encodeURI("/shop/über/注文")), broken("route wide", ":raise")],
  ["a route stalls, and its clients leave", /^failures error: 100 % of the requests for `PUT \/shop\/pay\/:id` fail/,
    (from) => Promise.all([request(from, "/shop/pay/1", { ...POST, method: "PUT", patience: 1500 }), page(from)]),
    broken("route pay", "{:stall, 3000}")],
]);

together("more routes", [
  ["a route exits", /^failures error: 100 % of the requests for `GET \/shop\/stock\/:id` fail/,
    (from) => request(from, "/shop/stock/1.5"), broken("route stock", ":exit")],
  ["one of two forwarded routers fails", /^failures error: 100 % of the requests for `GET \/shop\/v2\/users\/:id`/,
    (from) => Promise.all(["v1", "v2"].map((name) => request(from, `/shop/${name}/users/7`))),
    broken("route v2", "{:return, 500}")],
  ["a download always breaks off", /^failures error: 100 % of the requests for `GET \/shop\/export` fail/,
    (from) => Promise.all([request(from, "/shop/export"), page(from)]), broken("route export", ":raise")],
]);

it("the console has the rows of routes and LiveViews, and none for what clients invent (O-2703)", async () => {
  const stop = keepTrying(gateways, (from) => Promise.all([
    basket(from), live(from, "HomeLive", { as: "home" }, ["click"]), request(from, `/shop/${Math.random()}`),
    live(from, "HomeLive", { as: "home", session: "forged" }), talk(from, "/app", "", [join(`${Math.random()}:1`)])]));
  const wanted = ["end ShopWeb.HomeLive", "end lv:*", "event ShopWeb.HomeLive", "join ShopWeb.HomeLive", "join lv:*",
    "route PUT /shop/basket/:id"];
  await onEach((gateway) => eventually(async () => {
    const { rows } = JSON.parse((await gateway.admin("/routes.json")).body);
    assert.deepEqual(rows.map((row) => `${row.kind} ${row.name}`).sort(), wanted);
    return rows.every((row) => row.ok > 0 && (row.kind === "end" || row.mean_us >= 0));
  }, "the rows are there")).finally(stop);
  const headers = await new Promise((resolve) =>
    http.get(`http://127.0.0.1:${gateways[0].port}/shop/up`, { agent: false }, (res) => resolve(res.resume().headers)));
  assert.equal(headers["beamgate-route"], undefined);
});

it("Observer has pages, calls and LiveViews with their nodes, and the findings (O-2704)", async () => {
  const [gateway] = gateways, from = { gateway }, rpc = (call) => `:rpc.call(:"${gateway.node}", ${call})`;
  const processes = () => a.run(`for(pid <- ${rpc(":erlang, :processes, []")},
    [initial_call: {_, kind, _}, label: label] <- [${rpc(":erlang, :process_info, [pid, [:initial_call, :label]]")}],
    do: "#{kind}: #{label}") |> Enum.join("; ")`);
  const WORK = [/page [ab]@\S+ GET \/shop\/cart on [ab]@/, /call a@\S+ shop\/hangs on a@\S+ for 127/];
  const turn = (how) => Promise.all(["route cart", "hangs"].map((name) => set([a, b], name, how)));
  await turn(":hang");
  const stop = keepTrying([gateway], () => Promise.all([
    request(from, "/shop/cart"), request(from, "/api/shop/hangs?user=u", POST),
    live(from, "HomeLive", { as: "home" }, [], { stayMs: 1000 })]), { everyMs: 400 });
  try {
    const wanted = [...WORK, /app_channel [ab]@\S+ ShopWeb\.HomeLive on/, /hosted b@/, /pages b@/];
    await eventually(() => processes().then((text) => wanted.every((one) => assert.match(text, one) ?? true)), "all");
    await eventually(async () => {
      const rows = await a.run(`pid = ${rpc(":observer_backend, :get_table, [self(), :beamgate_findings, :ets]")}
        receive do {^pid, rows} -> for [{_, _, :failures, text}] <- List.wrap(rows), into: "", do: text end`);
      return /calls of `shop\/hangs` are abandoned/.test(rows);
    }, "the table has the finding");
  } finally {
    await turn("nil").then(stop);
  }
  await eventually(() => processes().then((text) => !WORK.some((one) => one.test(text))), "their processes have ended");
});

together("more of an application's sockets", [
  // Once cured, the handler stops on purpose, which closes with the same code.
  ["a socket's handler raises", /^failures error: .* sockets on \/raw end with a crash/,
    (from) => talk(from, "/raw", "", [["hello"]]), broken("raw", ":raise")],
  ["a node has another secret_key_base", /^failures error: .* joins of LiveViews on \/app fail .*secret_key_base/,
    (from) => Promise.all(["home", "home", "old"].map((as) => live(from, "HomeLive", { as }))),
    broken("mount old", STALE)],
  ["join/3 hangs", /^failures error: .* joins of `(other topics|slow:\*)` on \/app fail .*no reply/,
    (from) => talk(from, "/app", "", [join("slow:1")]), broken("join slow:1", ":hang")],
  ["connect/3 raises for long polling", /^failures error: .* connects to \/app fail/,
    (from) => request(from, "/app/longpoll?vsn=2.0.0&as=poller"), broken("connect poller", ":raise")],
  ["handle_in/3 always replies with an error", /^refusals warning: .* events of `room:\*` on \/app are refused/,
    (from) => clickIn(from, `room:${Math.random()}`), broken("reply", "{:return, :error}")],
  ["a wrong PHX_HOST", /^refusals error: .* connects to \/checked are refused .*PHX_HOST/,
    (from, bad) => talk(from, "/checked", "", [], { origin: bad ? "https://www.test" : "https://shop.test" })],
]);

let pagesAsked = 0;
const nextRoute = () => `/shop/all/${"abcd"[Math.floor(pagesAsked++ / 4) % 4]}`;
const pages = (why) => new RegExp(`^failures error: .* pages of applications\\[0\\] fail .*${why}`);
const endpoints = (nodes) => (on) =>
  Promise.all(nodes().map((node) => node.run(`Trouble.Endpoint.${on ? "stop" : "start"}()`)));

inTurn("pages", [
  ["every page raises", pages("status 500"), page, broken("page", ":raise")],
  ["the application answers 503", pages("status 503"), page, broken("page", "{:return, 503}")],
  ["every page hangs", pages("answers no page"),
    (from) => request(from, "/page", { patience: 1000 }), broken("page", ":hang")],
  ["all pages hang, and their clients wait", pages("answers no page"),
    (from) => request(from, "/page", { patience: 600000 }), broken("page", ":hang")],
  ["the pages of one of two nodes hang", /^avoided \w+: The node b@127\.0\.0\.1 is avoided/,
    (from, bad) => Promise.all([1, 2, 3, 4].map(() => request(from, `/page?${bad * 1000}`, { patience: 600000 }))),
    broken("page", ":hang", () => [b])],
  ["35 % of the pages fail", pages("status 500"),
    (from) => Promise.all([page(from), page(from)]), broken("page", "{:raise, 35}")],
  ["every route fails, but the balancer's probes succeed", pages("status 500"),
    (from) => Promise.all([request(from, "/shop/up"), request(from, nextRoute())]),
    broken("route all", "{:return, 500}")],
  ["one of two nodes answers 500", /^avoided \w+: The node b@127\.0\.0\.1 is avoided/,
    page, broken("page", ":raise", () => [b])],
  ["one of two endpoints stops", /^application_node warning: The node b@127\.0\.0\.1 takes no clients/,
    page, endpoints(() => [b])],
  ["one of two nodes hangs", /^application_node warning: The node b@.*does not answer/,
    null, (on) => (on ? b.freeze() : b.thaw())],
  ["all endpoints stop", /^application error: No node of applications\[0\].* is ready/, page, endpoints(() => [a, b])],
  ["a proxy does not tell force_ssl the scheme", /^refusals error: .* pages of applications.* X-Forwarded-Proto/,
    (from, bad) => request({ ...from, address: "127.0.0.9" }, "/secure", {
      headers: { "x-forwarded-for": from.address, ...(bad ? {} : { "x-forwarded-proto": "https" }) } })],
  ["a balancer sends PROXY headers", /^refusals error: .* new connections are refused .*listen\.proxy_protocol/,
    (from, bad) => (bad ? rig.sendBytes(from, "PROXY UNKNOWN\r\nGET / HTTP/1.1\r\n\r\n") : page(from))],
]);

// Functions and pages share each outage, because a node is slow to start.
describe("a lost node", () => {
  const config = () => `listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*", event: api, in_order: false}]}]
services: [{service: far, nodes: [b@127.0.0.1], module: Trouble, function: offer, args: [far]}]
requests: {breaker_threshold: 2, breaker_cooldown_ms: 500}
applications: [{endpoint: Trouble.Endpoint, nodes: [b@127.0.0.1], pages: true, wait_ms: 100}]\n`;
  const NO_NODE = /^application error: No node of applications\[0\].* is ready/;

  async function outage(name, type, findings, turn) {
    const lonely = await startBoth(name, config);
    await eventually(async () => (await Promise.all(lonely.map((gateway) => page({ gateway })))).every(
      ({ status }) => status === 200), "b takes pages");
    const attempt = (from) => Promise.all([page(from), call(from, type, "far")]);
    const stop = keepTrying(lonely, attempt, { everyMs: 400 });
    try {
      await turn(true);
      await Promise.all(findings.map((finding) => awaitFinding(lonely, finding))).finally(() => turn(false));
      await awaitFinding(lonely, /./, false);
    } finally {
      await stop();
    }
    await Promise.all(lonely.map((gateway) => gateway.stop()));
  }

  it("an application's only node hangs, and so does one of a function's two", () =>
    outage("frozen", "spread", [NO_NODE, /^breaker error: The node b@/], (on) => (on ? b.freeze() : b.thaw())));

  it("the only node of an application and of a function is killed", () =>
    outage("killed", "plain", [NO_NODE, /^function_node error: Functions of far/, /^failures error: .* calls of `far/],
      async (on) => (on ? b.kill() : (b = await rig.startNode(run, "b")))));
});

it("the supporter has another arity", async () => {
  const define = (parameters) => a.run(`defmodule Odd do def offer(${parameters}), do: Trouble.offer("odd") end; :ok`);
  const config = `listen: {port: @PORT@}
sockets: [{path: /socket, channels: [{topic: "api:*"}]}]
pull: {interval_ms: 1000}
services: [{service: odd, ${ON_A}, module: Odd, function: offer, args: [${SECRET}]}]\n`;
  await define("");
  const odd = await Promise.all(
    ["", "workers: 2\n"].map((workers, i) => startGateway(run, config + workers, { name: `odd${i}` })));
  await awaitFinding(odd, /^pull error: The service odd has never been loaded .*(undef|Odd\.offer)/);
  assert.doesNotMatch((await Promise.all(odd.map(findingsOf))).join(), new RegExp(SECRET));
  await define("_");
  await awaitFinding(odd, /^pull/, false);
  await Promise.all(odd.map((gateway) => gateway.stop()));
});

it("a socket that no node has described is not blamed on the router", async () => {
  const config =
    "listen: {port: @PORT@}\napplications: [{endpoint: Trouble.Endpoint, nodes: [away@127.0.0.1], pages: true}]\n";
  const early = [await startGateway(run, config, { name: "early" })];
  const stop = keepTrying(early, (from) => talk(from, "/socket"));
  await awaitFinding(early, /^application error/).then(() => sleep(WINDOW_MS)).finally(stop);
  assert.doesNotMatch((await findingsOf(early[0])).join(), /router/);
  await early[0].stop();
});

describe("limits", { concurrency: true }, () => {
  const localAddress = "127.0.0.2";
  const rows = [
    ["a proxy fills its address", "limits: {max_connections_per_address: 4}",
      /^refusals warning: .* new connections .*max_connections_per_address/],
    ["max_connections is reached", "limits: {max_connections: 4}", /^failures error: The gateway is full/],
    ["descriptors run out", "", /^failures error: The gateway is full/, ["prlimit", "--nofile=128"]],
  ];
  for (const [i, [name, limits, finding, via]] of rows.entries())
    it(name, async () => {
      const config = () => `listen: {port: @PORT@, handshake_timeout_ms: 600000}
sockets: [{path: /socket, channels: [{topic: "api:*"}]}]\n${limits}\n`;
      const small = await startBoth(`small${i}`, config, { via });
      const held = [];
      const hold = ({ port }) =>
        held.push(net.connect({ host: "127.0.0.1", port, localAddress }).on("error", () => {}));
      const fill = setInterval(() => small.forEach((gateway) => [1, 2, 3].forEach(() => hold(gateway))), 50);
      const stop = keepTrying(small, (from) => talk(from, "/socket"), { addresses: [localAddress] });
      await awaitFinding(small, finding).finally(() => {
        clearInterval(fill);
        for (const socket of held) socket.destroy();
      });
      await awaitFinding(small, /./, false).finally(stop);
      await Promise.all(small.map((gateway) => gateway.stop()));
    });
});

describe("healthy use", () => {
  // Lets the clients try for two windows, and returns all findings that were seen.
  async function watch(uses, meanwhile) {
    await allReady();
    await awaitFinding(gateways, /./, false);
    const stops = uses.map(([attempt, options]) => keepTrying(gateways, attempt, options));
    const seen = new Set();
    let isDone = false;
    const over = Promise.all([sleep(2 * WINDOW_MS), meanwhile?.()]).finally(() => (isDone = true));
    while (!isDone) for (const text of (await sleep(300).then(() => onEach(findingsOf))).flat()) seen.add(text);
    await over.finally(() => Promise.all(stops.map((stop) => stop())));
    return [...seen];
  }
  const ONE = { addresses: ["127.0.0.4"] };

  it("scanners, aborted pages, old names, typed errors, some old tokens and stale tabs are no findings", async () => {
    await set([a], "finds", "{:return, {:error, :not_found}}");
    await set([a, b], "mount asleep", STALE);
    const tabs = (from) => Promise.all([...Array(6).fill({ as: "home" }), { as: "asleep", session: "old" }].map(
      (params) => live(from, "HomeLive", params)));
    let tokens = 0, names = 0;
    const expired = () => jwt(SECRET, tokens++ % 3 === 0 ? { exp: 1 } : {});
    const uses = [
      [(from) => request(from, `/wp-${Math.random()}/setup.php`)],
      [(from) => request(from, "/page?200", { patience: 50 })],
      [(from) => call(from, "finds")],
      [(from) => call(from, "plain", names++ % 11 === 0 ? "old" : "shop")],
      [(from) => withToken(from, "/jwt", expired())],
      [tabs, { everyMs: 400 }],
    ];
    assert.deepEqual(await watch(uses), []);
  });

  it("strangers without credentials, and pages that are slow by design, are none", async () => {
    await set([a, b], "route members", "{:return, 403}");
    await set([a, b], "route orders", "{:return, 401}");
    await set([a, b], "mount crawler", STALE);
    const uses = [
      [(from) => request(from, "/shop/orders", { headers: { cookie: "consent=1" } })],
      [(from) => request(from, "/shop/members/7")],
      [(from) => talk({ ...from, user: "" }, "/jwt")],
      [(from) => request(from, "/mcp", POST)],
      [(from) => live(from, "HomeLive", { as: "crawler" }, [], { headers: {} }), ONE],
      [(from) => talk({ ...from, user: "" }, "/shut")],
      [(from) => request(from, `/page?${0.75 * WINDOW_MS}`, { patience: 60000 })],
    ];
    assert.deepEqual(await watch(uses).finally(() => set([a, b], "route members", "nil")), []);
  });

  it("links that navigate to a controller or to another live_session are none", async () => {
    await set([a, b], "mount away", '{:return, {:error, %{reason: "unauthorized"}}}');
    const follow = (path) => [(from) => live(from, "HomeLive", { as: "away", redirect: `https://shop.test${path}` })];
    assert.deepEqual(await watch([follow("/shop/up"), follow("/shop/cart")]), []);
  });

  it("forgotten tabs, scrapers, a monitor and polled errors are at most warnings", async () => {
    const THREE = { addresses: rig.ADDRESSES.slice(0, 3) };
    await set([a], "pending", "{:return, {:error, :pending}}");
    await set([a, b], "route up", "{:return, 503}");
    const found = await watch([
      [(from) => withToken(from, "/jwt", jwt(SECRET, { exp: 1 })), THREE],
      [(from) => talk(from, "/shut", "token=old"), THREE],
      [(from) => call(from, "limited"), { addresses: rig.ADDRESSES.slice(0, 2) }],
      [(from) => request(from, "/shop/up"), ONE],
      [(from) => call(from, "pending")],
    ], () => Promise.all([/\/jwt .*3 users/, /\/shut/, /limited/, /GET \/shop\/up/, /pending. end with an/].map(
      (finding) => awaitFinding(gateways, finding))));
    await set([a, b], "route up", "nil");
    assert.deepEqual(found.filter((text) => /^(\w+ error|avoided)/.test(text)), []);
  });

  // No other page succeeds meanwhile, so these would be most of the attempts if they counted as failures.
  it("aborted streams and uploads are none, nor are other gateways that stop or are killed", async () => {
    const config = `listen: {port: @PORT@}
sockets: [{path: /socket, channels: [{topic: "api:*"}]}]\nservices:\n${service("shop")}\n`;
    const others = await Promise.all(["leaving", "dying"].map((name) => startGateway(run, config, { name })));
    const isLinked = async (gateway) => {
      const rows = JSON.parse((await gateway.ctl("nodes", "--json")).out);
      return others.every(({ node }) => rows.some((row) => row.node === node && row.up));
    };
    await eventually(async () => (await onEach(isLinked)).every(Boolean), "the gateways have met");
    const part = { method: "POST", headers: { "content-length": "100000" }, body: "part", patience: 300 };
    const uses = [[(from) => request(from, "/stream", { patience: 300 })], [(from) => request(from, "/upload", part)]];
    const leave = async () => {
      others[1].stopping = true;
      await Promise.all([others[0].stop(), others[1].kill()]);
      await sleep(2 * WINDOW_MS);
    };
    assert.deepEqual(await watch(uses, leave), []);
  });

  it("an upgrade and a node's restart are none", async () => {
    const deploy = async () => {
      assert.equal((await gateways[1].ctl("upgrade")).code, 0);
      await b.run("System.stop()").catch(() => {});
      await eventually(() => b.exit, "the node has stopped");
      b = await rig.startNode(run, "b");
    };
    const found = await watch([[page], [(from) => call(from, "plain")]], deploy);
    assert.deepEqual(found.filter((text) => !text.startsWith("node warning")), []);
  });

  it("one client that invents its user's names raises no error", async () => {
    const named = () => `user=${Math.random()}`;
    await set([a], "callback", "{:return, false}");
    const found = await watch([
      [(from) => talk({ ...from, user: named() }, "/socket", "", [join("asked:unknown")]), ONE],
      [(from) => call({ ...from, user: named() }, "guarded"), ONE],
      [(from) => request(from, `/api/shop/guarded?${named()}`, POST), ONE],
    ], () => Promise.all([/joins of `asked/, /shop\/guarded/].map((finding) => awaitFinding(gateways, finding))));
    await set([a], "callback", "nil");
    assert.deepEqual(found.filter((text) => /^\w+ error/.test(text)), []);
  });

  it("one client's mistakes are at most warnings", async () => {
    const found = await watch([
      [(from) => talk(from, "/checked", "", [], { origin: "https://other.test" }), ONE],
      [(from) => talk(from, "/socket", "", [join("asked:unknown")]), ONE],
      [(from) => talk({ ...from, user: "" }, "/remote"), ONE],
      [(from) => request(from, "/broken"), { ...ONE, everyMs: 50 }],
      [page],
    ]);
    assert.ok(found.some((text) => /^failures warning: .* joins of `asked:\*`/.test(text)), found.join("\n"));
    assert.deepEqual(found.filter((text) => /^(\w+ error|avoided)/.test(text)), []);
  });
});
