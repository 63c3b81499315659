// Two gateways with workers get changes and messages without pause, while one worker after another drains, is killed or
// is upgraded. After each round, everything that was acknowledged must hold on every worker (W-054, R-118, R-119).
//   SEED    chooses the events and the changes (1); the timing of the processes is not repeated
//   ROUNDS  is the number of events for each way in which the gateways are joined (3)
// @again with a fresh seed
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, atLast, eventually, httpGet, sleep } = require("../harness");
const { spySocket } = require("../support/phoenix_client");
const { startWorkers } = require("../support/workers_rig");

const SEED = Number(process.env.SEED || 1);
const ROUNDS = Number(process.env.ROUNDS || 3);
const WORKERS = 2;
const CLIENTS = 4; // for each gateway
const PAUSE_MS = 25;
const CHANNELS = `      - {topic: "club:*", event: api, relay: {group: "{topic_rest}"}}
      - {topic: "news:*", broadcasts: true}
`;
const MORE = "http_api: {path: /api}\nsecurity: {admin_actions: [relay, update_rate_limit_config]}\n";
const COUNTER = `defmodule Counter do
    def count(id), do: {:ok, Agent.get_and_update(Counter, &Map.get_and_update(&1, id, fn n -> next(n || 0) end))}
    defp next(n), do: {n + 1, n + 1}
  end
  Agent.start(fn -> %{} end, name: Counter)
  count = TestService.Supporter.fun("count", :count, [{"id", :string}], mfa: {Counter, :count, []})
  TestService.Supporter.extra([count])`;

let run, nodes;

before(async () => {
  run = await Run.start();
  nodes = await Promise.all(["svc", "svc2"].map((name) => run.beam(name)));
  await Promise.all(nodes.map((node) => node.run(COUNTER)));
});
after(() => run?.stop());

// Each user of chance has a generator of its own, so that its choices do not depend on the timing of the others.
function chooser(name) {
  let state = [...`${SEED} ${name}`].reduce((hash, c) => Math.imul(hash ^ c.charCodeAt(0), 16777619), 2166136261);
  return (list) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return list[Math.floor((state / 2 ** 32) * list.length)];
  };
}

// A worker is {node, via}: its name, and the node that calls it.
const rpc = (worker, module, fun, args) =>
  worker.via.run(`:rpc.call(:"${worker.node}", ${module}, :${fun}, [${args}], 20000)`);
