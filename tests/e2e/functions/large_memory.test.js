// Large messages use the heap's pages again, which is cheaper than new ones. Those pages must still return (W-014).
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run, SANITIZED, config, eventually } = require("../harness");
const { post } = require("../support/http_client");

const CLIENTS = 16;
// glibc itself returns the end of the heap once 32 MiB of it are free, so the slow clients hold less.
const SLOW_CLIENTS = 4;
const BYTES = 3000000;
const OPEN_SOCKET = `\
  - {path: /open, auth: [{type: none}], channels: [{topic: "api:*", require_verified_user_id: false}]}`;
const SETTINGS = `${config().replace("\nservices:", `\n${OPEN_SOCKET}$&`)}\nhttp_api: {path: /api, socket: /open}\n`;
const skip = LINUX_ONLY || (SANITIZED && "a sanitizer's allocator keeps freed memory: run it without SANITIZE");
let run, gateway, atRest;

const ask = (n) => post(gateway, "/api/user_service/text", { n }, { authorization: null });

before(async () => {
  run = await Run.start();
  const service = await run.beam("svc");
  await service.run(`defmodule Large, do: def(text(n), do: String.duplicate("x", n))
    TestService.Supporter.extra([TestService.Supporter.fun("text", :text, [{"n", :num}], mfa: {Large, :text, []})])
    TestService.Supporter.set_version("large")`);
  gateway = await run.gateway(SETTINGS);
  await eventually(async () => (await ask(1)).status === 200, "the function is served");
  atRest = gateway.rss();
});
after(() => run?.stop());

const grownKb = () => gateway.rss() - atRest;

it("the memory of a burst of large results returns to the system (W-014)", { skip }, async () => {
  const answers = await Promise.all(Array.from({ length: CLIENTS }, () => ask(BYTES)));
  for (const { status } of answers) assert.equal(status, 200);
  await eventually(() => grownKb() < 4000, "the memory has returned");
});

it("so does the memory that slow clients have held through the first pass (W-014)", { skip }, async () => {
  const body = JSON.stringify({ n: BYTES });
  const request = "POST /api/user_service/text HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n" +
    `Content-Length: ${body.length}\r\n\r\n${body}`;
  const sockets = Array.from({ length: SLOW_CLIENTS }, () => net.connect(gateway.port, "127.0.0.1").pause());
  for (const socket of sockets) socket.write(request.repeat(3));
  await eventually(() => grownKb() > 8000, "the results wait for their clients");
  const since = Date.now();
  await eventually(() => Date.now() - since > 6000, "the first pass is over");
  assert.ok(grownKb() > 6000, `only ${grownKb()} KB are still held`);
  for (const socket of sockets) socket.destroy();
  await eventually(() => grownKb() < 4000, "the memory has returned");
});
