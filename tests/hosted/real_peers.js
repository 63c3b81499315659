// Finds out whether the real Phoenix and PhoenixGenApi can be had, for the steps of `make test-more` that run them.
"use strict";
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");

const ROOT = path.resolve(__dirname, "../..");
const PROBE_MS = 10000;
const OTP = "28";
const SPAWN = { cwd: ROOT, encoding: "utf8", killSignal: "SIGKILL" };

const run = (command, args, env, timeout) =>
  spawnSync(command, args, { ...SPAWN, env: { ...process.env, ...env }, timeout });

// Mix downloads the Hex client, so it honours the user's mirror and proxy.
function reachesHex() {
  if (["1", "true"].includes(process.env.HEX_OFFLINE)) return false;
  const home = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-hex-"));
  const { status } = run("mix", ["local.hex", "--force"], { MIX_HOME: home, MIX_ARCHIVES: undefined }, PROBE_MS);
  fs.rmSync(home, { recursive: true, force: true });
  return status === 0;
}

// PhoenixGenApi needs Elixir 1.18. Returns the variables that give make such an Elixir, or null.
function findElixir() {
  if (process.env.ELIXIR_BIN) return {};
  const [major, minor] = `${run("elixir", ["--short-version"]).stdout}`.split(".").map(Number);
  if (major > 1 || minor >= 18) return {};
  const dir = path.join(ROOT, "build", `otp${OTP}`);
  if (run("sh", ["tests/interop/otp.sh", OTP]).status !== 0) return null;
  return { ELIXIR_BIN: path.join(dir, "release/bin"), MIX_HOME: path.join(dir, "mix") };
}

function find() {
  if (!process.env.DEPS_DIR && !reachesHex())
    return { skip: "needs hex, which cannot be reached, or the packages in DEPS_DIR: make phoenix" };
  const env = findElixir();
  return env ? { env } : { skip: "needs Elixir 1.18 or later, or micromamba: make phoenix" };
}

let found;

// Returns {env} for make, or {skip} with the reason.
const realPeers = () => (found ??= find());

module.exports = { realPeers };
