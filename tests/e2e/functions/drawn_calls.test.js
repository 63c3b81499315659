// Sends the same drawn calls to the library's gateway and to beamgate: with all nodes, without a service node, and
// without the code node. beamgate may not show, run or fail what the library does not, except as the specification
// states. One beamgate has the file that --import writes, and one has the default options.
//
// By default the library's outcomes and the imported file come from a recording. With PHOENIX_GEN_API=compare
// (`make phoenix`) the real library plays ROUNDS cases of SEED, or only the case DRAWN, and each beamgate runs with
// and without workers. RECORD=1 records the library.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, ROOT, Run, WORKERS, eventually, freePort, patience, sleep } = require("../harness");
const { callOf, configsOf, drawCase, drawSettings } = require("../../gen_api/drawn_calls");
const { outcomeOf, play } = require("../../gen_api/drawn_client");
const { judge } = require("../../gen_api/drawn_judge");
const { realNode } = require("../../gen_api/service");

const PROJECT = path.join(ROOT, "tests", "gen_api");
const RECORDING = path.join(PROJECT, "drawn_recorded.json");
const MODE = process.env.PHOENIX_GEN_API;
const IS_FREE = MODE === "compare";
const SEED = IS_FREE ? Number(process.env.SEED || 1) : 1;
const COUNT = IS_FREE ? Number(process.env.ROUNDS || 2500) : 300;
const IDS = IS_FREE && process.env.DRAWN ? [Number(process.env.DRAWN)] : [...Array(COUNT).keys()];

const cases = IDS.map((id) => ({ id, c: drawCase(SEED, id) }));
const settings = drawSettings(SEED);
const configs = `[${cases.flatMap(({ c, id }) => configsOf(c, id)).join(",\n")}]`;
const limited = cases.filter(({ c }) => c.limited).map(({ id }) => `f${id}`);
const digest = crypto.createHash("sha256").update(JSON.stringify([cases, settings, configs])).digest("hex");

// The sections that the test gives both gateways.
const OWN = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
limits: {connects_per_s: 100000, connects_per_s_per_address: 100000, max_connections_per_user: 1000}
http_api: {path: /api}
`;
const limitOf = (name) => `{service: drawn, request_type: ${name}, key: user_id, max_requests: 1, window_ms: 3600000}`;
const DEFAULTS = `sockets:
  - path: /socket
    auth: [{type: remote, module: Drawn, function: connect, nodes: [svc1@127.0.0.1]}]
    channels:
      - {topic: "api:*", event: api}
      - {topic: "open:*", event: api, require_verified_user_id: false}
      - {topic: "roles:*", event: api}
