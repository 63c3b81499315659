// One process of idle clients for scale.js. They join a topic, send heartbeats, and count the broadcasts that they get.
"use strict";
const net = require("node:net");
const { frame } = require("../e2e/client");

const [port, first, count, atOnce] = process.argv.slice(2).map(Number);
const PER_ADDRESS = 500;
const HEARTBEAT_MS = 30000;
const JOIN = frame({ payload: '["1","1","news:1","phx_join",{}]' });
const HEARTBEAT = frame({ payload: '[null,"2","phoenix","heartbeat",{}]' });
let heard = 0;

function fail(why) {
  console.error(`scale: ${why}`);
  process.exit(1);
}

function connect(n) {
  const address = Math.floor(n / PER_ADDRESS);
  const socket = net.connect({ port, host: "127.0.0.1", localAddress: `127.1.${address >> 8}.${address & 255}` });
  socket.on("error", (error) => fail(`client ${n}: ${error.message}`));
  socket.on("close", () => fail(`client ${n} was closed`));
  socket.write(
    `GET /socket/websocket?user_id=u${n}&vsn=2.0.0 HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\n` +
      "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
  );
  const beat = (ms) => setTimeout(() => (socket.write(HEARTBEAT), beat(HEARTBEAT_MS)), ms);
  return new Promise((resolve) =>
    socket.on("data", (data) => {
      if (data.includes('"news:1","said"')) {
        if (++heard % count === 0) process.send("heard");
      } else if (data.includes("HTTP/1.1 101")) {
        socket.write(JOIN);
      } else if (data.includes('"news:1","phx_reply"') && data.includes('"ok"')) {
        resolve(beat(Math.random() * HEARTBEAT_MS));
      } else if (!data.includes('"phoenix","phx_reply"')) {
        fail(`client ${n} got ${data}`);
      }
    }),
  );
}

process.on("disconnect", () => process.exit(0));
process.once("message", async () => {
  let next = first;
  const connectSome = async () => {
    while (next < first + count) await connect(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, connectSome));
  process.send("joined");
});
process.send("started");
