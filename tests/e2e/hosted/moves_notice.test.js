// A stopping node gives notice only with drain.node_notice, and if its shutdown has done nothing yet (H-7200).
// Otherwise its clients are closed, and their next joins wait for its save (H-7209). The gateway says so before the
// first deploy (H-7207).
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { ctl, eventually, httpGet, sleep } = require("../harness");
const moves = require("../support/moves_rig");

const { MovesRig, checkClosed, checkMoved, enlisted, many, movedTo, openSoon, waitAt, writersOf } = moves;
const WITH_ADMIN = { application: "}, {nodes: [a@127.0.0.1, b@127.0.0.1, c@127.0.0.1], endpoint: Moves.Admin" };
const WITH_PAGES = { application: ", pages: true" };
const DEFAULTS = { more: "" };
const NO_WAIT = { more: "drain: {node_notice: true, node_channel_timeout_ms: 0}\n" };
const SAVES_AT_END = { payload: () => ({ traps_exits: true, last_gate: "draft" }) };
const LATE_MS = 3250; // after the signal, from which on there is no notice
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

const warningsOf = (gateway) => gateway.lines.filter((line) => /will get no notice in a deploy/.test(line));

async function forecastsOf(gateway, node) {
  const rows = (await ctl(gateway, "--json", "applications")).json;
  return rows.filter((row) => row.node === node.node).map((row) => row.why_no_notice);
}

// The log and ctl must give this reason, and the log this advice.
async function checkForecast({ gateway, old }, reason, advice) {
  const warning = await eventually(() => warningsOf(gateway).find((line) => line.includes(reason)), reason);
  assert.match(warning.split("hint=")[1], advice);
  await eventually(async () => (await forecastsOf(gateway, old)).includes(reason), `ctl says: ${reason}`);
}

// Returns a deploy whose old node has run this Elixir before it met the gateway.
async function deployAfter(t, elixir, options) {
  await (await rig.onlyNode()).run(elixir);
  return rig.deploy(t, many(2), options);
}

async function startPage({ old, gateway }) {
  await gateway.waitLine(new RegExp(`ready for pages.*${old.node}`), 60000, 0);
  await ctl(gateway, "cordon", rig.running().find((node) => node !== old).node);
  await old.run("Moves.shut(:page)");
  const page = httpGet(gateway.port, "/");
  await waitAt(old, "page");
  await ctl(gateway, "uncordon", rig.running().find((node) => node !== old).node);
  return { page };
}

async function checkWaitsForPages(node) {
  const isOwner = "{:dictionary, keys} <- [Process.info(pid, :dictionary)], {:beamgate_pages_warden, _} <- keys";
  assert.equal(await node.run(`for pid <- Process.list(), ${isOwner}, do: :waits`), "[:waits]");
}

// The client's channel must still be in its terminate/2, and get to the end of it.
async function checkSavesDraft(node, { writers: [writer] }) {
  assert.equal(await node.run("Moves.waiting(:draft)"), "1");
  await node.run("Moves.open(:draft)");
  const hasSaved = () => rig.ledger(writer).some((note) => note.node === node.node && note.what.startsWith("ended"));
  await eventually(hasSaved, "the channel has saved");
}

it("by default clients are closed, and join after the save, also through another worker (H-7209)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(4), { ...DEFAULTS, workers: 2 });
  assert.deepEqual(new Set(await forecastsOf(gateway, old)), new Set(["drain.node_notice is off"]));
  await old.run("Moves.Store.set_save_ms(500)");
  await Promise.all([old.kill("SIGTERM"), movedTo(clients, next)]);
  checkClosed(clients);
  rig.checkSavedFirst(clients, old);
  assert.doesNotMatch(old.log(Infinity) + gateway.log(Infinity), /no notice/);
});

// The stand-in's drainer would wait for the channel, which that of Phoenix does not.
for (const [when, options] of [["by default", DEFAULTS], ["after a notice", {}]])
  it(`${when}, a channel's terminate/2 outlasts its socket (H-7202)`, async (t) => {
    const old = await rig.onlyNode();
    await old.run("Supervisor.terminate_child(Moves.Endpoint, {:terminator, Moves.Socket})");
    await old.run("Moves.shut(:draft); Moves.shut(:save)");
    t.after(() => old.kill());
    const { next, clients } = await rig.deploy(t, [SAVES_AT_END], options);
    old.process.kill("SIGTERM");
    await waitAt(old, "draft");
    await movedTo(clients, next);
    await checkSavesDraft(old, clients[0]);
  });

