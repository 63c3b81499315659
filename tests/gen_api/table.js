// One table of functions and the requests that call them. gen_api.test.js runs each row against the library's
// gateway and against beamgate, and both must send the same frames. The fields of a row are:
//
//   name      the request type
//   does      the body of the Elixir function; lib/service.ex has its structs and helpers
//   params    the function's parameters
//   config    FunConfig fields, or a list of them for several versions
//   send      the requests, as the fields that differ from a plain one; the default is one plain request
//   payloads  whole payloads instead
//   leaves    the client leaves the channel right after its requests
//   query     the socket's parameters
//   ignore    a pattern for text that is not compared: a wait, or a size that beamgate only estimates (E-020)
//   differs   why beamgate deliberately answers otherwise
//   beamgate  what it sends then, as a function of the row's name
"use strict";
const { TOPIC, failure, push, reply, response } = require("./frames");

const INTERNAL = "Internal Server Error";
const succeeds = (result) => (name) => [push({ result }), reply("ok", name)];
const fails = (error) => (name) => [failure(error), reply("ok", name)];
const refuses = (text) => () => [failure("Request processing failed"), reply("error", text)];
const invalid = (text, request_id = "r1") => () => [
  failure(`Invalid request: ${text}`, 1, { request_id }),
  reply("error", text),
];
const accepts = (last) => (name) => [push({ async: true }), reply("ok", name), last];
const chunk = (result, has_more = true) => push({ async: true, has_more, result });
const streams = (...rest) => (name) => [chunk("init"), reply("ok", name), ...rest];
const started = chunk(response({ result: "started" }));

const returns = (name, value, more) => ({ name, does: `{:ok, ${value}}`, ...more });
const NO_JSON = {
  differs: "A result without JSON is answered with an error; the library's channel crashes (E-010).",
  beamgate: fails(INTERNAL),
};
const HIDDEN_CRASH = {
  differs: "What a before hook has raised may hold a secret, and is not shown (E-043).",
  beamgate: fails('hook rejected: "hook failed"'),
};
const withoutNestru = (result) => ({
  differs: "A struct without Nestru.Encoder is encoded all the same; the library's channel crashes (E-229, E-231).",
  beamgate: succeeds(result),
});

const mayRetry = (error) => (name) => [failure(error, 1, { can_retry: true }), reply("ok", name)];

// These rows run first, because they must be within a minute of the connection to the node.
const newNode = [
  {
    name: "undefined_function",
    config: "mfa: {Table, :no_such_function, []}",
    differs: "A client may retry a function that its nodes have lacked for less than a minute (E-185).",
    beamgate: mayRetry("Service temporarily unavailable"),
  },
  {
    name: "hook_is_undefined",
    does: "1",
    config: "before_execute: {Shop.Hooks, :no_such_function}",
    differs: "A client may retry when a node that has just come up lacks the hook (E-043).",
    beamgate: mayRetry('hook rejected: "hook failed"'),
  },
];

const results = [
  returns("scalars", '[nil, true, false, :atom, Shop.User, "", 0, -1]'),
  returns("text", String.raw`"é€😀 \"quoted\" \\ / \n\t\0\x7F\u2028"`),
  returns("integers", "[2 ** 31, 2 ** 53 + 1, -(2 ** 64), 10 ** 40]"),
  returns("floats", "[1.0, 0.1, -2.5, 1.0e-7, 1.0e15, 1.0e22, 123456789.125]"),
  returns("containers", '%{list: [[], [1, [2]]], empty: %{}, chars: ~c"ab", nested: %{"a" => %{b: [%{}]}}}'),
  returns("many_keys", "Map.new(1..100, &{&1, &1})"),
  returns("large_result", 'List.duplicate(%{text: String.duplicate("x", 200)}, 10_000)'),
  returns("nested_ok", "{:ok, 1}", NO_JSON),
  returns("keyword_list", "[a: 1]", NO_JSON),
  returns("pid", "self()", NO_JSON),
  returns("invalid_utf8", "<<255>>", NO_JSON),
  returns("improper_list", "[1 | 2]", NO_JSON),
  returns("deep_result", "Enum.reduce(1..300, 1, fn _, inner -> [inner] end)", {
    differs: "A result may be nested 255 levels deep; the library has no limit (E-2342).",
    beamgate: fails("Result too large"),
  }),
  { name: "bare_value", does: "%{a: 1}" },
  { name: "bare_ok", does: ":ok" },
  { name: "bare_error", does: ":error" },
  { name: "bare_nil", does: "nil" },
  { name: "other_tuple", does: "{:ok, 1, 2}" },
  { name: "empty_tuple", does: "{}" },
  { name: "returned_response", does: '%Response{request_id: "inner", success: true, result: %Shop.Product{}}' },
];

