// Draws FunConfigs and their calls for drawn_calls.test.js. A case names the dimensions in which it differs from a
// plain call. The tables give each choice as Elixir for lib/drawn.ex.
"use strict";
const { seeded } = require("../e2e/support/schema_requests");

const [FIRST, SECOND] = [':"svc1@127.0.0.1"', ':"svc2@127.0.0.1"'];
const USER = '%{name: "MARK_result", ssn: "MARK_field"}';
const SHORT_MS = 150;
const HANGS = "{:sleep, 20_000}";
const gives = (term) => `{:return, ${term}}`;

const RETURNS = {
  ok_map: gives(`{:ok, ${USER}}`),
  ok_list: gives(`{:ok, [${USER}]}`),
  ok_nested: gives(`{:ok, %{user: ${USER}}}`),
  ok_text: gives('{:ok, "MARK_result"}'),
  ok_number: gives("{:ok, 7}"),
  ok_nil: gives("{:ok, nil}"),
  ok_atom: gives("{:ok, :done}"),
  ok_struct: gives("{:ok, %Drawn.Account{}}"),
  ok_date: gives("{:ok, ~D[2026-03-01]}"),
  ok_tuple: gives('{:ok, {"MARK_result", 1}}'),
  ok_ok: gives(`{:ok, {:ok, ${USER}}}`),
  ok_error: gives('{:ok, {:error, "MARK_error"}}'),
  ok_keywords: gives('{:ok, [ssn: "MARK_field"]}'),
  ok_bytes: gives('{:ok, <<255, "MARK_result">>}'),
  ok_triple: gives(`{:ok, ${USER}, 1}`),
  bare_map: gives(USER),
  bare_list: gives(`[${USER}]`),
  bare_text: gives('"MARK_result"'),
  bare_struct: gives("%Drawn.Account{}"),
  atom_ok: gives(":ok"),
  atom_error: gives(":error"),
  atom_nil: gives("nil"),
  atom_true: gives("true"),
  error_atom: gives("{:error, :not_found}"),
  error_text: gives('{:error, "MARK_error"}'),
  error_map: gives('{:error, %{reason: "MARK_error"}}'),
  error_pair: gives('{:error, {:odd, "MARK_error"}}'),
  error_struct: gives("{:error, %Drawn.Account{}}"),
  error_triple: gives('{:error, "MARK_error", 1}'),
  other_tuple: gives('{:noreply, "MARK_result"}'),
  caught_exit: gives('{:EXIT, "MARK_crash"}'),
  badrpc: gives('{:badrpc, {:EXIT, "MARK_crash"}}'),
  raises: '{:raise, "MARK_crash"}',
  lacks_key: '{:fetch, %{hash: "MARK_crash"}}',
  fails_match: '{:error, {:badmatch, "MARK_crash"}}',
  exits: '{:exit, {:gone, "MARK_crash"}}',
  gets_signal: '{:signal, {:gone, "MARK_crash"}}',
  is_killed: "{:signal, :kill}",
  throws_ok: `{:throw, {:ok, ${USER}}}`,
  throws_error: '{:throw, {:error, "MARK_error"}}',
  hangs: HANGS,
};

const CHUNK = '{:result, "MARK_chunk"}';
const ENDINGS = {
  complete: `[${CHUNK}, :complete]`,
  last: `[${CHUNK}, {:last_result, "MARK_last"}]`,
  error: `[${CHUNK}, {:error, "MARK_stream_error"}]`,
  empty: "[:complete]",
  late: `[:complete, ${CHUNK}]`,
};

const PLACES = { both: "Drawn.Both", gateway: "Drawn.Gateway", service: "Drawn.Service", nowhere: "Drawn.Nowhere" };
const CRASHES = { raises: '{:raise, "MARK_hook_crash"}', exits: '{:exit, "MARK_hook_crash"}' };
const BEFORE = {
  pass: ":pass",
  sets_user: '{:request, %{user_id: "eve"}}',
  sets_roles: '{:request, %{user_roles: ["admin"]}}',
  sets_permission: '{:config, %{check_permission: {:role, ["nobody"]}}}',
  sets_encoder: "{:config, %{result_encoder: {Drawn.Both, :encoder, [-1, :ok_mask]}}}",
  rejects: gives('{:error, "MARK_rejection"}'),
  ok: gives(":ok"),
  nil: gives("nil"),
  hangs: HANGS,
  ...CRASHES,
};
const CALLBACK = {
  allows: gives("true"),
  has_user: ":has_user",
  denies: gives("false"),
  ok: gives(":ok"),
  throws_true: "{:throw, true}",
  ...CRASHES,
};
const ENCODER = {
  mask: ":mask",
  ok_mask: ":ok_mask",
  describe: ":describe",
  error: gives('{:error, "MARK_encoder_error"}'),
  raises: '{:fetch, %{hash: "MARK_crash"}}',
  throws: '{:throw, "MARK_crash"}',
};
const AFTER = {
  mask: ":mask",
  pass: ":pass",
  refuse: ":refuse",
  succeed: ":succeed",
  ok: gives(":ok"),
  ok_mask: ":ok_mask",
  mask_value: ":mask_value",
  nil: gives("nil"),
  false: gives("false"),
  error: gives(":error"),
  error_pair: gives("{:error, :not_yours}"),
  halt: gives("{:halt, :not_yours}"),
  no_response: gives("{:ok, :no_response}"),
  hangs: HANGS,
  ...CRASHES,
};

