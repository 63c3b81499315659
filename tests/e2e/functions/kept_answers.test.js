// F-200, S-8101, S-8000: what Mix and a node keep does not go stale. One node compiles each drawn edit of a project and
// keeps its answers. Another builds the same sources from nothing, and forgets everything first.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { ROOT, Run } = require("../harness");
const { write } = require("../support/manual");
const { seeded } = require("../support/schema_requests");

const SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.EDIT_ROUNDS ?? 1);
const SCALARS = ["integer()", "String.t()", "boolean()", "Date.t()", ":asc | :desc"];

// Each part of the project has its possible values, and starts with the first.
const PARTS = {
  argumentType: SCALARS,
  deepType: SCALARS,
  resultType: SCALARS,
  errors: [":gone", ":gone | :locked", "{:late, %{ms: integer()}}"],
  structFields: ["", ", :note", ", :note, :rank"],
  derivedFields: [":id", ":id, :tag", ":id, :price, :tag"],
  encoderKey: [":label", ":title", ":caption"],
  guard: ["true", "request != nil", "is_map(request)"],
  function: ["", "count", "total"],
  newService: ["", "extra", "more"],
};

const counter = (name) => `\n  @spec ${name}() :: integer()\n  @expose allow: :anyone\n  def ${name}, do: 0`;

// The types, the encoder's key and the guard lie in modules that a service only names, so no edit of them compiles it.
const sources = (parts) => ({
  limits: `defmodule Shop.Limits do
  @type value :: ${parts.argumentType}
end`,
  deep: `defmodule Shop.Deep do
  @type value :: ${parts.deepType}
end`,
  money: `defmodule Shop.Money do
  @type t :: ${parts.resultType}
end`,
  errors: `defmodule Shop.Errors do
  @type t :: ${parts.errors}
end`,
  keys: `defmodule Shop.Keys do
  def name, do: ${parts.encoderKey}
end`,
  tag: `defmodule Shop.Tag do
  defstruct [:name, :item]
  @type t :: %__MODULE__{name: String.t(), item: Shop.Item.t() | nil}

  defimpl Jason.Encoder do
    def encode(tag, protocol), do: StandIn.json(%{Shop.Keys.name() => tag.name, item: tag.item}, protocol)
  end
end`,
  item: `defmodule Shop.Item do
  @derive {Jason.Encoder, only: [${parts.derivedFields}]}
  defstruct [:id, :price, :tag]
  @type t :: %__MODULE__{id: integer(), price: Shop.Money.t(), tag: Shop.Tag.t()}
end`,
  row: `defmodule Shop.Row do
  @derive Jason.Encoder
  defstruct [:id${parts.structFields}]
end`,
  guard: `defmodule Shop.Guard do
  def allowed?(request), do: request && ${parts.guard}
end`,
  items: `defmodule Shop.Items do
  use Beamgate.Service, name: "items"

  @spec get(Shop.Limits.value()) :: {:ok, Shop.Tag.t()} | {:error, Shop.Errors.t()}
  @expose allow: {:callback, {Shop.Guard, :allowed?, []}}
  def get(value), do: {:error, value}

  @spec find([{:where, Shop.Deep.value()}]) :: [Shop.Item.t()]
  @expose allow: :anyone, fields: [:id, :price]
  def find(options), do: options
${parts.function && counter(parts.function)}
end`,
  rows: `defmodule Shop.Rows do
  use Beamgate.Service, name: "rows"

  @spec get() :: %{row: Shop.Row.t(), item: Shop.Item.t()}
  @expose allow: :anyone
  def get, do: %{}
end`,
  extra:
    parts.newService &&
    `defmodule Shop.Extra do
  use Beamgate.Service, name: "${parts.newService}"
${counter("get")}
end`,
});

// The package is a dependency only by its name. Its modules come from build/service.
const mixFile = (name, more) => `defmodule ${name}.MixProject do
  use Mix.Project
  def project, do: [app: :${name.toLowerCase()}, version: "1.0.0", ${more}]
end`;
const PROJECT = `consolidate_protocols: false, prune_code_paths: false, deps: [{:beamgate, path: "../package"}]`;

