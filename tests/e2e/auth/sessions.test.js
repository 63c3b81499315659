// The application's connect/3 names the caller (H-200 to H-204). `make phoenix` runs this with the real Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { after, afterEach, before, it } = require("node:test");
const { ROOT, Run, ctl, eventually } = require("../harness");
const { block } = require("../support/manual");
const { OWN_PORT, libraries } = require("../support/own_port");
const { Tab, newSession } = require("../support/sessions");

const IS_REAL = !OWN_PORT.skip;
const TRANSPORTS = ["websocket", "longpoll"];
const CHANNELS =
  'check_origin: false, timeout_ms: 600000, channels: [{topic: "api:*", event: api, functions: ["*/*"]}]';
const REMOTE = "{type: remote, module: SessionService, function: connect, nodes: [a@127.0.0.1]}";
const RECIPE = "{type: remote, param: token, module: Login, function: connect, nodes: [a@127.0.0.1], cache_ms: 600000}";
const [PHONE_ID] = /id: ".*?"/.exec(block("phones.md", "yaml"));
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [a@127.0.0.1, b@127.0.0.1], endpoint: App.Endpoint, on_node_loss: keep}]
services: [{service: sessions, nodes: [a@127.0.0.1], module: SessionService, function: get_config}]
http_api: {path: /api, socket: /phone}
sockets:
  - {path: /session, auth: [{type: application}], ${CHANNELS}}
  - {path: /nowhere, auth: [{type: application}], ${CHANNELS}}
  - {path: /phone, ${PHONE_ID}, auth: [${REMOTE}], ${CHANNELS}}
  - {path: /recipe, ${PHONE_ID}, auth: [${RECIPE}], ${CHANNELS}}
  - {path: /param, auth: [{type: param, param: user_id, roles_path: roles}], ${CHANNELS}}
  - path: /joined
    check_origin: false
    auth: [{type: none}]
    channels:
      - {topic: "api:*", event: api, join_module: SessionService, join_function: join, join_nodes: [a@127.0.0.1]}
