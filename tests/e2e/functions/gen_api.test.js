// Runs tests/gen_api/table.js. By default beamgate's frames are compared with the recorded frames of the
// library's gateway, and the service uses stand-ins. With PHOENIX_GEN_API=compare (`make phoenix`) one service node
// with the real library serves both gateways. PHOENIX_GEN_API=record (`RECORD=1`) records the library first.
// @quick
// @unwatched the recordings have the whole request_info, without a traceparent
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, eventually, freePort, patience, sleep } = require("../harness");
const { Conn } = require("../client");
const { awaitRunner } = require("../support/runners");
const { TOPIC, summarize } = require("../../gen_api/frames");
const { byChannel, byHttp, fitsHttp } = require("../../gen_api/http");
const { payloadsOf, realNode, serviceSource } = require("../../gen_api/service");
const table = require("../../gen_api/table");

const PROJECT = path.join(ROOT, "tests", "gen_api");
const RECORDING = path.join(PROJECT, "recorded.json");
const MODE = process.env.PHOENIX_GEN_API;
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: true}]}]
services: [{service: table, nodes: [svc@127.0.0.1], module: Table, function: configs}]
rate_limiter:
  api_limits: [{service: table, request_type: rate_limit, key: user_id, max_requests: 1, window_ms: 600000}]
