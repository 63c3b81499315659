// `make bench-scale`: holds CLIENTS idle clients with heartbeats, and first a tenth of them, on as many workers as the
// limit of open files demands. It compares what a client costs in memory, to connect, and to reach with a broadcast.
"use strict";
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, Run, ctl, eventually, sleep } = require("../e2e/harness");

const CLIENTS = Number(process.env.CLIENTS || 200000);
const HOLD_S = Number(process.env.HOLD_S || 35); // Each client sends a heartbeat every 30 seconds.
const OPEN_FILES = Number(/open files +\d+ +(\d+)/.exec(fs.readFileSync("/proc/self/limits", "utf8"))[1]);
const PER_PROCESS = Math.min(Math.floor((OPEN_FILES - 1024) * 0.9), 50000);
const WORKERS = Math.max(2, Math.ceil(CLIENTS / PER_PROCESS));
const RESERVE_MB = Number(process.env.RESERVE_MB || 2048);
const MINUTES = Number(process.env.MINUTES || 30);
const LOADGEN = path.join(path.dirname(BINARY), "bench", "loadgen");
const AT_ONCE = 400;
const PER_ADDRESS = 500;
const SETTINGS = `workers: ${WORKERS}
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1]}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "news:*", broadcasts: true}]}]
limits: {max_connections: ${Math.ceil(PER_PROCESS * 1.1)}, connects_per_s: 1000000, connects_per_s_per_address: 1000000}
`;

const sum = (list) => list.reduce((a, b) => a + b, 0);
const median = (list) => [...list].sort((a, b) => a - b)[Math.floor(list.length / 2)];
const read = (pid, file) => fs.readFileSync(`/proc/${pid}/${file}`, "utf8");
const cpuUs = (pids) => sum(pids.map((pid) => parseInt(read(pid, "schedstat"), 10) / 1000));
// Shared pages are divided among the processes that use them. Those of files are left out.
const memoryKb = (pid) => [...read(pid, "smaps_rollup").matchAll(/^Pss_(?:Anon|Shmem): +(\d+)/gm)].map((m) => +m[1]);
const memoryBytes = (pids) => 1024 * sum(pids.flatMap(memoryKb));

// Resolves with the seconds that it takes, and with the gateway's CPU time for each client.
async function timed(pids, clients, work) {
  const [began, us] = [performance.now(), cpuUs(pids)];
  await work();
  return { seconds: (performance.now() - began) / 1000, us: (cpuUs(pids) - us) / clients };
}

// The kernel's memory for the sockets is most of it, and belongs to no process. A container may have a limit.
function availableMb() {
  const ofMachine = /MemAvailable: +(\d+)/.exec(fs.readFileSync("/proc/meminfo", "utf8"))[1] / 1024;
  const group = `/sys/fs/cgroup${/^0::(.*)/m.exec(read("self", "cgroup"))?.[1]}`;
  if (!fs.existsSync(`${group}/memory.max`)) return ofMachine;
  const [limit, used] = ["max", "current"].map((name) => fs.readFileSync(`${group}/memory.${name}`, "utf8") / 2 ** 20);
  return limit ? Math.min(ofMachine, limit - used) : ofMachine;
}

// The load generators. All of them are killed when one fails, memory gets short, or the time is over.
class Clients {
  children = [];
  exits = [];
  leastMb = availableMb();

  constructor() {
    this.failure = new Promise((_, reject) => (this.reject = reject));
    const deadline = Date.now() + MINUTES * 60000;
    this.guard = setInterval(() => {
      this.leastMb = Math.min(this.leastMb, availableMb());
      if (this.leastMb < RESERVE_MB) this.fail(`less than RESERVE_MB=${RESERVE_MB} of memory is left`);
      if (Date.now() > deadline) this.fail(`MINUTES=${MINUTES} are over`);
    }, 200);
  }

