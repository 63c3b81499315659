// The application of docs/phoenix-api.md, in the folder that GUIDE_DIR names. Its dependencies stay built between runs.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, ROOT } = require("../harness");
const { needsBrowser } = require("./browser");
const { edit } = require("./generator_steps");
const { fill, output, read, start, write } = require("./manual");
const { QUICK } = require("./run_rig");

const { DEPS_DIR, GUIDE_DIR = "", GUIDE_AUTH = "--live", GUIDE_DATABASE } = process.env;
const DATABASE = GUIDE_DATABASE || (GUIDE_AUTH === "--live" ? "beamgate_guide" : "beamgate_guide_no_live");
const STEP_MS = 3600000;
const APP_JS = `import "phoenix_html";
import { Socket } from "phoenix";
import { LiveSocket } from "phoenix_live_view";
const _csrf_token = document.querySelector("meta[name=csrf-token]").content;
new LiveSocket("/live", Socket, { params: { _csrf_token } }).connect();
`;

const lacks = (...words) => spawnSync(words[0], words.slice(1)).status !== 0;
// Returns what this machine lacks to follow the guides, if anything.
const skipReason = () =>
  (!GUIDE_DIR && "needs the real Phoenix: make phoenix") ||
  (lacks("pg_isready", "-h", "localhost") && "needs PostgreSQL on localhost, with postgres as user and password") ||
  (lacks("sh", "-c", "cd / && mix phx.new --version") && "needs mix archive.install hex phx_new") ||
  (lacks("esbuild", "--version") && "needs esbuild") ||
  needsBrowser.skip;

// Returns the first command of a page that contains the text.
function command(text, page = "phoenix-api.md") {
  const prose = read(page).replace(/^```[^]*?^```$/gm, "");
  const found = prose.match(/(?<=^ {4}).+/gm).find((line) => line.includes(text));
  assert.ok(found, `${page} has no command with ${text}`);
  return found;
}

class GuideApp {
  dir = path.join(GUIDE_DIR, "shop");

  constructor(run) {
    this.run = run;
  }

  start(line, env = {}, cwd = this.dir) {
    const MIX_HOME = process.env.MIX_HOME || path.join(process.env.HOME, ".mix");
    // A user's shell has none of our make's variables, of which the make of a dependency would warn.
    const unset = { MIX_ENV: undefined, MAKEFLAGS: undefined, MAKELEVEL: undefined };
    const usual = { ...QUICK, ...unset, MIX_HOME, BEAMGATE_PROGRAM: BINARY, NO_PROXY: "*" };
    return start(this.run, `env ${line}`, { cwd, env: { ...usual, ...env } });
  }

  succeeds(...args) {
    return output(this.start(...args), STEP_MS);
  }

  edit(...args) {
    edit(this.dir, ...args);
  }

  async getDeps() {
    if (DEPS_DIR) this.edit("mix.exs", /\{:(\w+), "[~>][^"]*"/g, `{:$1, path: "${DEPS_DIR}/$1"`);
    else await this.succeeds(command("deps.get"));
  }

  // Phoenix's tasks for assets download their programs, so bundle() takes their place.
  async generate() {
    const flags = { "--install": "--no-install --no-assets --no-version-check" };
    await this.succeeds(fill(command("phx.new"), flags), {}, this.run.dir);
    fs.mkdirSync(this.dir, { recursive: true });
    for (const name of fs.readdirSync(this.dir))
      if (!["_build", "deps"].includes(name)) fs.rmSync(path.join(this.dir, name), { recursive: true });
    fs.cpSync(path.join(this.run.dir, "shop"), this.dir, { recursive: true });
    write(this.dir, "assets/js/app.js", APP_JS);
    for (const env of ["dev", "test"]) this.edit(`config/${env}.exs`, `shop_${env}`, `${DATABASE}_${env}`);
    this.edit("config/runtime.exs", "ip: {0, 0, 0, 0, 0, 0, 0, 0}", "ip: {127, 0, 0, 1}");
    // In a container, phx.new lets development listen on all addresses.
    this.edit("config/dev.exs", /ip: \{[^}]*\}/, "ip: {127, 0, 0, 1}");
    await this.getDeps();
    await this.succeeds(fill(command("phx.gen.auth"), { "--live": GUIDE_AUTH }));
    await this.getDeps();
    await this.succeeds(command("phx.gen.context"));
    await this.succeeds("mix ecto.drop");
    await this.succeeds(command("ecto.setup"));
  }

  async bundle() {
    const options = `--strict --noEmit --skipLibCheck --target es2022 --module preserve --types phoenix`;
    await this.succeeds(`${ROOT}/node_modules/.bin/tsc ${options} assets/js/posts.ts`);
    const line = "esbuild assets/js/app.js --bundle --target=es2022 --outdir=priv/static/assets/js";
    await this.succeeds(line, { NODE_PATH: DEPS_DIR || "deps" });
  }
}

module.exports = { DATABASE, GUIDE_AUTH, GuideApp, STEP_MS, command, skipReason };