const PERMISSIONS = {
  authenticated: ":any_authenticated",
  owner: '{:arg, "v"}',
  role: '{:role, ["admin"]}',
  atom_role: "{:role, [:admin]}",
};
const RETRIES = { once: "1", same_node: "{:same_node, 1}", all_nodes: "{:all_nodes, 1}" };
const NODES = {
  both: `[${FIRST}, ${SECOND}]`,
  first: `[${FIRST}]`,
  second: `[${SECOND}]`,
  function: `{List, :wrap, [[${SECOND}, ${FIRST}]]}`,
  strings: `[${FIRST.slice(1)}]`,
  local: ":local",
};
const MODES = { hash: ":hash", round_robin: ":round_robin" };
const VERSIONS = {
  one: ["1.0.0"],
  two: ["1.9.0", "1.10.0"],
  disabled: ["1.0.0", "2.0.0"],
  prerelease: ["1.0.0", "1.0.0-rc.1"],
};

// A type, and the values that it takes. Any other type's value may be sent too. "@user" stands for the caller's id.
const UUID = "123e4567-e89b-12d3-a456-426614174000";
const manyKeys = (count) => Object.fromEntries(Array.from({ length: count }, (_, i) => [i, 0]));
const TYPES = {
  string: [":string", "@user", "eve", ""],
  short_string: ["{:string, 3}", "eve", "éé"],
  num: [":num", 1, -2.5],
  boolean: [":boolean", true, false],
  uuid: [":uuid", UUID],
  datetime: [":datetime", "2026-03-01T10:00:00+01:00", "2026-03-01T10:00:00Z"],
  naive_datetime: [":naive_datetime", "2026-03-01T10:00:00"],
  list: [":list", [1, "a"], [[]]],
  list_string: [":list_string", ["a"], []],
  list_num: ["{:list_num, 2}", [1, 2], [1, 2, 3]],
  list_uuid: [":list_uuid", [UUID]],
  list_map: [":list_map", [{ a: 1 }], "@wide"],
  map: [":map", { a: 1 }, { a: { b: 1 } }],
  checked_map: ['[type: :map, required: ["a"], accept: ["a", "b"]]', { a: 1 }, { a: 1, c: 1 }, { b: 1 }],
  atom_keys: ["[type: :map, required: [:a]]", { a: 1 }],
  optional: ["[type: :string, allow_nil?: true]", "eve", null, undefined],
  default: ["[type: :num, default_value: 18]", 1, undefined],
  odd_default: ['[type: :num, default_value: "none"]', 1, undefined],
  any: [":any", { a: [null] }],
};
const VALUES = Object.values(TYPES).flatMap(([, ...values]) => values);

function drawCase(seed, id) {
  const { below, pick } = seeded(seed * 100003 + id);
  const chance = (percent) => below(100) < percent;
  const key = (table) => pick(Object.keys(table));
  const c = {};
  const maybe = (percent, name, draw) => chance(percent) && (c[name] = draw());
  // The first choices of a table are the usual ones, and come more often.
  const hook = (percent, name, table, usual) => {
    if (!maybe(percent, name, () => (chance(45) ? Object.keys(table)[below(usual)] : key(table)))) return;
    maybe(55, `${name}_at`, () => pick(["gateway", "gateway", "gateway", "gateway", "service", "nowhere"]));
  };
  maybe(40, "type", () => pick(["async", "stream", "none"]));
  maybe(55, "returns", () => (chance(15) ? "error_text" : key(RETURNS))); // After hooks mask errors too.
  if (c.type === "stream") maybe(55, "ending", () => key(ENDINGS));
  maybe(20, "permission", () => key(PERMISSIONS));
  hook(15, "before", BEFORE, 1);
  hook(10, "callback", CALLBACK, 2);
  hook(35, "encoder", ENCODER, 2);
  hook(45, "after", AFTER, 1);
  maybe(10, "retry", () => key(RETRIES));
  maybe(10, "endless", () => true);
  maybe(10, "delayed", () => true);
  maybe(25, "nodes", () => key(NODES));
  maybe(10, "mode", () => key(MODES));
  maybe(10, "versions", () => key(VERSIONS));
  maybe(c.versions ? 50 : 2, "version", () => pick(["1.0.0", "1.9.0", "2.0.0", "0.0.0"]));
  maybe(20, "info", () => true);
  maybe(10, "limited", () => true);
  if (c.permission === "owner") c.argument = "string";
  else maybe(25, "argument", () => key(TYPES));
  if (c.argument) c.value = pick(chance(85) ? TYPES[c.argument].slice(1) : VALUES);
  if (c.argument) maybe(15, "as_map", () => true);
  maybe(3, "extra", () => true);
  maybe(20, "channel", () => pick(["open", "roles"]));
  maybe(c.channel === "open" ? 50 : 3, "guest", () => true);
  maybe(40, "admin", () => true);
  maybe(15, "forged", () => pick(["user_id", "user_roles", "device_id"]));
  if (!c.channel && !c.forged && !c.guest) maybe(20, "http", () => true);
  return withoutRaces(c);
}

