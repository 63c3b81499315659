// What watches the gateways of the tests, since watching must change nothing. Each gateway of a test file sends its
// spans to a collector. With E2E_WATCHERS=1 it also logs every request, and `ctl trace` follows it.
// Benchmarks, recorders and the demo share the harness, but are no test files, and have no watchers.
"use strict";
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");

const ALL_WATCHERS = Boolean(process.env.E2E_WATCHERS);
// The environment cannot say these. Each is added unless the file has its section.
const SECTIONS = { opentelemetry: "{max_per_s: 100000}", log: "{access: true, slow_ms: 1}" };

let collector;

function isWatchedFile() {
  const file = require.main?.filename ?? "";
  return file.endsWith(".test.js") && !/^\/\/ @unwatched /m.test(fs.readFileSync(file, "utf8"));
}

// Tells whether the harness watches a gateway with this configuration and these options of Run.gateway().
function isWatched(text, { env, via }) {
  const hasOwnTraces = /^opentelemetry:/m.test(text) || Object.keys(env).some((name) => name.startsWith("OTEL_"));
  // It has a network of its own, a false clock, or too few descriptors or too little memory for an exporter.
  const isConfined = via.length > 0 || "LD_PRELOAD" in env;
  return !hasOwnTraces && !isConfined && isWatchedFile();
}

// The collector has a thread, so that it also answers while a test waits in spawnSync(). It ends with the process.
async function startCollector() {
  const thread = new Worker(__filename, { execArgv: [] });
  const [port] = await once(thread, "message");
  thread.unref();
  return `http://127.0.0.1:${port}`;
}

// Resolves with the variables that make a gateway trace every request. A reload keeps them, whatever a test writes.
async function tracingVariables() {
  collector ??= startCollector();
  return { OTEL_EXPORTER_OTLP_ENDPOINT: await collector, OTEL_TRACES_SAMPLER: "always_on" };
}

// Returns the configuration with the watchers that only a file can turn on.
function withAllWatchers(text) {
  const logged = text.replace(/^log:\n {2}level: info\n(?! )/m, "");
  const missing = Object.entries(SECTIONS).filter(([name]) => !new RegExp(`^${name}:`, "m").test(logged));
  return logged + missing.map(([name, value]) => `\n${name}: ${value}\n`).join("");
}

if (!isMainThread && require.main === module) {
  const server = http.createServer((request, response) => request.resume().on("end", () => response.end("{}")));
  // A test may stop its gateway for any time, and must not find a warning about the collector afterwards.
  Object.assign(server, { keepAliveTimeout: 0, headersTimeout: 0, requestTimeout: 0 });
  server.listen(0, "127.0.0.1", () => parentPort.postMessage(server.address().port));
}

module.exports = { ALL_WATCHERS, isWatched, tracingVariables, withAllWatchers };
