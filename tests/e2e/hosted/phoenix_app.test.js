// A real Phoenix application, tests/hosted/phoenix_app, once by its own endpoint and once behind the gateway: the same frames, and
// clients that keep their connection when their node goes. `make phoenix` builds the application and runs this. Cases run in order.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Child, ROOT, Run, eventually, freePort, httpGet, sleep } = require("../harness");
const { launchBrowser } = require("../support/browser");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { PollConn } = require("../support/poller");
const { settled, spySocket } = require("../support/phoenix_client");
const { slowLink } = require("../../hosted/slow_link");

const APP = path.join(ROOT, "tests", "hosted", "phoenix_app");
const skip = process.env.PHOENIX_APP ? false : "needs the real Phoenix and PhoenixGenApi: make phoenix";
const PHOENIX = process.env.PHOENIX || "1.8";
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {port: @PORT@}
applications: [{nodes: [a1@127.0.0.1, a2@127.0.0.1], endpoint: DemoWeb.Endpoint}]
drain: {node_notice: true}
limits: {connects_per_s_per_address: 10000, max_connections_per_address: 10000}\n`;
let run, gateway;
const apps = {};

// The gateway knows a1 and a2; the pages open their LiveView sockets at the gateway.
async function app(name, { waits = true } = {}) {
  const args = ["--name", `${name}@127.0.0.1`, "--erl", "-start_epmd false", "-S", "mix", "run", "--no-deps-check", "--no-compile", "--no-halt"];
  const port = await freePort();
  const more = { PEERS: "a1@127.0.0.1,a2@127.0.0.1", SOCKET_ORIGIN: `ws://127.0.0.1:${gateway.port}` };
  const env = { ...run.env, PORT: `${port}`, CHECK_ORIGIN: "false", LOG_LEVEL: "warning", ...more };
  const from = gateway.lines.length;
  apps[name] = Object.assign(run.add(new Child(name, "elixir", args, { env, cwd: APP })), { port });
  if (waits) await gateway.waitLine(new RegExp(`ready for clients.*${name}@`), 120000, from);
  else await eventually(async () => (await httpGet(port, "/")).status === 200, `${name} serves`, 120000);
}

before(async () => {
  if (skip) return;
  run = await Run.start();
  gateway = await run.gateway(SETTINGS, { wait: false });
  await app("a1");
});
after(() => run?.stop());

const room = (n, event, payload = {}) => ["1", `${n}`, "room:1", event, payload];
const stop = (n, event, payload = {}) => [
  [`${n}`, `${n}`, "guest:1", "phx_join", { bye: true }],
  [`${n}`, `${n + 1}`, "guest:1", event, payload],
];
const SCRIPT = [
  [null, "0", "phoenix", "heartbeat", {}], room(1, "phx_join", { greet: true }), room(2, "echo", { a: [1, null, 1.5, "x\n", { b: "é" }] }),
  room(3, "refuse", { b: 2 }), room(4, "status"), room(5, "silent"), room(6, "sleepy"), room(7, "later", { ms: 20 }), room(8, "task", { x: 1 }),
  room(9, "push", { x: 1 }), room(10, "shout", { x: 1 }), room(11, "counted", { x: 1 }), room(12, "burst", { n: 5 }),
  ["1", "14", "nix:1", "phx_join", {}], ["1", "15", "room:deny", "phx_join", {}], ["1", "16", "room:crash", "phx_join", {}],
  ...stop(20, "stop", { why: "normal" }), ...stop(22, "stop", { why: "shutdown" }), ...stop(24, "stop", { why: "tuple" }),
  ...stop(26, "stop", { why: "reply" }), ...stop(28, "stop", { why: "odd" }), ...stop(30, "exit"), ...stop(32, "crash"),
  room(34, "nonsense"), ["35", "35", "room:1", "phx_join", {}], ["36", "36", "room:1", "phx_join", {}], ["35", "37", "room:1", "echo", {}],
  ["36", "38", "room:1", "phx_leave", {}], ["36", "39", "room:1", "phx_leave", {}], [null, "40", "room:2", "phx_join", {}],
  [null, "41", "room:2", "echo", {}], [null, "42", "room:2", "crash", {}], ["43", "43", "lobby", "phx_join", {}], ["43", "44", "lobby", "echo", "text"],
];

