// An error atom that a function's @spec declares reaches the caller by name (E-3201).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, freePort, httpGet } = require("../harness");
const { post } = require("../support/http_client");
const { jwt, startGateway, startTill } = require("../support/till");

const settings = (more) => `http_api: {path: /api, openapi: {public: true}}
mcp: {path: /mcp, functions: ["till/*"]}
requests: {retry_on_error: true, ${more}}`;
const HEADERS = { authorization: `Bearer ${jwt("ann")}` };
let run, till, gateway, hiding;

const byHttp = (name, args, at = gateway) => post(at, `/api/till/${name}`, args, HEADERS);
const returning = (code) => ({ id: "1", how: `return ${code}` });

async function byMcp(name, args) {
  const body = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: `till_${name}`, arguments: args } };
  return JSON.parse((await post(gateway, "/mcp", body, HEADERS)).json.result.content[0].text);
}

async function byChannel(name, args) {
  const conn = await (await Conn.open(gateway, `vsn=2.0.0&token=${jwt("ann")}`)).join();
  conn.send(["1", "2", "api:lobby", "api", { service: "till", request_type: name, request_id: "r", args }]);
  for (;;) {
    const [, , , event, response] = await conn.recvJson();
    if (event === "api" && !response.success) return response;
  }
}

before(async () => {
  run = await Run.start();
  till = await startTill(run);
  gateway = await startGateway(run, settings("spec_arguments: false"));
  hiding = await startGateway(run, settings("declared_errors: false"), { name: "hiding" });
});
after(() => run?.stop());

it("names the errors of the first calls, before which nobody has read the specs", async () => {
  const answers = await Promise.all([
    byChannel("close", {}),
    byChannel("watch", { id: "1", how: "refuse" }),
    byChannel("async", { id: "1", how: "refuse" }),
  ]);
  assert.deepEqual(answers.map(({ code }) => code), ["still_open", "out_of_stock", "out_of_stock"]);
});

for (const [value, status, code] of [
  ["{:error, :out_of_stock}", 422, "out_of_stock"],
  ['{:error, :"é \\"x\\""}', 422, 'é "x"'],
  ['{:error, {:too_few, ["secret"]}}', 422, "too_few"],
  ["{:error, :secret, :step_failed, %{secret: 1}}", 422, "step_failed"],
  ["{:error, :not_found}", 404, "not_found"],
  ["{:error, :timeout}", 504, "deadline_exceeded"],
  ["{:error, :secret}", 500, "internal"],
  ["{:error, :enospc}", 500, "internal"],
  ["{:error, :fraud_suspected}", 500, "internal"],
  ["{:error, :already_exists}", 409, "already_exists"],
  ["{:error, :still_open}", 500, "internal"],
  ['{:error, "out_of_stock"}', 500, "internal"],
  ["{:error, nil}", 500, "internal"],
  ["exit({:error, :out_of_stock})", 500, "internal"],
]) {
  it(`answers ${value} with ${code} by HTTP, channel and MCP`, async () => {
    const http = await byHttp("sync", returning(value));
    const answers = [http.json, await byChannel("sync", returning(value)), await byMcp("sync", returning(value))];
    assert.deepEqual([http.status, ...answers.map((answer) => answer.code)], [status, code, code, code]);
    assert.doesNotMatch(JSON.stringify(answers), /secret|"can_retry":true/);
  });
}

