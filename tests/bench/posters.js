// Busy clients that POST a fixed number of times, so that no call is cut off by the end of a window. Node's own HTTP
// client would take more CPU than the servers.
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");

// Resolves with a function that sends the request and resolves with the answer's body. It has a method close().
async function connect(port, request, status = 200) {
  const [, path] = request.split(" ");
  const socket = net.connect({ port, host: "127.0.0.1", noDelay: true });
  let answer;
  socket.on("close", () => answer?.reject(new Error(`the server of ${path} has closed the connection`)));
  socket.on("data", (data) => {
    if (answer.parts.length === 0) {
      const head = data.toString("latin1", 0, data.indexOf("\r\n\r\n") + 4);
      if (!head.startsWith(`HTTP/1.1 ${status}`)) return answer.reject(new Error(`${path}: ${data.subarray(0, 1000)}`));
      answer.missing = Number(/content-length: (\d+)/i.exec(head)[1]);
      data = data.subarray(head.length);
    }
    answer.parts.push(data);
    answer.missing -= data.length;
    if (answer.missing === 0) answer.resolve(answer.parts.length === 1 ? data : Buffer.concat(answer.parts));
  });
  await new Promise((resolve, reject) => socket.once("connect", resolve).once("error", reject));
  const post = () => new Promise((resolve, reject) => {
    answer = { parts: [], resolve, reject };
    socket.write(request);
  });
  return Object.assign(post, { close: () => socket.destroy() });
}

// Connects a client for each token, or a guest for null. Resolves with the first answer's JSON, and with load(calls),
// which checks that each answer has the same.
async function startPosters(port, path, tokens, args, status = 200) {
  const sent = JSON.stringify(args);
  const login = (token) => (token ? `Authorization: Bearer ${token}\r\n` : "");
  // An error repeats the request's id.
  const id = status === 200 ? "" : "X-Request-Id: the-id-of-all-requests\r\n";
  const requestOf = (token) => `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${login(token)}${id}` +
    `Content-Type: application/json\r\nContent-Length: ${sent.length}\r\n\r\n${sent}`;
  const posters = await Promise.all(tokens.map((token) => connect(port, requestOf(token), status)));
  let known = await posters[0]();
  const json = JSON.parse(known);
  const load = (calls) => Promise.all(posters.map(async (post) => {
    while (calls-- > 0) {
      const body = await post();
      if (!body.equals(known)) assert.deepEqual(JSON.parse(body), json);
      known = body;
    }
  }));
  return { json, load, close: () => posters.forEach((post) => post.close()) };
}

module.exports = { connect, startPosters };
