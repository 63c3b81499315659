// Read-only functions (docs/http.md): GET, ETag and event streams, and how MCP and OpenAPI show them.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { bearer, jwt, post, settings } = require("../support/http_client");
const manual = require("../support/manual");

const MARKS = `${manual.block("http.md", "yaml", "read_only")}  - {match: web/count_async, read_only: false}
  - {match: "web/*", read_only: true}
  - {match: web/table, description: "Lists \\"rows\\".\\nAll of them."}
  - {match: web/count, description: The node has another.}
  - {match: kinds/may_role, read_only: true}
  - {match: demo/countdown, read_only: true}`;
const MORE = `${manual.block("openapi.md", "yaml", "public")}mcp: {path: /mcp, functions: ["web/*"]}
limits: {connects_per_s_per_address: 10000}`;
const EVENTS = { accept: "text/event-stream" };

let run, svc, gateway;

const get = (name, headers = {}, method = "GET") =>
  post(gateway, `/api/${name}`, "", { "content-type": null, ...headers }, { method });
const runs = async (id) => Number(await svc.run(`HttpService.runs("${id}")`));
const ifComplete = (answer) => answer.status === 200 && answer;
const document = () => eventually(async () => ifComplete(await get("openapi.json")), "the document is made");

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
});
after(() => run?.stop());

async function start() {
  gateway = await run.gateway(settings(`${MARKS}\n${MORE}`));
  for (const name of ["web/table", "demo/add?a=1&b=2", "kinds/may_role?v=1"])
    await eventually(async () => (await get(name)).status !== 503, "all services are pulled");
}

describe("the OpenAPI document of a gateway that starts", () => {
  // Documentation needs the node's code server. Pulls do not, once an earlier gateway has had their modules loaded.
  it("is refused before the first pull, and waits for a node that is late with its documentation", async (t) => {
    // The demo uses `@expose`, so its pull would itself need the code server.
    const text = settings("http_api: {path: /api}\nconsole: {enabled: true}\npull: {interval_ms: 1000}")
      .replace(/.*service: demo.*\n/, "");
    const path = "/api/openapi.json";
    const earlier = await run.gateway(text, { name: "earlier" });
    await eventually(async () => (await earlier.get(path)).status === 200, "all services are pulled");
    await earlier.stop();
    const resume = () => svc.run(":sys.resume(:code_server)");
    await resume();
    await svc.run(":sys.suspend(:code_server)");
    t.after(resume);
    await svc.freeze();
    const early = await run.gateway(text, { name: "early", wait: false });
    const first = await eventually(() => early.get(path), "the gateway listens").finally(() => svc.thaw());
    assert.deepEqual([first.status, first.headers["retry-after"]], [503, "1"]);

    for (const name of ["web", "kinds"]) await early.waitLine(new RegExp(`functions pulled.*"${name}"`));
    const late = early.get(path, { ms: 60000 });
    await early.waitLine(/has not given the documentation/);
    await resume();
    const { status, body } = await late;
    assert.ok(status === 503 || body.includes("Waits, and says"), "the document has no descriptions");
    await early.stop();
  });
});