const structs = [
  returns("nestru_only", "%Shop.Product{}"),
  returns("nestru_nested", "%{orders: [%Shop.Order{items: [%Shop.Product{}, %{gift: %Shop.Product{}}]}]}"),
  returns("nestru_binary", '%Shop.Custom{gives: {:ok, "label"}}'),
  returns("nestru_nil", "%Shop.Custom{gives: {:ok, nil}}"),
  returns("nestru_map", '%Shop.Custom{gives: {:ok, %{"renamed" => %Shop.Product{}}}}'),
  returns("nestru_for_time", "[~T[10:30:00], %Shop.Order{items: [~T[11:00:00]]}]"),
  returns("nestru_error", "%Shop.Custom{gives: {:error, :no}}", NO_JSON),
  returns("nestru_raises", "%Shop.Custom{gives: :raise}", NO_JSON),
  returns("nestru_number", "%Shop.Custom{gives: {:ok, 5}}", NO_JSON),
  returns("no_encoder", "%Shop.Plain{}", NO_JSON),
  returns("json_encoder", "%Shop.User{}", withoutNestru({ name: "ann" })),
  returns("date", "[~D[2026-03-01], ~U[2026-03-01 10:00:00Z]]", withoutNestru(["2026-03-01", "2026-03-01T10:00:00Z"])),
  returns("date_in_struct", "%Shop.Order{items: [~D[2026-03-01]]}", withoutNestru({ items: ["2026-03-01"] })),
  returns("set", "MapSet.new([%Shop.Product{}])", withoutNestru([{ name: "pen" }])),
];

const WITH_ZONE = '%{~U[2026-03-01 10:00:00Z] | time_zone: "Etc/GMT-1", zone_abbr: "+01", utc_offset: 3600}';
const keys = [
  returns("plain_keys", '%{:a => 1, "b" => 2, 3 => 3, 4.5 => 4, nil => 5, true => 6, Shop.User => 7, ~c"cd" => 8}'),
  returns("date_keys", "Enum.frequencies([~D[2026-03-01], ~D[2026-03-01], ~D[2026-03-02]])"),
  returns("time_keys", "%{~T[10:00:00.5] => 1, ~N[2026-03-01 10:00:00] => 2, ~U[2026-03-01 10:00:00.000Z] => 3}"),
  returns("zone_key", `%{${WITH_ZONE} => 1}`),
  returns("struct_keys", '%{URI.parse("/a?b=1") => 1, Version.parse!("1.2.3") => %Shop.Product{}}'),
  returns("chardata_key", '%{["a", ?b, ["c"]] => 1}'),
  returns("keys_in_struct", "%Shop.Order{items: %{~D[2026-03-01] => 1, ~T[10:00:00] => 2}}"),
  returns("tuple_key", "%{{1, 2} => 1}", NO_JSON),
  returns("struct_key_without_text", "%{%Shop.Product{} => 1}", NO_JSON),
];

const errors = [
  { name: "error_atom", does: "{:error, :not_found}" },
  { name: "error_text", does: '{:error, "no such user"}' },
  { name: "error_struct", does: "{:error, %Shop.Product{}}" },
  {
    name: "error_triple",
    does: "{:error, :a, :b}",
    differs: "An error with three elements is an error like any other; the library calls it unexpected (E-193).",
    beamgate: fails(INTERNAL),
  },
  { name: "raises", does: 'raise "failed"' },
  { name: "exits", does: "exit(:failed)" },
  { name: "exits_normally", does: "exit(:normal)" },
  { name: "is_killed", does: "Process.exit(self(), :kill)" },
  { name: "throws", does: "throw(:thrown)" },
  { name: "throws_ok", does: "throw({:ok, 1})" },
  { name: "returns_badrpc", does: "{:badrpc, :odd}" },
  { name: "returns_exit", does: "{:EXIT, :odd}" },
  { name: "times_out", does: "Process.sleep(5000)", config: "timeout: 100" },
  { name: "no_timeout", does: "1", config: "timeout: :infinity" },
  {
    name: "runs_on_after_timeout",
    does: "soon(fn -> get(:timed_out) != [] end); add(:late, 1)",
    config: "timeout: 100",
    send: [{}, { request_type: "has_run_on" }],
  },
  { name: "has_run_on", does: "add(:timed_out, 1); soon(fn -> get(:late) != [] end)", send: [] },
  { name: "retries_a_crash", does: 'if count(:crash) < 3, do: raise("again"), else: :done', config: "retry: 2" },
  {
    name: "retries_an_error",
    does: "if count(:error) < 2, do: {:error, :again}, else: :done",
    config: "retry: 1",
    differs: "A returned {:error, _} is retried only with requests.retry_on_error (E-190).",
    beamgate: fails(INTERNAL),
  },
  {
    name: "node_is_down",
    does: "1",
    config: 'nodes: [:"absent@127.0.0.1"]',
    differs: "When nothing has run, the error says that the client may retry (E-185).",
    beamgate: mayRetry("Service temporarily unavailable"),
  },
  { name: "falls_back", does: "1", config: 'nodes: [:"absent@127.0.0.1", node()]' },
  { name: "node_by_hash", does: "1", config: "choose_node_mode: :hash" },
  { name: "nodes_by_function", does: "1", config: "nodes: {List, :wrap, [node()]}" },
];

