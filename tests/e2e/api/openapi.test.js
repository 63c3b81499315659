// The descriptions of functions: the OpenAPI document before a validator, and the TypeScript of openapi-typescript and
// of `beamgate ctl types` before `tsc --strict`, with calls through both.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, ROOT, Run, config, eventually, freePort, httpGet } = require("../harness");
const { threshold } = require("../support/thresholds");

const exec = (program, args, options) => promisify(execFile)(program, args, { maxBuffer: 1 << 26, ...options });
const DOCUMENT = "/api/openapi.json";
const GATEWAY = ':"beamgate@127.0.0.1"';
let run, svc, gateway, admin;

const ctl = async (...args) => (await exec(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, ...args])).stdout;
const document = async () => JSON.parse((await gateway.get(DOCUMENT, { ms: 30000 })).body);
const operation = async (name) => (await document()).paths[`/api/${name}`]?.post;
const argsOf = (op) => op.requestBody.content["application/json"].schema;
const resultOf = (op) => op.responses[200].content["application/json"].schema;

let pushes = 0;
async function push(service, configs) {
  const offer = `TestPusher.config("${service}", "${++pushes}", ${configs})`;
  assert.equal(await svc.run(`TestPusher.push(${GATEWAY}, ${offer}, timeout: 60_000)`), "{:ok, :accepted}");
}

async function validate(value) {
  const { Validator } = await import("@seriousme/openapi-schema-validator");
  assert.deepEqual(await new Validator().validate(value), { valid: true });
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  admin = await freePort();
  const more = `http_api: {path: /api}\ncontrol: {socket: ${run.dir}/ctl.sock}\nadmin: {port: ${admin}}\n`;
  gateway = await run.gateway(config() + more);
  await push("demo", "elem(DemoService.Supporter.get_config(nil), 1)");
  await push("docs", "DocumentedService.configs()");
  for (const name of ["demo/add", "docs/find"])
    await eventually(async () => (await operation(name)).description, "the node has compiled its part");
});
after(() => run?.stop());

