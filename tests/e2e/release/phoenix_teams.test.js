// Two teams and an admin, on Phoenix's generators and PostgreSQL. The first two cases make the application, which
// stays, so CASE="F-" repeats the others.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const net = require("node:net");
const { once } = require("node:events");
const { after, afterEach, before, describe, it } = require("node:test");
const { Run, eventually, freePort } = require("../harness");
const { STEP_MS } = require("../support/guide_app");
const { openClient } = require("../support/session_clients");
const { PASSWORD, TeamsApp } = require("../support/teams_app");

const lacks = (...words) => spawnSync(words[0], words.slice(1)).status !== 0;
const skip =
  (!process.env.GUIDE_DIR && "needs the real Phoenix: make phoenix") ||
  (lacks("pg_isready", "-h", "localhost") && "needs PostgreSQL on localhost, with postgres as user and password") ||
  (lacks("sh", "-c", "cd / && mix phx.new --version") && "needs mix archive.install hex phx_new");
const [RED, BLUE] = [{ org: "red" }, { org: "blue" }];
const opened = [];
let run, app, port, dev, database;

// The way to PostgreSQL, which a test can cut.
class DatabaseLink {
  connections = new Set();
  isCut = false;
  server = net.createServer((near) => {
    if (this.isCut) return near.destroy();
    const far = net.connect(5432, "localhost");
    for (const [from, to] of [[near, far], [far, near]])
      from.on("error", () => {}).on("close", () => to.destroy()).pipe(to);
    this.connections.add(near);
  });

  cut() {
    this.isCut = true;
    for (const connection of this.connections) connection.destroy();
  }
}

// A browser's cookie, and the forms of phx.gen.auth for a "user" or an "admin".
class Browser {
  cookie = "";

  constructor(name, kind = "user") {
    Object.assign(this, { email: `${name}@example.com`, kind });
  }

  async request(path, form) {
    const body = form && new URLSearchParams({ _csrf_token: await this.csrf(), ...form });
    const options = { method: form ? "POST" : "GET", body, headers: { cookie: this.cookie }, redirect: "manual" };
    const response = await fetch(`http://127.0.0.1:${port}${path}`, options);
    this.cookie = response.headers.getSetCookie().find((line) => /^_shop/.test(line))?.split(";")[0] ?? this.cookie;
    assert.equal(response.status, form ? 302 : 200);
    return response.text();
  }

  async csrf() {
    return /name="csrf-token" content="(.*?)"/.exec(await this.request("/"))[1];
  }

  async logIn() {
    const { kind, email } = this;
    await this.request(`/${kind}s/log-in`, { [`${kind}[email]`]: email, [`${kind}[password]`]: PASSWORD });
    return this;
  }

  logOut() {
    return this.request(`/${this.kind}s/log-out`, { _method: "delete" });
  }

  // HTTP has the token of the user's last login.
  async open(transport, socket = this.kind === "user" ? "/api_socket" : "/admin_api_socket") {
    const csrf = await this.csrf(), host = `localhost:${port}`;
    const newest = `from users_tokens where user_id = ${idOf(this)} order by id desc limit 1`;
    const token = transport === "http" && app.sql(`select translate(encode(token, 'base64'), '+/', '-_') ${newest}`);
    const session = { socket, host, origin: `http://${host}`, cookie: this.cookie, csrf, token };
    opened.push(await openClient({ port }, transport, { ...session, event: "phoenix_gen_api" }));
    return opened.at(-1);
  }
}

const idOf = ({ email }) => `(select id from users where email = '${email}')`;
const logIn = (...who) => new Browser(...who).logIn();
const names = (records) => records.code ?? records.map(({ name, note }) => name ?? note);

// The browser's user follows the red team's projects by each transport, as a stream and as a live result.
async function followRed(browser, transports = ["websocket", "longpoll", "http"]) {
  const clients = [], streams = [], twins = [];
  for (const transport of transports) {
    clients.push(await browser.open(transport));
    streams.push(clients.at(-1).start("board/follow_projects", RED));
    assert.equal(await streams.at(-1)(), "first");
    twins.push((await browser.open(transport)).start("projects/list:changes", RED));
    assert.equal(await twins.at(-1)(), true);
  }
  return { clients, streams, twins };
}

async function assertEnded({ clients, streams, twins }, code) {
  for (const next of streams) assert.equal((await next()).code, code);
  for (const next of twins) assert.equal(await eventually(async () => (await next()).code, "the twin's end"), code);
  for (const client of clients) assert.equal(names(await client.call("projects/list", RED)), code);
}

async function assertHears({ streams }, author, name) {
  assert.equal((await author.call("projects/create", { ...RED, attrs: { name } })).name, name);
  for (const next of streams) assert.equal(await next(), name);
}

