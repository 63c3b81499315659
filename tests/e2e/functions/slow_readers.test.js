// A client that asks for more than it can read at once (E-013).
// @all-watchers
// @posix
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const net = require("node:net");
const { after, before, beforeEach, describe, it } = require("node:test");
const { Run, TIMED, eventually, sleep } = require("../harness");
const { connect, counts, send, settings, times, waitFor } = require("../support/jobs");

const MB = 1 << 20;
let run, svc, gateway;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("{:ok, _} = Jobs.start()");
  gateway = await run.gateway(settings());
});
beforeEach(() => svc.run("Jobs.reset()"));
after(() => run?.stop());

// Asks for the results, and reads nothing until readAll().
async function askWithoutReading(to, user, count, bytes, topic) {
  const conn = await connect(to, user, topic);
  conn.ws._socket.pause();
  for (let i = 0; i < count; i++) send(conn, "text", `${user}${i}`, { bytes });
  return conn;
}

// Resolves with the response, whose body has not been read.
const askByHttp = (to, user, bytes) =>
  new Promise((resolve) => {
    const options = { method: "POST", headers: { "content-type": "application/json" } };
    const request = http.request(`http://127.0.0.1:${to.port}/api/jobs/text?user_id=${user}`, options, resolve);
    request.on("error", () => {}); // Node.js 18 reports a reset here too, and the response is what tests judge.
    request.end(JSON.stringify({ id: user, bytes }));
  });

// Returns the pushes of so many calls, each of which is either its own result or an error.
async function readAll(conn, count, bytes) {
  const pushes = [];
  conn.ws._socket.resume();
  for (let replies = 0; replies < count; ) {
    const [, , , event, body] = await conn.recvJson();
    if (event === "phx_reply") replies++;
    else pushes.push(body);
  }
  for (const { success, result, request_id: id } of pushes)
    assert.ok(!success || (result.length === 8 + bytes && result.slice(0, 8).trim() === id), `the result of ${id}`);
  assert.equal(new Set(pushes.map((push) => push.request_id)).size, count);
  return pushes;
}

const allHaveReturned = (to) => eventually(async () => (await to.metric("calls")) === 0, "no call is open");

describe("strangers who keep reading get all their results", () => {
  for (const [count, bytes] of [[12, 2 * MB], [120, 200000]])
    it(`${count} of ${bytes} bytes each`, async () => {
      const conns = await times(3, (i) => askWithoutReading(gateway, `u${i}-`, count, bytes));
      await waitFor(svc, "waiting", 3 * count);
      await svc.run("Jobs.open()");
      await allHaveReturned(gateway);
      for (const pushes of await Promise.all(conns.map((conn) => readAll(conn, count, bytes))))
        assert.ok(pushes.every((push) => push.success));
      await Promise.all(conns.map((conn) => conn.close()));
    });

  it("on a channel with in_order, where no call is started for a client that is behind", async () => {
    await svc.run("Jobs.open()");
    const conn = await askWithoutReading(gateway, "ordered", 9, 4 * MB, "api:ordered");
    await waitFor(svc, "runs", 1);
    const other = await connect(gateway, "other");
    for (let i = 0; i < 20; i++) {
      send(other, "text", "other", { bytes: MB });
      await readAll(other, 1, MB);
    }
    assert.ok((await counts(svc)).ids < 1 + 9);
    assert.ok((await readAll(conn, 9, 4 * MB)).every((push) => push.success));
    await Promise.all([conn.close(), other.close()]);
  });
});

it("beyond its share of memory, a result is a final error, and the socket stays", async () => {
  const small = await run.gateway(settings(`requests: {max_kept_bytes: ${16 * MB}}\nworkers: 2`), { name: "small" });
  const conn = await askWithoutReading(small, "u", 20, 2 * MB);
  await waitFor(svc, "waiting", 20);
  await svc.run("Jobs.open()");
  await small.waitLine(/result cannot wait for a client that reads slowly/);
  assert.ok((await small.metric("requests_kept_bytes")) < 16 * MB);
  const failed = (await readAll(conn, 20, 2 * MB)).filter((push) => !push.success);
  assert.ok(failed.length > 0 && failed.every((push) => !push.can_retry));
  assert.deepEqual(await conn.fence(), []);
  await conn.close();
  await small.stop();
});

it("a client that does not read is closed, and its results are freed", async () => {
  const strict = await run.gateway(settings("limits: {max_unread_ms: 1000}"), { name: "strict" });
  await svc.run("Jobs.open()");
  const conn = await askWithoutReading(strict, "u", 20, 2 * MB);
  await strict.waitLine(/client reads too slowly, closing/);
  conn.terminate();
  const response = await askByHttp(strict, "web", 12 * MB);
  await eventually(async () => (await strict.metric("limit_unread_total")) === 2, "an HTTP caller is closed too");
  await assert.rejects(response.toArray(), { code: "ECONNRESET" });
  await eventually(async () => (await strict.metric("requests_kept_bytes")) === 0, "nothing is kept");
  await strict.stop();
});

it("an HTTP caller may pause in its answer for longer than a handshake may take", async () => {
  const hasty = await run.gateway(settings().replace("@PORT@", "$&, handshake_timeout_ms: 3000"), { name: "hasty" });
  await svc.run("Jobs.open()");
  const response = await askByHttp(hasty, "web", 12 * MB);
  for (let i = 0; i < 2; i++) await net.connect(hasty.port, "127.0.0.1").toArray().catch(() => {});
  assert.equal(JSON.parse(Buffer.concat(await response.toArray())).length, 8 + 12 * MB);
  await hasty.stop();
});

