// `make bench ONLY=compile_time`: the CPU that `mix compile` takes for 300 functions in 30 modules, with and without
// `@expose`.
"use strict";
const { execFileSync } = require("node:child_process");
const { write } = require("../e2e/support/manual");
const { dependency } = require("../e2e/support/mix_project");
const { ROUNDS, measure, median, publish } = require("./call_rig");

const MODULES = 30, FUNCTIONS = 10, RATIO_MAX = 4;
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));

const source = (m, exposes) => `defmodule Context${m} do
  ${exposes ? `use Beamgate.Service, name: "context${m}"` : ""}
  @type attrs :: %{required(:title) => String.t(), optional(:due) => Date.t() | nil}
${times(FUNCTIONS, (n) => `
  @doc "Updates a record."
  @spec update${n}(pos_integer, attrs, :draft | :live) :: {:ok, map} | {:error, :not_found}
  ${exposes ? "@expose allow: :any_authenticated" : ""}
  def update${n}(id, attrs, state \\\\ :draft),
    do: if(id > ${n}, do: {:ok, Map.put(attrs, :state, state)}, else: {:error, :not_found})
`).join("")}end
`;

// Returns the seconds of all processes. Schedulers that spin would count their waiting too.
function compile(cwd, entry, exposes) {
  write(cwd, "mix.exs", `defmodule Wide.MixProject do
    use Mix.Project
    def project, do: [app: :wide, version: "0.1.0", deps: [${entry}]]
  end`);
  times(MODULES, (m) => write(cwd, `lib/context${m}.ex`, source(m, exposes)));
  const env = { ...process.env, MIX_BUILD_PATH: undefined, ERL_FLAGS: "+sbwt none +sbwtdcpu none +sbwtdio none" };
  const command = "TIMEFORMAT='%U %S'; { time mix compile --force --warnings-as-errors; } 2>&1";
  const printed = execFileSync("bash", ["-c", command], { cwd, env, encoding: "utf8" });
  const [user, system] = printed.trim().split(/\s/).slice(-2).map(Number);
  return user + system;
}

measure(async (run) => {
  const [ordinary, absent] = ["runtime: true", "runtime: false"].map((option) => dependency(run.dir, option));
  const ways = [[ordinary, false], [ordinary, true], [absent, true]];
  compile(run.dir, ordinary, false); // This compiles the package too.
  const rounds = times(ROUNDS, () => ways.map((way) => compile(run.dir, ...way)));
  const seconds = (way) => `${median(rounds.map((round) => round[way])).toFixed(1)} s`;
  const cells = (way) => [seconds(0), seconds(way), median(rounds.map((round) => round[way] / round[0])).toFixed(1)];
  console.log(`compile_time: ${MODULES * FUNCTIONS} functions in ${MODULES} modules, medians of ${ROUNDS} rounds\n`);
  publish(
    ["CPU", "without `@expose`", "with it", "ratio", "budget"],
    [["ordinary dependency", ...cells(1), RATIO_MAX.toFixed(1)], ["`runtime: false`", ...cells(2), "none"]],
  );
});