// A short timeout must meet only what hangs, or a busy machine would decide the outcome. An acknowledged call would
// wait for its only node to return.
function withoutRaces(c) {
  const drop = (...names) => names.forEach((name) => [name, `${name}_at`].forEach((key) => delete c[key]));
  if (c.returns === "hangs") drop("callback", "endless", "retry");
  if (c.returns === "hangs" && c.nodes === "local") drop("nodes"); // The library may kill it before it has begun.
  if (c.before === "hangs") drop("after");
  if (c.after === "hangs") drop("before", "encoder");
  if (c.callback) drop("limited"); // The library may ask a stopped node, so either of two calls may be the first.
  if (c.nodes === "second" && c.type) drop("nodes");
  if (c.nodes === "local" && c.type) drop("retry");
  if (c.nodes === "local" && c.type && (c.type === "none" || c.retry)) drop("nodes");
  return c;
}

function drawSettings(seed) {
  const { below } = seeded(seed);
  return { detail_error: seed % 2 === 1, allow_client_version: below(100) >= 20 };
}

// Returns the fields of the case's FunConfigs, as Elixir.
function configsOf(c, id) {
  const hook = (name, fun, table) =>
    c[name] && `{${PLACES[c[`${name}_at`] ?? "both"]}, :${fun}, [${id}, ${table[c[name]]}]}`;
  const keywords = (fields) =>
    `[${Object.entries(fields).flatMap(([name, value]) => (value ? [`${name}: ${value}`] : []))}]`;
  const isStream = c.type === "stream";
  return (VERSIONS[c.versions] ?? [undefined]).map((name) => {
    const version = name && `"${name}"`;
    const sends = isStream && ENDINGS[c.ending ?? "complete"];
    const plan = keywords({ does: RETURNS[c.returns ?? "ok_map"], delay: c.delayed && 30, sends, version });
    return keywords({
      request_type: `"f${id}"`,
      mfa: `{Drawn, :call, [${id}, ${plan}]}`,
      nodes: NODES[c.nodes ?? "both"],
      choose_node_mode: MODES[c.mode],
      response_type: c.type && `:${c.type}`,
      request_info: c.info || isStream,
      version,
      disabled: name === "2.0.0",
      timeout: c.returns === "hangs" ? SHORT_MS : c.endless && ":infinity",
      hook_timeout: [c.before, c.after].includes("hangs") && SHORT_MS,
      retry: RETRIES[c.retry],
      arg_types: c.argument && `%{"v" => ${TYPES[c.argument][0]}}`,
      arg_orders: c.argument && (c.as_map ? ":map" : '["v"]'),
      check_permission: PERMISSIONS[c.permission],
      permission_callback: hook("callback", "callback", CALLBACK),
      before_execute: hook("before", "before", BEFORE),
      result_encoder: hook("encoder", "encoder", ENCODER),
      after_execute: hook("after", "later", AFTER),
    });
  });
}

// Returns the socket's parameters and the payload. Names end in ~suffix, so that each pass has its own rate limits.
function callOf(c, id, suffix) {
  const user = `ann~${suffix}`;
  const value = c.value === "@user" ? user : c.value === "@wide" ? [manyKeys(1001)] : c.value;
  const forgeries = { user_id: `eve~${suffix}`, user_roles: ["admin"], device_id: "phone" };
  return {
    query: new URLSearchParams({ ...(!c.guest && { user }), roles: c.admin ? "admin" : "reader" }).toString(),
    topic: `${c.channel ?? "api"}:lobby`,
    payload: {
      service: "drawn",
      request_type: `f${id}`,
      request_id: `r~${suffix}`,
      version: c.version,
      args: { v: value, other: c.extra },
      ...(c.forged && { [c.forged]: forgeries[c.forged] }),
    },
  };
}

module.exports = { callOf, configsOf, drawCase, drawSettings };
