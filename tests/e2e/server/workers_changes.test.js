// A push, a disconnect or another change by rpc that reaches one worker holds for all, and for later ones (W-054).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Conn } = require("../client");
const { startWorkers } = require("../support/workers_rig");

const NODES = ["beamgate", "beamgate-w2", "beamgate-w3"].map((name) => `:"${name}@127.0.0.1"`);
let run, svc, gateway, snapshot;

async function start() {
  gateway = await startWorkers(run, 3, {
    more: `push: {snapshot_file: ${snapshot}}
security: {admin_actions: [update_rate_limit_config, enable_tracing, disable_tracing]}\n`,
    edit: (text) => text.replace("    user_id_param: user_id\n", '$&    id: "users:{user_id}"\n'),
  });
  await gateway.whole();
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  snapshot = path.join(run.dir, "pushed");
  await start();
});
after(() => run?.stop());

const call = (node, module, fn, args = "") => `:rpc.call(${node}, PhoenixGenApi.${module}, :${fn}, [${args}])`;
const onEach = (module, fn, args, then = "& &1") =>
  `Enum.map([${NODES}], fn n -> ${call("n", module, fn, args)} end) |> Enum.map(${then})`;
const thrice = (text) => `[${text}, ${text}, ${text}]`;
const push = (node, service, version, count = 1) =>
  `TestPusher.push(${node}, TestPusher.config(:${service}, "${version}", ` +
  `for(i <- 1..${count}, do: TestPusher.fun(:${service}, "v${version}_#{i}", :echo, [{"msg", :string}], [])), []), [])`;
const versions = (service) => onEach("ConfigReceiver", "get_all_pushed_services", "", `& &1[:${service}]`);
const states = (service, type) =>
  onEach("ConfigDb", "get", `"${service}", "${type}"`, "fn {:ok, _} -> :ok; {:error, why} -> why end");

// All three die at once, so no worker is left to ask.
const replaceAll = () => gateway.replaceAll();

