// Follows docs/growing-api.md with Phoenix's generators, PostgreSQL and Chromium, and then compares generated modules
// with JSON controllers. Each case needs the earlier ones. The application stays, so CASE="in a browser" repeats one.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, eventually, freePort } = require("../harness");
const { launchBrowser } = require("../support/browser");
const { addEditedContexts } = require("../support/edited_contexts");
const { GuideApp, STEP_MS, command, skipReason } = require("../support/guide_app");
const { block, read, write } = require("../support/manual");
const { allPassed } = require("../support/mix_project");

const PAGE = "growing-api.md";
const POST = "lib/shop/blog/post.ex";
const POST_API = "lib/shop_web/api/post_api.ex";
const PASSWORD = "a rather long password";
const WAIT_MS = 120000;
const SEEDS = `Shop.Repo.query!("TRUNCATE users RESTART IDENTITY CASCADE")
Shop.Repo.insert!(%Shop.Accounts.User{email: "ada@example.com", hashed_password: Bcrypt.hash_pwd_salt("${PASSWORD}")})
Shop.Repo.query!("""
INSERT INTO posts (title, user_id, inserted_at, updated_at)
SELECT 'Post ' || n, 1, now(), now() FROM generate_series(1, 20000) n
""")`;
const MOVE_TEST = `  test "a comment moves", %{ada: ada, id: id} do
    bob = user_scope_fixture()
    [%{id: adas}, %{id: bobs}] = [post_fixture(ada), post_fixture(bob)]
    assert {:ok, %{"post_id" => ^adas}} = call("comments", "move", %{id: id, post_id: adas}, as(ada))

    for user <- [ada, bob],
        do: assert({:error, %{code: "not_found"}} = call("comments", "move", %{id: id, post_id: bobs}, as(user)))
  end
`;
let run, app;

