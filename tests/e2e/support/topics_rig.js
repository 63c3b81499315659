// A node with PubSub and Presence, and a gateway with a channel for each way in which a topic can be heard.
"use strict";
const { Run } = require("../harness");

const HEAD = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config,
     args: [user_service]}`;
const TOPICS = `${HEAD}
pubsub: {names: [MyApp.PubSub]}
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["private:*", "seen:*"], meta: {via: gateway}}]
sockets:
  - path: /socket
    user_id_param: user_id
    channels:
      - {topic: "list:*", broadcasts: true}
      - {topic: "kept:*", broadcasts: true, history: {size: 10}}
      - {topic: "private:*"}
      - {topic: "heard:*", broadcasts: true, relay: {group: "{topic_rest}"}}
      - {topic: "seen:*", relay: {group: "{topic_rest}"}}
      - {topic: "relayed:*", relay: {group: "{topic_rest}"}}`;

async function startTopics() {
  const run = await Run.start();
  try {
    const svc = await run.beam("svc");
    await svc.run("TestPubSub.start(); TestApp.Presence.start()");
    const topics = await run.gateway(TOPICS, { name: "topics" });
    for (const name of ["MyApp", "TestApp"]) await topics.waitLine(new RegExp(`is a member of PubSub.*svc@.*${name}`));
    const broadcast = (topic, event, payload = "%{}") =>
      svc.run(`TestPubSub.broadcast("${topic}", "${event}", ${payload})`);
    return { run, svc, topics, broadcast };
  } catch (error) {
    await run.stop();
    throw error;
  }
}

module.exports = { HEAD, startTopics };
