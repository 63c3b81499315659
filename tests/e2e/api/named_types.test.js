// Generated clients know structs, items of streams and errors.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, ROOT, Run, eventually } = require("../harness");

const exec = promisify(execFile);
const ref = (name) => ({ $ref: `#/components/schemas/${name}` });
const orNull = (schema) =>
  (schema.type ? { ...schema, type: [schema.type, "null"] } : { oneOf: [schema, { type: "null" }] });
const INTEGER = { type: "integer", format: "int64" };
const STRING = { type: "string" };
let run, gateway, document;

const fetchDocument = async () => JSON.parse((await gateway.get("/api/openapi.json", { ms: 30000 })).body);
const responses = (name) => document.paths[`/api/${name}`].post.responses;
const schemaOf = (response, type = "application/json") => response.content[type].schema;

before(async () => {
  run = await Run.start();
  const svc = await run.beam("svc");
  await svc.run(`Code.require_file("${ROOT}/tests/gen_api/standins.exs"); :ok`);
  await svc.run("Application.put_env(:phoenix, :json_library, Jason)");
  // Types are read from the files of modules.
  await svc.run(`modules = Code.compile_file("${ROOT}/tests/e2e/support/shop_types.exs")
    for {module, beam} <- modules, do: File.write!("#{module}.beam", beam)
    Code.prepend_path("${run.dir}")`);
  gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
console: {enabled: true}
control: {socket: ${run.dir}/ctl.sock}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: shop, nodes: ["svc@127.0.0.1"], module: Shop, function: get_config}]
http_api: {path: /api}
`);
  await eventually(async () => (document = await fetchDocument()).components.schemas["Shop.User"], "the types");
});
after(() => run?.stop());

it("describes each struct as its encoder writes it, and no hidden field", async () => {
  const { Validator } = await import("@seriousme/openapi-schema-validator");
  assert.deepEqual(await new Validator().validate(structuredClone(document)), { valid: true });
  const { schemas } = document.components;
  assert.deepEqual(schemaOf(responses("shop/user")[200]), ref("Shop.User"));
  assert.deepEqual(schemas["Shop.User"], {
    type: "object",
    properties: { boss: orNull(ref("Shop.User")), id: INTEGER, role: ref("Shop.User.role") },
    required: ["boss", "id", "role"],
  });
  assert.deepEqual(schemas["Shop.Product"].properties, { name: STRING });
  assert.deepEqual(schemas["Shop.Order"], {
    type: "object",
    properties: { note: orNull(STRING), orderId: INTEGER, weekday: {} },
  });
  const rows = { type: "array", items: ref("Shop.Row") };
  assert.deepEqual(schemas["Shop.Row"].properties, { id: INTEGER, rows, title: orNull(STRING) });
  assert.deepEqual(schemaOf(responses("shop/all")[200]).properties.unwritten, {});
  assert.doesNotMatch(JSON.stringify(document), /secret|password/);
});

it("describes the items of a stream, and the errors of a spec", () => {
  const item = { oneOf: [ref("Shop.feed_item"), { type: "string", enum: ["started"] }] };
  assert.deepEqual(schemaOf(responses("shop/feed")[200], "text/event-stream"), item);
  assert.deepEqual(schemaOf(responses("shop/feed")[200], "application/x-ndjson").properties.result, item);
  assert.deepEqual(Object.keys(responses("shop/user")), ["200", "400", "404", "409", "422", "default"]);
  assert.deepEqual(schemaOf(responses("shop/user")[404]).properties.code.enum, ["not_found"]);
  const { properties, anyOf } = schemaOf(responses("shop/user")[422]);
  assert.deepEqual([properties.code.enum, properties.details], [["invalid_argument", "banned"], {}]);
  const [invalid, declared] = anyOf;
  assert.deepEqual([invalid.properties.details, declared.properties.code.enum], [ref("FieldErrors"), ["banned"]]);
});

it("lets generated clients handle errors and items with types, by HTTP and on a channel", async (t) => {
  const cwd = path.join(run.dir, "typescript");
  const tool = (name, ...args) =>
    exec(path.join(ROOT, "node_modules", ".bin", name), args, { cwd }).catch((e) => assert.fail(e.stdout + e.stderr));
  fs.cpSync(path.join(__dirname, "../support/typescript"), cwd, { recursive: true });
  fs.symlinkSync(path.join(ROOT, "node_modules"), path.join(cwd, "node_modules"));
  fs.writeFileSync(path.join(cwd, "package.json"), '{"type": "module"}');
  fs.writeFileSync(path.join(cwd, "api.json"), JSON.stringify(document));
  const { stdout } = await exec(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, "types", "--client"]);
  fs.writeFileSync(path.join(cwd, "beamgate.ts"), stdout);
  await tool("openapi-typescript", "api.json", "-o", "api.ts");
  await tool("tsc", ..."--strict --skipLibCheck --module nodenext --target es2022 --types phoenix typed.ts".split(" "));

  const { byChannel, byHttp, orders, sorted } = await import(path.join(cwd, "typed.js"));
  const socket = new Socket(gateway.url, { transport: WebSocket, params: { user_id: "ann" } });
  socket.connect();
  t.after(() => socket.disconnect());
  const channel = socket.channel("api:lobby", {});
  await new Promise((resolve, reject) => channel.join().receive("ok", resolve).receive("error", reject));
  for (const [id, expected] of [
    [1, "admin"],
    [2, "exists as 2"],
    [3, "invalid email"],
    [4, "not_found"],
    ["x", "invalid id"],
  ]) {
    assert.equal(await byHttp(`http://127.0.0.1:${gateway.port}`, id), expected);
    assert.equal(await byChannel(channel, id), expected);
  }
  assert.deepEqual(await orders(channel), [7, 7]);
  assert.equal(await sorted(channel), "DESC");
});
