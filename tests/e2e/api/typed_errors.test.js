// With requests.typed_errors, a channel, HTTP and MCP show the same code and details (E-205..E-208).
// @quick
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, asLibrary } = require("../harness");
const { jwt, post, settings } = require("../support/http_client");
const manual = require("../support/manual");

const MORE = `  - {service: typed, nodes: ["svc@127.0.0.1"], module: TypedService, function: get_config}
mcp: {path: /mcp, functions: ["typed/*", "guards/*"]}
limits: {connects_per_s_per_address: 10000}
`;
// A stand-in for Ecto, of which the gateway calls one function.
const ECTO = `defmodule Ecto.Changeset do
  defstruct [:data, :params, errors: []]
  def traverse_errors(changeset, fun), do: Enum.group_by(changeset.errors, &elem(&1, 0), &fun.(elem(&1, 1)))
end`;
const CHANGESET = `%Ecto.Changeset{data: %{hash: "secret"}, params: %{"password" => "secret"}, errors: [
  email: {"has already been taken", [constraint: :unique]},
  password: {"should be at least %{count} character(s)", [count: 12, type: {:array, :string}]}]}`;
const FIELDS = { email: ["has already been taken"], password: ["should be at least 12 character(s)"] };
const INVALID = { code: "invalid_argument", message: "Validation failed", details: FIELDS };
const INTERNAL = { code: "internal", message: "Internal Server Error" };

let run, svc, gateway, conn;

const typed = ({ code, message, error, details }) => ({ code, message: message ?? error, ...(details && { details }) });
const byHttp = (name, args, headers) => post(gateway, `/api/typed/${name}`, args, headers);

async function byMcp(name, args, service = "typed") {
  const body = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: `${service}_${name}`, arguments: args } };
  const { result } = (await post(gateway, "/mcp", body)).json;
  assert.equal(result.isError, true);
  return JSON.parse(result.content[0].text);
}

async function byChannel(name, args, service = "typed") {
  conn.send(["1", "2", "api:lobby", "api", { service, request_type: name, request_id: "r", args }]);
  for (;;) {
    const [, , , event, response] = await conn.recvJson();
    if (event === "api" && !response.success) return response;
  }
}

async function assertEverywhere(name, args, status, expected) {
  const http = await byHttp(name, args);
  const answers = [http.json, await byChannel(name, args), await byMcp(name, args)];
  assert.deepEqual([http.status, ...answers.map(typed)], [status, expected, expected, expected]);
  assert.ok(answers.every((answer) => answer.can_retry === false));
  assert.doesNotMatch(JSON.stringify(answers), /secret/);
}

before(async () => {
  run = await Run.start();
  run.env.ERL_LIBS = process.env.LIBRARIES;
  svc = await run.beam("svc");
  await svc.run(ECTO);
  gateway = await run.gateway(settings(`${MORE}http_api: {path: /api}\nrequests: {typed_errors: true}\n`));
  conn = await (await Conn.open(gateway, `vsn=2.0.0&token=${jwt("u1")}`)).join();
});
after(() => run?.stop());

const ODD = '"</script>\n é';
for (const [code, status, expected] of [
  ["{:error, :not_found}", 404, { code: "not_found", message: "not_found" }],
  ["{:error, :unauthorized}", 401, { code: "unauthenticated", message: "unauthorized" }],
  [
    `{:error, {:already_exists, ${JSON.stringify(ODD)}, %{since: ~D[2026-01-02]}}}`,
    409,
    { code: "already_exists", message: ODD, details: { since: "2026-01-02" } },
  ],
  [`{:error, ${CHANGESET}}`, 422, INVALID],
  [`{:error, :user, ${CHANGESET}, %{earlier: "secret"}}`, 422, INVALID],
  [`{:error, %{email: ["has already been taken"]}}`, 422, { ...INVALID, details: { email: FIELDS.email } }],
  ['{:error, %{"errors" => ["secret"]}}', 500, INTERNAL],
  [
    "{:error, {:conflict, id: 7, on: ~D[2026-01-02]}}",
    409,
    { code: "aborted", message: "conflict", details: { id: 7, on: "2026-01-02" } },
  ],
  ['{:error, {:forbidden, "Invalid API key secret"}}', 403, { code: "permission_denied", message: "forbidden" }],
  ['{:error, :not_found, "secret"}', 404, { code: "not_found", message: "not_found" }],
  ['{:error, %{code: "not_found", message: "secret", details: [1]}}', 404, { code: "not_found", message: "not_found" }],
  ['{:error, {:conflict, %{id: 7, password_hash: "secret"}}}', 409, { code: "aborted", message: "conflict" }],
  ["{:error, {:too_many_requests, %{secret: 1}}}", 429, { code: "resource_exhausted", message: "too_many_requests" }],
  [`{:error, {:bad_request, "secret", ${CHANGESET}}}`, 400, { ...INVALID, message: "bad_request" }],
  ["raise TypedService.Gone", 410, { code: "failed_precondition", message: "failed_precondition" }],
  ["{:error, %TypedService.Gone{plug_status: 404}}", 404, { code: "not_found", message: "not_found" }],
  ["raise TypedService.Gone, plug_status: 503", 500, INTERNAL],
  ['raise "secret"', 500, INTERNAL],
  ['{:error, %{token: "secret"}}', 500, INTERNAL],
])
  it(`answers ${code.slice(0, 50)} with ${status}`, () => assertEverywhere("run", { code }, status, expected));

