// The generator and its one file in development, tests, types and a release, on the stand-in for Phoenix. The cases
// build on each other. phoenix_api runs the guide with the real generators.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const zlib = require("node:zlib");
const { BINARY, ROOT, Run, eventually, freePort, httpGet } = require("../harness");
const { edit, followSteps } = require("../support/generator_steps");
const { bearer, phoenixToken, post } = require("../support/http_client");
const { output, start, write } = require("../support/manual");
const { JSON_STAND_IN, allPassed, dependency, passedCount, precompile } = require("../support/mix_project");
const { QUICK } = require("../support/run_rig");
const { Tab } = require("../support/sessions");

const FILE = "config/beamgate.yml";
const TOKEN_SOCKET = `  - path: /token
    auth: [{type: phoenix_token, secret: "\${SECRET_KEY_BASE}", salt: salt}]
    origins: ["http://10.0.2.2:4000", "https://\${NO_SUCH_HOST}"]
    channels: [{topic: "api:*", functions: ["*/*"]}]
http_api: {path: /calls, socket: /token}
requests: {request_info: [roles]}
`;
const ALL_SERVICES = /- \{otp_app: shop, nodes: .*/;
const ONLY_BLOG = '- {service: blog, module: Shop.Blog, function: get_config, nodes: ["${BEAMGATE_NODE}"]}';
const tabs = [];
let run, cwd, env, dev, port, adminPort;

const mix = (line, MIX_ENV = "dev") => start(run, `mix ${line}`, { cwd, env: { ...env, MIX_ENV } });
const succeeds = (...args) => output(mix(...args), 600000);
const text = (name) => fs.readFileSync(path.join(cwd, name), "utf8");
const rpc = (target, args = {}) => post({ port }, `/rpc/${target}`, args, { authorization: null });

async function fails(...args) {
  const task = mix(...args);
  assert.equal((await task.exited).code, 1, task.log());
  return task.log();
}

async function startDev() {
  [port, adminPort] = [await freePort(), await freePort()];
  dev = mix(`beamgate.dev --port ${port} --admin-port ${adminPort}`);
  await dev.waitLine(/ready for pages/, 600000);
  await dev.waitLine(/msg="ready"/);
}

async function stopDev() {
  for (const tab of tabs.splice(0)) tab.conn.terminate();
  await dev.kill("SIGTERM");
}

async function open(socket, { host = "shop.localhost:4000", ...more } = {}, at = port) {
  tabs.push(await Tab.open({ port: at }, "websocket", { socket, host, origin: `http://${host}`, ...more }));
  return tabs.at(-1);
}

const openConsole = (more) => open("/beamgate_dev", { host: `127.0.0.1:${adminPort}`, ...more }, adminPort);

async function isShown(pattern) {
  await dev.waitLine(new RegExp(`reason=.*${pattern}`));
  assert.match((await httpGet(adminPort, "/failures.json")).body, new RegExp(pattern));
}

async function author(tab) {
  assert.equal(await tab.join(), "ok");
  const request = { service: "blog", request_type: "author", request_id: "9" };
  tab.conn.send(["1", "9", "api:lobby", "phoenix_gen_api", request]);
  const answer = await tab.next(({ payload }) => payload.request_id === "9");
  return answer.code ?? answer.result;
}

before(async () => {
  run = await Run.start();
  cwd = path.join(run.dir, "shop");
  fs.cpSync(path.join(ROOT, "tests/generated_app"), cwd, { recursive: true });
  dependency(cwd);
  write(cwd, "lib/json.ex", JSON_STAND_IN.slice(JSON_STAND_IN.indexOf("defmodule Jason")));
  // All environments share one build, which saves two compilations of the package.
  env = { ...QUICK, MIX_BUILD_PATH: `${cwd}/_build/all`, STAND_IN: `${ROOT}/tests/hosted/standin/load.exs` };
  await precompile(run, cwd, env.MIX_BUILD_PATH);
});
after(() => run?.stop());

describe("development without a file", () => {
  before(startDev);
  after(stopDev);

  it("F-241: leaves the application its socket, and its refusals", async () => {
    assert.equal(await (await open("/socket")).join("room:1"), "ok");
    await assert.rejects(open("/socket", { params: "&user_id=1&banned=1" }), /403/);
  });

  it("F-241: admits the console, whatever the application's socket asks for", async () => {
    assert.equal(await (await openConsole({ params: "&user_id=1&banned=1" })).join(), "ok");
  });

  it("F-243: shows the wrong fields of a form", async () => {
    assert.equal((await rpc("info/plan", { attrs: { due: "soon" } })).status, 400);
    await isShown("attrs.due.*expected date");
    assert.equal((await rpc("info/plan", { attrs: { due: "2026-03-01" } })).status, 400);
    await isShown("due.*is a holiday");
  });

  it("F-221: leaves a wrong argument to the wrapper, also after the hook that compiles", async () => {
    assert.deepEqual((await rpc("info/plan", { attrs: "" })).json.details, {
      attrs: ['invalid argument value for "attrs", expected object'],
    });
  });

  it("F-241: takes claimed roles, and admits a guest only to functions for anyone", async () => {
    assert.deepEqual((await rpc("info/who?user_id=7&roles=a,b")).json, { user_id: "7", roles: ["a", "b"] });
    assert.equal((await rpc("info/who")).json.user_id, null);
    assert.equal((await rpc("info/fail")).status, 401);
  });

  it("F-243: shows real reasons in the log and the console, while clients get production's answer", async (t) => {
    assert.equal((await rpc("info/fail?user_id=7")).json.message, "Internal Server Error");
    await isShown("The board is full.*lane");
    await isShown("term: %URI\\{\\.{3}\\}"); // F-5206
    const broken = write(cwd, "lib/broken.ex", "defmodule Broken do\n");
    t.after(() => fs.rmSync(broken));
    assert.equal((await rpc("info/who?user_id=7")).status, 500);
    await isShown("lib/broken.ex.*missing terminator");
  });

  it("F-206: names a compile error however often it is pulled, and answers the first call after the mend", async () => {
    const status = async () => (await rpc("info/who?user_id=7")).status;
    const pulls = async () =>
      Number(/^\w*pull_rounds_total (\d+)/m.exec((await httpGet(adminPort, "/metrics")).body)[1]);
    const sound = text("lib/shop/info.ex");
    assert.equal(await status(), 200); // This compiles, and the gateway has not pulled that build yet.
    write(cwd, "lib/shop/info.ex", `${sound}typo(`);
    const statuses = [await status()], pullsBefore = await pulls();
    await eventually(async () => (await pulls()) >= pullsBefore + 4, "four pulls");
    statuses.push(await status());
    write(cwd, "lib/shop/info.ex", sound);
    assert.deepEqual([...statuses, await status()], [500, 500, 200]);
  });
});

it("F-244: the generator writes a sound file without HTTP or MCP, and overwrites nothing", async () => {
  const printed = await succeeds("beamgate.gen.api Blog");
  const written = text(FILE);
  assert.deepEqual(written.match(/^\w+/gm), ["listen", "sockets", "functions", "services"]);
  assert.match(written, /^ {2}trusted_proxies: \[.+\]/m, "force_ssl would redirect for ever behind a router");
  const addedByRun = `node: {name: a@127.0.0.1, cookie_file: ${run.cookieFile}}
applications: [{nodes: [b@127.0.0.1], endpoint: ShopWeb.Endpoint}]
listen:
  port: 4000`;
  const whole = write(run.dir, "whole.yml", written.replace("listen:", addedByRun));
  execFileSync(BINARY, ["--check", whole], { env: { BEAMGATE_NODE: "b@127.0.0.1" } });

  followSteps(cwd, printed);
  const attributes = "@spec author(%Scope{}) :: String.t()\n@expose allow: :any_authenticated";
  edit(cwd, "lib/shop/blog.ex", "def author", `${attributes}\n$&`);
  edit(cwd, FILE, '{topic: "api:*"}', '{topic: "api:*", functions: ["*/*"]}');
  edit(cwd, FILE, /^functions:/m, () => `${TOKEN_SOCKET}functions:`);
  const edited = text(FILE);
  const further = await succeeds("beamgate.gen.api Accounts");
  assert.equal(further.match(/\* keeping/g).length, 3);
  assert.deepEqual(further.match(/(?<=^Add to )[^,]+/gm), ["lib/shop/accounts.ex"]);
  assert.equal(text(FILE), edited);
});

it("F-8100: development names the line of a mistake in the file", async (t) => {
  const sound = text(FILE);
  t.after(() => write(cwd, FILE, sound));
  edit(cwd, FILE, '{topic: "api:*"', '{in_ordre: true, topic: "api:*"');
  const line = text(FILE).split("\n").findIndex((line) => line.includes("in_ordre")) + 1;
  const log = await fails(`beamgate.dev --port ${await freePort()}`);
  assert.match(log, RegExp(`config/beamgate.yml:${line}: unknown key "in_ordre" in sockets\\[0\\]`));
  assert.doesNotMatch(log, /_build|SECRET_KEY_BASE|NO_SUCH_HOST/);
});

describe("F-240: development with the file of mix.exs", () => {
  before(startDev);
  after(stopDev);

  it("leaves the application its routes and its socket", async () => {
    for (const route of ["/rpc/info/who", "/mcp"]) assert.equal((await httpGet(port, route)).body, "a page");
    assert.equal(await (await open("/socket")).join("room:1"), "ok");
  });

  it("takes the user from the session alone, until a logout", async () => {
    const token = (await httpGet(port, "/log-in/2")).body;
    const session = { cookie: `session:user_token=${token}`, csrf: "csrf", params: "&user_id=1" };
    const tab = await open("/api_socket", session);
    assert.equal(await author(tab), "bob@example.com");
    assert.equal(await author(await open("/api_socket", { ...session, csrf: null })), "unauthenticated");
    await httpGet(port, `/log-out/${token}`);
    await tab.closed();
    assert.equal(await author(await open("/api_socket", session)), "unauthenticated");
  });

  it("F-5603: closes the sockets of a token that a new one replaces", async () => {
    const token = (await httpGet(port, "/log-in/2")).body;
    const tab = await open("/api_socket", { cookie: `session:user_token=${token}`, csrf: "csrf" });
    assert.equal(await author(tab), "bob@example.com");
    await httpGet(port, `/log-in/2/${token}`);
    await tab.closed();
  });

  it("F-242: gives the console's user a session", async () => {
    assert.equal(await author(await openConsole({ params: "&user_id=1" })), "ada@example.com");
    await assert.rejects(openConsole({ params: "&user_id=nobody" }), /403/);
    await dev.waitLine(/cannot log in the user "nobody": no such user/);
    await assert.rejects(openConsole({ params: "&user_id=1", origin: "https://other.test" }), /403/);
  });

  it("F-241: lets nobody claim a user on the clients' port, which a tunnel may publish", async () => {
    const claim = { socket: "/beamgate_dev", params: "&user_id=1", origin: "http://localhost" };
    for (const host of ["tunnel.test", `127.0.0.1:${adminPort}`])
      await assert.rejects(open(claim.socket, { ...claim, host }), /403/);
    assert.equal(JSON.parse((await httpGet(port, "/beamgate_dev/longpoll?vsn=2.0.0&user_id=1")).body).status, 403);
  });

  it("admits a page of any host to the application's socket on that host", async () => {
    assert.equal(await (await open("/api_socket", { host: "tunnel.test" })).join(), "ok");
    await assert.rejects(open("/api_socket", { origin: "https://other.test" }), /403/);
  });

  it("takes the endpoint's secret, and keeps the file's Origins", async () => {
    const headers = { ...bearer(phoenixToken("s".repeat(64), "salt")), origin: "http://10.0.2.2:4000" };
    assert.equal((await post({ port }, "/calls/info/who", {}, headers)).json.user_id, "u");
    assert.equal((await post({ port }, "/calls/info/who?user_id=1", {}, { authorization: null })).status, 401);
  });

  it("F-206: serves a new module without a restart, also one that began as a copy, until it is deleted", async () => {
    const headers = bearer(phoenixToken("s".repeat(64), "salt"));
    const status = async (service) => (await post({ port }, `/calls/${service}/who`, {}, headers)).status;
    const file = write(cwd, "lib/shop/news.ex", text("lib/shop/info.ex").replace("Shop.Info", "Shop.News"));
    assert.equal(await status("info"), 500);
    await dev.waitLine(/The service info has the modules Shop.Info, Shop.News/);
    edit(cwd, "lib/shop/news.ex", '"info"', '"headlines"');
    await eventually(async () => (await status("headlines")) === 200, "the new service");
    fs.rmSync(file);
    await eventually(async () => (await status("headlines")) === 404, "its end");
    assert.equal(await status("info"), 200);
  });
});

it("F-240: types and tests take the file, and serve only the services that it has", async () => {
  const all = text(FILE);
  edit(cwd, FILE, ALL_SERVICES, () => ONLY_BLOG);
  assert.match(await succeeds("do beamgate.types --output api.json + beamgate.gen.api Accounts"), ALL_SERVICES);
  assert.deepEqual(Object.keys(JSON.parse(text("api.json")).paths), ["/calls/blog/author"]);
  edit(cwd, FILE, "module: Shop.Blog", "module: Shop.Journal");
  assert.match(await fails("beamgate.types --output api.json"), /names Shop.Journal for the service blog.*Shop.Blog/);
  write(cwd, FILE, all);
  assert.match(await succeeds("test", "test"), allPassed(3));
});

it("F-245: a release packs the file and keeps the specs, and fails if a service would offer nothing", async () => {
  edit(cwd, "mix.exs", "copy/1]", "copy/1, :tar]");
  assert.doesNotMatch(text("mix.exs") + (await succeeds("release", "prod")), /strip_beams/);
  const packed = (name) => execFileSync("tar", ["xOf", "_build/all/shop-0.1.0.tar.gz", name], { cwd });
  assert.equal(`${packed("beamgate.yml")}`, text(FILE));
  const beam = packed("lib/shop-0.1.0/ebin/Elixir.Shop.Info.beam");
  assert.match((beam[0] === 0x1f ? zlib.gunzipSync(beam) : beam).toString("latin1"), /Dbgi/);

  write(cwd, "lib/user.ex", "defmodule User do\ndefstruct [:id]\n@type t :: %User{}\nend");
  edit(cwd, "lib/shop/info.ex", "Beamgate.Service.caller()", "User.t()");
  assert.match(await fails("release --overwrite", "prod"), /\(Mix\) Shop.Info would offer nothing: .*info.ex:\d/);
});

it("F-5600, F-5605, F-5607: one command for each schema writes formatted code that passes its tests", async () => {
  for (const name of ["config", "lib", "test"]) fs.rmSync(path.join(cwd, name), { recursive: true });
  for (const tree of ["generated_app", "data/generated_schemas"])
    fs.cpSync(path.join(ROOT, "tests", tree), cwd, { recursive: true });
  for (const name of ["test/blog_test.exs", "lib/shop/info.ex"]) fs.rmSync(path.join(cwd, name));
  write(cwd, "lib/json.ex", JSON_STAND_IN.slice(JSON_STAND_IN.indexOf("defmodule Jason")));
  edit(cwd, "config/config.exs", /$/, 'import_config "scopes.exs"\n');
  edit(cwd, "lib/shop/accounts.ex", "[:user]", "[:user, :organization]");
  edit(cwd, "mix.exs", "deps:", 'elixirc_paths: ["lib", "test/support"],\n      deps:');

  const notes = await succeeds("beamgate.gen.api Notes.Note");
  assert.doesNotMatch(notes, /^Add to/m);
  assert.match(notes, /photo is left out.*\n *pin is not sent.*redact.*\n *folder_id .*foreign key/);
  assert.match(await succeeds("beamgate.gen.api Notes.Label"), /Nothing is live.*\n.*Nobody may call yet/);
  assert.match(notes, /user_id is hidden because it identifies the owner/);
  assert.match(await succeeds("beamgate.gen.api Notes.Remark"), /Nobody may call update yet.*reads a key of attrs/);
  const remarkTest = text("test/shop_web/api/remark_api_test.exs");
  assert.match(remarkTest, /stored.note_id == record.note_id[^]*"not_found"}} =\s+call\("remarks", "create"/);
  assert.match(remarkTest, /"permission_denied"}} =\s+call\("remarks", "update"/);
  assert.doesNotMatch(notes, /only a guest/);
  assert.match(await succeeds("beamgate.gen.api Notes.Draft"), /Nobody may call yet/);
  assert.match(text("lib/shop_web/api/draft_api.ex"), /# .*every user's changes.*\n.*\n *def subscribe/);
  assert.match(await succeeds("beamgate.gen.api Notes.Board"), /Fill in .*organization_caller.ex[^]*only a guest/);
  const written = "mix.exs '{lib,test}/shop_web/{api,channels}/*' 'lib/shop/accounts/*' lib/shop_web/user_auth.ex";
  const again = `beamgate.gen.api Notes.Note + format --check-formatted ${written}`;
  assert.doesNotMatch(await succeeds(`do compile --warnings-as-errors + ${again}`), /creating|injecting|note:|lacks/);
  const tested = await succeeds("test", "test");
  assert.ok(passedCount(tested) >= 17, tested);
});

