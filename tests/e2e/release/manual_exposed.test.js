// Runs the examples with `@expose` of the manual's topic pages in a Mix project, and calls them.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { Run } = require("../harness");
const { bearer, jwt, post } = require("../support/http_client");
const { block, fill, read, start, write } = require("../support/manual");
const { JSON_STAND_IN, dependency, precompile } = require("../support/mix_project");

const EXAMPLES = [
  ["services.md", "report"], ["expose.md", "whoami"], ["openapi.md", "get_user"], ["expose.md", "order"],
  ["http.md", "words"], ["mcp.md", "cancel"], ["expose.md", "plan"],
];
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /socket
    auth:
      - {type: jwt, algorithm: HS256, secret: ${"s".repeat(32)}, roles_path: scope}
      - {type: param, param: user_id}
    channels: [{topic: "api:*", functions: ["*/*"]}, {topic: "news:*", broadcasts: true, functions: ["*/*"]}]
  - path: /remote
    auth: [{type: remote, module: MyApp.Auth, function: connect, nodes: [app@127.0.0.1]}]
    channels: [{topic: "api:*", functions: ["*/*"]}]
services:
  - {service: shop, nodes: [app@127.0.0.1], module: Shop, function: get_config}
  - {service: chat, nodes: [app@127.0.0.1], module: MyApp.Chat, function: get_config}
