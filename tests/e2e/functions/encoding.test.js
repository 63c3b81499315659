// Structs that are encoded before they leave their node (E-236) give the answers of those that are sent back to it.
// ELIXIR_BIN chooses another Elixir, and REAL_LIBS a folder of compiled packages in place of the stand-ins.
// @again with a fresh seed
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { LINUX_ONLY, ROOT, Run, eventually, sleep } = require("../harness");
const { Conn } = require("../client");
const { bearer, jwt, post, settings } = require("../support/http_client");
const { RELEASE } = require("../support/releases");

const FIRST_SEED = Number(process.env.SEED ?? 1) * 100000;
const DRAWS = 40;
const SAME_ID = { "x-request-id": "r" };
const EVENTS = { accept: "text/event-stream" };

let run, svc, quick, slow;
let seeds = FIRST_SEED;

async function startNode(name, loadMacro) {
  const elixir = path.join(process.env.ELIXIR_BIN ?? "", "elixir");
  const node = await run.beam(name, { elixir });
  await node.run(`${loadMacro}
    Code.require_file("${ROOT}/tests/gen_api/standins.exs")
    File.mkdir_p!("${name}")
    Code.prepend_path("${name}")
    {:ok, _, _} = Kernel.ParallelCompiler.compile_to_path(["${ROOT}/tests/e2e/support/drawn_results.exs"], "${name}")
    Drawn.Tracker.install()
    # A protocol that is not consolidated searches the whole path for each struct without an implementation.
    unused = ~r"/lib/(?!kernel|stdlib|compiler|crypto)\\w+-[\\d.]+/"
    for dir <- :code.get_path(), "#{dir}" =~ unused, do: :code.del_path(dir)
    Application.put_env(:phoenix, :json_library, Jason)`, 180000);
  return node;
}

const compileMacro = (root) =>
  `{:ok, _, _} = Kernel.ParallelCompiler.compile(Path.wildcard("${root}/erl_src/**/service.ex") ++
    Path.wildcard("${root}/erl_src/**/service/**/*.ex"))`;

