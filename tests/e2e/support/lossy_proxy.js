// A proxy on loopback that loses every third request of long polling, or its answer. WebSockets pass unharmed.
"use strict";
const http = require("node:http");
const net = require("node:net");

// Each request goes to any of the ports. `lost` counts the losses, by method and direction.
async function startLossyProxy(ports, dice) {
  const sockets = new Set();
  const lost = { GET: 0, POST: 0, "GET answer": 0, "POST answer": 0 };
  const server = http.createServer((request, response) => {
    const { method, url: path, headers } = request;
    const isOfSession = /phx%3A(ack|seq)=/.test(path); // The loss of the first request only makes a client start anew.
    const loss = isOfSession && dice.chance(1 / 3) && dice.pick([method, `${method} answer`]);
    function lose() {
      lost[loss]++;
      response.destroy();
    }
    if (loss === method) return lose();
    const onward = http.request({ host: "127.0.0.1", port: dice.pick(ports), method, path, headers }, (answer) => {
      if (loss) answer.on("end", lose).resume();
      else answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    response.on("close", () => onward.destroy());
    request.pipe(onward.on("error", () => response.destroy()));
  });
  server.on("connection", (socket) => sockets.add(socket.on("close", () => sockets.delete(socket))));
  server.on("upgrade", ({ url, headers }, near) => {
    const far = net.connect(dice.pick(ports), "127.0.0.1");
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    far.write(`GET ${url} HTTP/1.1\r\n${lines.join("")}\r\n`);
    near.on("error", () => {}).on("close", () => far.destroy());
    far.on("error", () => {}).on("close", () => near.destroy());
    near.pipe(far).pipe(near);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const cut = () => sockets.forEach((socket) => socket.destroy());
  return { port: server.address().port, lost, cut, close: () => server.close() && cut() };
}

module.exports = { startLossyProxy };