// The next frame; nothing when none comes for a while: what a channel sends by itself has no end mark.
const soon = ({ items, takers }) =>
  new Promise((resolve) => {
    if (items.length) return resolve(items.shift());
    const timer = setTimeout(() => {
      takers.length = 0;
      resolve();
    }, 120);
    takers.push((frame) => {
      clearTimeout(timer);
      resolve(frame);
    });
  });

async function play(where, version) {
  const conn = await Conn.open(where, `user=ann${version ? `&vsn=${version}` : ""}`);
  const got = [];
  for (const message of SCRIPT) {
    const [join_ref, ref, topic, event, payload] = message;
    conn.send(version === "2.0.0" ? message : { join_ref, ref, topic, event, payload });
    if (["phx_join", "later", "task"].includes(event)) got.push(await conn.recvJson());
    if (["stop", "exit", "crash", "nonsense"].includes(event))
      do got.push(await conn.recvJson());
      while (!/^phx_(close|error)$/.test(got.at(-1)[3] ?? got.at(-1).event));
    for (let frame; (frame = await soon(conn.inbox)); ) got.push(JSON.parse(frame));
  }
  await conn.close();
  return got;
}

describe("a real Phoenix application", { skip }, () => {
  for (const version of ["2.0.0", ""])
    it(`answers alike by both ways, vsn ${version || "missing"} (HC-01)`, async () => {
      assert.deepEqual(await play(gateway, version), await play(apps.a1, version));
    });

  for (const [query, status] of [["reject=1", 403], ["reject=busy", PHOENIX >= "1.6" ? 429 : 403], ["vsn=3.0.0", 403]])
    it(`refuses alike: ${query} (HC-02)`, async () => {
      for (const where of [gateway, apps.a1]) await assert.rejects(Conn.open(where, query), { status });
    });
});

it("answers joins first, and ends in order: a gateway of 1,000 clients leaves no line in the application's log (HC-04, HC-09)", { skip }, async () => {
  const other = await run.gateway(SETTINGS, { name: "other" });
  const lines = apps.a1.lines.length;
  for (let n = 0; n < 1000; n += 100) {
    const conns = await Promise.all(Array.from({ length: 100 }, () => Conn.open(other, "vsn=2.0.0")));
    for (const [i, conn] of conns.entries()) conn.send(["1", "1", `room:${n + i}`, "phx_join", { greet: true }]);
    for (const conn of conns) assert.equal((await conn.recvJson())[3], "phx_reply");
  }
  await other.stop();
  await sleep(1000);
  assert.deepEqual(apps.a1.lines.slice(lines), []);
});

it("gives clients that poll the connect_info that is theirs (H-013)", { skip }, async () => {
  const infos = [];
  for (const where of [gateway, apps.a1]) {
    const conn = await PollConn.open(where, "user=ann&vsn=2.0.0", { headers: { "user-agent": "me" } });
    conn.send(["1", "1", "room:1", "phx_join", {}]);
    conn.send(["1", "2", "room:1", "info", {}]);
    await conn.inbox.take();
    infos.push(JSON.parse(await conn.inbox.take())[4].response.info);
    conn.terminate();
  }
  assert.match(infos[0], /user_agent: "me"/);
  assert.equal(infos[0], infos[1]);
});

// What the application's connect/3 gets as the visitor's session. Pages and sockets share cookies, whatever their ports.
describe("the session of a page's visitor (HC-03, H-026)", { skip }, () => {
  let cookie, token;
  const session = async (where, headers, query) => {
    const conn = await Conn.open(where, `user=ann&vsn=2.0.0&_csrf_token=${encodeURIComponent(query)}`, { headers });
    conn.send(["1", "1", "room:1", "phx_join", {}]);
    conn.send(["1", "2", "room:1", "info", {}]);
    await conn.recvJson();
    const { info } = (await conn.recvJson())[4].response;
    await conn.close();
    return /session: (nil|%\{.*?\})/.exec(info)[1];
  };

  before(async () => {
    if (skip) return;
    const page = await httpGet(apps.a1.port, "/token?as=ann");
    cookie = page.headers["set-cookie"][0].split(";")[0];
    token = page.body;
  });

  for (const [what, sent, wanted] of [
    ["with the page's token", () => [{ cookie }, token], /"user" => "ann"/],
    ["with a wrong token", () => [{ cookie }, `${token.slice(0, -4)}AAAA`], /^nil$/],
    ["without a token", () => [{ cookie }, ""], /^nil$/],
    ["without a cookie", () => [{}, token], /^nil$/],
    ["with a cookie that was changed", () => [{ cookie: cookie.replace(/.$/, (c) => (c === "A" ? "Q" : "A")) }, token], /^nil$/],
  ])
    it(what, async () => {
      const [hosted, own] = await Promise.all([gateway, apps.a1].map((where) => session(where, ...sent())));
      assert.match(hosted, wanted);
      assert.equal(hosted, own);
    });
});