`;
const TALKATIVE = `log: {level: debug}
pubsub: {names: [App.PubSub]}
requests: {request_info: [roles, assigns], detail_error: true, report_exceptions: true}
`;

let run, a, b, single, workers;
const opened = [];

// A newer Elixir does not load all that the system's has compiled.
function compileService() {
  const mix = `${ROOT}/erl_src/lib/beamgate`;
  const sources = [`${mix}/service.ex`, `${mix}/service`, `${ROOT}/tests/support/elixir/session_service.ex`];
  execFileSync("elixirc", ["-o", `${run.dir}/ebin`, ...sources]);
}

function startNode(name) {
  const file = `${ROOT}/tests/hosted/${IS_REAL ? "sessions" : "standin_sessions"}.exs`;
  const flags = IS_REAL ? `-env ERL_LIBS ${libraries()}` : "";
  const main = `Code.prepend_path("${run.dir}/ebin"); Code.require_file("${file}"); TestNode.main()`;
  return run.beam(name, { main, flags, ms: 180000 });
}

// Defines the connect function of docs/phones.md, over the sessions of SessionService.
function defineLogin() {
  const [connect] = /def connect[^]*/.exec(block("phones.md", "elixir"));
  const source = `defmodule Accounts.Caller do
      def for_session(token), do: with({:ok, caller} <- SessionService.connect(token), do: caller)
    end
    defmodule Login do ${connect}`;
  return a.run(`length(Code.compile_string(Base.decode64!("${Buffer.from(source).toString("base64")}")))`);
}

const asPhone = ({ token }) => ({ socket: "/recipe", params: `&token=${encodeURIComponent(token)}` });

async function logIn(user) {
  const session = newSession(user);
  if (!IS_REAL) return session;
  const [cookie, csrf] = JSON.parse(await a.run(`App.Endpoint.log_in("${session.token}")`)).split(" ");
  return { ...session, cookie, csrf };
}

const forget = ({ token }) => Promise.all([a, b].map((node) => node.run(`SessionService.log_out("${token}")`)));

async function logOut(session, node = a) {
  await forget(session);
  await node.run(`App.Endpoint.broadcast("users_sessions:${session.token}", "disconnect", %{})`);
}

async function open(gateway, transport, session, payload = {}) {
  const tab = await Tab.open(gateway, transport, session);
  opened.push(tab);
  assert.equal(await tab.join("api:lobby", payload), "ok");
  return tab;
}

const inEachWay = (action) =>
  Promise.all([single, workers].flatMap((gateway) => TRANSPORTS.map((transport) => action(gateway, transport))));
const tabsOf = (session) => inEachWay((gateway, transport) => open(gateway, transport, session));

async function assertCaller(tab, { user, token }) {
  const answer = await tab.call("whoami", { user_id: "root", session: "forged" });
  assert.deepEqual([answer.result?.user, answer.result?.token], [user, token], JSON.stringify(answer));
}

async function assertGuest(session) {
  for (const tab of await tabsOf(session))
    assert.match(JSON.stringify(await tab.call("whoami", { user_id: "root" })), /Authentication required/);
}

// Long polling may say 500 for 503.
const assertRefused = (session, status) =>
  inEachWay((gateway, transport) => {
    const expected = transport === "longpoll" && status === 503 ? [500, 503] : [status];
    return assert.rejects(Tab.open(gateway, transport, session), (error) => expected.includes(error.status));
  });

async function awaitEndpoint(node, from = [0, 0]) {
  const ready = `ready for clients.*node=${node.node}`;
  await single.waitLine(new RegExp(ready), 60000, from[0]);
  for (const n of [1, 2]) await workers.waitLine(new RegExp(`${ready}.* worker=${n}`), 60000, from[1]);
}

async function startEndpoint(node) {
  const from = [single, workers].map((gateway) => gateway.lines.length);
  await node.run("App.Endpoint.start()");
  await awaitEndpoint(node, from);
}

before(async () => {
  run = await Run.start();
  if (IS_REAL) compileService();
  [a, b] = await Promise.all(["a", "b"].map(startNode));
  await b.run("App.Endpoint.stop()");
  await defineLogin();
  single = await run.gateway(`${SETTINGS}${TALKATIVE}`);
  workers = await run.gateway(`${SETTINGS}workers: 2\n`, { name: "workers" });
  await awaitEndpoint(a);
});
afterEach(() => opened.splice(0).forEach((tab) => tab.conn.terminate()));
after(() => run?.stop());

it("many strangers connect at once, and each calls as the user of its session (H-200)", async () => {
  const sessions = [];
  for (let i = 0; i < 25; i++) sessions.push(await logIn(`user${i}`));
  const visit = async (session) => Promise.all((await tabsOf(session)).map((tab) => assertCaller(tab, session)));
  await Promise.all(sessions.flatMap((session, i) => [visit(session), i % 5 === 0 && assertGuest({})]));
});

it("only the assign `caller` reaches functions, and the socket's own channels work (H-201)", async () => {
  for (const transport of TRANSPORTS) {
    const tab = await open(single, transport, await logIn("ann"));
    const { roles, assigns } = (await tab.call("whoami")).result;
    assert.deepEqual({ roles, assigns }, { roles: ["member"], assigns: ["roles", "session", "user_id"] });
    assert.equal(await tab.join("room:1"), "ok");
  }
});

it("the gateway answers the heartbeats of a tab without a channel of the application (A-5510)", async () => {
  const sockets = `for(pid <- Process.list(), {_, keys} <- [Process.info(pid, :dictionary)],
    {_, {:beamgate, :socket, Sessions.Socket}} <- keys, do: pid)`;
  await a.run(`:persistent_term.put(:earlier, ${sockets})`);
  const tab = await open(single, "websocket", await logIn("ann"));
  await a.run(`[pid] = ${sockets} -- :persistent_term.get(:earlier); Process.register(pid, :tab)`);
  const assertAnsweredAlone = async () => {
    await a.run(":sys.suspend(:tab)");
    await tab.conn.fence();
    await a.run(":sys.resume(:tab)");
  };
  await assertAnsweredAlone();

  assert.equal(await tab.join("room:1"), "ok");
  await a.run(":sys.suspend(:tab)");
  const answered = tab.conn.fence();
  const mailbox = () => a.run("inspect(Process.info(Process.whereis(:tab), :messages))");
  await eventually(async () => /heartbeat/.test(await mailbox()), "the heartbeat at the node");
  await a.run(":sys.resume(:tab)");
  await answered;

  tab.conn.send(["1", "leave", "room:1", "phx_leave", {}]);
  await tab.next(({ event }) => event === "phx_close");
  await assertAnsweredAlone();
  await a.run("Process.exit(Process.whereis(:tab), :kill)");
  await tab.closed();
});

it("without a CSRF token or a cookie the client is a guest, whatever it claims", async () => {
  const session = await logIn("ann");
  await assertGuest({ ...session, csrf: null, params: "&user_id=ann&caller[user_id]=ann" });
  await assertGuest({ ...session, cookie: null });
});

it("so it is with another session's CSRF token", OWN_PORT, async () => {
  await assertGuest({ ...(await logIn("ann")), csrf: (await logIn("bob")).csrf });
});

it("a foreign Origin is refused", async () => {
  await assertRefused({ ...(await logIn("ann")), origin: "https://other.test" }, 403);
});

it("a caller of the wrong shape is refused, and the log says why (H-201)", async () => {
  const session = await logIn("ann");
  for (const shape of ["struct", "id", "no_user", "session", "large"])
    await assertRefused({ ...session, params: `&shape=${shape}` }, 500);
  await single.waitLine(/caller of connect\/3 cannot be taken.*must be a map with :user_id, and no struct/);
});

it("a path that no application has admits nobody (H-200)", async () => {
  await assertRefused({ ...(await logIn("ann")), socket: "/nowhere" }, 503);
  await single.waitLine(/path=\/nowhere.*no node of `applications` has a socket on this path/);
});

it("a logout closes all tabs of its session and ends their streams, and no others (H-203)", async () => {
  const [laptop, phone] = [await logIn("ann"), await logIn("ann")];
  const [tabs, others] = [await tabsOf(laptop), await tabsOf(phone)];
  const pids = await Promise.all(tabs.map(async (tab) => (await tab.call("follow")).result));
  const running = () => a.run(`Enum.count(~w(${pids.join(" ")})c, &Process.alive?(:erlang.list_to_pid(&1)))`);
  assert.equal(await running(), "4");
  await logOut(laptop);
  await Promise.all(tabs.map((tab) => tab.closed()));
  await eventually(async () => (await running()) === "0", "the streams have ended");
  await assertGuest(laptop);
  for (const tab of others) await assertCaller(tab, phone);
});

it("a logout closes the tabs of a node that hangs (H-203)", async (t) => {
  const session = await logIn("ann");
  const tabs = await tabsOf(session);
  await startEndpoint(b);
  t.after(() => b.run("App.Endpoint.stop()"));
  const from = single.lines.length;
  await a.freeze();
  try {
    await b.run(`App.Endpoint.broadcast("users_sessions:${session.token}", "disconnect", %{})`);
    await single.waitLine(/disconnected by broadcast/, 60000, from);
    assert.match(single.lines.slice(from).join("\n"), /disconnected by broadcast.* sockets=2/);
    await Promise.all(tabs.map((tab) => tab.closed()));
  } finally {
    a.thaw();
  }
});

it("a phone's socket takes the token as a parameter", async () => {
  const session = await logIn("ann");
  for (const tab of await tabsOf(asPhone(session))) await assertCaller(tab, session);
  await assertRefused(asPhone({ token: "?" }), 403);
});

it("a logout closes a phone's sockets and clears its cached approval, and no others (P-010)", async () => {
  // The two alphabets of Base64 differ for this name.
  const [lost, kept] = [await logIn("an>an?n"), await logIn("an>an?n")];
  const [tabs, others] = [await tabsOf(asPhone(lost)), await tabsOf(asPhone(kept))];
  await logOut(lost);
  await Promise.all(tabs.map((tab) => tab.closed()));
  await assert.rejects(Tab.open(single, "websocket", asPhone(lost)), { status: 403 });
  for (const tab of others) await assertCaller(tab, kept);
});

it("a logout ends a phone's streams by HTTP, and no others (P-010)", async () => {
  const follow = ({ port }, { token }) =>
    fetch(`http://127.0.0.1:${port}/api/sessions/follow`, {
      method: "POST",
      headers: { "content-type": "application/json", accept: "text/event-stream", authorization: `Bearer ${token}` },
      body: "{}",
    });
  const phones = [await logIn("ann"), await logIn("ann")];
  for (const phone of phones) phone.streams = [await follow(single, phone), await follow(workers, phone)];
  for (const phone of phones) {
    const from = single.lines.length;
    await logOut(phone);
    await single.waitLine(/disconnected by broadcast/, 60000, from);
    assert.match(single.lines.slice(from).join("\n"), /disconnected by broadcast.* sockets=1/);
    for (const stream of phone.streams) assert.match(await stream.text(), /unauthenticated.*user was disconnected/);
  }
});

