// The exchanges recorded from the library, replayed frame by frame (sections 1 to 10 of the recordings). What
// may differ, and what may not, is in compareFrames() of client.js.
// @quick
// @all-watchers
// @unwatched the recordings have the whole request_info, without a traceparent
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { Run, asLibrary, config, patience, sleep, within, withRequests } = require("../harness");
const { tlsListener } = require("../certs");
const { Conn, RawConn, compareFrames } = require("../client");
const { expand, expected, load, reasons, unescapeBinary } = require("../support/transcripts");

// As when section 7 was recorded.
const rateLimits = `
rate_limiter:
  global_limits: [{key: user_id, max_requests: 200, window_ms: 60000}]
  api_limits: [{service: user_service, request_type: limited, key: user_id, max_requests: 3, window_ms: 60000}]
`;

// Two recordings race a timeout of 300 ms, which a busy machine can win or lose. Here the stream has more time for its
// first chunk, and the function that is too slow never returns.
const TIMEOUTS = `defmodule Never do
    def answer(_ms), do: Process.sleep(:infinity)
  end
  import TestService.Supporter
  hide(["stream_hang", "slow_timeout"])
  extra([
    fun("stream_hang", :stream_hang, [], timeout: 3000, response_type: :stream, request_info: true),
    fun("slow_timeout", :slow, [{"ms", :num}], timeout: 300, mfa: {Never, :answer, []})
  ])`;

let run, gateway, detail, limited, secure;

// The recordings hold for a file with the options that `--import` writes.
const IMPORTED = "fallback_on_exit: true, retry_on_error: true, before_hook_ok: true, report_exceptions: true";
const start = (text, options) => run.gateway(withRequests(asLibrary(text), IMPORTED), options);

before(async () => {
  run = await Run.start();
  await (await run.beam("svc")).run(TIMEOUTS);
  secure = await tlsListener(run);
  gateway = await start(secure.settings + config().replace("user_id_param: user_id", "user_id_param: user_id\n    long_poll: false")
    .replace("channels:\n", 'channels:\n      - {topic: "chat:*", event: api, relay: {group: "{topic_rest}"}}\n'));
  detail = await start(`${config()}\nrequests:\n  detail_error: true\n`, { name: "detail" });
  limited = await start(`${config()}\n${rateLimits}`, { name: "limited" });
});
after(() => run?.stop());

const caseName = (c) => `${c.id} ${c.title}${reasons(c).length ? ` [${[...new Set(reasons(c))].join("; ")}]` : ""}`;

// Sends what the client sent and compares what comes back, step by step; then makes sure that nothing more comes.
async function replay(conn, c) {
  const recv = (frame) => conn.recv(8000, `${c.id}: ${frame.slice(0, 200)}`);
  if (c.steps.some((s) => s.any_order)) return replayAnyOrder(conn, c, recv);
  let last = "";
  if (c.before) await callBefore(conn, c.before, recv);
  for (const step of c.steps) {
    if ("send" in step) sendRecorded(conn, expand(step.send));
    for (last of expected(step)) compareFrames(await recv(last), last, c.id);
  }
  if (last.startsWith("(WS close")) return;
  await sleep(c.quiet_ms || 0);
  assert.deepEqual(await conn.fence(), [], `${c.id}: frames that the recording does not have`);
}

// Calls that the recording left out: each must succeed.
async function callBefore(conn, { send, count }, recv) {
  for (let i = 0; i < count; i++) conn.send(send.replaceAll("#", String(i)));
  for (let i = 0; i < count; i++) {
    assert.equal(JSON.parse(await recv(send))[4].success, true, `call ${i} before`);
    assert.equal(JSON.parse(await recv(send))[4].status, "ok");
  }
}

async function replayAnyOrder(conn, c, recv) {
  for (const step of c.steps) if ("send" in step) sendRecorded(conn, expand(step.send));
  const wanted = c.steps.flatMap(expected);
  const got = [];
  for (const frame of wanted) got.push(await recv(frame));
  matchAnyOrder(got, wanted, c.id);
  assert.deepEqual(await conn.fence(), [], `${c.id}: frames that the recording does not have`);
}

function sendRecorded(conn, frame) {
  if (frame.startsWith("(binary) ")) return conn.send(unescapeBinary(frame.slice(9)));
  const close = /^\(WS close (\d+)\)$/.exec(frame);
  return close ? conn.ws.close(Number(close[1])) : conn.send(frame);
}

// Every wanted frame once; and of one request the push before the reply (E-012 want).
function matchAnyOrder(got, wanted, id) {
  const left = got.map((frame, at) => ({ frame, at }));
  const places = wanted.map((frame) => {
    const i = left.findIndex((g) => {
      try {
        compareFrames(g.frame, frame, id);
        return true;
      } catch {
        return false;
      }
    });
    assert.notEqual(i, -1, `${id}: missing ${frame}\namong ${left.map((g) => g.frame).join("\n")}`);
    return { frame, at: left.splice(i, 1)[0].at };
  });
  places.forEach((p, i) => {
    if (p.frame.includes('"request_id"')) assert.equal(places[i + 1].at, p.at + 1, `${id}: the reply follows its push`);
  });
}

