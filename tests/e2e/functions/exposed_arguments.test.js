// How the arguments of exposed functions are described and refused. SEED draws other types.
// @again with a fresh seed
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { AjvJsonSchemaValidator } = require("@modelcontextprotocol/client/validators/ajv");
const { BINARY, ROOT, Run, freePort, httpGet } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { damage, drawTypes, withBlankAsNull } = require("../support/drawn_arguments");
const { post } = require("../support/http_client");
const { spySocket } = require("../support/phoenix_client");
const { seeded } = require("../support/schema_requests");

const exec = promisify(execFile);
const SEED = Number(process.env.SEED ?? 1), random = seeded(SEED), TYPES = drawTypes(random, 40);
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*"}]}]
services: [{service: forms, nodes: [svc@127.0.0.1], module: Forms, function: get_config}]
http_api: {path: /api, openapi: {public: true}}
mcp: {path: /mcp, functions: ["forms/*"]}
`;
const WRONG = { title: null, due: "2026-02-30", lines: [{ price: "1", count: 1 }, { price: "secret" }] };
const UNIONS = `@spec unions([DateTime.t()] | [String.t()], %{at: DateTime.t()} | %{at: String.t()},
  %{at: DateTime.t() | String.t()}) :: list()
@expose allow: :any_authenticated
def unions(lists, maps, field), do: lists ++ [maps.at, field.at]`;
let run, admin, newest, paths, tools;

// A connection for each call would exceed limits.connects_per_s_per_address on a fast machine.
const agent = new http.Agent({ keepAlive: true });
const call = (name, args, gateway = newest, headers = {}) =>
  post(gateway, `/api/forms/${name}?user=ada`, args, { authorization: null, ...headers }, { agent });
const detailsOf = async (attrs, name = "create", gateway) => (await call(name, { attrs }, gateway)).json.details;
const bodyOf = (name) => paths[`/api/forms/${name}`].post.requestBody.content["application/json"].schema;
const inputOf = (name) => tools.find((tool) => tool.name === `forms_${name}`).inputSchema;

before(async () => {
  run = await Run.start();
  const drawn = TYPES.map(
    ({ source }, n) => `@spec f${n}(${source}) :: term\n@expose allow: :any_authenticated\ndef f${n}(x), do: !x`,
  );
  const source = fs.readFileSync(`${ROOT}/tests/data/exposed/forms.ex`, "utf8");
  fs.writeFileSync(`${run.dir}/forms.ex`, source.replace("# DRAWN", [...drawn, UNIONS].join("\n")));
  await exec("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${run.dir}/forms.ex`]);
  await run.beam("svc", { flags: `-pa ${run.dir}` });
  admin = await freePort();
  const forOperators = `control: {socket: ${run.dir}/ctl.sock}\nadmin: {port: ${admin}}\n`;
  newest = await run.gateway(SETTINGS + forOperators, { name: "newest" });
  await awaitTypes(newest);
  ({ paths } = JSON.parse((await newest.get("/api/openapi.json")).body));
  const message = { jsonrpc: "2.0", id: 1, method: "tools/list" };
  const { json } = await post(newest, "/mcp?user=ada", message, { authorization: null, accept: "application/json" });
  ({ tools } = json.result);
});
after(() => run?.stop());

// This comes first, since the lines about refusals have a rate limit.
it("names a wrong argument in the log and the console, and does not blame the function (F-202)", async () => {
  assert.equal((await call("create", { attrs: WRONG })).status, 400);
  const { refused } = JSON.parse((await httpGet(admin, "/failures.json")).body);
  const rows = refused.map((row) => [row.class, row.reason]);
  assert.deepEqual(rows, [["invalid_argument", 'invalid argument value for "attrs.due"']]);
  const line = await newest.waitLine(/request_type="create"/);
  assert.match(line, /reason="invalid argument value for \\"attrs.due\\""/);
  assert.doesNotMatch(line, /function returned/);
});

