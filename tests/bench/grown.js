// `make bench ONLY=grown`: what a developer's edits, a node's start and its descriptions cost in the project of
// tests/e2e/support/grown.js, on the real Phoenix. The projects stay compiled in build/grown.
// It also measures the rows of performance.md on edits and on paced tokens, which PUBLISH=1 rewrites.
// SIZES="4 40"; ROUNDS=5; CASE=pattern chooses among the parts edits, compile, starts, pulls, describe and calls.
"use strict";
const assert = require("node:assert/strict");
const { on, once } = require("node:events");
const fs = require("node:fs");
const { WebSocket } = require("ws");
const { BeamNode, ROOT, atLast, eventually, freePort, sleep, within } = require("../e2e/harness");
const { Grown, LONG_MS, addComment, call, compiledCount, untilAllAsked } = require("../e2e/support/grown_rig");
const { jwt, post } = require("../e2e/support/http_client");
const { ROUNDS, measure, median, medianRound, publish } = require("./call_rig");
const { cpuUs, proc, reportCost } = require("./costs");

const SIZES = (process.env.SIZES || "4 40").split(" ").map(Number);
const GROWTH_PER_SIZE = 1.2;
const EDITED = ["controller", "context", "schema"];
const [IDLE_US, IDLE_S] = [3000, 4];
// A gateway asks for descriptions again when they are three seconds old, and development pulls each second.
const [STALE_MS, PULL_MS] = [3200, 1200];
const [CLIENTS, CALLS, TOKENS, REPEATED_PULLS] = [16, 100, 100, 5];
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));

async function inRounds(round) {
  const results = [];
  for (let n = 0; n < ROUNDS; n++) results.push(await round());
  return results;
}

// On a busy machine, a process that uses no CPU may only be waiting for its turn.
async function untilIdle(processes) {
  const states = (child) =>
    fs.readdirSync(proc(child, "task")).map((thread) => fs.readFileSync(proc(child, `task/${thread}/stat`), "utf8"));
  const wantsCpu = () => processes.flatMap(states).some((stat) => stat.includes(") R "));
  for (let before = 0; cpuUs(processes) - before > IDLE_US || wantsCpu(); await sleep(150)) before = cpuUs(processes);
}

// Returns the milliseconds of CPU that these processes use for `act`, and for what they do after it.
async function cost(processes, act) {
  await untilIdle(processes);
  const before = cpuUs(processes);
  await act();
  await untilIdle(processes);
  return (cpuUs(processes) - before) / 1000;
}

// A row has a figure in `ms`, or a `ratio` with its `text`, or a `count`. Its budget bounds the last that it has.
const spent = (what, ms, budget) => ({ what, ms, budget });
const counted = (what, count, budget) => ({ what, count, budget });
function compared(what, rounds, budget) {
  const [ms, control] = medianRound(rounds);
  return { what, ms, control, ratio: ms / control, budget };
}

// ---- Development

// Returns the CPU of a second without requests as `idle`, and for each kind of file the rounds of an edit:
// the CPU until the answer, the CPU with what follows it in the background, and the number of compiled files.
async function edits(project, env, request) {
  const server = await project.serve(env);
  const pid = env.BEAMGATE_DISABLE ? null : /pid=(\d+)/.exec(await server.waitLine(/msg="started"/, LONG_MS))[1];
  const processes = pid ? [server, { process: { pid } }] : [server];
  const settle = async () => {
    await sleep(PULL_MS);
    if (!pid) return;
    await untilAllAsked(server);
    await server.run(":sys.get_state(Beamgate.Dev.Types, :infinity) && :ok", LONG_MS);
  };
  const edit = async (file) => {
    const [from, before] = [server.lines.length, cpuUs(processes)];
    addComment(file);
    await request(server);
    const answer = (cpuUs(processes) - before) / 1000;
    await settle();
    return { answer, whole: (cpuUs(processes) - before) / 1000, files: compiledCount(server.lines.slice(from)) };
  };
  const result = {};
  await settle();
  await edit(project.files.context(0)); // This loads the compiler.
  for (const kind of EDITED) result[kind] = await inRounds(() => edit(project.files[kind](0)));
  await sleep(STALE_MS).then(settle);
  const before = cpuUs(processes);
  await sleep(IDLE_S * 1000);
  result.idle = (cpuUs(processes) - before) / 1000 / IDLE_S;
  await server.kill("SIGTERM");
  return result;
}