it("it also outlasts a gateway that stops", async (t) => {
  const node = await rig.onlyNode();
  await node.run("Moves.shut(:draft)");
  const gateway = await rig.gateway(t, DEFAULTS);
  const [client] = await rig.clients(t, gateway, [SAVES_AT_END]);
  await gateway.stop();
  await waitAt(node, "draft");
  await checkSavesDraft(node, client);
});

for (const { what, elixir, forecast, advice, reason = forecast } of [
  {
    what: "a child after the endpoint",
    elixir: "Supervisor.start_child(Moves, {Moves.Pause, 0})",
    forecast: "children follow the endpoint: Moves.Pause",
    advice: /list the endpoint last/,
    reason: "a later child or another application has already stopped",
  },
  {
    what: "a child after the endpoint's supervisor",
    elixir: "Moves.nest_endpoint(); Supervisor.start_child(Moves, {Moves.Pause, 0})",
    forecast: "children follow the endpoint: Moves.Pause",
    advice: /list the endpoint last/,
    reason: "a later child or another application has already stopped",
  },
  {
    what: "an application that stops earlier",
    elixir: "Moves.Late.start(0)",
    forecast: "applications have started after the endpoint's: late",
    advice: /extra_applications/,
    reason: "a later child or another application has already stopped",
  },
  {
    what: "a prep_stop/1",
    elixir: "Moves.add_prep_stop(:ok)",
    forecast: "the application has a prep_stop/1",
    advice: /terminate\/2 of a child before the endpoint/,
  },
  {
    what: "a handler for SIGTERM",
    elixir: "System.trap_signal(:sigterm, fn -> :ok end)",
    forecast: "the application has a signal handler",
    advice: /terminate\/2/,
    reason: "the stop did not begin with SIGTERM, or the application has a signal handler",
  },
  {
    what: "a shutdown_func",
    elixir: "Application.put_env(:kernel, :shutdown_func, {Function, :identity})",
    forecast: "the kernel has a shutdown_func",
    advice: /terminate\/2/,
  },
])
  it(`${what} means no notice, and the gateway says so in advance`, async (t) => {
    const scene = await deployAfter(t, elixir);
    await checkForecast(scene, forecast, advice);
    await rig.replaceWithoutNotice(scene, reason);
  });

// The endpoint with the clients is the youngest child, so nothing has stopped before it.
it("so does a second endpoint", async (t) => {
  const old = await rig.onlyNode();
  await old.run("Moves.start_admin(0)");
  const gateway = await rig.gateway(t, WITH_ADMIN);
  await gateway.waitLine(/ready for clients.*Moves.Admin/, 60000, 0);
  const clients = await rig.clients(t, gateway, many(2, { path: "/admin" }));
  const next = await rig.successor(gateway);
  t.after(() => next.kill());
  await next.run("Moves.start_admin(0)");
  await gateway.waitLine(new RegExp(`ready for clients.*${next.node}.*Moves.Admin`), 60000, 0);
  await enlisted(old, gateway);
  await checkForecast({ gateway, old }, "another endpoint is served: Moves.Endpoint", /serve one endpoint/);
  await rig.replaceWithoutNotice({ old, next, clients }, "another endpoint is served: Moves.Endpoint");
});

it("so does System.stop/0, and the join of a client that returns through another worker waits too", async (t) => {
  const scene = await rig.deploy(t, many(6), { workers: 2 });
  await rig.replaceWithoutNotice(scene, "did not begin with SIGTERM", () => scene.old.run("System.stop()"));
});

it("a remote console costs no notice, nor does another release that does the waiting at SIGTERM", async (t) => {
  const scene = await deployAfter(t, "{:ok, _} = Application.ensure_all_started(:iex)");
  await scene.old.run("Moves.wait_as_another_release()");
  assert.deepEqual([warningsOf(scene.gateway), await forecastsOf(scene.gateway, scene.old)], [[], [null]]);
  await rig.replace(scene);
});

