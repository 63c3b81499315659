// A channel's list of functions (docs/authentication.md), by each way that leads through the channel. The cases of a
// reload come last.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Run, eventually, httpGet } = require("../harness");
const { bearer, jwt, post } = require("../support/http_client");
const { Tab } = require("../support/sessions");
const { startWorkers } = require("../support/workers_rig");

const FRONT = 'functions: ["front/who", "front/count", "front/table", "twins/a", "aliases/*"]';
const AUTH = `[{type: jwt, algorithm: HS256, secret: ${"s".repeat(32)}}, {type: none}]`;
const channel = (list, topic = "api:*") => `{topic: "${topic}", event: api, ${list}}`;
const socket = (path, ...channels) =>
  `  - {path: ${path}, auth: ${AUTH}, check_origin: "false", channels: [${channels.join(", ")}]}\n`;
const USERS = socket("/users", channel(FRONT));
const ADMINS = socket("/admins", channel('functions: ["office/*"]'));
const MIXED = socket("/mixed", channel('functions: ["office/count"]', "staff:*"), channel('functions: ["twins/b"]'));
const service = (name) =>
  `  - {service: ${name.toLowerCase()}, nodes: [svc@127.0.0.1], module: LoginsService.${name}, function: get_config}\n`;
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
${USERS}${ADMINS}${MIXED}services:
${["Front", "Office", "Twins", "Aliases"].map(service).join("")}http_api: {path: /api}
mcp: {path: /mcp, socket: /admins, functions: ["*/*"]}
`;

const tabs = [];
let run, gateway;

async function open(path, { transport = "websocket", user = "1" } = {}) {
  const tab = await Tab.open(gateway, transport, { socket: path, params: user ? `&token=${jwt(user)}` : "" });
  tabs.push(tab);
  assert.equal(await tab.join(), "ok");
  return tab;
}

// Returns the answer without its id.
async function call(tab, target, more = {}) {
  const [name, type] = target.split("/");
  return { ...(await tab.call(type, { service: name, ...more })), request_id: undefined };
}

const http = (target, headers) => post(gateway, `/api/${target}`, {}, { ...bearer(jwt("1")), ...headers });
const mcp = async (method, params) => (await post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method, params })).json;
const tools = async () => (await mcp("tools/list")).result?.tools.map((tool) => tool.name).sort();
const adminJson = async (path) => JSON.parse((await httpGet(gateway.adminPort, path, { ms: 60000 })).body);
const documented = async () => Object.keys((await adminJson("/api/openapi.json")).paths).sort();

async function reload(edit) {
  fs.writeFileSync(gateway.file, edit(fs.readFileSync(gateway.file, "utf8")));
  const got = await gateway.ctl("reload");
  assert.equal(got.code, 0, got.err + got.out);
}

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  gateway = await startWorkers(run, 2, { edit: (text) => SETTINGS + text.slice(text.indexOf("workers: 2")) });
  await gateway.whole();
  await gateway.json("pull");
});
after(() => {
  for (const tab of tabs) tab.conn.terminate();
  return run?.stop();
});

for (const transport of ["websocket", "longpoll"])
  describe(`F-5700: by ${transport}`, () => {
    it("many users and admins with the same ids each reach only their own functions", async () => {
      const visit = async (path, own, other, kind, user) => {
        const tab = await open(path, { transport, user });
        assert.equal((await call(tab, `${own}/who`)).result, `${kind} ${user}`);
        const refusal = await call(tab, `${other}/who`);
        assert.equal(refusal.code, "not_found");
        assert.deepEqual(refusal, await call(tab, "aliases/who"));
      };
      const both = (id) => [
        visit("/users", "front", "office", "user", id),
        visit("/admins", "office", "front", "admin", id),
      ];
      await Promise.all(["1", "2", "3", "4", "5", "6"].flatMap(both));
    });

    it("a guest cannot tell an unlisted function for anyone from one that does not exist", async () => {
      const guest = await open("/users", { transport, user: null });
      assert.equal((await call(guest, "front/count")).result, 1);
      assert.deepEqual(await call(guest, "office/count"), await call(guest, "aliases/count"));
    });
  });

it("F-5805: a twin is listed as its function", async () => {
  const tab = await open("/users");
  assert.equal((await call(tab, "twins/a:changes")).success, true);
  assert.equal((await call(tab, "twins/b:changes")).code, "not_found");
});

it("F-5701: a before hook cannot lead to an unlisted function", async () => {
  const tab = await open("/users");
  assert.deepEqual((await call(tab, "aliases/front")).result, [{ id: 1 }, { id: 2 }]);
  assert.deepEqual(await call(tab, "aliases/office"), await call(tab, "front/office"));
  assert.equal((await http("aliases/front")).status, 200);
  assert.equal((await http("aliases/office")).status, 404);
});

it("F-5700: HTTP and its document have the list of their channel", async () => {
  assert.equal((await http("front/who")).json, "user 1");
  const id = { "x-request-id": "r" };
  for (const [headers, status] of [
    [id, 404],
    [{ ...id, authorization: null }, 401],
  ]) {
    const refusal = await http("office/count", headers);
    assert.equal(refusal.status, status);
    assert.deepEqual(refusal.json, (await http("office/absent", headers)).json);
  }
  const names = ["aliases/front", "aliases/office", "front/count", "front/who", "twins/a%3Achanges"];
  assert.deepEqual(
    await documented(),
    names.map((name) => `/api/${name}`),
  );
});

it("F-5700: MCP has the list of its channel", async () => {
  const listed = await eventually(tools, "the tools are loaded");
  assert.deepEqual(listed, ["office_count", "office_who"]);
  assert.equal((await mcp("tools/call", { name: "office_who" })).result.content[0].text, "admin u1");
  assert.deepEqual(await mcp("tools/call", { name: "front_who" }), await mcp("tools/call", { name: "front_absent" }));
});

it("F-5700: the console knows which socket offers a function", async () => {
  const { functions } = await adminJson("/functions.json");
  const who = Object.fromEntries(functions.filter((f) => f.request_type === "who").map((f) => [f.service, f]));
  assert.deepEqual([who.front.sockets, who.front.http], [["/users"], true]);
  assert.deepEqual([who.office.sockets, who.office.http], [["/admins"], undefined]);
});

describe("F-5702: a reload", () => {
  const answers = (all, target) => Promise.all(all.map(async (tab) => (await call(tab, target)).code ?? "ok"));
  const some = (path) => Promise.all([1, 2, 3, 4, 5, 6].map(() => open(path)));

  it("changes the lists of open channels, of HTTP and of MCP, also for a worker that starts later", async () => {
    const users = await some("/users");
    await reload((text) => text.replace(FRONT, 'functions: ["front/count"]').replace('"office/*"', '"office/who"'));
    assert.deepEqual(await answers(users, "front/who"), Array(6).fill("not_found"));
    assert.deepEqual(await answers(users, "front/count"), Array(6).fill("ok"));
    assert.equal((await http("front/who")).status, 404);
    assert.deepEqual(await documented(), ["/api/front/count"]);
    assert.deepEqual(await tools(), ["office_who"]);
    await gateway.replaceAll();
    assert.deepEqual(await answers(await some("/users"), "front/who"), Array(6).fill("not_found"));
  });

  it("gives each channel of a socket the list of its own topic", async () => {
    const guests = await some("/mixed");
    await reload((text) => text.replace('"twins/b"', '"front/count"'));
    assert.deepEqual(await answers(guests, "office/count"), Array(6).fill("not_found"));
    assert.deepEqual(await answers(guests, "front/count"), Array(6).fill("ok"));
  });

  it("gives no channel the list of another, if the sockets have changed places", async () => {
    await reload((text) => text.replace(/( {2}- \{path: \/users.*\n)(.*\n)/, "$2$1"));
    assert.deepEqual(await answers(await some("/users"), "office/who"), Array(6).fill("not_found"));
    await gateway.replaceAll();
    assert.deepEqual(await answers(await some("/users"), "office/who"), Array(6).fill("not_found"));
  });
});
