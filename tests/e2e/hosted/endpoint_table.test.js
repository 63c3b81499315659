// One table of endpoint declarations and requests, in tests/hosted/table: the gateway must answer as the application's
// own endpoint does. `make phoenix` asks both. `make test` asks the gateway in front of the stand-in, and compares with
// what the real endpoint of Phoenix 1.8 has answered. `make phoenix RECORD=1` records those answers anew.
// @quick
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { ROOT, Run, eventually, freePort } = require("../harness");
const { Certs } = require("../certs");
const { Client } = require("../../hosted/table/client");
const pages = require("../../hosted/table/page_rows");

const rows = { ...require("../../hosted/table/rows").rows, ...pages.rows };
const TABLE = path.join(ROOT, "tests", "hosted", "table");
const RECORDED = path.join(TABLE, "recorded.json");
const REAL = Boolean(process.env.PHOENIX_APP);
const NEWEST = REAL && (process.env.PHOENIX || "1.8") === "1.8";
const RECORD = NEWEST && Boolean(process.env.RECORD);
const recorded = RECORD ? {} : JSON.parse(fs.readFileSync(RECORDED, "utf8"));
// libwebsockets shows the gateway neither pings nor empty pongs. See docs/reference/differences.md.
const DIFFERENT = Object.fromEntries(
  ["a ping", "an empty ping", "an empty pong"].map((what) => [`handle_control/2 gets ${what}`, "the next frame"]),
);
// Phoenix 1.5 and 1.6 run on Cowboy, which answers these rows in its own way. The gateway answers as Bandit does.
const COWBOY = REAL && process.env.PHOENIX < "1.7";
const AS_BANDIT = new Set([
  ...(process.env.PHOENIX === "1.6" ? ["an error handler leaves its response unsent"] : []), // 204; 1.5 has none.
  "a GET without an upgrade", // 426
  "connect_info has the address, port, URI and headers of the request", // Cowboy joins the values of a repeated header.
  'a raw socket gets "close 4000"', // 1011: these versions know no close codes.
  "a raw socket's last frames precede its close frame",
  ...Object.keys(rows).filter((name) => name.includes("(A-085)")),
  "a raw socket's init/1 crashes (A-076)", // 1011
  "a raw socket times out", // 1000
  "the timeout runs from the end of a slow handle_in/2 (A-088)",
]);
// These versions render no page for the exception, and Cowboy answers 500.
if (COWBOY) DIFFERENT["connect/3 raises an exception with a status"] = { status: 410, headers: {}, body: "" };
// A log-out closes with 1001 in the recording, and with 1000 from Phoenix 1.8.16 on.
const asRecorded = (name, seen) =>
  /log[-_]out/.test(name) ? JSON.parse(JSON.stringify(seen).replaceAll("close code=1000", "close code=1001")) : seen;
let run, tls, own, hosted;

before(async () => {
  run = await Run.start();
  const certs = new Certs(run);
  const ca = certs.authority();
  const [server, device] = ["server", "device"].map((name) => certs.leaf(name, ca));
  tls = { ca: ca.pem, cert: fs.readFileSync(device.crt), key: fs.readFileSync(device.key) };
  fs.writeFileSync(path.join(certs.dir, "refusal.txt"), "from a file\n");

  own = { main: await freePort(), ssl: await freePort(), device: await freePort(), strict: await freePort() };
  const pagePorts = async () => {
    return { pages: await freePort(), pagesRedirect: await freePort(), pagesTls: await freePort() };
  };
  Object.assign(own, await pagePorts());
  pages.writeFiles(certs.dir);
  Object.assign(run.env, { TABLE_DIR: certs.dir, PAGES_DIR: certs.dir, TABLE_PORTS: Object.values(own).join(" ") });
  if (REAL) run.env.ERL_LIBS = path.join(process.env.MIX_BUILD_PATH, "lib");
  await run.beam("app", { main: `Code.require_file("${TABLE}/start.exs"); TestNode.main()`, ms: 120000 });
  if (RECORD) return;

  const [port, front] = [await freePort(), await pagePorts()];
  const secure = `tls_certificate: ${server.crt}, tls_key: ${server.key}, tls_client_ca: ${ca.crt}`;
  const gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
listeners: [{port: ${port}, ${secure}}, {port: ${front.pages}}, {port: ${front.pagesRedirect}},
            {port: ${front.pagesTls}, ${secure}}]
applications:
  - {nodes: [app@127.0.0.1], endpoint: Table.Endpoint}
  - {nodes: [app@127.0.0.1], endpoint: Table.SslEndpoint}
  - {nodes: [app@127.0.0.1], endpoint: Table.StrictEndpoint}
  - {nodes: [app@127.0.0.1], endpoint: Table.DeviceEndpoint, port: ${port}}
  - {nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, port: ${front.pages}, pages: true}
  - {nodes: [app@127.0.0.1], endpoint: Pages.SecureEndpoint, port: ${front.pagesRedirect}, pages: true}
  - {nodes: [app@127.0.0.1], endpoint: Pages.SecureEndpoint, port: ${front.pagesTls}, pages: true}
  - {nodes: [app@127.0.0.1], endpoint: Table.DeviceEndpoint, hosts: [device.test], pages: true}
`, { wait: false });
  const count = (text) => gateway.lines.filter((line) => line.includes(text)).length;
  const ready = () => count("ready for clients") === 8 && count("ready for pages") === (COWBOY ? 3 : 4);
  await eventually(ready, "all endpoints take clients", 120000);
  hosted = { main: gateway.port, device: port, ...front };
});

after(() => {
  const lines = Object.entries(recorded).map(([name, seen]) => `${JSON.stringify(name)}: ${JSON.stringify(seen)}`);
  if (RECORD) fs.writeFileSync(RECORDED, `{\n${lines.join(",\n")}\n}\n`);
  return run?.stop();
});

async function play(row, ports) {
  const client = new Client(ports, tls);
  try {
    return await row(client);
  } finally {
    client.close();
  }
}

// These rows are about Bandit's limits and reasons, which an application on Cowboy does not get.
// It sees the gateway's address and scheme (U-003), ends a process whose client has left, and parses in its own way.
const NEEDS_BANDIT = new RegExp(
  "\\(A-087\\)|^pages: (the address|https|force_ssl adds|an empty upload|the host of|a WebSocket that|" +
    "chunk/2|a client that has closed|5. headers)",
);
const skip = (name) => COWBOY && NEEDS_BANDIT.test(name) && "it needs Bandit";

for (const [name, row] of Object.entries(rows))
  it(name, { skip: skip(name) }, async () => {
    const wanted = REAL && !(COWBOY && AS_BANDIT.has(name)) ? await play(row, own) : recorded[name];
    assert.notEqual(wanted, undefined, "the row has an answer");
    if (RECORD) return void (recorded[name] = wanted);
    assert.deepEqual(await play(row, hosted), DIFFERENT[name] ?? wanted);
    if (NEWEST) assert.deepEqual(asRecorded(name, wanted), recorded[name], "the own endpoint answers as recorded");
  });

const NO_GATEWAY = (RECORD || COWBOY) && "it needs the gateway and Bandit";

it("a client without the certificate that an endpoint demands gets no page (A-073)", { skip: NO_GATEWAY }, async () => {
  const { status, body } = await pages.ask(hosted.main, "/", { headers: { Host: "device.test" } });
  assert.deepEqual([status, body], [403, "This site needs a client certificate.\n"]);
});
