// The generated TypeScript client on phoenix.js, for guide.js.
"use strict";
const assert = require("node:assert/strict");
const { runInThisContext } = require("node:vm");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { clientSource, compileClient } = require("../e2e/support/till");

const { createClient } = runInThisContext(compileClient(clientSource()));

function connect(port, { cookie, target }) {
  class WithCookie extends WebSocket {
    constructor(url) {
      super(url, { perMessageDeflate: false, headers: { cookie } });
    }
  }
  const params = { _csrf_token: /_csrf_token=([^&]+)/.exec(target)[1] };
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport: WithCookie, params });
  socket.connect();
  return socket;
}

// The loop waits at an export's first row until the others have arrived. Resolves with the microseconds of this
// process's CPU that it then takes for each row.
async function costOfUnreadRow(port, session, rows) {
  const socket = connect(port, session), channel = socket.channel("api:lobby");
  const arrived = new Promise((resolve) => channel.on("api", (push) => push.has_more === false && resolve()));
  const client = createClient(channel, { event: "api" });
  channel.join();
  let [count, begun] = [0, null];
  for await (const row of client.stream("blog/export_posts", { rows })) {
    assert.equal(row.id, ++count);
    begun ??= await arrived.then(() => process.cpuUsage());
  }
  const { user, system } = process.cpuUsage(begun);
  socket.disconnect();
  assert.equal(count, rows);
  return (user + system) / rows;
}

module.exports = { costOfUnreadRow };
