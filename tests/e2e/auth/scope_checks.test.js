// A scope ends calls at once and streams at their next check, and may have a team (F-5400 to F-5412).
"use strict";
const assert = require("node:assert/strict");
const { after, afterEach, before, it } = require("node:test");
const { Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { settings, startCrew } = require("../support/crew");
const { openClient } = require("../support/session_clients");
const { newSession } = require("../support/sessions");

const INTERVAL_MS = 100;
const RED = { team: "red" };
const opened = [];
let run, node, adminPort, single, workers, unchecked;
let users = 0;

const put = ({ user }, state) => node.run(`Crew.Table.put("${user}", ${state})`);
const tell = ({ user }, item) => node.run(`Crew.Table.tell("${user}", "${item}")`);
const scopesBuilt = async ({ user }) => Number(await node.run(`Crew.Table.count("${user}", 0)`));
const members = async (group) => Number(await node.run(`length(Crew.Table.members(${group}))`));

async function open(gateway, transport, session) {
  const client = await openClient(gateway, transport, session);
  opened.push(client);
  return client;
}

async function follow(client, name, args) {
  const next = client.start(`crew/${name}`, args);
  assert.equal(await next(), "first");
  return next;
}

// A new user follows a stream by each transport, at a gateway with and one without workers.
async function newFollower(name = "follow", args = {}) {
  const session = newSession(`user${++users}`);
  const ways = [single, workers].flatMap((gateway) => ["websocket", "longpoll", "http"].map((way) => [gateway, way]));
  const clients = await Promise.all(ways.map((way) => open(...way, session)));
  const streams = await Promise.all(clients.map((client) => follow(client, name, args)));
  return { ...session, clients, streams, next: () => Promise.all(streams.map((next) => next())) };
}

async function assertGoesOn(follower) {
  const built = await scopesBuilt(follower);
  await eventually(async () => (await scopesBuilt(follower)) >= built + 3 * follower.streams.length, "three checks");
  await tell(follower, "more");
  for (const item of await follower.next()) assert.equal(item, "more");
}

async function assertEnds(follower, code) {
  for (const error of await follower.next()) {
    assert.equal(error.code, code, JSON.stringify(error));
    assert.notEqual(error.outcome, "not_run");
  }
  await eventually(async () => (await members(`"${follower.user}"`)) === 0, "the end of the streams' processes");
}

async function assertRefused(follower, code, name = "me", args = {}) {
  for (const client of follower.clients) {
    const error = await client.call(`crew/${name}`, args);
    assert.deepEqual([error.code, error.outcome], [code, "not_run"], JSON.stringify(error));
  }
}

before(async () => {
  run = await Run.start();
  node = await startCrew(run);
  adminPort = await freePort();
  [single, workers, unchecked] = await Promise.all([
    run.gateway(`${settings(INTERVAL_MS)}admin: {port: ${adminPort}}\n`),
    run.gateway(`${settings(INTERVAL_MS)}workers: 2\n`, { name: "workers" }),
    run.gateway(settings(0), { name: "unchecked" }),
  ]);
  for (const gateway of [single, unchecked]) await gateway.waitLine(/ready for clients/);
  for (const n of [1, 2]) await workers.waitLine(new RegExp(`ready for clients.* worker=${n}`));
});
afterEach(() => opened.splice(0).forEach((client) => client.close()));
after(() => run?.stop());

for (const [caller, params] of [
  ["with a session", ""],
  ["without a session", "&shape=no_session"],
])
  it(`the application's caller ${caller} loses a role at once, also for a callback (F-8653)`, async () => {
    for (const gateway of [single, workers]) {
      const session = { ...newSession(`user${++users}`), params };
      const client = await open(gateway, "websocket", session);
      const calls = [["refund"], ...[{ size: "large" }, { size: "small" }, {}].map((args) => ["judged_refund", args])];
      const refund = async () => {
        const answers = [];
        for (const [name, args = {}] of calls) answers.push(await client.call(`crew/${name}`, args));
        return answers.map((answer) => answer.code ?? answer);
      };
      assert.deepEqual(await refund(), ["refunded", "refunded", "refunded", "refunded"]);
      await put(session, ":demoted");
      assert.deepEqual(await refund(), ["permission_denied", "permission_denied", "refunded", "refunded"]);
    }
  });

it("F-5410: a session's end, a ban and a deletion end that user's calls and streams, and nobody else's", async () => {
  const ends = [
    // Nothing is broadcast, as for an expiry, or a logout whose broadcast is lost.
    ({ token }) => node.run(`SessionService.log_out("${token}")`),
    (follower) => put(follower, ":banned"),
    (follower) => put(follower, ":deleted"),
  ];
  const [bystander, ...followers] = await Promise.all([null, ...ends].map(() => newFollower()));
  await Promise.all(followers.map(assertGoesOn));
  await Promise.all(
    followers.map(async (follower, n) => {
      await ends[n](follower);
      await assertEnds(follower, "unauthenticated");
      await assertRefused(follower, "unauthenticated");
    }),
  );
  await assertGoesOn(bystander);
});

it("F-5402, F-5410: a removed member's streams end with the scope's error, and its other teams stay", async () => {
  const remove = async (code) => {
    const member = await newFollower("follow_team", RED);
    await put(member, `{:removed, "blue", :${code}}`);
    await assertGoesOn(member);
    await put(member, `{:removed, "red", :${code}}`);
    await assertEnds(member, code);
    await assertRefused(member, code, "team", RED);
    for (const client of member.clients) assert.equal(await client.call("crew/team", { team: "blue" }), "blue");
  };
  await Promise.all(["not_found", "permission_denied"].map(remove));
});

it("F-5410: a stream for anyone is interrupted when its user becomes a guest, and a guest's goes on", async () => {
  const follower = await newFollower("news");
  const guest = await follow(await open(single, "websocket", {}), "news");
  await assertGoesOn(follower);
  await put(follower, ":deleted");
  for (const error of await follower.next()) assert.equal(error.interrupted, true, JSON.stringify(error));
  await tell({ user: "guest" }, "more");
  assert.equal(await guest(), "more");
});

it("F-7402, F-7403: a changed scope and a callback's refusal interrupt a stream", async () => {
  for (const [name, args, change] of [
    ["follow", {}, '{:moved, "blue"}'],
    ["follow_room", { room: "hall" }, "{:left, :hall}"],
  ]) {
    const [member, bystander] = await Promise.all([newFollower(name, args), newFollower(name, args)]);
    await put(bystander, "{:left, :attic}");
    await put(member, change);
    for (const error of await member.next()) assert.equal(error.interrupted, true, JSON.stringify(error));
    await assertGoesOn(bystander);
  }
  assert.doesNotMatch(single.lines.join("\n"), /lost its producer/, "F-7416");
  await single.waitLine(/a check has interrupted a stream.* request_type="?follow"? reason="?scope_changed/, 60000, 0);
});

it("F-5411: a lasting outage interrupts a stream, a 4xx exception ends it, and no log has the token", async () => {
  const follower = await newFollower();
  const outlast = async (failure) => {
    const other = await newFollower();
    await put(other, failure);
    for (const error of await other.next()) assert.equal(error.interrupted, true, JSON.stringify(error));
    return other;
  };
  const others = await Promise.all([":outage", ":exits", ":killed"].map(outlast));
  await node.waitLine(/a stream of Crew goes on unchecked .* after KeyError/, 60000, 0);
  await put(follower, ":no_results");
  await assertEnds(follower, "not_found");
  const formsOf = ({ secret }) => [secret, [...Buffer.from(secret).subarray(0, 12)].join(", ?")];
  const forms = new RegExp([follower, ...others].flatMap(formsOf).join("|"));
  for (const process of [node, single, workers]) assert.doesNotMatch(process.lines.join("\n"), forms);
});

it("F-5410: no item waits for a check, which runs once at a time and has the stream's callers", async () => {
  const follower = await newFollower();
  const checks = `{:checks, "${follower.user}"}`;
  await put(follower, ":hangs");
  await eventually(async () => (await members(checks)) >= follower.streams.length, "a hanging check of each stream");
  await tell(follower, "more");
  for (const item of await follower.next()) assert.equal(item, "more");

  await assertGoesOn(await newFollower());
  const callers = `for pid <- Crew.Table.members(${checks}), do: hd(Process.info(pid)[:dictionary][:"$callers"])`;
  assert.equal(await node.run(`Enum.sort(${callers}) == Enum.sort(Crew.Table.members("${follower.user}"))`), "true");
  await put(follower, ":deleted");
  await node.run(`Crew.Table.tell(${checks}, :answer)`);
  await assertEnds(follower, "unauthenticated");
});

it("F-5410: with an interval of 0, a stream builds its scope once", async () => {
  const session = newSession("unchecked");
  await follow(await open(unchecked, "websocket", session), "follow");
  await assertGoesOn(await newFollower());
  assert.equal(await scopesBuilt(session), 1);
});

it("F-5400, F-5404: OpenAPI, MCP, TypeScript and the console's list have the scope's arguments", async () => {
  const { paths } = JSON.parse((await single.get("/api/openapi.json")).body);
  const { post } = paths["/api/crew/team"];
  const { schema } = post.requestBody.content["application/json"];
  const { team, page } = schema.properties;
  assert.deepEqual([schema.required, team.type, page.maximum], [["team"], "string", 9]);
  assert.match(JSON.stringify(post), /Names the team/);
  assert.ok(post.responses[404] && !paths["/api/crew/me"].post.responses[404]);

  const client = await open(single, "http", newSession("assistant"));
  const mcp = async (method, params) => (await client.post("/mcp", { jsonrpc: "2.0", id: 1, method, params })).json();
  const { tools } = (await mcp("tools/list")).result;
  assert.deepEqual(tools.find(({ name }) => name === "crew_team").inputSchema.required, ["team"]);
  assert.ok(!tools.some(({ name }) => name === "crew_closed"));
  assert.match((await mcp("tools/call", { name: "crew_team", arguments: RED })).result.content[0].text, /red/);

  assert.match((await ctl(single, "types")).out, /"crew\/team": .*\n.*\n *args: .*"team": string/);
  const listed = JSON.parse((await httpGet(adminPort, "/functions.json")).body);
  const { args } = listed.functions.find(({ request_type }) => request_type === "team");
  assert.deepEqual(args.map(({ name }) => name).sort(), ["page", "team"]);
});
