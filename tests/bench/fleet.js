// `make bench ONLY=fleet`: what a fleet of 3 and of 20 costs its members.
// MEMBERS="3 20" chooses the sizes.
"use strict";
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { ctl, eventually, sleep } = require("../e2e/harness");
const rig = require("./call_rig");

const { ROUNDS, certificate, loadCommand, measure, median, publish, startBeamgate, startService } = rig;

const SIZES = (process.env.MEMBERS || "3 20").split(" ").map(Number);
const LIMIT = "rate_limiter: {global_limits: [{key: user_id, max_requests: 1000000, window_ms: 1000}]}";
const USERS = ["--path", "/socket/websocket?vsn=2.0.0&user_id=u%d"];
const IDLE_MS = 3000;
const ROWS = [
  "CPU of a busy call on its member, to that of a gateway alone",
  "the same, with what it costs all other members",
  "an idle member sends",
  "a member sends for each call, if all are of different users",
  "memory of a member without clients",
];

async function load(gateway, watched, ...args) {
  const more = watched.flatMap((other) => ["--pid", `other=${other.process.pid}`]);
  const command = loadCommand(gateway, ["--seconds", "1", "--warmup", "0", ...USERS, ...more, ...args]);
  return JSON.parse((await promisify(execFile)(...command)).stdout);
}

async function bytesToMembers(gateway) {
  const links = (await ctl(gateway, "--json", "links")).json.filter(({ node }) => node.startsWith("member"));
  return links.reduce((sum, link) => sum + link.bytes_out, 0);
}

// Resolves with the bytes that the gateway sends to other members meanwhile, and with the result.
async function sending(gateway, work) {
  const before = await bytesToMembers(gateway);
  const result = await work();
  return [(await bytesToMembers(gateway)) - before, result];
}

// With an even load each member also counts the calls of all others, so their share is added to a call's cost.
async function figures(alone, [first, second, ...others]) {
  const rounds = [];
  for (let n = 0; n < ROUNDS; n++) rounds.push([await load(alone, []), await load(first, [second])]);
  const cost = ({ gateway, other }) => gateway.us_per_request + (others.length + 1) * other.us_per_request;
  const [idle] = await sending(first, () => sleep(IDLE_MS));
  const [busy, report] = await sending(first, () => load(first, [], "--connections", "1000", "--rate", "1000"));
  return [
    median(rounds.map(([a, b]) => b.gateway.us_per_request / a.gateway.us_per_request)).toFixed(2),
    median(rounds.map(([a, b]) => cost(b) / a.gateway.us_per_request)).toFixed(2),
    `${(idle / IDLE_MS).toFixed(1)} kB/s`,
    `${Math.round(busy / report.completed)} bytes`,
    `${(second.rss() / 1024).toFixed(1)} MiB`,
  ];
}

measure(async (run) => {
  const [, pair] = [await startService(run), certificate(run)];
  const start = (name, more) =>
    startBeamgate(run, pair, name, (text) => `${text}control: {socket: ${run.dir}/${name}.sock}\n${LIMIT}\n${more}\n`);
  const alone = await start("alone", "");
  const members = [];
  const columns = [];
  console.log(`fleet: medians of ${ROUNDS} rounds in turns; a gateway alone has ${alone.rss()} KiB\n`);
  for (const size of SIZES) {
    while (members.length < size) members.push(await start(`member${members.length}`, "fleet: bench"));
    await eventually(async () => (await ctl(members[0], "--json", "fleet")).json.length === size, "all have met");
    columns.push(await figures(alone, members));
  }
  const rows = ROWS.map((name, i) => [name, ...columns.map((column) => column[i])]);
  publish(["in a fleet", ...SIZES.map((size) => `of ${size}`)], rows);
});
