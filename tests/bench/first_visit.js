// A first visit to a LiveView, for pages.js: the page, three digested assets, the mount and 20 events. Like a browser,
// it uses HTTP/2 only with TLS, and opens the WebSocket on a connection of its own.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const http2 = require("node:http2");
const path = require("node:path");
const zlib = require("node:zlib");
const { WebSocket } = require("ws");
const { joinOf } = require("./browsers");

const DIGEST = "0123456789abcdef0123456789abcdef";
const ASSETS = ["app.js", "app.css", "logo.svg"].map((name) => `/assets/${name.replace(".", `-${DIGEST}.`)}`);
const ACCEPTS = { "accept-encoding": "gzip" };
const EVENTS = 20;

// The script is Phoenix's and LiveView's, about 45 KB by gzip. The others are parts of it.
function writeAssets(root) {
  const read = (app) => fs.readFileSync(`${process.env.MIX_BUILD_PATH}/lib/${app}/priv/static/${app}.min.js`);
  const script = Buffer.concat([read("phoenix"), read("phoenix_live_view")]);
  fs.mkdirSync(path.join(root, "assets"), { recursive: true });
  for (const [i, bytes] of [script, script.subarray(0, 40000), script.subarray(0, 3000)].entries()) {
    fs.writeFileSync(path.join(root, ASSETS[i]), bytes);
    fs.writeFileSync(path.join(root, `${ASSETS[i]}.gz`), zlib.gzipSync(bytes));
  }
}

async function whole(stream, status, headers) {
  const chunks = [];
  for await (const chunk of stream) chunks.push(chunk);
  assert.equal(status, 200);
  return { headers, bytes: Buffer.concat(chunks) };
}

function byHttp1(port) {
  const agent = new http.Agent({ keepAlive: true });
  const get = async (target) => {
    const request = http.get({ host: "127.0.0.1", port, path: target, headers: ACCEPTS, agent });
    const [response] = await once(request, "response");
    return whole(response, response.statusCode, response.headers);
  };
  return { get, close: () => agent.destroy() };
}

function byHttp2(port, secureContext) {
  const session = http2.connect(`https://127.0.0.1:${port}`, { secureContext });
  const get = async (target) => {
    const stream = session.request({ ":path": target, ...ACCEPTS });
    const [headers] = await once(stream, "response");
    return whole(stream, headers[":status"], headers);
  };
  return { get, close: () => session.close() };
}

async function firstVisit(port, secureContext) {
  const connection = secureContext ? byHttp2(port, secureContext) : byHttp1(port);
  const { headers, bytes } = await connection.get("/");
  await Promise.all(ASSETS.map((target) => connection.get(`${target}?vsn=d`)));
  const { topic, join, target, cookie } = joinOf("/", { headers, body: `${zlib.gunzipSync(bytes)}` });
  const url = `${secureContext ? "wss" : "ws"}://127.0.0.1:${port}${target}`;
  const ws = new WebSocket(url, { secureContext, perMessageDeflate: false, headers: { cookie } });
  const ask = async (text) => {
    ws.send(text);
    assert.equal(JSON.parse((await once(ws, "message"))[0])[4].status, "ok");
  };
  await once(ws, "open");
  await ask(join);
  for (let n = 0; n < EVENTS; n++)
    await ask(JSON.stringify(["1", `${n + 2}`, topic, "event", { type: "form", event: "note", value: `text=${n}` }]));
  ws.close();
  await once(ws, "close");
  connection.close();
}

module.exports = { ASSETS, firstVisit, writeAssets };
