// The real Phoenix LiveDashboard on a gateway, through every page in Chromium (O-2801..O-2806).
// `make phoenix T=dashboard` builds the application of tests/dashboard and runs this. Cases run in order.
// @needs the real LiveDashboard
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, afterEach, before, describe, it } = require("node:test");
const { BINARY, BeamNode, ROOT, Run, atLast, eventually, freePort, versionOf } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { CALLS, MARKUP, RECORDED, SECRET, connect, gatewayConfig, startScene } = require("../../dashboard/scene");

const VERSION = process.env.DASHBOARD;
const skip = VERSION ? needsBrowser.skip : "needs the real LiveDashboard: make phoenix";
const PICTURES = path.join(ROOT, "build", "dashboard", `pictures-${VERSION}`);
let run, gateway, clients, app, browser, page;

async function startApplication() {
  const main = ["-r", path.join(ROOT, "tests/support/elixir/test_node.ex"), "-r", CALLS, "-e", "TestNode.main()"];
  const mix = ["-S", "mix", "run", "--no-deps-check", "--no-compile", ...main];
  const port = await freePort();
  const options = { env: { ...run.env, PORT: `${port}` }, cwd: path.join(ROOT, "tests", "dashboard") };
  const args = ["--name", "web@127.0.0.1", "--erl", "-start_epmd false", ...mix];
  app = Object.assign(run.add(new BeamNode("web", "elixir", args, options)), { port });
  await app.waitLine(/=> ready/, 120000);
  app.lines.length = 0;
}

const isLive = () => page.waitForSelector("[data-phx-main].phx-connected");
const picture = (name) => page.screenshot({ path: path.join(PICTURES, `${name}.png`), animations: "disabled" });
const textOf = (selector) => page.locator(selector).innerText();
const cellsOf = (trs) => trs.map((tr) => [...tr.cells].map((cell) => cell.innerText.trim()));
const rows = () => page.locator("#main tbody tr").evaluateAll(cellsOf);

async function open(name, { node = gateway.node, mount = "dashboard", port = app.port } = {}) {
  const response = await page.goto(`http://127.0.0.1:${port}/${mount}/${encodeURIComponent(node)}/${name}`);
  assert.equal(response.status(), 200);
  await isLive();
}

// The interval that is chosen begins only after the one that runs, or at the next mount.
async function refreshEachSecond() {
  await page.selectOption("#refresh-interval-select", "1");
  await page.waitForSelector('#refresh-interval-select option[value="1"][selected]', { state: "attached" });
  await page.reload();
  await isLive();
}

async function choose(name) {
  await page.locator("#menu-bar a", { hasText: name }).click();
  await page.waitForSelector(`#menu-bar .active:has-text("${name}")`);
  await isLive();
}

async function search(text) {
  await page.fill("#main input[name=search]", text);
  await page.waitForURL((url) => url.searchParams.get("search") === text);
  return rows();
}

// Clicks each sortable column until it has been sorted both ways. Resolves with the cells, by "header direction".
async function sortByAll() {
  const seen = {};
  const headers = (await page.locator("#main th").allInnerTexts()).map((text) => text.trim());
  for (const [i, header] of headers.entries()) {
    const link = page.locator("#main th").nth(i).locator("a");
    for (let clicks = (await link.count()) * 2; clicks > 0; clicks--) {
      const target = new URL(await link.getAttribute("href"), page.url()).href;
      await link.click();
      await page.waitForURL(target);
      seen[`${header} ${new URL(target).searchParams.get("sort_dir")}`] = (await rows()).map((row) => row[i]);
    }
  }
  return seen;
}

function assertSorted(sorted, header) {
  const [up, down] = ["asc", "desc"].map((direction) => sorted[`${header} ${direction}`].map(parseFloat));
  assert.deepEqual(up, [...up].sort((a, b) => a - b));
  assert.deepEqual(down, [...down].sort((a, b) => b - a));
  assert.ok(up[0] < down[0], `${header}: ${up}`);
}

// Opens the window of the first row with that text. Resolves with what it shows.
async function details(text) {
  await page.locator("#main tbody tr", { hasText: text }).first().click();
  await page.waitForSelector("#modal table");
  return Object.fromEntries(await page.locator("#modal tr").evaluateAll(cellsOf));
}

