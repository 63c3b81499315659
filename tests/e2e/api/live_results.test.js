// `@expose live:` with the generated client's live(), by each transport. live_pace.test.js has the pauses.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { LINUX_ONLY, ROOT, Run, ctl, eventually } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { Tab, allShow, connect } = require("../support/followers");
const { QueryTab, loadAsInBrowser } = require("../support/query_tab");
const { SECRET, jwt, startLine } = require("../support/till");

const WAYS = ["channel", "polling", "fetch"];
const RATE_LIMIT = "rate_limiter: {global_limits: [{key: user_id, max_requests: 200, window_ms: 600000}]}";
const settings = (checkMs, more = "") => `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/@PORT@.sock}
# A stop or an upgrade that waits for a twin outlasts its test.
drain: {timeout_ms: 600000, stream_timeout_ms: 600000, node_timeout_ms: 600000, node_stream_timeout_ms: 600000}
requests: {scope_check_interval_ms: ${checkMs}}
services: [{service: board, nodes: [old@127.0.0.1, new@127.0.0.1], module: Board, function: get_config}]
sockets:
  - path: /socket
    channels: [{topic: api}]
    auth: [{type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web}, {type: none}]
http_api: {path: /api, functions: [board/mine, board/get, board/row, board/put, board/followers],
  openapi: {public: true}}
${more}
`;
// Its streams are never checked while a test runs, so each result comes from a broadcast or a restart.
const startGateway = () => run.gateway(settings(86400000, `${RATE_LIMIT}\n${LINUX_ONLY ? "" : "workers: 2"}`));
let run, node, gateway, checking, source, generated;

// A running gateway may call the node as soon as it has booted, so :pg must start with it.
const startNode = (name) => run.beam(name, { flags: `-pa ${run.dir} -kernel start_pg true` });

const file = (name) => `${run.dir}/database/${name}`;

// Returns the client of a new user, whose title is "first".
function newUser(t, way, port = gateway.port, user = randomUUID()) {
  const api = connect(generated, way, port, jwt(user));
  fs.writeFileSync(file(user), "first");
  t.after(() => api.close());
  return Object.assign(api, { user });
}

function open(t, api, name, args = {}) {
  const tab = new Tab(api, name, args);
  t.after(() => tab.close());
  return tab;
}

function openQuery(t, api, name, args = {}) {
  const tab = new QueryTab(generated, api, name, args);
  t.after(() => tab.close());
  return tab;
}

const shows = (tab, title) => allShow([tab], (shown) => (shown.title ?? shown) === title, `the tab shows ${title}`);
const hasFollowers = (owner, count) =>
  eventually(async () => (await node.run(`Board.followers("${owner}")`)) === `${count}`, `${count} followers`);
const firstNotice = async (api, name, args) => {
  for await (const notice of api.chunks(`${name}:changes`, args)) return notice;
};

async function drain(notices) {
  while (!(await notices.next()).done);
}

