// Who may do what is decided by functions of the services. Every question of this kind is asked here in every way that is no
// answer, over both ways to call a node: only a yes that was returned is a yes (E-183), and only until news overrules it.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, config, eventually } = require("../harness");
const { Conn } = require("../client");

let run, svc;

// Only the question that is answered late has a short timeout, so that a busy machine turns no other yes into a no.
const [LONG, SHORT] = [60000, 300];
const remote = (what, name, ms = LONG) =>
  `${what}module: GuardService, ${what}function: ${name}, ${what}nodes: ["svc@127.0.0.1"], ${what}timeout_ms: ${ms}`;
const socket = (path, connect, join, origin, ms = {}) => `
  - path: /${path}
    auth: [{type: remote, ${remote("", connect, ms.connect)}}]
    channels:
      - {topic: "room:*", event: api, functions: ["*/*"], ${remote("join_", join, ms.join)}}
      - {topic: "api:*", event: api, functions: ["*/*"]}
    check_origin: remote
    ${remote("origin_", origin, ms.origin).replaceAll(", ", "\n    ")}`;
const sockets = `sockets:${socket("guard", "connect", "join", "origin?")}
${socket("noconnect", "nowhere", "join", "origin?")}
${socket("nojoin", "connect", "nowhere", "origin?")}
${socket("noorigin", "connect", "join", "nowhere")}
${["connect", "join", "origin"].map((q) => socket(`late${q}`, "connect", "join", "origin?", { [q]: SHORT })).join("")}`;
const socketFor = (question, how) => ({ missing: `no${question}`, late: `late${question}` })[how] ?? "guard";
const functionFor = (question, how) => ({ missing: `no_${question}`, late: `late_${question}` })[how] ?? question;

const comesIn = async (gateway, path, how, options = {}) => {
  try {
    return await Conn.open(gateway, `vsn=2.0.0&how=${how}`, { path: `/${path}/websocket`, ...options });
  } catch (e) {
    assert.ok([403, 503].includes(e.status), e.message); // outages.test.js tells them apart.
    return null;
  }
};
const calls = async (gateway, request_type, msg) => {
  const conn = await (await comesIn(gateway, "guard", "yes")).join();
  const { push } = await conn.call(request_type, { msg });
  await conn.close();
  assert.equal(push.success, !push.error);
  return push.success;
};

// Each tells whether the client got what it wanted. how: see GuardService; "missing": there is no such function.
const questions = {
  "a before hook": (gateway, how) => calls(gateway, functionFor("hook", how), how),
  "a permission callback": (gateway, how) => calls(gateway, functionFor("callback", how), how),
  "a connect function": async (gateway, how) => {
    const conn = await comesIn(gateway, socketFor("connect", how), how);
    await conn?.close();
    return conn !== null;
  },
  "a join function": async (gateway, how) => {
    const conn = await comesIn(gateway, socketFor("join", how), "yes");
    conn.send(["1", "1", "room:1", "phx_join", { how }]);
    const { status } = (await conn.recvJson())[4];
    await conn.close();
    return status === "ok";
  },
  "an Origin function": async (gateway, how) => {
    const headers = { Origin: `https://${how}.example` };
    const conn = await comesIn(gateway, socketFor("origin", how), "yes", { headers });
    await conn?.close();
    return conn !== null;
  },
};
const noes = ["throw", "exit", "raise", "late", "wrapped", "nothing", "ok", "missing"];

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(`TestService.Supporter.extra(
    for {name, more} <- [
      hook: [before_execute: {GuardService, :before}, hook_timeout: ${LONG}],
      late_hook: [before_execute: {GuardService, :before}, hook_timeout: ${SHORT}],
      no_hook: [before_execute: {GuardService, :nowhere}],
      callback: [permission_callback: {GuardService, :allowed?, []}, timeout: ${LONG}],
      late_callback: [permission_callback: {GuardService, :allowed?, []}, timeout: ${SHORT}],
      no_callback: [permission_callback: {GuardService, :nowhere, []}]
    ], do: TestService.Supporter.fun(to_string(name), :echo, [{"msg", :string}], more))`);
});
after(() => run?.stop());

