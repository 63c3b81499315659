// Follows docs/phoenix-gen-api.md, and makes the first mistakes of a new user. `make phoenix T=gen-api` gives the
// service the real library.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, Run, ctl, eventually, freePort } = require("../harness");
const { block, fill, start, write } = require("../support/manual");

const PAGE = "phoenix-gen-api.md";
const SUPPORTER = block(PAGE, "elixir", "defmodule");
const LIBRARY = process.env.PHOENIX_GEN_API
  ? `${process.env.MIX_BUILD_PATH}/lib/phoenix_gen_api/ebin`
  : `${ROOT}/build/erl`;
const PROJECT = `defmodule MyApp.MixProject do
  use Mix.Project
  def project, do: [app: :my_app, version: "0.1.0", prune_code_paths: false, consolidate_protocols: false]
end`;
const env = {
  ERL_FLAGS: `-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none -pa ${LIBRARY}`,
  MIX_BUILD_PATH: undefined,
};

const NAMES = {
  long: (text) => text,
  short: (text) => text.replace("--name", "--sname").replaceAll("@127.0.0.1", "@localhost"),
};

// Types into an IEx, and waits for a line of its output.
function type(iex, code, pattern) {
  iex.process.stdin.write(`${code}\n`);
  return iex.waitLine(pattern);
}

for (const [kind, named] of Object.entries(NAMES))
  it(`the guide leads to a call and to Observer, with ${kind} names`, async (t) => {
    const [run, port] = [await Run.start(), await freePort()];
    t.after(() => run.stop());
    const command = (text) => start(run, named(block(PAGE, "sh", text)), { env });
    write(run.dir, "mix.exs", PROJECT);
    write(run.dir, "config/config.exs", block(PAGE, "elixir", "client_mode"));
    write(run.dir, "lib/supporter.ex", SUPPORTER);
    write(run.dir, "beamgate.yml", fill(named(block(PAGE, "yaml")), { 4000: port }));
    write(run.dir, "call.mjs", fill(block(PAGE, "js"), { 4000: port }));
    fs.symlinkSync(path.join(ROOT, "node_modules"), path.join(run.dir, "node_modules"));

    const service = command("-S mix");
    await service.waitLine(/Interactive Elixir/);
    await type(service, "Application.get_all_env(:phoenix_gen_api)", /client_mode: true/);
    const gateway = command("beamgate.yml");
    await gateway.waitLine(/msg="ready"/);
    assert.match(gateway.log(), /functions pulled/);
    await command("call.mjs").waitLine(/name: 'Alice'/);

    // Without a display, this asks what Observer's Processes tab asks. `make observer` opens the window.
    const processes = `Node.spawn_link(gateway, :observer_backend, :procs_info, [self()])
      receive do {:procs_info, _, all} -> IO.inspect(all, limit: :infinity, width: :infinity) end`;
    const shell = command("--hidden");
    const observe = fill(named(block(PAGE, "elixir", ":observer")), { ":observer.start()": processes });
    await type(shell, observe, /etop_proc_info.*channel/i);
    await type(shell, block(PAGE, "elixir", ":rpc"), /Services: \["user_service"\]/);
  });

describe("a mistake from the library's guide gets a message that names the fix", () => {
  let run, service, count = 0;
  before(async () => {
    run = await Run.start();
    service = await run.beam("my_service");
  });
  after(() => run?.stop());

  async function gatewayWith(t, { inSupporter = {}, inFile = {} }) {
    await service.run(`Code.compile_file("${write(run.dir, "supporter.ex", fill(SUPPORTER, inSupporter))}"); :ok`);
    const file = fill(block(PAGE, "yaml"), { 4000: "@PORT@", "beamgate@127.0.0.1": "'@NAME@'", ...inFile });
    const gateway = await run.gateway(file, { name: `gateway${++count}`, wait: false });
    t.after(() => gateway.stop());
    return gateway;
  }

  const ctlSays = (gateway, command, pattern) =>
    eventually(async () => pattern.test((await ctl(gateway, command)).out), `ctl ${command} says ${pattern}`);

  it("a supporter with another arity (S-7100)", async (t) => {
    const gateway = await gatewayWith(t, { inFile: { "args: [beamgate]": "args: []" } });
    const fix = /Supporter.get_config\/0 does not exist, but get_config\/1 does; give the service's args 1 value/;
    await gateway.waitLine(fix);
    await gateway.waitLine(/functions not pulled.*hint="correct services\[\].args/);
    await ctlSays(gateway, "services", fix);
  });

  it("a callback and a function with another arity (E-047)", async (t) => {
    const inSupporter = {
      "timeout:": "permission_callback: {__MODULE__, :check, []}, timeout:",
      "def get_user(id)": "def check(_request, _config), do: :ok\n def get_user(id, _stream)",
    };
    const gateway = await gatewayWith(t, { inSupporter });
    const fixes = [/check\/1.*has check\/2.*called with the request/, /get_user\/1.*has get_user\/2.*request_info/];
    for (const fix of fixes) {
      await gateway.waitLine(fix);
      await ctlSays(gateway, "health", fix);
    }
  });

  it("nodes: :local (F-003)", async (t) => {
    const gateway = await gatewayWith(t, { inSupporter: { "[node()]": ":local" } });
    const fix = /nodes: \[node\(\)\], or set requests.code_nodes/;
    await gateway.waitLine(fix);
    await ctlSays(gateway, "failed", fix);
  });

  it("a client without a user", async (t) => {
    const gateway = await gatewayWith(t, {});
    await gateway.ready();
    await assert.rejects(Conn.open(gateway, "vsn=2.0.0"), /403/);
    await gateway.waitLine(/authentication failed.*missing_param=user_id/);
  });

  it("another event (P-057)", async (t) => {
    const gateway = await gatewayWith(t, { inFile: { "event: api, ": "" } });
    await gateway.ready();
    const conn = await (await Conn.open(gateway, "user_id=1&vsn=2.0.0")).join();
    conn.send(["1", "2", "api:lobby", "api", {}]);
    await gateway.waitLine(/unknown event.*event="api".*set sockets\[\].channels\[\].event/);
    await conn.close();
  });
});
