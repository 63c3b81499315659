// The gateway and clients that both tests of LiveDashboard look at, so that one can check what the other has recorded.
"use strict";
const path = require("node:path");
const { config } = require("../e2e/harness");
const { Conn } = require("../e2e/client");

const RECORDED = path.join(__dirname, "recorded.json");
const CALLS = path.join(__dirname, "calls.exs");
const MARKUP = '<img src=x onerror="window.hacked=1">';
const SECRET = "not-for-the-dashboard";
// With this topic, the text of a channel's row has no room for the user.
const LONG_TOPIC = `api:${"long".repeat(40)}`;

// The clients send no heartbeats.
const gatewayConfig = (more = "") => config().replace("user_id_param: user_id", "$&\n    timeout_ms: 3600000") + more;

async function connect(gateway, user, ...topics) {
  const query = `user_id=${encodeURIComponent(user)}&token=${SECRET}&vsn=2.0.0`;
  const client = await Conn.open(gateway, query);
  for (const topic of topics) await client.join(topic);
  return client;
}

// Resolves with the gateway and its clients, by their users.
async function startScene(run) {
  await run.beam("svc");
  const gateway = await run.gateway(gatewayConfig(), { env: { WATCHED_SECRET: SECRET } });
  const clients = {
    alice: await connect(gateway, "alice", "api:lobby", LONG_TOPIC),
    emile: await connect(gateway, "Émile", "api:lobby"),
    markup: await connect(gateway, MARKUP, "api:<b>bold</b>"),
  };
  return { gateway, clients };
}

module.exports = { CALLS, MARKUP, RECORDED, SECRET, connect, gatewayConfig, startScene };