// The function shows the term that it was given. undefined stands for a request without the argument.
const argument = (name, type, values, more) => ({
  name,
  params: "v",
  does: "inspect(v, charlists: :as_lists)",
  config: `arg_types: %{"v" => ${type}}, arg_orders: ["v"]`,
  send: values.map((v) => ({ args: { v } })),
  ...more,
});
const wrongType = (text) => ({
  differs: "The message for a value of the wrong type has the value too (E-110).",
  beamgate: refuses(text),
});
const UUID = "123e4567-e89b-12d3-a456-426614174000";
const two = { params: "a, b", does: "[a, b]" };

const args = [
  argument("string", ":string", ["é", "", null, undefined]),
  argument("string_is_a_number", ":string", [1], wrongType('invalid argument type for "v", expected :string, got 1')),
  argument("string_as_tuple", "{:string, 2}", ["ab", "abc"]),
  argument("string_limit", "[type: :string, max_bytes: 2]", ["é", "abc"]),
  argument("string_default_limit", ":string", ["x".repeat(3000), "x".repeat(3001)]),
  argument("num", ":num", [1, -1.5, 1e21, "1", true, {}]),
  argument("boolean", ":boolean", [true, false, "true", 0]),
  argument("uuid", ":uuid", [UUID, UUID.toUpperCase(), UUID.replaceAll("-", ""), "abc", 5]),
  argument("datetime", ":datetime", ["2026-03-01T10:00:00.5+01:00"]),
  argument("datetime_in_utc", ":datetime", ["2026-03-01T10:00:00Z"], {
    differs: "A :datetime may be in UTC; the library refuses it (E-114).",
    beamgate: succeeds("~U[2026-03-01 10:00:00Z]"),
  }),
  argument("naive_datetime", ":naive_datetime", ["2026-03-01T10:00:00"]),
  argument("list", ":list", [[1, "a", true]]),
  argument("list_string", "[type: :list_string, max_items: 2, max_item_bytes: 2]", [
    ["a"],
    ["a", "b", "c"],
    ["abc"],
    [1],
  ]),
  argument("list_num", ":list_num", [[1, 2.5], [], ["1"], [null], Array(1001).fill(1)]),
  argument("list_is_a_number", ":list_num", [1], wrongType('invalid argument type for "v", expected :list_num, got 1')),
  argument("list_as_tuple", "{:list_num, 1}", [[1], [1, 2]]),
  argument("list_uuid", ":list_uuid", [[UUID], ["a"], [1]]),
  argument("list_map", ":list_map", [[{ a: 1 }], [{ a: { b: 1 } }], [1], [{ ...Array(1001).fill(0) }]]),
  argument("map", ":map", [{}, { a: 1, b: [1, "x"] }, { a: {} }, { a: null }, { a: "x".repeat(3001) }]),
  argument("map_is_a_list", ":map", [[]]),
  argument("map_limit", "[type: :map, max_items: 1]", [{ a: 1 }, { a: 1, b: 2 }, { a: {} }, { a: null }, { a: [[]] }]),
  argument("map_as_keywords", "[type: :map]", [{ a: {} }, { a: null }]),
  argument("maps_with_keys", '[type: :list_map, max_items: 1, required: ["a"]]', [[{ a: 1 }], [{ b: 1 }], [{}, {}]]),
  argument("map_keys", '[type: :map, required: ["a"], accept: ["a", "b"]]', [{ a: 1 }, { b: 1 }, { a: 1, c: 1 }]),
  argument("any", ":any", [{ a: [null] }], {
    differs: "An argument of type :any is passed on; the library refuses every value (E-119).",
    beamgate: succeeds('%{"a" => [nil]}'),
  }),
  argument("default", "[type: :num, default_value: 18]", [undefined, 1, null]),
  argument("default_of_other_type", '[type: :num, default_value: "none"]', [undefined], {
    differs: "A default value is passed on whatever its type; the library refuses each request that needs it (E-103).",
    beamgate: succeeds('"none"'),
  }),
  argument("default_false", "[type: :boolean, default_value: false]", [undefined, true]),
  argument("allows_nil", "[type: :string, allow_nil?: true]", [null, undefined, "a"]),
  argument("nil_and_default", '[type: :string, allow_nil?: true, default_value: "d"]', [null, undefined]),
  {
    name: "argument_order",
    ...two,
    config: 'arg_types: %{"a" => :num, "b" => :num}, arg_orders: ["b", "a"]',
    send: [{ args: { a: 1, b: 2 } }, { args: { a: 1 } }, { args: { a: 1, b: 2, z: 3, c: 4 } }],
  },
  {
    name: "arguments_as_map",
    params: "all",
    does: "all",
    config: 'arg_types: %{"a" => :num, "b" => [type: :num, default_value: 2]}, arg_orders: :map',
    send: [{ args: { a: 1 } }],
  },
  { name: "undeclared_arguments", does: "1", send: [{ args: { a: 1 } }, { args: null }] },
  {
    name: "fixed_arguments_and_info",
    params: "fixed, v, info",
    does: "[fixed, v, info]",
    config:
      'mfa: {Table, :fixed_arguments_and_info, [:fixed]}, arg_types: %{"v" => :num}, arg_orders: ["v"], ' +
      "request_info: true",
    send: [{ args: { v: 1 } }, { args: { v: 2 }, user_id: "forged", device_id: "d1" }],
  },
];

