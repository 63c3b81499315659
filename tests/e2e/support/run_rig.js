// What the tests of `beamgate run` share: a real Mix project and its release around tests/hosted/table/run_node.exs.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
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

// Returns the pids of all processes below this one.
function descendants(pid) {
  const list = (file) => (fs.existsSync(file) ? fs.readFileSync(file, "utf8").match(/\d+/g) : null) ?? [];
  const tasks = fs.existsSync(`/proc/${pid}/task`) ? fs.readdirSync(`/proc/${pid}/task`) : [];
  const children = tasks.flatMap((task) => list(`/proc/${pid}/task/${task}/children`)).map(Number);
  return children.flatMap((child) => [child, ...descendants(child)]);
}

module.exports = { QUICK, buildRelease, descendants };
