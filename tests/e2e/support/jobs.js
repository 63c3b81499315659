// What the tests share that use the service of tests/support/elixir/jobs.ex.
"use strict";
const assert = require("node:assert/strict");
const { eventually } = require("../harness");
const { Conn } = require("../client");
const { post } = require("./http_client");

const settings = (more = "", node = "") => `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1${node}}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /socket
    user_id_param: user_id
    channels: [{topic: "api:ordered", event: api, in_order: true}, {topic: "api:*", event: api, in_order: false}]
services: [{service: jobs, nodes: [svc@127.0.0.1], module: Jobs, function: get_config}]
http_api: {path: /api}
mcp: {path: /mcp, socket: /socket, functions: ["jobs/*"]}
${more}
`;

const times = (count, fn) => Promise.all(Array.from({ length: count }, (_, i) => fn(i)));
const connect = async (gateway, user, topic = "api:lobby", options = {}) =>
  Object.assign(await (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`, options)).join(topic), { topic });

function send(conn, type, id, args = {}) {
  const payload = { service: "jobs", request_type: type, request_id: id, args: { id, ...args } };
  conn.send(["1", id, conn.topic, "api", payload]);
}

// Sends a call for each id, and resolves when all are acknowledged.
async function acknowledged(conn, type, ids) {
  for (const id of ids) send(conn, type, id);
  for (let replies = 0; replies < ids.length; ) {
    const [, , , event, body] = await conn.recvJson();
    assert.ok(event === "phx_reply" ? body.status === "ok" : body.success, JSON.stringify(body));
    if (event === "phx_reply") replies++;
  }
}

const byHttp = (gateway, user, type, id, headers = {}) =>
  post(gateway, `/api/jobs/${type}?user_id=${user}`, { id }, { authorization: null, ...headers });

async function counts(node) {
  const [runs, ids, waiting, most] = (await node.run("Jobs.counts()")).match(/\d+/g).map(Number);
  return { runs, ids, waiting, most };
}

const waitFor = (node, name, count) =>
  eventually(async () => (await counts(node))[name] >= count, `${count} ${name} on the node`);

module.exports = { acknowledged, byHttp, connect, counts, send, settings, times, waitFor };