it("tells the developer what it has withheld, and what to write (E-3202)", async () => {
  const fresh = await run.gateway(settings(`${MORE}http_api: {path: /api}`), { name: "fresh" });
  await post(fresh, "/api/typed/run", { code: '{:error, {:forbidden, "sk_live", %{key: "sk_live"}}}' });
  const line = await fresh.waitLine(/the message and the details of an error are left out/);
  assert.ok(line.includes("add {:error, {:forbidden, String.t(), %{key: type}}} to the function's @spec"), line);
  assert.doesNotMatch(fresh.log(1000), /sk_live/);
});

// Makes one of Ash's errors. It is the real one if the folder of compiled packages that LIBRARIES names has Ash.
const ash = (kind, fields) => `(fn module, fields ->
    bare = %{__struct__: module, __exception__: true, path: [], vars: []}
    if Code.ensure_loaded?(module), do: module.exception(fields), else: Map.merge(bare, Map.new(fields))
  end).(Ash.Error.${kind}, [${fields}])`;
const ashInvalid = (...errors) => ash("Invalid", `changeset: %{params: "secret"}, errors: [${errors}]`);
const REQUIRED = ash("Changes.Required", "field: :title");
const HIDDEN = ash("Invalid.InvalidStoredData", "field: :secret");

it("shows the field errors of Ash's invalid inputs as a changeset's, without values (E-3550)", async () => {
  const short = 'field: :password, value: "secret", message: "needs %{min}", vars: [min: 8, value: "secret"]';
  const nested = ash("Changes.InvalidArgument", "field: :zip, path: [:addresses, 1], message: {:secret}");
  const long = 'field: :tags, path: [2], message: "is %{a}", vars: [vars: [a: :long]]';
  const element = ash("Changes.InvalidAttribute", long);
  const both = ash("Changes.InvalidChanges", 'fields: [:title, :body], message: "clash"');
  const extra = ash("Invalid.NoSuchInput", 'input: "admin", inputs: [:secret]');
  const error = ashInvalid(REQUIRED, ash("Changes.InvalidAttribute", short), nested, element, both, extra, HIDDEN);
  const details = {
    title: ["is required", "clash"],
    password: ["needs 8"],
    addresses: [{}, { zip: ["is invalid"] }],
    tags: ["is long"],
    body: ["clash"],
    admin: ["is not accepted"],
  };
  for (const code of [`{:error, ${error}}`, `raise ${error}`])
    for (const name of ["run", "later"]) await assertEverywhere(name, { code }, 422, { ...INVALID, details });
});

const NO_FIELD = ash("Changes.InvalidChanges", 'message: "secret"');
const NOT_FOUND = ash("Query.NotFound", 'primary_key: %{id: "secret"}');

it("gives Ash's refusals their statuses, without values (E-5205)", async () => {
  for (const [error, status, code] of [
    [ashInvalid(NOT_FOUND), 404, "not_found"],
    [NOT_FOUND, 404, "not_found"],
    [ashInvalid(ash("Invalid.InvalidPrimaryKey", 'value: "secret"')), 400, "invalid_argument"],
    [ashInvalid(ash("Query.NoSuchField", 'field: "secret"')), 400, "invalid_argument"],
    [ashInvalid(ash("Query.NoSuchFilterPredicate", 'key: "secret"')), 400, "invalid_argument"],
    [ashInvalid(ash("Query.InvalidPage", "page: [limit: 0]")), 400, "invalid_argument"],
    [ash("Forbidden", `errors: [${REQUIRED}]`), 403, "permission_denied"],
    [ashInvalid(NO_FIELD), 422, INVALID.code],
    [ashInvalid("%{__struct__: Shop.TooYoung, __exception__: true, class: :invalid}"), 422, INVALID.code],
  ])
    for (const form of [`{:error, ${error}}`, `raise ${error}`])
      await assertEverywhere("run", { code: form }, status, { code, message: code });
});