it("sockets are served during a slow page, after which it is too late for a notice (H-7208)", async (t) => {
  const scene = await rig.deploy(t, many(2), WITH_PAGES);
  const { page } = await startPage(scene);
  scene.old.process.kill("SIGTERM");
  await scene.gateway.waitLine(/node is stopping/, 60000, 0);
  await sleep(LATE_MS);
  await rig.checkPushes(scene.clients, scene.old);
  checkMoved(scene.clients, 0);
  await rig.replaceWithoutNotice(scene, "have delayed the stop", () => openSoon(scene.old, "page"));
  assert.equal((await page).body, "done");
});

it("but if something has stopped, they close before the wait for pages (H-7208)", async (t) => {
  const scene = await deployAfter(t, "Supervisor.start_child(Moves, {Moves.Pause, 0})", WITH_PAGES);
  const { old, next, clients } = scene;
  const { page } = await startPage(scene);
  old.process.kill("SIGTERM");
  await movedTo(clients, next);
  checkClosed(clients);
  await checkWaitsForPages(old);
  await openSoon(old, "page");
  assert.equal((await page).body, "done");
  await old.exited;
});

it("by default they close before the wait for pages too, as with Phoenix alone (H-7208)", async (t) => {
  const scene = await rig.deploy(t, many(2), { ...DEFAULTS, ...WITH_PAGES });
  const { old, next, clients } = scene;
  const { page } = await startPage(scene);
  old.process.kill("SIGTERM");
  await movedTo(clients, next);
  checkClosed(clients);
  await checkWaitsForPages(old);
  await openSoon(old, "page");
  assert.equal((await page).body, "done");
  await old.exited;
});

it("joins wait too if prep_stop/1 stops the web server, and its sockets pass on a last reply (H-7210)", async (t) => {
  const stopServer = "Supervisor.terminate_child(Moves.Endpoint, {Moves.Endpoint, :http})";
  const scene = await deployAfter(t, `Moves.add_prep_stop(quote(do: (${stopServer}; Process.sleep(500))))`);
  const [writer] = writersOf(scene.clients);
  await scene.old.run("Moves.shut(:slow)");
  writer.push({ gate: "slow" });
  await waitAt(scene.old, "slow");
  await scene.old.run("Moves.open_when_socket_closes(:slow)");
  await rig.replaceWithoutNotice(scene, "the application has a prep_stop/1");
  assert.deepEqual(writer.replies, [1]);
});

it("with node_channel_timeout_ms: 0, clients are closed, no join waits, and nothing is logged", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(2), NO_WAIT);
  await old.run("Moves.shut(:save)");
  old.process.kill("SIGTERM");
  await movedTo(clients, next);
  checkClosed(clients);
  await old.kill();
  assert.doesNotMatch(old.log(Infinity) + gateway.log(Infinity), /no notice/);
});

it("Absinthe's clients get no notice unless they ask for moves", async (t) => {
  const topics = ["__absinthe__:control"];
  const quick = { topics, params: { quick_rejoin: true }, rejoinAfterMs: () => 0 };
  const scene = await rig.deploy(t, [{ topics }, quick]);
  await rig.replace({ ...scene, clients: scene.clients.slice(1) });
  await movedTo(scene.clients, scene.next);
  checkClosed(scene.clients.slice(0, 1));
});

it("the reasons are logged once, are no finding, and bring no advice that fails for Absinthe (H-7207)", async (t) => {
  const old = await rig.onlyNode();
  await old.run("Supervisor.start_child(Moves, Supervisor.child_spec({Moves.Pause, 0}, id: Absinthe.Subscription))");
  const gateway = await rig.gateway(t, { workers: 2 });
  await checkForecast({ gateway, old }, "children follow the endpoint: Absinthe.Subscription", /^"change nothing/);
  assert.equal(warningsOf(gateway).length, 1, gateway.log());
  assert.match((await ctl(gateway, "applications")).out, /WHY NO NOTICE[^]*Absinthe.Subscription/);
  assert.doesNotMatch((await ctl(gateway, "health")).out, /Absinthe|notice/);

  const usual = await rig.gateway(t, DEFAULTS);
  assert.deepEqual([warningsOf(usual), await forecastsOf(usual, old)], [[], ["drain.node_notice is off"]]);
  for (const options of [NO_WAIT, { application: ", on_node_loss: close" }]) {
    const silent = await rig.gateway(t, options);
    assert.deepEqual([warningsOf(silent), await forecastsOf(silent, old)], [[], [null]]);
  }
});