describe(`LiveDashboard (${VERSION})`, { skip }, () => {
  before(async () => {
    run = await Run.start();
    ({ gateway, clients } = await startScene(run));
    await startApplication();
    await app.run(`true = Node.connect(:"${gateway.node}"); DashboardCalls.record(:"${gateway.node}")`);
    browser = await launchBrowser();
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(atLast(30000));
  });
  after(async () => {
    await browser?.close();
    for (const client of Object.values(clients ?? {})) client.terminate();
    await run?.stop();
  });
  // A page that crashes is mounted again, so only the logs tell.
  afterEach(async () => {
    assert.deepEqual(app.lines.splice(0), []);
    assert.deepEqual(gateway.lines.filter((line) => line.includes("LiveDashboard")), []);
    assert.doesNotMatch(await page.content(), new RegExp(`${SECRET}|${run.cookie}`));
  });

  it("shows Home when the gateway is chosen in the switcher, and turns off what does not apply", async () => {
    await open("home", { node: "web@127.0.0.1" });
    await page.selectOption("#node-select", gateway.node);
    await page.waitForSelector(`#system-info-card:has-text("${versionOf(BINARY).trim()}")`);
    await isLive();
    const links = await page.locator("#menu-bar a.menu-item").allInnerTexts();
    const offered = ["Memory Allocators", "Applications", "Processes", "Ports", "Sockets", "ETS", "Ecto Stats"];
    assert.deepEqual(links.map((text) => text.trim()), [...offered, "beamgate"]);
    await picture("home");
    await refreshEachSecond();
    const before = await textOf("#main");
    clients.bob = await connect(gateway, "bob", "api:lobby");
    await eventually(async () => (await textOf("#main")) !== before, "a refresh");
  });

  it("leads from the pages that are turned off to the dashboard's own node", async () => {
    for (const name of ["metrics", "request_logger", "os_mon"]) {
      await open(name);
      assert.match(page.url(), /\/dashboard\/home$/);
    }
  });

  it("shows Ports and Ecto Stats, which cannot be turned off, without content", async () => {
    await open("ports");
    assert.deepEqual(await rows(), []);
    await choose("Ecto Stats");
    assert.match(await textOf("#main"), /Cannot list running repositories/);
  });

  it("shows Memory Allocators, and draws its chart at a refresh", async () => {
    await open("memory_allocators");
    await refreshEachSecond();
    assert.deepEqual((await rows()).map(([name]) => name), ["total", "malloc"]);
    await page.waitForSelector('.u-legend:has-text("malloc")');
    await picture("allocators");
  });

  it("shows Applications, and the tree with the clients", async () => {
    await open("applications");
    await sortByAll();
    assert.deepEqual(await search("nothing"), []);
    assert.equal((await search("beam"))[0][0], "beamgate");
    await page.click("#app-beamgate");
    await page.waitForSelector('#modal text:has-text("channel api:lobby user alice")');
    await picture("tree");
    if (VERSION === "main") {
      await page.click('#modal a:has-text("List")');
      await page.waitForSelector('.process-list-name:has-text("user alice")');
    }
  });

  it("sorts Processes, and finds a user's socket and channels", async () => {
    await open("processes");
    await picture("processes-all");
    const sorted = await sortByAll();
    assertSorted(sorted, "Reductions");
    await page.selectOption("#limit-select", "5000");
    await page.waitForURL(/limit=5000/);
    const kinds = async (text) => (await search(text)).map((row) => row[1].split(" ")[0]).sort();
    assert.deepEqual(await kinds("alice"), ["channel", "channel", "socket"]);
    assert.deepEqual(await kinds("Émile"), ["channel", "socket"]);
    await page.setViewportSize({ width: 1280, height: 540 });
    await search("api:lobby");
    await picture("processes");
    await page.setViewportSize({ width: 1280, height: 800 });
  });

  it("shows a process's window, and follows a channel to its socket", async () => {
    await open("processes?search=alice");
    const channel = await details("channel api:lobby");
    assert.match(channel.Status, /user_id: "alice"/);
    await picture("process");
    await page.click('#modal a:has-text("socket 127.0.0.1 user alice")');
    await page.waitForSelector('#modal td:has-text("serializer")');
  });

  it("opens the window of every process", async () => {
    await open("processes?limit=5000");
    const pids = (await rows()).filter((row) => !row[1].startsWith("rpc")).map(([pid]) => pid);
    assert.ok(pids.length > 15);
    for (const pid of pids) {
      const response = await page.request.get(`${page.url()}&info=PID${encodeURIComponent(pid)}`);
      assert.match(await response.text(), /Initial call/, pid);
    }
  });

  it("keeps a client's text as text", async () => {
    for (const name of ["processes", "processes?search=img", "applications?info=App<beamgate>"]) {
      await open(name);
      assert.ok((await page.locator("body").textContent()).includes("api:<b>bold</b>"), name);
      if (name.includes("search")) assert.ok((await details("socket")).Ancestors);
      if (name.startsWith("processes")) assert.ok((await textOf("#main")).includes(MARKUP));
      assert.equal(await page.locator("img[src=x], #main b, #modal b").count(), 0);
    }
  });

  it("sorts Sockets, finds a user's, and shows its window", async () => {
    await open("sockets");
    await picture("sockets");
    const { "Module asc": modules } = await sortByAll();
    const others = ["clients", "nodes", "svc@127.0.0.1", "web@127.0.0.1"];
    assert.deepEqual(modules, [...others, ...Object.keys(clients).map(() => "websocket")]);
    assert.equal((await search("alice")).length, 1);
    const socket = await details("websocket");
    assert.equal(socket["Local Address"], `127.0.0.1:${gateway.port}`);
    assert.match(socket.Owner, /user alice/);
    await picture("socket");
  });

  it("sorts ETS, finds a table, and shows its window", async () => {
    await open("ets");
    await picture("ets");
    assertSorted(await sortByAll(), "Size");
    assert.equal((await search("clients")).length, 1);
    const table = await details("beamgate_clients");
    assert.deepEqual([table.Name, table.Size], [":beamgate_clients", `${Object.keys(clients).length}`]);
  });

  it("offers no kill without allow_destructive_actions", async () => {
    await open("processes?search=alice", { mount: "plain" });
    const [[pid]] = await rows();
    await open(`processes?info=PID${encodeURIComponent(pid)}`, { mount: "plain" });
    assert.match(await textOf("#modal"), /Initial call/);
    assert.equal(await page.locator("#modal button.btn-danger").count(), 0);
  });

  it("kills a channel and a socket as Observer does", async () => {
    await open("processes?search=bob");
    await details("channel api:lobby");
    await page.click("#modal button.btn-danger");
    assert.equal((await clients.bob.recvJson(30000, "the channel's end"))[3], "phx_error");
    await page.waitForSelector("#modal", { state: "detached" });
    await details("socket");
    await page.click("#modal button.btn-danger");
    assert.equal((await clients.bob.closed).code, 1011);
    await page.waitForSelector("#modal", { state: "detached" });
  });

  it("has made the calls that are recorded for the gate", async () => {
    const printed = await app.run("DashboardCalls.recorded() |> Jason.encode!() |> Base.encode64()");
    const calls = Object.fromEntries(Object.entries(JSON.parse(Buffer.from(JSON.parse(printed), "base64"))).sort());
    const recorded = fs.existsSync(RECORDED) ? JSON.parse(fs.readFileSync(RECORDED)) : {};
    recorded[VERSION] = process.env.RECORD ? calls : recorded[VERSION];
    if (process.env.RECORD) fs.writeFileSync(RECORDED, `${JSON.stringify(recorded, null, 1)}\n`);
    // The arguments of a page's first call depend on how fast the test types.
    const functions = (all) => new Set(Object.keys(all).map((call) => call.split(", [")[0]));
    assert.deepEqual(functions(calls), functions(recorded[VERSION]));
  });

  it("shows the gateway through which it is served, with its own LiveView", async () => {
    const front = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [web@127.0.0.1], endpoint: Watch.Endpoint, pages: true}]\n`, { name: "front", wait: false });
    await front.waitLine(/ready for pages/);
    app.lines.length = 0; // It has said that it serves the gateway.
    const through = { node: front.node, port: front.port };
    await open("processes?search=PageLive", through);
    await refreshEachSecond();
    assert.match((await details("app_channel")).Ancestors, /socket 127\.0\.0\.1/);
    await open("sockets?search=websocket", through);
    assert.equal((await details("websocket"))["Local Address"], `127.0.0.1:${front.port}`);
    await page.goto("about:blank");
    await front.stop();
  });

  it("shows the gateway's own page, for a gateway and two workers", async () => {
    const missing = '  - {service: absent, nodes: ["gone@127.0.0.1"], module: M, function: f}\n\npull:';
    const text = gatewayConfig("workers: 2\n").replace("\npull:", missing);
    const second = await run.gateway(text, { name: "second", wait: false });
    const workers = await eventually(() => {
      const names = run.epmdNames().filter((name) => name.startsWith("second"));
      return names.length === 2 && names.map((name) => `${name}@127.0.0.1`);
    }, "two workers");
    for (const name of workers) await app.run(`true = Node.connect(:"${name}")`);
    for (const args of [{ user_id: "1" }, {}]) await clients.alice.call("get_user", args);

    await open("beamgate", { node: "web@127.0.0.1" });
    await refreshEachSecond();
    assert.match(await textOf("#main"), /Findings of 3 gateways/);
    await page.waitForSelector('#main tbody tr:has-text("absent")');
    await picture("page-findings");
    const tab = async (name) => {
      await page.click(`#main .nav-link:has-text("${name}")`);
      await page.waitForSelector(`#beamgate-${name.toLowerCase()}`);
      await picture(`page-${name.toLowerCase()}`);
      return sortByAll();
    };
    assert.deepEqual((await tab("Services"))["Service asc"].slice(0, 2), ["absent", "user_service"]);
    assert.ok((await tab("Nodes"))["State asc"].includes("down"));
    assert.equal((await tab("Functions"))["Calls desc"][0], "2");
    assert.deepEqual((await search("GET_USER"))[0].slice(0, 4), ["user_service", "get_user", "2", "1"]);
    await clients.alice.call("get_user", { user_id: "1" });
    await eventually(async () => (await rows())[0][2] === "3", "a refresh");

    for (const node of workers) {
      await open("processes", { node });
      assert.ok((await rows()).some((row) => row[1] === ":beamgate"));
    }
    await second.stop();
    await page.waitForURL(/\/dashboard\/home$/);
    app.lines.length = 0; // A refresh may have met the node's end, as it may on a BEAM.
  });
});
