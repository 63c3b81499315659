// The code for nodes repeats rules of Bandit, Thousand Island, WebSock, Plug and Phoenix. This file asks them for their
// limits, defaults, callbacks and options, so it fails when a release changes or adds one. Then serve that rule, or
// name it in docs/reference/differences.md. `make phoenix` runs this.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, Run, eventually, freePort } = require("../harness");
const { OWN_PORT, libraries } = require("../support/own_port");

const read = (file) => fs.readFileSync(path.join(ROOT, file), "utf8");
const [DIFFERENCES] = /\n## A Phoenix application's[^]*?\n## /.exec(read("docs/reference/differences.md"));
let run, app;

// Starts a node and a gateway. `own` and `front` have the port of each endpoint, without and with the gateway.
async function start(name) {
  const ports = async () => ({ usual: await freePort(), tuned: await freePort() });
  const [own, front] = [await ports(), await ports()];
  const main = `Code.require_file("${ROOT}/tests/hosted/copied_rules.exs"); TestNode.main()`;
  const flags = `-env USUAL_PORT ${own.usual} -env TUNED_PORT ${own.tuned} -env ERL_LIBS ${libraries()}`;
  const node = await run.beam(name, { main, flags, ms: 120000 });
  const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@, http2: true}
listeners: [{port: ${front.usual}}, {port: ${front.tuned}}]
applications:
  - {nodes: [${node.node}], endpoint: Copied.Usual, port: ${front.usual}, pages: true}
  - {nodes: [${node.node}], endpoint: Copied.Tuned, port: ${front.tuned}, pages: true}`;
  const gateway = await run.gateway(settings, { name: `before_${name}`, wait: false });
  await gateway.waitLine(/ready for pages/, 120000);
  const isReady = () => gateway.lines.filter((line) => /ready for (clients|pages)/.test(line)).length === 4;
  await eventually(isReady, "both endpoints are served");
  return { node, own, front };
}

before(async () => {
  if (OWN_PORT.skip) return;
  run = await Run.start();
  app = await start("app");
});
after(() => run?.stop());

// --- limits

async function servesHead(port, target, lines = []) {
  const socket = net.connect(port, "127.0.0.1").on("error", () => {});
  socket.write([`GET ${target} HTTP/1.1`, "host: a", ...lines, "", ""].join("\r\n"));
  const [answer] = await once(socket, "data").catch(() => [""]);
  socket.destroy();
  return `${answer}`.startsWith("HTTP/1.1 200 ");
}

function servesByHttp2(port, headers) {
  const session = http2.connect(`http://127.0.0.1:${port}`, { maxSendHeaderBlockLength: 1e6 }).on("error", () => {});
  return new Promise((resolve) => {
    const stream = session.request({ ":path": "/", ...headers }).on("error", () => {});
    stream.on("response", (head) => resolve(head[":status"] === 200)).on("close", () => resolve(false));
  }).finally(() => session.destroy());
}

const upgradeWith = (port, options, more) =>
  Conn.open({ port }, encodeURIComponent(JSON.stringify(options)), { path: "/upgrade", ...more });

// `opening` is a connection to Copied.Echo, which gets one message in these frames.
async function takes(opening, frames, options = {}) {
  const conn = await opening;
  frames.forEach((frame, i) => conn.ws.send(frame, { fin: i === frames.length - 1, ...options }));
  const answer = await conn.recv();
  conn.terminate();
  return /^\d+$/.test(answer);
}

const echo = (port) => Conn.open({ port }, "", { path: "/echo/websocket" });
const halves = (bytes) => [Buffer.alloc(bytes >> 1), Buffer.alloc(bytes - (bytes >> 1))];
const packing = (port, options) =>
  upgradeWith(port, { compress: true, timeout: 60000, ...options }, { perMessageDeflate: true });

// Returns 4 MB that shrink to the part of them that is noise, which is so many hundredths.
function shrinkingBy(hundredfold) {
  const bytes = Buffer.alloc(4e6);
  const noise = crypto.createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16));
  noise.update(Buffer.alloc(Math.min(bytes.length, Math.ceil((100 * bytes.length) / hundredfold)))).copy(bytes);
  return bytes;
}