it("accepts what OpenAPI and MCP describe, for drawn types (F-222)", async () => {
  const ajv = new AjvJsonSchemaValidator();
  let refused = 0;
  for (const [n, type] of TYPES.entries()) {
    const [openApi, mcp] = [bodyOf(`f${n}`), inputOf(`f${n}`)].map((schema) => ajv.getValidator(schema));
    const hold = async (_, i) => {
      const isSound = i < 6, x = isSound ? type.draw() : damage(random, type.draw());
      const { status, text } = await call(`f${n}`, { x });
      const label = `SEED=${SEED}: ${type.source} with ${JSON.stringify(x)}: ${text}`;
      if (isSound) assert.equal(status, 200, label);
      // No description shows that a blank input may stand for null (F-8120). form_inputs tests where it does.
      if (status === 200 && !mcp({ x }).valid && withBlankAsNull(x).some((other) => mcp({ x: other }).valid)) return;
      assert.equal(status, mcp({ x }).valid ? 200 : 400, label);
      // For the sake of client generators, OpenAPI merges a union's strings, numbers or lists.
      const mayAllowMore = type.source.includes("mixed ::");
      if (status === 200 || !mayAllowMore) assert.equal(openApi({ x }).valid, status === 200, label);
      if (status === 400) refused++;
    };
    await Promise.all(Array.from({ length: 24 }, hold));
  }
  assert.ok(refused > 10 * TYPES.length, `only ${refused} were refused`);
});