describe("GET", () => {
  before(start);

  it("calls a read-only function with the arguments of the query", async () => {
    const answer = await get("demo/add?a=1&b=2.5");
    assert.deepEqual(answer.json, (await post(gateway, "/api/demo/add", { a: 1, b: 2.5 })).json);
    assert.match(answer.headers["cache-control"], /private/);
    const user = await get(`demo/get_user?user_id=7&version=1.0.0&token=${jwt("u2")}`, { authorization: null });
    assert.equal(user.json.id, "7");
    const head = await get("demo/add?a=1&b=2.5", {}, "HEAD");
    assert.deepEqual([head.status, head.text, head.headers.etag], [200, "", answer.headers.etag]);
  });

  it("tells users apart whose tokens are in the query", async () => {
    for (const name of ["token", "%74oken"])
      for (const user of ["a", "b", "a"])
        assert.equal((await get(`web/info?${name}=${jwt(user)}`, { authorization: null })).json.user_id, user);
  });

  it("runs no other function", async () => {
    for (const method of ["GET", "HEAD"]) {
      const answer = await get("web/count_async?id=never&ms=0", {}, method);
      assert.deepEqual([answer.status, answer.headers.allow], [405, "POST, OPTIONS"]);
    }
    assert.equal((await get("kinds/sync?v=1")).status, 405);
    assert.equal((await post(gateway, "/mcp", "", {}, { method: "GET" })).status, 405);
    assert.equal(await runs("never"), 0);
  });

  it("names what is wrong", async () => {
    for (const [name, status, message] of [
      ["demo/add?a=1&a=2&b=3", 400, /a is ambiguous/],
      ["demo/add?a=x&b=3", 400, /"a"/],
      ["demo/add?a=1&b=3&c=4", 400, /"c"/],
      [`demo/add?b=1&a=${"[".repeat(100)}${"]".repeat(100)}`, 400, /nested too deeply/],
      ["web/nothing?a=1", 404, /unsupported function/],
      ["kinds/may_role?v=1", 403, /Permission denied/],
    ]) {
      const answer = await get(name);
      assert.deepEqual([answer.status, answer.headers.etag], [status, undefined], name);
      assert.match(answer.json.message, message);
    }
    const both = await post(gateway, "/api/web/table", "{}", { "content-length": 2 }, { method: "GET" });
    assert.match(both.json.message, /no body/);
  });

  it("answers 304 for the same result, but only to who may call", async () => {
    const admin = bearer(jwt("u1", { roles: ["admin"] }));
    const known = { "if-none-match": `"other", ${(await get("kinds/may_role?v=1", admin)).headers.etag}` };
    const same = await get("kinds/may_role?v=1", { ...admin, ...known });
    assert.deepEqual([same.status, same.text], [304, ""]);
    assert.ok(known["if-none-match"].endsWith(same.headers.etag));
    assert.equal((await get("kinds/may_role?v=2", { ...admin, ...known })).status, 200);
    assert.equal((await get("kinds/may_role?v=1", known)).status, 403);
    assert.equal((await get("kinds/may_role?v=1", { ...known, authorization: null })).status, 401);
    assert.equal((await post(gateway, "/api/kinds/may_role", { v: 1 }, { ...admin, ...known })).status, 200);
  });

  it("has an ETag for all of a large result", async () => {
    const known = { "if-none-match": (await get("web/text?bytes=2500000")).headers.etag };
    assert.equal((await get("web/text?bytes=2500000", known)).status, 304);
    assert.equal((await get("web/text?bytes=2500001", known)).json.length, 2500001);
  });

  it("is allowed to pages", async () => {
    const origin = { origin: "https://shop.example" };
    assert.match((await get("web/table", origin, "OPTIONS")).headers["access-control-allow-methods"], /GET/);
    assert.match((await get("web/table", origin)).headers["access-control-expose-headers"], /etag/);
    assert.equal((await get("web/table", { origin: "https://other.example" })).status, 403);
  });

  it("streams events, and stops an EventSource that comes back after the end", async () => {
    const { text, headers } = await get("demo/countdown?n=0", EVENTS);
    assert.ok(text.endsWith('data: {"left":0}\n\nid: end\nevent: complete\ndata: null\n\n'), text);
    assert.match(headers["cache-control"], /private/);
    assert.equal((await get("demo/countdown?n=0", { ...EVENTS, "last-event-id": "end" })).status, 204);
    assert.equal((await get("demo/countdown?n=0", { ...EVENTS, "last-event-id": "1" })).text, text);
    assert.equal((await get("demo/countdown?n=0", {}, "HEAD")).status, 405);
  });
});

describe("descriptions", () => {
  before(() => gateway ?? start());

  it("are published with the team's title, version and server, without the console", async () => {
    const { json, headers } = await document();
    assert.deepEqual(json.info, { title: "Shop", version: "2.1" });
    assert.deepEqual(json.servers, [{ url: "https://api.shop.test" }]);
    assert.equal(headers["access-control-allow-origin"], "*");
    assert.equal((await gateway.get("/console")).status, 404);
    const { Validator } = await import("@seriousme/openapi-schema-validator");
    assert.deepEqual(await new Validator().validate(json), { valid: true });
    for (const operation of Object.values(json.paths).flatMap(Object.values)) assert.ok(operation.summary);
  });

  it("have GET for read-only functions, and the file's text where the node has none", async () => {
    const paths = (await document()).json.paths;
    const table = paths["/api/web/table"].get;
    assert.deepEqual([table.summary, table.description], ['Lists "rows".', 'Lists "rows".\nAll of them.']);
    assert.deepEqual(Object.keys(paths["/api/web/count_async"]), ["post"]);
    const query = paths["/api/web/text"].get.parameters.filter((p) => p.in === "query");
    const schema = { type: "number", format: "double" };
    assert.deepEqual(query, [{ name: "bytes", in: "query", required: true, schema }]);
    for (const { get } of Object.values(paths)) assert.ok(!get?.parameters.some((p) => p.content));
    const summary = async () => (await document()).json.paths["/api/web/count"].get.summary;
    await eventually(async () => /^Waits/.test(await summary()), "the @doc is preferred");
  });

  it("have readOnlyHint in MCP", async () => {
    const list = () => post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/list" });
    const tools = await eventually(async () => (await list()).json.result?.tools, "the tools are listed");
    const tool = (name) => tools.find((t) => t.name === `web_${name}`);
    assert.deepEqual([tool("table").annotations, tool("count_async").annotations], [{ readOnlyHint: true }, undefined]);
    assert.match(tool("table").description, /^Lists "rows"/);
  });

  it("follow a reload, as GET does", async () => {
    const known = { "if-none-match": (await document()).headers.etag };
    const text = fs.readFileSync(gateway.file, "utf8");
    fs.writeFileSync(gateway.file, text.replace('"web/*", read', '"web/i*", read').replace("Shop", "Store"));
    gateway.process.kill("SIGHUP");
    await gateway.waitLine(/configuration reloaded/);
    assert.equal((await get("web/table")).status, 405);
    const { json } = await eventually(async () => ifComplete(await get("openapi.json", known)), "the document changes");
    assert.deepEqual([json.info.title, json.paths["/api/web/table"].get], ["Store", undefined]);
  });
});
