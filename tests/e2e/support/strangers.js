// Visitors of the application of tests/hosted/table/strangers.exs. Each has an address of its own, asks for pages whose
// controllers make mistakes, and checks that all of each answer is its own (U-031).
"use strict";
const http = require("node:http");
const http2 = require("node:http2");
const { atLast, sleep, within } = require("../harness");
const { random } = require("./attack");

const ANSWERS = ["none", "none", "listens", "listens", "large", "hints", "stream", "file", "reads", "delegates"];
const REDIRECTS = ["twice", "twice_as_stream", "twice_by_task", "raises", "exits", "works_on"];
const MISTAKES = [...ANSWERS, "timer", "reads_late", ...REDIRECTS];
const HOST = "shop.test";
// The gateway must trust this address.
const BALANCER = "127.0.0.3";

function collect(stream, status, headers, resolve, reject) {
  const chunks = [];
  stream.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
  stream.on("end", () => resolve({ status, cookies: headers["set-cookie"], body: String(Buffer.concat(chunks)) }));
}

function byHttp1(port, localAddress) {
  const agent = new http.Agent({ keepAlive: true });
  const ask = (method, path, headers, body) =>
    new Promise((resolve, reject) => {
      const options = { host: "127.0.0.1", port, localAddress, agent, method, path };
      const request = http.request({ ...options, headers: { host: HOST, ...headers } });
      request.on("response", (answer) => collect(answer, answer.statusCode, answer.headers, resolve, reject));
      request.on("error", reject).end(body);
    });
  return { ask, close: () => agent.destroy() };
}

function byHttp2(port, localAddress) {
  let session;
  const ask = (method, path, headers, body) =>
    new Promise((resolve, reject) => {
      if (!session || session.closed || session.destroyed)
        session = http2.connect(`http://127.0.0.1:${port}`, { localAddress }).on("error", () => {});
      const head = { ":method": method, ":authority": HOST, ":path": path, ...headers };
      const stream = session.request(head, { endStream: !body });
      stream.on("response", (told) => collect(stream, told[":status"], told, resolve, reject)).on("error", reject);
      if (body) stream.end(body);
    });
  return { ask, close: () => session?.destroy() };
}

// Bandit itself answers 500 to a HEAD after a 103, since it takes the 103 for the whole response.
function choose(r) {
  const mistake = r.pick(MISTAKES);
  const method = r.pick(["GET", "GET", "POST", mistake === "hints" ? "GET" : "HEAD"]);
  const body = method === "POST" ? "x".repeat(r.pick([1, 100, 5000, 40000])) : undefined;
  return { mistake, method, body, length: body && r.chance(0.8) ? { "content-length": body.length } : {} };
}

// Returns what is wrong with the answer, if anything.
async function visit(r, { way, address, headers }, who) {
  const { mistake, method, body, length } = choose(r);
  const path = `/stranger/${mistake}/${who}`;
  const wanted = {
    status: REDIRECTS.includes(mistake) ? 302 : 200,
    cookies: [`who=${who}; path=/; HttpOnly`],
    body: method === "HEAD" ? "" : `${who} ${address}`,
  };
  const got = await within(atLast(30000), way.ask(method, path, { ...headers, ...length }, body), "the answer").then(
    (answer) => ({ ...answer, body: answer.body.trimEnd() }),
    (error) => ({ error: error.message }),
  );
  return JSON.stringify(got) === JSON.stringify(wanted) ? null : { request: `${method} ${path}`, ...got };
}

// Lets so many visitors ask until over(answers) says so. A quarter each uses HTTP/1.1 and HTTP/2, and the others come
// through a balancer that mixes them on connections of either version. Resolves with { answers, wrong }.
async function visitAsStrangers(port, seed, count, over, pauseMs = 0) {
  const balancers = [byHttp1(port, BALANCER), byHttp2(port, BALANCER)];
  const result = { answers: 0, wrong: [] };
  const visitors = Array.from({ length: count }, (_, i) => {
    const address = `127.0.2.${i + 1}`;
    if (i % 4 < 2) return { way: [byHttp1, byHttp2][i % 2](port, address), address, headers: {} };
    return { way: balancers[i % 2], address, headers: { "x-forwarded-for": address } };
  });
  await Promise.all(
    visitors.map(async (visitor, i) => {
      const r = random(seed * 1000 + i);
      for (let n = 0; !over(result.answers); n++, result.answers++) {
        const wrong = await visit(r, visitor, `v${i}n${n}`);
        if (wrong) result.wrong.push(wrong);
        if (pauseMs) await sleep(r.below(pauseMs));
      }
    }),
  );
  for (const { way } of visitors) way.close();
  return result;
}

module.exports = { BALANCER, visitAsStrangers };
