// Gives the guide's application resources from phx.gen.json, whose contexts are edited as teams edit them.
"use strict";
const { write } = require("./manual");

const FIELDS = `name kind:enum:question:answer due_on:date sent_at:utc_datetime price:decimal weight:float
  verified:boolean tags:array:string extra:map`;
const ROUTES = `scope "/api", ShopWeb do
    pipe_through [:api, :fetch_session, :fetch_current_scope_for_user]`;

// What the context passes to each schema's changeset.
const ATTRS = {
  Plain: "attrs",
  Dropper: 'Map.drop(attrs, ["verified"])',
  Adder: 'Map.put(attrs, "verified", false)',
  Reader: "with_name(attrs)",
};
const WITH_NAME = `
  defp with_name(attrs) do
    texts = for key <- ["due_on", "price"], do: String.trim(attrs[key] || "")
    name = Enum.join([attrs["kind"] == "answer" | texts] ++ [attrs["extra"]["size"]["unit"]], " ")
    if attrs["kind"], do: Map.put(attrs, "name", name), else: attrs
  end
end
`;

// Runs tasks in one VM. Phoenix numbers a migration by the second, so they must not follow each other sooner.
function runTasks(app, lines) {
  const tasks = lines.map((line) => line.replace(/(\S+) ([^]*)/, 'Mix.Task.rerun("$1", ~w($2))'));
  const script = write(app.run.dir, "tasks.exs", tasks.join("\nProcess.sleep(1000)\n"));
  return app.succeeds(`mix run --no-start ${script}`);
}

// Returns what beamgate's generator has printed. A Part has a UUID, and its changeset requires a Box. A Screw belongs
// to a Part, which only its table requires.
async function addEditedContexts(app) {
  const plural = (name) => `${name.toLowerCase()}s`;
  const names = Object.keys(ATTRS);
  const created = await runTasks(app, [
    ...names.map((name) => `phx.gen.json Catalog ${name} ${plural(name)} ${FIELDS} --merge-with-existing-context`),
    "phx.gen.context Stock Box boxes name --binary-id",
    "phx.gen.context Parts Part parts name box_id:references:boxes --binary-id",
    "phx.gen.context Screws Screw screws name part_id:references:parts --binary-id",
  ]);
  for (const [name, attrs] of Object.entries(ATTRS)) {
    app.edit("lib/shop/catalog.ex", new RegExp(`(?<=${name}.changeset\\()attrs`, "g"), attrs);
    app.edit(`lib/shop/catalog/${name.toLowerCase()}.ex`, /validate_required\([^)]*\)/, "validate_required([:name])");
  }
  app.edit("lib/shop/catalog.ex", /end\n$/, WITH_NAME);
  app.edit("lib/shop/parts/part.ex", /\[:name\]/g, "[:name, :box_id]");
  app.edit("lib/shop/screws/screw.ex", "[:name]", "[:name, :part_id]");
  app.edit("lib/shop/screws/screw.ex", /field :part_id.*/, "belongs_to :part, Shop.Parts.Part");
  app.edit(/priv\S+create_screws.exs/.exec(created)[0], /references\(:parts.*/, "$&, null: false");
  const resources = names.map((name) => `resources "/${plural(name)}", ${name}Controller, except: [:new, :edit]\n`);
  app.edit("lib/shop_web/router.ex", /end\n$/, `${ROUTES}\n${resources.join("")}end\nend\n`);
  // As a context that adds a string key demands, the fixtures pass a form's parameters.
  const fixtures = "test/support/fixtures/catalog_fixtures.ex";
  app.edit(fixtures, /\(scope, attrs\)/g, "(scope, Jason.decode!(Jason.encode!(attrs)))");
  // The controllers only ask for a login, so --open leaves closed just what the contexts' edits close.
  const withPages = names.map((name) => `Catalog.${name} --open list,get,create,update,delete`);
  const schemas = [...withPages, "Parts.Part", "Screws.Screw"];
  return runTasks(app, schemas.map((schema) => `beamgate.gen.api ${schema}`));
}

module.exports = { addEditedContexts };
