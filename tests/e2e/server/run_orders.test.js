// Starts under `beamgate run` in orders that are rare by themselves ("Orders of events" in spec/run.md).
// ELIXIR_BIN chooses another Elixir.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { after, before, it } = require("node:test");
const { BINARY, Child, Run, freePort, httpGet } = require("../harness");
const { write } = require("../support/manual");
const { buildUmbrella, inTerminal } = require("../support/run_rig");

const LATE = /level=warning.*before its node had a name.*--sname/;
const GUESSED = /level=warning.*Admin.Endpoint is not on PORT.*--endpoint/;
const ADMIN = "Admin:loopback:0:true";
let run, umbrella;

before(async () => {
  run = await Run.start();
  if (process.env.ELIXIR_BIN) run.env.PATH = `${process.env.ELIXIR_BIN}:${run.env.PATH}`;
  umbrella = buildUmbrella(run);
});
after(() => run?.stop());

async function start(way, variables, ...flags) {
  const port = await freePort();
  const command = umbrella.commands[way]?.() ?? way;
  const words = [BINARY, "run", "--address", "127.0.0.1", ...flags, "--", ...command];
  const [program, ...args] = command[0] === "iex" ? inTerminal(words) : words;
  const defaults = { ENDPOINTS: "Shop:loopback:PORT:true", SHOP: "Shop", TERM: "xterm", SHELL: "/bin/sh" };
  const env = { ...umbrella.env, ...defaults, PORT: `${port}`, ...variables };
  const app = run.add(new Child("run", program, args, { env, cwd: umbrella.cwd }));
  app.get = async (target) => (await httpGet(port, target)).body;
  app.end = () => Promise.allSettled([app.get("/stop"), app.exited]);
  return Object.assign(app, { port });
}

// The VM evaluates these flags before the agent.
const agentAfter = (name) => ({
  ERL_AFLAGS: `-eval 'fun W(_) -> is_pid(whereis(list_to_atom("${name}"))) orelse W(timer:sleep(20)) end(ok)'`,
});

// The process beside the agent does what IEx does.
it("starts no application before the name (N-2102)", async () => {
  const beside = "application:set_env(elixir, a, 1), application:start(crypto), erlang:display({started_on, node()})";
  const delay = `fun(_, _, _) -> spawn(fun() -> ${beside} end), timer:sleep(500), done end`;
  const app = await start("Mix", { ERL_AFLAGS: `-eval 'sys:install(kernel_sup, {${delay}, none})'` });
  await app.waitLine(/the port is open/);
  assert.match(app.log(), /started_on,'umbrella-/);
  assert.doesNotMatch(app.log(), /level=warning/);
  await app.end();
});

// A module for -proto_dist or -epmd_module may do so.
it("starts although the distribution's own start needs the application controller (N-2102)", async () => {
  const need = "fun(_, _, _) -> application:start(crypto), done end";
  const app = await start("Mix", { ERL_AFLAGS: `-eval 'sys:install(kernel_sup, {${need}, none})'` });
  await app.waitLine(/the port is open/);
  assert.doesNotMatch(app.log(), /level=warning/);
  await app.end();
});

// Under IEx that application is Logger, and the script comes next.
it("holds the command at an application that is already starting (N-2102)", async () => {
  const source = `-module(early). -export([boot/0, start/2]).
    boot() ->
      application:load({application, early, [{mod, {early, self()}}]}),
      spawn(fun() -> ok = application:start(early), erlang:display({continues_on, node()}) end),
      receive {up, App} -> sys:install(kernel_sup, {fun(_, _, _) -> App ! go, timer:sleep(300), done end, none}) end.
    start(_, Boot) -> Boot ! {up, self()}, receive go -> {ok, self()} end.\n`;
  execFileSync("erlc", ["-o", run.dir, write(run.dir, "early.erl", source)]);
  const app = await start("Mix", { ERL_AFLAGS: `-pa ${run.dir} -s early boot` });
  await app.waitLine(/the port is open/);
  assert.match(app.log(), /continues_on,'umbrella-/);
  await app.end();
});

it("serves and warns if IEx has started the application before the agent (N-2172)", async () => {
  const app = await start("IEx", agentAfter("Elixir.Shop.Endpoint"));
  await app.waitLine(/the port is open/);
  assert.match(app.log(), LATE);
  assert.equal(await app.get("/url"), `http://shop.test:${app.port}`);
  await app.end();
});

it("warns if IEx has begun a script before the agent (N-2172)", async () => {
  const script = "IO.puts(node()); Agent.start(fn -> 1 end, name: :begun)";
  const app = await start(["iex", "-e", script], agentAfter("begun"));
  await app.waitLine(/nonode@nohost/);
  await app.waitLine(LATE);
  app.process.stdin.write("System.halt()\n");
  await app.exited;
});

it("keeps a guessed endpoint, and names a rival that comes later (N-2173)", async () => {
  const SHOP = `Admin await:${run.dir}/rival configure:Shop:loopback:0:true Shop`;
  const app = await start("a script", { ENDPOINTS: ADMIN, SHOP });
  await app.waitLine(/the port is open/);
  write(run.dir, "rival", "");
  await app.waitLine(/an endpoint is not served.*--endpoint: Admin.Endpoint Shop.Endpoint/);
  assert.equal(await app.get("/"), "Admin.Endpoint");
  await app.end();
});

it("warns of a guess, but not of an endpoint that is named (N-2173)", async () => {
  for (const flags of [[], ["--endpoint", "Admin.Endpoint"]]) {
    const app = await start("a release", { ENDPOINTS: ADMIN, SHOP: "Admin", RELEASE_NODE: "a@127.0.0.1" }, ...flags);
    await app.waitLine(/the port is open/);
    assert.equal(GUESSED.test(app.log()), !flags.length, app.log());
    await app.end();
  }
});