for (const [reason, code, message, details] of [
  ["{:too_many, %{max: 3}}", "too_many", "too_many", { max: 3 }],
  ['{:declined, "No funds"}', "declined", "No funds"],
  ['{:late, "Too late", since: ~D[2026-01-02]}', "late", "Too late", { since: "2026-01-02" }],
  ["{:too_many, %{max: 3, secret: 1}}", "too_many", "too_many"],
  ['{:too_many, "secret"}', "too_many", "too_many"],
  ["{:declined, %{secret: 1}}", "declined", "declined"],
  ['{:failed, "secret"}', "failed", "failed"],
  ["{:failed, %{secret: 1}}", "failed", "failed"],
  ["{:partly, %{id: 1, cause: :secret}}", "partly", "partly"],
  ["{:unreadable, :enospc}", "unreadable", "unreadable"],
  ['{:raised, %ArgumentError{message: "secret"}}', "raised", "raised"],
  ["{:too_many, %{}}", "too_many", "too_many"],
  ['{:too_many, %{"max" => 3}}', "too_many", "too_many"],
  ["{:declined, :secret}", "declined", "declined"],
  ["{:card, :stolen}", "card", "stolen"],
  ["{:card, :secret}", "card", "card"],
  ['{:card, "secret"}', "card", "card"],
  ['%{code: :card, message: "secret"}', "card", "card"],
  ["{:why, %{reason: :closed}}", "why", "why", { reason: "closed" }],
  ['{:why, %{reason: "secret"}}', "why", "why"],
  ["{:why, %{reason: %{secret: 1}}}", "why", "why"],
  ["{:until, ~U[2026-01-02 03:04:05Z]}", "until", "until", "2026-01-02T03:04:05Z"],
  ["{:until, ~D[2026-01-02]}", "until", "until"],
  ["{:until, %{secret: 1}}", "until", "until"],
  ["{:invalid, %{secret: 1}}", "invalid", "invalid"],
  ["{:rows, [%{secret: 1}]}", "rows", "rows"],
  ["{:moved, %{secret: 1}}", "moved", "moved"],
  ["{:sizes, [1, 9]}", "sizes", "sizes", [1, 9]],
  ["{:sizes, []}", "sizes", "sizes", []],
  ["{:sizes, [1, 10]}", "sizes", "sizes"],
  ["{:limits, max: -300}", "limits", "limits", { max: -300 }],
  ["{:limits, []}", "limits", "limits", {}],
  ["{:counts, %{a: 1.5, b: :none}}", "counts", "counts", { a: 1.5, b: "none" }],
  ['{:counts, %{"secret" => 1}}', "counts", "counts"],
  ["{:counts, ~D[2026-01-02]}", "counts", "counts"],
  ["{:unpaid, [nil, %{by: :bank, last: 7}]}", "unpaid", "unpaid", [null, { by: "bank", last: 7 }]],
  ['{:unpaid, [nil, %{by: :bank, last: "secret"}]}', "unpaid", "unpaid"],
]) {
  it(`tells of ${reason} what the @spec spells out (E-3202, E-9504)`, async () => {
    const args = returning(`{:error, ${reason}}`);
    const answers = [(await byHttp("order", args)).json, await byChannel("order", args), await byMcp("order", args)];
    for (const answer of answers)
      assert.deepEqual([answer.code, answer.message ?? answer.error, answer.details], [code, message, details]);
  });
}

it("warns of a message and of details that differ from their type", async () => {
  const fresh = await startGateway(run, settings(""), { name: "warning" });
  await byHttp("order", returning('{:error, {:late, :secret, since: "secret"}}'), fresh);
  await fresh.waitLine(/the message of an error is left out/);
  await fresh.waitLine(/the details of an error are left out.*differ from their type/);
});

it("types those details", async () => {
  const types = await gateway.ctl("types");
  assert.match(types, /\{ "code": "too_many"; "details"\?: \{ "max": number \} \}/);
  assert.match(types, /\{ "code": "late"; "details"\?: \{ "since"\?: string \} \}/);
  assert.doesNotMatch(types, /"cause"|"code": "(rows|moved)"; "details"\?: (?!unknown)/);
});