describe("two teams and an admin", { skip }, () => {
  before(async () => {
    run = await Run.start();
    app = new TeamsApp(run);
  });
  after(() => run?.stop());

  it("Phoenix generates the application", () => app.generate());

  it("beamgate exposes it, without a warning", async () => {
    await app.expose();
    await app.succeeds("mix compile --warnings-as-errors");
  });

  describe("while it runs", () => {
    before(async () => {
      await app.succeeds("mix ecto.reset");
      database = new DatabaseLink();
      await once(database.server.listen(0, "127.0.0.1"), "listening");
      port = await freePort();
      const env = { PORT: port, PGPORT: database.server.address().port };
      dev = app.start(`mix beamgate.dev --admin-port ${await freePort()}`, env);
      for (const line of [/ready for pages/, /msg="ready"/]) await dev.waitLine(line, STEP_MS);
      assert.doesNotMatch(dev.lines.join("\n"), /has no scope:/);
    });
    afterEach(() => opened.splice(0).forEach((client) => client.close()));
    after(async () => {
      await dev?.kill("SIGTERM", 120000);
      database?.cut();
      database?.server.close();
    });

    it("F-5402: nobody sees another team's data, and admin 1 is not user 1", async () => {
      const [adas, bobs, roots] = [await logIn("ada"), await logIn("bob"), await logIn("root", "admin")];
      const [ada, bob, root] = await Promise.all([adas, bobs, roots].map((browser) => browser.open("websocket")));
      const { id } = await ada.call("projects/create", { ...RED, attrs: { name: "Red's" } });
      await bob.call("projects/create", { ...BLUE, attrs: { name: "Blue's" } });
      await root.call("entries/create", { attrs: { note: "Root's" } });

      for (const list of ["projects/list", "board/list_projects"]) {
        assert.deepEqual(names(await ada.call(list, RED)), ["Red's"]);
        assert.deepEqual(names(await bob.call(list, BLUE)), ["Blue's"]);
        for (const org of ["red", "nowhere"]) assert.equal(names(await bob.call(list, { org })), "not_found");
        assert.equal(names(await root.call(list, RED)), "not_found");
      }
      for (const name of ["projects/get", "projects/delete"])
        for (const team of [RED, BLUE]) assert.equal((await bob.call(name, { ...team, id })).code, "not_found");
      for (const name of ["board/follow_projects", "projects/list:changes"])
        assert.equal((await bob.call(name, RED)).code, "not_found");

      assert.deepEqual(names(await root.call("entries/list")), ["Root's"]);
      assert.equal(names(await ada.call("entries/list")), "not_found");
      const crossed = [await adas.open("websocket", "/admin_api_socket"), await roots.open("websocket", "/api_socket")];
      assert.equal(names(await crossed[0].call("entries/list")), "unauthenticated");
      assert.equal(names(await crossed[1].call("projects/list", RED)), "unauthenticated");
    });

    const ENDS = {
      "a removed member": ["cleo", "not_found", (id) => `delete from organizations_users where user_id = ${id}`],
      "a banned user": ["dan", "unauthenticated", (id) => `update users set banned = true where id = ${id}`],
      "a deleted user": ["eve", "unauthenticated", (id) => `delete from users where id = ${id}`],
      "an expired session": [
        "finn",
        "unauthenticated",
        (id) => `update users_tokens set inserted_at = inserted_at - interval '15 days' where user_id = ${id}`,
      ],
    };
    for (const [who, [name, code, statement]] of Object.entries(ENDS)) {
      it(`F-5410: the calls and streams of ${who} end, and a colleague's go on`, async () => {
        const browser = await logIn(name);
        const [follower, colleague] = [await followRed(browser), await followRed(await logIn("ada"), ["websocket"])];
        const author = await (await logIn("ada")).open("websocket");
        await assertHears({ streams: [...follower.streams, ...colleague.streams] }, author, `Before ${name} has left`);
        app.sql(statement(idOf(browser)));
        await assertEnded(follower, code);
        await assertHears(colleague, author, `After ${name} has left`);
      });
    }

    it("F-5410: after a second login for sudo mode, a logout ends every tab", async () => {
      const gus = await logIn("gus");
      const earlier = await followRed(gus, ["websocket", "longpoll"]);
      await gus.logIn();
      // phoenix.js would now connect again, with the new cookie.
      for (const { tab } of earlier.clients) await tab.closed();
      const [tabs, byHttp] = [await followRed(gus, ["websocket", "longpoll"]), await followRed(gus, ["http"])];
      assert.equal(names(await tabs.clients[0].call("projects/list", BLUE)), "not_found");
      await gus.logOut();
      for (const { tab } of tabs.clients) await tab.closed();
      await assertEnded(byHttp, "unauthenticated");
      assert.equal(names(await (await gus.open("websocket")).call("projects/list", RED)), "unauthenticated");
    });

    it("F-5411: a lasting outage of the database interrupts the streams, which start again after it", async () => {
      const ada = await logIn("ada");
      const [follower, author] = [await followRed(ada), await ada.open("websocket")];
      database.cut();
      for (const next of follower.streams) assert.equal((await next()).interrupted, true);
      await dev.waitLine(/goes on unchecked .* DBConnection.ConnectionError/, 60000, 0);
      database.isCut = false;
      await eventually(async () => Array.isArray(await author.call("projects/list", RED)), "the database", 120000);
      await assertHears(await followRed(ada), author, "After the outage");
    });
  });
});
