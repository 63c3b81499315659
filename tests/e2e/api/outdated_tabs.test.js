// A tab that is older than a deploy can tell so by `onOutdated`, and no mistake of its user looks like that (F-5830).
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { runInThisContext } = require("node:vm");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, Run, atLast, eventually } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { block, write } = require("../support/manual");
const { clientSource, compileClient } = require("../support/till");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, reconnect_max_ms: 200}
listen: {address: 127.0.0.1, port: @PORT@}
services: [{service: tickets, nodes: [tickets@127.0.0.1], module: Tickets, function: get_config}]
sockets: [{path: /socket, auth: [{type: param, param: user_id}], channels: [{topic: api, functions: ["tickets/*"]}]}]
http_api: {path: /api}
`;
// The second release renames the argument of `search`, and gives `create` a new required one.
const sourceOf = (release) => `defmodule Tickets.Scope do
  defstruct [:org]
  def for_caller(_caller, %{org: org}), do: if(org == "acme", do: %__MODULE__{org: org}, else: {:error, :not_found})
end

defmodule Tickets do
  use Beamgate.Service, name: "tickets", scope: {Tickets.Scope, :for_caller}, scope_args: [org: String.t()],
    timeout: 60_000

  def subscribe, do: :ok

  @spec search(String.t() | nil) :: String.t()
  @expose allow: :any_authenticated, live: {Tickets, :subscribe}
  def search(${release === 1 ? "filter" : "query"}), do: "release ${release}"

  @spec create(String.t()${release === 1 ? "" : ", String.t()"}) :: :created
  @expose allow: :any_authenticated
  def create(title${release === 1 ? "" : ", category"}), do: :created

  @spec save(%{
          required(:title) => String.t(),
          optional(:lines) => [%{count: 1..9}],
          optional(:votes) => %{optional(Ecto.UUID.t()) => %{count: 1..9}}
        }) :: {:error, :not_found}
  @expose allow: :any_authenticated
  def save(attrs), do: {:error, :not_found}

  @spec count(1..9) :: Enumerable.t(1..9)
  @expose allow: :any_authenticated
  def count(n), do: 1..n
end`;
const UUID = "3f2b8c1e-7a4d-4e5f-9b6a-0c1d2e3f4a5b";
const CLIENT = compileClient(clientSource());
const org = "acme";
let run, node, gateway;

async function deploy(release) {
  const folder = `${run.dir}/release${release}`;
  const source = write(folder, "tickets.ex", sourceOf(release));
  const { env } = run;
  await promisify(execFile)("elixirc", ["-pa", `${ROOT}/build/service`, "-o", folder, source], { env });
  await node?.kill();
  node = await run.beam("tickets", { flags: `-pa ${ROOT}/build/service ${folder}` });
}

// Returns a client by each way, whose `alarms` has the errors of onOutdated.
function connect(t) {
  const { createClient, createHttpClient } = runInThisContext(CLIENT);
  const url = `127.0.0.1:${gateway.port}`;
  const socket = new Socket(`ws://${url}/socket`, { transport: WebSocket, params: { user_id: "ada" } });
  const channel = socket.channel("api");
  socket.connect();
  channel.join();
  t.after(() => {
    channel.leave(1);
    socket.disconnect();
  });
  const asAda = (target, options) => fetch(`${target}?user_id=ada`, options);
  return [
    (onOutdated) => createClient(channel, { onOutdated }),
    (onOutdated) => createHttpClient(`http://${url}/api`, { onOutdated, fetch: asAda }),
  ].map((create) => {
    const alarms = [];
    return { ...create((error) => alarms.push(error)), alarms };
  });
}

const awaitRelease = (api, release) =>
  eventually(async () => (await api.attempt("tickets/search", { org })).data === `release ${release}`, "the release");

before(async () => {
  run = await Run.start();
  await deploy(1);
  gateway = await run.gateway(SETTINGS);
});
after(() => run?.stop());