it("counts one as a refusal, under its name", async () => {
  const admin = await freePort();
  const fresh = await startGateway(run, `admin: {port: ${admin}}\n${settings("")}`, { name: "counting" });
  await byHttp("close", {}, fresh);
  await fresh.waitLine(/level=info.*function returned an error.*class=invalid_request code="?still_open/);
  const { body } = await httpGet(admin, "/metrics");
  assert.match(body, /^beamgate_requests_total\{result="internal"\} 0$/m);
  assert.match(body, /^beamgate_requests_total\{result="invalid_request"\} 1$/m);
  assert.match(body, /^beamgate_declared_errors_total\{service="till",request_type="close",code="still_open"\} 1$/m);
  const { failed, refused } = JSON.parse((await httpGet(admin, "/failures.json")).body);
  assert.deepEqual([failed, refused.map((row) => row.class)], [[], ["still_open"]]);
});

it("is retried as a hidden error is", async () => {
  for (const [at, code] of [[gateway, "out_of_stock"], [hiding, "unavailable"]]) {
    assert.equal((await byHttp("retried", { id: code, how: "refuse" }, at)).json.code, code);
    assert.equal((await till.ids("ran")).filter((id) => id === code).length, 2);
  }
  await byHttp("retried", { id: "multi", how: "return {:error, :step, :step_failed, %{}}" });
  assert.equal((await till.ids("ran")).filter((id) => id === "multi").length, 1);
});

it("hides the atom if an after hook has replaced the error", async () => {
  const args = { id: "1", how: "refuse" };
  const [masked, hidden] = [await byHttp("hooked", args), await byHttp("hooked", args, hiding)];
  assert.deepEqual([masked.status, masked.json.code], [hidden.status, hidden.json.code]);
  assert.equal((await byHttp("watched", args)).json.code, "out_of_stock");
});

it("keeps the whole reason for an operator, and with detail_error", async () => {
  const args = returning("{:error, {:too_few, 3}}");
  const detailed = await startGateway(run, settings("detail_error: true"), { name: "detailed" });
  const { json } = await byHttp("sync", args, detailed);
  assert.equal(json.code, "too_few");
  assert.equal(json.message, "Internal Server Error: {:error, {:too_few, 3}}");
  const multi = await byHttp("sync", returning("{:error, :step, :step_failed, %{}}"), detailed);
  assert.deepEqual([multi.json.code, multi.json.message], ["step_failed", "Unexpected execution result"]);
  const said = await gateway.ctl("call", "till", "sync", JSON.stringify(args)).catch((e) => e.stdout + e.stderr);
  assert.match(said, /ctl: too_few: \{:error, \{:too_few, 3\}\}/);
});

it("lists the names in OpenAPI and TypeScript", async () => {
  const { paths } = JSON.parse((await gateway.get("/api/openapi.json", { ms: 60000 })).body);
  const { schema } = paths["/api/till/sync"].post.responses[422].content["application/json"];
  const codes = schema.anyOf.flatMap((choice) => choice.properties.code.enum);
  assert.deepEqual(codes, ["invalid_argument", "out_of_stock", 'é "x"', "too_few", "step_failed"]);
  assert.ok(paths["/api/till/sync"].post.responses[409]);
  assert.match(JSON.stringify(paths["/api/till/watch"].post.responses), /out_of_stock/);
  assert.match(await gateway.ctl("types"), /error: .*\| "still_open"/);
  assert.doesNotMatch(await hiding.ctl("types"), /still_open/);
});

it("hides the errors of a stripped module, and logs why", async () => {
  await till.run(`{:ok, _} = :beam_lib.strip(~c"${run.dir}/Elixir.Till.beam")`);
  const fresh = await startGateway(run, settings("spec_arguments: false"), { name: "fresh" });
  assert.equal((await byHttp("close", {}, fresh)).status, 500);
  await fresh.waitLine(/an error stays hidden.*module="?Elixir.Till.*it is stripped/);
  await byHttp("order", returning('{:error, {:conflict, "taken"}}'), fresh);
  await fresh.waitLine(/the message of an error is left out.*@spec cannot be read: it is stripped/);
});
