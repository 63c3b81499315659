// MCP (docs/mcp.md) with the official client in both of its revisions, and with requests that no client would send.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const mcp = require("@modelcontextprotocol/client");
const { Run, eventually, httpGet } = require("../harness");
const { bearer, jwt, post, settings } = require("../support/http_client");
const manual = require("../support/manual");

const MODERN = "2026-07-28";
const LISTED = '"web/*", "kinds/may_role", "kinds/may_arg", "kinds/sync", "kinds/stream", "many/*"';
const LIMITS = "limits: {connects_per_s_per_address: 10000, max_connections_per_user: 2}";

let run, svc, gateway;
const clients = [];

async function connect(revision, { to = gateway, token = jwt("u1") } = {}) {
  const options = revision === MODERN ? { versionNegotiation: { mode: "auto" } } : {};
  const client = new mcp.Client({ name: "test", version: "1" }, options);
  const url = new URL(`http://127.0.0.1:${to.port}/mcp`);
  clients.push(client);
  await client.connect(new mcp.StreamableHTTPClientTransport(url, { requestInit: { headers: bearer(token) } }));
  assert.equal(client.getNegotiatedProtocolVersion(), revision);
  return client;
}

const names = async (client) => (await client.listTools()).tools.map((tool) => tool.name);
const runs = async (id) => Number(await svc.run(`HttpService.runs("${id}")`));
const push = (to, service, count) =>
  svc.run(`functions = for i <- 1..${count}, do: HttpService.fun("f#{1000 + i}", :table, [], service: "${service}")
    {:ok, _} = TestPusher.push(:"${to.node}", TestPusher.config("${service}", "${count}", functions))`);

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  const more = { '"]}': `", ${LISTED}], instructions: Ask.}` };
  const section = manual.fill(manual.block("mcp.md", "yaml", "socket"), more);
  gateway = await run.gateway(settings(`${section}${LIMITS}`));
  const list = { jsonrpc: "2.0", id: 1, method: "tools/list" };
  await eventually(async () => (await post(gateway, "/mcp", list)).status === 200, "the tools are loaded");
});
after(async () => {
  for (const client of clients) await client.close();
  await run?.stop();
});

for (const revision of [MODERN, "2025-11-25"])
  describe(`the official client with ${revision}`, () => {
    let client;
    const call = (name, args, options) => client.callTool({ name, arguments: args }, options);
    const value = (result) => JSON.parse(result.content[0].text);
    before(async () => (client = await connect(revision)));

    it("lists each listed function that the caller may call, once and in order", async () => {
      const web = ["count", "count_async", "count_none", "flood", "info", "limited", "limited_after", "table", "text"];
      const others = ["demo_countdown", "demo_get_user", "kinds_may_arg", "kinds_stream", "kinds_sync"];
      const odd = "web_a_b_____-050632324cfa";
      assert.deepEqual(await names(client), [...others, odd, ...web.map((name) => `web_${name}`)]);
      const admin = await connect(revision, { token: jwt("a", { roles: "admin" }) });
      assert.ok((await names(admin)).includes("kinds_may_role"));
      assert.deepEqual([client.getServerVersion().name, client.getInstructions()], ["beamgate", "Ask."]);
    });

    it("describes tools", async () => {
      const described = async () => {
        const list = (await (await connect(revision)).listTools()).tools;
        const byName = Object.fromEntries(list.map((tool) => [tool.name, tool]));
        return byName.web_count.description && byName.demo_get_user.description && byName;
      };
      const tools = await eventually(described, "the node has given its documentation");
      assert.equal(tools.web_count.description, "Waits, and says how often it has run for this id.");
      assert.deepEqual(tools.web_count.inputSchema.required, ["id", "ms"]);
      assert.equal(tools.kinds_may_arg.inputSchema.properties?.v, undefined);
      assert.equal(tools.demo_get_user.outputSchema, undefined);
    });

    it("calls every kind of function", async () => {
      assert.equal((await call("demo_get_user", { user_id: "7" })).structuredContent.v, 2);
      const table = await call("web_table");
      assert.deepEqual(value(table), [{ id: 1 }, { id: 2 }]);
      assert.deepEqual(table.structuredContent, revision === MODERN ? value(table) : undefined);
      assert.equal(value(await call("kinds_may_arg", {})), "u1");
      assert.equal(value(await call("web_count_async", { id: revision, ms: 0 })), 1);
      assert.equal((await call("web_count_none", { id: "none", ms: 0 })).content[0].text, "accepted");
      assert.deepEqual(value(await call("demo_countdown", { n: 0 })), [{ from: 0 }, { left: 0 }]);
    });

    it("gives errors to the model", async () => {
      for (const [name, args, text] of [
        ["web_count", { id: 1, ms: 0 }, /"id"/],
        ["kinds_may_role", { v: 1 }, /^Permission denied$/],
        ["kinds_may_arg", { v: "u2" }, /^Permission denied$/],
        ["kinds_sync", { v: "raise" }, /^Internal Server Error$/],
        ["kinds_sync", { v: "pid" }, /^Internal Server Error$/],
        ["kinds_stream", { id: "x", words: [{ chunk: 1 }, { error: "no" }] }, /^Internal Server Error$/],
      ]) {
        const result = await call(name, args, { onprogress() {} });
        assert.equal(result.isError, true);
        assert.match(value(result).message, text);
      }
      assert.match(await gateway.waitLine(/result cannot be sent/), /cannot encode a pid as JSON/);
    });

    it("cannot call what is not listed", async () => {
      for (const name of ["demo_echo", "web.table", "demo", "web_nothing"])
        await assert.rejects(call(name, { msg: "x" }), { code: -32602 });
    });

    it("gets the items of a stream as progress", async () => {
      const seen = [];
      const result = await call("demo_countdown", { n: 2 }, { onprogress: (p) => seen.push([p.progress, p.message]) });
      assert.deepEqual(seen.slice(0, 3), [[1, '{"from":2}'], [2, '{"left":2}'], [3, '{"left":1}']]);
      assert.deepEqual(value(result), [{ from: 2 }, { left: 2 }, { left: 1 }, { left: 0 }]);
    });

    it("shows nothing to a caller whom the socket refuses", async () => {
      await assert.rejects(connect(revision, { token: jwt("u1", { exp: 1 }) }), /401|auth/i);
    });
  });