services: [{service: drawn, nodes: [svc1@127.0.0.1, svc2@127.0.0.1], module: Drawn, function: configs}]
rate_limiter: {api_limits: [${limited.map(limitOf).join(", ")}]}
requests: {code_nodes: [old@127.0.0.1], allow_client_version: ${settings.allow_client_version}}
`;

let run, svc1, svc2, old, gateways;
let recording = { digest, passes: {} }; // A pass has the library's outcome of each case.

async function startNodes() {
  const start = (name) => (MODE ? realNode(run, name) : run.beam(name));
  [svc1, svc2, old] = await Promise.all(["svc1", "svc2", "old"].map(start));
  if (!MODE) {
    const files = ["standins.exs", "lib/drawn.ex"].map((file) => `"${PROJECT}/${file}"`);
    await svc1.run(`for file <- [${files}], {module, code} <- Code.require_file(file),
      do: File.write!("${run.dir}/#{module}.beam", code)`);
  }
  const begin = (node, place) => node.run(`Code.prepend_path("${run.dir}"); Drawn.start(Drawn.${place})`);
  await Promise.all([begin(svc1, "Service"), begin(svc2, "Service"), begin(old, "Gateway")]);
  await svc1.run(`fields = ${configs}
    for node <- [node(), :"${svc2.node}"], do: :erpc.call(node, Drawn, :offer, [fields])`, 300000);
}

async function startLibrary() {
  old.port = await freePort();
  const options = Object.entries(settings).map(([name, value]) => `${name}: ${value}`);
  const nodes = `[:"${svc1.node}", :"${svc2.node}"]`;
  await old.run(`Drawn.Library.start(${old.port}, ${nodes}, ~w(${limited.join(" ")}), [${options}])`);
  const count = 'length(Enum.uniq(PhoenixGenApi.ConfigPuller.get_api_list("drawn") || []))';
  await eventually(async () => Number(await old.run(count)) === cases.length, "the library has pulled", 300000);
  const args = ["--import", old.node, "--auth", "remote:Drawn.connect", "--cookie-file", run.cookieFile];
  const { stdout } = await promisify(execFile)(BINARY, args, { env: run.env });
  const sections = stdout.replace(/^ *(#.*)?\n/gm, "").split(/^(?=\w)/m);
  recording.imported = sections.filter((text) => !/^(node|listen|limits|control):/.test(text)).join("");
}

// Outcomes repeat, so the file has each once, and numbers in the passes.
function writeRecording() {
  const texts = [...new Set(Object.values(recording.passes).flat().map((outcome) => JSON.stringify(outcome)))];
  const numbers = (pass) => pass.map((outcome) => texts.indexOf(JSON.stringify(outcome)));
  const passes = Object.entries(recording.passes).map(([name, pass]) => `"${name}": [${numbers(pass)}]`);
  const head = `"digest": "${digest}",\n"imported": ${JSON.stringify(recording.imported)}`;
  const body = `"passes": {\n${passes.join(",\n")}},\n"outcomes": [\n${texts.join(",\n")}]`;
  fs.writeFileSync(RECORDING, `{\n${head},\n${body}\n}\n`);
}

function readRecording() {
  recording = JSON.parse(fs.readFileSync(RECORDING, "utf8"));
  assert.equal(recording.digest, digest, "the cases have changed: run make phoenix T=gen-api RECORD=1");
  for (const [name, pass] of Object.entries(recording.passes))
    recording.passes[name] = pass.map((number) => recording.outcomes[number]);
}

// Adds the runs that the nodes have noted to a map from the case's id.
async function collectRuns(runs) {
  const nodes = [svc1, svc2, old].filter((node) => !node.exit);
  const texts = await Promise.all(nodes.map((node) => node.run("Drawn.take_runs()")));
  for (const [, id, what] of texts.map((text) => Buffer.from(text, "base64")).join("").matchAll(/^(\d+) (.*)$/gm))
    runs.get(Number(id)).push(what);
}

// Returns a function that gives the outcomes, with the runs so far. Passes with one suffix share their rate limits.
async function playPass(gateway, suffix) {
  const isLibrary = gateway === old;
  const isIdle = async () =>
    isLibrary ? (await old.run("Drawn.Library.idle?()")) === "true" : !(await gateway.metric("requests_in_flight"));
  const calls = cases.map(({ c, id }) => ({ c, call: callOf(c, id, suffix), overHttp: c.http && !isLibrary }));
  const seen = await play(gateway, calls, () => eventually(isIdle, `${gateway.name} is idle`));
  const runs = new Map(IDS.map((id) => [id, []]));
  if (MODE) console.log(`progress: ${suffix}`);
  return async () => {
    await collectRuns(runs);
    return cases.map(({ c, id }, i) => outcomeOf(c, seen[i], runs.get(id)));
  };
}

// Nothing waits for the after hook of an acknowledged call, so a missing run is given some time.
async function judgePass(gateway, phase, theirs) {
  const outcomes = await playPass(gateway, `${gateway.name}-${phase.number}`);
  const facts = { ...phase, name: gateway.name, isImported: gateway.name.startsWith("imported") };
  for (const end = Date.now() + patience(5000); ; await sleep(100)) {
    const calls = (await outcomes()).map((ours, i) => ({ ...facts, ...cases[i], ours, theirs: theirs[i] }));
    const verdicts = calls.map((call) => ({ ...call, ...judge(call) }));
    if (Date.now() > end || !verdicts.some(({ flags }) => flags.includes("skips the after hook"))) return verdicts;
  }
}

// Returns the smallest case of each flag, with the command that repeats it.
function describeFailures(failures) {
  const size = ({ c }) => Object.keys(c).length;
  const describe = ({ id, c, ours, theirs, name }) => `${JSON.stringify(c)} on the gateway ${name}
    beamgate: ${JSON.stringify(ours)}
    library:  ${JSON.stringify(theirs)}
    SEED=${SEED} DRAWN=${id} make phoenix T=gen-api`;
  const flags = [...new Set(failures.flatMap((failure) => failure.flags))].sort();
  const groups = flags.map((flag) => [flag, failures.filter((failure) => failure.flags.includes(flag))]);
  const smallest = (all) => all.reduce((a, b) => (size(b) < size(a) ? b : a));
  return groups.map(([flag, all]) => `beamgate ${flag} in ${all.length} calls, such as ${describe(smallest(all))}`);
}

// Each case is called twice, since a second call finds the caches filled and its rate limit used up.
async function compare(t, phase) {
  const verdicts = [];
  const names = ["first", "second"].map((which) => `${phase.library}, ${which} call`);
  if (MODE && phase.hasCodeNode)
    for (const name of names) recording.passes[name] = await (await playPass(old, `library-${phase.number}`))();
  for (const gateway of gateways)
    for (const name of names) verdicts.push(...(await judgePass(gateway, phase, recording.passes[name])));
  const stated = {};
  for (const fact of verdicts.flatMap(({ facts }) => facts)) stated[fact] = (stated[fact] ?? 0) + 1;
  const successes = verdicts.filter(({ ours, theirs }) => ours.ok && theirs.ok).length;
  t.diagnostic(`${verdicts.length} calls, ${successes} successes of both, differences: ${JSON.stringify(stated)}`);
  const failures = describeFailures(verdicts.filter(({ flags }) => flags.length > 0));
  for (const failure of failures) console.log(failure); // The runner shortens a long message.
  assert.deepEqual(failures.map((failure) => failure.split("\n")[0]), []);
  assert.ok(cases.length < 100 || successes > verdicts.length / 10, "too few calls have succeeded to tell anything");
}

async function stop(node) {
  const marks = gateways.map((gateway) => gateway.lines.length);
  await node.kill();
  const down = new RegExp(`link down.*${node.node}`);
  await Promise.all(gateways.map((gateway, i) => gateway.waitLine(down, undefined, marks[i])));
}

before(async () => {
  run = await Run.start();
  await startNodes();
  if (MODE) await startLibrary();
  else readRecording();
  gateways = [];
  for (const [name, text] of Object.entries({ imported: recording.imported, defaults: DEFAULTS })) {
    gateways.push(await run.gateway(OWN + text, { name }));
    if (!IS_FREE || WORKERS) continue;
    const withWorkers = await run.gateway(`${OWN}${text}workers: 2\n`, { name: `${name}_workers` });
    gateways.push(Object.assign(withWorkers, { workers: 2 }));
  }
});
after(() => run?.stop());

it("no stated difference excuses a guard that was ignored", () => {
  const ours = { markers: ["field"], runs: ["function"], times: 1, ok: true };
  const theirs = { markers: [], runs: [], times: 0, ok: false };
  const flagsOf = (c) => judge({ c: { argument: "any", ...c }, ours, theirs, hasCodeNode: true }).flags;
  assert.deepEqual(flagsOf({}), []);
  for (const c of [{ permission: "role" }, { callback: "denies" }, { before: "rejects" }, { guest: true }])
    assert.deepEqual(flagsOf(c), ["runs what its guard refuses"]);
  for (const c of [{ encoder: "mask" }, { after: "mask" }]) assert.deepEqual(flagsOf(c), ["shows the masked field"]);
});

it("with all nodes", (t) => compare(t, { number: 1, library: "all nodes", hasSecond: true, hasCodeNode: true }));

it("without a service node", async (t) => {
  await stop(svc2);
  await compare(t, { number: 2, library: "one service node", hasCodeNode: true }).finally(() => {
    if (MODE === "record") writeRecording();
  });
});

// The library's hooks cannot be away, so its last outcomes still count.
it("without the code node too", async (t) => {
  await stop(old);
  await compare(t, { number: 3, library: "one service node", hasCodeNode: false });
});
