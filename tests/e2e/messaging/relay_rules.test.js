// Relay groups keep the rules of the application, and clients are told what they have missed (R-075, R-076, R-107,
// R-114..R-117).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, config, ctl, eventually } = require("../harness");
const { Inbox } = require("../client");
const { settled, spySocket } = require("../support/phoenix_client");

const CHANNEL = '      - {topic: "chat:*", event: chat, relay: {group: "{topic_rest}", create: public}}\n';
const settings = config().replace(/(event: api)\n/, `$1\n${CHANNEL}`);
const sockets = [];
let run, svc, one;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  one = await run.gateway(settings, { name: "one" });
});
after(() => {
  for (const socket of sockets) socket.disconnect();
  return run?.stop();
});

const rpc = (gateway, module, fun, args) =>
  svc.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.${module}, :${fun}, [${args}])`);
const relay = (gateway, fun, args) => rpc(gateway, "Relay", fun, args);

// A phoenix.js client in a group. joins and errors count what its channel has seen.
async function enter(gateway, user_id, group_id) {
  const { socket } = spySocket(gateway, { params: { user_id } });
  const channel = socket.channel(`chat:${group_id}`);
  const client = { joins: 0, errors: 0, answers: new Inbox(), messages: new Inbox() };
  sockets.push(socket);
  channel.on("chat", (payload) => (payload.result?.from_user_id ? client.messages : client.answers).put(payload));
  channel.onError(() => client.errors++);
  assert.equal((await settled(channel.join().receive("ok", () => client.joins++)))[0], "ok");
  client.ask = (request_type, args = {}, service = "relay") => {
    channel.push("chat", { service, request_type, request_id: "r", args: { group_id, ...args } });
    return client.answers.take(20000, `the answer to ${request_type}`);
  };
  client.rejoined = (n) => eventually(() => client.errors === n && client.joins === n + 1, `${user_id} joins again`);
  return client;
}

it("the application's group replaces one that a join has made (R-075, R-107, R-116)", async () => {
  const eve = await enter(one, "eve", "board");
  assert.equal(await relay(one, "create_group", '"board", :strict_private, "boss", nil'), ":ok");
  await eve.rejoined(1);
  assert.match((await eve.ask("relay_msg", { message: "hi" })).error, /^Pending membership/);
  assert.match((await eve.ask("group_info")).error, /^Pending membership/);
});

it("the clients of a deleted group are told, and are members of the next one (R-116)", async () => {
  assert.equal(await relay(one, "create_group", '"again", :public, "boss", nil'), ":ok");
  const ann = await enter(one, "ann", "again");
  assert.equal(await relay(one, "delete_group", '"again"'), ":ok");
  assert.equal(await relay(one, "create_group", '"again", :public, "boss", nil'), ":ok");
  await eventually(async () => /"ann" =>/.test(await relay(one, "get_group_info", '"again"')), "ann is back");
  assert.ok(ann.errors > 0);
});

it("a picture goes through, and a message of 900 KB does not (R-024)", async () => {
  const ann = await enter(one, "ann", "sizes");
  assert.equal((await ann.ask("relay_msg", { message: "x".repeat(400000) })).success, true);
  const { error, code } = await ann.ask("relay_msg", { message: "x".repeat(900000) });
  assert.deepEqual([error, code], ["Message too large", "resource_exhausted"]);
});

it("group_info says that it is cut, and one member gets only a share of it (R-075)", async () => {
  const [ann, bob] = [await enter(one, "ann", "large"), await enter(one, "bob", "large")];
  assert.deepEqual(Object.keys((await ann.ask("group_info")).result).sort(), ["group_id", "group_type", "members"]);
  const join = `:rpc.call(:"${one.node}", PhoenixGenApi.Relay, :join_group, ["large", "u#{i}", nil])`;
  await svc.run(`for i <- 1..1100, do: ${join}; :ok`, 60000);
  const answers = await Promise.all(Array.from({ length: 200 }, () => ann.ask("group_info")));
  assert.ok(answers.filter(({ error }) => error === "rate_limited").length > 150);
  const { members, truncated, member_count } = (await bob.ask("group_info")).result;
  assert.deepEqual([Object.keys(members).length, truncated, member_count], [1000, true, 1102]);
  await eventually(async () => (await ann.ask("group_info")).success, "ann is served again");
});

it("members are told of a killed gateway, not of a stopped one, and stay accepted (R-115, R-117)", async () => {
  const [two, three] = await Promise.all(["two", "three"].map((name) => run.gateway(settings, { name })));
  assert.equal(await relay(one, "create_group", '"club", :private, "boss", nil'), ":ok");
  const knows = (gateway, user) =>
    eventually(async () => (await relay(gateway, "get_group_info", '"club"')).includes(`"${user}" =>`), user);
  await Promise.all([two, three].map((gateway) => knows(gateway, "boss")));
  const [ann] = [await enter(one, "ann", "club"), await enter(two, "bob", "club"), await enter(three, "cid", "club")];
  await Promise.all(["bob", "cid"].map((user) => knows(one, user)));
  assert.equal(await relay(one, "accept_member", '"club", "boss", "ann"'), ":ok");
  await three.stop();
  assert.equal((await ann.ask("relay_msg", { message: "still here" })).success, true);
  assert.equal(ann.errors, 0);
  two.stopping = true;
  await two.kill();
  await ann.rejoined(1);
  assert.equal((await ann.ask("relay_msg", { message: "back" })).result.recipients_count, 1);
});

const guard = (permission) => `%PhoenixGenApi.Structs.FunConfig{request_type: "send", service: "chat", nodes: :local,
  mfa: {PhoenixGenApi.Relay, :handle_relay, []}, arg_types: %{"group_id" => :string, "message" => :string},
  arg_orders: ["group_id", "message"], response_type: :sync, check_permission: ${permission}, version: "1.0.0"}`;

it("handle_relay works only with a file that keeps relay_msg closed after a restart (R-076)", async () => {
  const isFound = async (gateway) => /client_functions/.test((await ctl(gateway, "health")).out);
  const start = async (name, functions) => {
    const gateway = await run.gateway(`${settings}relay_groups: {client_functions: ${functions}}\n`, { name });
    return [gateway, await enter(gateway, "ann", name)];
  };
  const [unset, early] = await start("unset", "[]");
  assert.equal(await rpc(unset, "ConfigDb", "add", guard(":any_authenticated")), ":ok");
  assert.match((await early.ask("send", { message: "hi" }, "chat")).error, /needs relay_groups\.client_functions/);
  await eventually(() => isFound(unset), "health says what to set");

  const [sound, ann] = await start("sound", "[leave_group, group_info]");
  assert.match((await ann.ask("relay_msg", { message: "hi" })).error, /^unsupported function/);
  assert.equal(await rpc(sound, "ConfigDb", "add", guard(":any_authenticated")), ":ok");
  assert.equal((await ann.ask("send", { message: "hi" }, "chat")).success, true);
  assert.equal(await isFound(sound), false);
  await Promise.all([unset.stop(), sound.stop()]);
});

it("relay_msg is no way round a FunConfig for handle_relay (R-076)", async () => {
  const ann = await enter(one, "ann", "guarded");
  const send = guard('{:role, ["speaker"]}');
  assert.equal(await rpc(one, "ConfigDb", "add", send), ":ok");
  assert.match((await ann.ask("send", { message: "hi" }, "chat")).error, /Permission denied/);
  assert.match((await ann.ask("relay_msg", { message: "hi" })).error, /^unsupported function/);
  assert.equal(await rpc(one, "ConfigDb", "disable", '"chat", "send", "1.0.0"'), ":ok");
  assert.match((await ann.ask("relay_msg", { message: "hi" })).error, /^unsupported function/);
  assert.equal(await rpc(one, "ConfigDb", "delete", '"chat", "send", "1.0.0"'), ":ok");
  assert.equal((await ann.ask("relay_msg", { message: "hi" })).success, true);
});