describe("the OpenAPI document", () => {
  it("is valid OpenAPI 3.1, and has the latest version of each enabled function", async () => {
    await validate(await document());
    assert.ok(resultOf(await operation("demo/get_user")).properties.v);
    assert.equal(await operation("docs/off"), undefined);
    assert.deepEqual(Object.keys((await operation("demo/notify")).responses), ["202", "400", "default"]);
    assert.ok((await operation("demo/countdown")).responses[200].content["text/event-stream"]);
  });

  it("describes arguments as the gateway checks them", async () => {
    const { properties, required, additionalProperties } = argsOf(await operation("docs/find"));
    const { filter, ...others } = properties;
    assert.deepEqual(others, {
      active: { type: "boolean" },
      extra: {},
      id: { type: "string", format: "uuid" },
      limit: { type: "number", format: "double", default: 10 },
      name: { type: "string", maxLength: 20 },
      note: { type: ["string", "null"], maxLength: 3000 },
      since: { type: "string", format: "date-time" },
      tags: { type: "array", items: { type: "string", maxLength: 5 }, maxItems: 3 },
    });
    assert.deepEqual([filter.required, Object.keys(filter.properties)], [["city"], ["city", "zip"]]);
    assert.deepEqual(required, ["active", "filter", "id", "name", "since", "tags"]);
    assert.deepEqual([additionalProperties, filter.additionalProperties], [false, false]);
    assert.deepEqual(argsOf(await operation("docs/mine")).properties, {}, "the gateway fills in the user");
  });

  it("has descriptions from @doc and results from @spec", async () => {
    const find = await operation("docs/find");
    assert.equal(find.description, "Finds people.\n\nThe second paragraph has ünïcode.");
    const role = { type: "string", enum: ["admin", "guest"] };
    const item = { type: "object", properties: { born: { type: "string", format: "date" }, role }, required: ["role"] };
    assert.deepEqual(resultOf(find).properties, {
      items: { type: "array", items: item },
      next: { type: ["integer", "null"], format: "int64" },
    });
    assert.equal((await operation("docs/counts")).description, "Has a default.");
    assert.deepEqual(resultOf(await operation("docs/mine")).additionalProperties, { type: "number", format: "double" });
  });

  it("promises nothing about a struct without an encoder, or what a hook may change", async () => {
    assert.deepEqual(resultOf(await operation("docs/account")).properties.account, {});
    assert.deepEqual(resultOf(await operation("docs/hooked")), {});
  });

  it("keeps its ETag until a function changes", async () => {
    const headers = { "if-none-match": (await gateway.get(DOCUMENT)).headers.etag };
    await push("docs", "DocumentedService.configs()");
    assert.equal((await gateway.get(DOCUMENT, { headers })).status, 304);
    await push("docs", 'DocumentedService.configs() ++ [TestPusher.fun("docs", "new", :plain)]');
    const changed = await gateway.get(DOCUMENT, { headers });
    assert.equal(changed.status, 200);
    assert.match(changed.body, /"\/api\/docs\/new"/);
    assert.equal((await gateway.get(DOCUMENT, { method: "POST" })).status, 405);
  });

  it("follows a module that is compiled anew", async () => {
    const compile = (text) =>
      svc.run(`[{_, beam}] = Code.compile_string(~S[defmodule Changing do @doc "${text}"; def f, do: 1 end])
        File.write!("Elixir.Changing.beam", beam); :code.add_patha(~c"."); :code.purge(Changing)
        :code.load_file(Changing)`);
    await compile("One.");
    await push("changing", '[TestPusher.fun("changing", "f", :f, [], mfa: {Changing, :f, []})]');
    await eventually(async () => (await operation("changing/f")).description === "One.", "the first text");
    await compile("Two.");
    await eventually(async () => (await operation("changing/f")).description === "Two.", "the second text");
  });

  it("is shown to whom the console shows the functions, and follows http_api.functions over a reload", async () => {
    const port = await freePort();
    const text = `${config().replace("enabled: true", "enabled: false")}admin: {port: ${port}}\n`;
    const closed = await run.gateway(`${text}http_api: {path: /v1, functions: ["*/add"]}\n`, { name: "closed" });
    const paths = async () => Object.keys(JSON.parse((await httpGet(port, "/v1/openapi.json")).body).paths);
    const outside = await closed.get("/v1/openapi.json");
    assert.ok(outside.status >= 400 && !outside.body.includes("user_service"));
    assert.match(outside.body, /on the admin port/);
    assert.deepEqual(await paths(), ["/v1/user_service/add"]);
    fs.writeFileSync(closed.file, fs.readFileSync(closed.file, "utf8").replace("*/add", "*/echo"));
    closed.process.kill("SIGHUP");
    await eventually(async () => String(await paths()) === "/v1/user_service/echo", "the new patterns");
    await closed.stop();
  });
});

