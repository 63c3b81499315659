// Which requests reach an application, which endpoint gets them, and how the gateway knows its clients by id.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, ROOT, Run, eventually, freePort } = require("../harness");
const { Conn } = require("../client");
const { PollConn, Poller } = require("../support/poller");

const entry = (name, more = "") => `{nodes: [app@127.0.0.1], endpoint: ${name}.Endpoint${more}}`;
const settings = (entries, more = "") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [${entries.join(", ")}]\n${more}\n`;
const UPGRADE = {
  connection: "upgrade",
  upgrade: "websocket",
  "sec-websocket-version": "13",
  "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
};
const ADMIN = { headers: { host: "admin.test" } };
let run, app, gateway;

async function start(name, entries, more) {
  const started = await run.gateway(settings(entries, more), { name });
  const ready = () => started.lines.filter((line) => line.includes("ready for clients")).length;
  await eventually(() => ready() === entries.length, "all endpoints are ready");
  return started;
}

before(async () => {
  run = await Run.start();
  const main = `Code.require_file("${ROOT}/tests/hosted/standin_second.exs"); TestNode.main()`;
  app = await run.beam("app", { main });
  const more = `control: {socket: ${run.dir}/ctl.sock}\nlimits: {max_connections_per_user: 2}`;
  gateway = await start("both", [entry("App"), entry("Admin")], more);
});
after(() => run?.stop());

const ctl = async (...args) =>
  JSON.parse((await promisify(execFile)(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, "--json", ...args])).stdout);

async function join(conn, topic = "room:1") {
  conn.send(["1", "1", topic, "phx_join", {}]);
  return JSON.parse(await conn.inbox.take())[4].response.user;
}

// Resolves with the user that the socket gives the client, which tells the endpoints apart.
async function userAt(to, options) {
  const conn = await Conn.open(to, "vsn=2.0.0", options);
  return join(conn).finally(() => conn.terminate());
}

describe("only sockets are served (A-013)", () => {
  for (const path of ["/page", "/socket", "/socket/page", "/socket/../page", "/socket/websocket/page", "/socketx"])
    it(`${path} is no way to a page`, async () => {
      for (const headers of [ADMIN.headers, { ...ADMIN.headers, ...UPGRADE }]) {
        const { status, body } = await gateway.get(path, { headers });
        assert.equal(status, 404);
        assert.doesNotMatch(body, /a page/);
      }
    });

  it("a request that may write does not reach the application off a socket's routes", async () => {
    const connects = await gateway.metric("hosted_connects_total");
    const poller = Object.assign(new Poller(gateway, "", "/socket/page"), ADMIN);
    assert.equal((await poller.request("POST")).status, 404);
    poller.close();
    assert.equal(await gateway.metric("hosted_connects_total"), connects);
  });

  it("a socket that `paths` leaves out is not served, even below one that it lists", async () => {
    const staff = { ...ADMIN, path: "/socket/staff/websocket" };
    assert.equal(await userAt(gateway, staff), "admin");
    const listed = await start("listed", [entry("Admin", ", paths: [/socket]")]);
    assert.equal(await userAt(listed), "admin");
    await assert.rejects(userAt(listed, staff), { status: 404 });
    await listed.stop();
  });

  it("a shared path without long polling is not polled past the gateway's checks", async () => {
    const sockets = 'sockets: [{path: /socket, long_poll: false, channels: [{topic: "api:*"}]}]';
    const shared = await start("shared", [entry("App")], sockets);
    assert.equal((await shared.get("/socket/longpoll?vsn=2.0.0")).status, 404);
    await shared.stop();
  });
});

describe("two endpoints with one path", () => {
  it("are told apart by the host of their url", async () => {
    assert.deepEqual([await userAt(gateway), await userAt(gateway, ADMIN)], ["anonymous", "admin"]);
    assert.doesNotMatch(gateway.log(1000), /same path/);
  });

  it("are told apart by `hosts`", async () => {
    const to = await start("hosts", [entry("App", ", hosts: [shop.test]"), entry("Admin", ", hosts: [staff.test]")]);
    const at = (host) => userAt(to, { headers: { host } });
    assert.deepEqual([await at("SHOP.test:443"), await at("staff.test")], ["anonymous", "admin"]);
    await assert.rejects(at("admin.test"), { status: 404 });
    await to.stop();
  });

  it("are told apart by a wildcard for one label, and by any spelling of a host (H-011)", async () => {
    const entries = [entry("App", ', hosts: ["*.shop.test"]'), entry("Admin", ", hosts: [staff.shop.test, b.test.]")];
    const to = await start("wildcard", entries);
    const at = (host) => userAt(to, { headers: { host } });
    for (const host of ["acme.shop.test", "A-1.Shop.test.:443"]) assert.equal(await at(host), "anonymous", host);
    for (const host of ["staff.shop.test", "Staff.shop.test.", "b.test"]) assert.equal(await at(host), "admin", host);
    const strangers = ["shop.test", ".shop.test", "a.b.shop.test", "ashop.test", "a.shop.test..", "a.shop.test.org"];
    for (const host of [...strangers, "*.shop.test"]) await assert.rejects(at(host), { status: 404 }, host);
    await to.stop();
  });

  it("prefer the host of their url to a wildcard, also with a final dot (H-011)", async () => {
    const to = await start("url", [entry("App", ', hosts: ["*.test"]'), entry("Admin")]);
    const at = (host) => userAt(to, { headers: { host } });
    assert.deepEqual([await at("else.test"), await at("admin.test.")], ["anonymous", "admin"]);
    await to.stop();
  });

  it("are told apart by `port`", async () => {
    const port = await freePort();
    const entries = [entry("App"), entry("Admin", `, port: ${port}`)];
    const to = await start("ports", entries, `listeners: [{port: ${port}}]`);
    assert.deepEqual([await userAt(to), await userAt({ port })], ["anonymous", "admin"]);
    await to.stop();
  });

  it("are named in the log if nothing tells them apart", async () => {
    const to = await start("twice", [entry("App"), entry("App")]);
    await to.waitLine(/two applications have the same path.*path=\/socket.*applications\[\].hosts/);
    await to.stop();
  });

  it("are chosen by --endpoint, which the flags need", async () => {
    const begin = async (name, ...more) => {
      const port = await freePort();
      const args = ["--application", "app@127.0.0.1", "--port", `${port}`, "--name", `${name}@127.0.0.1`, ...more];
      return Object.assign(run.add(new Child(name, BINARY, args, { env: run.env })), { port });
    };
    const [unsure, sure] = [await begin("unsure"), await begin("sure", "--endpoint", "Admin.Endpoint")];
    await unsure.waitLine(/needs its endpoint.*--endpoint/);
    await sure.waitLine(/ready for clients/);
    assert.equal(await userAt(sure), "admin");
    await Promise.all([unsure.kill(), sure.kill()]);
  });
});

it("compression is agreed on if the socket has `compress: true`", async () => {
  for (const [options, wanted] of [[{}, ""], [ADMIN, "permessage-deflate"]]) {
    const conn = await Conn.open(gateway, "vsn=2.0.0", { ...options, perMessageDeflate: true });
    assert.equal(conn.ws.extensions, wanted);
    await join(conn);
    const payload = { text: "abc ".repeat(5000) };
    conn.send(["1", "2", "room:1", "shout", payload]);
    assert.deepEqual((await conn.recvJson())[4], payload);
    await conn.close();
  }
});

it("all gateways of one release share one module, and leave no process behind (A-003)", async () => {
  const modules = 'Enum.count(:code.all_loaded(), &("#{elem(&1, 0)}" =~ ~r/^beamgate_host_[0-9a-f]{8}$/))';
  const collectors = `Enum.count(Process.list(), &match?({_, :collect, 2}, :proc_lib.translate_initial_call(&1)))`;
  assert.equal(await app.run(modules), "1");
  await eventually(async () => (await app.run(collectors)) === "2", "only this gateway's two are left");
});

for (const way of [Conn, PollConn])
  describe(`the id of a socket, by ${way === Conn ? "WebSocket" : "long polling"}`, () => {
    const name = way.name;
    const open = async (user) => {
      const conn = await way.open(gateway, `user=${user}&vsn=2.0.0`);
      await join(conn, `room:${user}`);
      return conn;
    };
    const closers = {
      ctl: (id) => ctl("disconnect", id),
      disconnect: (id) => app.run(`:rpc.call(:"${gateway.node}", Beamgate, :disconnect, ["${id}"])`),
      broadcast: (id) => app.run(`:rpc.call(:"${gateway.node}", Beamgate, :broadcast, ["${id}", "disconnect", %{}])`),
      endpoint: (id) => app.run(`App.Endpoint.local_broadcast("${id}", "disconnect", %{})`),
    };

    for (const [how, close] of Object.entries(closers))
      it(`closes it by ${how}, here and on the node (H-030)`, async () => {
        const user = `${name}-${how}`;
        const [conn, other] = [await open(user), await open(`${user}-other`)];
        await close(`user:${user}`);
        assert.match(await conn.inbox.take(), /^\(WS close/);
        await eventually(async () => (await app.run(`:pg.get_members(:channels, "room:${user}")`)) === "[]", "it ends");
        other.send(["1", "2", `room:${user}-other`, "echo", {}]);
        assert.equal(JSON.parse(await other.inbox.take())[1], "2");
        other.terminate();
      });

    it("counts against limits.max_connections_per_user", async () => {
      const conns = [await open(`${name}-many`), await open(`${name}-many`)];
      await assert.rejects(open(`${name}-many`), way === Conn ? { status: 429 } : /"status":500/);
      conns.push(await open(`${name}-few`));
      for (const conn of conns) conn.terminate();
    });

    it("is shown to operators with its topics", async () => {
      const conn = await open(`${name}-shown`);
      const [row] = await ctl("channels", `--topic=room:${name}-shown`);
      assert.deepEqual([row.state, row.node], ["joined", "app@127.0.0.1"]);
      const client = (await ctl("clients")).find(({ id }) => id === row.client);
      assert.deepEqual([client.transport, client.channels], [way === Conn ? "websocket" : "longpoll", 1]);
      conn.terminate();
    });
  });

it("a session of long polling goes on through another gateway, and the first can end it (A-022)", async () => {
  const other = await start("other", [entry("App")]);
  const conn = await PollConn.open(gateway, "user=far&vsn=2.0.0", { through: [other] });
  assert.equal(await join(conn, "room:far"), "far");
  await ctl("disconnect", "user:far");
  await eventually(async () => (await app.run(':pg.get_members(:channels, "room:far")')) === "[]", "it ends");
  conn.terminate();
  await other.stop();
});

it("a log-out ends a session of long polling on a shared path (A-023)", async () => {
  const shared = await start("bridge", [entry("App")], 'sockets: [{path: /socket, channels: [{topic: "api:*"}]}]');
  const conn = await PollConn.open(shared, "user=bridged&vsn=2.0.0");
  await join(conn);
  await app.run('App.Endpoint.broadcast("user:bridged", "disconnect", %{})');
  assert.match(await conn.inbox.take(), /^\(WS close/);
  await shared.stop();
});

it("an endpoint's listener that demands a certificate or disables WebSockets is not passed by (A-073)", async () => {
  const set = (key, value) =>
    app.run(`config = Keyword.put(Application.get_env(:app, App.Endpoint), ${key}, ${value})
      Application.put_env(:app, App.Endpoint, config)`);
  await set(":https", "[fail_if_no_peer_cert: true]");
  const to = await start("strict", [entry("App")]);
  await assert.rejects(userAt(to), { status: 503 });
  await to.waitLine(/demands a client certificate/);
  await set(":https", "false");
  await set(":http", "[websocket_options: [enabled: false]]");
  const off = await run.gateway(settings([entry("App")]), { name: "off", wait: false });
  await off.waitLine(/takes no new clients.*disables WebSockets/);
});