it("beyond the budget for unsent output, those who have read nothing for longest are closed (E-3100)", async () => {
  const limits = `limits: {max_unsent_bytes: ${30 * MB}, max_unread_ms: 600000}`;
  const small = await run.gateway(settings(`${limits}\nworkers: 1`), { name: "budget" });
  const closed = (count) => eventually(async () => (await small.metric("limit_unsent_total")) === count, "closes");
  await svc.run("Jobs.open()");
  const response = await askByHttp(small, "web", 12 * MB);
  const ended = new Promise((resolve) => response.on("error", resolve).on("end", resolve));
  const conns = [];
  for (const user of ["a", "b", "c"]) {
    const conn = await askWithoutReading(small, user, 1, 12 * MB);
    await eventually(() => conn.ws._socket.readableLength > 0, "the result begins");
    await closed(conns.push(conn) - 1);
  }
  for (const conn of conns.slice(1)) assert.ok((await readAll(conn, 1, 12 * MB))[0].success);
  response.resume();
  assert.equal((await ended)?.code, "ECONNRESET");
  conns[0].ws._socket.resume();
  await conns[0].closed;
  await Promise.all(conns.map((conn) => conn.close()));
  await small.stop();
});

const NEEDS_PACE = { skip: !TIMED && "its readers must keep their pace: TIMED=1" };

it("below twice the budget, readers at 1 to 3 Mbit/s stay, and their new calls wait (E-3100)", NEEDS_PACE, async () => {
  const limits = `limits: {max_unsent_bytes: ${56 * MB}, max_buffered_bytes: ${64 * MB}}\nworkers: 1`;
  const small = await run.gateway(settings(limits), { name: "phones" });
  const bytesOf = (i) => (i === 0 ? 15 : 8) * MB; // The kernel's buffers cannot take all of the first.
  const [conns, responses, streams] = [[], [], []];
  const reading = setInterval(() => streams.forEach((stream, i) => stream.read(12500 * (1 + (i % 3)))), 100);
  try {
    await svc.run("Jobs.open()");
    for (let i = 0; i < 6; i++) {
      conns.push(await askWithoutReading(small, `p${i}-`, 1, bytesOf(i)));
      await eventually(() => conns[i].ws._socket.readableLength > 0, "the result begins");
      streams.push(conns[i].ws._socket);
      responses.push((await askByHttp(small, `web${i}`, 8 * MB)).on("error", () => {}));
      streams.push(responses[i]);
    }
    send(conns[0], "text", "held", { bytes: bytesOf(0) });
    const newcomer = await connect(small, "newcomer");
    send(newcomer, "text", "new", { bytes: 10 });
    assert.ok((await readAll(newcomer, 1, 10))[0].success);
    await newcomer.close();
    await sleep(8000);
    assert.deepEqual([await small.metric("limit_unsent_total"), (await counts(svc)).runs], [0, 13]);
  } finally {
    clearInterval(reading);
  }
  await Promise.all(responses.map((response) => response.toArray()));
  assert.ok(responses.every((response) => response.complete));
  for (const [i, conn] of conns.entries()) {
    assert.ok((await readAll(conn, i === 0 ? 2 : 1, bytesOf(i))).every((push) => push.success));
    await conn.close();
  }
  await small.stop();
});

it("a stop waits for a client that still reads its answer (P-083)", NEEDS_PACE, async () => {
  const stopping = await run.gateway(settings(), { name: "stopping" });
  await svc.run("Jobs.open()");
  const conn = await askWithoutReading(stopping, "phone", 1, 12 * MB);
  await eventually(() => conn.ws._socket.readableLength > 0, "the result begins");
  const reading = setInterval(() => conn.ws._socket.read(50000), 100);
  const stopped = stopping.stop();
  await sleep(7000).finally(() => clearInterval(reading));
  assert.ok((await readAll(conn, 1, 12 * MB))[0].success);
  assert.equal((await conn.closed).code, 1012);
  await stopped;
});

// A proxy takes an answer in large steps, so its client seems to read nothing for seconds.
it("a stop gives a large answer the time of a slow line, and no more (P-083)", NEEDS_PACE, async () => {
  const stopping = await run.gateway(settings(), { name: "proxied" });
  await svc.run("Jobs.open()");
  const [phone, deaf] = await times(2, (i) => askWithoutReading(stopping, `phone${i}-`, 1, 2 * MB));
  const caller = await askWithoutReading(stopping, "caller", 1, 300000);
  await askByHttp(stopping, "web", 12 * MB);
  await eventually(() => phone.ws._socket.readableLength > 0 && deaf.ws._socket.readableLength > 0, "results begin");
  const stopped = stopping.stop();
  for (let second = 0; second < 10; second++) await sleep(1000).then(() => send(caller, "text", "late", { bytes: 1 }));
  send(phone, "text", "late", { bytes: 1 });
  for (const [conn, bytes] of [[caller, 300000], [phone, 2 * MB]]) {
    assert.ok((await readAll(conn, 1, bytes))[0].success);
    assert.equal((await conn.closed).code, 1012);
  }
  await stopped;
});
