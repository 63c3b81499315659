// The soak test's callers of the HTTP API and MCP. They call the same functions as the channels, as the same users, and
// leave in the middle now and then. A request with an Idempotency-Key is sent twice, and must not run twice.
// If the first has got its result, the second must not find the key running (W-7503).
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { text: readText } = require("node:stream/consumers");
const { atLast, within } = require("../../harness");
const { KINDS } = require("./soak_kinds");
const { describe } = require("./soak_ledger");
const { pause } = require("./soak_pace");

const NAMES = ["echo", "echo_async", "echo_none", "slow", "slow_async", "fails", "large", "who", "before", "stream",
  "exposed", "exposed_stream"];
const RUNNING = 409;
const QUIET_MS = 1000; // A draining worker closes a new connection that has been silent for so long.

const agent = new http.Agent({ keepAlive: true, timeout: 10000 });

// An error of the connection is the `cause` of the one that this throws.
function post(gateway, path, q, body, headers, signal) {
  const url = `http://127.0.0.1:${gateway.port}${path}?user_id=${q.client.user}`;
  const usual = { "content-type": "application/json", "x-request-id": `q${q.number}-` };
  const options = { method: "POST", headers: { ...usual, ...headers }, agent, signal };
  const answer = new Promise((resolve, reject) => {
    const began = performance.now();
    let wasIdle = false, sent;
    const broken = (cause) => reject(Object.assign(new Error("no answer", { cause }), { wasIdle }));
    const read = (response) =>
      readText(response).then((text) => resolve({ status: response.statusCode, text }), broken);
    const request = http.request(url, options, read).on("error", (cause) => {
      // On a busy machine, this process may itself stall between its connect and its request.
      const wasLate = cause.code !== "ECONNREFUSED" && (sent ?? performance.now()) - began >= QUIET_MS;
      wasIdle = request.reusedSocket || wasLate;
      broken(cause);
    });
    request.end(JSON.stringify(body), () => (sent = performance.now()));
  });
  return within(atLast(120000), answer, "the answer");
}

// The two calls return { result }, { error } or { accepted }. The result of a stream is the array of its items.
async function byApi(gateway, name, q, headers, signal) {
  const { status, text } = await post(gateway, `/api/${q.service}/${name}`, q, q.args, headers, signal);
  assert.ok(!(q.wasAnswered && /is still running/.test(text)), "the key of an answered call is still running");
  q.wasAnswered = status === 200;
  if (status === 202 || status === RUNNING) return { accepted: status !== RUNNING };
  const values = text.trim().split("\n").map((line) => JSON.parse(line));
  if (status !== 200) return { error: values[0] };
  if (KINDS[name].type !== "stream") return { result: values[0] };
  return values.at(-1).error ? values.at(-1) : { result: values.map((v) => v.result) };
}

// Without typed errors, a tool's error is only a text.
const untyped = (message) => ({ message, can_retry: message.startsWith("Service temporarily") });

async function byMcp(gateway, name, q, _headers, signal) {
  const params = { name: `${q.service}_${name}`, arguments: q.args };
  const request = { jsonrpc: "2.0", id: q.number, method: "tools/call", params };
  const answer = JSON.parse((await post(gateway, "/mcp", q, request, {}, signal)).text);
  assert.equal(answer.id, q.number);
  if (answer.error) return { error: { message: `unsupported function: ${answer.error.message}` } };
  const { text } = answer.result.content[0];
  if (answer.result.isError)
    return { error: gateway.settings.requests.typed_errors ? JSON.parse(text) : untyped(text) };
  const isPlain = !text.startsWith("[");
  return KINDS[name].type === "none" ? { accepted: true } : { result: isPlain ? text : JSON.parse(text) };
}

function judge(ledger, q, answer) {
  const { kind } = q;
  q.isAcknowledged ||= answer.accepted;
  if ("accepted" in answer) return "ok";
  if (answer.error?.message.startsWith("the user was")) return "excused";
  if (answer.error) {
    const how = ledger.judgeError(q, answer.error.message, answer.error.can_retry);
    assert.notEqual(how, "wrong", "a wrong error");
    return how;
  }
  const filling = (n) => (kind.isBare ? { v: `${n}` } : "");
  const pieces = () => Array.from({ length: q.args.n + 1 }, (_, i) => [q.v, i + 1, filling(i + 1)]);
  if (kind.type === "stream") assert.deepEqual(answer.result, [q.v, ...pieces()]);
  else assert.ok(kind.ok(q, answer.result), JSON.stringify(answer).slice(0, 200));
  return "ok";
}

async function callByHttp(ledger, r, user, over) {
  for (; !over(); await pause(r.below(500))) {
    const [name, gateway, way] = [r.pick(NAMES), r.pick(ledger.gateways), r.pick([byApi, byApi, byMcp])];
    const q = ledger.begin(name, { user }, gateway, r);
    const keyed = way === byApi && KINDS[name].type !== "stream" && r.chance(0.3);
    for (let tries = keyed ? 2 : 1; tries > 0; tries--) {
      const signal = r.chance(0.15) ? AbortSignal.timeout(r.below(30)) : undefined;
      const wasKilled = ledger.watchKills();
      try {
        const answer = await way(gateway, name, q, keyed ? { "idempotency-key": `${q.number}` } : {}, signal);
        q.outcome = judge(ledger, q, answer);
      } catch (e) {
        // HTTP has no way to keep a request from crossing the close of an idle connection.
        const wasCut = e.cause && (wasKilled() || (gateway.hasWorkers && e.wasIdle));
        if (!signal?.aborted && !wasCut)
          ledger.violations.push(`${way.name} ${describe(q)}: ${e.message} ${e.cause ?? ""}`);
      }
    }
    if (keyed) q.mustNotRun = false; // A refusal speaks for only one of the two requests.
  }
}

module.exports = { callByHttp };