http_api: {path: /api, socket: /socket}
mcp: {path: /mcp, socket: /socket, functions: ["shop/*"]}
${block("expose.md", "yaml", "claims")}`;

let run, gateway;
const call = (name, args, claims) => post(gateway, `/api/${name}`, args, bearer(jwt("ada", claims)));

before(async () => {
  run = await Run.start();
  const dir = path.join(run.dir, "shop");
  const functions = EXAMPLES.map(([page, name]) => block(page, "elixir", `def ${name}(`)).join("\n");
  const callback = /`allow: (.*may_delete.*?)`/.exec(read("expose.md"))[1];
  const deletion = fill(block("functions.md", "elixir", "def delete"), { '{:role, ["admin"]}': callback });
  const query = "Repo.all(from p in Post, where: p.id > ^last_id, order_by: p.id, limit: 500)";
  const paged = fill(block("expose.md", "elixir", "def export_posts"), { [query]: "Post.page(last_id)" });
  write(dir, "lib/shop.ex", `defmodule Shop do\nuse Beamgate.Service, name: "shop"
  ${functions}${deletion}${paged}end\n`);
  write(dir, "lib/post.ex", `defmodule Post do
    defstruct [:id, title: "a", draft: "secret"]
    def page(last_id), do: for(id <- Enum.slice(1..1200, last_id, 500), do: %Post{id: id})
  end`);
  write(dir, "lib/chat.ex", fill(block("messages.md", "elixir", "@expose"), { "10.0.0.5": "127.0.0.1" }));
  write(dir, "lib/policy.ex", `defmodule MyApp.Policy do\n${block("expose.md", "elixir", "may_delete?")}end\n`);
  write(dir, "lib/auth.ex", `defmodule MyApp.Auth do\n${block("authentication.md", "elixir", "banned?")}end
  defmodule MyApp.Accounts do
    def get_user_by_api_token(token), do: token && %{id: 7, banned?: token == "banned"}
    def moderator?(user_id), do: user_id == "mo"
  end`);
  write(dir, "lib/json.ex", JSON_STAND_IN);
  write(dir, "mix.exs", `defmodule Shop.MixProject do
    use Mix.Project
    def project, do: [app: :shop, version: "0.1.0", deps: [${dependency(dir)}]]
  end`);
  await precompile(run, dir, "_build/dev");
  const options = { cwd: dir, env: { MIX_ENV: "dev", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined } };
  const app = start(run, "elixir --name app@127.0.0.1 -S mix run --no-halt -e 'IO.puts(:started)'", options);
  await app.waitLine(/^started/, 300000);
  gateway = await run.gateway(SETTINGS);
  for (const name of ["shop", "chat"]) await gateway.waitLine(new RegExp(`functions pulled.*${name}`));
});
after(() => run?.stop());

it("services.md and expose.md: the options of a FunConfig, and the caller", async () => {
  assert.equal((await call("shop/report", { shop_id: 7 }, { scope: "admin" })).json, "report of shop 7");
  assert.equal((await call("shop/report", { shop_id: 7 })).status, 403);
  const { json } = await call("shop/whoami", {}, { scope: "admin", tenant: "t", org: { id: 3 } });
  assert.deepEqual(json, { roles: ["admin"], tenant: "t", org: 3 });
});

it("expose.md: the callback lets only a moderator delete a spammer", async () => {
  assert.equal((await call("shop/delete", { id: 1 })).status, 200);
  assert.equal((await call("shop/delete", { id: 1, reason: "spam" })).status, 403);
  assert.equal((await call("shop/delete", { id: 1, reason: "spam" }, { scope: "moderator" })).status, 403);
  const byModerator = await post(gateway, "/api/shop/delete", { id: 1, reason: "spam" }, bearer(jwt("mo")));
  assert.equal(byModerator.status, 200);
});

it("authentication.md: the connect function admits a user, unless the user is banned", async () => {
  const open = (query) => Conn.open(gateway, `${query}&vsn=2.0.0`, { path: "/remote/websocket" });
  const conn = await (await open("token=good")).join();
  await conn.close();
  for (const query of ["token=banned", "other=1"]) await assert.rejects(open(query), /403/);
});

it("expose.md: maps have atom keys, and wrong values are refused", async () => {
  const order = (item) => call("shop/order", { shop: 1, items: [{ sku: "a", count: 2, ...item }] });
  assert.deepEqual((await order({})).json, { shop: 1, skus: ["a"] });
  assert.equal((await order({ count: 1.5 })).json.message, /^ {4}(invalid argument.*)/m.exec(read("expose.md"))[1]);
  for (const wrong of [{ count: "4" }, { colour: "red" }, { sku: null }])
    assert.equal((await order(wrong)).status, 400);
  assert.deepEqual((await call("shop/get_user", { id: "1" })).json, { id: "1", name: "Ada" });
  assert.equal((await call("shop/get_user", { id: "2" })).status, 404);
});

it("expose.md: a default tells an omitted argument from null", async () => {
  const plan = async (args) => (await call("shop/plan", args)).text;
  assert.equal(await plan({}), '"unchanged"');
  assert.equal(await plan({ due_on: null }), "null");
  assert.equal(await plan({ due_on: "2027-01-08" }), '"2027-01-08"');
});

it("expose.md: an export pages by key, and resumes", async () => {
  const posts = Array.from({ length: 1200 }, (_, n) => ({ id: n + 1, title: "a" }));
  async function exported(args) {
    const headers = { ...bearer(jwt("ada")), accept: "text/event-stream" };
    const { text } = await post(gateway, "/api/shop/export_posts", args, headers);
    return [...text.matchAll(/^event: next\ndata: (.*)$/gm)].map(([, json]) => JSON.parse(json));
  }
  assert.deepEqual(await exported({}), posts);
  assert.deepEqual(await exported({ after_id: 700 }), posts.slice(700));
});

it("http.md: each item is one event", async () => {
  const line = fill(block("http.md", "sh", "words"), { 4000: gateway.port });
  const { stdout } = await promisify(execFile)("sh", ["-c", line], { env: { ...run.env, no_proxy: "127.0.0.1" } });
  assert.equal(stdout, `${block("http.md", "sse")}\n`);
});

it("clients.md: a stream on a channel has init, the items and null", async () => {
  const conn = await (await Conn.open(gateway)).join();
  const request = { service: "shop", request_type: "words", request_id: "s", args: { text: "a b" } };
  conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
  const responses = [];
  while (responses.at(-1)?.has_more !== false) {
    const [, , , event, payload] = await conn.recvJson();
    if (event === "phoenix_gen_api") responses.push(payload);
  }
  assert.deepEqual(responses.map(({ result }) => result), ["init", "a", "b", null]);
  await conn.close();
});

it("mcp.md: a tool needs its scope", async () => {
  const ask = async (scope, method, params) =>
    (await post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method, params }, bearer(jwt("ada", { scope })))).json;
  const cancel = { name: "shop_cancel", arguments: { id: 7 } };
  const tool = async (scope) => (await ask(scope, "tools/list")).result.tools.find(({ name }) => name === cancel.name);
  assert.equal((await tool("shop:read shop:write")).description, "Cancels an order.");
  assert.equal(await tool("shop:read"), undefined);
  assert.deepEqual((await ask("shop:write", "tools/call", cancel)).result.structuredContent, { cancelled: 7 });
  assert.match(JSON.stringify(await ask("shop:read", "tools/call", cancel)), /Permission denied/);
});

it("messages.md: a function broadcasts in its caller's name", async () => {
  const conn = await (await Conn.open(gateway)).join("news:1");
  assert.equal((await call("chat/say", { room: "1", text: "hi" })).json, "said");
  assert.deepEqual((await conn.recvJson()).slice(2), ["news:1", "said", { from: "ada", text: "hi" }]);
  await conn.close();
});
