// What the tests of `beamgate run` share: a real Mix project and its release around tests/hosted/table/run_node.exs.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { descendants } = require("../../runner/process_tree");
const { ROOT } = require("../harness");
const { write } = require("./manual");

const APPLICATION = `defmodule Myapp do
  use Application
  def start(_, _), do: elem(Code.eval_file("${ROOT}/tests/hosted/table/run_node.exs"), 0)
  def stop(_), do: IO.puts("application stopped in order")
end
`;
const SERVER = '#!/bin/sh\nset -eu\ncd -P -- "$(dirname -- "$0")"\nPHX_SERVER=true exec ./myapp start\n';
// Schedulers that spin double the CPU of a boot, and so does loading all modules.
const QUICK = { ELIXIR_ERL_OPTIONS: "+S 2 +sbwt none +sbwtdcpu none +sbwtdio none", RELEASE_MODE: "interactive" };

// Returns the folders of the project and of its release, which has bin/server as Phoenix writes it.
function buildRelease(run) {
  const project = path.join(run.dir, "myapp");
  const release = path.join(project, "_build/prod/rel/myapp");
  write(project, "mix.exs", fs.readFileSync(path.join(ROOT, "tests/hosted/guide_project.exs")));
  write(project, "lib/myapp.ex", APPLICATION);
  write(project, "rel/env.sh.eex", 'eval "${ENV_SH:-}"\n');
  const env = { ...run.env, ...QUICK, MIX_ENV: "prod", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };
  execFileSync("mix", ["release", "--quiet"], { cwd: project, env });
  fs.writeFileSync(path.join(release, "bin/server"), SERVER, { mode: 0o755 });
  return { project, release };
}

const umbrellaProject = (name, more) => `defmodule ${name}.MixProject do
  use Mix.Project
  def project, do: [version: "0.1.0", prune_code_paths: false, ${more}]
`;
const MIX = { MIX_ENV: "prod", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };

// With `elixir -r`, the VM would load the compiler for this file.
const LOAD_UMBRELLA = `Code.eval_file("${ROOT}/tests/hosted/table/run_umbrella.exs")`;
const SCRIPT = 'Umbrella.start("SHOP"); Process.sleep(:infinity)';

// Runs the command in a terminal of its own.
const inTerminal = (words) => ["script", "-qefc", `exec '${words.join("' '")}'`, "/dev/null"];

// Builds an umbrella around tests/hosted/table/run_umbrella.exs. Returns how to start it with Mix and as a release.
function buildUmbrella(run) {
  const project = path.join(run.dir, "umbrella");
  const releases = "releases: [both: [applications: [admin: :permanent, shop: :permanent], include_erts: false]]";
  write(project, "mix.exs", `${umbrellaProject("Both", `apps_path: "apps", ${releases}`)}end\n`);
  write(project, "config/config.exs", "import Config\n");
  write(project, "config/runtime.exs", `${LOAD_UMBRELLA}\n`);
  for (const [name, deps] of Object.entries({ Admin: "", Shop: "{:admin, in_umbrella: true}" })) {
    const app = name.toLowerCase();
    const head = umbrellaProject(name, `app: :${app}, build_path: "../../_build", deps: [${deps}]`);
    const application = `def application, do: [extra_applications: [:logger, :crypto], mod: {${name}, []}]`;
    write(project, `apps/${app}/mix.exs`, `${head}  ${application}\nend\n`);
    const start = `def start(_, _), do: apply(Umbrella, :start, ["${name.toUpperCase()}"])`;
    write(project, `apps/${app}/lib/${app}.ex`, `defmodule ${name} do\n  use Application\n  ${start}\nend\n`);
  }
  const env = { ...run.env, ...QUICK, ...MIX, RELEASE_COOKIE: run.cookie, RELEASE_DISTRIBUTION: "name" };
  execFileSync("mix", ["release", "--quiet"], { cwd: project, env });
  const mix = ["-S", "mix", "run", "--no-compile", "--no-halt"];
  const release = [path.join(project, "_build/prod/rel/both/bin/both"), "start"];
  const commands = {
    Mix: (node) => ["elixir", ...(node ? ["--name", node] : []), ...mix],
    "a release": () => release,
    IEx: () => ["iex", ...mix],
    "a script": () => ["elixir", "--no-halt", "-e", LOAD_UMBRELLA, "-e", SCRIPT],
  };
  return { cwd: project, env, commands };
}

const connects = (port, host = "127.0.0.1") =>
  new Promise((resolve) => {
    const socket = net.connect(port, host, () => resolve(Boolean(socket.destroy()))).on("error", () => resolve(false));
  });

module.exports = { LOAD_UMBRELLA, QUICK, buildRelease, buildUmbrella, connects, descendants, inTerminal };