describe("requests by hand", () => {
  const meta = (version = MODERN) => ({
    "io.modelcontextprotocol/protocolVersion": version,
    "io.modelcontextprotocol/clientCapabilities": {},
  });
  const request = (method, params = {}) => ({ jsonrpc: "2.0", id: 1, method, params: { _meta: meta(), ...params } });
  const headers = (method, more) => ({ "mcp-protocol-version": MODERN, "mcp-method": method, ...more });
  const table = request("tools/call", { name: "web_table" });
  const future = { "mcp-protocol-version": "2099-01-01" };

  for (const [what, body, sent, status, code] of [
    ["broken JSON", "{", {}, 400, -32700],
    ["a batch", [request("ping")], {}, 400, -32600],
    ["a call without an id", { ...table, id: undefined }, {}, 400, -32600],
    ["no version header", request("tools/list"), { "mcp-method": "tools/list" }, 400, -32020],
    ["no version in _meta", request("tools/list", { _meta: {} }), headers("tools/list"), 400, -32602],
    ["another method in the header", table, headers("tools/list", { "mcp-name": "web_table" }), 400, -32020],
    ["another tool in the header", table, headers("tools/call", { "mcp-name": "web_info" }), 400, -32020],
    ["no tool in the header", table, headers("tools/call"), 400, -32020],
    ["an unknown version", request("ping", { _meta: meta("2099-01-01") }), headers("ping", future), 400, -32022],
    ["an unknown method", request("prompts/get"), headers("prompts/get"), 404, -32601],
    ["an unknown method of an older client", request("prompts/get", { _meta: {} }), {}, 200, -32601],
    ["arguments that are no object", request("tools/call", { name: "a", arguments: [], _meta: {} }), {}, 200, -32602],
  ])
    it(`refuses ${what}`, async () => {
      const answer = await post(gateway, "/mcp", body, sent);
      assert.deepEqual([answer.status, answer.json.error.code], [status, code]);
      if (code === -32022) assert.ok(answer.json.error.data.supported.includes(MODERN));
    });

  it("compares the headers of an older client with its body too", async () => {
    const body = request("tools/call", { name: "web_table", _meta: {} });
    for (const version of [null, "2025-11-25", "2024-11-05"]) {
      const usual = { "mcp-protocol-version": version };
      const ask = async (sent) => (await post(gateway, "/mcp", body, { ...usual, ...sent })).json;
      for (const name of ["web_info", "web_tabl", "web_table2", "WEB_TABLE", `=?base64?${btoa("web_info")}?=`])
        assert.equal((await ask({ "mcp-name": name })).error?.code, -32020, `${version} ${name}`);
      assert.equal((await ask({ "mcp-name": ["web_table", "web_info"] })).error?.code, -32020, "two names");
      assert.equal((await ask({ "mcp-method": "tools/list" })).error?.code, -32020, "another method");
      assert.ok((await ask({ "mcp-method": "tools/call", "mcp-name": "web_table" })).result);
    }
  });

  it("has empty lists of resources and prompts", async () => {
    const lists = { resources: "resources", resourceTemplates: "resources/templates", prompts: "prompts" };
    for (const [key, kind] of Object.entries(lists)) {
      const method = `${kind}/list`;
      assert.deepEqual((await post(gateway, "/mcp", request(method, { _meta: {} }), {})).json.result, { [key]: [] });
      const { result } = (await post(gateway, "/mcp", request(method), headers(method))).json;
      assert.deepEqual([result[key], result.resultType, result.cacheScope], [[], "complete", "private"]);
    }
  });

  it("refuses other methods, Origins and strangers", async () => {
    const list = (more, options) => post(gateway, "/mcp", request("tools/list"), headers("tools/list", more), options);
    for (const method of ["GET", "DELETE"]) assert.equal((await post(gateway, "/mcp", "", {}, { method })).status, 405);
    assert.equal((await list({ origin: "https://other.example" })).status, 403);
    const stranger = await list({ authorization: null });
    assert.deepEqual([stranger.status, stranger.headers["www-authenticate"]], [401, "Bearer"]);
    assert.equal((await list({ "mcp-session-id": "ignored" })).status, 200);
  });

  it("agrees on the revision that an older client asks for", async () => {
    for (const [asked, given] of [["2025-03-26"], ["2024-11-05"], ["1999-01-01", "2025-11-25"]]) {
      for (const headers of [{}, { "mcp-protocol-version": asked }]) {
        const body = request("initialize", { protocolVersion: asked, _meta: {} });
        assert.equal((await post(gateway, "/mcp", body, headers)).json.result?.protocolVersion, given ?? asked);
      }
    }
  });
});