describe("a change by rpc on one of three workers", () => {
  it("holds for all when a push is acknowledged, also a large one", async () => {
    for (const [version, count] of [1, 2000, 1].entries()) {
      const both = `{${push(NODES[version], "shop", version, count)}, ${states("shop", `v${version}_${count}`)}}`;
      assert.equal(await svc.run(both, 60000), `{{:ok, :accepted}, ${thrice(":ok")}}`);
    }
    assert.equal(await svc.run(states("shop", "v1_1")), thrice(":not_found"));
    assert.equal(await svc.run(push(NODES[0], "shop", 2)), "{:ok, :skipped, :version_matches}");
    assert.match(await svc.run(call(NODES[1], "ConfigReceiver", "push", ":x")), /:invalid_push_config_data/);
  });

  it("ends the same everywhere when pushes reach different workers at once", async () => {
    const task = `Task.async(fn -> ${push("n", "race", "#{v}")} end)`;
    const all = `for({n, v} <- Enum.zip(Stream.cycle([${NODES}]), 1..30), do: ${task})`;
    assert.equal(await svc.run(`${all} |> Task.await_many(30000) |> Enum.uniq()`, 60000), "[ok: :accepted]");
    assert.equal(await svc.run(`${versions("race")} |> Enum.uniq() |> Enum.map(&is_binary/1)`), "[true]");
  });

  it("disconnects a user on all of them, and counts the sockets", async () => {
    const open = async () => (await Conn.open(gateway, "user_id=ann&vsn=2.0.0")).join();
    const conns = await Promise.all(Array.from({ length: 12 }, open));
    // A worker that stands still is left no connection.
    while (new Set((await gateway.json("clients")).map((c) => c.worker)).size < 3)
      assert.ok(conns.push(await open()) < 100, "a worker gets no clients");
    assert.equal(await svc.run(`:rpc.call(${NODES[1]}, Beamgate, :disconnect, ["users:ann"])`), `${conns.length}`);
    for (const conn of conns) assert.equal((await conn.closed).code, 1001);
  });

  it("traces a user on all of them", async () => {
    for (const [change, users] of Object.entries({ enable: '["ann"]', disable: "[]" })) {
      assert.equal(await svc.run(`:rpc.call(${NODES[1]}, PhoenixGenApi, :${change}_trace_user_id, ["ann"])`), ":ok");
      assert.equal(await svc.run(onEach("Tracer", "enabled_user_ids")), thrice(users));
    }
  });

  it("attaches a telemetry handler to all of them", async () => {
    const handler = "fn _, _, _, me -> send(me, :event) end";
    await svc.run(`counter = spawn(fn -> Process.sleep(:infinity) end); Process.register(counter, :counter)`);
    const stops = "[[:phoenix_gen_api, :executor, :request, :stop]]";
    const attach = call(NODES[0], "Telemetry", "attach_many", `"h", ${stops}, ${handler}, :counter`);
    assert.equal(await svc.run(attach), ":ok");
    const conns = await Promise.all(Array.from({ length: 12 }, async () => (await Conn.open(gateway)).join()));
    await Promise.all(conns.map((conn) => conn.call("echo", { msg: "x" })));
    const events = () => svc.run("Process.info(Process.whereis(:counter), :message_queue_len) |> elem(1)");
    await eventually(async () => (await events()) === "12", "an event for each call");
    await Promise.all(conns.map((conn) => conn.close()));
  });

  it("holds for workers that start later, and rate limits until a reload", async () => {
    const limits = () => svc.run(onEach("RateLimiter", "get_global_limits", "", "&length/1"));
    const limit = "[%{key: :user_id, max_requests: 5, window_ms: 1000}]";
    assert.equal(await svc.run(push(NODES[1], "gone", 1)), "{:ok, :accepted}");
    for (const change of [
      call(NODES[2], "ConfigReceiver", "delete_pushed_service", ":gone"),
      call(NODES[0], "ConfigDb", "disable", '"user_service", "echo"'),
      call(NODES[1], "ConfigDb", "disable", '"shop", "v2_1"'),
      call(NODES[2], "ConfigDb", "enable", '"shop", "v2_1"'),
      call(NODES[1], "RateLimiter", "set_global_limits", limit),
    ])
      assert.equal(await svc.run(change), ":ok", change);
    await replaceAll();
    assert.equal(await svc.run(states("user_service", "echo")), thrice(":disabled"));
    assert.equal(await svc.run(states("shop", "v2_1")), thrice(":ok"));
    assert.equal(await svc.run(states("gone", "v1_1")), thrice(":not_found"));
    assert.equal(await limits(), thrice(1));
    const api = "[{service: s, request_type: f, key: user_id, max_requests: 1, window_ms: 1000}]";
    fs.appendFileSync(gateway.file, `rate_limiter: {api_limits: ${api}}\n`);
    await gateway.json("reload");
    assert.equal(await limits(), thrice(0));
    // A successor repeats that reload, which must not take a later limit away.
    const later = "%{key: :device_id, max_requests: 5, window_ms: 1000}";
    assert.equal(await svc.run(call(NODES[1], "RateLimiter", "add_global_limit", later)), ":ok");
    await replaceAll();
    const keys = onEach("RateLimiter", "get_global_limits", "", "fn all -> Enum.map(all, & &1.key) end");
    assert.equal(await svc.run(keys), thrice("[:device_id]"));
  });

  it("is in the snapshot that a new gateway reads", async () => {
    assert.equal(await svc.run(push(NODES[2], "shop", 9)), "{:ok, :accepted}");
    await gateway.stop();
    assert.deepEqual(
      fs.readdirSync(run.dir).filter((name) => name.startsWith("pushed")),
      ["pushed"],
    );
    await start();
    assert.equal(await svc.run(versions("shop")), thrice('"9"'));
  });

  it("holds for later workers if it is a push whose token a reload has taken away", async () => {
    await gateway.stop();
    gateway = await startWorkers(run, 3, { more: "push: {max_services: 9}\n" });
    await gateway.whole();
    assert.equal(await svc.run(push(NODES[1], "early", 1)), "{:ok, :accepted}");
    const text = fs.readFileSync(gateway.file, "utf8");
    fs.writeFileSync(gateway.file, text.replace("push: {", `$&token: ${"t".repeat(32)}, `));
    await gateway.json("reload");
    assert.match(await svc.run(push(NODES[1], "early", 2)), /^\{:error, /);
    await replaceAll();
    assert.equal(await svc.run(versions("early")), thrice('"1"'));
  });
});
