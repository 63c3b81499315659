// What a team does after the guide, with Phoenix's generators: tests without the C libraries, browser tests, Mix in
// production, and the removal. The commands are those of testing.md and install.md. Each case needs the first one.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, freePort } = require("../harness");
const { needsBrowser } = require("../support/browser");
const { DATABASE, GuideApp, STEP_MS, command } = require("../support/guide_app");
const { fill, read, write } = require("../support/manual");
const { allPassed } = require("../support/mix_project");
const { Tab } = require("../support/sessions");

const lacks = (line) => spawnSync("sh", ["-c", line], { cwd: "/" }).status !== 0;
const skip =
  (!process.env.GUIDE_DIR && "needs the real Phoenix: make phoenix") ||
  (lacks("pg_isready -h localhost && mix phx.new --version && esbuild --version") &&
    "needs PostgreSQL, phx.new and esbuild, as phoenix_api does") ||
  needsBrowser.skip;
const NO_LIBRARIES = { BEAMGATE_PROGRAM: undefined, PKG_CONFIG_LIBDIR: "/nonexistent", PKG_CONFIG_PATH: undefined };

const PAGE = `import { api } from "./api";
api.call("posts/list").then((posts) => posts.map((post) => post.title), String)
  .then((text) => document.body.append(Object.assign(document.createElement("output"), { value: text })));
`;
const VISIT = `const [url, value] = process.argv.slice(2);
require("${ROOT}/tests/e2e/support/browser").launchBrowser().then(async (browser) => {
  const page = await browser.newPage();
  await page.context().addCookies([{ name: "_shop_key", value, url }]);
  await page.goto(url);
  console.log(await page.textContent("output", { timeout: 120000 }));
  await browser.close();
});
`;
const browserTest = (port) => `defmodule ShopWeb.BrowserTest do
  use ShopWeb.ConnCase, async: false
  import Shop.AccountsFixtures

  @tag timeout: 300_000
  test "the page shows a post of the sandbox", %{conn: conn} do
    scope = user_scope_fixture()
    Shop.BlogFixtures.post_fixture(scope, %{title: "Mine"})
    {token, _} = generate_user_magic_link_token(scope.user)
    cookie = post(conn, ~p"/users/log-in", user: %{token: token}).resp_cookies["_shop_key"].value
    assert System.cmd("node", ["visit.cjs", "http://localhost:${port}/", cookie]) == {"Mine\\n", 0}
  end
end
`;
let run, app;

describe("a team's application", { skip }, () => {
  before(async () => {
    run = await Run.start();
    app = new GuideApp(run);
    await app.generate();
    await app.succeeds("MIX_ENV=test mix ecto.drop");
    app.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n      $&`);
  });
  after(() => run?.stop());

  it("F-7352: is set up without the C libraries, and runs its other tests on request", async () => {
    assert.doesNotMatch(await app.succeeds(command("gen.api"), NO_LIBRARIES), /^Add to/m);
    const plain = app.start("mix test", NO_LIBRARIES);
    assert.equal((await plain.exited).code, 1);
    assert.match(plain.log(), /apt-get install[^]*--exclude beamgate/);
    for (const text of ["--exclude", "BEAMGATE_DISABLE"]) {
      const printed = await app.succeeds(command(text, "testing.md"), NO_LIBRARIES);
      assert.match(printed, /\d{3} (tests, 0 failures|passed).*\d excluded/);
    }
  });

  it("runs a browser test behind the gateway, beside the generated tests", async (t) => {
    const port = await freePort();
    const test = write(app.dir, "test/browser_test.exs", browserTest(port));
    t.after(() => fs.rmSync(test));
    write(app.dir, "visit.cjs", VISIT);
    write(app.dir, "assets/js/posts.ts", PAGE);
    app.edit("assets/js/app.js", /$/, 'import "./posts";\n');
    app.edit("config/test.exs", "server: false", "server: true");
    app.edit("config/test.exs", "4002", port);
    await app.succeeds("mix beamgate.types");
    await app.bundle();
    assert.match(await app.succeeds(fill(command("beamgate run", "testing.md"), { 4002: port })), allPassed("\\d{3}"));
  });

  it("F-7353: serves the channel of calls in production without a release", async (t) => {
    const port = await freePort();
    const DATABASE_URL = `ecto://postgres:postgres@localhost/${DATABASE}_dev`;
    const env = { MIX_ENV: "prod", DATABASE_URL, SECRET_KEY_BASE: "s".repeat(64), PHX_HOST: "localhost", PORT: port };
    await app.succeeds("mix compile", env);
    const server = app.start(/`(mix beamgate run .*?)`/.exec(read("install.md"))[1], env);
    t.after(() => server.kill("SIGTERM", STEP_MS));
    await server.waitLine(/the port is open/, STEP_MS);
    const host = `localhost:${port}`;
    const tab = await Tab.open({ port }, "websocket", { socket: "/api_socket", host, origin: `http://${host}` });
    const joined = await tab.join();
    tab.conn.terminate();
    assert.equal(joined, "ok");
  });

  it("compiles and passes its tests after beamgate is removed", async () => {
    for (const text of ["rm rel/", "caller.ex", "post_api.ex"]) await app.succeeds(command(text, "install.md"));
    for (const entry of [/\{:beamgate.*/, /beamgate: \[[^\]]*\],/, /"phx.server":.*/, /releases: .*/])
      app.edit("mix.exs", entry, "");
    app.edit("lib/shop_web/endpoint.ex", /socket "\/api_socket".*\n.*\n.*/, "");
    app.edit("lib/shop_web/endpoint.ex", "plug Beamgate.Files", "");
    app.edit("lib/shop_web/telemetry.ex", /.*beamgate.*\n/gi, "");
    app.edit("test/test_helper.exs", "Beamgate.Test.start!()", "");
    app.edit("lib/shop_web/user_auth.ex", /defp disconnect_previous_session[^]*?\n {2}end/, "");
    app.edit("lib/shop_web/user_auth.ex", /.*disconnect_previous_session.*\n/, "");
    app.edit("config/test.exs", "server: true", "server: false");
    await app.succeeds("mix deps.clean beamgate --unlock");
    const traces = spawnSync("grep", ["-rliE", "beamgate|api_?socket", "mix.exs", "lib", "test"], { cwd: app.dir });
    assert.equal(`${traces.stdout}`, "");
    await app.succeeds("MIX_ENV=test mix compile --warnings-as-errors");
    assert.match(await app.succeeds("mix test"), allPassed("\\d{3}"));
  });
});