describe("changes", () => {
  it("cancels a stream when the client gives its call up", async () => {
    const control = new AbortController();
    const options = { signal: control.signal, onprogress: () => control.abort() };
    const args = { id: "cancelled", n: 0, bytes: 0 };
    await assert.rejects((await connect(MODERN)).callTool({ name: "web_flood", arguments: args }, options));
    await eventually(async () => (await runs("cancelled")) === 1, "the stream has ended");
  });

  it("tells subscribers of a push and of a reload, and lists in pages", async () => {
    const client = await connect(MODERN);
    let changes = 0;
    client.setNotificationHandler("notifications/tools/list_changed", () => changes++);
    const subscription = await client.listen({ toolsListChanged: true });
    await push(gateway, "many", 250);
    await eventually(() => changes > 0, "the notification");
    const pushed = Array.from({ length: 250 }, (_, i) => `many_f${1001 + i}`);
    assert.deepEqual((await names(client)).filter((name) => name.startsWith("many")), pushed);
    assert.equal((await client.callTool({ name: pushed[0] })).isError, false);

    const seen = changes;
    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(', "many/*"', ""));
    gateway.process.kill("SIGHUP");
    await gateway.waitLine(/configuration reloaded/);
    await eventually(() => changes > seen, "the second notification");
    await assert.rejects(client.callTool({ name: pushed[0] }), { code: -32602 });
    await subscription.close();
    await eventually(async () => (await gateway.metric("api_streams")) === 0, "the subscription has ended");
  });

  it("counts subscriptions as sockets of their user, and ends them when it stops", async () => {
    const client = await connect(MODERN);
    const listen = () => client.listen({ toolsListChanged: true });
    const subscriptions = [await listen(), await listen()];
    await assert.rejects(listen(), /too many/);
    await gateway.stop();
    for (const { closed } of subscriptions) assert.equal(await closed, "graceful");
  });
});

describe("as a resource server, with TOON", () => {
  const resource = "https://api.example.com/mcp";
  let guarded;
  before(async () => {
    const section = manual.fill(manual.block("mcp.md", "yaml", "resource"), {
      "demo/get_*": "web/table",
      '  scopes: ["shop:read"]\n': "",
    });
    guarded = await run.gateway(settings(`${section}  text: toon\nhttp_api: {path: /api}`), { name: "guarded" });
  });

  it("leads the client to the issuer", async () => {
    const path = "/.well-known/oauth-protected-resource/mcp";
    const { headers } = await post(guarded, "/mcp", {}, { authorization: null });
    assert.equal(headers["www-authenticate"], `Bearer resource_metadata="https://api.example.com${path}"`);
    const found = await mcp.discoverOAuthProtectedResourceMetadata(`http://127.0.0.1:${guarded.port}/mcp`);
    assert.deepEqual([found.resource, found.authorization_servers], [resource, ["https://login.example.com"]]);
    assert.equal((await httpGet(guarded.port, `${path}/other`)).status, 404);
  });

  it("takes only tokens for itself, whatever the socket takes", async () => {
    for (const token of [jwt("u1"), jwt("u1", { aud: "https://other.example" })]) {
      assert.equal((await post(guarded, "/api/web/table", {}, bearer(token))).status, 200);
      assert.equal((await post(guarded, "/mcp", {}, bearer(token))).status, 401);
    }
  });

  it("writes results as TOON", async () => {
    const client = await connect(MODERN, { to: guarded, token: jwt("u1", { aud: resource }) });
    assert.equal((await client.callTool({ name: "web_table" })).content[0].text, "[2]{id}:\n  1\n  2");
  });
});