it("F-7308: a wrong --only is refused before anything is written", async () => {
  for (const only of ["list,show", "list,update", "''"])
    assert.match(await fails(`beamgate.gen.api Notes.Task --only ${only}`), /Expected --only .* need get/);
  assert.match(await fails("beamgate.gen.api Blog --only list"), /Expected a schema with --only/);
  assert.match(await fails("beamgate.gen.api Notes.Task --open show"), /Expected --open with some of/);
  assert.ok(!fs.existsSync(path.join(cwd, "lib/shop_web/api/task_api.ex")));
});

// Replaces the modules and tests of the earlier cases by those that these commands generate, and runs the tests.
async function generateAgain(commands, prepare) {
  for (const name of ["lib/shop_web/api", "test/shop_web", "test/notes_test.exs", "rel/beamgate.yml"])
    fs.rmSync(path.join(cwd, name), { recursive: true, force: true });
  let printed = "";
  for (const words of commands) printed += await succeeds(`beamgate.gen.api ${words}`);
  prepare?.();
  return { printed, tested: await succeeds("do compile --warnings-as-errors + test", "test") };
}

it("F-7306, F-7307, F-7308: a module opens no more than the application, and is tested with a stranger", async () => {
  const page = "def show(scope, id), do: Shop.Notes.get_note!(scope, id)";
  write(cwd, "lib/shop_web/note_controller.ex", `defmodule ShopWeb.NoteController do\n${page}\nend\n`);
  const unchecked = "send(self(), scope.user.id) && :ets.lookup_element(:sessions, id, 2)";
  edit(cwd, "lib/shop/notes.ex", "Store.get!(Remark, scope, id)", unchecked);

  const { printed, tested } = await generateAgain(["Notes.Note --open list,get", "Notes.Remark --only list,get"]);
  assert.equal(`${printed.match(/(?<=signed in may call )[^.]+/g)}`, "list, get,list, get");
  assert.match(text("test/shop_web/api/note_api_test.exs"), /nobody may call create or update or delete/);
  assert.match(text("test/shop_web/api/remark_api_test.exs"), /"not_found"}} =\s+call\("remarks", "get".*as\(bob\)/);
  assert.match(tested, allPassed(5));
});

it("F-7309: without :scopes, a call works once the module chooses who may call", async () => {
  edit(cwd, "config/config.exs", /config :shop, :scopes,\n.*\n/, "");
  edit(cwd, "config/config.exs", 'import_config "scopes.exs"', "");
  for (const name of ["caller.ex", "organization_caller.ex"]) fs.rmSync(path.join(cwd, "lib/shop/accounts", name));
  fs.rmSync(path.join(cwd, "lib/shop_web/channels"), { recursive: true });

  const { tested } = await generateAgain(["Notes.Note --only list"], () => {
    edit(cwd, "lib/shop_web/api/note_api.ex", ":nobody", ":any_authenticated");
    const answers = 'assert {:ok, []} = call("notes", "list", %{}, user: 1)';
    edit(cwd, "test/shop_web/api/note_api_test.exs", /assert [^]*?nil\)/, answers);
  });
  assert.match(tested, allPassed(1));
});