  connect(port, clients) {
    const processes = Math.ceil(clients / PER_PROCESS);
    const boundary = (i) => Math.floor((clients * i) / processes);
    const sources = Math.ceil(PER_PROCESS / PER_ADDRESS);
    for (let i = 0; i < processes; i++) {
      const options = {
        mode: "hold",
        port,
        path: `/socket/websocket?vsn=2.0.0&user_id=u${i}_%d`,
        topic: "news:1",
        connections: boundary(i + 1) - boundary(i),
        window: Math.ceil(AT_ONCE / processes),
        sources,
        "first-source": i * sources,
      };
      const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]);
      const child = spawn(LOADGEN, args, { stdio: ["ignore", "pipe", "inherit"] });
      this.children.push(child);
      this.exits.push(once(child, "exit").then(() => this.fail("a load generator has ended")));
    }
    return this.allTell();
  }

  unlessFailed(promise) {
    return Promise.race([promise, this.failure]);
  }

  allTell() {
    return this.unlessFailed(Promise.all(this.children.map((child) => once(child.stdout, "data"))));
  }

  fail(why) {
    this.stop();
    this.reject(new Error(why));
  }

  // Resolves when the kernel has closed all their connections, which may take longer than the gateway's drain.
  stop() {
    clearInterval(this.guard);
    for (const child of this.children) child.kill("SIGKILL");
    return Promise.all(this.exits);
  }
}

async function percentFromEven(gateway) {
  const counts = (await ctl(gateway, "--json", "workers")).json.map((worker) => worker.connections);
  return 100 * Math.max(...counts.map((count) => Math.abs((count * WORKERS) / sum(counts) - 1)));
}

// Measures five times, or as often as begins within half a minute.
async function medianOfSome(measureOnce) {
  const results = [];
  const all = (name) => results.map((result) => result[name]);
  while (results.length < 5 && sum(all("seconds")) < 30) results.push(await measureOnce());
  return { count: results.length, seconds: median(all("seconds")), us: median(all("us")) };
}

const shown = ({ seconds, us }) => `${seconds.toFixed(2)} s, ${us.toFixed(1)} us of the gateway for each`;

async function measure(run, svc, clients) {
  const gateway = await run.gateway(SETTINGS);
  const members = async () => (await svc.run("TestPubSub.members(MyApp.PubSub.Adapter)")).match(/beamgate/g)?.length;
  await eventually(async () => (await members()) === WORKERS, "all workers hear broadcasts");
  const pids = gateway.pids();
  const [crowd, freeMb] = [new Clients(), availableMb()];
  try {
    console.log(`${clients} clients on ${WORKERS} workers`);
    const empty = memoryBytes(pids);
    const connect = await timed(pids, clients, () => crowd.connect(gateway.port, clients));
    console.log(`  connect and join: ${shown(connect)}`);
    const idle = await timed(pids, clients, () => crowd.unlessFailed(sleep(HOLD_S * 1000)));
    console.log(`  idle with heartbeats: ${((idle.us * clients) / idle.seconds / 10000).toFixed(1)} % of a core`);
    console.log(`  memory: ${((memoryBytes(pids) - empty) / clients).toFixed(0)} bytes each (budget 2662)`);
    console.log(`  memory of the whole machine: ${(freeMb - crowd.leastMb).toFixed(0)} MB`);
    console.log(`  from even: ${(await percentFromEven(gateway)).toFixed(1)} % (budget 10)`);
    const say = () => svc.run('TestPubSub.broadcast("news:1", "said", %{text: "The quick brown fox"})', 300000);
    const broadcast = await medianOfSome(() => timed(pids, clients, () => Promise.all([crowd.allTell(), say()])));
    console.log(`  one broadcast, the median of ${broadcast.count}: ${shown(broadcast)}`);
    return { connect, broadcast };
  } catch (error) {
    console.error(gateway.log());
    throw error;
  } finally {
    await crowd.stop();
    await gateway.stop(120000);
  }
}

async function main() {
  const run = await Run.start();
  try {
    const svc = await run.beam("svc");
    await svc.run("TestPubSub.start()");
    const few = await measure(run, svc, Math.floor(CLIENTS / 10));
    const many = await measure(run, svc, CLIENTS);
    for (const what of ["connect", "broadcast"])
      console.log(`${what}: a client costs ${(many[what].us / few[what].us).toFixed(2)} times as much (budget 1.33)`);
  } finally {
    await run.stop();
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