const guarded = (name, config, more) => ({ name, does: ":allowed", config, ...more });
const permissions = [
  guarded("no_user", "", { query: "" }),
  guarded("authenticated", "check_permission: :any_authenticated"),
  guarded("owner", 'check_permission: {:arg, "v"}, arg_types: %{"v" => :string}, arg_orders: ["v"]', {
    params: "_v",
    send: [{ args: { v: "u1" } }, { args: { v: "u2" } }, { args: { v: "u2" }, user_id: "u2" }, {}],
  }),
  guarded("owner_in_map", 'check_permission: {:arg, "id"}, arg_types: %{"id" => :string}, arg_orders: :map', {
    params: "_all",
    send: [{ args: { id: "u1" } }, { args: { id: "u2" } }],
  }),
  guarded("role_missing", 'check_permission: {:role, ["admin"]}'),
  guarded("role_claimed", 'check_permission: {:role, ["admin"]}', {
    send: [{ user_roles: ["admin"] }],
    differs: "Roles come from the session; the library believes those in the payload (E-024).",
    beamgate: fails("Permission denied"),
  }),
  guarded("callback_allows", 'permission_callback: {Shop.Hooks, :is_user, ["u1"]}'),
  guarded("callback_denies", 'permission_callback: {Shop.Hooks, :is_user, ["u2"]}'),
  guarded("callback_returns_ok", "permission_callback: {Shop.Hooks, :verdict, [:ok]}"),
  guarded("callback_raises", "permission_callback: {Shop.Hooks, :crash, []}"),
  guarded("callback_decides", 'permission_callback: {Shop.Hooks, :verdict, [true]}, check_permission: {:role, ["a"]}'),
  guarded("rate_limit", "", { send: [{}, {}], ignore: /after \d+ seconds/ }),
];