it("hides Ash's other errors", async () => {
  for (const error of [ashInvalid(HIDDEN, NO_FIELD), ashInvalid(), ash("Unknown", `errors: [${NOT_FOUND}]`)])
    await assertEverywhere("run", { code: `{:error, ${error}}` }, 500, INTERNAL);
});

it("answers as the manual shows", async () => {
  await svc.run(`Code.put_compiler_option(:debug_info, true)
    {:module, _, beam, _} = defmodule Names do
      ${manual.block("http.md", "elixir", ":already_exists")}
    end
    File.write!("Elixir.Names.beam", beam)
    function = TestPusher.fun("names", "register", :register, [{"name", :string}], mfa: {Names, :register, []})
    {:ok, _} = TestPusher.push(:"${gateway.node}", TestPusher.config("names", "1", [function]))`);
  const answer = await post(gateway, "/api/names/register", { name: "ada" }, { "x-request-id": "r2" });
  assert.deepEqual(answer.json, JSON.parse(manual.block("http.md", "json", "details")));
});

it("names all wrong arguments at once", () => {
  const message = 'extra arguments for "pair", extra: ["nick"]';
  const details = {
    age: ['invalid argument type for "age", expected :num, got "x"'],
    name: ['missing or nil argument "name" in "pair"'],
    nick: ["unknown argument"],
  };
  return assertEverywhere("pair", { age: "x", nick: 1 }, 400, { code: "invalid_argument", message, details });
});

async function assertIssues(name, args, expected) {
  for (const answer of [(await byHttp(name, args)).json, await byChannel(name, args), await byMcp(name, args)]) {
    assert.deepEqual(answer.issues, expected);
    assert.deepEqual(Object.keys(answer.details).filter((key) => key.startsWith("$")), []);
  }
}
const issue = (path, code, message, params = {}) => ({ path, code, message, params });
const withErrors = (errors) => ({ code: `{:error, %Ecto.Changeset{errors: [${errors}]}}` });

it("gives wrong arguments Ecto's codes (E-2080)", async () => {
  const limit = { count: 3000, kind: "max", type: "binary" };
  const tooLong = issue("name", "length", "should be at most %{count} byte(s)", limit);
  const sorted = async (args) => (await byHttp("pair", args)).json.issues.sort((a, b) => a.path.localeCompare(b.path));
  assert.deepEqual(await sorted({ name: "я".repeat(1600) }), [issue("age", "required", "can't be blank"), tooLong]);
  const noNumber = issue("age", "cast", "is invalid", { type: "float" });
  await assertIssues("pair", { name: "a", age: "x", $issues: [] }, [noNumber]);
});

it("gives a changeset's errors their codes and parameters (E-2080)", async () => {
  const [short, large] = ["should be at least %{count} character(s)", "must be less than %{number}"];
  const errors = `email: {"has already been taken", [constraint: :unique, constraint_name: "secret"]},
    name: {"${short}", [count: 3, validation: :length, kind: :min, type: :string]},
    price: {"is invalid", [type: :decimal, validation: :cast]},
    size: {"${large}", [validation: :number, kind: :less_than, number: 9]}`;
  await assertIssues("run", withErrors(errors), [
    issue("email", "unique", "has already been taken"),
    issue("name", "length", short, { count: 3, kind: "min", type: "string" }),
    issue("price", "cast", "is invalid", { type: "decimal" }),
    issue("size", "number", large, { kind: "less_than", number: 9 }),
  ]);
});

it("tells no more in an issue than in its message (E-2080)", async () => {
  const errors = `email: {"is invalid", [constraint: :unique, code: :taken, kind: :secret]},
    name: {"needs %{count}", [count: 3, validation: :length, kind: :min]}`;
  const expected = [issue("email", "invalid", "is invalid"), issue("name", "invalid", "needs %{count}", { count: 3 })];
  await assertIssues("run", withErrors(errors), expected);
});

