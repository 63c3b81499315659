// `make bench ONLY=shutdowns`, a part of ONLY=deploys: deploys of an application that stops slowly, or is killed,
// behind this program and with Phoenix alone. The argument is the release's start script. It rewrites its table in
// docs/internals/benchmarks.md, unless CASE=text chooses scenes, or BASELINE adds another program.
// RUNS=5 ROUND_TRIP_MS=100
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { sleep } = require("../e2e/harness");
const { measure, median, publish } = require("./call_rig");
const { inTurns, joinOn, sum } = require("./move_rig");
const { deploy, longPush, pacedClients } = require("./state_rig");

const { BASELINE, CASE = "" } = process.env;
const FRONTS = [["beamgate", {}], ["Phoenix alone", null], ...(BASELINE ? [["baseline", { binary: BASELINE }]] : [])];
const ROOMS = Array.from({ length: 10 }, (_, i) => `room:${i}`);
const RUN = { replaces: "both", workers: 1 };

function call(channel, type, id, ms) {
  return channel.push("api", { service: "deployed", request_type: type, request_id: id, args: { id, ms } }, 30000);
}

// Ten writers also send a `none` call of 500 ms five times a second. Each that is acknowledged must end on a node.
async function steadyCalls({ run, front, channels }) {
  const apis = await Promise.all(channels.slice(0, front ? 10 : 0).map(({ socket }) => joinOn(socket, "api:lobby")));
  const [acknowledged, refused] = [[], new Set()];
  let sent = 0;
  for (const api of apis) api.on("api", (response) => response.success || refused.add(response.request_id));
  const callAll = () => {
    for (const api of apis.filter((each) => each.canPush())) {
      const id = `call${sent++}`;
      call(api, "note", id, 500).receive("ok", () => acknowledged.push(id));
    }
  };
  const timer = setInterval(callAll, 200);
  return async () => {
    clearInterval(timer);
    await sleep(2000);
    const ledger = new Set(fs.readFileSync(path.join(run.dir, "ledger"), "utf8").split("\n"));
    const taken = acknowledged.filter((id) => !refused.has(id));
    if (front && taken.length === 0) throw new Error("no call was acknowledged");
    return { calls: taken.length, lostCalls: taken.filter((id) => !ledger.has(`ended ${id}`)).length };
  };
}

const longCall = (front, [{ socket }]) =>
  front && joinOn(socket, "api:lobby").then((api) => call(api, "work", "long", 14000));

// Phoenix alone has no balancer to lead these clients to the next node, so only their first joins count there.
async function manyChannels({ entry, askCrowd }) {
  for (let i = 0; i < 13; i++) await askCrowd({ port: entry.port, more: 8, topics: 100 });
}

const SCENES = {
  "`run`, a child after the endpoint stops in 4 s": { ...RUN, env: { DEPLOYED_JOB_MS: "4000" } },
  "`run`, a `prep_stop/1` of 4 s": { ...RUN, env: { DEPLOYED_PREP_STOP: "4000" } },
  "`run`, a drainer of 7 s and a silent client": { ...RUN, isSilent: true, disturb: pacedClients(23, "link") },
  "`run`, a call of 14 s, SIGKILL at 10 s": { ...RUN, hasFunctions: true, killMs: 10000, lastly: longCall },
  "`run`, a busy channel, SIGKILL at 5 s": { ...RUN, killMs: 5000, lastly: longPush },
  "`run`, acknowledged calls beside channels": { ...RUN, workers: 2, hasFunctions: true, disturb: steadyCalls },
  "`run` beside a separate gateway": { ...RUN, hasSecondGateway: true },
  "a drainer of 3 s, whose clients bypass the gateway": { disturb: pacedClients(11, "node") },
  "the same through the gateway, and joins that change": { changesPayload: true, disturb: pacedClients(11, "link") },
  "10,400 channels, the default drainer": { disturb: manyChannels },
  "`prep_stop/1` stops the drainers and the web server": { env: { DEPLOYED_PREP_STOP: "server" } },
};

async function rowOf(what) {
  const results = await inTurns(what, FRONTS, (run, front) => deploy(run, front, { topics: ROOMS, ...SCENES[what] }));
  if (results[0].some(({ disorder }) => disorder)) throw new Error(`${what}: pushes ran twice or out of order`);
  if (results[0].some(({ lostCalls }) => lostCalls)) throw new Error(`${what}: acknowledged calls were lost`);
  const cell = (key, combine) => results.map((runs) => combine(runs.map((result) => result[key]))).join("; ");
  return [what, cell("rooms", sum), cell("losers", sum), cell("stopS", (values) => median(values).toFixed(1))];
}

async function main() {
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.includes(CASE))) rows.push(await rowOf(what));
  const head = ["shutdown", "rooms that lose edits", "clients who lose a push", "stop, s"];
  if (CASE || BASELINE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