describe("TypeScript", () => {
  let dir, socket;
  const load = (name) => import(path.join(dir, `${name}.js`));
  const join = () =>
    new Promise((resolve, reject) => {
      const channel = socket.channel(`api:${Math.random()}`, {});
      channel.join().receive("ok", () => resolve(channel)).receive("error", reject);
    });

  before(() => {
    dir = path.join(run.dir, "typescript");
    socket = new Socket(gateway.url, { transport: WebSocket, params: { user_id: "ann" } });
    socket.connect();
  });
  after(() => socket.disconnect());

  it("compiles with tsc --strict, which finds wrong calls; names and documentation stay text", async () => {
    const tool = (name, ...args) =>
      exec(path.join(ROOT, "node_modules", ".bin", name), args, { cwd: dir }).catch((e) =>
        assert.fail(e.stdout + e.stderr),
      );
    fs.cpSync(path.join(__dirname, "../support/typescript"), dir, { recursive: true });
    fs.symlinkSync(path.join(ROOT, "node_modules"), path.join(dir, "node_modules"));
    fs.writeFileSync(path.join(dir, "package.json"), '{"type": "module"}');
    const types = await ctl("types", "--client");
    assert.ok(types.includes("   * Adds two numbers.\n") && !types.includes("\x1b"));
    fs.writeFileSync(path.join(dir, "beamgate.ts"), types);
    await tool("openapi-typescript", `http://127.0.0.1:${gateway.port}${DOCUMENT}`, "-o", "api.ts");
    const flags = "--strict --skipLibCheck --module nodenext --target es2022 --types phoenix".split(" ");
    await tool("tsc", ...flags, "channel.ts", "http.ts");
    const exported = ["CallError", "createClient", "createHttpClient", "createQueryAdapter"];
    assert.deepEqual(Object.keys(await load("beamgate")), exported);
    assert.deepEqual(Object.keys(await load("api")), []);
  });

  it("calls and streams over a channel", async () => {
    const { errors, ...results } = await (await load("channel")).useChannel(await join());
    assert.deepEqual(results, {
      sum: 3,
      latest: 2,
      older: { id: "1", name: "User Number 1", email: "user1@example.com" },
      later: "later",
      none: undefined,
      odd: '"; injected',
      chunks: [{ from: 2 }, { left: 2 }, { left: 1 }, { left: 0 }],
      completed: ["started", { chunk: 1 }],
    });
    assert.equal(errors[0], "not_found");
    assert.match(errors[1], /invalid argument size for "msg"/);
    assert.equal(typeof errors[2], "string");
  });

  it("stops a stream when its loop is left, and fails it when the channel goes", async () => {
    const { countdown } = await load("channel");
    const channel = await join();
    const stream = countdown(channel);
    await stream.next();
    const ended = new Promise((resolve) => channel.on("api", (response) => response.has_more || resolve(response)));
    await stream.return();
    assert.equal((await ended).result, null, "the stream ends without its last chunk");
    const lost = countdown(channel);
    await lost.next();
    channel.leave();
    await assert.rejects(async () => {
      for await (const chunk of lost) assert.ok(chunk.left > 0);
    }, /the channel was lost/);
  });

  it("calls over HTTP with openapi-fetch", async () => {
    assert.deepEqual(await (await load("http")).useHttp(`http://127.0.0.1:${gateway.port}`), {
      sum: 3,
      name: "User Number 1",
      mine: { ann: 1 },
      code: "invalid_argument",
      odd: '"; injected',
    });
  });

  it("prints the types of one service", async () => {
    const names = [...(await ctl("types", "demo")).matchAll(/^ {2}"(\w+)\//gm)].map((m) => m[1]);
    assert.deepEqual([...new Set(names)], ["demo"]);
  });
});

describe("descriptions under strain", () => {
  it("come with what is known while the node stands still", async () => {
    await push("docs", "DocumentedService.configs()");
    await svc.freeze();
    try {
      const waiting = Array(threshold("openapi.c", "CLIENTS_A_TURN") + 2).fill("demo/add");
      for (const { description } of await Promise.all(waiting.map(operation)))
        assert.equal(description, "Adds two numbers.");
    } finally {
      svc.thaw();
    }
  });

  it("are made in pieces for 10,000 functions, in order", async () => {
    await push("lots", 'for(i <- 1..10_000, do: TestPusher.fun("lots", "f#{i}", :echo, [{"msg", :string}]))');
    const turns = async () => /loop_lag_seconds_count (\d+)/.exec((await httpGet(admin, "/metrics")).body)[1];
    const before = await turns();
    const [first, second, types] = await Promise.all([document(), document(), ctl("types", "lots")]);
    assert.ok((await turns()) - before > 80, "six megabytes take many turns of the loop");
    const names = Object.keys(first.paths).filter((name) => name.startsWith("/api/lots/"));
    assert.equal(new Set(names).size, 10000);
    assert.deepEqual(names, [...names].sort());
    assert.equal(second.info.version, first.info.version);
    assert.equal(types.match(/^ {2}"lots\//gm).length, 10000);
  });

  it("reach the console in pages, each function once", async () => {
    const listed = [];
    for (let next = 0; next !== undefined; ) {
      const page = JSON.parse((await httpGet(admin, `/functions.json?from=${next}`)).body);
      assert.ok(page.functions.length <= threshold("console.c", "FUNCTIONS_A_PAGE"));
      listed.push(...page.functions.filter(({ service }) => service === "lots").map((fun) => fun.request_type));
      next = page.next;
    }
    assert.deepEqual([listed.length, new Set(listed).size], [10000, 10000]);
  });
});
