// `make bench ONLY=dashboard`: the longest turn of the loop while a page of LiveDashboard refreshes each second, on a
// gateway with PROCESSES=100000. CLIENTS=15000 of its clients have one channel; the others have 99.
"use strict";
const { spawn } = require("node:child_process");
const path = require("node:path");
const { BINARY, ROOT, Run, eventually, sleep } = require("../e2e/harness");
const { connect, gatewayConfig } = require("../dashboard/scene");

const PROCESSES = Number(process.env.PROCESSES || 100000);
const CLIENTS = Number(process.env.CLIENTS || 15000);
const REFRESHES = process.env.QUICK ? 2 : 5;
const CHANNELS = 99;
const BUDGET_MS = 20;
const GW = ':"beamgate@127.0.0.1"';
const LIMITS = `limits: {max_connections_per_address: 1000000, max_connections_per_user: 1000000, joins_per_s: 1000000,
  connects_per_s: 1000000, connects_per_s_per_address: 1000000, messages_per_s: 10000000}\n`;

const ask = (name, args) => `:erpc.call(${GW}, Phoenix.LiveDashboard.SystemInfo, :${name}_callback, [${args}])`;
const processes = (query) => `Process.put(:state, elem(${ask("processes", `${query}, Process.get(:state)`)}, 2))`;
const PAGES = {
  "no page is open": ":ok",
  Home: ask("usage", ""),
  "Memory Allocators": ask("memory_allocators", "nil"),
  Processes: processes("nil, :memory, :desc, 50"),
  "Processes, a search": processes('"many7", :reductions_diff, :desc, 50'),
  "Processes, 5,000 rows": processes("nil, :memory, :desc, 5000"),
  "Processes, 10 dashboards": `Task.await_many(
    for(_ <- 1..10, do: Task.async(fn -> ${processes("nil, :memory, :desc, 50")} end)), 60000)`,
  Sockets: ask("sockets", "nil, :module, :asc, 50"),
  "Sockets, a search, 5,000 rows": ask("sockets", '"127", :foreign_address, :desc, 5000'),
  ETS: ask("ets", "nil, :size, :desc, 50"),
  "the application's tree": ask("app_tree", ":beamgate"),
  "the gateway's own page": "%{gateways: [_]} = Beamgate.Dashboard.Tables.read()",
};

// The gateway keeps its longest turn by the second, so that is read twice a second.
async function measure(web, name, code) {
  await sleep(2000);
  const printed = await web.run(`
    cpu_ms = fn -> elem(:erpc.call(${GW}, :erlang, :statistics, [:runtime]), 0) end
    turn_us = fn -> :sys.get_state({:beamgate, ${GW}}).longest_turn_us_1s end
    ticks = Stream.take(Stream.interval(500), ${2 * REFRESHES + 2})
    watch = Task.async(fn -> ticks |> Enum.map(fn _ -> turn_us.() end) |> Enum.max() end)
    before = cpu_ms.()
    answers = for _ <- 1..${REFRESHES} do
      {us, _} = :timer.tc(fn -> ${code} end)
      Process.sleep(max(1000 - div(us, 1000), 0))
      us
    end
    [Enum.max(answers), 1000 * (cpu_ms.() - before), Task.await(watch, 60000)]`, 300000);
  const [answer, cpu, turn] = JSON.parse(printed).map((us) => us / 1000);
  const cells = [turn, answer, cpu / REFRESHES].map((ms) => `${ms.toFixed(1)} ms`.padStart(16));
  console.log(`${name.padEnd(32)}${cells.join("")}${turn > BUDGET_MS ? `  over ${BUDGET_MS} ms` : ""}`);
}

async function connectMany(gateway, name) {
  const client = await connect(gateway, name);
  for (let i = 0; i < CHANNELS; i++) client.send([`${i}`, `${i}`, `api:room${i}`, "phx_join", {}]);
  await client.fence();
  return client;
}

async function main() {
  const run = await Run.start();
  const clients = [];
  let idle;
  try {
    const [, web] = await Promise.all([run.beam("svc"), run.beam("web")]);
    const gateway = await run.gateway(gatewayConfig(LIMITS));
    await web.run(`Code.require_file("${path.join(ROOT, "erl_src/lib/beamgate/dashboard/tables.ex")}")`);
    const load = `--port ${gateway.port} --mode idle --connections ${CLIENTS} --seconds 600 --warmup 0 --setup 120`;
    const loadgen = path.join(path.dirname(BINARY), "bench", "loadgen");
    idle = spawn(loadgen, load.split(" "), { stdio: ["ignore", "ignore", "inherit"] });
    const processCount = async () => Number(await web.run(`${ask("usage", "")}.processes`));
    await eventually(async () => (await processCount()) > 2 * CLIENTS, "the clients", 120000);
    while (2 * CLIENTS + clients.length * (CHANNELS + 1) < PROCESSES)
      clients.push(await connectMany(gateway, `many${clients.length}`));

    const count = await processCount();
    console.log(`LiveDashboard on ${count} processes of ${CLIENTS + clients.length} clients, a refresh each second`);
    const titles = ["longest turn", "slowest answer", "CPU a refresh"].map((title) => title.padStart(16));
    console.log(`${"page".padEnd(32)}${titles.join("")}`);
    for (const [name, code] of Object.entries(PAGES)) await measure(web, name, code);

    // malloc counts its free blocks when it is asked, and clients that have left leave many.
    for (const client of clients.filter((_, i) => i % 2)) client.terminate();
    await sleep(2000);
    await measure(web, "Memory Allocators, half left", PAGES["Memory Allocators"]);
  } finally {
    idle?.kill();
    for (const client of clients) client.terminate();
    await run.stop();
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
