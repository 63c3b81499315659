// Clients that fail all their requests at any GOAWAY meet the end of idle connections, on a line with delay (U-020).
// @needs Java, and undici from npm
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const http2 = require("node:http2");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { Child, ROOT, freePort, httpGet, sleep } = require("../harness");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { slowLink } = require("../../hosted/slow_link");

const [CALLERS, POSTS_EACH, IDLE_MS, ROUND_TRIP_MS] = [10, 50, 500, 40];
const UNDICI = "undici@7.30.5";
const SUPPORT = path.join(__dirname, "..", "support");
let run, ca, pair, hasty, link;

async function start(name, listen) {
  const secure = await freePort();
  const config = `listen: {port: @PORT@, ${listen}}
listeners: [{port: ${secure}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]
`;
  const gateway = await startGateway(run, config, { name });
  await gateway.waitLine(/ready for pages/, 120000);
  return Object.assign(gateway, { secure });
}

before(async () => {
  run = await startRun();
  const certs = new Certs(run);
  ca = certs.authority();
  pair = certs.leaf("live", ca);
  await startNode(run, "app");
  hasty = await start("hasty", `http2_idle_ms: ${IDLE_MS}`);
  link = await slowLink(() => hasty.secure, ROUND_TRIP_MS);
});

after(() => {
  link?.close();
  return run?.stop();
});

// A request crosses the GOAWAY if its pause ends in the last round trip of the idle time. These cover twice that span.
function pausesOf(caller) {
  const first = IDLE_MS - 1.5 * ROUND_TRIP_MS;
  return Array.from({ length: POSTS_EACH }, (_, i) => first + ((caller + 7 * i) % (2 * ROUND_TRIP_MS))).join(",");
}

async function postAroundTheIdleTime(t, name, command, args) {
  const callers = Array.from({ length: CALLERS }, (_, caller) => pausesOf(caller));
  const earlier = link.connections();
  const origin = `https://127.0.0.1:${link.port}`;
  const poster = run.add(new Child(name, command, [...args, ca.crt, origin, ...callers], { env: run.env }));
  await poster.exited;
  const results = poster.lines.map((line) => /^(\d+-\d+) (.*)/.exec(line)).filter(Boolean);
  assert.equal(results.length, CALLERS * POSTS_EACH, poster.lines.slice(-20).join("\n"));
  const answered = results.filter(([, , outcome]) => outcome === "200").map(([, id]) => id);
  const ran = (await httpGet(hasty.port, `/noted/${name}`)).body.split(" ");
  const outcomes = {};
  for (const [, , text] of results) {
    const outcome = text.split(": ").at(-1);
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  }
  t.diagnostic(`${name}: ${ran.length} have run, and the client reports ${JSON.stringify(outcomes)}`);
  assert.ok(link.connections() > CALLERS + earlier, "the gateway has closed idle connections");
  assert.deepEqual(ran.sort(), answered.sort());
}

it("no POST that Java's client reports as failed has run", (t) => {
  const version = /^javac (\S+)/m.exec(spawnSync("javac", ["-version"], { encoding: "utf8" }).stdout ?? "");
  if (!version) return t.skip("needs a JDK, such as Debian's default-jdk-headless");
  t.diagnostic(`Java ${version[1]}`);
  return postAroundTheIdleTime(t, "java", "java", ["-XX:TieredStopAtLevel=1", path.join(SUPPORT, "Poster.java")]);
});

it("no POST that undici reports as failed has run", (t) => {
  const prefix = path.join(ROOT, "build", UNDICI);
  const folder = path.join(prefix, "node_modules", "undici");
  if (parseInt(process.versions.node) < 20) return t.skip(`${UNDICI} needs Node.js 20`);
  if (!fs.existsSync(folder)) spawnSync("npm", ["install", "--prefix", prefix, "--ignore-scripts", UNDICI]);
  if (!fs.existsSync(folder)) return t.skip(`npm cannot install ${UNDICI}`);
  return postAroundTheIdleTime(t, "undici", process.execPath, [path.join(SUPPORT, "undici_poster.js"), folder]);
});

it("by default, a connection outlasts a pause of more than 10 s (U-019)", async (t) => {
  const patient = await start("patient", "");
  const session = http2.connect(`https://localhost:${patient.secure}`, { ca: ca.pem, host: "127.0.0.1" });
  t.after(() => session.destroy());
  const status = () =>
    new Promise((resolve, reject) => {
      const stream = session.request({ ":path": "/node" }).on("error", reject).resume();
      stream.on("response", (head) => resolve(head[":status"]));
    });
  assert.equal(await status(), 200);
  await sleep(13000);
  assert.equal(await status(), 200);
});
