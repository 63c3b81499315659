// While a node is down, each description of its functions is whole or refused.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, Run, eventually } = require("../harness");
const { post } = require("../support/http_client");

const TEXT = "Adds two numbers.";
let run, svc;

const start = (name, more) =>
  run.gateway(
    `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/${name}.sock}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
services: [{service: demo, nodes: ["svc@127.0.0.1"], module: DemoService.Supporter, function: get_config, args: [a]}]
${more}`,
    { name },
  );
const offering = (service) => `http_api: {path: /api, functions: ["${service}/*"], openapi: {public: true}}
mcp: {path: /mcp, functions: ["${service}/*"]}\n`;
const types = (name, ...args) =>
  promisify(execFile)(BINARY, ["ctl", "-s", `${run.dir}/${name}.sock`, "types", ...args]).catch((e) => e);
const document = (gateway) => gateway.get("/api/openapi.json", { ms: 30000 });
const tools = (gateway) => post(gateway, "/mcp?user_id=1", { jsonrpc: "2.0", id: 1, method: "tools/list" });

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
});
after(() => run?.stop());

it("refuses to describe a function whose node has never answered, but describes the others", async () => {
  const gateway = await start("partial", offering("lost"));
  const lost = 'TestPusher.fun("lost", "f", :f, [], mfa: {Elsewhere, :f, []}, nodes: [:"down@127.0.0.1"])';
  await svc.run(`{:ok, _} = TestPusher.push(:"${gateway.node}", TestPusher.config("lost", "1", [${lost}]))`);
  await eventually(async () => (await types("partial", "demo")).stdout.includes(TEXT), "the other service");
  assert.deepEqual([(await document(gateway)).status, (await tools(gateway)).status], [503, 503]);
  const { code, stdout, stderr } = await types("partial");
  assert.ok(code > 0 && stdout === "");
  assert.match(stderr, /no node has given the documentation of the service "lost"/);
  await gateway.stop();
});

it("describes a stopped service from memory although nobody had asked, or not at all", async () => {
  await svc.run(":erlang.trace_pattern({Code, :fetch_docs, 1}, true, [:call_count])");
  const [serving] = [await start("serving", offering("demo")), await start("plain", "")];
  const reads = async () => /\d+/.exec(await svc.run(":erlang.trace_info({Code, :fetch_docs, 1}, :call_count)"))[0];
  await eventually(async () => (await reads()) > 0, "the gateway asks by itself");
  await eventually(async () => (await types("serving")).stdout.includes(TEXT), "the answer");
  await svc.kill();
  await new Promise((resolve) => setTimeout(resolve, 3100)); // The answers expire.
  assert.ok((await document(serving)).body.includes(TEXT));
  assert.ok((await tools(serving)).json.result.tools.some((tool) => tool.description === TEXT));
  assert.ok((await types("serving")).stdout.includes(TEXT));
  const { code, stdout } = await types("plain");
  assert.ok(code > 0 && stdout === "", "a gateway without http_api and mcp has not asked");
});
