// With requests.spec_arguments, a @spec narrows the arguments: in descriptions and in checks alike (E-1291, E-1292).
// @again with a fresh seed
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { BINARY, ROOT, Run, ctl: control, eventually, sleep } = require("../harness");
const { post } = require("../support/http_client");
const { holdsToDocument } = require("../support/schema_requests");

const LINES = '{"lines": [{"sku": "a", "count": 1}, {"sku": "b", "count": 1.5}]}';
const WRONG_COUNT = 'invalid argument type for "lines[1].count", expected integer from 1 to 99, got 1.5';
const ORDER_PLACES = [
  ["lines[]", "@spec", "object"],
  ["lines[].count", "@spec", "integer from 1 to 99, required"],
  ["lines[].note", "@spec", "string or null, optional"],
  ["lines[].sku", "@spec", "non-empty string, required"],
  ["lines[].*", "@spec", "no other keys"],
];
let run, svc, gateway, document;

// Types are read from the files of modules.
const compile = (node, code) =>
  node.run(`for {module, beam} <- ${code}, do: File.write!("#{module}.beam", beam)
    Code.prepend_path("${run.dir}")`);
const start = (name, more = "", way = "batch", dry = "") =>
  run.gateway(
    `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, call_way: ${way}}
listen: {address: 127.0.0.1, port: @PORT@}
limits: {connects_per_s_per_address: 100000, dry_run: [${dry}]}
console: {enabled: true}
control: {socket: ${run.dir}/${name}.sock}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: strict, nodes: ["svc@127.0.0.1"], module: Strict, function: get_config}]
http_api: {path: /api}
mcp: {path: /mcp, functions: ["strict/*", "Sparse/*"]}
${more}`,
    { name },
  );
const ctl = async (name, ...args) =>
  (await promisify(execFile)(BINARY, ["ctl", "-s", `${run.dir}/${name}.sock`, ...args])).stdout;
const send = (to, path, body) => post(to, `${path}?user_id=1`, body, { authorization: null });
const call = (name, body, to = gateway) => send(to, `/api/strict/${name}`, body);
const mcp = async (method, params) =>
  (await send(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method, params })).json.result;
const argsOf = (name) => document.paths[`/api/strict/${name}`].post.requestBody.content["application/json"].schema;

// Pushes a module as a service of its name. Each function has one argument v of its type, and inspects what it gets.
async function offer(to, module, types) {
  const functions = Object.entries(types);
  const code = functions.map(([f, type]) => `@spec ${f}(${type}) :: term; def ${f}(v), do: inspect(v)`).join("\n");
  await compile(svc, `Code.compile_string("defmodule ${module} do ${code} end")`);
  const configs = functions.map(
    ([f]) => `TestPusher.fun("${module}", "${f}", :${f}, [{"v", :any}], mfa: {${module}, :${f}, []},
      timeout: 60_000)`,
  );
  await svc.run(`{:ok, _} = TestPusher.push(:"${to.node}", TestPusher.config("${module}", "1", [${configs}]))`);
}

before(async () => {
  run = await Run.start({ borrows: true });
  svc = await run.beam("svc");
  await compile(svc, `Code.compile_file("${ROOT}/tests/e2e/support/strict_service.exs")`);
  gateway = await start("beamgate");
});
after(() => run?.stop());

