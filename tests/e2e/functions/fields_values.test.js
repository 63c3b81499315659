// `fields` changes no value: drawn Ecto records read as Jason writes them. With ECTO_LIBRARIES, a folder of compiled
// packages, the real Ecto, Decimal and Jason run, and RECORD=1 keeps Jason's text for the runs without them.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { AjvJsonSchemaValidator } = require("@modelcontextprotocol/client/validators/ajv");
const { ROOT, Run } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { post } = require("../support/http_client");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*"}]}]
services: [{service: bank, nodes: [svc@127.0.0.1], module: Bank, function: get_config}]
http_api: {path: /api, openapi: {public: true}}
`;
const LIBRARIES = process.env.ECTO_LIBRARIES;
const RECORDED_FILE = `${ROOT}/tests/data/exposed/bank_by_jason.json`;
const RECORDED = { seed: 1, count: 40 };
const DRAW = LIBRARIES ? { seed: Number(process.env.SEED ?? 1), count: 2000 } : RECORDED;
let run, newest, byJason;

const call = (name, args, gateway = newest) =>
  post(gateway, `/api/bank/${name}?user=ada`, args, { authorization: null });

async function resultOf(name) {
  await awaitTypes(newest);
  const { paths } = JSON.parse((await newest.get("/api/openapi.json")).body);
  return paths[`/api/bank/${name}`].post.responses[200].content["application/json"].schema;
}

// A difference between whole lists would be too long to read.
function assertRecords(actual, expected) {
  assert.equal(actual.length, expected.length, JSON.stringify(actual).slice(0, 200));
  expected.forEach((record, n) => assert.deepEqual(actual[n], record));
}

// What a selection leaves of JSON. A name with `true` keeps its whole value.
function pick(json, selection) {
  if (selection === true || json === null || typeof json !== "object") return json;
  if (Array.isArray(json)) return json.map((item) => pick(item, selection));
  const names = Object.keys(selection).filter((name) => name in json);
  return Object.fromEntries(names.map((name) => [name, pick(json[name], selection[name])]));
}

before(async () => {
  run = await Run.start();
  run.env.ERL_LIBS = LIBRARIES;
  const args = ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/bank.ex`];
  await promisify(execFile)("elixirc", args, { env: run.env });
  const svc = await run.beam("svc", { flags: `-pa ${run.dir}` });
  await svc.run("Application.put_env(:phoenix, :json_library, Jason)");
  newest = await run.gateway(SETTINGS, { name: "newest" });
  byJason = JSON.parse(LIBRARIES ? (await call("by_jason", DRAW)).json : fs.readFileSync(RECORDED_FILE));
});
after(() => run?.stop());

it("gives each value as Jason does, also in a large result and in a stream (F-5200)", async () => {
  assertRecords((await call("by_fields", DRAW)).json, byJason);
  const copies = Math.ceil(2000 / DRAW.count);
  assertRecords((await call("by_fields", { ...DRAW, copies })).json, Array(copies).fill(byJason).flat());
  const lines = (await call("streamed", DRAW)).text.trim().split("\n").map(JSON.parse);
  assertRecords(lines.filter((line) => line.result).map((line) => line.result), byJason);
});

it("selects inside a column, whatever is stored there (F-5201)", async () => {
  const theme = { theme: true };
  const selection = { settings: { ...theme, tags: { name: true } }, history: theme, home: { extra: theme } };
  assert.ok(byJason.some(({ settings }) => Object.keys(settings.theme ?? 0).includes("theme")), "a nested value");
  assertRecords((await call("inside", DRAW)).json, pick(byJason, selection));
});

it("still sends no groups of records from a virtual field (F-212)", async () => {
  for (const embedded of [false, true]) assert.equal((await call("grouped", { embedded })).status, 500);
});

it("has types that allow each record, also one with its defaults (F-5202)", async () => {
  const validate = new AjvJsonSchemaValidator().getValidator((await resultOf("by_fields")).items);
  for (const record of byJason) assert.equal(validate(record).errorMessage, undefined);
  for (const wrong of [{ name: 0 }, { balance: true }, { ratio: "1" }, { limits: { a: "1" } }])
    assert.equal(validate({ ...byJason[0], ...wrong }).valid, false, JSON.stringify(wrong));
});

it("leaves an association that is not loaded out of the type (F-211)", async () => {
  assert.deepEqual((await resultOf("find")).properties.home.required, ["city"]);
});

it("refuses an id beyond a bigint by a range", async () => {
  assert.deepEqual((await call("find", { id: 2 ** 53 })).json, { home: { city: `${2 ** 53}` } });
  assert.equal((await call("find", { id: 1e19 })).status, 400);
});

it("writes decimals without an exponent up to 100 digits, for exposed functions (F-5200)", async () => {
  const amounts = ["0E-8", "-2.5E-7", "2.0E+2", "1E+99", "1E+100", "1E-99", "1E-100"];
  const written = async (name) => (await call(name, { amounts })).json.amounts;
  const [large, small] = [`1${"0".repeat(99)}`, `0.${"0".repeat(98)}1`];
  assert.deepEqual(await written("plain"), ["0.00000000", "-0.00000025", "200", large, "1E+100", small, "1E-100"]);
  assert.deepEqual(await written("by_hand"), amounts);
});

const skip = !LIBRARIES && "needs the real Ecto and Jason: make phoenix T=ecto";
it("agrees with the records' encoder, and with the recording", { skip }, async () => {
  assertRecords((await call("by_encoder", DRAW)).json, byJason);
  const { json: text } = await call("by_jason", RECORDED);
  const lines = JSON.parse(text).map((record) => JSON.stringify(record));
  if (process.env.RECORD) fs.writeFileSync(RECORDED_FILE, `[\n${lines.join(",\n")}\n]\n`);
  assertRecords(JSON.parse(fs.readFileSync(RECORDED_FILE)), JSON.parse(text));
});