// What overrules a yes that is remembered, and whose: a user who is disconnected says nothing about Origins.
const kept = `sockets:
  - path: /guard
    id: "users:{user_id}"
    auth: [{type: remote, ${remote("", "connect")}, cache_ms: 60000}]
    channels: [{topic: "api:*", event: api}]
  - path: /page
    auth: [{type: none}]
    channels: [{topic: "api:*", event: api}]
    check_origin: remote
    ${remote("origin_", "origin?").replaceAll(", ", "\n    ")}
    origin_cache_ms: 60000`;
const GROUP = "MyApp.PubSub.Adapter";
const disconnects = {
  "a disconnect by rpc": () => svc.run(`:rpc.call(:"kept@127.0.0.1", Beamgate, :disconnect, ["users:u1"])`),
  "a disconnect by PubSub": async (gateway) => {
    await eventually(async () => (await svc.run(`TestPubSub.members(${GROUP})`)).includes("kept"), "in the group");
    const from = gateway.lines.length;
    await svc.run(`TestPubSub.broadcast_in(${GROUP}, "users:u1", "disconnect")`);
    await gateway.waitLine(/disconnected by broadcast/, 5000, from);
  },
  "a disconnect by ctl": (gateway) => execFileSync(BINARY, ["ctl", "-s", gateway.control, "disconnect", "users:u1"]),
};
const reload = {
  "a reload": async (gateway) => {
    const from = gateway.lines.length;
    gateway.process.kill("SIGHUP");
    await gateway.waitLine(/configuration reloaded/, 5000, from);
  },
};
const caches = {
  "a connect function": { news: { ...disconnects, ...reload }, come: (gateway) => comesIn(gateway, "guard", "fickle") },
  "an Origin function": { news: reload, come: (gateway) => comesIn(gateway, "page", "yes", { headers: { Origin: "https://fickle.example" } }) },
};

describe("what is remembered", () => {
  let gateway;
  before(async () => {
    await svc.run("TestPubSub.start()");
    const control = path.join(run.dir, "kept.sock");
    const text = config().replace(/^sockets:\n(?: .*\n|\n)*/m, `${kept}\n`);
    gateway = await run.gateway(`${text}\ncontrol: {socket: ${control}}\npubsub: {names: [MyApp.PubSub]}\n`, { name: "kept" });
    gateway.control = control;
  });
  after(() => gateway?.stop());

  for (const [cache, { news: all, come }] of Object.entries(caches))
    for (const [news, tell] of Object.entries(all))
      it(`${news} overrules the remembered yes of ${cache}`, async () => {
        await svc.run("GuardService.change_mind(:yes)");
        await (await come(gateway)).close();
        await svc.run("GuardService.change_mind(:no)");
        await (await come(gateway)).close(); // by what is remembered
        await tell(gateway);
        assert.equal(await come(gateway), null);
      });
});

for (const way of ["erpc", "batch", "rex", "spawn"])
  describe(`over ${way}`, () => {
    let gateway;
    before(async () => {
      const text = config().replace(/^sockets:\n(?: .*\n|\n)*/m, `${sockets}\n`);
      gateway = await run.gateway(text.replace("node:\n", `node:\n  call_way: ${way}\n`), { name: way });
    });
    after(() => gateway?.stop());

    for (const [question, ask] of Object.entries(questions))
      it(`${question} says yes by returning it, and in no other way`, async () => {
        const got = {};
        for (const how of ["yes", ...noes]) {
          got[how] = await ask(gateway, how);
          if (how === "late") await svc.run("GuardService.catch_up()");
        }
        assert.deepEqual(got, { yes: true, ...Object.fromEntries(noes.map((how) => [how, false])) });
      });
  });
