// Pages wait while Phoenix's own code reloader compiles the endpoint: on the own port, and under `run`.
// @needs the real Phoenix
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { describe, it } = require("node:test");
const { BINARY, Child, Run, freePort, httpGet, sleep } = require("../harness");
const { write } = require("../support/manual");
const { OWN_PORT, libraries } = require("../support/own_port");
const { QUICK } = require("../support/run_rig");

// Each page waits longer than the gateway would for an endpoint that has stopped.
const COMPILE_MS = 14000;
const ASKED_AFTER_MS = [0, 3000, 7000];
const FILES = {
  "mix.exs": `defmodule Shop.MixProject do
    use Mix.Project
    def project, do: [app: :shop, version: "0.1.0", prune_code_paths: false, consolidate_protocols: false,
      listeners: [Phoenix.CodeReloader]]
    def application, do: [mod: {Shop, []}, extra_applications: [:logger, :phoenix, :bandit, :jason]]
  end`,
  "config/config.exs": "import Config\nconfig :phoenix, json_library: Jason",
  "config/runtime.exs": `import Config
    config :shop, Shop.Endpoint, adapter: Bandit.PhoenixAdapter, server: true, code_reloader: true,
      http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("PORT"))]`,
  "lib/shop.ex": `defmodule Shop do
    def start(_, _), do: Supervisor.start_link([Shop.Endpoint], strategy: :one_for_one)
  end`,
};

const endpoint = (compileMs, text) => `defmodule Shop.Endpoint do
  use Phoenix.Endpoint, otp_app: :shop
  Process.sleep(${compileMs})
  plug Phoenix.CodeReloader
  plug :answer
  def answer(conn, _), do: Plug.Conn.send_resp(conn, 200, "${text}")
end`;

async function pagesWait(t, command, ready) {
  const run = await Run.start();
  t.after(() => run.stop());
  const [project, port] = [path.join(run.dir, "shop"), await freePort()];
  for (const [name, text] of Object.entries(FILES)) write(project, name, text);
  write(project, "lib/endpoint.ex", endpoint(0, "old"));
  const mix = { ERL_LIBS: libraries(), MIX_ENV: "dev", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };
  const [program, ...args] = [...command, "mix", "run", "--no-halt"];
  const env = { ...run.env, ...QUICK, ...mix, PORT: `${port}` };
  await run.add(new Child("shop", program, args, { env, cwd: project })).waitLine(ready, 120000);
  const page = () => httpGet(port, "/").then(({ status, body }) => (status === 200 ? body : status));
  assert.equal(await page(), "old");
  await sleep(1500); // Mix compares times in whole seconds.
  write(project, "lib/endpoint.ex", endpoint(COMPILE_MS, "edited"));
  // The first page starts the compilation, and goes on in the code in which it has begun.
  assert.deepEqual(await Promise.all(ASKED_AFTER_MS.map((ms) => sleep(ms).then(page))), ["old", "edited", "edited"]);
}

describe("pages wait for a long compilation of the endpoint", { concurrency: true }, () => {
  it("on the own port", OWN_PORT, (t) => pagesWait(t, [], /Running Shop.Endpoint/));
  it("under run (A-076)", OWN_PORT, (t) =>
    pagesWait(t, [BINARY, "run", "--"], /the port is open/));
});
