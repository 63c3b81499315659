// A team goes from the last release to this one, and back, without a lost call: by `ctl upgrade`, by a restart, and
// in a fleet. Its node keeps the last release's Mix package.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, LINUX_ONLY, Run, ctl, eventually, sleep, versionOf } = require("../harness");
const { post } = require("../support/http_client");
const { RELEASE } = require("../support/releases");
const { install } = require("../support/workers_rig");

const JOURNAL = `defmodule Journal do
  use Beamgate.Service, name: "journal", timeout: 300_000

  @spec write(String.t()) :: String.t()
  @expose allow: :any_authenticated
  def write(id), do: :ets.insert(Journal, {id}) && id

  @spec hold(String.t()) :: String.t()
  @expose allow: :any_authenticated
  def hold(id) do
    Process.register(self(), :held)
    receive do: (:go -> write(id))
  end

  @spec count(pos_integer()) :: Enumerable.t(pos_integer())
  @expose allow: :any_authenticated
  def count(to), do: 1..to
end`;
const WAYS = { "an upgrade": [RELEASE.program, BINARY], "a rollback": [BINARY, RELEASE.program] };
let run, svc;
let count = 0;

// A gateway that restarts under its name finds its snapshot.
const start = (name, binary, more = "") =>
  run.gateway(
    `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
services: [{service: journal, nodes: [svc@127.0.0.1], module: Journal, function: get_config}]
push: {snapshot_file: ${run.dir}/${name}.pushed}
control: {socket: ${run.dir}/${name}.sock}
http_api: {path: /api}
limits: {connects_per_s_per_address: 100000}
${more}\n`,
    { name, binary },
  );

const call = (gateway, name, args, headers) =>
  post(gateway, `/api/${name}?user_id=ann`, args, { authorization: null, ...headers });

const push = (gateway, service) =>
  svc.run(`echo = TestPusher.fun(:${service}, "echo", :echo, [{"msg", :string}], [])
    {:ok, :accepted} = TestPusher.push(:"${gateway.node}", TestPusher.config(:${service}, "1", [echo]))`);

async function assertServes(gateway, ...pushed) {
  for (const service of pushed) assert.equal((await call(gateway, `${service}/echo`, { msg: "m" })).json, "m", service);
  const numbers = Array.from({ length: 100 }, (_, i) => i + 1);
  const { text } = await call(gateway, "journal/count", { to: numbers.length });
  const items = text.trim().split("\n").map((line) => JSON.parse(line).result);
  assert.deepEqual(items.filter(Number.isInteger), numbers, text);
}

// Clients that write through the gateways which `targets` returns, as through a load balancer.
class Writers {
  answers = new Map();
  running = true;

  constructor(targets) {
    this.loops = Array.from({ length: 4 }, async () => {
      while (this.running) {
        const [id, all] = [`call${++count}`, targets()];
        const answer = call(all[count % all.length], "journal/write", { id });
        this.answers.set(id, answer.then(({ json }) => json, String));
        await Promise.all([this.answers.get(id), sleep(10)]);
      }
    });
  }

  // Resolves when the calls that have begun so far, and some more, have been answered.
  async goOn() {
    const wanted = this.answers.size + 20;
    await eventually(() => this.answers.size >= wanted, "further calls");
    await Promise.all([...this.answers.values()]);
  }

  async assertEachRanOnce() {
    await this.goOn();
    this.running = false;
    await Promise.all(this.loops);
    const ids = [...this.answers.keys()];
    assert.deepEqual(await Promise.all(this.answers.values()), ids);
    assert.equal(await svc.run(`Enum.reject(~w(${ids.join(" ")}), &match?([_], :ets.lookup(Journal, &1)))`), "[]");
  }
}

function startWriters(t, targets) {
  const writers = new Writers(targets);
  t.after(() => (writers.running = false));
  return writers;
}

