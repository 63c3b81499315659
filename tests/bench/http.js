// `make bench ONLY=http`: what a call by HTTP on a kept connection costs beside the same call by channel, and beside a
// Phoenix controller that makes the same :erpc call, if `make phoenix` has built Phoenix. ROUNDS=5
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { Run, freePort } = require("../e2e/harness");
const { jwt, settings } = require("../e2e/support/http_client");

const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const PHOENIX = path.join(process.env.MIX_BUILD_PATH ?? "/", "lib");
const ROUNDS = Number(process.env.ROUNDS || 5);
const MORE = `functions: [{match: demo/echo, read_only: true}]
limits: {connects_per_s_per_address: 1000000, max_connections_per_user: 1000000, messages_per_s: 10000000,
  bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000}
log: {level: info}`;
const BY_PARAM = /auth: \[\{type: jwt.*/;

const controller = (port) => `
  Logger.configure(level: :warning)
  defmodule Bench.Controller do
    use Phoenix.Controller, formats: [:json]
    def echo(conn, %{"msg" => msg}) do
      {:ok, result} = :erpc.call(:"svc@127.0.0.1", DemoService.Api, :echo, [msg], 5000)
      json(conn, result)
    end
  end
  defmodule Bench.Router do
    use Phoenix.Router
    post "/api/demo/echo", Bench.Controller, :echo
  end
  Application.put_env(:bench, Bench.Endpoint, adapter: Bandit.PhoenixAdapter, server: true,
    http: [ip: {127, 0, 0, 1}, port: ${port}])
  defmodule Bench.Endpoint do
    use Phoenix.Endpoint, otp_app: :bench
    plug Plug.RequestId
    plug Plug.Parsers, parsers: [:json], json_decoder: Jason
    plug Bench.Router
  end
  for app <- [:phoenix, :bandit, :jason], do: {:ok, _} = Application.ensure_all_started(app)
  {:ok, endpoint} = Bench.Endpoint.start_link()
  Process.unlink(endpoint)`;

async function startPhoenix(run) {
  if (!fs.existsSync(path.join(PHOENIX, "bandit"))) return null;
  const [node, port] = [await run.beam("controller"), await freePort()];
  await node.run(`for dir <- Path.wildcard("${PHOENIX}/*/ebin"), do: Code.prepend_path(dir)`);
  await node.run(controller(port));
  return Object.assign(node, { port });
}

// Returns the server's CPU time for a call, in microseconds.
function cost(server, ...load) {
  const usual = ["--json", "--seconds", "1", "--warmup", "0.3", "--connections", "64", "--service", "demo"];
  const where = ["--port", `${server.port}`, "--pid", `server=${server.process.pid}`];
  return JSON.parse(execFileSync(LOADGEN, [...usual, ...where, ...load], { encoding: "utf8" })).server.us_per_request;
}

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

async function main(run) {
  await run.beam("svc");
  const text = settings(`http_api: {path: /api}\n${MORE}`);
  const named = await run.gateway(text.replace(BY_PARAM, "user_id_param: user_id"));
  const verified = await run.gateway(text, { name: "verified" });
  const phoenix = await startPhoenix(run);
  const http = (query) => ["--mode", "http", "--path", `/api/demo/echo?${query}`];
  const rounds = Array.from({ length: ROUNDS }, () => ({
    channel: cost(named),
    http: cost(named, ...http("user_id=u%d")),
    get: cost(named, "--get", ...http("user_id=u%d")),
    tokenGet: cost(verified, "--get", ...http(`token=${jwt("u1")}`)),
    token: cost(verified, ...http(`token=${jwt("u1")}`)),
    phoenix: phoenix && cost(phoenix, ...http("user_id=u%d")),
  }));
  const line = (what, one, other, note) => {
    const [us, ratio] = [median(rounds.map((r) => r[one])), median(rounds.map((r) => r[one] / r[other]))];
    console.log(`  ${what}: ${us.toFixed(1)} us, ${ratio.toFixed(2)} ${note}`);
  };
  console.log(`http: CPU of the server for an echo, 64 kept connections (medians of ${ROUNDS})`);
  line("by HTTP", "http", "channel", "calls by channel (budget 1.3)");
  line("by GET", "get", "channel", "calls by channel (budget 1.3)");
  line("by GET with a JWT in each request", "tokenGet", "channel", "calls by channel");
  line("by HTTP with a JWT in each request", "token", "channel", "calls by channel");
  if (phoenix) line("by HTTP", "http", "phoenix", "of a Phoenix controller (the aim is 0.2)");
  else console.log("  a Phoenix controller: not measured, since `make phoenix` has not built Phoenix with Bandit");
}

Run.start()
  .then((run) => main(run).finally(() => run.stop()))
  .catch((e) => {
    console.error(e);
    process.exit(1);
  });
