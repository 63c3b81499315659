// Upgrades of a gateway with workers refuse no connection and leak nothing, and one that fails changes nothing.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, config, eventually, freePort, httpGet, sleep } = require("./harness");
const { Conn } = require("./client");
const { Crowd, FULL, assertNotBackwards, startWorkers } = require("./workers_rig");

let run, gateway, program;

// Puts a file in the program's place as a package manager does, so the old one lives on only where it is open.
function install(from) {
  fs.copyFileSync(from, `${program}.new`);
  fs.renameSync(`${program}.new`, program);
}

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  program = path.join(run.dir, "beamgate");
  install(BINARY);
  gateway = await startWorkers(run, 3, { binary: program });
});
after(() => run?.stop());

const pidsOf = (workers) => workers.map((w) => w.pid);
const runsInstalled = (pid) => fs.statSync(`/proc/${pid}/exe`).ino === fs.statSync(program).ino;
const descriptors = (pid) => fs.readdirSync(`/proc/${pid}/fd`).length;
const ownMemory = (pid) => Number(/RssAnon:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
const sum = (list) => list.reduce((a, b) => a + b, 0);

function childrenOf(parent) {
  const isChild = (pid) => {
    try {
      return new RegExp(`^PPid:\\s+${parent}$`, "m").test(fs.readFileSync(`/proc/${pid}/status`, "utf8"));
    } catch {
      return false;
    }
  };
  return fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name) && isChild(name));
}

describe("an upgrade", () => {
  it("refuses no connection, keeps /ready and the counters, and leaks nothing", async (t) => {
    const [rounds, size] = FULL ? [20, 1000] : [3, 150];
    const crowd = new Crowd(gateway, size, FULL ? 500 : 50);
    const parent = gateway.process.pid;
    const probes = [];
    const probing = (async () => {
      for (; crowd.running; await sleep(10))
        for (const port of [gateway.port, gateway.adminPort])
          probes.push(await httpGet(port, "/ready").then((answer) => answer.status, String));
    })();
    const used = [];
    try {
      for (let round = 0; round < rounds; round++) {
        await crowd.served();
        const metrics = await gateway.scrape();
        const names = (await gateway.whole()).map((w) => w.node);
        const from = gateway.lines.length;
        install(BINARY);
        if (round % 2) gateway.process.kill("SIGUSR2");
        else await gateway.json("upgrade");
        await gateway.waitLine(/upgrade finished/, 60000, from);
        await crowd.served();
        const workers = await gateway.json("workers");
        const pids = pidsOf(workers);
        assert.deepEqual(workers.map((w) => w.node), names);
        assert.ok(pids.every(runsInstalled));
        assert.equal(childrenOf(parent).length, 3);
        assertNotBackwards(metrics, await gateway.scrape());
        used.push({
          parentFiles: descriptors(parent),
          parentKb: ownMemory(parent),
          files: sum(pids.map(descriptors)),
          kb: sum(pids.map(ownMemory)),
          spread: workers.map((w) => w.connections),
        });
      }
    } finally {
      await crowd.stop();
      await probing;
    }
    const [first, last] = [used[0], used.at(-1)];
    t.diagnostic(JSON.stringify({ first, last, answers: crowd.answers, unanswered: crowd.unanswered }));
    assert.deepEqual([crowd.failedConnects, crowd.wrong], [[], []]);
    assert.deepEqual([new Set(crowd.closes), new Set(probes)], [new Set([1012]), new Set([200])]);
    assert.ok((await gateway.scrape()).get('beamgate_requests_total{result="ok"}') >= crowd.answers);
    assert.ok(last.parentFiles <= first.parentFiles + 2 && last.files <= first.files + 10, "descriptors stay flat");
    const hasQuarantine = fs.readFileSync(`/proc/${parent}/maps`, "utf8").includes("libasan");
    if (hasQuarantine) t.diagnostic("memory is not compared, because the sanitizer holds freed blocks back");
    else assert.ok(last.parentKb <= first.parentKb + 512 && last.kb <= first.kb * 1.25, "memory stays flat");
  });

  async function assertFails(reason) {
    const conn = await (await Conn.open(gateway)).join();
    const pids = pidsOf(await gateway.whole());
    const from = gateway.lines.length;
    const got = await gateway.ctl("upgrade");
    assert.deepEqual([got.code, /old workers go on/.test(got.err)], [1, true], got.err);
    await gateway.waitLine(reason, 5000, from);
    assert.deepEqual(pidsOf(await gateway.whole()), pids);
    assert.equal((await conn.call("echo", { msg: "x" })).push.success, true);
    await conn.close();
  }

  it("to a program that fails leaves the old workers, and their program replaces one that dies", async () => {
    install("/bin/false");
    await assertFails(/worker ended.* exit_code=1/);
    const [{ pid }] = await gateway.whole();
    process.kill(pid, "SIGKILL");
    await eventually(async () => (await gateway.whole())[0].pid !== pid, "a successor");
    install(BINARY);
  });

  it("takes options that need a restart, but not a wrong file or other ports", async () => {
    const text = fs.readFileSync(gateway.file, "utf8");
    fs.writeFileSync(gateway.file, `${text}nonsense: 1\n`);
    await assertFails(/nonsense/);
    fs.writeFileSync(gateway.file, `${text}listeners: [{port: ${await freePort()}}]\n`);
    await assertFails(/listening on .* needs a restart/);
    fs.writeFileSync(gateway.file, text.replace(/^admin:.*\n/m, ""));
    await assertFails(/closing port \d+ needs a restart/);
    fs.writeFileSync(gateway.file, `${text}requests: {max_depth: 33}\n`);
    await gateway.json("upgrade");
    assert.equal((await gateway.json("config")).find((o) => o.option === "requests.max_depth").value, "33");
  });

  it("works with one worker, and is explained without any", async () => {
    const one = await startWorkers(run, 1, { name: "one" });
    const [old] = await one.whole();
    const [fresh, ...others] = await one.json("upgrade");
    assert.deepEqual([fresh.node, fresh.pid !== old.pid, others], [old.node, true, []]);
    const socket = path.join(run.dir, "single.sock");
    const single = await run.gateway(`${config()}control: {socket: ${socket}}\n`, { name: "single" });
    assert.match((await one.ctl("-s", socket, "upgrade")).err, /set `workers`/);
    assert.deepEqual(childrenOf(single.process.pid), []);
  });
});