it("gives TypeScript dates, decimals, options and tagged maps (F-222)", async () => {
  const types = (await exec(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, "types"])).stdout.replace(/[\s"]/g, "");
  for (const part of ["due?:string|null", "price:string", "{limit?:10|50}", "{by:card;number:string}|{by:bank;"])
    assert.ok(types.includes(part), part);
});

it("adds the gateway's limits, and gives a tool no enum of numbers (F-222)", () => {
  assert.match(JSON.stringify(bodyOf("search").properties.text), /"maxLength":20\b/);
  const tags = { type: "array", maxItems: 1000, items: { type: "string", maxLength: 3000 } };
  assert.deepEqual(bodyOf("search").properties.tags, tags);
  assert.doesNotMatch(JSON.stringify(inputOf("search")), /enum/);
});

it("names all wrong fields at once, without values (F-221)", async () => {
  for (const name of ["create", "judged"])
    assert.deepEqual(await detailsOf(WRONG, name), {
      attrs: ['invalid argument value for "attrs.due", expected date such as "2026-03-01" or null'],
      "attrs.due": ['expected date such as "2026-03-01" or null'],
      "attrs.lines.1.count": ["is missing"],
      "attrs.lines.1.price": ['expected decimal number as a string, such as "9.90"'],
      "attrs.title": ["can't be blank"],
    });
  assert.equal(Object.keys(await detailsOf({ lines: Array(5000).fill({}) })).length, 101);
});

it("names all wrong arguments, although one is empty or of another kind (F-221)", async () => {
  const wrong = { count: "", due: "2026-02-30", price: "abc" };
  for (const title of [undefined, null, 7, ["secret"]]) {
    const { json, text } = await call("flat", { ...wrong, title });
    assert.deepEqual(Object.keys(json.details).sort(), ["count", "due", "price", "title"]);
    assert.match(json.details.title[0], title ? /expected string$/ : /^missing or nil argument "title"/);
    assert.doesNotMatch(text, /secret/);
  }
  assert.match((await call("flat", { ...wrong, title: "x".repeat(21) })).json.message, /max 20 bytes/);
  assert.equal((await call("cast", { attrs: null })).status, 400);
});

it("takes a decimal without its leading zero, as a number input gives it (F-202)", async () => {
  const priced = (price) => call("flat", { title: "a", count: 1, due: "2026-03-01", price });
  assert.equal((await priced("-.25")).json, -2);
  for (const price of ["", ".", "1.", "e1"]) assert.equal((await priced(price)).status, 400);
});

it("names the known keys, and the fields or tags of a union (F-221)", async () => {
  const { json } = await call("search", { tags: [], options: { limt: 10 } });
  assert.deepEqual(json.details["options.*"], ['unknown key, expected "limit"']);
  assert.deepEqual((await detailsOf({ pay: { by: "bank" } }))["attrs.pay.iban"], ["is missing"]);
  assert.deepEqual((await detailsOf({ pay: { by: "cash" } }))["attrs.pay.by"], ['expected "card" or "bank"']);
});

it("names only arguments for a call without an answer (F-221)", async () => {
  assert.deepEqual(Object.keys(await detailsOf(WRONG, "cast")), ["attrs"]);
});

it("takes times without seconds, but no DateTime without an offset (F-202)", async () => {
  const args = { time: "10:00", local: "2026-03-01T10:00", moment: "2026-03-01T10:00+02:00" };
  assert.deepEqual((await call("plan", args)).json, ["10:00:00", "2026-03-01T10:00:00", "2026-03-01T08:00:00Z"]);
  const { json } = await call("plan", { time: "10:00.5", local: "2026-03-01T10", moment: args.local });
  assert.deepEqual(Object.keys(json.details), ["local", "moment", "time"]);
});

it("takes no range of hours for a time (F-5204)", async () => {
  const ranges = ["09:00-17:00", "09:00-17", "2026-03-01 10:00-12:00", "2026-03-01T10:00-12"];
  const times = { "09:00": "09:00:00", "09:00Z": "09:00:00", "2026-03-01 10:00+02:00": "2026-03-01T08:00:00Z" };
  const { json } = await call("hours", { texts: [...ranges, ...Object.keys(times)] });
  assert.deepEqual(json, [...ranges, ...Object.values(times)]);
  const sound = { time: "09:00:00-05:00", local: "2026-03-01T10:00+02:00", moment: "2026-03-01T10:00-05:00" };
  assert.deepEqual((await call("plan", sound)).json, ["09:00:00", "2026-03-01T10:00:00", "2026-03-01T15:00:00Z"]);
  const validate = new AjvJsonSchemaValidator().getValidator(bodyOf("plan"));
  const moment = "2026-03-01T10:00:00Z";
  assert.ok(validate({ ...sound, moment }).valid);
  for (const fault of [{ time: ranges[0] }, { local: ranges[2] }]) {
    assert.deepEqual(Object.keys((await call("plan", { ...sound, ...fault })).json.details), Object.keys(fault));
    assert.ok(!validate({ ...sound, moment, ...fault }).valid);
  }
});

it("sees a range only beside a string of the same union (F-5150)", async () => {
  const [at, moment] = ["2026-03-01 10:00-12:00", "2026-03-01T22:00:00Z"];
  assert.deepEqual((await call("unions", { lists: [at], maps: { at }, field: { at } })).json, [moment, moment, at]);
});

it("refuses wrong arguments before an acknowledgement that is the only answer (F-201, F-221)", async () => {
  const sound = { moment: "2026-03-01T10:00Z", local: "2026-03-01T10:00" };
  const faults = [{ moment: sound.local }, { moment: "" }, { moment: null }, { local: "2026-02-30T10:00" }];
  const statusOf = async (name, fault) =>
    (await call(name, { ...sound, ...fault }, newest, { prefer: "respond-async" })).status;
  for (const name of ["remind", "export"]) {
    assert.equal(await statusOf(name, {}), 202);
    for (const fault of faults) assert.equal(await statusOf(name, fault), 400, JSON.stringify([name, fault]));
  }
  assert.equal(await statusOf("export", { count: 10 }), 400);
  const awaited = await call("export", { moment: [], local: "", count: 10 });
  assert.deepEqual(Object.keys(awaited.json.details), ["count", "local", "moment"]);
});

it("keeps the zone of a DateTime that a before hook gives (F-201)", async () => {
  assert.equal((await call("zone_of", {})).json, "Europe/Berlin");
});

it("leaves the Idempotency-Key free after a wrapper's refusal, but not after the function's own (E-206)", async () => {
  const keyed = (key, name, args) => call(name, args, newest, { "idempotency-key": key });
  assert.equal((await keyed("a", "create", { attrs: { title: "a", due: "2026-02-30" } })).status, 400);
  assert.equal((await keyed("a", "create", { attrs: { title: "a", due: "2026-02-28" } })).status, 200);
  await keyed("b", "search", { tags: [], options: {} });
  assert.equal((await keyed("b", "search", { tags: [], options: {} })).headers["idempotent-replayed"], "true");
});

it("tells a wrapper's refusal from the function's own (F-202, E-3200)", async (t) => {
  const { socket } = spySocket(newest, { params: { user: "ada" } });
  t.after(() => socket.disconnect());
  const channel = socket.channel("api:lobby");
  channel.join();
  const outcomeOf = (name, args) =>
    new Promise((resolve) => {
      channel.on("phoenix_gen_api", ({ outcome }) => resolve(outcome));
      const request = { service: "forms", request_type: name, request_id: name, args, with_outcome: true };
      channel.push("phoenix_gen_api", request);
    });
  assert.equal(await outcomeOf("create", { attrs: { title: "a", due: "x" } }), "not_run");
  assert.equal(await outcomeOf("search", { tags: [], options: {} }), "answered");
});
