// `make bench ONLY=wide`: what 300 exposed functions with `fields` cost to compile and to pull, beside the package of
// the last release. The argument is a folder with that release's files. CASE=pattern, PUBLISH=1 and ROUNDS=5 are those
// of guide.js.
"use strict";
const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { ROOT } = require("../e2e/harness");
const { write } = require("../e2e/support/manual");
const { dependency } = require("../e2e/support/mix_project");
const rig = require("./call_rig");
const { LAST_RELEASE, inTurns, isWanted, reportCost } = require("./costs");

const FUNCTIONS = 300, PULLS = 3;
const FIELDS = [":id", ":title", ":body", ":state", ":inserted_at", ":updated_at"];
const ENV = { ...process.env, MIX_BUILD_PATH: undefined, ERL_FLAGS: "+sbwt none +sbwtdcpu none +sbwtdio none" };
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));

const COMMON = `defmodule Post do
  defstruct [${FIELDS}, :author]
  @type t :: %Post{id: pos_integer, title: String.t(), author: %{id: pos_integer, name: String.t()}}
end
defmodule Scope do
  defstruct [:user]
  def for_caller(caller), do: %Scope{user: caller.user_id}
  def subscribe(_scope), do: :ok
end
`;

// A module has three different lists of fields, and two of five functions are live.
const context = (m, functions) => `defmodule Context${m} do
  use Beamgate.Service, name: "context${m}", scope: {Scope, {Scope, :for_caller}}
  @type attrs :: %{required(:title) => String.t(), optional(:due) => Date.t() | nil}
${times(functions, (n) => `
  @spec find${n}(%Scope{}, pos_integer, attrs) :: {:ok, Post.t()} | {:error, :not_found}
  @expose allow: :any_authenticated, ${n % 5 < 2 ? "live: {Scope, :subscribe}," : ""}
          fields: [${FIELDS.slice(n % 3)}, author: [:id, :name]]
  def find${n}(_scope, id, attrs), do: if(id > ${n}, do: {:ok, struct(Post, attrs)}, else: {:error, :not_found})
`).join("")}end
`;

// Returns the numbers of the command's last line.
function numbersOf(cwd, command) {
  const printed = execFileSync("bash", ["-c", `{ ${command}; } 2>&1`], { cwd, env: ENV, encoding: "utf8" });
  return printed.trim().split("\n").at(-1).split(" ").map(Number);
}

function makeProject(dir, tree) {
  write(dir, "mix.exs", `defmodule Wide.MixProject do
    use Mix.Project
    def project, do: [app: :wide, version: "0.1.0", deps: [${dependency(dir, "runtime: true", tree)}]]
  end`);
  write(dir, "lib/common.ex", COMMON);
  numbersOf(dir, "mix compile");
  return dir;
}

function compileSeconds(dir) {
  const [user, system] = numbersOf(dir, "TIMEFORMAT='%U %S'; time mix compile --force --warnings-as-errors");
  return user + system;
}

const pullMs = (dir) => numbersOf(dir, `mix run -e '{:ok, _} = Context0.get_config(); :erlang.statistics(:runtime)
  for _ <- 1..${PULLS}, do: Context0.get_config()
  IO.puts(elem(:erlang.statistics(:runtime), 1) / ${PULLS})'`)[0];

// A workload, the number of its modules, the budget, how to measure, and the unit.
const ROWS = [
  ["CPU for a pull of one module with 300 functions", 1, 1.2, pullMs, "ms"],
  ["CPU to compile 300 functions with `fields`", 30, 1.2, compileSeconds, "s"],
];

rig.measure(async (run) => {
  const projects = [ROOT, process.argv[2]].map((tree, n) => makeProject(path.join(run.dir, `project${n}`), tree));
  console.log(`wide: the median of ${rig.ROUNDS} rounds in turns\n`);
  for (const [what, modules, budget, measure, unit] of ROWS.filter(([name]) => isWanted(name))) {
    for (const dir of projects)
      times(modules, (m) => write(dir, `lib/context${m}.ex`, context(m, FUNCTIONS / modules)));
    reportCost(what, LAST_RELEASE, await inTurns(...projects.map((dir) => () => measure(dir))), budget, unit);
  }
});
