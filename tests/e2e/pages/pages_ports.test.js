// Pages between two network namespaces with Linux's default settings, where a port in TIME_WAIT is lost for a minute
// (U-036). PORTS_SECONDS sets the duration; `make page-ports` runs for two minutes.
// @needs network namespaces
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { it } = require("node:test");
const { ROOT, patience } = require("../harness");
const { Platform, enterNamespaces } = require("../support/platform");
const { begin, bodyOf, writeFiles } = require("../../hosted/table/page_rows");

const skip = enterNamespaces();
const SECONDS = Number(process.env.PORTS_SECONDS || 5);
const TIME_WAIT = "06";

// Counts the connections from or to that port that are in TIME_WAIT, in the namespace of the process.
function countTimeWaits(child, port) {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const rows = fs.readFileSync(`/proc/${child.process.pid}/net/tcp`, "utf8").split("\n");
  return rows
    .map((row) => row.trim().split(/\s+/))
    .filter(([, near, far, state]) => state === TIME_WAIT && [near, far].some((end) => end.endsWith(suffix))).length;
}

async function whole(port, target, agent) {
  const response = await begin(port, target, { agent }).end().answered;
  await bodyOf(response);
  return response.statusCode;
}

async function cancelDownload(port) {
  const response = await begin(port, "/file/large").end().answered;
  response.on("error", () => {}).socket.resetAndDestroy();
  return response.statusCode;
}

async function cancelUpload(port) {
  const request = begin(port, "/upload", { method: "POST", headers: { Expect: "100-continue", "Content-Length": 9 } });
  await Promise.race([once(request, "continue"), request.answered]);
  request.socket.resetAndDestroy();
  return request.res?.statusCode ?? 200;
}

const KINDS = {
  pages: (port, agent) => whole(port, "/text", agent),
  streams: (port, agent) => whole(port, "/process?chunks", agent),
  "cancelled downloads": cancelDownload,
  "cancelled uploads": cancelUpload,
};
const CLIENTS = [...Object.keys(KINDS), "pages", ...Array(11).fill("streams")];

const options = { skip, timeout: patience(SECONDS * 1000 + 180000) };
it("pages, short streams and cancelled transfers at full speed leave no port in TIME_WAIT", options, async (t) => {
  const platform = await Platform.start();
  t.after(() => platform.stop());
  const { run } = platform;
  writeFiles(run.dir);
  const env = { PAGES_DIR: run.dir, PAGES_OWN_PORT: "4000" };
  if (process.env.PHOENIX_APP) env.ERL_LIBS = `${process.env.MIX_BUILD_PATH}/lib`;
  const node = await platform.node("kubernetes", {
    main: `Code.require_file("${ROOT}/tests/hosted/table/pages_node.exs"); TestNode.main()`,
    env: { ...env, PAGES_COWBOY_PORT: "4001" },
  });
  await node.run("Logger.configure(level: :critical)");
  const config = `node: {name: beamgate@10.77.0.1, cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
limits: {connects_per_s_per_address: 100000}
applications: [{nodes: [${node.node}], endpoint: Pages.Endpoint, pages: true}]
`;
  const gateway = await run.gateway(config, { wait: false });
  const pagesPort = Number(/port=(\d+)/.exec(await gateway.waitLine(/ready for pages/, 120000))[1]);

  const agent = new http.Agent({ keepAlive: true });
  const [counts, failures, end] = [{}, [], Date.now() + SECONDS * 1000];
  const client = async (kind) => {
    for (let n = 0; (Date.now() < end || n < 20) && failures.length < 10; n++) {
      const status = await KINDS[kind](gateway.port, agent).catch(String);
      if (status !== 200) failures.push(`${kind}: ${status}`);
      counts[kind] = (counts[kind] ?? 0) + 1;
    }
  };
  await Promise.all(CLIENTS.map(client));
  agent.destroy();
  t.diagnostic(`in ${SECONDS} s: ${JSON.stringify(counts)}`);
  assert.deepEqual(failures, []);
  assert.deepEqual([countTimeWaits(gateway, pagesPort), countTimeWaits(node, pagesPort)], [0, 0]);
});