it("leaves the issues out where they would cost the details (E-2080)", async () => {
  const args = withErrors('body: {String.duplicate("x", 40_000), []}');
  await assertIssues("run", args, undefined);
  assert.equal((await byHttp("run", args)).json.details.body[0].length, 40000);
});

it("types the errors of async functions and streams, and keeps the code through an after hook", async () => {
  const args = { code: `{:error, ${CHANGESET}}` };
  await assertEverywhere("later", args, 422, INVALID);
  await assertEverywhere("hooked", args, 422, { code: INVALID.code, message: "VALIDATION FAILED" });
  const lines = (await byHttp("feed", args)).text.trim().split("\n").map(JSON.parse);
  assert.deepEqual([lines[1], typed(lines[2].error)], [{ result: 1 }, INVALID]);
  assert.deepEqual(typed(await byChannel("feed", args)), INVALID);
  assert.deepEqual(typed(await byMcp("feed", args)), INVALID);
});

it("replays a typed error for its Idempotency-Key, since the function has run", async () => {
  const once = () => byHttp("run", { code: `{:error, ${CHANGESET}}` }, { "idempotency-key": "k" });
  await once();
  const again = await once();
  assert.deepEqual([again.status, again.headers["idempotent-replayed"], typed(again.json)], [422, "true", INVALID]);
});

const GUARDS = `defmodule Guards do
  def allow?(request), do: TypedService.run(request.args["code"])
  def before(request, _config), do: TypedService.run(request.args["code"])
end
defmodule NotYours, do: defexception(message: "not yours")
defprotocol Plug.Exception do
  @fallback_to_any true
  def status(exception)
end
defimpl Plug.Exception, for: Any, do: def(status(exception), do: Map.get(exception, :plug_status, 500))
defimpl Plug.Exception, for: NotYours, do: def(status(_), do: 403)`;

it("keeps the 4xx status of what a before hook or a permission callback raises (E-2300, E-5151)", async () => {
  const fresh = await run.beam("guards"); // It has none of the gateway's code yet.
  const guarded = (name, more) =>
    `TestPusher.fun("guards", "${name}", :run, [{"code", :string}], mfa: {TypedService, :run, []}, timeout: 60_000,
      hook_timeout: 60_000, ${more})`;
  const functions = [
    guarded("callback", "permission_callback: {Guards, :allow?, []}"),
    guarded("hook", "before_execute: {Guards, :before}"),
  ];
  await fresh.run(`${GUARDS}
    {:ok, _} = TestPusher.push(:"${gateway.node}", TestPusher.config("guards", "1", [${functions}]))`);
  for (const [code, status, expected] of [
    ["raise NotYours", 403, "permission_denied"],
    [`raise ${ash("Forbidden", `errors: [${REQUIRED}]`)}`, 403, "permission_denied"],
    [`raise ${ashInvalid(NOT_FOUND)}`, 404, "not_found"],
    [`raise ${ashInvalid(ash("Changes.Required", "field: :secret"))}`, 422, INVALID.code],
    [`raise ${ashInvalid(HIDDEN)}`, 500, "internal"],
    ["raise TypedService.Gone, plug_status: 404", 404, "not_found"],
    ["raise TypedService.Gone, plug_status: 503", 500, "internal"],
    ['raise "secret"', 500, "internal"],
    ["throw :secret", 500, "internal"],
  ])
    for (const name of ["callback", "hook"]) {
      const http = await post(gateway, `/api/guards/${name}`, { code });
      const [mcp, channel] = [await byMcp(name, { code }, "guards"), await byChannel(name, { code }, "guards")];
      assert.deepEqual([http.status, http.json.code, mcp.code, channel.code], [status, expected, expected, expected]);
      assert.doesNotMatch(JSON.stringify([http.json, mcp]), /secret|not yours/);
      assert.match(channel.error, name === "hook" ? /^hook rejected: / : /^Permission denied$/);
    }
  assert.doesNotMatch(gateway.log(1000), /level=warn.*NotYours/);
});

it("hides them all with typed_errors: false", async () => {
  const plain = await run.gateway(asLibrary(settings(`${MORE}http_api: {path: /api}`)), { name: "plain" });
  for (const code of ["{:error, :not_found}", `{:error, ${CHANGESET}}`, "raise TypedService.Gone"]) {
    const answer = await post(plain, "/api/typed/run", { code });
    assert.deepEqual([answer.status, typed(answer.json)], [500, INTERNAL]);
  }
  assert.equal((await post(plain, "/api/typed/pair", {})).json.details, undefined);
});
