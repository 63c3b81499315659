// The generated client behaves alike by channel and by fetch: results, errors, fields, and restarts (F-265).
// @quick
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { runInThisContext } = require("node:vm");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, LINUX_ONLY, ROOT, Run, eventually } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { SECRET, compileClient, jwt, startLine, startTill } = require("../support/till");

const exec = promisify(execFile);
const RELEASED = fs.readFileSync(`${ROOT}/tests/data/released_project/beamgate.ts`, "utf8");
const settings = () => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/control.sock}
${LINUX_ONLY ? "" : "workers: 2"}
drain: {timeout_ms: 2000, stream_timeout_ms: 100}
services:
  - {service: till, nodes: [svc@127.0.0.1], module: Till, function: get_config}
  - {service: club, nodes: [svc@127.0.0.1], module: Club, function: get_config}
sockets:
  - path: /socket
    channels: [{topic: api}]
    auth: [{type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web}, {type: none}]
http_api: {path: /api}
rate_limiter:
  api_limits: [{service: till, request_type: limited, key: user_id, max_requests: 1, window_ms: 600000}]
`;
let run, till, gateway, source, generated;

const ctl = async (...args) => (await exec(BINARY, ["ctl", "-s", `${run.dir}/control.sock`, ...args])).stdout;
const job = (how = "ok") => ({ id: randomUUID(), how });
const isAmong = (key, { id }) => eventually(async () => (await till.ids(key)).includes(id), key);

// Returns a page of a new user. It logs out by deleting its token.
async function openPage(t, way, { createClient, createHttpClient } = generated) {
  const user = randomUUID();
  const page = { user, token: jwt(user), line: await startLine(gateway.port, 0), logins: 0 };
  const options = { onUnauthenticated: () => page.logins++ };
  t.after(() => page.line.cut());
  if (way === "fetch") {
    const url = `http://${new URL(page.line.url).host}/api/`;
    return Object.assign(page, { api: createHttpClient(url, { ...options, token: () => page.token }) });
  }
  const params = () => (page.token ? { token: page.token } : {});
  const socket = new Socket(page.line.url, { transport: WebSocket, params, reconnectAfterMs: () => 50 });
  const channel = socket.channel("api");
  socket.connect();
  channel.join();
  t.after(() => {
    channel.leave(1);
    socket.disconnect();
  });
  return Object.assign(page, { api: createClient(channel, options) });
}

// Each start writes at once, and the stream must not miss that.
function follow(t, page, restart = true) {
  const onStart = () => page.api.call("club/tell", { text: page.user });
  const stream = page.api.chunks("club/follow", {}, { restart, onStart });
  t.after(() => stream.return());
  return stream;
}