before(async () => {
  run = await Run.start();
  fs.mkdirSync(file(""));
  const compile = ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/board.ex`];
  await promisify(execFile)("elixirc", ["--warnings-as-errors", ...compile]);
  node = await startNode("old");
  const more = `mcp: {path: /mcp, functions: ["board/*"]}
functions: [{match: "board/*", except: board/get, read_only: true}, {match: board/save, read_only: false}]
rate_limiter:
  api_limits: [{service: board, request_type: unlisted, key: user_id, max_requests: 1, window_ms: 600000}]`;
  [gateway, checking] = await Promise.all([startGateway(), run.gateway(settings(200, more), { name: "checking" })]);
  source = await awaitTypes(gateway, "--client");
  generated = loadAsInBrowser(source);
});
after(() => run?.stop());

for (const way of WAYS) {
  describe(`by ${way}`, { concurrency: true }, () => {
    it("yields the result and each change, and stops its twin when it is left (F-5800, F-5810)", async (t) => {
      const api = newUser(t, way);
      const tab = open(t, api, "board/mine");
      await shows(tab, "first");
      await api.call("board/put", { title: "second" });
      await shows(tab, "second");
      assert.deepEqual(tab.results, [{ title: "first" }, { title: "second" }]);
      assert.equal(await api.call("board/followers", { owner: api.user }), 1);
      await tab.close();
      assert.equal(await tab.ended, undefined);
      await hasFollowers(api.user, 0);
    });

    it("does not follow another user's record (F-5803)", async (t) => {
      const [owner, stranger] = [newUser(t, way).user, newUser(t, way)];
      const codes = { error: "permission_denied", declared: "no_reader", none: "not_found" };
      for (const [refusal, code] of Object.entries(codes)) {
        await assert.rejects(firstNotice(stranger, "board/get", { owner, refusal }), { code });
        await assert.rejects(stranger.live("board/get", { owner, refusal }).next(), { code });
      }
      assert.equal(await stranger.call("board/followers", { owner }), 0);
    });

    it("ends the notices of a reader who has lost access (F-5803)", async (t) => {
      const [owner, reader] = [newUser(t, way).user, newUser(t, way, checking.port)];
      fs.writeFileSync(file(`${owner}+${reader.user}`), "");
      const notices = reader.chunks("board/get:changes", { owner });
      await notices.next();
      fs.rmSync(file(`${owner}+${reader.user}`));
      await assert.rejects(drain(notices), { code: "permission_denied" });
    });

    it("only interrupts the notices while the database stays away (F-5411)", async (t) => {
      const reader = newUser(t, way, checking.port);
      const notices = reader.chunks("board/get:changes", { owner: reader.user });
      await notices.next();
      fs.rmSync(file(reader.user));
      await assert.rejects(drain(notices), { interrupted: true });
    });

    it("keeps the code of a declared error at a check (F-5803)", async (t) => {
      const [owner, reader] = [newUser(t, way).user, newUser(t, way, checking.port)];
      fs.writeFileSync(file(`${owner}+${reader.user}`), "");
      const notices = reader.chunks("board/get:changes", { owner, refusal: "declared" });
      await notices.next();
      fs.rmSync(file(`${owner}+${reader.user}`));
      await assert.rejects(drain(notices), { code: "no_reader" });
    });

    it("makes up for a lost broadcast (F-5802)", async (t) => {
      const api = newUser(t, way, checking.port);
      const tab = open(t, api, "board/mine");
      await shows(tab, "first");
      fs.writeFileSync(file(api.user), "unannounced");
      await shows(tab, "unannounced");
    });

    it("saves and shows each edit of 30 live rows, within a rate limit (F-7400)", async (t) => {
      const api = newUser(t, way);
      const rows = Array.from({ length: 30 }, (_, row) => open(t, api, "board/row", { row }));
      await allShow(rows, (shown) => shown === "first", "the rows");
      for (let row = 0; row < 15; row++) {
        await api.call("board/put", { title: `${row}:new` });
        await shows(rows[row], `${row}:new`);
      }
      assert.equal(rows.flatMap((tab) => tab.results).length, 30 + 15);
    });

    it("keeps a query of TanStack current, until its user loses access (F-8541, F-8543)", async (t) => {
      const [owner, reader] = [newUser(t, way), newUser(t, way)];
      fs.writeFileSync(file(`${owner.user}+${reader.user}`), "");
      const tab = openQuery(t, reader, "board/get", { owner: owner.user });
      await hasFollowers(owner.user, 1);
      await owner.call("board/put", { title: "second" });
      await shows(tab, "second");
      fs.rmSync(file(`${owner.user}+${reader.user}`));
      await owner.call("board/put", { title: "secret" });
      await hasFollowers(owner.user, 0);
      assert.deepEqual([tab.shown, tab.error?.code], [undefined, "permission_denied"]);
    });

    it("keeps a quarter of the rate limit for the user's own calls (F-7410, F-7420)", async (t) => {
      const api = newUser(t, way);
      const call = () => api.call("board/followers", { owner: "" });
      const calls = (length) => Promise.all(Array.from({ length }, call));
      const tab = open(t, api, "board/mine");
      await shows(tab, "first");
      await calls(147);
      await api.call("board/put", { title: "the 150th request" });
      await eventually(() => tab.isStale, "the refusal of the refetch");
      await calls(50);
      await assert.rejects(call(), { code: "resource_exhausted" });
    });

    it("shares a twin among equal loops, unless by HTTP (F-7421)", async (t) => {
      const api = newUser(t, way);
      for (let n = 0; n < 3; n++) await shows(open(t, api, "board/mine"), "first");
      assert.equal(await api.call("board/followers", { owner: api.user }), way === "fetch" ? 3 : 1);
    });

    it("says that a function is not live (F-5812)", async (t) => {
      const message = "unsupported function: board/followers is not offered, or its @expose lacks live:";
      await assert.rejects(newUser(t, way).live("board/followers").next(), { message, code: "not_found" });
    });

    it("ends at an abort, a wrong argument, and for a guest (F-5812)", async (t) => {
      const [api, abort] = [newUser(t, way), new AbortController()];
      const loop = api.live("board/mine", {}, { signal: abort.signal });
      await loop.next();
      const waiting = loop.next();
      abort.abort();
      await assert.rejects(waiting, { code: "canceled" });
      await assert.rejects(api.live("board/get", { owner: 1 }).next(), { code: "invalid_argument" });
      const guest = connect(generated, way, gateway.port, null);
      t.after(() => guest.close());
      await assert.rejects(guest.live("board/mine").next(), { code: "unauthenticated" });
    });
  });
}

it("moves a twin's subscription at a check, without a restart (F-7401)", async (t) => {
  const [api, red, blue] = ["channel", "fetch", "fetch"].map((way) => newUser(t, way, checking.port));
  const pin = ({ user }) => {
    fs.writeFileSync(file("pin"), user);
    fs.renameSync(file("pin"), file(`${api.user}.pin`));
  };
  pin(red);
  const tab = open(t, api, "board/pinned");
  await hasFollowers(red.user, 1);
  pin(blue);
  await hasFollowers(blue.user, 1);
  assert.deepEqual([await api.call("board/followers", { owner: red.user }), tab.failures], [0, 0]);
});

it("declines optional calls of a quick user, and neither counts nor logs them (F-7417)", async (t) => {
  const api = newUser(t, "fetch");
  const headers = { "content-type": "application/json", authorization: `Bearer ${jwt(api.user)}` };
  async function admitted(prefer, tries) {
    const init = { method: "POST", headers: { ...headers, prefer }, body: "{}" };
    let count = 0;
    for (let n = 0; n < tries; n++) count += (await gateway.get("/api/board/mine", init)).status === 200;
    return count;
  }
  assert.equal(await admitted("background-optional", 40), 34);
  assert.equal(await admitted("background", 150 - 34), 150 - 34);
  assert.ok(!gateway.lines.some((line) => line.includes(api.user) && line.includes("Rate limit exceeded")));
});

it("tells a twin's client that it honours the background mark (F-7415)", async () => {
  const headers = {
    "content-type": "application/json",
    accept: "text/event-stream",
    prefer: "with-start",
    authorization: `Bearer ${jwt("ann")}`,
  };
  const url = `http://127.0.0.1:${gateway.port}/api/board/mine:changes`;
  let text = "";
  for await (const bytes of (await fetch(url, { method: "POST", headers, body: "{}" })).body)
    if ((text += Buffer.from(bytes)).includes("data: true")) break;
  assert.match(text, /event: start\ndata: {"value_follows":false,"background":true}\n/);
});

