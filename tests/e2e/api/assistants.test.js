// MCP as the manual sets it up for assistants: portable names, strict mode, scopes, and a service that starts late.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const mcp = require("@modelcontextprotocol/client");
const { Child, ROOT, Run, eventually, httpGet } = require("../harness");
const { bearer, jwt, open, post, read, settings } = require("../support/http_client");
const manual = require("../support/manual");

const MODERN = "2026-07-28";
const LONG = "f".repeat(200);
const SHOP = `defmodule Shop do
  def say(text), do: {:ok, text}
  def slow(size) do
    Enum.find(Stream.interval(50), fn _ -> :persistent_term.get(:released, false) end)
    if size > 0, do: String.duplicate("x", size), else: {:error, :not_found}
  end
  def pair(a, b), do: %{a: a, b: b}
  def get_config do
    fun = &HttpService.fun(&2, :say, [], [service: &1, mfa: {Shop, :say, [&1 <> "/" <> &2 <> "\\n"]}] ++ &3)
    names = [{"shop", "get_user"}, {"shop", "valid?"}, {"shop", "valid!"}, {"shop", "${LONG}"}]
    plain = for {service, name} <- names, do: fun.(service, name, [])
    types = %{"a" => [type: :list, allow_nil?: true], "b" => [type: :map, required: ["k"]]}
    buy = [check_permission: {:role, ["shop:write"]}]
    typed = HttpService.fun("typed", :count, [a: :any, b: :any], service: "shop", arg_types: types)
    pair = &HttpService.fun(&1, :pair, &2, service: "shop", mfa: {Shop, :pair, []})
    more = [
      HttpService.fun("typed_slow", :slow, [size: :num], service: "shop", mfa: {Shop, :slow, []}, timeout: 120_000),
      pair.("typed_named", [archived?: [type: :boolean, default_value: false], "my q": [type: :string, max_bytes: 9]]),
      pair.("typed_twins", [ok?: :string, ok!: :list_string])
    ]
    [fun.("shop", "buy", buy), typed | plain] ++ more
  end
end
:ok`;

let run, svc, gateway, guarded;
const early = {};
const clients = [];
const request = (method, params = {}) => ({ jsonrpc: "2.0", id: 1, method, params });
const list = (to, headers) => post(to, "/mcp", request("tools/list"), headers);
const call = (to, name, headers, args) => post(to, "/mcp", request("tools/call", { name, arguments: args }), headers);

async function connect(revision) {
  const options = revision === MODERN ? { versionNegotiation: { mode: "auto" } } : {};
  const client = new mcp.Client({ name: "test", version: "1" }, options);
  const url = new URL(`http://127.0.0.1:${gateway.port}/mcp`);
  clients.push(client);
  await client.connect(new mcp.StreamableHTTPClientTransport(url, { requestInit: { headers: bearer(jwt("u1")) } }));
  return client;
}

before(async () => {
  run = await Run.start();
  const section = manual.fill(manual.block("mcp.md", "yaml", "socket"), { '"]}': '", "shop/*", "down/*"]}' });
  const down = '  - {service: down, nodes: ["down@127.0.0.1"], module: Down, function: get_config}\n';
  gateway = await run.gateway(settings(down + section), { wait: false });
  early.list = await eventually(() => list(gateway).catch(() => null), "the gateway listens");
  for (const name of ["demo_get_user", "other_f"]) early[name] = await call(gateway, name);
  svc = await run.beam("svc");
  const oauth = manual.fill(manual.block("mcp.md", "yaml", "resource"), { "demo/get_*": "shop/*" });
  const scoped = manual.fill(settings(`${oauth}  audience: [client-id]`), {
    "roles_path: roles": 'roles_path: scope, required_claims: {scope: "shop:read", typ: access}',
  });
  guarded = await run.gateway(scoped, { name: "guarded" });
  await gateway.ready();
  await svc.run(SHOP);
  for (const { node } of [gateway, guarded])
    await svc.run(`{:ok, _} = TestPusher.push(:"${node}", TestPusher.config("shop", "1", Shop.get_config()))`);
  await eventually(async () => (await call(gateway, "demo_countdown")).status === 200, "the demo is loaded");
});
after(async () => {
  for (const client of clients) await client.close();
  await run?.stop();
});

it("gives 503 for the list and for tools until their service is loaded", () => {
  for (const answer of [early.list, early.demo_get_user])
    assert.deepEqual([answer.status, answer.headers["retry-after"], answer.json.error.code], [503, "1", -32603]);
  assert.equal(early.other_f.json.error.code, -32602);
});

it("lists the other tools while a service that a reload has added is away", async () => {
  const more = '  - {service: away, nodes: ["away@127.0.0.1"], module: Away, function: get, required: true}\n';
  const section = 'mcp: {path: /mcp, functions: ["demo/get_user", "away/*"]}';
  const own = await run.gateway(settings(section), { name: "reloaded" });
  await eventually(async () => (await list(own)).status === 200, "the list");
  fs.writeFileSync(own.file, fs.readFileSync(own.file, "utf8").replace("services:\n", `$&${more}`));
  own.process.kill("SIGHUP");
  await own.waitLine(/configuration reloaded/);
  assert.equal((await list(own)).status, 200);
});