// `passes` tries a size, and fails at `beyond`. `slack` is the part by which the specification lets the gateway differ.
const LIMITS = {
  "a request line": { beyond: 1e5, passes: (port, n) => servesHead(port, `/${"a".repeat(n)}`) },
  "a header": { beyond: 2e5, passes: (port, n) => servesHead(port, "/", [`cookie: ${"a".repeat(n)}`]) },
  "the number of headers": { beyond: 1000, passes: (port, n) => servesHead(port, "/", Array(n).fill("a: b")) },
  // U-037. The letter has the shortest code of HPACK, and Node.js sends no field above 64 KiB.
  "a head by HTTP/2": {
    beyond: 12e4,
    slack: 0.02,
    passes: (port, n) => servesByHttp2(port, { a: "a".repeat(n >> 1), e: "a".repeat(n >> 1) }),
  },
  "a socket's frame": { beyond: 32e6, passes: (port, n) => takes(echo(port), [Buffer.alloc(n)]) },
  "a socket's message in two frames": { beyond: 32e6, passes: (port, n) => takes(echo(port), halves(n)) },
  "a message in two frames, with an upgrade's own limit": {
    beyond: 1e5,
    passes: (port, n) => takes(upgradeWith(port, { max_fragmented_message_size: 5000 }), halves(n)),
  },
  //
  "a message's compression": { beyond: 2e4, slack: 0.03, passes: (port, n) => takes(packing(port), [shrinkingBy(n)]) },
  "a message's compression, with an upgrade's own ratio": {
    beyond: 2e4,
    slack: 0.03,
    passes: (port, n) => takes(packing(port, { max_inflate_ratio: 4 }), [shrinkingBy(n)]),
  },
};

async function largest(port, { beyond, passes }) {
  let [low, high] = [1, beyond];
  assert.deepEqual([await passes(port, low), await passes(port, high)], [true, false], "the own port has a limit");
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (await passes(port, middle)) low = middle;
    else high = middle;
  }
  return low;
}

async function assertAlike(endpoint, outcome) {
  assert.deepEqual(await outcome(app.front[endpoint]), await outcome(app.own[endpoint]));
}

for (const endpoint of ["usual", "tuned"])
  describe(`the gateway has the limits of the ${endpoint} endpoint's own port`, OWN_PORT, () => {
    for (const [what, limit] of Object.entries(LIMITS))
      it(`${what}, ${endpoint}`, async () => {
        const own = await largest(app.own[endpoint], limit);
        const slack = Math.floor(own * (limit.slack ?? 0));
        assert.ok(await limit.passes(app.front[endpoint], own - slack), `only the own port takes ${own - slack}`);
        assert.ok(!(await limit.passes(app.front[endpoint], own + slack + 1)), `the own port ends at ${own}`);
      });

    for (const options of [{}, { validate_utf8: true }, { validate_utf8: false }, { validate_text_frames: false }])
      it(`a text that is no UTF-8 with ${JSON.stringify(options)}, ${endpoint}`, () =>
        assertAlike(endpoint, (port) => takes(upgradeWith(port, options), [Buffer.from([255])], { binary: false })));
  });

it("an upgrade without a timeout has the listener's read_timeout", OWN_PORT, () =>
  assertAlike("tuned", async (port) => {
    const begun = performance.now();
    const { code } = await (await upgradeWith(port, {})).closed;
    return { code, isBeforeTheDefault: performance.now() - begun < 59000 };
  }),
);

// --- defaults that would take too long to find

const ISLAND = "%ThousandIsland.ServerConfig{}";
const drainer = (key) => `Copied.Library.drainer_default(:${key})`;

for (const [library, module, pattern] of [
  [`${ISLAND}.shutdown_timeout`, "pages", /SHUTDOWN_MS, (\d+)/],
  [`${ISLAND}.shutdown_timeout`, "host_owner", /SHUTDOWN_MS, (\d+)/],
  [`${ISLAND}.read_timeout`, "pages", /read_timeout, (\d+)/],
  [`${ISLAND}.read_timeout`, "host_socket", /READ_TIMEOUT_MS, (\d+)/],
  ["Phoenix.Transports.WebSocket.default_config()[:timeout]", "host_endpoint", /\[timeout\], First, (\d+)/],
  [drainer("batch_size"), "host_endpoint", /\[batch_size\], Own, (\d+)/],
  [drainer("batch_size"), "host_drainers", /DEFAULT_BATCH, (\d+)/],
  [drainer("batch_interval"), "host_endpoint", /\[batch_interval\], Own, (\d+)/],
])
  it(`beamgate_${module} has the default of ${library}`, OWN_PORT, async () => {
    assert.equal(pattern.exec(read(`erl_src/node/beamgate_${module}.erl`))?.[1], await app.node.run(library));
  });