describe("checks", () => {
  it("hold from the first calls, which come together before the node has the gateway's code", async () => {
    const answers = await Promise.all(Array.from({ length: 20 }, (_, i) => call("later", `{"n": ${i / 2 + 1}}`)));
    answers.forEach(({ status, json }, i) =>
      assert.deepEqual([status, json.code ?? json], i % 2 ? [400, "invalid_argument"] : [200, i / 2 + 1]),
    );
  });

  it("convert numbers, around the FunConfig's own arguments, defaults and request_info", async () => {
    assert.equal((await call("page", '{"page": 3.0, "size": 5e1}')).text, "[50,3]");
    assert.equal((await call("page", "{}")).text, "[20,1]");
    assert.equal((await call("scale", '{"by": 100000000000000000000, "values": [1, 2]}')).json, "1.0e20 1.0 2.0");
    assert.equal((await call("count", '{"n": 2.0}')).text, '{"result":2}\n{"result":2}\n');
  });

  it("name the path of a wrong value, alike by HTTP, on a channel and by MCP", async () => {
    const { status, json } = await call("order", LINES);
    assert.deepEqual([status, json.message, json.details], [400, WRONG_COUNT, { lines: [WRONG_COUNT] }]);
    const conn = await (await Conn.open(gateway)).join();
    const { push, reply } = await conn.call("order", JSON.parse(LINES), { service: "strict" });
    assert.deepEqual([push.code, push.error, reply.status], ["invalid_argument", WRONG_COUNT, "error"]);
    await conn.close();
    const result = await mcp("tools/call", { name: "strict_order", arguments: JSON.parse(LINES) });
    assert.deepEqual([result.isError, JSON.parse(result.content[0].text).message], [true, WRONG_COUNT]);
  });

  it("say what is wrong", async () => {
    for (const [name, args, message] of [
      ["order", { lines: [] }, 'invalid argument value for "lines", expected non-empty array, got []'],
      ["order", { lines: [{ sku: "a" }] }, 'missing or nil argument "lines[0].count" in "order"'],
      ["order", { lines: [{ id: 1 }] }, 'map argument "lines[0]" contains rejected keys: ["id"] in "order"'],
      ["page", { size: 30 }, 'invalid argument value for "size", expected one of 10, 20, 50, got 30'],
      ["tell", { n: 0 }, 'invalid argument value for "n", expected integer from 1, got 0'],
      ["count", { n: 1e300 }, 'invalid argument type for "n", expected integer from 1, got 1.0e300'],
      [
        "search",
        { from: 0, scores: { ann: "1" } },
        'invalid argument type for "scores.*", expected integer from 0, got "1" for key "ann"',
      ],
    ]) {
      const { status, json } = await call(name, args);
      assert.deepEqual([status, json.message], [400, message]);
    }
    assert.deepEqual(Object.keys((await call("page", { size: 1, page: 0 })).json.details), ["size", "page"]);
  });

  for (const way of ["erpc", "spawn", "rex"])
    it(`hold with call_way ${way} too`, async () => {
      const other = await start(way, "", way);
      assert.equal((await call("order", LINES, other)).json.message, WRONG_COUNT);
      assert.equal((await call("count", '{"n": 2.0}', other)).text, '{"result":2}\n{"result":2}\n');
      await other.stop();
    });

  it("apply to what a before hook hands on", async () => {
    assert.deepEqual([(await call("halve", { n: 4 })).text, (await call("halve", { n: 3 })).status], ["2", 400]);
  });

  it("accept a key that the FunConfig accepts and the @spec lacks", async () => {
    assert.deepEqual((await call("profile", { attrs: { name: "a", bio: "b" } })).json, ["bio", "name"]);
    assert.equal((await call("profile", { attrs: { name: 1, bio: "b" } })).status, 400);
    assert.equal((await call("profile", { attrs: "a" })).json.message, 'argument "attrs" expected :map');
  });

  it("take an assistant's null for a default or an optional key as left out (E-2302)", async () => {
    const tool = async (name, args) => (await mcp("tools/call", { name, arguments: args })).content[0].text;
    assert.equal(await tool("strict_page", { size: null, page: 3 }), "[20,3]");
    assert.equal((await call("page", { size: null })).status, 400);
    await offer(gateway, "Sparse", { f: "[%{optional(:a) => 1..5, optional(:b) => 1..5 | nil, c: float}]" });
    const v = [{ a: null, b: null, c: 1 }, { a: 2, c: 2 }];
    assert.equal(await tool("Sparse_f", { v }), '[%{"b" => nil, "c" => 1.0}, %{"a" => 2, "c" => 2.0}]');
    assert.match(await tool("Sparse_f", { v: [{ c: null }] }), /invalid argument type/);
    assert.equal((await send(gateway, "/api/Sparse/f", { v })).status, 400);
  });

  it("allow what a client sends for an atom, a tuple or a struct in a union", async () => {
    const rows = [
      ["%{optional(:price) => Decimal.t() | number}", { price: "19.99" }, { price: true }],
      ["Decimal.t() | integer", 19.99, []],
      ["DateTime.t() | integer", "2026-01-02T03:04:05Z", 1.5],
      ["Date.t() | integer", { year: 2026, month: 1, day: 2 }, true],
      ["pos_integer | :all", "all", 0],
      ["timeout", "infinity", -1],
      ["boolean | :digest", "digest", 1],
      ["[:admin | :user] | :all", "all", 1],
      ["{float, float} | String.t()", [1.5, 2.5], 1],
      ["URI.t() | %{id: integer}", { host: "a", id: "b" }],
      ["%{options: keyword, label: charlist}", { options: { a: 1 }, label: "a" }, { options: 1, label: "a" }],
    ];
    await offer(gateway, "Unions", Object.fromEntries(rows.map(([type], i) => [`f${i}`, type])));
    for (const [i, [type, good, bad]] of rows.entries()) {
      const status = async (v) => (await send(gateway, `/api/Unions/f${i}`, { v })).status;
      assert.equal(await status(good), 200, type);
      if (bad !== undefined) assert.equal(await status(bad), 400, type);
    }
  });

  it("leave an argument as declared where the @spec contradicts it or its default (E-9502)", async () => {
    assert.equal((await call("loose", '{"a": 1.0, "b": -1.0, "c": 1.0}')).json, "{1.0, -1.0, 1.0}");
  });
});