it("treats a twin as its function in lists, marks and rate limits (F-5805)", async (t) => {
  const [byFetch, byChannel] = [newUser(t, "fetch"), newUser(t, "channel", checking.port)];
  await assert.rejects(firstNotice(byFetch, "board/unlisted"), { code: "not_found" });
  await assert.rejects(firstNotice(byFetch, "board/put"), { code: "not_found" });
  assert.equal(await firstNotice(byChannel, "board/put"), true);
  assert.equal(await firstNotice(byChannel, "board/unlisted"), true);
  await assert.rejects(byChannel.call("board/unlisted"), { code: "resource_exhausted" });
  const statusOfGet = async (name) => (await checking.get(`/api/board/${name}%3Achanges`)).status;
  assert.deepEqual([await statusOfGet("mine"), await statusOfGet("get")], [401, 405]);
});

it("takes read_only from the file and from @expose, where false wins (F-8650)", async () => {
  const writes = (types) => [...types.matchAll(/"board\/(\w+)": \{\n(?: {4}.*\n)*? {4}write: true/g)].map((m) => m[1]);
  assert.deepEqual(writes(source), ["put", "save"]); // `save` has no mark, and the other functions are live.
  assert.deepEqual(writes(await awaitTypes(checking)), ["put", "save"]);
  const headers = { authorization: `Bearer ${jwt("reader")}` };
  const statusOfGet = async ({ port }, call) =>
    (await fetch(`http://127.0.0.1:${port}/api/board/${call}`, { headers })).status;
  assert.equal(await statusOfGet(checking, "put?title=new"), 405);
  assert.equal(await statusOfGet(checking, "followers?owner=nobody"), 200);
  assert.equal(await statusOfGet(gateway, "followers?owner=nobody"), 405);
});

it("disables a twin with its function (F-5805)", async (t) => {
  const api = newUser(t, "channel", checking.port);
  const tell = (what) =>
    node.run(`:ok = :rpc.call(:"${checking.node}", PhoenixGenApi.ConfigDb, :${what}, ["board", "mine"])`);
  await tell("disable");
  await assert.rejects(firstNotice(api, "board/mine"), /disabled function/);
  await tell("enable");
  assert.equal(await firstNotice(api, "board/mine"), true);
});

it("offers no twin as a tool (F-5806)", async () => {
  const headers = {
    "content-type": "application/json",
    accept: "application/json, text/event-stream",
    authorization: `Bearer ${jwt("ann")}`,
  };
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tools/list" });
  const { tools } = JSON.parse((await checking.get("/mcp", { method: "POST", headers, body })).body).result;
  const names = tools.map(({ name }) => /^board_+([a-z]+(_changes)?)/.exec(name)[1]);
  assert.equal(names.sort().join(" "), "followers front get mine pinned put put_changes row save unlisted");
  const isRead = (name) => tools[names.indexOf(name)].annotations?.readOnlyHint;
  assert.deepEqual([isRead("mine"), isRead("put")], [true, undefined]);
});

it("describes a twin's notices and errors, but nothing of its function's result (F-5806)", async () => {
  const { paths } = JSON.parse((await gateway.get("/api/openapi.json")).body);
  for (const name of ["mine", "get"]) {
    const { content } = paths[`/api/board/${name}%3Achanges`].post.responses[200];
    assert.deepEqual(content["text/event-stream"].schema, { const: true, type: "boolean" });
    assert.match(paths[`/api/board/${name}%3Achanges`].post.description, /^Signals that a live result may have/);
  }
  assert.match(JSON.stringify(paths["/api/board/get%3Achanges"].post.responses[422]), /"no_reader"/);
});

it("types live() for live functions only, and the options for TanStack Query (F-5806, F-8540)", () => {
  const ts = require("typescript");
  fs.symlinkSync(`${ROOT}/node_modules`, `${run.dir}/node_modules`);
  fs.writeFileSync(`${run.dir}/beamgate.ts`, source);
  const names = ["live.ts", "adapter.ts"];
  for (const name of names) fs.copyFileSync(`${__dirname}/../support/typescript/${name}`, `${run.dir}/${name}`);
  const language = { target: ts.ScriptTarget.ES2020, lib: ["lib.es2020.d.ts"], module: ts.ModuleKind.NodeNext };
  const options = { ...language, strict: true, skipLibCheck: true, types: [] };
  const program = ts.createProgram(names.map((name) => `${run.dir}/${name}`), options);
  assert.equal(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), ts.createCompilerHost({})), "");
});

