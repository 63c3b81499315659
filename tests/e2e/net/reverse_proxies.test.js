// The configurations of nginx and haproxy in docs/proxies.md, run as they stand there in front of two gateways: clients come
// through with their own address, and a gateway that stops refuses nobody.
// @needs nginx
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, config, eventually, freePort, httpGet, sleep } = require("../harness");
const { Conn } = require("../client");
const { PollConn, Poller } = require("../support/poller");
const { lacking, startHaproxy, startNginx } = require("../support/servers");

const page = fs.readFileSync(path.join(ROOT, "docs/proxies.md"), "utf8");
const snippet = (language) => new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``).exec(page)[1];

const proxies = {
  nginx: { start: startNginx, silent: 0 },
  haproxy: { start: startHaproxy, silent: 7000 },
};

for (const [name, proxy] of Object.entries(proxies)) {
  describe(name, { skip: lacking(name) }, () => {
    let run, gateways, through;
    before(async () => {
      run = await Run.start();
      await run.beam("svc");
      const text = config().replace("listen:\n", "listen:\n  trusted_proxies: [127.0.0.1]\n  ready_path: /gateway/ready\n").replace("level: info", "level: debug") + `\nhttp_api: {path: /api}\ndrain: {delay_ms: ${proxy.silent}}\n`;
      gateways = [await run.gateway(text, { name: "gw1" }), await run.gateway(text, { name: "gw2" })];
      through = { port: await freePort() };
      proxy.start(run, snippet(name)
        .replace("10.0.0.5:4000", `127.0.0.1:${gateways[0].port}`)
        .replace("10.0.0.6:4000", `127.0.0.1:${gateways[1].port}`)
        .replace(/(listen|bind :)( ?)80/, `$1$2${through.port}`));
      await eventually(async () => (await httpGet(through.port, "/ready")).status === 200, `${name} serves`);
    });
    after(() => run?.stop());

    const client = async (address) =>
      (await Conn.open(through, "user_id=u1&vsn=2.0.0", { headers: { "X-Forwarded-For": address } })).join();

    it("passes clients on with the address that a trusted proxy gives", async () => {
      const conns = await Promise.all([1, 2, 3, 4].map((n) => client(`203.0.113.${n}`)));
      for (const conn of conns) assert.equal((await conn.call("echo", { msg: name })).push.result, name);
      // The proxy adds its own client, 127.0.0.1, which is trusted here: so the next address to the left counts.
      const seen = gateways.flatMap((g) => g.lines).map((l) => /client connected.* peer=(\S+)/.exec(l)?.[1]).filter(Boolean);
      assert.deepEqual([...new Set(seen)].sort(), [1, 2, 3, 4].map((n) => `203.0.113.${n}`));
      await Promise.all(conns.map((c) => c.close()));
    });

    it("takes long polling to any gateway, on connections that clients share", async () => {
      // That one has found the other does not mean yet that each takes the sessions of the other.
      for (const [home, away] of [gateways, [...gateways].reverse()]) {
        const probe = Object.assign(await new Poller(home).open(), { to: away });
        await eventually(async () => (await probe.send("")) === 200, "they know each other");
        probe.close();
      }
      const from = gateways.map((g) => g.lines.length);
      const open = (n) => PollConn.open(through, "user_id=u1&vsn=2.0.0", { headers: { "X-Forwarded-For": `203.0.113.${n}` } }).then((c) => c.join());
      const conns = await Promise.all([11, 12, 13, 14].map(open));
      const echo = (i) => ["1", `${i}`, "api:lobby", "api", { service: "user_service", request_type: "echo", request_id: `p${i}`, args: { msg: `p${i}` } }];
      for (let i = 0; i < 10; i++) {
        for (const conn of conns) conn.send(echo(i));
        for (const conn of conns) assert.deepEqual([(await conn.inbox.take()).includes(`"result":"p${i}"`), JSON.parse(await conn.inbox.take())[1]], [true, `${i}`]);
      }
      const lines = gateways.flatMap((g, i) => g.lines.slice(from[i]));
      const seen = lines.map((l) => /client polls.* peer=(\S+)/.exec(l)?.[1]).filter(Boolean);
      assert.deepEqual([...new Set(seen)].sort(), [11, 12, 13, 14].map((n) => `203.0.113.${n}`));
      for (const conn of conns) conn.terminate();
    });

    it("sends a retry to the gateway that has its Idempotency-Key", async () => {
      const call = (headers) => httpGet(through.port, "/api/user_service/echo?user_id=u1",
        { method: "POST", headers: { "content-type": "application/json", ...headers }, body: '{"msg":"m"}' });
      for (let n = 0; n < 8; n++) {
        const key = { "idempotency-key": `key-${n}` };
        const [first, second] = [await call(key), await call(key)];
        assert.deepEqual([first.status, second.headers["idempotent-replayed"]], [200, "true"]);
      }
    });

    it("sends everybody to the other gateway while one stops", async () => {
      const conns = await Promise.all([1, 2, 3, 4].map((n) => client(`203.0.113.${n}`)));
      const stopped = gateways[0].stop();
      const deadline = Date.now() + proxy.silent + 1500;
      while (Date.now() < deadline) {
        const conn = await client("203.0.113.9"); // throws when it is refused
        assert.equal((await conn.call("echo", { msg: "still" })).push.result, "still");
        await conn.close();
        await sleep(50); // one address may connect a hundred times a second
      }
      await stopped;
      for (const conn of conns) conn.terminate();
      assert.equal((await (await client("203.0.113.9")).call("echo", { msg: "after" })).push.result, "after");
    });
  });
}
