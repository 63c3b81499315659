// Starts the soak's nodes. Beside the traffic a busy machine needs minutes to boot a VM, so the first successors of a
// node are booted in advance. Each gets the name when its turn comes.
"use strict";
const fs = require("node:fs");
const { BeamNode, ROOT, eventually } = require("../../harness");

const BOOT_MS = 240000; // also for the modules that a node loads later
const SLOW_BOOT_MS = 2000;
const SMALL_VM = "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none";
const FLAGS = `${SMALL_VM} -connect_all false`;

// Loads what the code of the events needs.
const WARM_UP = 'for n <- Enum.take_random([1], 1), do: {"#{n}" =~ "1", %{pid: self()}, [true, "text"]}';
const DISTRIBUTION = `:code.ensure_modules_loaded([Node | ~w(auth erl_epmd inet_tcp inet_tcp_dist gen_tcp dist_util
  erpc pg)a])`;

// The gateways find this service by otp_app.
const SESSIONS = ":application.load({:application, :sessions, modules: [Code.ensure_loaded!(SessionService)]})";

function mainOf(name) {
  if (name.startsWith("app")) return `Code.require_file("${ROOT}/tests/hosted/standin_sessions.exs"); TestNode.main()`;
  // Its command line returns, as a release's does. Otherwise it would get no calls beside an older node (E-2216).
  if (name === "deployed") return "spawn(fn -> SoakService.start(); TestNode.main() end); System.no_halt(true)";
  return `${SESSIONS}; SoakService.start(); TestNode.main()`;
}

class Boots {
  spares = new Set();
  slow = new Map();

  constructor(run) {
    this.run = run;
  }

  async prepare(name) {
    const args = ["-pa", `${ROOT}/build/erl`, "--erl", `-start_epmd false ${FLAGS}`, "-e", mainOf(name)];
    const spare = this.run.add(new BeamNode(name, "elixir", args, { env: this.run.env, cwd: this.run.dir }));
    spare.node = `${name}@127.0.0.1`;
    await spare.run(DISTRIBUTION, BOOT_MS);
    this.spares.add(spare);
  }

  // This successor waits in its boot script, gets its name, and stays there for a while after start() lets it (E-9510).
  async prepareSlow(name, writer) {
    const [script, gate] = ["boot", "gate"].map((kind) => `${this.run.dir}/${name}-${kind}`);
    const join = `["${gate}", :"${name}@127.0.0.1", ${SLOW_BOOT_MS}]`;
    await writer.run(`SlowBoot.write_script("${script}", :join_and_linger, ${join})`, BOOT_MS);
    const args = ["--boot", script, "--erl", `-start_epmd false ${FLAGS} -pa ${ROOT}/build/erl`];
    const where = { env: this.run.env, cwd: this.run.dir };
    const spare = this.run.add(new BeamNode(name, "elixir", [...args, "-e", mainOf(name)], where));
    this.slow.set(name, Object.assign(spare, { node: `${name}@127.0.0.1`, gate }));
  }

  // Returns the node NAME@127.0.0.1: one of the stand-in's application if it is called app..., else one of services.
  // A slow successor does not end its boot before duringBoot() has resolved.
  async start(name, duringBoot = () => {}) {
    const slow = this.slow.get(name);
    if (this.slow.delete(name)) {
      fs.writeFileSync(slow.gate, "");
      await duringBoot();
      fs.writeFileSync(`${slow.gate}-end`, "");
      await slow.run(WARM_UP, BOOT_MS);
      return slow;
    }
    const spare = [...this.spares].find((node) => node.name === name);
    if (this.spares.delete(spare)) {
      const hasName = async () => (await spare.run(`elem(Node.start(:"${spare.node}"), 0)`, BOOT_MS)) === ":ok";
      await eventually(hasName, `epmd has forgotten the last ${name}`);
      return spare;
    }
    const node = await this.run.beam(name, { main: mainOf(name), flags: FLAGS, ms: BOOT_MS });
    await node.run(WARM_UP, BOOT_MS);
    return node;
  }
}

module.exports = { BOOT_MS, Boots, SMALL_VM };