before(async () => {
  run = await Run.start();
  await exec("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/club.ex`]);
  till = await startTill(run);
  await till.run(":pg.start(:pg)");
  gateway = await run.gateway(settings());
  source = await awaitTypes(gateway, "--client");
  generated = runInThisContext(compileClient(source));
});
after(() => run?.stop());

it("gives the same results and errors by both ways", async (t) => {
  const pages = [await openPage(t, "channel"), await openPage(t, "fetch")];
  function facts({ data, error }) {
    const message = error?.message.replace(/\d+ seconds/, "");
    return error ? { ...error, message, requestId: 0, retryAfterMs: error.retryAfterMs > 0 } : data;
  }
  for (const [name, how, outcome] of [
    ["sync", "ok"],
    ["async", "ok"],
    ["none", "ok"],
    ["sync", "return {:ok, nil}"],
    ["limited", "ok"],
    ["limited", "ok", "not_run"],
    ["sync", "refuse", "answered"],
    ["sync", "return {:error, :not_found}", "answered"],
    ["async", "raise", "answered"],
    ["hooked", "ok", "answered"],
    ["hasty", "sleep 60000", "unknown"],
    ["sync", 1, "not_run"],
    ["sync", 1n, "not_run"],
    ["missing", "ok", "not_run"],
    ["sync@9.0.0", "ok", "not_run"],
  ]) {
    const args = job(how);
    const [byChannel, byFetch] = await Promise.all(pages.map(({ api }) => api.attempt(`till/${name}`, args)));
    assert.deepEqual(facts(byFetch), facts(byChannel));
    assert.equal(byFetch.error?.outcome, outcome, `${name} ${how}`);
  }
});

for (const way of ["channel", "fetch"]) {
  describe(`by ${way}`, { concurrency: true }, () => {
    it("names wrong arguments and a changeset's fields in one form (F-266)", async (t) => {
      const { api } = await openPage(t, way);
      const fields = async (name, args) => (await api.attempt(name, args)).error.fieldErrors;
      const detailed = (details) => fields("till/order", job(`return {:error, {:invalid_argument, "no", ${details}}}`));
      assert.deepEqual(await fields("club/order", { attrs: { title: "tea" } }), { title: ["tea is taken 1 time"] });
      const wrong = await fields("club/order", { attrs: { due: "2026-02-30", lines: [{ day: "" }] } });
      assert.deepEqual(wrong, { due: ["is invalid"], "lines.0.day": ["can't be blank"], title: ["can't be blank"] });
      assert.deepEqual(await fields("club/order", { attrs: null }), { attrs: ["can't be blank"] });
      assert.deepEqual(await fields("club/order", { attrs: "" }), { attrs: ["is invalid"] });
      assert.deepEqual(Object.keys(await fields("till/sync", { id: 1, how: 2 })).sort(), ["how", "id"]);
      assert.deepEqual(await detailed('%{lines: [%{}, %{day: ["a", "b"]}], max: 3}'), { "lines.1.day": ["a", "b"] });
      assert.deepEqual(await detailed('%{id: ["all"], "id.0.due": ["a"]}'), { "id.0.due": ["a"] });
      const ambiguous = await detailed('%{id: ["all"], "id.due": ["a"], "id.how": ["b"]}');
      assert.deepEqual(ambiguous, { due: ["a"], "id.how": ["b"] });
      assert.equal(await fields("till/sync", job("refuse")), undefined);
    });

    it("restarts a stream after a lost connection, and stops at a logout (F-264)", async (t) => {
      const page = await openPage(t, way);
      const stream = follow(t, page);
      for (let starts = 0; starts < 2; starts++) {
        assert.equal((await stream.next()).value, page.user);
        page.line.cut();
      }
      delete page.token;
      await assert.rejects(stream.next(), { code: "unauthenticated", outcome: "not_run" });
      assert.equal(page.logins, 1);
      assert.equal(await page.api.call("club/log_in"), "guest");
    });

    it("restarts a stream whose process is shut down or killed (F-267)", async (t) => {
      const page = await openPage(t, way);
      const stream = follow(t, page);
      await stream.next();
      for (const reason of [":shutdown", "{:shutdown, :closed}", ":kill"]) {
        await till.run(`for pid <- :pg.get_members("${page.user}"), do: Process.exit(pid, ${reason})`);
        assert.equal((await stream.next()).value, page.user);
      }
    });

    it("outlasts a crash at a restart, but not at the first start", async (t) => {
      const { api, line, user } = await openPage(t, way);
      const [crash, tell] = [() => api.call("till/sync", job("raise")), () => api.call("club/tell", { text: user })];
      const starts = [crash, tell, crash, tell];
      const open = () => api.chunks("club/follow", {}, { restart: true, onStart: () => starts.shift()() });
      await assert.rejects(open().next(), { code: "internal" });
      const stream = open();
      t.after(() => stream.return());
      await stream.next();
      line.cut();
      assert.deepEqual([(await stream.next()).value, starts], [user, []]);
    });

    it("restarts no stream unasked, and none that has failed", async (t) => {
      const [lost, failed] = [await openPage(t, way), await openPage(t, way)];
      const streams = [follow(t, lost, false), follow(t, failed)];
      await Promise.all(streams.map((stream) => stream.next()));
      lost.line.cut();
      await assert.rejects(streams[0].next(), { interrupted: true, outcome: "unknown" });
      await failed.api.call("club/tell", { text: "é\n", times: 100_000 });
      assert.ok((await streams[1].next()).value === "é\n".repeat(100_000));
      await failed.api.call("club/tell", { text: "raise" });
      await assert.rejects(streams[1].next(), { code: "internal", interrupted: false, outcome: "answered" });
    });

    it("tells a hand-written stream's return value from its chunks, and stops it", async (t) => {
      const { api } = await openPage(t, way);
      for (const [method, first] of Object.entries({ stream: "started", chunks: "watching" })) {
        const [args, seen] = [job(), []];
        const stream = api[method]("till/watch", args, { restart: true, onStart: () => seen.push("onStart") });
        seen.push((await stream.next()).value);
        assert.deepEqual(seen, ["onStart", first]);
        await stream.return();
        await isAmong("stopped", args);
      }
    });

    it("aborts a call before and after it is sent", async (t) => {
      const { api } = await openPage(t, way);
      const [args, abort] = [job("sleep 60000"), new AbortController()];
      const call = () => api.call("till/sync", args, { signal: abort.signal });
      const sent = call();
      await isAmong("ran", args);
      abort.abort("left");
      await assert.rejects(sent, { code: "canceled", outcome: "unknown", cause: "left" });
      await assert.rejects(call(), { code: "canceled", outcome: "not_run" });
    });
  });
}

it("explains a proxy's answer, a silence and a missing token", async () => {
  const answering = (status) => async () => new Response("<html>", { status });
  for (const [options, error] of [
    [{ fetch: answering(502) }, { message: /502/, outcome: "unknown" }],
    [{ fetch: answering(200) }, { message: /no JSON/, outcome: "unknown" }],
    [{ fetch: () => new Promise(() => {}), timeoutMs: 1 }, { message: /in time/, outcome: "unknown" }],
    [{ token: () => Promise.reject(new Error()) }, { code: "unauthenticated", outcome: "not_run" }],
    [{ token: () => Promise.reject(new TypeError()) }, { code: undefined, canRetry: true }],
  ])
    await assert.rejects(generated.createHttpClient("/api", options).call("club/me"), error);
});

it("still serves the last release's client", async (t) => {
  const { api, user } = await openPage(t, "channel", runInThisContext(compileClient(RELEASED)));
  assert.equal(await api.call("club/me"), user);
  assert.equal((await api.chunks("till/watch", job()).next()).value, "watching");
});

it("restarts the streams of many users through an upgrade", { skip: LINUX_ONLY }, async (t) => {
  const pages = await Promise.all(Array.from({ length: 12 }, (_, i) => openPage(t, i % 2 ? "channel" : "fetch")));
  const streams = pages.map((page) => follow(t, page));
  const allStart = () => Promise.all(streams.map(async (s, i) => assert.equal((await s.next()).value, pages[i].user)));
  await allStart();
  await Promise.all([ctl("upgrade"), allStart()]);
});

it("types the fields, and compiles what was written for the last release", () => {
  const ts = require("typescript");
  const files = [];
  fs.symlinkSync(`${ROOT}/node_modules`, `${run.dir}/node_modules`);
  for (const [folder, client, names] of [["old", RELEASED, ["released"]], ["new", source, ["released", "forms"]]]) {
    fs.cpSync(`${__dirname}/../support/typescript`, `${run.dir}/${folder}`, { recursive: true });
    fs.writeFileSync(`${run.dir}/${folder}/beamgate.ts`, client);
    files.push(...names.map((name) => `${run.dir}/${folder}/${name}.ts`));
  }
  const strictest = { strict: true, exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true };
  const language = { target: ts.ScriptTarget.ES2020, module: ts.ModuleKind.NodeNext, noImplicitReturns: true };
  const program = ts.createProgram(files, { ...strictest, ...language, skipLibCheck: true, types: [] });
  assert.equal(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), ts.createCompilerHost({})), "");
});
