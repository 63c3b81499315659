// Nodes of tests/hosted/helpdesk.exs, and a script's way to upload and download. With PHOENIX_APP, they run on Phoenix.
"use strict";
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");
const { open, post, read } = require("./http_client");

const HOST = "desk.example";

function startDesk(run, name, flags = "") {
  if (process.env.PHOENIX_APP) run.env.ERL_LIBS = path.join(process.env.MIX_BUILD_PATH, "lib");
  const main = `Code.require_file("${ROOT}/tests/hosted/helpdesk.exs"); TestNode.main()`;
  return run.beam(name, { main, flags: `-connect_all false -pa ${ROOT}/build/service ${flags}`, ms: 240000 });
}

// Calls run on `callNode`. `pages` has the node that serves each host.
function settings(callNode, pages = { [HOST]: callNode }) {
  const application = ([host, { node }]) =>
    `{nodes: [${node}], endpoint: Helpdesk.Endpoint, hosts: [${host}], pages: true}`;
  return `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [${Object.entries(pages).map(application)}]
services: [{service: helpdesk, nodes: [${callNode.node}], module: Helpdesk, function: get_config}]
sockets:
  - path: /token_socket
    auth: [{type: remote, module: Helpdesk, function: connect, nodes: [${callNode.node}], timeout_ms: 60000}]
    channels: [{topic: "api:*", event: api}]
http_api: {path: /api, socket: /token_socket, openapi: {public: true}}
limits: {connects_per_s_per_address: 10000}
`;
}

// Compiles a file of this folder on the node. Specs are read from a module's file, so each gets one.
const compile = (run, node, name) =>
  node.run(
    `for {module, beam} <- Code.compile_file("${__dirname}/${name}"), do: File.write!("${run.dir}/#{module}.beam", beam)
    Code.prepend_path("${run.dir}")`,
    240000,
  );

// Serves that module in place of Helpdesk, with the same login and without pages.
const settingsFor = (node, module) =>
  settings(node, {})
    .replace("service: helpdesk", `service: ${module.toLowerCase()}`)
    .replace("Helpdesk, function: get_config", `${module}, function: get_config`);

const SECRET = "a-secret-of-the-api-token";
const digestOf = (bytes) => crypto.createHash("md5").update(bytes).digest("hex");

// A guest's `user` is null.
function call(gateway, user, name, args, headers = {}) {
  const authorization = user && `Bearer ${encodeURIComponent(user)}.${SECRET}`;
  return post(gateway, `/api/helpdesk/${name}`, args, { authorization, ...headers });
}

// Resolves with the response as soon as its head is there. Only the URL authorises the request.
function visit(gateway, method, url, { body = "", host = HOST, headers = {} } = {}) {
  const { pathname, search } = new URL(url);
  const all = { host, authorization: null, "content-type": "application/octet-stream", ...headers };
  return open(gateway, pathname + search, body, all, { method });
}

const put = async (gateway, url, body, options) => read(await visit(gateway, "PUT", url, { body, ...options }));

// Returns the sizes of the temporary files on a node. How deep they lie depends on Plug's version.
function temporaryFiles(run, { node }) {
  const sizesIn = (folder) =>
    fs.readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const file = path.join(folder, entry.name);
      return entry.isDirectory() ? sizesIn(file) : (fs.statSync(file, { throwIfNoEntry: false })?.size ?? []);
    });
  return sizesIn(path.join(run.dir, `${node}-files`));
}

module.exports = {
  HOST, SECRET, call, compile, digestOf, put, settings, settingsFor, startDesk, temporaryFiles, visit,
};