describe("descriptions", () => {
  before(async () => (document = JSON.parse((await gateway.get("/api/openapi.json", { ms: 30000 })).body)));

  it("show the same in OpenAPI, MCP and TypeScript", async () => {
    const { Validator } = await import("@seriousme/openapi-schema-validator");
    assert.deepEqual(await new Validator().validate(structuredClone(document)), { valid: true });
    const properties = {
      count: { type: "integer", minimum: 1, maximum: 99 },
      note: { anyOf: [{ type: "string" }, { type: "null" }] },
      sku: { type: "string", minLength: 1 },
    };
    const items = { type: "object", required: ["count", "sku"], properties, additionalProperties: false };
    const count = { ...properties.count, format: "int32" };
    const plain = { ...items, properties: { ...properties, count, note: { type: ["string", "null"] } } };
    const lines = { type: "array", minItems: 1, maxItems: 1000, items: plain };
    assert.deepEqual(argsOf("order").properties, { lines });
    const { tools } = await mcp("tools/list");
    const forTool = { ...argsOf("order"), properties: { lines: { type: "array", minItems: 1, items } } };
    assert.deepEqual(tools.find((tool) => tool.name === "strict_order").inputSchema, forTool);
    const size = { type: "integer", minimum: 10, maximum: 50, description: "one of 10, 20, 50", default: 20 };
    assert.deepEqual(tools.find((tool) => tool.name === "strict_page").inputSchema.properties.size, size);
    const types = await ctl("beamgate", "types");
    assert.ok(types.includes('{ "lines": Array<{ "count": number; "note"?: string | null; "sku": string }> }'), types);
    assert.ok(types.includes('"size"?: 10 | 20 | 50'));
  });

  it("are what ctl specs explains", async () => {
    const rows = JSON.parse(await ctl("beamgate", "--json", "specs", "strict"));
    const of = (name) => rows.filter((r) => r.request_type === name).map((r) => [r.part, r.source, r.reason ?? r.type]);
    assert.deepEqual(of("loose").slice(2), [
      ["a", "FunConfig", "the @spec contradicts the FunConfig"],
      ["b", "FunConfig", "the default value contradicts the @spec"],
      ["c", "FunConfig", "the @spec adds nothing that JSON can say"],
    ]);
    assert.deepEqual(of("order").slice(2), [["lines", "@spec", "non-empty array"], ...ORDER_PLACES]);
    assert.deepEqual(of("search").slice(2, 5), [
      ["from", "@spec", "integer from -5 to 5"],
      ["ids", "@spec", "array or null"],
      ["ids[]", "@spec", "integer"],
    ]);
    assert.deepEqual(of("search").at(-1), ["scores.*", "@spec", "integer from 0"]);
    assert.deepEqual(of("plain")[1], ["(result)", "none", "the function has no @spec of this arity"]);
    assert.match(await ctl("beamgate", "specs"), /strict +later +\S+ +n +@spec +integer from 1/);
  });

  it("hold for 1,000 generated requests, and 500 spoilt ones", async () => {
    const skip = (path) => /halve|Sparse|Unions/.test(path);
    const options = { seed: Number(process.env.SEED ?? 1), count: 1000, skip };
    const statuses = await holdsToDocument(document, (path, body) => send(gateway, path, body), options);
    assert.ok(statuses[200] > 800 && statuses[202] > 50 && statuses[400] > 50, JSON.stringify(statuses));
  });
});

