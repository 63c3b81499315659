// Compiles, serves and edits a project of grown.js, for its test and its benchmark.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { BeamNode, ROOT, eventually, freePort } = require("../harness");
const { growProject, service } = require("./grown");
const { post } = require("./http_client");
const { output, start, write } = require("./manual");
const { QUICK } = require("./run_rig");

const LONG_MS = 3600000;
// Makes a Mix task's VM take the code of BeamNode.run().
const DRIVEN = ["-r", `${ROOT}/tests/support/elixir/test_node.ex`, "-e", "spawn(&TestNode.main/0)"];

class Grown {
  // The options are those of growProject(). A project on the real Phoenix stays compiled in build/grown.
  constructor(run, options) {
    const name = `${options.size}${options.expose === false ? "-plain" : ""}`;
    this.run = run;
    this.dir = path.join(options.real ? path.join(ROOT, "build") : run.dir, "grown", name);
    this.files = growProject(this.dir, options);
    this.isFromHex = options.real && !process.env.DEPS_DIR;
    const MIX_HOME = process.env.MIX_HOME || path.join(os.homedir(), ".mix");
    const unset = { MIX_ENV: undefined, MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined, MAKEFLAGS: undefined };
    this.env = { ...QUICK, ...unset, MIX_HOME, ...(options.real && { ERL_COMPILER_OPTIONS: undefined }) };
  }

  mix(line, env = {}) {
    return output(start(this.run, `mix ${line}`, { cwd: this.dir, env: { ...this.env, ...env } }), LONG_MS);
  }

  async compile() {
    const steps = ["local.hex --force --if-missing", "local.rebar --force --if-missing", "deps.get"];
    for (const step of this.isFromHex ? steps : []) await this.mix(step);
    return this.mix("compile --warnings-as-errors");
  }

  // Returns the lines of `mix xref` about the files that depend on others at compile time.
  async compileConnected() {
    return (await this.mix("xref graph --label compile-connected --format plain")).match(/^lib\/.*/gm) ?? [];
  }

  // Returns the reductions that it takes to compile 100 functions with a scope: without `@expose`, and with it.
  async compileReductions() {
    const variants = [{}, { copies: 10, expose: false }, { copies: 10 }];
    const files = variants.map((options, n) => write(this.run.dir, `compiled${n}.ex`, service(1, options)));
    const line = `run --no-start --no-compile ${__dirname}/compile_reductions.exs ${files.join(" ")}`;
    const printed = await this.mix(line, { ERL_COMPILER_OPTIONS: undefined });
    return /^reductions: (\d+) (\d+)$/m.exec(printed).slice(1).map(Number);
  }

  // Runs `mix phx.server` until it serves a page. The result has a `port`, and takes code by run().
  async serve(more = {}) {
    const port = await freePort();
    const options = { cwd: this.dir, env: { ...this.run.env, ...this.env, PORT: `${port}`, ...more } };
    const words = ["phx.server", ...(more.BEAMGATE_DISABLE ? [] : ["--admin-port", `${await freePort()}`]), ...DRIVEN];
    const server = this.run.add(new BeamNode("mix", "mix", words, options));
    server.port = port;
    await server.waitLine(/=> ready/, LONG_MS);
    await eventually(async () => (await post(server, "/")).text === "a page", "a page", LONG_MS);
    return server;
  }
}

// Changes a file, and nothing that is compiled from it.
const addComment = (file) => fs.appendFileSync(file, "# An edit.\n");

// Calls a function that must succeed, and returns its result.
async function call(server, name, args = { id: 1 }) {
  const { status, text, json } = await post(server, `/rpc/${name}`, args);
  assert.equal(status, 200, `${text}\n${server.log?.() ?? ""}`);
  return json;
}

// Waits until the reloader has asked all services. Its last step comes after the first answer that none is left.
async function untilAllAsked(server) {
  const unasked = () => server.run(":sys.get_state(Beamgate.Dev.Reloader, :infinity).unasked", LONG_MS);
  await eventually(async () => (await unasked()) === "[]", "all services are asked", LONG_MS);
  await unasked();
}

// Returns the number of files that Mix has compiled, by what it has printed.
const compiledCount = (lines) =>
  [...lines.join("\n").matchAll(/Compiling (\d+) files? /g)].reduce((sum, [, count]) => sum + Number(count), 0);

module.exports = { Grown, LONG_MS, addComment, call, compiledCount, untilAllAsked };
