// One client of tests/bench/blog that keeps several calls under way on its channel.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { WebSocket } = require("ws");

const TEXT = "A line of text.";

// Resolves with load(calls), which checks each answer, and close(). A gateway pushes the result before its reply, and
// a channel has it in the reply.
async function startPipeline(port, token, name, depth) {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/verified/websocket?vsn=2.0.0&token=${token}`, {
    perMessageDeflate: false,
  });
  let ref = 1;
  const push = (event, payload) => socket.send(JSON.stringify(["1", `${ref++}`, "api:lobby", event, payload]));
  const request = { service: "messages", request_type: name, args: { text: TEXT } };
  const call = () => push("api", { ...request, request_id: `${ref}` });
  await once(socket, "open");
  push("phx_join", {});
  await once(socket, "message");

  async function load(calls) {
    let [sent, replies, results] = [0, 0, 0];
    await new Promise((resolve, reject) => {
      socket.once("close", () => reject(new Error("the server has closed the socket")));
      socket.on("message", (frame) => {
        const [, , , event, payload] = JSON.parse(frame);
        if ((payload.result ?? payload.response) === TEXT) results++;
        if (event !== "phx_reply") return;
        if (++replies === calls) resolve();
        else if (sent++ < calls) call();
      });
      for (; sent < Math.min(depth, calls); sent++) call();
    });
    socket.removeAllListeners("message");
    assert.equal(results, calls);
  }
  return { load, close: () => socket.close() };
}

module.exports = { startPipeline };
