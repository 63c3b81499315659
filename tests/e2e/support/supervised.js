// Starts a small application under `beamgate run`, for the tests that kill or stop its gateway's worker.
"use strict";
const fs = require("node:fs");
const { BINARY, Child, ctl, eventually, freePort, httpGet } = require("../harness");
const { LOAD_UMBRELLA, QUICK } = require("./run_rig");

const START = 'Umbrella.start("SHOP"); IO.puts("the application has started"); Process.sleep(:infinity)';
const COMMAND = ["elixir", "--no-halt", "-e", LOAD_UMBRELLA, "-e", START];

// Resolves with the process of `run` at once. The settings go into the gateway's file.
async function startSupervised(run, settings = {}) {
  const port = await freePort();
  const [file, socket] = [`${run.dir}/${port}.yml`, `${run.dir}/${port}.sock`];
  const usual = { control: { socket }, log: { level: "debug" } };
  fs.writeFileSync(file, JSON.stringify({ ...usual, ...settings }));
  const env = { ...run.env, ...QUICK, ENDPOINTS: "Shop:loopback:PORT:true", SHOP: "Shop", PORT: `${port}` };
  const app = run.add(new Child("run", BINARY, ["run", "--config", file, "--", ...COMMAND], { env, cwd: run.dir }));
  const readyWorker = async () => (await app.ctl("workers", "--json")).json.find(({ state }) => state === "ready");
  return Object.assign(app, {
    port,
    open: () => app.waitLine(/the port is open/).then(() => app),
    ctl: (...args) => ctl(socket, ...args),
    page: async () => (await httpGet(port, "/", { headers: { host: "shop.test" } })).body,
    worker: async () => (await eventually(readyWorker, "a worker is ready")).pid,
    starts: () => app.lines.filter((line) => line === "the application has started").length,
  });
}

const parentOf = (pid) => Number(/^PPid:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);

module.exports = { parentOf, startSupervised };