const relay = (worker, fun, args) => rpc(worker, "PhoenixGenApi.Relay", fun, args);
const isUnknown = (answer) => /{:badrpc, (:nodedown|{:EXIT, :shutdown})/.test(answer);

function membersOn(worker, groups) {
  const members = `Enum.map_join(info.members, ",", fn {user, member} -> "#{user}:#{member.status}" end)`;
  const info = `:rpc.call(:"${worker.node}", PhoenixGenApi.Relay, :get_group_info, [id])`;
  const one = `case ${info} do {:ok, info} -> ${members}; {:error, :not_found} -> "none" end`;
  return worker.via.run(`Enum.map_join(${JSON.stringify(groups)}, " ", fn id -> ${one} end)`);
}

// Each lane has name(), step(), which makes one change, and check(), which throws if one does not hold.

// Changes groups through any worker of one gateway. Each change builds on the last, so a worker that lags refuses it.
function groupLane(gateway, world) {
  const pick = chooser(`${gateway.name} groups`);
  const groups = new Map(); // The value is null for a deleted group, or else the status of each member.
  const NEXT = {
    undefined: [["join_group", "pending", "{:ok, :pending}"]],
    pending: [["accept_member", "active"], ["leave_group"]],
    active: [["mute_member", "muted"], ["leave_group"]],
    muted: [["unmute_member", "active"], ["leave_group"]],
  };
  const names = [0, 1, 2];
  let count = names.length;

  function choose(id) {
    const members = groups.get(id);
    if (!members) return ["create_group", `"${id}", :strict_private, "ann", nil`, ":ok", { ann: "active" }];
    const user = pick(["bob", "bob", "eve", "eve", "joe", "joe", "joe", null]);
    if (!user) return ["delete_group", `"${id}"`, ":ok", null];
    const [fun, status, answer = ":ok"] = pick(NEXT[members[user]]);
    const args = { join_group: `"${user}", nil`, leave_group: `"${user}"` }[fun] ?? `"ann", "${user}"`;
    return [fun, `"${id}", ${args}`, answer, { ...members, [user]: status }];
  }

  const text = (members) =>
    Object.keys(members ?? {})
      .filter((user) => members[user])
      .sort()
      .map((user) => `${user}:${members[user]}`)
      .join() || "none";

  return {
    name: () => `the groups of ${gateway.name}`,
    async step() {
      const slot = pick([0, 1, 2]);
      const id = `${gateway.name}-${names[slot]}`;
      const [fun, args, wanted, next] = choose(id);
      const worker = pick(gateway.workers);
      const answer = await relay(worker, fun, args);
      if (isUnknown(answer)) groups.delete(id);
      else assert.equal(answer, wanted, `${fun}(${args}) on ${worker.node}: ${answer}`);
      if (!isUnknown(answer)) groups.set(id, next);
      // A group is left alone from time to time, so that later changes do not hide a lost one.
      if (isUnknown(answer) || pick([true, false, false, false, false, false])) names[slot] = count++;
      return !isUnknown(answer);
    },
    async check() {
      const ids = [...groups.keys()];
      for (let at = 0; at < ids.length; at += 50) {
        const some = ids.slice(at, at + 50);
        for (const worker of world.workers) {
          const found = JSON.parse(await membersOn(worker, some)).split(" ");
          some.forEach((id, i) => assert.equal(found[i], text(groups.get(id)), `${id} on ${worker.node}`));
        }
      }
    },
  };
}

// Sets one value of a gateway again and again. After a call without an answer, the old value is right too.
function valueLane(gateway, name, { next, write, read }) {
  const pick = chooser(`${gateway.name} ${name}`);
  let allowed = [];
  let count = 0;
  async function checkOn(worker) {
    const found = await read(worker);
    assert.ok(allowed.includes(found), `${name} on ${worker.node} is ${found}, not ${allowed.join(" or ")}`);
  }
  return {
    name: () => `${name} of ${gateway.name}`,
    async step() {
      const value = next(++count);
      const answer = await write(pick(gateway.workers), value);
      if (!isUnknown(answer)) assert.match(answer, /^:ok|^{:ok, :accepted}/, `${name}: ${answer}`);
      allowed = isUnknown(answer) ? [...allowed, value] : [value];
      return !isUnknown(answer);
    },
    check: () => Promise.all(gateway.workers.map(checkOn)),
  };
}

const pushLane = (gateway) =>
  valueLane(gateway, "the pushed version", {
    next: (n) => `"${n}"`,
    write: ({ node, via }, version) =>
      via.run(`config = TestPusher.config(:shop, ${version}, [TestPusher.fun(:shop, "echo", :list_users, [], [])], [])
        TestPusher.push(:"${node}", config, timeout: 20000)`),
    read: ({ node, via }) =>
      via.run(`:rpc.call(:"${node}", PhoenixGenApi.ConfigReceiver, :get_all_pushed_services, [])[:shop]`),
  });

const limitLane = (gateway) =>
  valueLane(gateway, "the global limit", {
    next: (n) => `${10000 + n}`,
    write: (worker, max) => {
      const limits = `[%{key: :user_id, max_requests: ${max}, window_ms: 1000}]`;
      return rpc(worker, "PhoenixGenApi.RateLimiter", "set_global_limits", limits);
    },
    read: ({ node, via }) =>
      via.run(`hd(:rpc.call(:"${node}", PhoenixGenApi.RateLimiter, :get_global_limits, [])).max_requests`),
  });

// The function answers how often it has run for the key, so every answer must be 1.
function keyLane(gateway) {
  let keys = [];
  let count = 0;
  function post(key) {
    const headers = { "content-type": "application/json", "idempotency-key": key };
    const request = { method: "POST", headers, body: JSON.stringify({ id: key }) };
    return httpGet(gateway.port, "/api/user_service/count?user_id=u1", request);
  }
  return {
    name: () => `the keys of ${gateway.name}`,
    async step() {
      const key = `${gateway.name}-${count++}`;
      const answer = await post(key).catch(() => null);
      if (answer) assert.deepEqual([answer.status, answer.body], [200, "1"], `${key}: ${answer.body}`);
      keys.push([key, answer]);
      return Boolean(answer);
    },
    async check() {
      for (const [key, first] of keys) {
        const again = await post(key);
        if (first) assert.equal(again.headers["idempotent-replayed"], "true", key);
        if (first || !/outcome of this request is unknown/.test(again.body)) assert.equal(again.body, "1", key);
      }
      keys = [];
    },
  };
}

// A client of phoenix.js in the group "club" and on the topic "news:1". `heard` has the messages since its last join of
// each, as "ORIGIN NUMBER".
function startClient(gateway, user) {
  const { socket } = spySocket(gateway, { params: { user_id: user }, timeout: atLast(0), reconnectAfterMs: () => 300 });
  const client = { user, socket, joins: 0, heard: {}, channels: {}, answers: new Map() };
  for (const topic of ["club:club", "news:1"]) {
    const channel = (client.channels[topic] = socket.channel(topic));
    channel.join().receive("ok", () => ((client.heard[topic] = new Set()), client.joins++));
    channel.onError(() => {
      client.heard[topic] = null;
      for (const settle of client.answers.values()) settle(null);
    });
  }
  client.channels["news:1"].on("e", ({ message }) => client.heard["news:1"]?.add(message));
  client.channels["club:club"].on("api", (payload) => {
    if (payload.result?.from_user_id) client.heard["club:club"]?.add(payload.result.message);
    else client.answers.get(payload.request_id)?.(payload);
  });
  return client;
}

// Sends numbered messages from one origin. A client that has heard one must get all later ones that were acknowledged,
// unless it is told of a loss. send(text) resolves with whether it was acknowledged.
function messageLane(world, topic, originNow, send) {
  let sent = [];
  let count = 0;
  return {
    name: () => `${originNow()} on ${topic}`,
    async step() {
      const origin = originNow();
      const text = `${origin} ${count++}`;
      const acknowledged = await send(text);
      if (acknowledged) sent.push({ origin, text });
      else if (topic === "news:1" && world.killed === origin) sent.pop(); // A broadcast is answered as it leaves.
      return acknowledged;
    },
    check() {
      for (const { user, heard } of world.clients) {
        const origins = new Set();
        for (const { origin, text } of heard[topic] ? sent : []) {
          if (heard[topic].has(text)) origins.add(origin);
          else assert.ok(!origins.has(origin), `${user} has missed "${text}" on ${topic}, and was not told`);
        }
      }
      sent = sent.slice(-1);
    },
  };
}

function clientLane(world, client) {
  const channel = client.channels["club:club"];
  const send = async (message) => {
    if (!channel.canPush()) return false;
    const answered = new Promise((resolve) => client.answers.set(message, resolve));
    const args = { group_id: "club", message };
    const push = channel.push("api", { service: "relay", request_type: "relay_msg", request_id: message, args });
    const answer = await answered;
    push.cancelTimeout();
    client.answers.delete(message);
    assert.ok(!answer || answer.success, `${client.user}: ${answer?.error}`);
    return Boolean(answer);
  };
  return messageLane(world, "club:club", () => `${client.user}/${client.joins}`, send);
}

function nodeLanes(world, worker) {
  const lane = (topic, fun, args) =>
    messageLane(world, topic, () => worker.node, async (text) => {
      const answer = await rpc(worker, "Beamgate", fun, args(text));
      if (!isUnknown(answer)) assert.match(answer, /^:ok|^{:ok/, `${fun} on ${worker.node}: ${answer}`);
      return !isUnknown(answer);
    });
  return [
    lane("club:club", "relay", (text) => `"club", "node", "${text}"`),
    lane("news:1", "broadcast", (text) => `"news:1", "e", %{message: "${text}"}`),
  ];
}

// The clients have joined by their channels, so their acceptance has to move with them.
function acceptanceCheck(world) {
  const wanted = ["ann", ...world.clients.map((client) => client.user)].sort().map((user) => `${user}:active`);
  return async () => {
    for (const worker of world.workers) assert.equal(await membersOn(worker, ["club"]), `"${wanted}"`, worker.node);
  };
}

async function startWorld(names, sharesNode) {
  const world = { gateways: [], clients: [] };
  for (const [i, name] of names.entries()) {
    const via = nodes[sharesNode ? 0 : i];
    const other = sharesNode ? "" : `  gateways: [${names[1 - i]}@127.0.0.1]\n`;
    const edit = (text) =>
      text.replace("event: api\n", `$&${CHANNELS}`).replace("svc@127.0.0.1", via.node).replace("node:\n", `$&${other}`);
    const gateway = await startWorkers(run, WORKERS, { name, edit, more: MORE });
    gateway.workers = (await gateway.whole()).map(({ node }) => ({ node, via }));
    world.gateways.push(gateway);
  }
  world.workers = world.gateways.flatMap((gateway) => gateway.workers);
  assert.equal(await relay(world.workers[0], "create_group", '"club", :private, "ann", nil'), ":ok");
  for (const worker of world.workers)
    await eventually(async () => (await membersOn(worker, ["club"])) !== '"none"', `${worker.node} knows the group`);
  for (const gateway of world.gateways)
    for (let i = 0; i < CLIENTS; i++) world.clients.push(startClient(gateway, `${gateway.name}${i}`));
  return world;
}

async function disturb(world, event, gateway, index) {
  const { pid, node } = (await gateway.whole())[index];
  world.killed = event === "kill" && node;
  if (event === "upgrade") await gateway.json("upgrade");
  else process.kill(pid, event === "kill" ? "SIGKILL" : "SIGTERM");
  await eventually(async () => (await gateway.whole()).every((w) => w.pid !== pid), "the successor is ready");
}

// Runs the lanes around the event, from before it until each has had further acknowledgements. Returns their number.
async function underLoad(lanes, event) {
  const counts = lanes.map(() => 0);
  let running = true;
  const loops = lanes.map(async (lane, i) => {
    for (; running; await sleep(PAUSE_MS)) if (await lane.step()) counts[i]++;
  });
  const progress = (from = [...counts]) =>
    eventually(() => {
      const stuck = lanes.filter((_, i) => running && counts[i] < from[i] + 2).map((lane) => lane.name());
      assert.ok(stuck.length === 0, `stuck: ${stuck.join(", ")}`);
      return true;
    }, "each lane makes progress");
  const round = progress()
    .then(event)
    .then(() => progress());
  try {
    await Promise.race([...loops, round]);
  } finally {
    running = false;
    await Promise.allSettled([...loops, round]);
  }
  await Promise.all(loops);
  return counts.reduce((a, b) => a + b);
}

async function play(t, names, sharesNode) {
  const pick = chooser(`${names} events`);
  const world = await startWorld(names, sharesNode);
  try {
    for (const { user } of world.clients) {
      const accept = () => relay(world.workers[0], "accept_member", `"club", "ann", "${user}"`);
      await eventually(async () => (await accept()) === ":ok", `${user} is accepted`);
    }
    const staysAccepted = acceptanceCheck(world);
    await eventually(() => staysAccepted().then(() => true), "all know the members");
    const lanes = [
      ...world.gateways.flatMap((g) => [groupLane(g, world), pushLane(g), limitLane(g), keyLane(g)]),
      ...world.clients.map((client) => clientLane(world, client)),
      ...world.workers.flatMap((worker) => nodeLanes(world, worker)),
    ];
    let events = [];
    for (let round = 1; round <= ROUNDS; round++) {
      if (!events.length) events = ["drain", "kill", "upgrade"];
      const [event, gateway, index] = [pick(events), pick(world.gateways), pick([0, 1])];
      const what = `SEED=${SEED}, round ${round}: ${event} of ${gateway.workers[index].node}`;
      events = events.filter((other) => other !== event);
      const count = await underLoad(lanes, () => disturb(world, event, gateway, index)).catch((e) => {
        throw new Error(`${what}: ${e.message}\n${gateway.log(10)}`);
      });
      for (const check of [staysAccepted, ...lanes.map((lane) => lane.check)])
        await eventually(async () => (await check(), true), `${what}: all that was acknowledged holds`);
      t.diagnostic(`${what}, ${count} acknowledgements`);
    }
  } finally {
    for (const { socket, channels } of world.clients) {
      for (const channel of Object.values(channels)) channel.leave();
      socket.disconnect();
    }
    await Promise.all(world.gateways.map((gateway) => gateway.stop()));
  }
}

it("what two gateways with a common node have acknowledged holds", (t) => play(t, ["ga", "gb"], true));

it("what two gateways of node.gateways have acknowledged holds", (t) => play(t, ["gc", "gd"], false));
