// Every way by which a function can be called, for tests that hold a guard against all of them. A door takes the
// gateway, the caller {user, roles, token, origin} and the call {service, type, args}. It returns its answer as text.
"use strict";
const { Conn } = require("../client");
const { ctl } = require("../harness");
const { jwt, post } = require("./http_client");
const { PollConn } = require("./poller");

const tokenOf = ({ user, roles = [], token }) => token ?? (user && jwt(user, { roles }));
const originOf = ({ origin }) => origin && { origin };
const headersOf = (caller) => ({
  authorization: tokenOf(caller) ? `Bearer ${tokenOf(caller)}` : null,
  ...originOf(caller),
});

async function bySocket(Kind, gateway, caller, { service, type, args }) {
  const query = tokenOf(caller) ? `vsn=2.0.0&token=${tokenOf(caller)}` : "vsn=2.0.0";
  const conn = await Kind.open(gateway, query, { headers: originOf(caller) }).catch((error) => error);
  if (conn instanceof Error) return conn.message;
  try {
    conn.send(["1", "1", "api:lobby", "phx_join", {}]);
    const [, , , , reply] = JSON.parse(await conn.inbox.take());
    if (reply.status !== "ok") return JSON.stringify(reply);
    conn.send(["1", "2", "api:lobby", "api", { service, request_type: type, request_id: "r", args }]);
    return await conn.inbox.take();
  } finally {
    conn.terminate();
  }
}

async function byPost(gateway, caller, { service, type, args }, headers) {
  return (await post(gateway, `/api/${service}/${type}`, args, { ...headersOf(caller), ...headers })).text;
}

async function byGet(gateway, caller, { service, type, args }) {
  const path = `/api/${service}/${type}?${new URLSearchParams(args)}`;
  return (await post(gateway, path, "", headersOf(caller), { method: "GET" })).text;
}

async function byMcp(gateway, caller, { service, type, args }) {
  const params = { name: `${service}_${type}`, arguments: args };
  return (await post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params }, headersOf(caller))).text;
}

async function byCtl(gateway, { user, roles = [] }, { service, type, args }) {
  const who = [...(user ? [`--user=${user}`] : []), ...(roles.length ? [`--roles=${roles}`] : [])];
  const { out, err } = await ctl(gateway, "call", service, type, JSON.stringify(args), ...who);
  return out + err;
}

// The gateway needs `caller`, the node that asks it.
function byRpc(gateway, { user, roles = [] }, { service, type, args }) {
  const pairs = Object.entries(args).map(([name, value]) => `"${name}" => ${JSON.stringify(value)}`);
  const request = `%PhoenixGenApi.Structs.Request{service: "${service}", request_type: "${type}", request_id: "r",
    user_id: ${user ? `"${user}"` : "nil"}, user_roles: ${JSON.stringify(roles)}, args: %{${pairs}}}`;
  return gateway.caller.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.Executor, :execute!, [${request}])`);
}

// These pass a socket's login, and its channel's rules.
const CLIENT_DOORS = {
  WebSocket: (...args) => bySocket(Conn, ...args),
  "long polling": (...args) => bySocket(PollConn, ...args),
  POST: byPost,
  GET: byGet,
  "server-sent events": (...args) => byPost(...args, { accept: "text/event-stream" }),
  MCP: byMcp,
};
const DOORS = { ...CLIENT_DOORS, ctl: byCtl, rpc: byRpc };

module.exports = { CLIENT_DOORS, DOORS };