it("fails at once where no gateway has the topic, and names beamgate (F-5813)", async (t) => {
  const api = connect(generated, "channel", gateway.port, jwt("ann"), "other");
  t.after(() => api.close());
  const refusal = { message: /unmatched topic.*beamgate/, outcome: "not_run", canRetry: false };
  await assert.rejects(api.call("board/mine", {}, { retries: Infinity }), refusal);
  await assert.rejects(api.live("board/mine").next(), refusal);
});

it("does not wait in a stop for a closed tab to poll for its notices (F-7413)", async (t) => {
  const own = await run.gateway(settings(86400000), { name: "stopping" });
  const [closed, other] = ["polling", "channel"].map((way) => connect(generated, way, own.port, jwt("poller")));
  fs.writeFileSync(file("poller"), "first");
  const tabs = [closed, other].map((api) => open(t, api, "board/mine"));
  for (const tab of tabs) await shows(tab, "first");
  closed.abandon();
  for (const title of ["second", "third"]) {
    await other.call("board/put", { title });
    await shows(tabs[1], title);
  }
  await other.close();
  await own.stop();
  assert.match(own.lines.join("\n"), /no work is left, closing idle clients/);
});

it("outlasts an outage, a freeze, a deploy, an upgrade and a restart (F-5812, F-7413, F-7414, F-8542)", async (t) => {
  const line = await startLine(gateway.port, 0);
  const port = new URL(line.url).port;
  const users = Array.from({ length: 26 }, (_, index) => newUser(t, WAYS[index % WAYS.length], port));
  const tabs = users.map((api, index) => (index < 20 ? open : openQuery)(t, api, "board/mine"));
  const allHave = (title) => allShow(tabs, (shown, index) => shown.title === `${title} ${index}`, title);
  const announce = (title) =>
    Promise.all(users.map((api, index) => api.call("board/put", { title: `${title} ${index}` }, { retries: 99 })));
  // Nobody hears of these writes, as when they fall between two subscriptions.
  const write = (title) => users.forEach(({ user }, index) => fs.writeFileSync(file(user), `${title} ${index}`));
  await announce("start");
  await allHave("start");

  fs.writeFileSync(file("down"), "");
  write("outage");
  await node.run("for group <- :pg.which_groups(), pid <- :pg.get_members(group), do: send(pid, :changed)");
  const late = open(t, users[0], "board/mine");
  await eventually(() => [...tabs, late].every((tab) => tab.isStale), "each page knows that it is stale");
  fs.rmSync(file("down"));
  await allHave("outage");
  await shows(late, "outage 0");

  const next = await startNode("new");
  write("freeze");
  node.process.kill("SIGSTOP");
  try {
    await gateway.waitLine(/a live result leaves its node/);
    await allHave("freeze");
  } finally {
    node.process.kill("SIGCONT");
  }

  const earlierLines = gateway.lines.length;
  write("deploy");
  await next.kill("SIGTERM");
  await allHave("deploy");

  if (!LINUX_ONLY) {
    write("upgrade");
    assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await allHave("upgrade");
  }

  write("restart");
  await gateway.stop();
  assert.doesNotMatch(gateway.lines.slice(earlierLines).join("\n"), /lost its producer|is interrupted/, "F-7416");
  gateway = await startGateway();
  line.port = gateway.port;
  await allHave("restart");
  await announce("end");
  await allHave("end");
});
