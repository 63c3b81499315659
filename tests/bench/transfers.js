// Busy clients that upload or download a file, by an exposed function or by a controller of tests/bench/blog.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { json, text } = require("node:stream/consumers");

async function sizeOf(response) {
  let size = 0;
  for await (const chunk of response) size += chunk.length;
  return size;
}

const INLINE_BYTES = 65536; // as in the generated client
const FORM_HEAD = '--edge\r\nContent-Disposition: form-data; name="file"; filename="file.bin"\r\n\r\n';

// Each of these makes one transfer, and resolves with the count of the bytes that have arrived.
const TRANSFERS = {
  upload: {
    async exposed({ ask, call }, bytes) {
      const file = { name: "file.bin", type: "application/octet-stream", size: bytes.length };
      if (bytes.length <= INLINE_BYTES) return call("take_file", { file: { ...file, data: bytes.toString("base64") } });
      const { details } = await call("take_file", { file });
      const receipt = await text(await ask("PUT", details.upload_url, [bytes]));
      return call("take_file", { file: { ...file, receipt } });
    },
    controller: async ({ ask }, bytes) =>
      json(await ask("POST", "/files", [FORM_HEAD, bytes, "\r\n--edge--\r\n"], "multipart/form-data; boundary=edge")),
  },
  download: {
    exposed: async ({ ask, call }, bytes) => sizeOf(await ask("GET", await call("give_file", { bytes: bytes.length }))),
    controller: async ({ ask }, bytes) => sizeOf(await ask("GET", `/files/${bytes.length}`)),
  },
};

function clientOf(agent, port, token) {
  const ask = (method, url, parts = [], type = "application/octet-stream") => new Promise((resolve, reject) => {
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    const headers = { authorization: `Bearer ${token}`, "content-type": type, "content-length": length };
    const request = http.request(new URL(url, `http://127.0.0.1:${port}`), { agent, method, headers }, resolve);
    for (const part of parts) request.write(part);
    request.on("error", reject).end();
  });
  const call = async (name, args) =>
    json(await ask("POST", `/api/messages/${name}`, [JSON.stringify(args)], "application/json"));
  return { ask, call };
}

// Has a client for each token. Returns load(count), which checks that each file arrives whole, and close().
function startTransfers(port, tokens, transfer, bytes) {
  const agent = new http.Agent({ keepAlive: true });
  const load = (count) => Promise.all(tokens.map(async (token) => {
    while (count-- > 0) assert.equal(await transfer(clientOf(agent, port, token), bytes), bytes.length);
  }));
  return { load, close: () => agent.destroy() };
}

module.exports = { TRANSFERS, startTransfers };