const code = (text) => block(PAGE, "elixir", text);
const inline = (start) => new RegExp(`\`(${start}.*?)\``).exec(read(PAGE))[1];
const step = (text, flags = "") => app.succeeds(`${command(text, PAGE)} ${flags}`);
const append = (file, text) => app.edit(file, /end\n$/, () => `\n${text}end\n`);
const replaceFunction = (file, name) =>
  app.edit(file, new RegExp(`@spec ${name}\\([^]*?\n\n`), () => `${code(`@spec ${name}(`)}\n`);
const newest = (count) => Array.from({ length: count }, (_, i) => `Post ${20000 - i}`);

function shows(page, list, texts) {
  const isShown = async () => `${await page.locator(`#post ${list} li`).allTextContents()}` === `${texts}`;
  return eventually(isShown, `${texts.length} rows from ${texts[0]}`, WAIT_MS);
}

// Starts the application, and returns two tabs of a user with 20,000 posts.
async function openTabs(t) {
  await app.succeeds(`mix run ${write(run.dir, "seeds.exs", SEEDS)}`);
  const port = await freePort();
  const dev = app.start(`mix phx.server --admin-port ${await freePort()}`, { PORT: port });
  t.after(() => dev.kill("SIGTERM", WAIT_MS));
  await dev.waitLine(/ready for pages/, STEP_MS);
  await eventually(() => fs.existsSync(`${app.dir}/assets/js/beamgate.ts`), "the types", WAIT_MS);
  await app.bundle();

  const browser = await launchBrowser();
  t.after(() => browser.close());
  const context = await browser.newContext({ baseURL: `http://localhost:${port}` });
  context.setDefaultTimeout(WAIT_MS);
  const tabs = [await context.newPage(), await context.newPage()];
  await tabs[0].goto("/");
  await tabs[0].evaluate(`fetch("/users/log-in", { method: "POST", body: new URLSearchParams({
    _csrf_token: document.querySelector("meta[name=csrf-token]").content,
    "user[email]": "ada@example.com", "user[password]": "${PASSWORD}" }) })`);
  for (const tab of tabs) await tab.goto("/");
  return tabs;
}

describe("the guide to a growing API", { skip: skipReason() }, () => {
  before(async () => {
    run = await Run.start();
    app = new GuideApp(run);
  });
  after(() => run?.stop());

  it("begins with the first guide's application", async () => {
    await app.generate();
    app.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n      $&`);
    const printed = await app.succeeds(command("gen.api"));
    assert.match(printed, /signed in may call list, get, create, update, delete\.[^]*list returns all rows/);
    assert.doesNotMatch(printed, /get returns only/);
    await app.succeeds("MIX_ENV=test mix ecto.drop");
  });

  it("F-7303: step 1 is told of the parent, and gets the guide's code for it", async () => {
    await step("phx.gen.context", "--merge-with-existing-context");
    await step("ecto.migrate");
    const printed = await step("gen.api Blog.Comment");
    assert.doesNotMatch(printed, /Nobody may call/);
    const [create] = /^ +def create_comment[^]*?\n {6}end/m.exec(printed);
    const words = (text) => text.replace("Shop.Blog.", "").replace(/\s+/g, "");
    assert.ok(words(code("def create_comment")).startsWith(words(create)), printed);
    append("lib/shop/blog.ex", code("def create_comment"));
    replaceFunction("lib/shop_web/api/comment_api.ex", "create");
    app.edit("test/shop_web/api/comment_api_test.exs", /test "the owner creates[^]*?\n {2}end\n/, code("test "));
  });

  it("step 1 moves only the user's own comment, and only to the user's own post", async () => {
    append("lib/shop/blog.ex", code("def move_comment"));
    append("lib/shop_web/api/comment_api.ex", code("@spec move("));
    app.edit("test/shop_web/api/comment_api_test.exs", "  defp as(", `${MOVE_TEST}\n$&`);
    assert.match(await app.succeeds("mix test test/shop_web/api/comment_api_test.exs"), allPassed(4));
  });

  it("F-7305: steps 2 to 4 add a limit, a column and an embed, and the generated tests still pass", async () => {
    append("lib/shop/blog.ex", code("def latest_posts"));
    replaceFunction(POST_API, "list");
    const [migration] = /priv\S+\.exs/.exec(await step("ecto.gen.migration"));
    app.edit(migration, "def change do\n", `$&${code("alter table")}`);
    app.edit(POST, "field :user_id", `${inline("field :due_on")}\n$&`);
    app.edit(POST, "[:title]", "[:title, :due_on]");
    await step("ecto.migrate");
    const printed = await step("gen.api Blog.Post");
    assert.ok(printed.includes(block(PAGE, "text").trim()), printed);

    app.edit(POST, "field :user_id", `${code("embeds_one")}$&`);
    app.edit(POST, "|> validate_required", (next) => code("cast_embed") + next);
    app.edit(POST_API, /@fields \[[^}]*\}\n/, code("@type attrs"));
    append(POST_API, block("expose.md", "elixir", "def rename").split("defp")[0]);
    assert.doesNotMatch(await app.succeeds("mix compile --warnings-as-errors"), /note:/);
    assert.match(await app.succeeds("mix test test/shop_web/api test/shop/blog_test.exs"), allPassed("\\d+"));
  });

  it("step 5 writes a form that, in a browser, edits and comments on one of 20,000 posts", async (t) => {
    write(app.dir, "lib/shop_web/controllers/page_html/home.html.heex", block(PAGE, "heex"));
    app.edit("assets/js/app.js", /$/, 'import "./posts";\n');
    const script = [block(PAGE, "ts"), block(PAGE, "ts", "function save"), "Object.assign(window, { api, save });"];
    write(app.dir, "assets/js/posts.ts", script.join("\n"));
    const [tab, other] = await openTabs(t);
    await shows(other, "ul", newest(50));
    await other.click("[name=more]");
    await shows(other, "ul", newest(100));

    const values = { title: "Edited", due_on: "2030-02-01", url: "https://example.com/" };
    await tab.click("text=Post 20000");
    for (const [name, value] of Object.entries(values)) await tab.fill(`#post [name=${name}]`, value);
    await tab.click("#post button");
    await shows(other, "ul", ["Edited", ...newest(100).slice(1)]);
    await other.click("text=Edited");
    for (const [name, value] of Object.entries(values)) assert.equal(await other.inputValue(`[name=${name}]`), value);

    await tab.fill("[name=body]", "<b>First</b>");
    await tab.click("[name=send]");
    await shows(other, "ol", ["<b>First</b>"]);
    await other.click("text=Post 19999");
    await shows(other, "ol", []);

    const older = await tab.evaluate(/`(api.call\("posts\/list".*?)`/.exec(read(PAGE))[1]);
    assert.deepEqual(older.map(({ title }) => title), newest(550).slice(500));
    const edited = JSON.stringify({ ...older[0], title: "Picked" });
    const failure = (call) => tab.evaluate(`api.call(${call}).catch((error) => error.message)`);
    assert.match(await failure(`"posts/update", { id: 19500, attrs: ${edited} }`), /contains rejected keys/);
    assert.equal((await tab.evaluate(`save(${edited})`)).title, "Picked");
    assert.equal((await tab.evaluate('api.call("posts/rename", { id: 1, attrs: { title: "New" } })')).title, "New");
    assert.match(await failure('"posts/delete", { id: 20000 }'), /Internal Server Error/);
  });

  it("step 6 refuses the save of an old form, and keeps the newer title", async (t) => {
    const [migration] = /priv\S+\.exs/.exec(await app.succeeds("mix ecto.gen.migration add_lock_to_posts"));
    app.edit(migration, "def change do\n", `$&alter table(:posts) do\n${code("add :lock_version")}end\n`);
    await step("ecto.migrate");
    app.edit(POST, "field :user_id", `${inline("field :lock_version")}\n$&`);
    app.edit(POST, "|> validate_required", (next) => code("optimistic_lock") + next);
    app.edit(POST_API, "@fields [:id,", "$& :lock_version,");
    app.edit(POST_API, "@type attrs :: %{", `$&${inline("optional\\(:lock_version")},`);
    const script = `\n${block(PAGE, "ts", "saveUnlessChanged")}Object.assign(window, { saveUnlessChanged });\n`;
    app.edit("assets/js/posts.ts", /$/, script);
    await app.succeeds("mix beamgate.types");

    const [tab] = await openTabs(t);
    const current = () => tab.evaluate('api.call("posts/get", { id: 1 })');
    const save = (post, title) => tab.evaluate(`saveUnlessChanged(${JSON.stringify({ ...post, title })})`);
    const old = await current();
    assert.equal(await save(old, "First"), "Saved");
    assert.match(await save(old, "Second"), /Somebody else/);
    assert.equal((await current()).title, "First");
    assert.equal(await save(await current(), "Third"), "Saved");
  });

  it("F-7302, F-7303: edited contexts are closed, a required parent is loaded, and their tests pass", async () => {
    const printed = await addEditedContexts(app);
    const closed = [...printed.matchAll(/Nobody may call ([\w, ]+) yet.*? but Shop.Catalog.(\w+)/g)];
    assert.deepEqual(closed.map(([, actions, name]) => `${actions}: ${name}`), [
      "create: create_dropper", "update: update_dropper", "create: create_adder", "update: update_adder",
      "create, update: with_name",
    ]);
    assert.doesNotMatch(printed, /sets no parent|only a guest/);
    const tested = await app.succeeds("mix test test/shop_web/api");
    assert.match(tested, allPassed(25));
    assert.doesNotMatch(tested, /_api(_test)?\.exs?:/, "a generated file has a warning");
  });

  it("F-7300: with only allow: changed, each module stores the rows that its controller stores", async () => {
    for (const name of ["dropper", "adder", "reader"])
      app.edit(`lib/shop_web/api/${name}_api.ex`, /allow: :nobody/g, "allow: :any_authenticated");
    fs.cpSync(`${ROOT}/tests/data/edited_contexts`, `${app.dir}/test`, { recursive: true });
    assert.match(await app.succeeds("mix test test/controllers_test.exs"), allPassed(4));
  });
});