it("runs for each call that the types would forbid (E-3205, E-2085)", async (t) => {
  for (const api of connect(t)) {
    await awaitRelease(api, 1);
    const call = (name, args) => () => api.call(name, { org, ...args });
    for (const start of [
      call("tickets/gone"),
      call("tickets/create@9.0.0", { title: "a" }),
      call("unlisted/create"),
      call("tickets/create", { title: "a", urgent: true }),
      call("tickets/create"),
      call("tickets/save", { attrs: {} }),
      call("tickets/save", { attrs: { title: "a", urgent: true } }),
      call("tickets/save", { attrs: { title: "a", lines: [{ count: 1 }, {}] } }),
      call("tickets/save", { attrs: { title: "a", lines: [{ count: 1, price: 1 }] } }),
      () => api.chunks("tickets/count", { org, to: 1 }).next(),
      () => api.live("tickets/search", { org, text: "a" }).next(),
      () => api.live("tickets/gone", { org }).next(),
    ]) {
      const error = await start().catch((thrown) => thrown);
      assert.deepEqual(api.alarms.splice(0), [error], error?.message);
    }
  }
});

it("does not run for a user's wrong input, or for a missing record or team", async (t) => {
  for (const api of connect(t)) {
    await awaitRelease(api, 1);
    for (const [name, args, code = "invalid_argument"] of [
      ["create", { title: null }],
      ["create", { title: undefined }],
      ["create", { title: 1 }],
      ["create", { title: "a".repeat(3001) }],
      ["create", { title: "a", org: "beta" }, "not_found"],
      ["save", { attrs: { title: "a" } }, "not_found"],
      ["save", { attrs: { title: undefined } }],
      ["save", { attrs: { title: "a", lines: [{ count: NaN }, { count: 10 }] } }],
      ["save", { attrs: { title: "a", votes: { mistyped: { count: 1 } } } }],
      ["save", { attrs: { title: "a", votes: { [UUID]: { count: null } } } }],
    ]) {
      const { error } = await api.attempt(`tickets/${name}`, { org, ...args });
      assert.deepEqual([error.code, api.alarms], [code, []], error.message);
    }
  }
});

it("does not run while the node is down", async (t) => {
  const clients = connect(t);
  await awaitRelease(clients[0], 1);
  await node.kill();
  const attempts = clients.map((api) => api.attempt("tickets/create", { org, title: "a" }));
  for (const { error } of await Promise.all(attempts)) assert.equal(error.code, "unavailable");
  await deploy(1);
  for (const api of clients) {
    await awaitRelease(api, 1);
    assert.deepEqual(api.alarms, []);
  }
});

// Returns a tab with the guide's banner and a form, and its client as `api`.
async function openTab(browser) {
  const page = await browser.newPage();
  page.setDefaultTimeout(atLast(60000));
  await page.goto(`http://127.0.0.1:${gateway.port}/health`);
  const html = `${block("growing-api.md", "heex", "outdated")}<input><output></output>`;
  await page.evaluate(`document.body.innerHTML = ${JSON.stringify(html)}`);
  await page.addScriptTag({ path: `${ROOT}/node_modules/phoenix/priv/static/phoenix.js` });
  await page.evaluate(`{
    const socket = new Phoenix.Socket("/socket", { params: { user_id: "ada" } });
    const channel = socket.channel("api");
    socket.connect();
    channel.join();
    window.api = ${CLIENT}.createClient(channel, { ${block("growing-api.md", "ts", "onOutdated")} });
  }`);
  return page;
}

it("shows the guide's banner in Chromium after a renamed argument, and a new required one", needsBrowser, async (t) => {
  const [api] = connect(t);
  await awaitRelease(api, 1);
  const browser = await launchBrowser();
  t.after(() => browser.close());
  const [list, form] = [await openTab(browser), await openTab(browser)];
  await list.evaluate(`void (async () => {
    for await (const text of api.live("tickets/search", { org: "acme", filter: "open" }))
      document.querySelector("output").value = text;
  })().catch((error) => (document.querySelector("output").value = error.message))`);
  assert.equal(await list.textContent("output:not(:empty)"), "release 1");
  const submit = () =>
    form.evaluate(`api.attempt("tickets/create", { org: "acme", title: document.querySelector("input").value })
      .then(({ data, error }) => data ?? error.code)`);
  await form.fill("input", "half a thought");
  assert.equal(await submit(), "created");
  assert.ok((await list.isHidden("#outdated")) && (await form.isHidden("#outdated")));

  await deploy(2);
  await list.waitForSelector("#outdated");
  await awaitRelease(api, 2);
  assert.ok(await form.isHidden("#outdated"));
  assert.equal(await submit(), "invalid_argument");
  assert.ok(await form.isVisible("#outdated"));
  assert.equal(await form.inputValue("input"), "half a thought");
  await Promise.all([form.waitForEvent("load"), form.click("#outdated a")]);
});
