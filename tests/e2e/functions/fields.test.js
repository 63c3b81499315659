// What the gateway does for `fields` and for the encoders of exposed streams. tests/mix has the selection itself.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, ROOT, Run, eventually } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { post } = require("../support/http_client");

const exec = promisify(execFile);
const settings = (socket) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*"}]}]
services: [{service: desk, nodes: [svc@127.0.0.1], module: Desk, function: get_config}]
requests: {retry_on_error: true, fallback_on_exit: true}
http_api: {path: /api, openapi: {public: true}}
mcp: {path: /mcp, functions: ["desk/*"]}
control: {socket: ${socket}}
`;
const TICKET = { id: 1, price: "9.90", due: "2026-03-01", votes: null, parent: { id: 2 }, siblings: [{ id: 2 }] };
let run, svc, newest;

const call = (gateway, name, args = {}) => post(gateway, `/api/desk/${name}?user=ada`, args, { authorization: null });
const ctl = async (name, ...args) =>
  (await exec(BINARY, ["ctl", "-s", `${run.dir}/${name}.sock`, ...args]).catch((failed) => failed)).stdout;

async function reported(text) {
  const has = (word) => svc.run(`inspect(Agent.get(:events, & &1), limit: :infinity) =~ "${word}"`);
  await eventually(async () => (await has(text)) === "true", `the report of ${text}`);
  assert.equal(await has("secret"), "false");
}

before(async () => {
  run = await Run.start();
  await exec("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/desk.ex`]);
  svc = await run.beam("svc", { flags: `-pa ${run.dir}` });
  await svc.run(`Agent.start(fn -> 0 end, name: :writes); Agent.start(fn -> [] end, name: :events)
    :logger.add_handler(:tracker, Desk, %{level: :error})`);
  newest = await run.gateway(settings(`${run.dir}/newest.sock`), { name: "newest" });
});
after(() => run?.stop());

it("sends the selected fields by HTTP and MCP (F-210)", async () => {
  assert.deepEqual((await call(newest, "list")).json, [TICKET]);
  const message = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: "desk_list" } };
  const { json } = await post(newest, "/mcp?user=ada", message, { authorization: null, accept: "application/json" });
  assert.deepEqual(JSON.parse(json.result.content[0].text), [TICKET]);
  const { text } = await call(newest, "rows");
  assert.match(text, /\{"id":1\}/);
});

it("knows the macro's mark (F-208)", () => assert.doesNotMatch(newest.log(1000), /is not known to this gateway/));

it("gives the types exactly those fields, and keeps the declared errors (F-211)", async () => {
  await awaitTypes(newest);
  const { body } = await newest.get("/api/openapi.json");
  const { responses } = JSON.parse(body).paths["/api/desk/list"].post;
  const { required, properties } = responses[200].content["application/json"].schema.items;
  assert.deepEqual(required, Object.keys(TICKET));
  assert.deepEqual(Object.keys(properties).sort(), Object.keys(TICKET).sort());
  assert.doesNotMatch(body, /secret/);
  const types = (await ctl("newest", "types")).replace(/[\s";]/g, "");
  const wanted = ["price:string|null", "votes:number|null", "parent:{id:number}|null", "{id:numbertag?:string}"];
  for (const part of [...wanted, "closed"]) assert.ok(types.includes(part), `${part} in ${types}`);
  assert.match(types, /siblings:(Array<\{id:number\}>|\{id:number\}\[\])/);
});

it("never repeats a call whose association is not loaded (F-212)", async () => {
  await svc.run("Agent.update(:writes, fn _ -> 0 end)");
  assert.equal((await call(newest, "create")).status, 500);
  assert.equal(await svc.run("Agent.get(:writes, & &1)"), "1");
});

it("names that association in both logs, without values (F-212)", async () => {
  assert.match((await call(newest, "create")).text, /Internal Server Error/);
  await newest.waitLine(/parent\.children: the association is not loaded/);
  await reported("parent.children: the association is not loaded");
  assert.match((await call(newest, "unloaded")).text, /Internal Server Error/);
  await reported("siblings: the association is not loaded");
});

it("keeps the rows that a stream throws out of the node's log (F-212)", async () => {
  for (const lazily of [false, true]) {
    await svc.run("Agent.update(:events, fn _ -> [] end)");
    assert.match((await call(newest, "throws", { lazily })).text, /Internal Server Error/);
    await reported("nocatch");
  }
});

it("refuses a stream that only inherits an encoder (F-213)", async () => {
  const refused = await call(newest, "inherits");
  assert.equal(refused.status, 500);
  assert.doesNotMatch(refused.text, /unencoded/);
  await newest.waitLine(/request_type="inherits".*result_encoder: nil/);
  await eventually(async () => /desk\/inherits is refused/.test(await ctl("newest", "health")), "the finding");
});

it("serves a hand-written stream with an encoder, and warns once (F-213)", async () => {
  await ctl("newest", "pull", "desk");
  assert.match((await call(newest, "by_hand")).text, /unencoded/);
  assert.equal(newest.log(1000).match(/do not pass its result_encoder.*by_hand/g)?.length, 1);
  assert.doesNotMatch(await ctl("newest", "health"), /by_hand/);
});

it("leaves a date to the application's Nestru.Encoder (F-210, E-2311)", async () => {
  await svc.run(`unless Code.ensure_loaded?(Nestru.Encoder) do
    defprotocol Nestru.Encoder, do: def(gather_fields_from_struct(struct, context))
  end; :ok`, 60000);
  await svc.run(`defimpl Nestru.Encoder, for: Date do
    def gather_fields_from_struct(_, _), do: {:ok, "a day"}
  end; :ok`, 60000);
  const selected = `{:ok, [%{mfa: {Desk, list, []}} | _]} = Desk.get_config()
    {:ok, [ticket]} = apply(Desk, list, [%{user_id: "ada"}]); {ticket.due, ticket.price}`;
  assert.equal(await svc.run(selected, 60000), '{~D[2026-03-01], "9.90"}');
});
