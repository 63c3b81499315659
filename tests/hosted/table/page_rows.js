// The rows of the table that ask for pages (U-017). pages.exs has the routes.
"use strict";
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const path = require("node:path");
const zlib = require("node:zlib");
const { atLast, eventually, within } = require("../../e2e/harness");
const { digest } = require("./client");

const ASSET = "console.log('an asset');\n".repeat(2000);
const LARGE_BYTES = 200e6;

// Writes the files that the routes send. The large one takes no room on the disk.
function writeFiles(dir) {
  fs.writeFileSync(path.join(dir, "asset.js"), ASSET);
  fs.writeFileSync(path.join(dir, "asset.js.gz"), zlib.gzipSync(ASSET));
  fs.writeFileSync(path.join(dir, "large"), "");
  fs.truncateSync(path.join(dir, "large"), LARGE_BYTES);
}

const inTime = (promise, what) => within(atLast(15000), promise, what);
const unique = () => crypto.randomBytes(8).toString("hex");

// Starts a request from 127.0.0.2, which is not the gateway's address. The caller ends it.
function begin(port, target, { tls, headers, ...options } = {}) {
  const all = { host: "127.0.0.1", localAddress: "127.0.0.2", port, path: target, agent: false, ...tls, ...options };
  const request = (tls ? https : http).request({ ...all, servername: "", headers: { Host: "shop.test", ...headers } });
  request.answered = inTime(once(request, "response"), target).then(([response]) => response);
  request.answered.catch(() => {});
  return request.on("error", () => {});
}

async function bodyOf(response) {
  const chunks = [];
  for await (const chunk of response) chunks.push(chunk);
  return Buffer.concat(chunks);
}

// Bandit adds Vary, the stand-in does not, and neither is the gateway's affair. The length of a packed body may differ.
async function report(response) {
  const bytes = await inTime(bodyOf(response), "the body");
  const packed = response.headers["content-encoding"] === "gzip";
  const body = packed ? zlib.gunzipSync(bytes) : bytes;
  const skipped = ["date", "vary", "connection", ...(packed || body.includes("peer_port") ? ["content-length"] : [])];
  const headers = Object.entries(response.headers).filter(([name]) => !skipped.includes(name));
  headers.forEach(([, value]) => Array.isArray(value) && value.sort());
  const text = body.length > 2000 && !body.includes("peer_port") ? digest(body) : body.toString();
  return { status: response.statusCode, headers: Object.fromEntries(headers.sort()), body: text };
}

// A body that is an array is sent in chunks.
async function ask(port, target, { body, ...options } = {}) {
  const request = begin(port, target, options);
  if (Array.isArray(body)) body.forEach((chunk) => request.write(chunk));
  request.end(Array.isArray(body) ? undefined : body);
  const response = await request.answered;
  const { localPort } = response.socket;
  const seen = await report(response);
  return { ...seen, body: seen.body.replace(`peer_port: ${localPort}\n`, "peer_port: the client's\n") };
}

// Connection is about one hop, so the application does not get the client's.
const lines = (text) => text.split("\n").filter((line) => !line.startsWith("> connection:"));
const seen = async (...args) => lines((await ask(...args)).body);
const only = (pattern, all) => all.filter((line) => pattern.test(line));

// Sends the text, and returns all that comes until the server closes.
async function raw(port, text, { halfClose } = {}) {
  const socket = net.connect({ host: "127.0.0.1", localAddress: "127.0.0.2", port, allowHalfOpen: true });
  socket[halfClose ? "end" : "write"](text);
  return (await inTime(bodyOf(socket), text).finally(() => socket.destroy())).toString();
}

const head = (line, more = "") => `${line} HTTP/1.1\r\nHost: shop.test\r\n${more}\r\n`;
const CLOSE = "Connection: close\r\n";
const statuses = (text) => [...text.matchAll(/HTTP\/1\.[01] (\d+)/g)].map((match) => Number(match[1]));
const rawSeen = async (...args) => {
  const text = await raw(...args);
  return [...statuses(text), ...only(/^(method|url):/, text.split(/\r?\n/))];
};

async function openStream(port, type = "text/event-stream") {
  const name = unique();
  const response = await begin(port, `/stream/${name}?${encodeURIComponent(type)}`).end().answered;
  const pieces = response.setEncoding("utf8")[Symbol.asyncIterator]();
  const go = (what) => ask(port, `/go/${name}/${what}`);
  const next = async (what) => (await go(what), inTime(pieces.next(), what).then((piece) => piece.value ?? "the end"));
  return { name, response, go, next };
}

const rows = {};
const row = (name, fn) => (rows[`pages: ${name}`] = (c) => fn(c.ports.pages, c));
const POST = { method: "POST" };
const UPLOAD = Buffer.alloc(3e6, "an upload ");
const secure = (c, options) => ({ tls: { ...c.tls, checkServerIdentity: () => {} }, ...options });

