// Gives the table of calls, and hooks that return all kinds of terms, to the real programs of the earlier releases.
// A call that one of them has answered may fail today only as one of CORRECTIONS.
// @slow needs the programs of earlier releases
// @unwatched it compares with releases that have no watchers
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, Run, patience, sleep } = require("../harness");
const { RELEASES } = require("../support/releases");
const { TOPIC } = require("../../gen_api/frames");
const { payloadsOf, serviceSource } = require("../../gen_api/service");
const table = require("../../gen_api/table");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: table, nodes: [svc@127.0.0.1], module: Table, function: configs}]
`;

// Each correction stands in CHANGELOG.md.
const CORRECTIONS = [
  { call: /^hook_adds_atom_key |^hook_terms .* %\{:a => :b, "a" => 1\}$/, why: "a hook gives one name twice" },
  { call: /^hook_terms :(list_)?uuid .*jane@example/, why: "16 bytes are no UUID without its version" },
  { call: /^(nestru_raises|no_encoder) /, only: "f8d4e60", why: "a struct without an encoder showed all its fields" },
  { call: /^hook_returns_ok /, only: "f8d4e60", why: "a hook that was not understood let the request pass" },
];

const TYPES = [
  ...":string :num :boolean :uuid :datetime :naive_datetime :map :any".split(" "),
  ...":list :list_string :list_num :list_uuid :list_map".split(" "),
  "[type: :map, max_items: 5]",
  '[type: :map, required: ["a"], accept: ["a"]]',
  "[type: :string, allow_nil?: true]",
];
const VALUES = [
  ...':paid nil true "text" <<255>> 7 1.5 10**30 ~c"ab" [] {1,2} [{:a,1}] MapSet.new([:a,1])'.split(" "),
  ...'~D[2031-05-06] ~T[07:08:09] "jane@example.com" :"123e4567-e89b-12d3-a456-426614174000"'.split(" "),
  "~U[2031-05-06 07:08:09Z]",
  "~N[2031-05-06 07:08:09]",
  "%{__struct__: Decimal, sign: 1, coef: 15, exp: -1}",
  "%Shop.Plain{id: :a}",
  "%{1 => 2}",
  '%{:a => :b, "a" => 1}',
];
const TERMS = VALUES.flatMap((value) =>
  value.includes(":a =>") ? [value] : [value, `[${value}]`, `%{a: ${value}}`, `%{"a" => [${value}]}`],
);

// The client chooses a term by its index. The hook puts it in that index's place, and the function shows what it got.
const HOOKS = `defmodule Terms do
  def put(request, config), do: {:ok, %{request | args: %{"v" => Enum.at([${TERMS}], request.args["v"])}}, config}
end`;
const termRows = TYPES.map((type, t) => ({
  name: `hook_terms_${t}`,
  params: "v",
  does: "inspect(v)",
  config: `arg_types: %{"v" => ${type}}, arg_orders: ["v"], before_execute: {Terms, :put}`,
  send: TERMS.map((_, v) => ({ args: { v } })),
  label: (i) => `hook_terms ${type} ${TERMS[i]}`,
}));
const requestRows = [
  '%{args: %Shop.Plain{id: "a"}}',
  "%{args: %{id: :a}}",
  '%{args: %{"id" => "a"}, user_id: :ann, device_id: 7, version: nil}',
].map((fields, i) => ({
  name: `hook_request_${i}`,
  params: "id",
  does: "id",
  config: `arg_types: %{"id" => :string}, arg_orders: ["id"], before_execute: {Shop.Hooks, :merge, [${fields}]}`,
}));
const rows = [...Object.values(table).flat(), ...termRows, ...requestRows];
const called = rows.filter((row) => !row.payloads && !row.leaves);

const built = RELEASES.filter((release) => !release.skip);
const answers = new Map(); // by commit
let run, svc, today;

// Returns the last result of a request, or undefined if it has failed, or has not ended within ms.
async function resultOf(conn, payload, ms) {
  const frames = conn.inbox.items;
  frames.length = 0;
  conn.send(["1", "2", TOPIC, "api", payload]);
  for (const end = Date.now() + ms; Date.now() < end; await sleep(2)) {
    const all = frames.map((frame) => (frame.startsWith("[") ? JSON.parse(frame) : []));
    const pushes = all.filter((f) => f[3] === "api" && f[4].request_id === payload.request_id).map((f) => f[4]);
    if (pushes.some((push) => !push.success) || all.some((frame) => frame[3] === "phx_error")) return undefined;
    const last = pushes.find((push, i) => !push.has_more && !(push.async && i === 0));
    if (last) return JSON.stringify(last.result);
  }
  return undefined;
}

// Returns the results of the calls that the program answers. waitFor tells how long a call may take.
async function answersOf(name, binary, waitFor) {
  await svc.run("Shop.Service.reset()");
  const gateway = await run.gateway(SETTINGS, { name, binary, defaults: null });
  const results = new Map();
  const left = called.values();
  const work = async () => {
    for (const row of left) {
      const conn = await (await Conn.open(gateway, `${row.query ?? "user_id=u1"}&vsn=2.0.0`)).join(TOPIC);
      for (const [i, payload] of payloadsOf(row).entries()) {
        const call = row.label?.(i) ?? `${row.name} ${i}`;
        const result = await resultOf(conn, payload, waitFor(call));
        if (result !== undefined) results.set(call, result);
      }
      conn.terminate();
      await sleep(100); // The releases limit the connects of an address.
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  gateway.stopping = true;
  await gateway.kill();
  return results;
}

before(async () => {
  if (!built.length) return;
  run = await Run.start();
  svc = await run.beam("svc");
  for (const file of ["standins.exs", "lib/service.ex"])
    await svc.run(`Code.require_file("${path.join(ROOT, "tests/gen_api", file)}"); :ok`);
  await svc.run(`${HOOKS}\n${serviceSource(rows)}`);
  for (const { commit, program } of built) answers.set(commit, await answersOf(`r${commit}`, program, () => 2000));
  const wasAnswered = (call) => [...answers.values()].some((results) => results.has(call));
  today = await answersOf("today", undefined, (call) => (wasAnswered(call) ? patience(30000) : 0));
});
after(() => run?.stop());

const lost = (results) => [...results.keys()].filter((call) => !today.has(call));

for (const { commit, version, skip } of RELEASES)
  it(`what ${version} (${commit}) answered is answered today`, { skip }, (t) => {
    const results = answers.get(commit);
    t.diagnostic(`${results.size} calls`);
    assert.ok(results.size > 300, `only ${results.size} calls were answered`);
    assert.deepEqual(
      lost(results).filter((call) => !CORRECTIONS.some((c) => c.call.test(call) && (c.only ?? commit) === commit)),
      [],
    );
  });

const skip = RELEASES.find((release) => release.skip)?.skip;

it("a hook's term arrives as in the last release that took it (E-042)", { skip }, () => {
  const expected = new Map([...answers.values()].flatMap((results) => [...results]));
  const calls = [...expected.keys()].filter((call) => /^hook_(terms|request)/.test(call) && today.has(call));
  const pairs = (results) => Object.fromEntries(calls.map((call) => [call, results.get(call)]));
  assert.deepEqual(pairs(today), pairs(expected));
});

it("each correction is needed", { skip }, () => {
  const all = [...answers.values()].flatMap(lost);
  assert.deepEqual(
    CORRECTIONS.filter((correction) => !all.some((call) => correction.call.test(call))),
    [],
  );
});