const before = (name, hook, more) => ({ name, does: "1", config: `before_execute: {Shop.Hooks, ${hook}}`, ...more });
const after = (name, hook, more) => ({ name, does: "1", config: `after_execute: {Shop.Hooks, ${hook}}`, ...more });
// The hook puts the term in the place of the client's argument, and the function says whether it got just that.
const handsOn = (name, type, term, more) => ({
  name,
  params: "v",
  does: `v === ${term}`,
  config: `arg_types: %{"v" => ${type}}, arg_orders: ["v"], before_execute: {Shop.Hooks, :set_arg, [${term}]}`,
  ...more,
});
const handedOn = [
  handsOn("hook_gives_atoms", ":map", "%{role: :admin}"),
  handsOn("hook_gives_dates", ":map", '%{"at" => ~U[2026-03-01 10:00:00Z], "on" => ~D[2026-03-01]}'),
  handsOn("hook_gives_struct", ":map", "%Shop.Plain{id: 1}"),
  handsOn("hook_gives_structs", ":list_map", "[%Shop.Product{}, %{a: MapSet.new([1])}]"),
  handsOn("hook_gives_odd_keys", ":map", "%{1 => 2, {3} => 4, <<255>> => 5}"),
  handsOn("hook_gives_tuples", ":map", '%{"a" => {1, 2}, "b" => [c: 1], "d" => [1 | 2]}'),
  handsOn("hook_gives_function", ":map", '%{"f" => &Enum.count/1, "bits" => <<1::3>>}'),
  handsOn("hook_gives_deep_map", ":map", "Enum.reduce(1..100, 1, fn _, inner -> %{a: inner} end)"),
  handsOn("hook_gives_bytes", ":string", "<<255, 0>>"),
  handsOn("hook_gives_raw_uuid", ":uuid", "<<255::48, 4::4, 0::12, 2::2, 1::62>>"),
  handsOn("hook_gives_byte_strings", ":list_string", '[<<255>>, ""]'),
  handsOn("hook_gives_numbers", ":list_num", "[1.0, 1, 10 ** 30]"),
  handsOn("hook_gives_small_numbers", ":list_num", "[1, 2, 3]"),
  handsOn("hook_gives_atom_keys", '[type: :map, required: [:a], accept: [:a, "b"]]', '%{:a => 1, "b" => [2]}'),
  handsOn("hook_gives_nil", "[type: :num, allow_nil?: true]", "nil"),
  handsOn("hook_gives_too_long", "{:string, 1}", "<<255, 0>>"),
  handsOn("hook_gives_atom_for_number", ":num", ":one"),
  handsOn("hook_gives_numbers_for_strings", ":list_string", "[7, 8]"),
  handsOn("hook_gives_atom_in_checked_map", "[type: :map, max_items: 5]", "%{role: :admin}", {
    does: "inspect(v)",
    differs: "A hook's value that does not fit its type is converted through JSON; the library refuses it (E-9501).",
    beamgate: succeeds('%{"role" => "admin"}'),
  }),
  handsOn("hook_gives_tuple_in_checked_map", "[type: :map, max_items: 5]", "%{a: [{1}]}"),
  handsOn("hook_gives_rejected_key", '[type: :map, accept: ["a"]]', "%{1 => 1}"),
  handsOn("hook_gives_datetime", ":datetime", "~U[2026-03-01 10:00:00Z]", {
    differs: "A hook may give a DateTime for a :datetime; the library wants a string (E-042).",
    beamgate: succeeds(true),
  }),
  argument("hook_adds_atom_key", ":num", [1], {
    config: 'arg_types: %{"v" => :num}, arg_orders: ["v"], before_execute: {Shop.Hooks, :put_arg, [:v, 2]}',
  }),
  {
    name: "hook_keeps_permission",
    params: "all",
    does: "inspect(all)",
    config:
      'arg_types: %{"id" => :string, "v" => :map}, arg_orders: :map, check_permission: {:arg, "id"}, ' +
      'before_execute: {Shop.Hooks, :put_arg, ["v", %{a: {1}}]}',
    send: [{ args: { id: "u1" } }, { args: { id: "u2" } }],
  },
  {
    name: "hook_sets_info",
    params: "info",
    does: "inspect([info.user_id, info.device_id])",
    config: "request_info: true, before_execute: {Shop.Hooks, :merge, [%{user_id: :ann, device_id: {:phone, 1}}]}",
  },
  guarded(
    "hook_adds_key_for_callback",
    "before_execute: {Shop.Hooks, :merge, [%{tenant: {:t, 1}}]}, permission_callback: {Shop.Hooks, :has_tenant, []}",
  ),
  {
    name: "hook_adds_key_for_after_hook",
    does: "1",
    config:
      "before_execute: {Shop.Hooks, :merge, [%{tenant: {:t, 1}, args: %{a: :b}}]}, " +
      "after_execute: {Shop.Hooks, :note, [node()]}",
    send: [{}, { request_type: "after_hook_has_seen" }],
  },
  { name: "after_hook_has_seen", does: "soon(fn -> get(:noted) != [] end); inspect(get(:noted))", send: [] },
];
const hooks = [
  argument("hook_sets_argument", ":num", [1], {
    config: 'arg_types: %{"v" => :num}, arg_orders: ["v"], before_execute: {Shop.Hooks, :set_arg, [2]}',
  }),
  {
    name: "hook_sets_user",
    params: "info",
    does: "info.user_id",
    config: "request_info: true, before_execute: {Shop.Hooks, :set_user}",
  },
  before("hook_sets_timeout", ":shorten", { does: "Process.sleep(5000)" }),
  before("hook_rejects", ":give, [{:error, :closed}]"),
  before("hook_rejects_with_text", ':give, [{:error, "closed"}]'),
  before("hook_raises", ":crash", HIDDEN_CRASH),
  before("hook_exits", ":leave", HIDDEN_CRASH),
  before("hook_returns_ok", ":give, [:ok]", {
    differs: "A before hook with an unknown return value refuses the request; the library goes on (E-042).",
    beamgate: fails('hook rejected: "before_execute returned neither {:ok, request, fun_config} nor {:error, reason}"'),
  }),
];

const SECRET = '%{name: "ann", ssn: 1}';
const answers = (name, term, more) => after(name, `:give_instead, [${term}]`, more);
const WITHHELD = {
  differs: "What an after hook withholds is an internal error; the library shows the hook's value (E-8652).",
  beamgate: fails(INTERNAL),
};
const afterHooks = [
  after("after_hook_replaces", ":replace"),
  after("after_hook_masks_an_error", ':merge_response, [%{error: "masked"}]', { does: '{:error, "secret"}' }),
  after("after_hook_refuses", ':merge_response, [%{success: false, result: nil, error: "no", can_retry: true}]'),
  answers("after_hook_observes", ":ok", {
    differs: "An after hook's :ok leaves the answer as it is; the library fails the call (E-8652).",
    beamgate: succeeds(1),
  }),
  answers("after_hook_returns_nil", "nil", WITHHELD),
  answers("after_hook_returns_false", "false", WITHHELD),
  answers("after_hook_returns_error", "{:error, :not_yours}", WITHHELD),
  answers("after_hook_wants_no_response", "{:ok, :no_response}", {
    differs: "A sync call always gets an answer; the library sends only the reply (E-8652).",
    beamgate: fails(INTERNAL),
  }),
  after("after_hook_raises", ":crash", {
    differs: "An after hook that crashes withholds the answer; the library sends it unchanged (E-8652).",
    beamgate: fails(INTERNAL),
  }),
  after("after_hook_is_undefined", ":no_such_function", {
    differs: "A call whose after hook is on no node does not run; the library sends its answer unchanged (E-8653).",
    beamgate: mayRetry("Service temporarily unavailable"),
  }),
  {
    name: "after_hook_of_none",
    does: "1",
    config: "response_type: :none, after_execute: {Shop.Hooks, :note_answer, [node()]}",
    send: [{}, { request_type: "after_hook_has_answer" }],
  },
  { name: "after_hook_has_answer", does: "soon(fn -> get(:answer) != [] end); inspect(get(:answer))", send: [] },
];