async function measureEdits(run, project, size) {
  const plain = new Grown(run, { size, real: true, expose: false });
  await plain.compile();
  const page = async (server) => assert.equal((await post(server, "/")).text, "a page");
  const ours = await edits(project, {}, (server) => call(server, "s0/get"));
  const alone = await edits(project, { BEAMGATE_DISABLE: "1" }, page);
  const controllers = await edits(plain, { BEAMGATE_DISABLE: "1" }, page);
  const beside = (control, kind) => ours[kind].map(({ answer }, n) => [answer, control[kind][n].answer]);
  for (const kind of size === SIZES.at(-1) ? ["context", "schema"] : [])
    reportCost(`CPU for the next call after an edit of a ${kind}`, "controller", beside(controllers, kind), null, "ms");
  const most = (rounds) => Math.max(...[...rounds.context, ...rounds.schema].map(({ files }) => files));
  return [
    counted("files compiled for an edit of a context or schema", most(ours), most(controllers)),
    counted("lines of `mix xref graph --label compile-connected`", (await project.compileConnected()).length, 0),
    ...EDITED.flatMap((kind) => [
      compared(`the call after an edit of a ${kind}, by Phoenix's reload`, beside(alone, kind), 2),
      compared(`the same for a ${kind}, by a project without \`@expose\``, beside(controllers, kind)),
      spent(`the same for a ${kind}, with the work in the background`, median(ours[kind].map(({ whole }) => whole))),
    ]),
    spent("a second of development without a request", ours.idle),
  ];
}

async function measureCompile(run, project) {
  const [plain, exposed] = await project.compileReductions();
  const what = "reductions to compile 100 functions, by those without `@expose`";
  return [{ what, ratio: exposed / plain, budget: 6 }];
}

// ---- A node that has loaded its modules, as a release has

async function withNode(run, project, use) {
  const load = `for app <- [:elixir, :beamgate, :ecto, :jason, :grown] do
      Application.load(app)
      :code.ensure_modules_loaded(Application.spec(app, :modules))
    end
    Logger.configure(level: :warning)
    System.no_halt(true)
    spawn(&TestNode.main/0)`;
  const flags = "-start_epmd false +S 1 +sbwt none +sbwtdcpu none +sbwtdio none";
  const driver = `${ROOT}/tests/support/elixir/test_node.ex`;
  const args = ["--name", "grown@127.0.0.1", "--erl", flags, "-r", driver, "-e", load];
  const options = { env: { ...run.env, ERL_LIBS: `${project.dir}/_build/dev/lib` }, cwd: run.dir };
  const node = run.add(new BeamNode("grown", "elixir", args, options));
  await node.waitLine(/=> ready/, LONG_MS);
  await untilIdle([node]);
  return use(node).finally(() => node.kill());
}

const NODES = 'nodes: ["grown@127.0.0.1"]';
const BY_APP = [`{otp_app: grown, ${NODES}}`];
const entry = (service, module) => `{service: ${service}, module: ${module}, function: get_config, ${NODES}}`;
const ORDERS = entry("orders", "Orders");
const numbered = (n) => entry(`s${n}`, `GrownWeb.Service${n}`);

// The regular pull then stays out of the figures.
const RARE_PULLS = "pull: {interval_ms: 3600000}";
// With these sections, a gateway also has the node describe its functions, a second after the first pull at the latest.
const WITH_API = `${RARE_PULLS}
http_api: {path: /rpc, openapi: {public: true}}
mcp: {path: /mcp, functions: ["*/*"]}`;