it("runs the manual's client", async () => {
  const code = manual.fill(manual.block("mcp.md", "js"), { 4000: gateway.port });
  const script = `const token = "${jwt("u1")}";\n${code}await client.close(); console.log(structuredContent.name);`;
  const example = run.add(new Child("example", process.execPath, ["--input-type=module", "-e", script], { cwd: ROOT }));
  assert.match(await manual.output(example), /^User Number 7$/m);
});

for (const revision of [MODERN, "2025-11-25"])
  it(`gives the official client of ${revision} portable, described tools, and strings as text`, async () => {
    const client = await connect(revision);
    const { tools } = await eventually(() => client.listTools().catch(() => null), "the list");
    const texts = [];
    for (const { name, description, outputSchema } of tools) {
      assert.match(name, /^[a-zA-Z0-9_-]{1,64}$/);
      assert.ok(description && !outputSchema, name);
      if (/^shop_(?!typed)/.test(name)) texts.push((await client.callTool({ name })).content[0].text);
    }
    assert.deepEqual(texts.sort(), [LONG, "get_user", "valid!", "valid?"].map((name) => `shop/${name}\n`));
    const named = (name) => tools.find((tool) => tool.name === name);
    assert.equal(named("shop_get_user").description, "Calls the function get_user of the service shop.");
    const { a, b } = named("shop_typed").inputSchema.properties;
    const scalar = { anyOf: ["string", "number", "boolean"].map((type) => ({ type })) };
    assert.deepEqual([a.anyOf[0].items, a.anyOf[1], b.properties.k.anyOf[0]], [scalar, { type: "null" }, scalar]);
    assert.doesNotMatch(JSON.stringify(tools), /"type":\[/);
    assert.doesNotMatch(named("demo_get_user").description, /^Calls the function/);
    assert.equal((await client.callTool({ name: "shop_get_user" })).isError, false);
    for (const name of ["demo_echo", "shop_valid_", "shop_valid_-000000000000", "shop", ""])
      await assert.rejects(client.callTool({ name }), { code: -32602 });
    await gateway.waitLine(/MCP tools have no description.*strip_beams/);
    assert.doesNotMatch(gateway.log(1000), /have a dot/);
  });

const schemaOf = async (name) =>
  (await eventually(async () => (await list(gateway)).json.result, "the list")).tools.find((tool) => tool.name === name)
    .inputSchema;

it("shows arguments under portable names, and takes either name", async () => {
  const { properties, required } = await schemaOf("shop_typed_named");
  assert.deepEqual([Object.keys(properties).sort(), required], [["archived", "my_q"], ["my_q"]]);
  for (const [args, a] of [
    [{ archived: true, my_q: "q" }, true],
    [{ "archived?": true, "my q": "q" }, true],
    [{ archived: null, my_q: "q" }, false],
  ])
    assert.deepEqual((await call(gateway, "shop_typed_named", {}, args)).json.result.structuredContent, { a, b: "q" });
});

it("leaves and logs names whose portable forms would collide", async () => {
  assert.deepEqual(Object.keys((await schemaOf("shop_typed_twins")).properties).sort(), ["ok!", "ok?"]);
  await gateway.waitLine(/portable ones collide.*typed_twins.*arguments="(ok\?, ok!|ok!, ok\?)"/);
  assert.equal((await call(gateway, "shop_typed_twins", {}, { ok: "a", "ok!": [] })).json.result.isError, true);
});

it("names only the limits that a function has set", async () => {
  assert.doesNotMatch(JSON.stringify([await schemaOf("shop_typed_twins"), await schemaOf("shop_typed")]), /"max/);
  assert.equal((await schemaOf("shop_typed_named")).properties.my_q.maxLength, 9);
});

it("makes an event stream of a slow answer, for a client that accepts one", async () => {
  const accept = { accept: "application/json, text/event-stream" };
  const params = (size) => ({ name: "shop_typed_slow", arguments: { size } });
  const slow = (size, headers) => open(gateway, "/mcp", request("tools/call", params(size)), headers);
  const client = await connect("2025-11-25");
  const answer = client.callTool(params(2));
  const refusals = ["application/json", "application/json, text/event-stream; q=0.0"];
  const silent = refusals.map((value) => slow(1, { accept: value }));
  const quick = await call(gateway, "shop_get_user", accept);
  const begun = await Promise.all([1, 600_000, 0].map((size) => slow(size, accept)));
  await svc.run(":persistent_term.put(:released, true)");
  const [small, large, failed] = await Promise.all(begun.map(read));
  const plain = [quick, ...(await Promise.all((await Promise.all(silent)).map(read)))];
  const official = await answer;
  const resultOf = ({ text }) => JSON.parse(/^(?::\n\n)+data: (.*)\n\n$/.exec(text)[1]).result;
  assert.match(small.headers["content-type"], /^text\/event-stream/);
  assert.deepEqual([official.content[0].text, resultOf(small).content[0].text], ["xx", "x"]);
  assert.equal(resultOf(large).content[0].text.length, 600_000);
  assert.equal(JSON.parse(resultOf(failed).content[0].text).code, "not_found");
  for (const { json } of plain) assert.equal(json.result.isError, false);
});

it("takes an origin as its resource with a slash and without", async () => {
  const origin = "https://mcp.example.test";
  for (const [name, resource, statuses] of [
    ["bare", origin, [200, 200, 401]],
    ["slash", `${origin}/`, [200, 200, 401]],
    ["path", `${origin}/mcp`, [401, 401, 200]],
  ]) {
    const section = `mcp: {path: /mcp, functions: [a/b], resource: "${resource}",
      authorization_servers: ["${origin}"]}`;
    const own = await run.gateway(settings(section), { name });
    const ping = (end) => post(own, "/mcp", request("ping"), bearer(jwt("u1", { aud: origin + end })));
    assert.deepEqual((await Promise.all(["", "/", "/mcp"].map(ping))).map(({ status }) => status), statuses);
  }
});

it("holds requests of the modern revision to its rules", async () => {
  const version = { "io.modelcontextprotocol/protocolVersion": MODERN };
  const capabilities = { "io.modelcontextprotocol/clientCapabilities": {} };
  for (const [method, _meta, status, code] of [
    ["server/discover", undefined, 400, -32602],
    ["server/discover", version, 400, -32602],
    ["server/discover", capabilities, 400, -32602],
    ["server/discover", { ...version, ...capabilities }, 200, undefined],
    ["ping", { ...version, ...capabilities }, 404, -32601],
  ]) {
    const headers = { "mcp-protocol-version": MODERN, "mcp-method": method };
    const answer = await post(gateway, "/mcp", request(method, { _meta }), headers);
    assert.deepEqual([answer.status, answer.json.error?.code], [status, code], JSON.stringify([method, _meta]));
  }
  assert.deepEqual((await post(gateway, "/mcp", request("ping"))).json.result, {});
});

describe("with OAuth scopes", () => {
  const path = "/.well-known/oauth-protected-resource/mcp";
  const token = (claims) => jwt("u1", { aud: "client-id", typ: "access", scope: "shop:read", ...claims });
  const challenge = (error, scope = "shop:read") =>
    `Bearer ${error ? `error="${error}", ` : ""}resource_metadata="https://api.example.com${path}", scope="${scope}"`;
  const refusal = (answer) => [answer.status, answer.headers["www-authenticate"]];

  it("gives 503, and no bare list, while the node is slow with its documentation", async (t) => {
    t.after(() => svc.run(":persistent_term.erase(:slow)"));
    await svc.run(`[{_, beam}] = Code.compile_string("defmodule Slow do @on_load :wait
        def wait, do: if(:persistent_term.get(:slow, false), do: Process.sleep(20) && wait(), else: :ok) end")
      File.write!("Elixir.Slow.beam", beam); Code.prepend_path("."); :code.delete(Slow)
      :persistent_term.put(:slow, true)
      slow = HttpService.fun("slow", :wait, [], service: "shop", mfa: {Slow, :wait, []})
      {:ok, _} = TestPusher.push(:"${guarded.node}", TestPusher.config("shop", "2", [slow | Shop.get_config()]))`);
    assert.equal((await list(guarded, bearer(token()))).status, 503);
  });

  it("tells a client which to ask for", async () => {
    assert.deepEqual(refusal(await list(guarded, { authorization: null })), [401, challenge()]);
    assert.deepEqual(JSON.parse((await httpGet(guarded.port, path)).body).scopes_supported, ["shop:read"]);
  });

  it("takes tokens for mcp.audience, in the header only, and says what is wrong with others", async () => {
    assert.equal((await call(guarded, "shop_get_user", bearer(token()))).json.result.isError, false);
    const inUrl = await post(guarded, `/mcp?token=${token()}`, request("ping"), { authorization: null });
    assert.deepEqual(refusal(inUrl), [401, challenge()]);
    for (const claims of [{ exp: 1 }, { aud: "https://api.example.com/mcp" }, { typ: "refresh", scope: "" }])
      assert.deepEqual(refusal(await list(guarded, bearer(token(claims)))), [401, challenge("invalid_token")]);
    const narrow = await list(guarded, bearer(token({ scope: "openid" })));
    assert.deepEqual(refusal(narrow), [403, challenge("insufficient_scope")]);
  });

  it("lists a tool whose scope is lacking, and names that scope when it is called", async () => {
    const listed = await eventually(async () => (await list(guarded, bearer(token()))).json.result, "the list");
    assert.ok(listed.tools.some((tool) => tool.name === "shop_buy"));
    const refused = await call(guarded, "shop_buy", bearer(token()));
    assert.deepEqual(refusal(refused), [403, challenge("insufficient_scope", "shop:read shop:write")]);
    const granted = await call(guarded, "shop_buy", bearer(token({ scope: "shop:write shop:read" })));
    assert.equal(granted.json.result.isError, false);
  });
});