// --- callbacks and options

const names = async (call) => JSON.parse(await app.node.run(`Copied.Library.${call}`)).split(" ");

function assertKnown(all, served) {
  assert.ok(all.some((name) => served.includes(name)), `${all} is the right list`);
  const unknown = all.filter((name) => !served.includes(name) && !DIFFERENCES.includes(`\`${name}\``));
  assert.deepEqual(unknown, [], `neither served nor named as a difference: ${unknown}`);
}

for (const [behaviour, module] of [
  ["Plug.Conn.Adapter", "beamgate_host_conn"],
  ["ThousandIsland.Transport", "beamgate_pages_tcp"],
  ["Plug", "beamgate_pages"],
])
  it(`${module} has each callback of ${behaviour}`, OWN_PORT, async () => {
    assertKnown(await names(`callbacks(${behaviour})`), await names(`exports("${module}")`));
  });

it("a handler gets each callback of WebSock and Phoenix.Socket.Transport", OWN_PORT, async () => {
  const all = [...(await names("callbacks(WebSock)")), ...(await names("callbacks(Phoenix.Socket.Transport)"))];
  const { node, front } = await start("stopped");
  const conn = await Conn.open({ port: front.usual }, "", { path: "/witness/websocket" });
  conn.ws.pong("a control frame");
  conn.send("a question");
  assert.equal(await conn.recv(), "answer");
  node.process.kill("SIGTERM");
  await node.waitLine(/the handler gets terminate/);
  assertKnown(all, node.lines.map((line) => /the handler gets (\S+)/.exec(line)?.[1]));
});

// An option is served if the gateway applies it, gives it to the listener for pages, or leaves it to the endpoint's
// own code. One that only concerns the own port needs no serving, and stands behind a bar.
const OPTIONS = {
  "options(Bandit, :options)": `http_options http_1_options http_2_options websocket_options thousand_island_options
    | plug scheme port ip inet inet6 keyfile certfile otp_app cipher_suite display_plug startup_log`,
  "options(Bandit, :http_options)": `compress response_encodings compress_threshold incompressible_content_types
    compress_chunked deflate_options zstd_options log_exceptions_with_status_codes log_protocol_errors
    log_client_closures`,
  "options(Bandit, :http_1_options)": `max_request_line_length max_header_length max_header_count log_unknown_messages
    | enabled max_requests clear_process_dict gc_every_n_keepalive_requests`,
  "options(Bandit, :http_2_options)": `enabled max_header_block_size
    | max_requests max_reset_stream_rate sendfile_chunk_size default_local_settings`,
  "options(Bandit, :websocket_options)": `enabled max_frame_size max_fragmented_message_size validate_text_frames
    compress max_inflate_ratio`,
  "options(ThousandIsland, :options)": `genserver_options silent_terminate_on_error
    | handler_module handler_options supervisor_options port transport_module transport_options num_acceptors
    num_listen_sockets max_connections_retry_count max_connections_retry_wait handshake_timeout`,
  "options(WebSockAdapter, :connection_opt)": `compress timeout max_frame_size fullsweep_after max_heap_size
    validate_utf8 | active_n`,
  "socket_options(:websocket)": `path serializer transport_log check_origin check_csrf code_reloader connect_info
    auth_token log subprotocols error_handler timeout max_frame_size fullsweep_after compress validate_utf8 | active_n`,
  "socket_options(:longpoll)": `path serializer transport_log check_origin check_csrf code_reloader connect_info
    auth_token log window_ms pubsub_timeout_ms crypto`,
};

for (const [call, served] of Object.entries(OPTIONS))
  it(`each of ${call} is served, or named as a difference`, OWN_PORT, async () => {
    assertKnown(await names(call), served.match(/\w+/g));
  });