const parts = Object.fromEntries(Object.entries(PARTS).map(([part, values]) => [part, values[0]]));
let run, kept, clean;
let edits = 0;

// Mix tells an edit in the second of its last run only by the file's size, so each edit makes its file longer.
function writeSources(old = {}) {
  edits++;
  for (const [name, text] of Object.entries(sources(parts)).filter(([name, text]) => text !== old[name]))
    for (const folder of ["kept", "clean"])
      write(run.dir, `${folder}/lib/${name}.ex`, `${text}\n# ${"-".repeat(200 * edits)}\n`);
}

async function startNode(name) {
  write(run.dir, `${name}/mix.exs`, mixFile("Shop", PROJECT));
  const main = `Code.require_file("${ROOT}/tests/e2e/support/rebuilding.exs")
    Rebuilding.open("${name}"); TestNode.main()`;
  return run.beam(name, { main, flags: `+S 1 -pa ${ROOT}/build/service`, ms: 180000 });
}

async function stateAfter(node, step) {
  const file = `${run.dir}/${node.node}.txt`;
  await node.run(`:ok = Rebuilding.${step}(); :ok = Rebuilding.write_state("${file}")`, 180000);
  return fs.readFileSync(file, "utf8").split("\n");
}

before(async () => {
  run = await Run.start();
  write(run.dir, "package/mix.exs", mixFile("Beamgate", ""));
  writeSources();
  [kept, clean] = await Promise.all([startNode("kept"), startNode("clean")]);
  await kept.run(":ok = Rebuilding.compile()", 180000);
});
after(() => run?.stop());

const calls = async (mfa, count, work) =>
  Number(await kept.run(`Rebuilding.calls(${mfa}, ${count}, fn -> ${work} end)`));
const DECODES = "{Code.Typespec, :fetch_types, 1}";
const FORGET = "Rebuilding.forget()";

it("eight workers' pulls read a service's types once, and later pulls not at all", async () => {
  await kept.run(FORGET);
  const alone = await calls(DECODES, 1, "Shop.Items.get_config()");
  await kept.run(FORGET);
  assert.ok(alone > 0);
  assert.equal(await calls(DECODES, 8, "Shop.Items.get_config()"), alone);
  assert.equal(await calls(DECODES, 8, "Shop.Items.get_config()"), 0);
});

it("the checksum of the guards' code reads only the files of modules that are not loaded, once", async () => {
  await kept.run(`${FORGET}; :code.purge(Shop.Keys); true = :code.delete(Shop.Keys)`);
  assert.equal(await calls("{:beam_lib, :md5, 1}", 8, "Shop.Items.get_config()"), 2); // The other is the service's own.
});

it(`an incremental build and its kept answers equal a clean build and fresh ones (SEED=${SEED})`, async () => {
  const random = seeded(SEED);
  let last = await stateAfter(kept, "compile");
  for (let round = 0; round < ROUNDS; round++)
    for (const left = Object.keys(PARTS); left.length > 0; ) {
      const [part] = left.splice(random.below(left.length), 1);
      const [old, guardCode] = [sources(parts), await kept.run('Rebuilding.guard_code("items")')];
      parts[part] = random.pick(PARTS[part].filter((value) => value !== parts[part]));
      writeSources(old);
      const [actual, expected] = await Promise.all([stateAfter(kept, "compile"), stateAfter(clean, "compile_clean")]);
      const edit = `${part} = ${parts[part]}`;
      assert.deepEqual(actual, expected, `after ${edit}: ${actual.find((line) => !expected.includes(line))}`);
      const answers = (lines) => lines.filter((line) => !line.startsWith("built"));
      if (part === "guard") assert.notEqual(await kept.run('Rebuilding.guard_code("items")'), guardCode);
      else assert.notDeepEqual(answers(actual), answers(last), `${edit} has changed no answer`);
      last = actual;
    }
});