const encoded = (name, does, encoder, more = {}) => ({
  name,
  does,
  ...more,
  config: [`result_encoder: {Shop.Hooks, ${encoder}}`, ...(more.config ? [more.config] : [])].join(", "),
});
const ENCODER_FAILS = {
  differs: "The error of an encoder that fails names it; the library's does not (E-0441).",
  beamgate: fails("result encoding failed"),
};
const encoders = [
  encoded("encoder_masks", `{:ok, ${SECRET}}`, ":public, []"),
  encoded("encoder_returns_ok", "{:ok, 1}", ":verdict, [{:ok, 2}]"),
  encoded("encoder_gets_a_tuple", "{:ok, {1, 2}}", ":verdict, [3]"),
  encoded("encoder_skips_ok", ":ok", ":public, []"),
  encoded("encoder_skips_nil", "nil", ":public, []"),
  encoded("encoder_skips_errors", "{:error, :no}", ":verdict, [1]"),
  encoded("encoder_gets_a_bare_map", SECRET, ":public, []", {
    differs: "A bare result passes the encoder too; the library sends it as it is (E-0441).",
    beamgate: succeeds({ name: "ann" }),
  }),
  encoded("encoder_of_async", `{:ok, ${SECRET}}`, ":public, []", { config: "response_type: :async" }),
  encoded("encoder_of_stream", `send_last_result(stream(info), 1); {:ok, ${SECRET}}`, ":public, []", {
    params: "info",
    config: "response_type: :stream, request_info: true",
  }),
  encoded("encoder_before_after_hook", `{:ok, ${SECRET}}`, ":public, []", {
    config: "after_execute: {Shop.Hooks, :show}",
  }),
  encoded("encoder_returns_error", "{:ok, 1}", ":verdict, [{:error, :no}]", ENCODER_FAILS),
  encoded("encoder_raises", "{:ok, 1}", ":crash, []", ENCODER_FAILS),
  encoded("encoder_is_undefined", "{:ok, 1}", ":no_such_function, []", {
    differs: "A call whose encoder is on no node does not run; the library runs it, and then fails (E-8653).",
    beamgate: mayRetry("Service temporarily unavailable"),
  }),
];

// gen_api.test.js runs this group with detail_error.
const details = [
  { name: "detail_of_atom", does: "{:error, :not_found}" },
  { name: "detail_of_map", does: '{:error, %{field: "name"}}' },
  { name: "detail_of_raise", does: 'Map.fetch!(Function.identity(%{hash: "secret"}), :email)' },
  { name: "detail_of_exit", does: 'exit({:gone, "secret"})' },
  { name: "detail_of_signal", does: 'Process.exit(self(), {:gone, "secret"})' },
  { name: "detail_of_async_raise", does: 'raise "secret"', config: "response_type: :async" },
  { name: "detail_of_timeout", does: "Process.sleep(5000)", config: "timeout: 100" },
  { name: "detail_of_retries", does: 'raise "secret"', config: "retry: 1" },
  {
    name: "detail_of_stream_error",
    params: "info",
    does: "send_error(stream(info), :disk_full); :started",
    config: "response_type: :stream, request_info: true",
  },
  {
    name: "detail_of_struct",
    does: "{:error, %Shop.User{}}",
    differs: "An error shows no fields of a struct; the library shows all (E-201).",
    beamgate: fails(`${INTERNAL}: {:error, %Shop.User{...}}`),
  },
  {
    name: "detail_of_triple",
    does: '{:error, "secret", 1}',
    differs: "An error with three elements is an error like any other; the library calls it unexpected (E-193).",
    beamgate: fails(INTERNAL),
  },
  encoded("detail_of_encoder_crash", "{:ok, 1}", ":crash, []", {
    differs: "What an encoder has raised may hold a secret, and is not shown (E-204).",
    beamgate: fails("result encoding failed: {:error, :rpc_exit}"),
  }),
];

const version = (v, more = "") => `version: "${v}", mfa: {Function, :identity, ["${v}"]}${more}`;
const versions = [
  {
    name: "versions",
    config: [version("1.0.0"), version("1.10.0"), version("1.9.0"), version("2.0.0", ", disabled: true")],
    send: [{}, ...["1.0.0", "1.9.0", "2.0.0", "3.0.0", "0.0.0", null].map((v) => ({ version: v }))],
  },
  { name: "two_part_versions", config: [version("1.9"), version("1.10")] },
  { name: "no_version", does: "1", send: [{ version: "1.0.0" }, { version: "0.0.0" }] },
  {
    name: "prerelease",
    config: [version("1.0.0"), version("1.0.0-rc.1")],
    differs: "A release is newer than its prerelease; the library prefers the prerelease (E-032).",
    beamgate: succeeds("1.0.0"),
  },
  {
    name: "all_disabled",
    config: [version("1.0.0", ", disabled: true"), version("2.0.0", ", disabled: true")],
    differs: "A function whose versions are all disabled is called disabled, not unsupported (E-031).",
    beamgate: fails("disabled function: all_disabled version latest"),
  },
];