async function startGateway(run, services, more) {
  const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - {path: /socket, auth: [{type: jwt, algorithm: HS256, secret: ${"s".repeat(32)}}], channels: [{topic: "api:*"}]}
services: [${services}]
${more}`;
  return (await run.gateway(text, { wait: false })).ready(LONG_MS);
}

// Lets the node run for half of the time, as a quota does.
async function onHalfACore(node, act) {
  let turns = 0;
  const timer = setInterval(() => node.process.kill(turns++ % 2 ? "SIGCONT" : "SIGSTOP"), 50);
  return act().finally(() => {
    clearInterval(timer);
    node.thaw();
  });
}

const succeeds = (request) => eventually(async () => (await request()).status === 200, "the answer", LONG_MS);
const listTools = (gateway) =>
  eventually(async () => {
    const { json } = await post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/list" });
    return json.result?.tools.length > 0;
  }, "the list of tools", LONG_MS);
const getDocument = (gateway) => succeeds(() => gateway.get("/rpc/openapi.json"));

// Returns the node's CPU for a regular pull of all services. `count` is the number of pulls in one round.
async function laterPull(run, node, services, count) {
  const gateway = await startGateway(run, services, "pull: {interval_ms: 1000}");
  const sample = async () => [await gateway.metric("pull_rounds_total"), cpuUs([node])];
  await sleep(PULL_MS);
  const [before, after] = [await sample(), await sleep(REPEATED_PULLS * 1000).then(sample)];
  await gateway.stop();
  return ((after[1] - before[1]) * count) / (after[0] - before[0]) / 1000;
}

// Returns the CPU of node and gateway for a request that needs descriptions: when it is repeated, and at first. The
// first includes the gateway's start, since that may already ask for them.
async function described(run, node, services, request) {
  const before = cpuUs([node]);
  const gateway = await startGateway(run, services, WITH_API);
  await cost([node, gateway], () => request(gateway));
  const first = (cpuUs([node, gateway]) - before) / 1000;
  await sleep(STALE_MS);
  return [await cost([node, gateway], () => request(gateway)).finally(() => gateway.stop()), first];
}

// Returns what a new node spends on its first pull, on a later one, and on descriptions.
const pulled = (run, project, services, count, request) =>
  withNode(run, project, async (node) => {
    let gateway;
    const first = await cost([node], async () => (gateway = await startGateway(run, services, RARE_PULLS)));
    await gateway.stop();
    const again = await laterPull(run, node, services, count);
    return { first, again, described: await described(run, node, services, request) };
  });

// Returns the CPU of a new node for its boot, and then until it is pulled and described. It also counts failed pulls.
const started = (run, project, workers) =>
  withNode(run, project, async (node) => {
    const boot = cpuUs([node]) / 1000;
    let gateway;
    const serve = async () => {
      gateway = await startGateway(run, BY_APP, `${WITH_API}\nworkers: ${workers}`);
      await listTools(gateway);
      await sleep(PULL_MS);
    };
    const rest = await cost([node], () => onHalfACore(node, serve));
    const failed = gateway.lines.filter((line) => line.includes("functions not pulled")).length;
    await gateway.stop();
    return { whole: boot + rest, rest, failed };
  });

async function measureStarts(run, project) {
  const rounds = await inRounds(async () => [await started(run, project, 8), await started(run, project, 1)]);
  const pairs = (key) => rounds.map((round) => round.map((result) => result[key]));
  return [
    compared("a node's start behind eight workers, by one worker", pairs("whole"), 2),
    compared("the same without the node's boot", pairs("rest")),
    counted("failed pulls in these starts", Math.max(...pairs("failed").flat()), 0),
  ];
}

async function measurePulls(run, project, size) {
  const services = [ORDERS, ...times(size, numbered)];
  const rounds = await inRounds(async () => ({
    // This entry also pulls the names of the services.
    app: await pulled(run, project, BY_APP, services.length + 1, listTools),
    named: await pulled(run, project, services, services.length, getDocument),
  }));
  const row = (what, pair, budget) => compared(what, rounds.map(pair), budget);
  return [
    row("the first pull by `otp_app`, by named services", ({ app, named }) => [app.first, named.first], 2),
    row("a later pull by `otp_app`, by named services", ({ app, named }) => [app.again, named.again], 2),
    row("a repeated pull, by the first", ({ app }) => [app.again, app.first], 0.1),
    row("a repeated `tools/list`, by the first", ({ app }) => app.described, 0.1),
    row("a repeated OpenAPI request, by the first", ({ named }) => named.described, 0.1),
  ];
}

// The first gateway pulls the service. The second loads the code that describes, and asks for no schema.
async function measureDescribing(run, project) {
  const round = async (node) => {
    await (await startGateway(run, [numbered(1)], RARE_PULLS)).stop();
    await described(run, node, [ORDERS], listTools);
    return (await described(run, node, [numbered(1)], listTools))[1];
  };
  const rounds = await inRounds(() => withNode(run, project, round));
  return [spent("describing one service, whose encoders form cycles", median(rounds), 200)];
}

// Calls a function `count` times in a row on a new socket. Each call lasts until its frames have all of these texts.
async function callOnSocket(port, name, count, texts) {
  const url = `ws://127.0.0.1:${port}/socket/websocket?vsn=2.0.0&token=${jwt("u1")}`;
  const socket = new WebSocket(url, { perMessageDeflate: false });
  await once(socket, "open");
  const frames = on(socket, "message");
  const ask = async (event, payload, awaited) => {
    socket.send(JSON.stringify(["1", "1", "api:lobby", event, payload]));
    for (let seen = ""; !awaited.every((text) => seen.includes(text)); )
      seen += (await within(atLast(0), frames.next(), () => `${awaited} in ${seen}`)).value[0];
  };
  await ask("phx_join", {}, ["phx_reply"]);
  for (let n = 0; n < count; n++)
    await ask("phoenix_gen_api", { service: "orders", request_type: name, request_id: `${n}` }, texts);
  socket.close();
}