async function startGateway(name, { way = "batch", node = svc, more = "", binary } = {}) {
  const head = settings("").split("  - path: /remote")[0];
  const text = `${head.replace("node: {", `node: {call_way: ${way}, max_packet_bytes: 100000, `)}
services: [{service: drawn, nodes: ["${node.node}"], module: Drawn, function: get_config}]
requests: {max_result_bytes: 150000, max_stream_backlog_bytes: 1000000}
functions: [{match: drawn/brief, max_running: 1}]
limits: {connects_per_s_per_address: 10000}
http_api: {path: /api, socket: /socket, functions: ["drawn/*"]}
mcp: {path: /mcp, socket: /socket, functions: ["drawn/*"]}
${more}`;
  const gateway = await run.gateway(text, { name, binary });
  await eventually(async () => (await byMcp(gateway, "given", 0)).result?.content, "the tools are loaded");
  return gateway;
}

async function byHttp(gateway, name, seed, headers = {}) {
  const { status, json, text } = await post(gateway, `/api/drawn/${name}`, { seed }, { ...SAME_ID, ...headers });
  const parse = (line) => (line.startsWith("data:") ? JSON.parse(line.slice(5)) : line);
  return { status, body: json === undefined ? text.split("\n").map(parse) : json };
}

async function byMcp(gateway, name, seed) {
  const params = { name: `drawn_${name}`, arguments: { seed } };
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
  const { json } = await post(gateway, "/mcp", call, SAME_ID);
  if (json.result && !json.result.isError) {
    for (const part of json.result.content) if (/^[[{]/.test(part.text)) part.text = JSON.parse(part.text);
  }
  return json;
}

async function byChannel(gateway, name, seed) {
  const conn = await (await Conn.open(gateway, `token=${jwt("u1")}&vsn=2.0.0`)).join();
  return conn.call(name, { seed }, { service: "drawn", request_id: "r" }).finally(() => conn.close());
}

// The last release sends the message and details of an error that no @spec spells out, or fails on them.
const isUndeclaredError = (answer) => /"code\\?":\\?"not_found/.test(JSON.stringify(answer));

// The reference gets its streams from a function that sends plain terms. `differs` names its answers that may differ.
async function compare(gateway, reference, differs = () => false) {
  let successes = 0;
  const same = (actual, expected, what) => {
    assert.equal(JSON.stringify(actual).includes("secret"), false, what);
    if (!differs(expected)) assert.deepEqual({ what, answer: actual }, { what, answer: expected });
  };
  for (let i = 0; i < DRAWS; i++) {
    const seed = ++seeds;
    const name = i % 2 ? "exposed" : "by_hand";
    for (const by of [byChannel, byHttp, byMcp]) {
      const [actual, expected] = await Promise.all([by(gateway, name, seed), by(reference, name, seed)]);
      same(actual, expected, `${by.name} ${name}(${seed})`);
      if (actual.status === 200) successes++;
    }
    const streams = [byHttp(gateway, "items", seed, EVENTS), byHttp(reference, "items_by_hand", seed, EVENTS)];
    same(...(await Promise.all(streams)), `items(${seed})`);
  }
  assert.ok(successes > 0 && successes < DRAWS, `${successes} of ${DRAWS} calls have succeeded`);
}

// Lets the function return the value next, after the gateway has seen that it returns structs.
async function give(gateway, name, value) {
  const headers = name.endsWith("items") ? EVENTS : {};
  await eventually(async () => (await byHttp(gateway, name, 0, headers)).status === 200, "a first result");
  await svc.run(`Drawn.give(${value})`);
}

const encoderWaits = () =>
  eventually(async () => (await svc.run("Process.whereis(:waiting_encoder)")) !== "nil", "the encoder runs");
const releaseEncoder = () => svc.run("send(:waiting_encoder, :go)");

before(async () => {
  run = await Run.start();
  if (process.env.ELIXIR_BIN) run.env.PATH = `${process.env.ELIXIR_BIN}:${run.env.PATH}`;
  if (process.env.REAL_LIBS) run.env.ERL_LIBS = process.env.REAL_LIBS;
  const loadMacro = process.env.ELIXIR_BIN ? compileMacro(ROOT) : `Code.prepend_path("${ROOT}/build/service")`;
  svc = await startNode("svc", loadMacro);
  quick = await startGateway("quick");
  slow = await startGateway("slow", { way: "erpc" });
  const hasRunner = async () => (await byHttp(quick, "given", 0)) && quick.metric("calls_batched_total");
  await eventually(hasRunner, "the node has a runner");
});
after(() => run?.stop());

it("the structs of calls and streams cross the link once (E-236, E-2364)", async () => {
  const callsForEach = async (gateway, name, headers) => {
    await byHttp(gateway, name, 0, headers);
    const before = await gateway.metric("calls_total");
    for (let i = 0; i < 30; i++) await byHttp(gateway, name, 0, headers);
    return Math.round(((await gateway.metric("calls_total")) - before) / 30);
  };
  assert.equal(await callsForEach(slow, "given"), 2);
  assert.equal(await callsForEach(quick, "retried"), 2);
  for (const name of ["given", "own", "locking"]) assert.equal(await callsForEach(quick, name), 1, name);
  assert.equal(await callsForEach(quick, "given_items", EVENTS), 1);
  assert.equal(await callsForEach(quick, "adjusted"), 2, "the hook that changes its FunConfig, and the function");
});

it("a hook, a result_encoder and a caller by rpc get the struct (E-2361)", async () => {
  for (const name of ["hooked", "hooked", "recoded", "recoded"]) {
    assert.deepEqual((await byHttp(quick, name, 0)).body, { id: 6, value: null });
  }
  const request = `%PhoenixGenApi.Structs.Request{service: "drawn", request_type: "given", request_id: "r",
    args: %{"seed" => 0}}`;
  const result = await svc.run(`:rpc.call(:"${quick.node}", PhoenixGenApi.Executor, :execute!, [${request}]).result`);
  assert.match(result, /^%Drawn.Record/);
});

it("a slow encoder takes neither the function's time, nor its place, nor its name (E-2362)", async () => {
  for (const [gateway, name] of [[quick, "brief"], [slow, "brief"], [quick, "locking"]]) {
    await give(gateway, name, "%Drawn.Custom{does: :wait}");
    const answer = byHttp(gateway, name, 1);
    await encoderWaits();
    if (name === "brief") await sleep(1100);
    assert.equal((await byHttp(gateway, name, 0)).status, 200);
    await releaseEncoder();
    assert.deepEqual(await answer, { status: 200, body: 1 });
  }
});

it("slow encoders do not take a stream's time (E-2364)", async () => {
  await give(quick, "given_items", "%Drawn.Custom{does: {:sleep, 700}}");
  const answer = await byHttp(quick, "given_items", 1, EVENTS);
  await svc.run("Drawn.give(1)");
  assert.deepEqual(answer, await byHttp(quick, "given_items", 1, EVENTS));
});

it("a stream's items share an encoder's process, which ends in a pause (E-2364)", async () => {
  await give(quick, "made_items", `fn ->
    Stream.map(1..20, fn n -> if(n == 10, do: Process.sleep(500)); %Drawn.Custom{does: :pid} end) end`);
  const pids = JSON.stringify(await byHttp(quick, "made_items", 1, EVENTS)).match(/<[\d.]+>/g);
  assert.equal(pids.length, 20);
  assert.ok(new Set(pids).size < 10, pids.join());
  const isAlive = `Process.alive?(:erlang.list_to_pid(~c"${pids.at(-1)}"))`;
  await eventually(async () => (await svc.run(isAlive)) === "false", "the encoder has ended");
});

it("plain items go in batches, and the structs after them one by one (E-7601)", async () => {
  await give(quick, "made_items", "fn -> Enum.concat(1..2000, List.duplicate(%Drawn.Record{}, 300)) end");
  const loaded = "for {m, _} <- :code.all_loaded(), function_exported?(m, :stream_item, 3), do: {m, :stream_item, 3}";
  await eventually(async () => (await svc.run(loaded)) !== "[]", "the gateway's encoder");
  await svc.run(`:erlang.trace_pattern(hd(${loaded}), true, [:call_count])`);
  const { body } = await byHttp(quick, "made_items", 1, EVENTS);
  assert.equal(body.filter((line) => line === "event: next").length, 2300);
  const alone = Number(await svc.run(`elem(:erlang.trace_info(hd(${loaded}), :call_count), 1)`));
  assert.ok(alone >= 32 + 300 - 16 && alone < 400, `${alone} items went one by one`);
});

it("a result that fits the node's heap limit is sent (E-2363)", async (t) => {
  t.after(() => svc.run(":erlang.system_flag(:max_heap_size, 0)"));
  const rows = Array(200).fill(Array(200).fill(1));
  await svc.run(`:persistent_term.put(:rows, List.duplicate(List.duplicate(1, 200), 200))`);
  for (const name of ["made", "made_items"])
    await give(quick, name, "fn -> [[%Drawn.Record{}, :persistent_term.get(:rows)]] end");
  await svc.run(":erlang.system_flag(:max_heap_size, 70_000)");
  const answers = [await byHttp(quick, "made", 1), await byHttp(quick, "made_items", 1, EVENTS)];
  assert.deepEqual(answers.map((answer) => JSON.stringify(answer).includes(JSON.stringify(rows))), [true, true]);
});

it("a slow encoder may use its call's time (E-7500)", async () => {
  for (const gateway of [quick, slow]) await give(gateway, "patient", "%Drawn.Custom{does: {:sleep, 400}}");
  const items = byHttp(quick, "patient_items", 1, EVENTS);
  for (const gateway of [quick, slow]) assert.deepEqual(await byHttp(gateway, "patient", 1), { status: 200, body: 1 });
  const stream = await items;
  await svc.run("Drawn.give(1)");
  assert.deepEqual(stream, await byHttp(quick, "patient_items", 1, EVENTS));
});

it("a pause of the node does not use up the time of an item's encoder (E-7500)", async () => {
  await give(quick, "given", "%Drawn.Record{}");
  const encoded = svc.run(`[json] = for {module, _} <- :code.all_loaded(), "#{module}" =~ "beamgate_json",
      function_exported?(module, :stream_item, 3), do: module
    elem(json.stream_item(%Drawn.Custom{does: :pause_node}, spawn(fn -> :ok end), 2000), 0)`);
  const isStopped = () => /^State:\s+T/m.test(fs.readFileSync(`/proc/${svc.process.pid}/status`, "utf8"));
  await eventually(isStopped, "the node stands still");
  await sleep(2100);
  svc.thaw();
  assert.equal(await encoded, '{:"$json", "1"}');
});

it("an encoder that hangs fails when timeout and hook_timeout are over (E-2362)", async () => {
  for (const gateway of [quick, slow]) await give(gateway, "impatient", "%Drawn.Custom{does: {:sleep, :infinity}}");
  const ask = (gateway) => Promise.all([byHttp, byChannel, byMcp].map((by) => by(gateway, "impatient", 1)));
  const items = byHttp(quick, "impatient_items", 1, EVENTS);
  const [actual, expected, stream] = await Promise.all([ask(quick), ask(slow), items]);
  assert.deepEqual(actual, expected);
  assert.equal(actual[0].status, 500);
  assert.match(JSON.stringify(stream), /Internal Server Error/);
  for (const name of ["impatient", "impatient_items"])
    await svc.waitLine(new RegExp(`tracked ${name}: .*hook_timeout`));
});

it("a result that is no JSON reaches the Logger with its path, and is not retried (E-2365)", async () => {
  const cases = [
    ["%Drawn.Record{value: [1, %Drawn.Bare{}]}", /field value\[1\] of Drawn.Record: .* not implemented for Drawn.Bare/],
    ["%Drawn.Record{value: %{a: %Drawn.Custom{does: :raise}}}", /field value.a of Drawn.Record: RuntimeError/],
    ['%{rows: [{"secret"}]}', /a tuple as JSON at result.rows\[0\]/],
    ['%{by_mail: %{"secret@example.com" => {1}}}', /a tuple as JSON at result.by_mail\[\?\]/],
  ];
  if (process.env.REAL_LIBS) {
    const unloaded = "%Ecto.Association.NotLoaded{__field__: :value}";
    cases.push([`%Drawn.Record{value: ${unloaded}}`, /field value of Drawn.Record: the association is not loaded/]);
  }
  for (const name of ["given", "retried"]) {
    for (const [value, reason] of cases) {
      await give(quick, name, value);
      const from = svc.lines.length;
      assert.equal((await byHttp(quick, name, 1)).status, 500);
      assert.match(await svc.waitLine(new RegExp(`tracked ${name}:`), 0, from), reason);
      assert.equal(await svc.run("Drawn.runs()"), "1");
    }
  }
  const logged = quick.lines.filter((line) => line.includes("part=request"));
  assert.doesNotMatch([...svc.lines, ...logged].join("\n"), /secret/);
});

it("strangers get their own records from workers, through an upgrade", { skip: LINUX_ONLY }, async () => {
  const gateway = await startGateway("workers", { more: "workers: 2" });
  let isUpgraded = false;
  const stranger = async (_, n) => {
    for (let seed = n, left = 5; left > 0; seed++, left -= isUpgraded) {
      const body = Array((seed % 5) + 1).fill({ id: seed, value: `user${n}` });
      assert.deepEqual(await byHttp(gateway, "own", seed, bearer(jwt(`user${n}`))), { status: 200, body });
      if (n === 0 && seed === 5) gateway.process.kill("SIGUSR2");
      await sleep(100);
    }
  };
  const upgrade = gateway.waitLine(/upgrade finished/).finally(() => (isUpgraded = true));
  await Promise.all([upgrade, ...Array.from({ length: 32 }, stranger)]);
  await gateway.stop();
});

describe("drawn results have equal answers by channel, HTTP and MCP (E-236, E-2363)", () => {
  it("from a gateway of the last release", { skip: RELEASE.skip }, async () => {
    await compare(await startGateway("earlier", { binary: RELEASE.program }), quick, isUndeclaredError);
  });

  it("from a node of the last release", { skip: RELEASE.skip }, async () => {
    const node = await startNode("old_svc", compileMacro(path.dirname(RELEASE.program)));
    await compare(await startGateway("later", { node }), slow);
  });

  for (const library of ["JSON", "nil", "Drawn.Loud", "Jason"]) {
    it(`with Nestru, and ${library} as the json_library`, async () => {
      await svc.run(`Application.put_env(:phoenix, :json_library, ${library})`);
      await compare(quick, slow);
    });
  }

  it("without Nestru", async () => {
    await svc.run(":code.del_path(:nestru); true = :code.delete(Nestru.Encoder)");
    await compare(quick, slow);
  });
});