const ASYNC = "response_type: :async";
const later = [
  returns("async", "%Shop.Product{}", { config: ASYNC }),
  returns("async_without_json", "{1}", { config: ASYNC, ...NO_JSON, beamgate: accepts(failure(INTERNAL)) }),
  { name: "async_error", does: "{:error, :no}", config: ASYNC },
  { name: "async_raises", does: 'raise "failed"', config: ASYNC },
  { name: "async_times_out", does: "Process.sleep(5000)", config: `${ASYNC}, timeout: 100` },
  guarded("async_denied", `${ASYNC}, check_permission: {:role, ["admin"]}`),
  argument("async_invalid_argument", ":num", ["a"], {
    config: `${ASYNC}, arg_types: %{"v" => :num}, arg_orders: ["v"]`,
    differs: "The error of an async or stream request names its invalid argument; the library's does not (E-140).",
    beamgate: accepts(failure('invalid argument type for "v", expected :num, got "a"')),
  }),
  { name: "none", does: "add(:none, 1)", config: "response_type: :none", send: [{}, { request_type: "none_has_run" }] },
  { name: "none_has_run", does: "soon(fn -> get(:none) != [] end)", send: [] },
  { name: "none_raises", does: 'raise "failed"', config: "response_type: :none" },
  guarded("none_denied", 'response_type: :none, check_permission: {:role, ["admin"]}'),
];

const STREAM = "response_type: :stream, request_info: true";
const stream = (name, body, more) => ({
  name,
  params: "info",
  does: `s = stream(info); ${body}; :started`,
  config: STREAM,
  ...more,
});
const manyChunks = (n, value) => `for i <- 1..${n}, do: send_result(s, ${value}); send_complete(s)`;
// A helper sends the first chunk. The producer ends it in the given way, pauses, and answers. LONG_PAUSE is longer
// than the stream_grace_ms of gen_api.test.js.
const LONG_PAUSE = 1800;
const helped = (name, helperEnds, producerDoes, pause = LONG_PAUSE) =>
  stream(
    name,
    `spawn(fn -> Process.flag(:trap_exit, true); producer = self()
      task = Task.async(fn -> send_result(s, "typing"); send(producer, :sent); ${helperEnds} end)
      receive do: (:sent -> Process.sleep(200))
      ${producerDoes}; Process.sleep(${pause}); send_last_result(s, "answer") end)`,
  );
const FOREVER = "Process.sleep(:infinity)";
const UNTIL_MONITORED = "soon(fn -> Process.info(self(), :monitored_by) != {:monitored_by, []} end)";
const streamRows = [
  helped("stream_helper_returns", ":ok", "Task.await(task)"),
  helped("stream_helper_is_shut_down", FOREVER, "Task.shutdown(task)"),
  helped("stream_helper_is_killed", FOREVER, "Task.shutdown(task, :brutal_kill)"),
  helped("stream_helper_gives_up", FOREVER, "Process.exit(task.pid, {:shutdown, :enough})"),
  helped("stream_helper_crashes", FOREVER, "Process.exit(task.pid, :failed)", 50),
  stream(
    "stream_of_timers",
    `send = &:timer.apply_after(&1, PhoenixGenApi.Structs.StreamHelper, &2, [s, &1])
    send.(100, :send_result); send.(${LONG_PAUSE}, :send_last_result)`,
  ),
  stream("stream_helper_ends_and_nobody_answers", "spawn(fn -> send_result(s, 1) end)", {
    config: `${STREAM}, timeout: 2500`,
  }),
  stream("stream_complete", "send_result(s, 1); send_result(s, nil); send_complete(s)"),
  stream("stream_last_result", "spawn(fn -> send_result(s, 1); send_last_result(s, 2); send_result(s, 3) end)"),
  stream("stream_error", "send_result(s, 1); send_error(s, :failed)"),
  stream("stream_structs", "send_result(s, %Shop.Product{}); send_result(s, 2); send_last_result(s, ~T[10:00:00])"),
  stream("stream_other_message", "send(s.stream_pid, :noise); send_complete(s)"),
  stream("stream_stopped", "GenServer.cast(s.stream_pid, :stop)"),
  stream("stream_raises", 'send_result(s, 1); raise "failed"'),
  { name: "stream_returns_error", params: "_info", does: "{:error, :no}", config: STREAM },
  stream("large_stream", manyChunks(10000, '%{i: i, text: String.duplicate("x", 200)}')),
  stream("stream_of_many_structs", manyChunks(300, "%Shop.Product{name: i}")),
  stream("stream_times_out", "send_result(s, 1)", { config: `${STREAM}, timeout: 2000` }),
  stream("stream_producer_crashes", `spawn(fn -> send_result(s, 1); ${UNTIL_MONITORED}; exit(:failed) end)`, {
    differs: "A stream whose producer crashes ends with an error; the library waits for its timeout (E-150).",
    beamgate: streams(started, chunk(1), failure("Stream producer is gone")),
  }),
  stream("stream_linked_producer", "Task.start_link(fn -> Process.sleep(300); send_last_result(s, 1) end)", {
    differs: "A producer that is linked to a stream's function lives on; the library loses it (E-187).",
    beamgate: streams(started, chunk(1, false)),
  }),
];