describe("clients of functions, on two gateways", { skip }, () => {
  const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "club:*", event: api, broadcasts: true, history: {size: 100}}, {topic: "room:*", broadcasts: true}]}]
pubsub: {names: [Demo.PubSub], nodes: [a1@127.0.0.1]}
presence: [{module: Demo.Presence, pubsub: Demo.PubSub, topics: ["club:*"]}]\n`;
  let svc, gateways;
  const phoenix = (module, fun, args) => svc.run(`:rpc.call(:"a1@127.0.0.1", ${module}, :${fun}, [${args}])`);

  before(async () => {
    if (skip) return;
    svc = await run.beam("svc");
    gateways = await Promise.all(["one", "two"].map((name) => run.gateway(text, { name, wait: false })));
    const members = () => phoenix(":pg", "get_members", 'Phoenix.PubSub, :"Elixir.Demo.PubSub.Adapter"');
    await eventually(async () => (await members()).match(/#PID/g)?.length === 3, "two gateways and the node are members of its PubSub");
  });

  it("get what any function of Phoenix broadcasts, in order (B-005, B-006, B-008)", async () => {
    const conns = await Promise.all(gateways.map((where) => Conn.open(where, "vsn=2.0.0")));
    for (const conn of conns) {
      conn.send(["1", "1", "club:news", "phx_join", {}]);
      assert.match(await conn.recv(), /"status":"ok"/);
      assert.equal((await conn.recvJson())[3], "presence_state");
    }
    const struct = '%{__struct__: Phoenix.Socket.Broadcast, topic: "club:news", event: "e", payload: %{n: 3}}';
    assert.equal(await phoenix("DemoWeb.Endpoint", "broadcast", '"club:news", "e", %{n: 1}'), ":ok");
    assert.equal(await phoenix("DemoWeb.Endpoint", "broadcast_from", 'self(), "club:news", "e", %{n: 2}'), ":ok");
    assert.equal(await phoenix("Phoenix.PubSub", "broadcast", `Demo.PubSub, "club:news", ${struct}`), ":ok");
    assert.equal(await phoenix("DemoWeb.Endpoint", "local_broadcast", '"club:news", "e", %{n: "not for other nodes"}'), ":ok");
    assert.equal(await phoenix("DemoWeb.Endpoint", "broadcast", '"club:news", "e", %{n: 4}'), ":ok");
    for (const conn of conns) {
      for (const n of [1, 2, 3, 4]) assert.deepEqual(await conn.recvJson(), [null, null, "club:news", "e", { n }]);
      await conn.close();
    }
  });

  it("get what a client of a hosted channel broadcasts, with and without itself (B-301, B-304)", async () => {
    const [sender, ...others] = await Promise.all([gateway, gateway, apps.a1, ...gateways].map((where) => Conn.open(where, "vsn=2.0.0")));
    for (const conn of [sender, ...others]) {
      conn.send(room(1, "phx_join"));
      assert.match(await conn.recv(), /"status":"ok"/);
    }
    sender.send(room(2, "others", { n: 1 }));
    sender.send(room(3, "shout", { n: 2 }));
    assert.equal((await sender.recvJson())[3], "phx_reply");
    for (const conn of [sender, ...others]) {
      for (const n of conn === sender ? [2] : [1, 2]) assert.deepEqual(await conn.recvJson(), [null, null, "room:1", "shout", { n }]);
      assert.deepEqual(await conn.fence(), []);
      await conn.close();
    }
  });

  it("get on one gateway what they have missed on the other (B-206)", async () => {
    await sleep(9000); // until the gateways know each other's clocks, and have listened for a while
    const join = async (where, recover) => {
      const conn = await Conn.open(where, "vsn=2.0.0");
      conn.send(["1", "1", "club:late", "phx_join", { recover }]);
      const { response } = (await conn.recvJson())[4];
      return { conn, ...response };
    };
    const { conn, position } = await join(gateways[0], "");
    conn.terminate();
    assert.equal(await phoenix("DemoWeb.Endpoint", "broadcast", '"club:late", "e", %{n: 1}'), ":ok");
    const back = await join(gateways[1], position);
    assert.equal(back.recovered, true);
    assert.deepEqual((await back.conn.recvJson()).slice(2), ["club:late", "e", { n: 1 }]);
    await back.conn.close();
  });

  it("are one with the users of its Presence (T-004)", async () => {
    const tracker = () => phoenix("Process", "whereis", "Demo.Presence_shard0");
    const before = await tracker();
    const sockets = gateways.map((where) => spySocket(where, { params: { user_id: "ann" } }).socket);
    const presences = sockets.map((socket) => {
      const channel = socket.channel("club:1");
      channel.join();
      return new Presence(channel);
    });
    const seen = (presence) => presence.list((key, { metas }) => `${key} ${metas.length}`).join();
    const onNode = async () => (await phoenix("Demo.Presence", "list", '"club:1"')).match(/phx_ref:/g)?.length ?? 0;
    const all = (n) =>
      eventually(async () => presences.every((p) => seen(p) === `ann ${n}`) && (await onNode()) === n, `all see ann ${n} times`);
    await all(2);
    const here = `:rpc.call(:"a1@127.0.0.1", Process, :whereis, [Demo.Supervisor])`;
    assert.match(await phoenix("Demo.Presence", "track", `${here}, "club:1", "ann", %{}`), /:ok/);
    await all(3);
    await phoenix("Demo.Presence", "untrack", `${here}, "club:1", "ann"`);
    await all(2);
    for (const socket of sockets) socket.disconnect();
    await eventually(async () => (await onNode()) === 0, "nobody is left");
    assert.equal(await tracker(), before);
  });
});

const skipAbsinthe = skip || (PHOENIX < "1.8" && "the application has Absinthe with Phoenix 1.8");
it("Absinthe answers alike: a query, and a subscription that a mutation triggers", { skip: skipAbsinthe }, async () => {
  const seen = [];
  for (const where of [gateway, apps.a1]) {
    const conn = await Conn.open(where, "user=ann&vsn=2.0.0", { path: "/graphql/websocket" });
    const doc = (query) => conn.send(["1", "2", "__absinthe__:control", "doc", { query }]);
    await conn.join("__absinthe__:control");
    doc("{ me }");
    const me = (await conn.recvJson())[4];
    doc("subscription { said }");
    const { subscriptionId } = (await conn.recvJson())[4].response;
    await sleep(200); // its channel collects the transport's garbage meanwhile
    doc('mutation { say(text: "hello") }');
    const frames = [await conn.recvJson(), await conn.recvJson()];
    const published = frames.find((frame) => frame[2] === subscriptionId);
    seen.push([me, frames.find((frame) => frame !== published), published[3], published[4].result]);
    await conn.close();
  }
  assert.deepEqual([seen[0][0].response, seen[0][3]], [{ data: { me: "ann" } }, { data: { said: "hello" } }]);
  assert.deepEqual(seen[0], seen[1]);
});

it("its channels go on on another node when theirs stops, moved unless it has Absinthe (HC-10, H-7200)", { skip }, async (t) => {
  const { socket, frames } = spySocket(gateway, { params: { user: "ann" } });
  t.after(() => socket.disconnect());
  const channel = socket.channel("room:deploy");
  const isAt = (name) => async () => (await settled(channel.push("where", {}, 500)))[1]?.node === `${name}@127.0.0.1`;
  channel.join();
  await eventually(isAt("a1"), "joined");
  await app("a2");
  apps.a1.process.kill("SIGTERM");
  await eventually(isAt("a2"), "joined on the other node");
  const hasAbsinthe = fs.existsSync(path.join(process.env.MIX_BUILD_PATH, "lib/absinthe_phoenix"));
  assert.equal(frames.closes.length, hasAbsinthe ? 1 : 0);
  assert.equal(/no notice in a deploy.*Absinthe.Subscription.*hint="change nothing/.test(gateway.log(Infinity)), hasAbsinthe);
  await apps.a1.exited;
});

const skipLiveView = skip || (PHOENIX < "1.6" && "the application has LiveViews from Phoenix 1.6 on");
describe("its LiveView in a browser (HC-15)", { skip: skipLiveView }, () => {
  let context, page, serving;
  const shows = (selector, wanted, where = page, ms = 10000) =>
    eventually(async () => (await where.textContent(selector)).includes(wanted), `${selector} shows ${wanted}`, ms);

  // The page's `seen` counts its loads and its sockets.
  async function visit(query, port = apps[serving].port) {
    const tab = Object.assign(await context.newPage(), { seen: { sockets: 0, loads: 0 } });
    tab.on("load", () => tab.seen.loads++);
    tab.on("websocket", () => tab.seen.sockets++);
    await tab.goto(`http://127.0.0.1:${port}/?${query}`);
    await tab.waitForSelector(".phx-connected");
    return tab;
  }

  before(async () => {
    if (skipLiveView) return;
    serving = apps.a2 ? "a2" : "a1";
    context = await (await launchBrowser()).newContext();
    context.setDefaultTimeout(120000);
    page = await visit("as=ann");
  });
  after(() => context?.browser().close());

  it("has the visitor's session, components, forms, patches, navigation and hooks", async () => {
    await shows("#who", `ann at ${serving}@127.0.0.1`);
    await page.click("#one button");
    await shows("#one b", "1");
    await page.fill("#note input", "typed");
    await shows("#noted", "typed");
    await page.click("#patch");
    await shows("#item", "item=7");
    await page.click("#tell");
    await shows("#heard", "1");
    await page.click("#jump");
    await shows("#flash", "jumped");
  });

  it("takes an upload of 200 MB on the same connection, and recovers from a crash", async () => {
    const [file, buffer] = [path.join(run.dir, "big"), crypto.randomBytes(200000000)];
    fs.writeFileSync(file, buffer);
    await page.setInputFiles("input[type=file]", file);
    await page.waitForSelector(".entry");
    await page.click("#upload button");
    for (let percent = 5; percent < 100; percent += 5) {
      const reached = (wanted) => {
        const entry = globalThis.document.querySelector(".entry");
        return !entry || Number(entry.textContent.split(" ").at(-1)) >= wanted;
      };
      await page.waitForFunction(reached, percent, { polling: 200 });
    }
    await shows("#board", `200000000 ${crypto.createHash("md5").update(buffer).digest("hex")}`, page, 120000);
    await page.click("#crash");
    await eventually(async () => !(await page.$(".file")), "a new view");
    assert.deepEqual(page.seen, { sockets: 1, loads: 1 });
  });

  // A browser sends its cookies with a poll only to the page's own origin, so a proxy stands before both servers.
  it("works by long polling", async (t) => {
    const proxy = http.createServer((request, response) => {
      const { url, method, headers } = request;
      const { port } = url.startsWith("/live/") ? gateway : apps[serving];
      const forward = (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers));
      const upstream = http.request({ host: "127.0.0.1", port, path: url, method, headers }, forward);
      request.pipe(upstream).on("error", () => response.destroy());
    });
    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    t.after(() => (proxy.close(), proxy.closeAllConnections()));
    const { port } = proxy.address();
    const polling = await visit(`poll&socket=${port}`, port);
    t.after(() => polling.close());
    await polling.fill("#note input", "polled");
    await shows("#noted", "polled", polling);
    assert.equal(polling.seen.sockets, 0);
  });

  it("loses its user when another tab logs out", async () => {
    await (await visit("out=1")).close();
    await shows("#who", "nobody at");
    await page.close();
  });

  // Records for how long the page was not connected.
  function watchOutages() {
    const { document, performance, MutationObserver } = globalThis;
    const view = document.querySelector("[data-phx-main]");
    let since;
    globalThis.outages = [];
    new MutationObserver(() => {
      if (!view.classList.contains("phx-connected")) since ??= performance.now();
      else if (since) since = void globalThis.outages.push(Math.round(performance.now() - since));
    }).observe(view, { attributeFilter: ["class"] });
  }

  it("keeps its form in rolling deploys, and is back twice as fast with the quick rejoin (A-054)", async (t) => {
    let next = serving === "a1" ? "a2" : "a1";
    const own = await slowLink(() => apps[serving].port, 80);
    const hosted = await slowLink(() => gateway.port, 80);
    t.after(() => [own, hosted].forEach((link) => link.close()));
    const queries = { own: `socket=${own.port}`, gateway: `socket=${hosted.port}`, quick: `socket=${hosted.port}&quick` };
    const tabs = {};
    for (const [name, query] of Object.entries(queries)) {
      tabs[name] = await visit(query);
      await tabs[name].fill("#note input", name);
      await shows("#noted", name, tabs[name]);
      await tabs[name].evaluate(watchOutages);
    }

    // Four deploys restart only the application, which saves the time that a node needs to boot. The last stops the node.
    const deployer = await run.beam("deployer");
    const application = (name, verb) => deployer.run(`:erpc.call(:"${name}@127.0.0.1", Application, :${verb}, [:demo])`, 60000);
    await app(next);
    for (let deploy = 1; deploy <= 5; deploy++) {
      [serving, next] = [next, serving];
      if (deploy < 5) await application(next, "stop");
      else apps[next].process.kill("SIGTERM");
      for (const [name, tab] of Object.entries(tabs)) {
        await shows("#who", `at ${serving}@`, tab);
        await tab.waitForSelector(".phx-connected");
        await shows("#noted", name, tab);
      }
      if (deploy === 5) break;
      const from = gateway.lines.length;
      await application(next, "start");
      await gateway.waitLine(new RegExp(`ready for clients.*${next}@`), 30000, from);
    }

    const best = {};
    for (const [name, tab] of Object.entries(tabs)) {
      const outages = await tab.evaluate(() => globalThis.outages);
      t.diagnostic(`${name}: the page was dead for ${outages.join(", ")} ms`);
      assert.equal(outages.length, 5, name);
      assert.deepEqual(tab.seen, { sockets: name === "quick" ? 1 : 6, loads: 1 }, name);
      best[name] = Math.min(...outages); // a busy machine only adds to a time
    }
    assert.ok(best.quick * 2 <= best.own && best.gateway <= best.own * 1.2, JSON.stringify(best));
  });

  it("stays on its WebSocket when the old node stops as soon as the new one serves (A-058)", async (t) => {
    // This gateway hears of a node only when it looks for one, as between two rounds of discovery.
    const discovery = "[{nodes: [\"a*@*\"], endpoint: DemoWeb.Endpoint}]\ndiscovery: {dns: [localhost], interval_ms: 600000}";
    const late = await run.gateway(SETTINGS.replace(/\[\{nodes.*/, discovery), { name: "late" });
    const links = { own: await slowLink(() => apps[serving].port, 20), gateway: await slowLink(() => late.port, 20) };
    t.after(() => Object.values(links).forEach((link) => link.close()));
    const tabs = {};
    for (const [name, link] of Object.entries(links)) {
      tabs[name] = await visit(`socket=${link.port}&fallback`);
      await tabs[name].evaluate(watchOutages);
    }
    for (let deploy = 1; deploy <= 3; deploy++) {
      const [old, next] = [apps[serving], `a${deploy + 2}`];
      await app(next, { waits: false });
      serving = next;
      old.process.kill("SIGTERM");
      for (const tab of Object.values(tabs)) {
        await shows("#who", `at ${next}@`, tab);
        await tab.waitForSelector(".phx-connected");
      }
    }

    const best = {};
    for (const [name, tab] of Object.entries(tabs)) {
      const outages = await tab.evaluate(() => globalThis.outages);
      t.diagnostic(`${name}: the page was dead for ${outages.join(", ")} ms`);
      assert.ok(await tab.evaluate(() => globalThis.liveSocket.getSocket().conn instanceof globalThis.WebSocket), name);
      assert.deepEqual(tab.seen, { sockets: 4, loads: 1 }, name);
      best[name] = Math.min(...outages);
    }
    assert.ok(best.gateway <= 2 * best.own, JSON.stringify(best));
  });
});