it("a connect function and a join function can give a session, and HTTP takes no cookie (E-1321)", async () => {
  const session = await logIn("ann");
  const post = (headers) =>
    fetch(`http://127.0.0.1:${workers.port}/api/sessions/whoami?_csrf_token=${session.csrf}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body: "{}",
    });
  const bearer = { authorization: `Bearer ${session.token}` };
  const caller = await (await post(bearer)).json();
  assert.deepEqual(caller, { user: "ann", token: session.token, roles: null, assigns: null });
  assert.equal((await post({ cookie: session.cookie })).status, 401);
  await assertCaller(await open(workers, "websocket", { socket: "/joined" }, { token: session.token }), session);
  await forget(session);
  assert.equal((await post(bearer)).status, 401);
});

it("the method `param` reads roles", async () => {
  const rolesOf = async (more) => {
    const tab = await open(single, "websocket", { socket: "/param", params: `&user_id=ann${more}` });
    return (await tab.call("whoami")).result.roles;
  };
  assert.deepEqual(await rolesOf("&roles=admin,%20editor,"), ["admin", "editor"]);
  assert.deepEqual(await rolesOf(""), []);
  await assert.rejects(rolesOf("&roles=a%00b"), { status: 403 });
});

it("a move keeps the same caller until its logout, and closes for any other (H-202)", async (t) => {
  const [stays, ended] = [await logIn("ann"), await logIn("bob")];
  const tabs = await tabsOf(stays);
  const changed = [...(await tabsOf(ended)), ...(await tabsOf({ ...stays, params: "&shape=roles_by_node" }))];
  for (const tab of tabs) assert.equal(await tab.join("room:1"), "ok");
  await forget(ended);
  await startEndpoint(b);
  await a.run("App.Endpoint.stop()");
  t.after(() => startEndpoint(a).then(() => b.run("App.Endpoint.stop()")));
  await Promise.all(changed.map((tab) => tab.closed()));
  for (const tab of tabs) {
    await tab.next(({ topic, event }) => topic === "room:1" && event === "phx_error");
    assert.equal(await tab.join("room:1"), "ok");
    await assertCaller(tab, stays);
  }
  await logOut(stays, b);
  await Promise.all(tabs.map((tab) => tab.closed()));
});

it("while no node serves the path, sockets close and nobody gets in (H-200)", async (t) => {
  const session = await logIn("ann");
  const tabs = await tabsOf(session);
  await a.run("App.Endpoint.stop()");
  t.after(() => startEndpoint(a));
  await Promise.all([assertRefused(session, 503), ...tabs.map((tab) => tab.closed())]);
});

it("a logout reaches a socket that an upgrade leaves on its old worker, and one on a new worker", async () => {
  const session = await logIn("ann");
  const tabs = await Promise.all(TRANSPORTS.map((transport) => open(workers, transport, session)));
  for (const tab of tabs) await tab.call("follow");
  const from = workers.lines.length;
  const upgraded = ctl(workers, "upgrade");
  await workers.waitLine(/msg="?ready"? /, 60000, from);
  await logOut(session);
  await Promise.all(tabs.map((tab) => tab.closed()));
  assert.equal((await upgraded).code, 0);
  const next = await logIn("ann");
  const later = await tabsOf(next);
  for (const tab of later) await assertCaller(tab, next);
  await logOut(next);
  await Promise.all(later.map((tab) => tab.closed()));
});

it("the token is in no log, error, crash report, status or answer of ctl (H-204)", async () => {
  const session = await logIn("carol");
  const tab = await open(single, "websocket", session);
  const errors = [];
  for (const name of ["crash", "crash_later", "refuse"]) errors.push(JSON.stringify(await tab.call(name)));
  // This gateway tells no assigns, which would hold the token as it was given.
  await (await open(workers, "websocket", session)).call("crash_in_task");
  await a.waitLine(/key :task_key not found/);
  await a.waitLine(/sessions\/crash crashed in a call/);
  const statuses = await a.run(`for pid <- Process.list(), {_, keys} <- [Process.info(pid, :dictionary)],
    match?({_, {_, :serve, 3}}, List.keyfind(keys, :"$initial_call", 0)),
    Enum.any?(keys, &match?({_, {kind, name, _}} when kind == Phoenix.Socket or name == :socket, &1)), into: "",
    do: inspect(:sys.get_status(pid), limit: :infinity)`);
  assert.match(statuses, /Sessions.Socket/);
  const answers = await Promise.all(["clients", "channels"].map((command) => ctl(single, command, "--json")));
  assert.deepEqual(answers.map(({ code }) => code), [0, 0]);
  const from = single.lines.length;
  await logOut(session);
  await single.waitLine(/disconnected by broadcast/, 60000, from);
  await single.waitLine(/level=debug.*request_type="crash" .*tenant.*carol/);

  const forms = [session.token, session.secret, Buffer.from(session.secret).subarray(0, 12).join(",")];
  const places = { errors, statuses, ctl: answers.map(({ out }) => out), gateway: single.lines, node: a.lines };
  const shows = (text) => forms.some((form) => `${text}`.replace(/[\s,]+/g, ",").includes(form));
  assert.deepEqual(Object.keys(places).filter((name) => shows(places[name])), []);
});

it("health names a connect function that takes a path from the application", async () => {
  const isNamed = async (gateway) => /\/session has a connect function/.test((await ctl(gateway, "health")).out);
  const taken = await run.gateway(SETTINGS.replace("{type: application}", REMOTE), { name: "taken" });
  await eventually(() => isNamed(taken), "health names it");
  assert.doesNotMatch((await ctl(single, "health")).out, /has a connect function/);
});
