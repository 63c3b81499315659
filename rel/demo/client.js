// The demo's Phoenix client: phoenix.js if it is installed. Debian has no package of it, and its npm brings over 300
// others, so a machine without npm gets the client of the console page, which has the same interface.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const vm = require("node:vm");
const { WebSocket } = require("ws");

const ROOT = path.resolve(__dirname, "..", "..");
const PHOENIX_JS = path.join(ROOT, "node_modules/phoenix/priv/static/phoenix.min.js");
const CONSOLE_JS = path.join(ROOT, "c_src/ops/console/console_client.js");

function decode(frame, callback) {
  const [join_ref, ref, topic, event, payload] = JSON.parse(frame);
  callback({ join_ref, ref, topic, event, payload });
}

// The console's client takes a path on its page's host.
function consoleSocket() {
  const globals = { setTimeout, clearTimeout, setInterval, clearInterval, JSON, WebSocket };
  const { Socket } = vm.runInNewContext(`${fs.readFileSync(CONSOLE_JS, "utf8")}; Phoenix`, globals);
  return class extends Socket {
    constructor(url, options) {
      super(url, { params: {}, transport: WebSocket, decode, ...options });
    }

    url() {
      return `${this.path}/websocket?${new URLSearchParams({ ...this.params, vsn: "2.0.0" })}`;
    }
  };
}

const client =
  fs.existsSync(PHOENIX_JS) && !process.env.DEMO_WITHOUT_NPM
    ? { name: "phoenix.js", Socket: require("phoenix").Socket }
    : { name: "the console's client (phoenix.js needs npm)", Socket: consoleSocket() };

module.exports = { ...client, WebSocket };
