// A node with tests/data/exposed/crew.ex, and the settings of its gateways.
"use strict";
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { ROOT } = require("../harness");

const CHANNELS =
  'check_origin: false, timeout_ms: 600000, channels: [{topic: "api:*", event: api, functions: ["*/*"]}]';
const REMOTE = "{type: remote, module: SessionService, function: connect, nodes: [a@127.0.0.1], cache_ms: 600000}";

const settings = (intervalMs, services = "") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [a@127.0.0.1], endpoint: App.Endpoint}]
services: [{service: crew, nodes: [a@127.0.0.1], module: Crew, function: get_config}${services}]
requests: {scope_check_interval_ms: ${intervalMs}}
http_api: {path: /api, socket: /phone, openapi: {public: true}}
mcp: {path: /mcp, socket: /phone, functions: ["crew/*"]}
sockets:
  - {path: /session, auth: [{type: application}], ${CHANNELS}}
  - {path: /phone, auth: [${REMOTE}], ${CHANNELS}}
`;

async function startCrew(run) {
  const source = `${ROOT}/tests/data/exposed/crew.ex`;
  await promisify(execFile)("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, source]);
  const main = `Code.require_file("${ROOT}/tests/hosted/standin_sessions.exs"); Crew.Table.start(); TestNode.main()`;
  return run.beam("a", { main, flags: `-pa ${run.dir}`, ms: 180000 });
}

module.exports = { settings, startCrew };
