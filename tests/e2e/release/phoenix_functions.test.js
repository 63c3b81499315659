// The section on Phoenix in docs/functions.md, with the real Phoenix and its code reloader.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Run, eventually, freePort, httpGet } = require("../harness");
const { edit } = require("../support/generator_steps");
const { phoenixToken, post } = require("../support/http_client");
const { block, fill, output, read, start, write } = require("../support/manual");
const { dependency } = require("../support/mix_project");

const SECRET_KEY_BASE = "s".repeat(64);
const USERS = block("functions.md", "elixir", "MyApp.Users");
const WEB = `defmodule MyApp do
  use Application
  def start(_, _), do: Supervisor.start_link([MyApp.Endpoint], strategy: :one_for_one)
end

defmodule MyApp.Endpoint do
  use Phoenix.Endpoint, otp_app: :my_app
  if code_reloading?, do: plug(Phoenix.CodeReloader)
  plug :page
  def page(conn, _), do: Plug.Conn.send_resp(conn, 200, "#{elem(MyApp.Users.get(1), 1).name} at #{url()}")
end`;

const skip = !process.env.PHOENIX_APP && "needs the real Phoenix: make phoenix";

describe("functions beside a Phoenix application's pages", { skip }, () => {
  let run, cwd, env, port;

  const page = async () => (await httpGet(port, "/api/own").catch(() => ({}))).body;
  const name = async (query, headers) => (await post({ port }, `/rpc/users/get${query}`, { id: 1 }, headers)).json.name;

  before(async () => {
    run = await Run.start();
    [cwd, port] = [path.join(run.dir, "my_app"), await freePort()];
    env = { ERL_LIBS: `${process.env.MIX_BUILD_PATH}/lib`, MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };
    const releases = /releases: .*/.exec(block("install.md", "elixir", "Beamgate.Release"))[0];
    const project = `app: :my_app, version: "0.1.0", prune_code_paths: false, listeners: [Phoenix.CodeReloader],
      deps: [${dependency(cwd)}], ${fill(releases, { myapp: "my_app", "steps:": "include_erts: false, steps:" })}`;
    const application = "mod: {MyApp, []}, extra_applications: [:phoenix, :bandit, :jason]";
    const functions = `def project, do: [${project}]\ndef application, do: [${application}]`;
    write(cwd, "mix.exs", `defmodule MyApp.MixProject do\nuse Mix.Project\n${functions}\nend`);
    const endpoint = `adapter: Bandit.PhoenixAdapter, url: [host: "localhost"], secret_key_base: "${SECRET_KEY_BASE}",
      http: [ip: {127, 0, 0, 1}, port: ${port}], code_reloader: config_env() == :dev, server: config_env() == :prod`;
    write(cwd, "config/config.exs", `import Config\nconfig :my_app, MyApp.Endpoint, ${endpoint}`);
    write(cwd, "lib/web.ex", WEB);
    write(cwd, "lib/users.ex", USERS);
  });
  after(() => run?.stop());

  it("F-206: share the endpoint's port, and an edit takes effect without a page", async (t) => {
    const line = `mix beamgate.dev --admin-port ${await freePort()}`;
    const dev = start(run, line, { cwd, env: { ...env, MIX_ENV: "dev" } });
    t.after(() => dev.kill("SIGTERM"));
    await dev.waitLine(/ready for pages/, 600000);
    assert.equal(await page(), `Ada at http://localhost:${port}`);
    assert.equal(await name("?user_id=42", { authorization: null }), "Ada");
    write(cwd, "lib/users.ex", fill(USERS, { Ada: "Grace" }));
    assert.equal(await name("?user_id=42", { authorization: null }), "Grace");
    assert.match(await page(), /^Grace/);
  });

  it("run in one container", async () => {
    write(cwd, "lib/users.ex", USERS);
    write(cwd, "beamgate.yml", block("functions.md", "yaml", "BEAMGATE_NODE"));
    edit(cwd, "mix.exs", "deps:", `${/`(beamgate: .*?)`/.exec(read("functions.md"))[1]}, deps:`);
    await output(start(run, "mix release", { cwd, env: { ...env, MIX_ENV: "prod" } }), 600000);
    const release = `${cwd}/_build/prod/rel/my_app`;
    const paths = { "/app/": `${release}/`, "bin/server": "bin/my_app start" };
    const line = fill(/\/app\/bin\/beamgate run.*/.exec(read("functions.md"))[0], paths);
    start(run, line, { cwd, env: { SECRET_KEY_BASE, PORT: port } });
    await eventually(async () => (await page())?.startsWith("Ada"), "the page", 120000);
    const authorization = `Bearer ${phoenixToken(SECRET_KEY_BASE, "user socket")}`;
    await eventually(async () => (await name("", { authorization })) === "Ada", "the function");
  });
});
