// Workers of 0.9.0 do not know auth of type application, and give no session a caller during an upgrade (H-200).
// @slow needs the program of 0.9.0
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { it } = require("node:test");
const { BINARY, ROOT, Run, ctl } = require("../harness");
const { RELEASES } = require("../support/releases");
const { Tab, newSession } = require("../support/sessions");
const { install } = require("../support/workers_rig");

const { program: OLD, skip } = RELEASES.find(({ version }) => version === "0.9.0");
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
workers: 2
applications: [{nodes: [a@127.0.0.1], endpoint: App.Endpoint}]
services: [{service: sessions, nodes: [a@127.0.0.1], module: SessionService, function: get_config}]
sockets: [{path: /session, auth: [{type: none}], check_origin: false, channels: [{topic: "api:*", event: api}]}]
`;

// Returns the users as which eight tabs of one session call.
function usersAt(gateway) {
  const userOf = async (_, i) => {
    const tab = await Tab.open(gateway, i % 2 ? "websocket" : "longpoll", newSession("ann"));
    await tab.join();
    const { result, error } = await tab.call("whoami");
    tab.conn.terminate();
    return result?.user ?? error;
  };
  return Promise.all(Array.from({ length: 8 }, userOf)).then((users) => [...new Set(users)]);
}

it("only new workers name callers, beside 0.9.0's code on the node, and a rollback is refused", { skip }, async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const main = `Code.require_file("${ROOT}/tests/hosted/standin_sessions.exs"); TestNode.main()`;
  await run.beam("a", { main, ms: 180000 });
  const binary = `${run.dir}/program`;
  install(OLD, binary);
  const gateway = await run.gateway(SETTINGS, { binary });
  const neighbour = await run.gateway(SETTINGS, { binary: OLD, name: "old" });
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("type: none", "type: application"));
  assert.notEqual((await ctl(gateway, "reload")).code, 0);
  assert.deepEqual(await usersAt(gateway), ["Authentication required"]);

  install(BINARY, binary);
  const { code, err } = await ctl(gateway, "upgrade");
  assert.equal(code, 0, err);
  assert.deepEqual(await usersAt(gateway), ["ann"]);
  assert.deepEqual(await usersAt(neighbour), ["Authentication required"]);

  install(OLD, binary);
  assert.notEqual((await ctl(gateway, "upgrade")).code, 0);
  assert.deepEqual(await usersAt(gateway), ["ann"]);
});