row("the address, peer data, URL and headers", (port) =>
  seen(port, "/seen//a%20b/?x=%2F&y", { headers: { Host: "shop.test:8080", X_Under: "1", Twice: ["a", "b"] } }),
);
row("https, its port, and the client's certificate", async (_, c) => {
  const der = new crypto.X509Certificate(c.tls.cert).raw.toString("base64");
  return (await seen(c.ports.pagesTls, "/seen", secure(c))).map((line) => line.replace(der, "the client's"));
});
row("https on port 80", async (_, c) =>
  only(/^url/, await seen(c.ports.pagesTls, "/seen", secure(c, { headers: { Host: "shop.test:80" } }))),
);
row("force_ssl redirects", (_, c) => ask(c.ports.pagesRedirect, "/cookies?a=1"));
row("force_ssl adds HSTS, and two cookies are secure", (_, c) => ask(c.ports.pagesTls, "/cookies", secure(c)));
row("two cookies without TLS", (port) => ask(port, "/cookies"));
row("a page is not compressed unasked", (port) => ask(port, "/text"));
row("a compressed page", (port) => ask(port, "/text", { headers: { "Accept-Encoding": "gzip" } }));
row("a precompressed asset", (port) => ask(port, "/asset.js", { headers: { "Accept-Encoding": "gzip" } }));
row("a range", (port) => ask(port, "/range", { headers: { Range: "bytes=8-22" } }));
row("HEAD", (port) => ask(port, "/file/asset.js", { method: "HEAD" }));
for (const status of [204, 304, 404]) row(`status ${status}`, (port) => ask(port, `/status/${status}`));
row("an exception", (port) => ask(port, "/raise"));
for (const target of ["/health", "/ready", "/live/dashboard", "/"]) row(target, (port) => ask(port, target));
row("200 MB by send_file", async (port) => {
  const response = await begin(port, "/file/large").end().answered;
  let bytes = 0;
  await inTime(once(response.on("data", (chunk) => (bytes += chunk.length)), "end"), "the file");
  return [response.headers["content-length"], bytes];
});
row("103", async (port) => {
  const request = begin(port, "/hints").end();
  const [hints] = await inTime(once(request, "information"), "the hints");
  return [hints.statusCode, hints.headers.link, await report(await request.answered)];
});
for (const type of ["text/event-stream; charset=utf-8", "application/x-ndjson"])
  row(`a stream of ${type} comes piece by piece, its head first`, async (port) => {
    const { response, next } = await openStream(port, type);
    return [response.headers["content-type"], await next("one"), await next("two"), await next("end")];
  });
row("a response that breaks off", async (port) => {
  const { next } = await openStream(port);
  return [await next("one"), await next("die").catch((e) => e.message)];
});
row("chunk/2 fails when the client has left", async (port) => {
  const { name, response, next } = await openStream(port);
  await next("on");
  response.destroy();
  return eventually(async () => (await ask(port, `/noted/${name}`)).body, "chunk/2 fails");
});
row("an upload by length", (port) => ask(port, "/upload", { ...POST, body: UPLOAD }));
row("an upload by chunks", (port) => ask(port, "/upload", { ...POST, body: ["first", UPLOAD, "last"] }));
row("an empty upload", (port) => seen(port, "/seen", POST));
row("413 before the body is read", async (port) => {
  const request = begin(port, "/too_large", { ...POST, headers: { "Content-Length": 5e6 } });
  request.write("abc");
  return report(await request.answered).finally(() => request.destroy());
});
for (const target of ["/upload", "/too_large"])
  row(`Expect: 100-continue at ${target}`, async (port) => {
    const request = begin(port, target, { ...POST, headers: { Expect: "100-continue", "Content-Length": 5 } });
    let continued = false;
    request.on("continue", () => (continued = request.end("hello") && true));
    const answer = await report(await request.answered).finally(() => request.destroy());
    return [continued, answer.status, answer.body];
  });
row("pipelining", async (port) => {
  const post = `${head("POST /upload", "Content-Length: 2\r\n")}hi`;
  const text = await raw(port, head("GET /status/204") + post + head("HEAD /text") + head("GET /none", CLOSE));
  return [statuses(text), text.match(/\d+ bytes|no such page|a line/g)];
});
row("a cookie of 9 KB", async (port) =>
  only(/^> cookie/, await seen(port, "/seen", { headers: { Cookie: `a=${"x".repeat(9000)}` } })).map((l) => l.length),
);
row("a client that has closed its sending side", (port) => rawSeen(port, head("GET /seen"), { halfClose: true }));
row("the host of an absolute target", (port) => rawSeen(port, head("GET http://other.test:81/seen?a", CLOSE)));
row("OPTIONS *", (port) => rawSeen(port, head("OPTIONS *", CLOSE)));
row("a # in the target", (port) => rawSeen(port, head("GET /seen?a#b", CLOSE)));
row("HTTP/1.0", (port) => rawSeen(port, "GET /seen HTTP/1.0\r\nHost: shop.test\r\n\r\n"));
for (const count of [50, 51])
  row(`${count} headers`, async (port) => {
    const more = Array.from({ length: count - 1 }, (_, i) => `H${i}: 1\r\n`).join("");
    return statuses(await raw(port, head("GET /status/200", more), { halfClose: true }));
  });
row("a WebSocket that the router upgrades", async (port, c) => {
  c.ports.upgrade = port;
  return (await c.open("/upgrade")).exchange("hello");
});

module.exports = { LARGE_BYTES, ask, begin, bodyOf, head, openStream, raw, rows, seen, statuses, unique, writeFiles };