const processes = [
  {
    name: "calls_in_order",
    params: "v",
    does: "Process.sleep(90 - 30 * v); add(:order, v); get(:order)",
    config: 'arg_types: %{"v" => :num}, arg_orders: ["v"]',
    send: [1, 2, 3].map((v) => ({ args: { v } })),
  },
  {
    name: "async_does_not_block",
    does: "soon(fn -> get(:released) != [] end) && Process.sleep(500)",
    config: ASYNC,
    send: [{}, { request_type: "release" }],
  },
  { name: "release", does: "add(:released, 1)", send: [] },
  {
    name: "linked_process_ends",
    does: "{:ok, agent} = Agent.start_link(fn -> 1 end); add(:linked, agent)",
    send: [{}, { request_type: "linked_has_ended" }],
  },
  { name: "linked_has_ended", does: "soon(fn -> not Process.alive?(hd(get(:linked))) end)", send: [] },
  { name: "linked_process_crashes", does: "spawn_link(fn -> exit(:failed) end); Process.sleep(5000)" },
  {
    name: "leaves_with_calls_waiting",
    params: "v",
    does: "Process.sleep(1200 - 300 * v); add(:left, v)",
    config: 'arg_types: %{"v" => :num}, arg_orders: ["v"]',
    send: [1, 2, 3].map((v) => ({ args: { v } })),
    leaves: true,
    differs: "The waiting calls of a client that leaves run unanswered; the library answers them first (E-9500).",
    beamgate: () => [reply("ok", {}, "leave"), ["1", "1", TOPIC, "phx_close", {}]],
  },
  { name: "calls_of_who_left_have_run", does: "soon(fn -> length(get(:left)) == 3 end); get(:left)" },
  { name: "task", does: "Task.await(Task.async(fn -> 1 end))" },
  { name: "prints", does: 'IO.write("")' },
  {
    name: "rex_is_busy",
    does:
      "test = self(); spawn(fn -> :rpc.block_call(node(), Table, :block, [test]) end); " +
      "receive do: (:blocking -> :ok)",
    send: [{}, { request_type: "unblock" }],
  },
  {
    name: "block",
    params: "test",
    does: "send(test, :blocking); soon(fn -> get(:unblocked) != [] end); add(:block_ended, 1)",
    config: [],
    send: [],
  },
  { name: "unblock", does: "ended = get(:block_ended); add(:unblocked, 1); ended", send: [] },
];

const malformed = [
  { name: "unknown_function", config: [] },
  { name: "unknown_service", does: "1", send: [{ service: "other" }] },
  { name: "unknown_field", does: "1", send: [{ other: 1 }] },
  { name: "missing_fields", does: "1", send: [{ service: undefined }, { request_type: "" }, { request_id: null }] },
  { name: "empty_payload", config: [], payloads: [{}] },
  { name: "numeric_request_id", does: "1", send: [{ request_id: 7 }] },
  argument("args_is_a_list", ":num", [], {
    send: [{ args: [1] }],
    differs: "Arguments that are no object get a message of beamgate's; the library shows Elixir's exception (E-023).",
    beamgate: refuses("expected a map, got: [1]"),
  }),
  {
    name: "text_payload",
    config: [],
    payloads: ["text"],
    differs: "A payload that is no object is answered with an error; the library's channel crashes (E-009).",
    beamgate: invalid("the payload must be a JSON object", "unknown"),
  },
  {
    name: "numeric_request_type",
    config: [],
    send: [{ request_type: 5 }],
    differs: "A field of the wrong type gets a message of beamgate's; the library shows Elixir's exception (E-022).",
    beamgate: invalid("request_type must be a string"),
  },
  { name: "numeric_version", does: "1", send: [{ version: 1 }] },
  { name: "empty_version", does: "1", send: [{ version: "" }] },
  {
    name: "refusal_overtakes",
    does: "Process.sleep(1000)",
    send: [{}, { service: undefined }],
    differs: "A malformed request is refused at once, even with in_order; in the library it waits its turn (E-012).",
    beamgate: (name) => [
      failure("Invalid request: Missing required fields: service", 2),
      reply("error", "Missing required fields: service", 2),
      ...succeeds("ok")(name),
    ],
  },
  { name: "large_request", does: "1", send: [{ args: { v: "x".repeat(1100000) } }] },
  { name: "very_large_request", does: "1", send: [{ args: { v: "x".repeat(3000000) } }], ignore: /got \d+ bytes/ },
];

module.exports = {
  "a node that has just come up": newNode,
  results,
  structs,
  "map keys": keys,
  errors,
  arguments: args,
  permissions,
  hooks,
  "what a before hook hands on": handedOn,
  "after hooks": afterHooks,
  encoders,
  detail_error: details,
  versions,
  "async and none": later,
  streams: streamRows,
  processes,
  "malformed requests": malformed,
};
