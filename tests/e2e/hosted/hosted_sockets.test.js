// An application with several sockets, as its clients see it. `make test` runs this with the stand-in. `make phoenix`
// runs it with real Phoenix, whose own endpoint must then pass the same cases.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Child, ROOT, Run, eventually, freePort, httpGet } = require("../harness");
const { Conn } = require("../client");

const REAL = Boolean(process.env.PHOENIX_APP);
const HAS_AUTH_TOKEN = !REAL || (process.env.PHOENIX || "1.8") >= "1.8";
const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: ${REAL ? "DemoWeb" : "App"}.Endpoint}]\n`;
const servers = {};
let run;

async function startPhoenix() {
  const mix = ["-S", "mix", "run", "--no-deps-check", "--no-compile", "--no-halt"];
  const args = ["--name", "app@127.0.0.1", "--erl", "-start_epmd false", ...mix];
  const port = await freePort();
  const env = { ...run.env, PORT: `${port}`, CHECK_ORIGIN: "false", LOG_LEVEL: "warning" };
  run.add(new Child("app", "elixir", args, { env, cwd: path.join(ROOT, "tests", "hosted", "phoenix_app") }));
  await eventually(() => httpGet(port, "/token"), "the endpoint listens");
  servers["own endpoint"] = { port };
}

function startStandin() {
  const file = path.join(ROOT, "tests", "hosted", "standin_sockets.exs");
  return run.beam("app", { main: `Code.require_file(${JSON.stringify(file)}); TestNode.main()` });
}

before(async () => {
  run = await Run.start();
  await (REAL ? startPhoenix() : startStandin());
  servers.gateway = await run.gateway(settings);
});
after(() => run?.stop());

async function join(conn, topic, payload = {}) {
  conn.send(["1", "1", topic, "phx_join", payload]);
  return (await conn.recvJson())[4];
}

const nested = (levels) => (levels ? { content: [nested(levels - 1)] } : {});
const PAYLOADS = {
  "252 lines": { t: "a line\n".repeat(252) },
  "5,000 lines of HTML": { t: '<option value="1" class="a">\\</option>\n'.repeat(5000) },
  "10,000 lines": { t: "a line\n".repeat(10000) },
  "a document of 100 levels": nested(100),
};

for (const name of ["gateway", ...(REAL ? ["own endpoint"] : [])])
  describe(name, () => {
    async function open(t, socket, options) {
      const conn = await Conn.open(servers[name], "user=ann&vsn=2.0.0", { path: `${socket}/websocket`, ...options });
      t.after(() => conn.terminate());
      return conn;
    }

    it("a topic that was joined through one socket stays unmatched on another", async (t) => {
      assert.equal((await join(await open(t, "/socket"), "room:private")).status, "ok");
      const visitor = await open(t, "/public");
      const unmatched = { status: "error", response: { reason: "unmatched topic" } };
      assert.deepEqual(await join(visitor, "room:private"), unmatched);
      assert.equal((await join(visitor, "lobby")).status, "ok");
    });

    it("a key that connect_info repeats has its last value, and other clients stay joined", async (t) => {
      const other = await open(t, "/socket");
      await join(other, "room:other");
      const protocols = ["phoenix", `base64url.bearer.phx.${Buffer.from("secret").toString("base64url")}`];
      for (const [options, token] of [[{}, null], ...(HAS_AUTH_TOKEN ? [[{ protocols }, "secret"]] : [])]) {
        const { response } = await join(await open(t, "/second", options), "room:info");
        assert.deepEqual(response.info, { user_agent: "fixed", tier: 2, ...(HAS_AUTH_TOKEN && { auth_token: token }) });
      }
      other.send(["1", "2", "room:other", "echo", {}]);
      assert.deepEqual(await other.recvJson(), ["1", "2", "room:other", "phx_reply", { status: "ok", response: {} }]);
    });

    it("two sockets route one topic to their own channels, whichever is first", async (t) => {
      const wanted = { "/socket": ["ann", null], "/second": [undefined, "second"] };
      for (const order of [["/socket", "/second"], ["/second", "/socket"]])
        for (const socket of [...order, ...order]) {
          const { response } = await join(await open(t, socket), `room:${order[0]}`);
          assert.deepEqual([response.user, response.role], wanted[socket]);
        }
    });

    for (const [what, payload] of Object.entries(PAYLOADS))
      it(`a join reply, a reply and a broadcast may hold ${what}`, async (t) => {
        const [sender, listener] = [await open(t, "/socket"), await open(t, "/socket")];
        const topic = `room:${what}`;
        assert.deepEqual((await join(sender, topic, payload)).response.params, payload);
        await join(listener, topic);
        sender.send(["1", "2", topic, "echo", payload]);
        assert.deepEqual((await sender.recvJson())[4], { status: "ok", response: payload });
        sender.send(["1", "3", topic, "shout", payload]);
        for (const conn of [sender, listener])
          assert.deepEqual(await conn.recvJson(), [null, null, topic, "shout", payload]);
      });

    // Only the stand-in has a reply with a struct, and a serializer of its own.
    if (!REAL)
      it("a frame that the node encodes on request may hold many lines", async (t) => {
        const payload = PAYLOADS["252 lines"];
        assert.deepEqual((await join(await open(t, "/socket"), "room:date", payload)).response.params, payload);
        const own = await Conn.open(servers[name], "vsn=3.0.0");
        t.after(() => own.terminate());
        own.send([payload, "phx_join", "room:own", "1", "1"]);
        assert.deepEqual((await own.recvJson())[0].response.params, payload);
      });
  });

it("a ready application makes the gateway ready without a service, unless that is required", async () => {
  const start = (name, required) => {
    const service = `{service: absent, nodes: [app@127.0.0.1], module: No.Such, function: get, required: ${required}}`;
    return run.gateway(`${settings}services: [${service}]\n`, { name, wait: false });
  };
  const [strict, lenient] = [await start("strict", true), await start("lenient", false)];
  await lenient.ready();
  assert.match((await lenient.get("/ready")).body, /missing: absent/);
  await strict.waitLine(/ready for clients/);
  assert.equal((await strict.get("/ready")).status, 503);
});
