// `make bench ONLY=overwrites`, a part of ONLY=deploys: while the only node boots, each user saves 1 by a `none` call,
// and then 2 by a `sync` call. It awaits each answer, repeats what has failed, and sends each request to one of two
// gateways. The argument is the release's start script.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, Run, eventually, freePort, sleep } = require("../e2e/harness");
const { measure, startRelease } = require("./call_rig");

const USERS = 30;
const BOOT_MS = 8000;
const GIVE_UP_MS = 90000;
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
services: [{service: deployed, nodes: [app0@127.0.0.1], module: Deployed, function: configs}]
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
http_api: {path: /api}
`;

async function succeeds(port, route, args = {}) {
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(args) };
  init.signal = AbortSignal.timeout(GIVE_UP_MS);
  const response = await fetch(`http://127.0.0.1:${port}${route}`, init).catch(() => null);
  await response?.text();
  return response?.ok;
}

async function repeat(save) {
  for (const end = Date.now() + GIVE_UP_MS; !(await save()); await sleep(1000))
    if (Date.now() > end) throw new Error(`a write has failed for ${GIVE_UP_MS} ms`);
}

// Each of these resolves with save(type, user, value), which resolves with whether it has succeeded.
async function byGateways(run, binary) {
  const start = (name) => run.gateway(SETTINGS, { name, binary });
  const gateways = await Promise.all(["beamgate1", "beamgate2"].map(start));
  return (type, user, value) => {
    const { port } = gateways[Math.floor(Math.random() * gateways.length)];
    return succeeds(port, `/api/deployed/${type}?user_id=${user}`, { id: `${user}-${value}`, ms: 0 });
  };
}

const byPage = (port) => (_type, user, value) => succeeds(port, `/${user}-${value}/0`);

// Resolves with the number of users who end with 1. Without a binary, they POST to the node's own port.
async function overwrites(run, binary) {
  const port = await freePort();
  const start = (env) => startRelease(run, process.argv[2], "app0", { DEPLOYED_PORT: `${port}`, ...env });
  const old = start({});
  const save = binary ? await byGateways(run, binary) : byPage(port);
  await eventually(() => save("work", "first", 0), "the node serves");
  await old.kill("SIGTERM");
  await start({ DEPLOYED_BOOT_MS: `${BOOT_MS}` }).waitLine(/boots/);
  const users = Array.from({ length: USERS }, (_, i) => `u${i}`);
  await Promise.all(
    users.map(async (user) => {
      await sleep((Math.random() * BOOT_MS) / 2);
      await repeat(() => save("note", user, 1));
      await sleep(2000);
      await repeat(() => save("work", user, 2));
    }),
  );
  const ledger = () => fs.readFileSync(path.join(run.dir, "ledger"), "utf8");
  const placeOf = (user, value) => ledger().lastIndexOf(`ended ${user}-${value}\n`);
  await eventually(() => users.every((user) => placeOf(user, 1) >= 0), "all first writes have run");
  return users.filter((user) => placeOf(user, 1) > placeOf(user, 2)).length;
}

measure(async () => {
  for (const [name, binary] of Object.entries({ beamgate: BINARY, "Phoenix alone": null })) {
    const run = await Run.start();
    const count = await overwrites(run, binary).finally(() => run.stop());
    console.log(`${name}: a confirmed write is overwritten for ${count} of ${USERS} users`);
  }
});
