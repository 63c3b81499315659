// Distributed traces from end to end: a page's traceparent, the gateway's spans at a collector, and the same trace in the
// Elixir code that is called, also on the next node. The collector is a small HTTP server that takes what OTLP allows and
// nothing else.
// @quick
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { Run, config, eventually, linesOf } = require("../harness");

const TRACE = "5b8efff798038103d269b633813fc60c";
let run, gateway, collector, conn, spans = [], bodies = 0, refuse = 0;

const isText = (v) => typeof v === "string" && v.length > 0;

// An attribute list as an object; every key once, every value a string, except that a time is a number.
function attributes(list) {
  const all = Object.fromEntries(list.map(({ key, value }) => [key, key.endsWith("_ms") ? value.doubleValue : value.stringValue]));
  assert.equal(Object.keys(all).length, list.length);
  assert.ok(Object.entries(all).every(([key, v]) => (key.endsWith("_ms") ? v >= 0 : isText(v))), JSON.stringify(list));
  return all;
}

function checkSpan(s) {
  const known = ["traceId", "spanId", "parentSpanId", "name", "kind", "startTimeUnixNano", "endTimeUnixNano", "attributes", "status"];
  assert.deepEqual(Object.keys(s).filter((k) => !known.includes(k)), []);
  assert.match(s.traceId, /^[0-9a-f]{32}$/);
  assert.match(s.spanId, /^[0-9a-f]{16}$/);
  if ("parentSpanId" in s) assert.match(s.parentSpanId, /^[0-9a-f]{16}$/);
  for (const t of [s.startTimeUnixNano, s.endTimeUnixNano]) assert.match(t, /^\d{19}$/);
  assert.ok(BigInt(s.endTimeUnixNano) >= BigInt(s.startTimeUnixNano));
  assert.ok(Math.abs(Number(BigInt(s.startTimeUnixNano) / 1000000n) - Date.now()) < 600000);
  assert.ok([2, 3].includes(s.kind) && isText(s.name));
  return { ...s, attributes: attributes(s.attributes) };
}

function take(body) {
  const { resourceSpans } = JSON.parse(body);
  for (const { resource, scopeSpans } of resourceSpans) {
    const about = attributes(resource.attributes);
    assert.deepEqual([about["service.name"], about["service.instance.id"], about.region], ["edge", "beamgate@127.0.0.1", "eu, west"]);
    for (const { scope, spans: some } of scopeSpans) {
      assert.equal(scope.name, "beamgate");
      spans.push(...some.map(checkSpan));
    }
  }
}

async function startCollector() {
  collector = http.createServer((request, response) => {
    let body = "";
    request.on("data", (d) => (body += d));
    request.on("end", () => {
      bodies++;
      assert.deepEqual([request.method, request.url, request.headers["content-type"]], ["POST", "/v1/traces", "application/json"]);
      if (refuse-- > 0) return response.writeHead(503).end();
      take(body);
      response.writeHead(200, { "content-type": "application/json" }).end("{}");
    });
  });
  await new Promise((resolve) => collector.listen(0, "127.0.0.1", resolve));
  return collector.address().port;
}

before(async () => {
  run = await Run.start();
  const port = await startCollector();
  const text = `${config()}\nopentelemetry: {endpoint: "http://localhost:${port}"}\nhttp_api: {path: /api}\n`;
  const env = { OTEL_SERVICE_NAME: "edge", OTEL_RESOURCE_ATTRIBUTES: "service.name=other,region=eu%2C west", OTEL_TRACES_SAMPLER: "parentbased_traceidratio", OTEL_TRACES_SAMPLER_ARG: "0" };
  await Promise.all([run.beam("svc"), run.beam("svc2"), run.gateway(text, { env }).then((g) => (gateway = g))]);
  // The first message to a node that is not connected yet leaves its token behind.
  assert.equal(await run.children.find((c) => c.name === "svc").run(':net_adm.ping(:"svc2@127.0.0.1")'), ":pong");
  conn = await (await Conn.open(gateway)).join();
});
after(async () => {
  await run?.stop();
  collector?.close();
});

const ask = (type, args, parent) => conn.call(type, args, { traceparent: `00-${TRACE}-${parent}-01` });
const ofParent = (parent) => spans.find((s) => s.parentSpanId === parent);

