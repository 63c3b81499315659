// One client whose process is missing fails alone, also in the first minute of a node's link (S-050).
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { Run } = require("../harness");
const { Conn } = require("../client");

const SESSIONS = `defmodule Sessions do
  def connect(%{"token" => "stale"}, _), do: GenServer.call(:no_such_session, :user)
  def connect(%{"token" => user}, _), do: {:ok, %{user_id: user}}
end`;

it("a stale session locks nobody else out, and the log has its reason", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const app = await run.beam("app");
  await app.run(SESSIONS);
  const gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /socket
    auth: [{type: remote, param: token, module: Sessions, function: connect, nodes: [${app.node}]}]
    channels: [{topic: "*"}]
`);
  await gateway.waitLine(/link up.*app@/);
  const opened = (conn) => conn.close().then(() => 101);
  const status = (token) => Conn.open(gateway, `vsn=2.0.0&token=${token}`).then(opened, (e) => e.status);
  for (let round = 0; round < 3; round++) {
    assert.equal(await status("stale"), 503);
    assert.deepEqual(await Promise.all(["ann", "bob", "cy"].map(status)), [101, 101, 101]);
  }
  await gateway.waitLine(/Sessions.connect raised or exited.*noproc/);
});