const measureCalls = (run, project, size) =>
  withNode(run, project, async (node) => {
    const [gateway, port] = [await startGateway(run, [ORDERS], RARE_PULLS), await freePort()];
    await node.run(`Orders.Endpoint.listen(${port})`);
    // Returns rounds with the CPU for each of `units`, through the gateway and by a channel.
    const beside = async (units, ...args) => {
      const clients = (to) => Promise.all(times(CLIENTS, () => callOnSocket(to, ...args)));
      const load = async (processes, to) => (await cost(processes, () => clients(to))) / CLIENTS / units;
      const round = async () => [await load([node, gateway], gateway.port), await load([node], port)];
      await round();
      return inRounds(round);
    };
    const errors = await beside(CALLS, "check", CALLS, ["item-100", "phx_reply"]);
    if (size === SIZES.at(-1)) {
      const rounds = (await beside(TOKENS, "advise", 1, [`token ${TOKENS}`])).map((ms) => ms.map((x) => x * 1000));
      reportCost("CPU for a language model's token, one each 20 ms", "channel", rounds, null, "µs");
    }
    await gateway.stop();
    return [compared("a known error with 100 rows of details, by a channel", errors, 0.8)];
  });

// ---- The table

const PARTS = {
  edits: measureEdits,
  compile: measureCompile,
  starts: measureStarts,
  pulls: measurePulls,
  describe: measureDescribing,
  calls: measureCalls,
};
const shown = (ms) => `${ms.toFixed(ms < 1 ? 2 : ms < 10 ? 1 : 0)} ms`;
const judged = (text, value, budget) => (value > budget ? `**${text}, missed**` : text);

function cell({ ms, control, ratio, count, budget }) {
  if (count !== undefined) return judged(`${count}`, count, budget);
  if (ratio === undefined) return judged(shown(ms), ms, budget);
  return judged(ratio.toFixed(2), ratio, budget) + (control ? ` (${shown(ms)}, ${shown(control)})` : "");
}

function table(columns) {
  const growthBudget = (GROWTH_PER_SIZE * SIZES.at(-1)) / SIZES[0];
  const rows = columns[0].map((row, n) => {
    const growth = columns.at(-1)[n].ms / row.ms;
    const budget = row.budget === undefined ? "" : row.ms && !row.ratio ? shown(row.budget) : `${row.budget}`;
    const cells = columns.map((column) => cell(column[n]));
    return [row.what, ...cells, budget, growth ? judged(growth.toFixed(1), growth, growthBudget) : ""];
  });
  publish(["event", ...SIZES.map((size) => `S = ${size}`), "budget", `growth, at most ${growthBudget}`], rows);
}

measure(async (run) => {
  const columns = [];
  for (const size of SIZES) {
    const project = new Grown(run, { size, real: true });
    fs.copyFileSync(`${__dirname}/grown_orders.ex`, `${project.dir}/lib/orders.ex`);
    await project.compile();
    const rows = [];
    for (const [name, part] of Object.entries(PARTS))
      if (new RegExp(process.env.CASE ?? "").test(name)) rows.push(...(await part(run, project, size)));
    columns.push(rows);
  }
  console.log(`grown: CPU time, medians of ${ROUNDS} rounds\n`);
  table(columns);
});