describe("before the checks begin", () => {
  const rowsOf = async (name) =>
    JSON.parse(await ctl(name, "--json", "specs", "strict")).filter((row) => row.request_type === "order");

  it("ctl specs shows what they would demand", async () => {
    const off = await start("off", "requests: {spec_arguments: false}\n");
    const schema = async () => JSON.parse((await off.get("/api/openapi.json", { ms: 30000 })).body).paths;
    const before = await schema();
    const [, , lines, ...places] = await rowsOf("off");
    assert.deepEqual(
      [lines.source, lines.type, lines.reason],
      ["FunConfig", ":list_map", "requests.spec_arguments is off; the @spec would demand: non-empty array"],
    );
    assert.deepEqual(places.map((row) => [row.part, row.source, row.type]), ORDER_PLACES);
    assert.deepEqual(await schema(), before);
    await off.stop();
  });

  for (const isOn of [true, false])
    it(`a dry run counts and logs, and changes no call, with the option ${isOn} (E-2301)`, async () => {
      const dry = await start(`dry_${isOn}`, `requests: {spec_arguments: ${isOn}}\n`, "batch", "spec_arguments");
      await offer(dry, "Tried", { f: "%{n: 1..5}" });
      const answer = async (v) => (await send(dry, "/api/Tried/f", `{"v": ${v}}`)).json;
      await eventually(async () => {
        assert.equal(await answer('{"n": "secret"}'), '%{"n" => "secret"}');
        return (await dry.metric("limit_spec_arguments_total")) > 0;
      }, "a hit");
      const line = await dry.waitLine(/the @spec would refuse this call/);
      assert.match(String(line), /dry_run=true .* service="Tried" request_type="f" .* argument="v" .*type for \\"v\.n/);
      assert.doesNotMatch(dry.log(1000), /secret/);
      assert.equal(await answer('{"n": 1.0}'), '%{"n" => 1.0}');
      assert.match((await rowsOf(`dry_${isOn}`)).at(-1).reason, /is in limits.dry_run/);
      await dry.stop();
    });
});

describe("a node that is held up", () => {
  // The process is suspended for as long as the one that has suspended it lives.
  const whileSuspended = async (name, work) => {
    await svc.run(`test = self()
      Process.register(spawn(fn -> send(test, :erlang.suspend_process(Process.whereis(:${name})))
        Process.sleep(:infinity) end), :holder)
      receive do: (true -> :ok)`);
    try {
      await work();
    } finally {
      await svc.run("Process.exit(Process.whereis(:holder), :kill)");
    }
  };
  const status = async (module, v) => (await send(gateway, `/api/${module}/f`, { v })).status;

  it("in its file server is checked all the same", async () => {
    await offer(gateway, "Filed", { f: "1..5" });
    await whileSuspended("file_server_2", async () => {
      assert.deepEqual([await status("Filed", 1), await status("Filed", 6)], [200, 400]);
    });
  });

  it("in its code server is called as declared, and the log says so", async () => {
    await offer(gateway, "Stalled", { f: "1..5" });
    const countQuestions = `[docs] = for {module, _} <- :code.all_loaded(), "#{module}" =~ "beamgate_docs",
        function_exported?(module, :encode, 2), do: module
      Process.register(tracer = spawn(fn -> Process.sleep(:infinity) end), :questions)
      :erlang.trace_pattern({docs, :encode, 2}, [{[:arguments, Stalled], [], []}], meta: tracer)`;
    await eventually(() => svc.run(countQuestions), "questions are counted");
    await svc.run("inspect(1)"); // The function itself must need no further module.
    await whileSuspended("code_server", async () => {
      assert.deepEqual([await status("Stalled", 1), await status("Stalled", 6)], [200, 200]);
      await sleep(1100); // The gateway may ask again after a second, but its first question is still open (E-7501).
      for (let i = 0; i < 3; i++) assert.equal(await status("Stalled", 6), 200);
    });
    assert.equal(await svc.run("Process.info(Process.whereis(:questions))[:message_queue_len]"), "1");
    await gateway.waitLine(/checked only as declared.*Stalled.*has not answered about its @spec/);
    await eventually(async () => (await status("Stalled", 6)) === 400, "the checks begin");
  });
});

describe("new code", () => {
  const source = (type) => `Code.compile_string("defmodule Moving do @spec f(${type}) :: term; def f(n), do: n end")`;
  const statuses = async (to, body) =>
    new Set(await Promise.all(Array.from({ length: 12 }, async () => (await send(to, "/api/moving/f", body)).status)));
  const unchecked = async () =>
    (await control(workers, "--json", "health")).json.checks.beamgate.findings.find((f) => f.check === "spec")?.text;
  let workers;

  before(async () => {
    workers = await start("workers", "workers: 2\n");
    await compile(svc, source("1..5"));
    const f = 'TestPusher.fun("moving", "f", :f, [{"n", :num}], mfa: {Moving, :f, []}, timeout: 60_000)';
    await svc.run(`{:ok, _} = TestPusher.push(:"${workers.node}", TestPusher.config("moving", "1", [${f}]))`);
  });

  it("is checked alike by all workers, and by the successors of an upgrade", async () => {
    assert.deepEqual(await statuses(workers, { n: 6 }), new Set([400]));
    await ctl("workers", "upgrade");
    assert.deepEqual(await statuses(workers, { n: 6 }), new Set([400]));
  });

  it("is never refused by the @spec that it has replaced, and is soon checked by its own", async () => {
    await compile(svc, source("1..9"));
    assert.deepEqual(await statuses(workers, { n: 6 }), new Set([200]));
    await compile(svc, source("7..9"));
    await eventually(async () => !(await statuses(workers, { n: 6 })).has(200), "the stricter spec");
  });

  it("is checked as declared if its file is not what runs, or is stripped", async () => {
    const reason = async () => JSON.parse(await ctl("workers", "--json", "specs", "moving")).at(-1).reason;
    await svc.run('Code.compile_string("defmodule Moving do def f(n), do: [n] end"); :ok');
    assert.deepEqual(await statuses(workers, { n: 6 }), new Set([200]));
    await eventually(async () => /not the code that runs/.test(await reason()), "the first reason");
    await compile(svc, `for({m, beam} <- ${source("1..5")}, do: {m, elem(elem(:beam_lib.strip(beam), 1), 1)})`);
    await eventually(async () => /stripped/.test(await reason()), "the second reason");
    await eventually(async () => {
      assert.deepEqual(await statuses(workers, { n: 6 }), new Set([200]));
      return /Moving on svc@127.0.0.1 is stripped. Keep .*Dbgi/.test(await unchecked());
    }, "the finding");
    for (const why of ["its file is not the code", "it is stripped"])
      await workers.waitLine(new RegExp(`level=warn.*checked only as declared.*Moving.*${why}`));
  });

  it("is checked by its own @spec from the first call after a restart", async () => {
    await compile(svc, source("1..5"));
    await svc.kill();
    svc = await run.beam("svc", { main: `Code.prepend_path("${run.dir}"); TestNode.main()` });
    const first = async () => (await send(workers, "/api/moving/f", { n: 6 })).status;
    assert.equal(await eventually(async () => [await first()].find((status) => status !== 503), "an answer"), 400);
    await eventually(async () => !(await unchecked()), "the finding ends");
  });
});