// A call is running when the change begins, and ends only after the gateway has logged that it is leaving.
async function besideHeldCall(gateway, change) {
  const [id, from] = [`held${++count}`, gateway.lines.length];
  const held = call(gateway, "journal/hold", { id });
  await eventually(async () => (await svc.run("Process.whereis(:held)")) !== "nil", "the call runs");
  const changed = change();
  await gateway.waitLine(/closing clients/, 0, from);
  await svc.run("send(:held, :go)");
  assert.equal((await held).json, id);
  return changed;
}

describe("a team on the last release", { skip: RELEASE.skip || LINUX_ONLY }, () => {
  before(async () => {
    run = await Run.start();
    fs.writeFileSync(`${run.dir}/journal.ex`, JOURNAL);
    const sources = ["service", "service.ex"].map((name) => `${RELEASE.tree}/erl_src/lib/beamgate/${name}`);
    await promisify(execFile)("elixirc", ["-o", run.dir, ...sources, `${run.dir}/journal.ex`]);
    svc = await run.beam("svc", { flags: `-pa ${run.dir}` });
    await svc.run("Agent.start(fn -> :ets.new(Journal, [:named_table, :public, :duplicate_bag]) end)");
  });
  after(() => run?.stop());

  it("loses no call by `ctl upgrade`, nor by the way back", async (t) => {
    const program = `${run.dir}/beamgate`;
    install(RELEASE.program, program);
    const gateway = await start("upgraded", program, "workers: 1");
    await push(gateway, "early");
    const writers = startWriters(t, () => [gateway]);
    for (const next of [BINARY, RELEASE.program]) {
      await writers.goOn();
      install(next, program);
      const { code, err } = await besideHeldCall(gateway, () => ctl(gateway, "upgrade"));
      assert.equal(code, 0, err);
      const versions = (await ctl(gateway, "--json", "workers")).json.map(({ version }) => `beamgate ${version}\n`);
      assert.deepEqual(versions, [versionOf(next)]);
      await assertServes(gateway, "early");
    }
    await writers.assertEachRanOnce();
  });

  it("keeps its old workers if this release refuses the file", async (t) => {
    const program = `${run.dir}/refusing`;
    install(RELEASE.program, program);
    const gateway = await start("refused", program, "workers: 1");
    const [writers, sound] = [startWriters(t, () => [gateway]), fs.readFileSync(gateway.file, "utf8")];
    install(BINARY, program);
    fs.writeFileSync(gateway.file, `${sound}defaults: 1.3\n`);
    assert.equal((await ctl(gateway, "upgrade")).code, 1);
    await gateway.waitLine(/unknown.*defaults/);
    await writers.assertEachRanOnce();
  });

  for (const [way, [from, to]] of Object.entries(WAYS)) {
    it(`loses no running call and no push in ${way} by a restart`, async () => {
      const name = `restarted${++count}`;
      const first = await start(name, from);
      await push(first, "stored");
      await besideHeldCall(first, () => first.stop());
      await assertServes(await start(name, to), "stored");
    });

    it(`loses no call in ${way} of a fleet, one gateway at a time`, async (t) => {
      const fleet = `fleet${++count}`;
      const startMember = (i, binary) => start(`${fleet}_${i}`, binary, `fleet: ${fleet}`);
      const members = [await startMember(0, from), await startMember(1, from)];
      const pushed = ["first"];
      let targets = [...members];
      await push(members[0], pushed[0]);
      const writers = startWriters(t, () => targets);
      for (const i of members.keys()) {
        targets = [members[1 - i]];
        await writers.goOn();
        await besideHeldCall(members[i], () => members[i].stop());
        members[i] = await startMember(i, to);
        targets = [...members];
        await assertServes(members[i], ...pushed);
        // In the first round the members differ, and each hears what the other is told.
        for (const [told, other] of [members, [...members].reverse()]) {
          pushed.push(`pushed${++count}`);
          await push(told, pushed.at(-1));
          await eventually(() => assertServes(other, ...pushed).then(() => true), `${other.name} has heard`);
        }
      }
      await writers.assertEachRanOnce();
    });
  }
});