// A case that another test covers, or that does not apply to a gateway, says so in `omitted`.
const replayed = (file) => file.cases.filter((c) => !c.omitted && !file.omitted);

function replayFile(name, target) {
  const file = load(name);
  describe(file.section, () => {
    let conn;
    after(() => conn?.terminate());
    for (const c of replayed(file)) {
      it(caseName(c), { skip: c.skip }, async () => {
        const own = c.query && c.query !== file.query;
        if (conn && conn.ws.readyState !== 1) conn = undefined;
        if (!own) conn ??= await open(target(), file.query, file.join);
        const used = own ? await open(target(), c.query, file.join) : conn;
        await replay(used, c);
        if (own) used.terminate();
      });
    }
  });
}

async function open(gw, query, join) {
  const conn = await Conn.open(gw, query);
  return join ? conn.join() : conn;
}

replayFile("channel", () => gateway);
replayFile("functions", () => gateway);
replayFile("relay", () => gateway);
replayFile("arguments", () => gateway);
replayFile("rate_limiter", () => limited);
replayFile("detail_error", () => detail);
replayFile("serializer_v1", () => gateway);

function rawPayload(f) {
  if (f.hex !== undefined) return Buffer.from(f.hex, "hex");
  if (f.fill && !f.payload) return f.fill.repeat(f.count);
  return f.fill ? expand({ ...f, template: f.payload }) : f.payload;
}

function compareRaw(got, want, what) {
  if (want.kind === "text") {
    assert.equal(got.kind, "text", `${what}: ${JSON.stringify(got)}`);
    return compareFrames(got.text, want.text, what);
  }
  assert.equal(got.kind, want.kind, `${what}: ${JSON.stringify(got)}`);
  if (want.code) assert.equal(got.code, want.code, what);
  if (want.text !== undefined) assert.equal(got.text, want.text, what);
}

async function replayRaw(raw, c) {
  for (const step of c.steps) {
    if (step.fin) raw.socket.end();
    else if (step.frame) raw.send({ ...step.frame, payload: rawPayload(step.frame) });
    else for (const want of step.want || [step.recv]) compareRaw(await raw.recv(8000, `${c.id}: ${JSON.stringify(want)}`), want, c.id);
  }
}

const malformed = load("malformed");
describe(malformed.section, () => {
  for (const c of replayed(malformed)) {
    it(caseName(c), { skip: c.skip }, async () => {
      // libwebsockets, which reads plain clients, accepts a frame without a mask (P-077).
      for (const target of c.steps.some((step) => step.frame?.masked === false) ? [secure] : [gateway, secure]) {
        const raw = await RawConn.open(target);
        try {
          await replayRaw(raw, c);
        } finally {
          raw.destroy();
        }
      }
    });
  }
});

// One request as recorded, on a socket of its own; reads until the answer is whole or the server closes.
function exchange(lines) {
  const socket = net.connect(gateway.port, "127.0.0.1");
  let text = "";
  const done = new Promise((resolve) => {
    const whole = () => {
      const end = text.indexOf("\r\n\r\n");
      const length = /content-length: *(\d+)/i.exec(text.slice(0, Math.max(end, 0)));
      return end >= 0 && (/^HTTP\/1\.. 101/.test(text) || (length && text.length >= end + 4 + Number(length[1])));
    };
    socket.on("data", (d) => {
      text += d;
      if (whole()) resolve({ text, closed: false });
    });
    socket.on("error", () => {});
    socket.on("close", () => resolve({ text, closed: true }));
  });
  socket.write(lines.map((l) => `${l}\r\n`).join("") + "\r\n");
  return within(patience(8000), done, () => `answer to ${lines[0]}; so far ${JSON.stringify(text)}`).finally(() => socket.destroy());
}

function parseHead(text) {
  const [head, ...rest] = text.split("\r\n\r\n");
  const [status, ...lines] = head.split("\r\n");
  const headers = Object.fromEntries(lines.map((l) => [l.split(":")[0].toLowerCase(), l.slice(l.indexOf(":") + 1).trim()]));
  return { status: Number(/^HTTP\/1\.\d (\d{3})/.exec(status)?.[1]), headers, body: rest.join("\r\n\r\n") };
}

const upgrade = load("upgrade");
describe(upgrade.section, () => {
  for (const c of replayed(upgrade)) {
    it(`${c.id} ${c.title}${c.why ? ` [${c.why}]` : ""}`, { skip: c.skip }, async () => {
      const { text, closed } = await exchange(c.request);
      const answer = parseHead(text);
      assert.equal(answer.status, c.status, text);
      if (c.body !== undefined) assert.equal(answer.body, c.body);
      for (const [name, value] of Object.entries(c.headers || {})) assert.equal(answer.headers[name], value, name);
      for (const name of c.absent || []) assert.equal(answer.headers[name], undefined, name);
      if (c.tcp_closed) assert.ok(closed, "the server closes");
    });
  }
});
