// The generated application of live_phoenix.test.js. Its nodes reach PostgreSQL through a line that a test can cut.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { promisify } = require("node:util");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, freePort, httpGet } = require("../harness");
const { followSteps } = require("./generator_steps");
const { DATABASE, GuideApp, STEP_MS } = require("./guide_app");
const { block, fill, read, write } = require("./manual");
const { startLine } = require("./till");

const PAGE = "live.md";
const GUIDE = "single-page.md";
const NODES = "[old@127.0.0.1, new@127.0.0.1]";
const WAIT_MS = 300000;

const fixture = (name) => fs.readFileSync(`${ROOT}/tests/data/live_shop/${name}`, "utf8");

class LiveShop extends GuideApp {
  async build() {
    await this.generate();
    this.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n$&`);
    followSteps(this.dir, await this.succeeds("mix beamgate.gen.api Blog"));
    const broadcast = block(PAGE, "elixir", "Endpoint.broadcast");
    write(this.dir, "lib/crowd.ex", fill(fixture("crowd.ex"), { "# The manual's broadcast\n": broadcast }));
    const functions = block(PAGE, "elixir", "subscribe_one") + fixture("post_writes.ex");
    const posts = block(PAGE, "elixir", "PostAPI").replace(/end\n$/, `${functions}end\n`);
    const hideSecrets = { "^scope.user.id": '^scope.user.id and not like(p.title, "secret%")' };
    const archive = fill(block(PAGE, "elixir", "ArchiveAPI"), hideSecrets);
    write(this.dir, "lib/manual.ex", posts + archive);
    write(this.dir, "lib/guide.ex", block(GUIDE, "elixir", "CsrfController") + block(GUIDE, "elixir", "FeedAPI"));
    const routes = `${/`(get .*?)`/.exec(read(GUIDE))[1]}\nget "/crowd/:action", CrowdController, :run\n`;
    this.edit("lib/shop_web/router.ex", 'get "/", ', `${routes}$&`);
    // The pool keeps its size and its queue. The rest is as in production.
    const port = 'String.to_integer(System.get_env("DATABASE_PORT", "5432"))';
    this.edit("config/dev.exs", "code_reloader: true", "code_reloader: false");
    this.edit("config/dev.exs", "debug_errors: true", "debug_errors: false");
    const more = `config :shop, Shop.Repo, hostname: "127.0.0.1", port: ${port}\nconfig :logger, level: :warning\n`;
    this.edit("config/runtime.exs", /$/, more);
    await this.succeeds("mix compile --warnings-as-errors");
    this.line = await startLine(5432, 0);
  }

  async startNode(name, peer) {
    const port = await freePort();
    const env = { PHX_SERVER: "true", PORT: port, DATABASE_PORT: new URL(this.line.url).port };
    const main = `Node.connect(:"${peer}@127.0.0.1"); IO.puts("=> ready")`;
    const erl = `--name ${name}@127.0.0.1 --erl "-start_epmd false"`;
    const node = this.start(`elixir ${erl} -S mix run --no-compile --no-halt -e '${main}'`, env);
    await node.waitLine(/=> ready/, STEP_MS);
    return Object.assign(node, { port });
  }

  // No bound protects the pool. The users have the manual's rate limit.
  startGateway(port) {
    const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: ${port}}
admin: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${this.run.dir}/@PORT@.sock}
applications: [{nodes: ${NODES}, endpoint: ShopWeb.Endpoint, pages: true}]
services: [{otp_app: shop, nodes: ${NODES}}]
rate_limiter: {global_limits: [{key: user_id, max_requests: 200, window_ms: 60000}]}
${block(PAGE, "yaml")}`;
    return this.run.gateway(text);
  }

  async sql(statement) {
    const url = `postgresql://postgres:postgres@127.0.0.1/${DATABASE}_dev`;
    return (await promisify(execFile)("psql", [url, "-v", "ON_ERROR_STOP=1", "-Atc", statement])).stdout.trim();
  }
}

// Runs an action of crowd.ex on a node's own port.
async function act(node, action, params = {}) {
  const answer = await httpGet(node.port, `/crowd/${action}?${new URLSearchParams(params)}`, { ms: WAIT_MS });
  assert.equal(answer.status, 200, node.log());
  return answer;
}

// Returns a socket of a new user's browser, with the channel for calls.
async function signUp(node, port, params, { polls = false } = {}) {
  const { body, headers } = await act(node, "join", params);
  const own = { cookie: headers["set-cookie"][0].split(";")[0], origin: `http://127.0.0.1:${port}` };
  class WithCookie extends WebSocket {
    constructor(url) {
      super(url, { headers: own });
    }
  }
  class PollWithCookie extends LongPoll {
    ajax(method, usual, ...rest) {
      super.ajax(method, { ...usual, ...own }, ...rest);
    }
  }
  const socket = new Socket(`ws://127.0.0.1:${port}/api_socket`, {
    transport: polls ? PollWithCookie : WithCookie,
    params: { _csrf_token: body },
  });
  const channel = socket.channel("api:lobby");
  socket.connect();
  channel.join();
  return { socket, channel };
}

module.exports = { GUIDE, LiveShop, PAGE, WAIT_MS, act, fixture, signUp };
