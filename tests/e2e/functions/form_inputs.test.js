// A form sends its inputs as they are, and gets what a controller would answer (F-202, F-8120, E-205).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { ROOT, Run, ctl, eventually, httpGet } = require("../harness");
const desk = require("../support/helpdesk");
const { post } = require("../support/http_client");

const ID = "550e8400-e29b-41d4-a716-446655440000";
let run, node, gateway;

const call = (name, args) => post(gateway, `/api/claims/${name}`, args, { authorization: `Bearer ada.${desk.SECRET}` });
const pay = (amount) => call("pay", { id: ID, at: "2026-03-01T10:00Z", terms: { amount, days: 1 } });
const issuesOf = ({ json }) => Object.fromEntries(json.issues.map(({ path, message }) => [path, message]));

before(async () => {
  run = await Run.start();
  node = await run.beam("svc", { flags: `-pa ${ROOT}/build/service` });
  await desk.compile(run, node, "claims.exs");
  gateway = await run.gateway(desk.settingsFor(node, "Claims"));
  await eventually(async () => (await call("log_in", {})).status === 401, "the service is there");
});
after(() => run?.stop());

it("takes a blank date, time, decimal, UUID or word for null, at any depth, and a blank text as it is", async () => {
  const attrs = { title: "", amount: "", spent_on: "", category: "", lines: [{ at: "", receipt: "" }] };
  const got = { title: "", amount: null, spent_on: null, category: null, lines: [{ at: null, receipt: null }] };
  assert.deepEqual((await call("create", { attrs })).json, got);
});

it("leaves a blank input to the changeset, which knows the field's default, if the type has <<>>", async () => {
  const attrs = { amount: "", category: "", days: "" };
  assert.deepEqual((await call("update", { attrs, id: "" })).json, [attrs, ""]);
  const { json } = await call("update", { attrs: { days: 31 } });
  assert.equal(json.issues[0].message, "must be less than or equal to %{number}");
  assert.match(json.message, /expected integer from 1 up to 30 or null$/);
  assert.match((await ctl(gateway, "types")).out, /"category"\?: "food" \| "travel" \| null; "days"\?: number \| null/);
});

it("takes no blank input for null under an optional key, where null clears a field", async () => {
  assert.deepEqual(issuesOf(await call("update", { attrs: { spent_on: "" } })), { "attrs.spent_on": "is invalid" });
  assert.deepEqual((await call("update", { attrs: { spent_on: null } })).json, [{ spent_on: null }, null]);
});

it("takes a blank input for null in a whole argument too, and shows a permission callback the same", async () => {
  for (const name of ["search", "audit"])
    assert.deepEqual((await call(name, { id: "", since: "", until: "", day: "" })).json, [null, null, null, null]);
  assert.equal((await call("audit", { id: ID, since: "", until: "", day: "" })).status, 403);
});

it("says that a required input can't be blank, and that a number is no text", async () => {
  const blank = "can't be blank";
  const answer = await call("pay", { id: "", at: "", terms: { amount: "", days: "" } });
  assert.deepEqual(issuesOf(answer), { id: blank, at: blank, "terms.amount": blank, "terms.days": "is invalid" });
});

it("refuses a decimal that the node's Decimal would not read again", async () => {
  const [most, tooMany] = [33, 34].map((places) => `1.${"1".padStart(places, "0")}`);
  assert.equal((await pay(tooMany)).json, `${tooMany.replace(".", "")}e-34`, "without that library");
  const library = process.env.DEPS_DIR
    ? `Kernel.ParallelCompiler.compile(Path.wildcard("${process.env.DEPS_DIR}/decimal/lib/**/*.ex")); :ok`
    : "defmodule Decimal, do: def(parse(_more_than_34_digits), do: :error); :ok";
  await node.run(library, 120000);
  assert.equal((await pay(most)).json, `${most.replace(".", "")}e-33`);
  assert.deepEqual(issuesOf(await pay(tooMany)), { "terms.amount": "is invalid" });
});

it("answers :unauthorized with 403 if the function demands a user, and otherwise with 401", async () => {
  for (const [how, message] of Object.entries({ atom: "unauthorized", pair: "Not your claim", map: "unauthorized" })) {
    const { status, json } = await call("approve", { how });
    assert.deepEqual([status, json.code, json.message], [403, "permission_denied", message]);
  }
  assert.equal((await call("log_in", {})).json.code, "unauthenticated");
});

it("describes those answers so", async () => {
  const { paths } = JSON.parse((await httpGet(gateway.port, "/api/openapi.json")).body);
  const statuses = (name) => Object.keys(paths[`/api/claims/${name}`].post.responses).filter((s) => /40[13]/.test(s));
  assert.deepEqual([statuses("approve"), statuses("log_in")], [["403"], ["401"]]);
  assert.match((await ctl(gateway, "types")).out, /"code": "permission_denied"; "details"\?: \{ "owner": string \}/);
});
