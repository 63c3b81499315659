// Nodes with tests/data/exposed/board.ex, a gateway and its clients. Each is of "now" or of the last release.
"use strict";
const { exec } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { promisify } = require("node:util");
const { runInThisContext } = require("node:vm");
const { BINARY, ROOT } = require("../harness");
const { Tab, connect } = require("./followers");
const { RELEASE } = require("./releases");
const { SECRET, clientSource, compileClient, jwt } = require("./till");

const PACKAGE = "erl_src/lib/beamgate/service erl_src/lib/beamgate/service.ex";
const CLIENT = "rel/client";
const BOARD = "tests/data/exposed/board.ex";
const shell = promisify(exec);
let started = 0;

// Resolves with the parts of both releases: `binary`, the folder `ebin` with Board, and `client`.
async function buildReleases(run) {
  const earlier = `${run.dir}/earlier`;
  fs.mkdirSync(`${run.dir}/database`);
  fs.mkdirSync(earlier);
  await shell(`git archive ${RELEASE.commit} ${PACKAGE} ${CLIENT} ${BOARD} | tar -x -C ${earlier}`, { cwd: ROOT });
  async function build(name, cwd, binary, itsPackage) {
    const ebin = `${run.dir}/ebin-${name}`;
    await shell(`elixirc -o ${ebin} ${itsPackage} ${BOARD}`, { cwd });
    return { binary, ebin, client: runInThisContext(compileClient(clientSource(cwd))) };
  }
  return {
    now: await build("now", ROOT, BINARY, "-pa build/service"),
    [RELEASE.version]: await build("earlier", earlier, RELEASE.program, PACKAGE),
  };
}

class BoardSite {
  nodes = [];
  users = [];
  tabs = [];

  constructor(run, parts) {
    Object.assign(this, { run, parts });
  }

  // The gateway has the bound of a generated file, and `more`.
  async start({ nodes = 1, more = "" } = {}) {
    const { run, parts } = this;
    while (this.nodes.length < nodes) {
      const node = await run.beam(`board${++started}`);
      await node.run(`Code.prepend_path("${parts.ebin}"); :pg.start(:pg)`);
      for (const other of this.nodes) await node.run(`Node.connect(:"${other.node}")`);
      this.nodes.push(node);
    }
    const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/@PORT@.sock}
services: [{service: board, nodes: [${this.nodes.map(({ node }) => node)}], module: Board, function: get_config}]
functions: [{match: "*/*", max_running_per_node: 20}]
sockets:
  - {path: /socket, channels: [{topic: api}], auth: [{type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web}]}
http_api: {path: /api}
${more}
`;
    this.gateway = await run.gateway(text, { name: `gateway${++started}`, binary: parts.binary });
    for (const { node } of this.nodes) await this.gateway.waitLine(new RegExp(`functions pulled.*${node}`));
    return this;
  }

  // Writes a user's title without a broadcast.
  write(user, title) {
    fs.writeFileSync(`${this.run.dir}/database/${user}`, title);
  }

  // Returns a client of a user whose title is "first".
  connect({ way = "channel", user = randomUUID(), port = this.gateway.port, client = this.parts.client } = {}) {
    this.write(user, "first");
    this.users.push({ ...connect(client, way, port, jwt(user)), user });
    return this.users.at(-1);
  }

  follow(api, name, args = {}) {
    this.tabs.push(new Tab(api, name, args));
    return this.tabs.at(-1);
  }

  async stop() {
    await Promise.all(this.tabs.map((tab) => tab.close()));
    for (const api of this.users) api.abandon();
    for (const node of this.nodes) await node.kill("SIGKILL");
    await this.gateway.stop(120000);
  }
}

module.exports = { BoardSite, buildReleases };