requests: {stream_grace_ms: 1500, typed_errors: false}
http_api: {path: /api}
limits: {connects_per_s_per_address: 10000}
`;

const rows = Object.values(table).flat();
const isCalled = (row) => payloadsOf(row).length > 0;

let run, svc, plain, detailed, library, expected;
const ourFrames = new Map();

async function startService() {
  svc = MODE ? await realNode(run, "svc") : await run.beam("svc");
  const files = ["standins.exs", "lib/service.ex"].map((file) => `Code.require_file("${PROJECT}/${file}")`);
  const clientMode = "Application.put_env(:phoenix_gen_api, :client_mode, true)";
  const setup = MODE ? [clientMode, "{:ok, _} = Application.ensure_all_started(:phoenix_gen_api)"] : files;
  await svc.run(`${setup.join("\n")}\n:ok`);
  await svc.run(serviceSource(rows));
}

async function startLibrary() {
  library = Object.assign(await realNode(run, "library"), { port: await freePort() });
  await library.run(`Compatibility.Gateway.start(${library.port}, :"${svc.node}")`);
  const last = `match?({:ok, _}, PhoenixGenApi.ConfigDb.get_fast("table", "${rows.at(-1).name}"))`;
  await eventually(async () => (await library.run(last)) === "true", "the library has pulled the table");
}

// Sends the row's requests at once. Collects count frames, and then all that come until there is silence for quietMs.
async function converse(gateway, row, count, quietMs) {
  const conn = await (await Conn.open(gateway, `${row.query ?? "user_id=u1"}&vsn=2.0.0`)).join(TOPIC);
  const texts = conn.inbox.items;
  conn.ws._socket.cork(); // One write for all frames, so that no answer comes between two of them.
  payloadsOf(row).forEach((payload, i) => conn.send(["1", `ref${i + 1}`, TOPIC, "api", payload]));
  if (row.leaves) conn.send(["1", "refleave", TOPIC, "phx_leave", {}]);
  conn.ws._socket.uncork();
  // Missing frames show best in the comparison, so the end of this wait is no failure of its own.
  const deadline = Date.now() + patience(30000);
  while (texts.length < count && Date.now() < deadline) await sleep(10);
  for (let seen = -1; seen !== texts.length; await sleep(quietMs)) seen = texts.length;
  const frames = await conn.fence();
  conn.terminate();
  if (gateway.name.startsWith("beamgate")) ourFrames.set(row, frames);
  return summarize(row.ignore ? frames.map((text) => text.replace(row.ignore, "(ignored)")) : frames);
}

// The rows of a group run at the same time, each on a connection of its own.
async function converseAll(gateway, group, countOf, quietMs) {
  await svc.run("Shop.Service.reset()");
  await library?.run(`Application.put_env(:phoenix_gen_api, :detail_error, ${group === table.detail_error})`);
  const called = group.filter(isCalled);
  const answers = await Promise.all(called.map((row) => converse(gateway, row, countOf(row), quietMs)));
  return Object.fromEntries(called.map((row, i) => [row.name, answers[i]]));
}

async function record() {
  const recorded = {};
  for (const group of Object.values(table)) Object.assign(recorded, await converseAll(library, group, () => 1, 3500));
  const lines = Object.entries(recorded).map(([name, answer]) => `"${name}": ${JSON.stringify(answer)}`);
  fs.writeFileSync(RECORDING, `{\n${lines.join(",\n")}\n}\n`);
}

function wanted(row) {
  const frames = row.beamgate?.(row.name);
  return frames ? summarize(frames.map((frame) => JSON.stringify(frame))) : expected[row.name];
}

async function startGateways(settings, suffix) {
  const start = (text, name) => run.gateway(text, { name: name + suffix });
  const beamgate = await start(settings.replace("node: {", "$&call_way: erpc, "), "beamgate");
  const httpGateway = await start(settings, "by_http"); // with rate limit counters of its own
  const batching = await start(settings, "batching");
  const conn = await (await Conn.open(batching)).join(TOPIC);
  await awaitRunner(svc, batching.name, () => conn.call("bare_ok", {}, { service: "table" }));
  await conn.close();
  return { beamgate, httpGateway, batching };
}

before(async () => {
  assert.equal(new Set(rows.map((row) => row.name)).size, rows.length, "each row needs a name of its own");
  run = await Run.start();
  await startService();
  if (MODE) await startLibrary();
  if (MODE === "record") await record();
  expected = JSON.parse(fs.readFileSync(RECORDING, "utf8"));
  assert.deepEqual(Object.keys(expected), rows.filter(isCalled).map((row) => row.name),
    "run make phoenix T=gen-api RECORD=1");
  plain = await startGateways(SETTINGS, "");
  detailed = await startGateways(SETTINGS.replace("requests: {", "$&detail_error: true, "), "_detailed");
});
after(() => run?.stop());

for (const [title, group] of Object.entries(table))
  describe(title, () => {
    let ours, theirs, beamgate, httpGateway, batching;

    before(async () => {
      ({ beamgate, httpGateway, batching } = group === table.detail_error ? detailed : plain);
      if (MODE === "compare") theirs = await converseAll(library, group, (row) => expected[row.name].count, 300);
      ours = await converseAll(beamgate, group, (row) => wanted(row).count, 100);
    });

    for (const row of group.filter(isCalled))
      it(row.differs ? `${row.name} differs: ${row.differs}` : row.name, () => {
        assert.deepEqual(ours[row.name], wanted(row));
        assert.equal(Boolean(row.differs), Boolean(row.beamgate), "a difference needs its reason and its frames");
        if (row.differs) assert.notDeepEqual(ours[row.name], expected[row.name], "the row no longer differs");
        // The library comes last, so that a change in a newer release hides no fault of beamgate's.
        if (theirs) assert.deepEqual(theirs[row.name], expected[row.name], "the library's frames have changed");
      });

    it("gives the same frames in batches (E-188)", async () => {
      assert.deepEqual(await converseAll(batching, group, (row) => wanted(row).count, 100), ours);
    });

    it("gives the same results by HTTP as by channel", async (t) => {
      const fitting = group.filter((row) => isCalled(row) && fitsHttp(row));
      await svc.run("Shop.Service.reset()");
      const answers = await Promise.all(fitting.map((row) => byHttp(httpGateway, row, payloadsOf(row))));
      const byName = (answerOf) => Object.fromEntries(fitting.map((row, i) => [row.name, answerOf(row, i)]));
      const expected = byName((row) => byChannel(ourFrames.get(row), row, payloadsOf(row)));
      assert.deepEqual(byName((_, i) => answers[i]), expected);
      t.diagnostic(`${fitting.length} rows`);
    });
  });

it("the log names the argument that a hook has made wrong", () =>
  plain.beamgate.waitLine(/request_type="\w+" .* argument="v"/));

const skip = !MODE && "needs the real Phoenix and PhoenixGenApi: make phoenix";

describe("a service with the real library", { skip }, () => {
  const pusher = (gateway, call) =>
    svc.run(`PhoenixGenApi.ConfigPusher.${call.replace("GATEWAY", `:"${gateway.node}"`)}`);
  const config = (version, does) => `PhoenixGenApi.ConfigPusher.from_service_config("pushed", [node()],
    [Shop.Service.config("get", :${does}, service: "pushed")], config_version: "${version}")`;

  async function pushAndCall(gateway) {
    const conn = await (await Conn.open(gateway)).join(TOPIC);
    const call = async () => (await conn.call("get", {}, { service: "pushed" })).push.result;
    return [
      await pusher(gateway, 'verify(GATEWAY, "pushed", "1")'),
      await pusher(gateway, `push_on_startup(GATEWAY, ${config("1", "nestru_only")}, [])`),
      await call(),
      await pusher(gateway, `push(GATEWAY, ${config("1", "bare_ok")})`),
      await pusher(gateway, 'verify(GATEWAY, "pushed", "1")'),
      await pusher(gateway, 'verify(GATEWAY, "pushed", "2")'),
      await pusher(gateway, `push(GATEWAY, ${config("2", "bare_ok")})`),
      await call(),
    ];
  }

  it("pushes its functions with ConfigPusher and is called, as behind the library (S-010)", async () => {
    const ours = await pushAndCall(plain.beamgate);
    assert.deepEqual(ours, await pushAndCall(library));
    assert.deepEqual([ours[1], ours[2], ours[7]], ["{:ok, :accepted}", { name: "pen" }, "ok"]);
  });
});
