// A load balancer on loopback with a round trip of its own, for measurements of what a page does in a deploy.
"use strict";
const net = require("node:net");

// A browser needs one round trip for TCP and one for TLS 1.3 before it can send its request.
const HANDSHAKES = 2;

function delay(from, to, ms) {
  from.on("data", (data) => setTimeout(() => to.write(data), ms));
  from.on("close", () => setTimeout(() => to.end(), ms));
  from.on("error", () => {});
}

// Each new connection goes to the port that target() returns. Resolves with {port, close, connections}, of
// which the last counts all that there have been.
async function slowLink(target, roundTripMs) {
  const clients = new Set();
  const server = net.createServer({ noDelay: true, pauseOnConnect: true }, (client) => {
    clients.add(client.on("error", () => {}));
    setTimeout(() => {
      const upstream = net.connect({ host: "127.0.0.1", port: target(), noDelay: true });
      delay(client.resume(), upstream, roundTripMs / 2);
      delay(upstream, client, roundTripMs / 2);
    }, HANDSHAKES * roundTripMs);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const close = () => {
    server.close();
    for (const client of clients) client.destroy();
  };
  return { port: server.address().port, close, connections: () => clients.size };
}

module.exports = { slowLink };