describe("a request that belongs to a trace", () => {
  it("is found in the called function, and on the node that this one calls", async () => {
    const here = (await ask("trace_label", {}, "00000000000000a1")).push.result;
    const there = (await ask("trace_label_there", { node: "svc2@127.0.0.1" }, "00000000000000a2")).push.result;
    assert.match(here, new RegExp(`^00-${TRACE}-[0-9a-f]{16}-01$`));
    assert.match(there, new RegExp(`^00-${TRACE}-[0-9a-f]{16}-01$`));
    assert.equal((await conn.call("trace_label")).push.result, null, "others have none");
    await eventually(() => ofParent("00000000000000a2"), "the collector has them");
    const request = ofParent("00000000000000a1"), call = ofParent(request.spanId);
    assert.equal(here.split("-")[2], call.spanId, "what the function does is part of the call");
    assert.deepEqual([request.name, request.kind, request.traceId], ["user_service/trace_label", 2, TRACE]);
    assert.deepEqual([call.kind, call.attributes["server.address"], call.attributes["code.function.name"]],
      [3, "svc@127.0.0.1", "Elixir.TestService.trace_label"]);
    assert.equal(spans.length, 4, "the one that belongs to no trace is not there");
  });

  it("names the way by which it has come", async () => {
    const headers = { "content-type": "application/json", traceparent: `00-${TRACE}-00000000000000f8-01` };
    const url = `http://127.0.0.1:${gateway.port}/api/user_service/trace_label?user_id=u`;
    await (await fetch(url, { method: "POST", headers, body: "{}" })).text();
    await ask("trace_label", {}, "00000000000000f9");
    for (const [parent, system] of [["00000000000000f8", "http"], ["00000000000000f9", "phoenix_channels"]])
      assert.equal((await eventually(() => ofParent(parent), system)).attributes["rpc.system.name"], system);
  });

  it("is in the log of the called node, as docs/monitoring.md has it", async () => {
    const svc = run.children.find((c) => c.name === "svc");
    await svc.run(linesOf("docs/monitoring.md", ":logger.add_primary_filter"));
    await svc.run(`defmodule Caught do def log(e, _), do: :persistent_term.put(:caught, e.meta[:trace_id]) end
      :logger.add_handler(:caught, Caught, %{})`);
    await ask("trace_label", {}, "00000000000000e1");
    assert.equal(await svc.run(":persistent_term.get(:caught)"), `"${TRACE}"`);
  });

  it("may be of a client that has named the trace when it connected, in a parameter or a header", async () => {
    const named = (parent) => `00-${TRACE}-${parent}-01`;
    const clients = [
      await Conn.open(gateway, `user_id=u2&vsn=2.0.0&traceparent=${named("00000000000000d1")}`),
      await Conn.open(gateway, "user_id=u3&vsn=2.0.0", { headers: { traceparent: named("00000000000000d2") } }),
    ];
    for (const [i, client] of clients.entries()) {
      await client.join();
      assert.match((await client.call("trace_label")).push.result, new RegExp(`^00-${TRACE}-[0-9a-f]{16}-01$`));
      await eventually(() => ofParent(`00000000000000d${i + 1}`), "the collector has it");
      await client.close();
    }
  });

  it("tells its failure; a collector that has no time is asked again", async () => {
    refuse = 1;
    const before = bodies;
    await ask("fail_raise", {}, "00000000000000b1");
    const request = await eventually(() => ofParent("00000000000000b1"), "sent again", 20000);
    assert.ok(bodies >= before + 2);
    assert.deepEqual([request.attributes["error.type"], request.status], ["internal", { code: 2 }]);
    // They are counted when the gateway has read the collector's answer.
    await eventually(async () => (await gateway.metric("spans_sent_total")) === spans.length, "all are counted");
    assert.equal(await gateway.metric("spans_dropped_total"), 0);
  });

  it("is refused if it is too long to be read, and the next one is answered", async () => {
    conn.send(["1", "long", "api:lobby", "api", { request_id: "long", args: { msg: "x".repeat(2100000) } }]);
    assert.match((await conn.fence()).join(), /payload exceeds maximum size/);
    assert.equal((await conn.call("echo", { msg: "next" })).push.result, "next");
  });

  it("is sent before the gateway ends", async () => {
    await ask("echo", { msg: "x" }, "00000000000000c1");
    await conn.close();
    await gateway.stop();
    // The gateway waits for the answer for a second only, so the collector may read the request after its end.
    await eventually(() => ofParent("00000000000000c1"), "the collector has it");
  });
});
