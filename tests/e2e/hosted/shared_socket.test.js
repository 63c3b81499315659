// A socket whose path the gateway shares with an application.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, Run } = require("../harness");

const FILE = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
`;
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

it("admits nobody to a socket that it shares with an application, until it can ask that one (H-057)", async () => {
  const applications = "applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint, wait_ms: 0}]\n";
  const gateway = await run.gateway(FILE + applications, { name: "sharing", wait: false });
  await gateway.waitLine(/msg="started"/);
  await assert.rejects(Conn.open(gateway, "user_id=stranger&vsn=2.0.0"), { status: 503 });
  await run.beam("app", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
  await gateway.waitLine(/ready for clients/);
  await assert.rejects(Conn.open(gateway, "user_id=stranger&reject=1&vsn=2.0.0"), { status: 403 });
  await (await Conn.open(gateway, "user_id=ann&user=ann&vsn=2.0.0")).close();
});
