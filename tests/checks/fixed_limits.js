// Holds the documented limits against the constants of the sources. Each row of the table of fixed limits
// needs a row here, and so does each further limit whose name has a number.
"use strict";
const fs = require("node:fs");
const path = require("node:path");

const read = (file) => fs.readFileSync(path.join(__dirname, "../..", file), "utf8");

// The value of a constant that is written as a product of numbers, which may be shifted by 20.
function constant(file, name) {
  const product = new RegExp(`\\b${name} = (?:\\(size_t\\))?(\\d[\\d *]*)(<< 20 )?[,\\n}/]`).exec(read(file));
  if (!product) throw new Error(`${file} has no constant ${name}`);
  return product[1].split("*").reduce((value, factor) => value * factor, product[2] ? 1 << 20 : 1);
}

const count = (file, name) => constant(file, name).toLocaleString("en");
const KiB = (file, name) => `${constant(file, name) / 1024} KiB`;
const MiB = (file, name) => `${constant(file, name) / 1024 / 1024} MiB`;

const [IDENTITY, JOIN] = ["include/edge/auth/authenticate.h", "c_src/edge/auth/join.c"];
const [PUSH, RECEIVER] = ["c_src/functions/services/config_push.c", "include/functions/services/config_receiver.h"];

// The numbers of each row, in their order.
const ROWS = {
  "URL":
    [count("include/codec/http/http_head.h", "HTTP_TARGET_MAX"),
      count("include/codec/term/query_term.h", "QUERY_PAIRS_MAX")],
  "a client's token":
    [KiB("include/auth/token.h", "TOKEN_MAX"), KiB("include/auth/phoenix_token.h", "PHOENIX_TOKEN_INFLATED_MAX"),
      count("include/auth/token.h", "TOKEN_DEPTH_MAX"), count(IDENTITY, "ROLES_MAX"), count(IDENTITY, "USER_ID_MAX")],
  "JWT key set": [count("include/auth/jwt.h", "JWKS_KEYS_MAX"), KiB("include/auth/jwt.h", "JWKS_BYTES_MAX")],
  "the assigns that a connect function or join function returns": [KiB(IDENTITY, "ASSIGNS_MAX")],
  "messages that a client sends to a topic before the join function has answered":
    [count(JOIN, "QUEUE_MESSAGES_MAX"), KiB(JOIN, "QUEUE_BYTES_MAX")],
  "clients that wait for a connect function, or for a function that checks their Origin":
    [count("c_src/edge/auth/client_question.c", "WAITING_MAX")],
  "joins that wait for a join function": [count(JOIN, "PENDING_MAX")],
  "cached answers of connect functions, or of functions that check an Origin":
    [count("include/edge/auth/yes_cache.h", "YES_CACHE_MAX"), KiB("include/edge/auth/yes_cache.h", "YES_ABOUT_MAX")],
  "one FunConfig": [KiB("include/functions/rules/fun_config.h", "FUN_CONFIG_TERM_MAX")],
  "pushes": [count(RECEIVER, "PUSH_FUNCTIONS_MAX"), count(PUSH, "JOBS_MAX"), MiB(PUSH, "JOBS_BYTES_MAX"),
    MiB(RECEIVER, "PUSH_KEPT_BYTES_MAX")],
  "the HTTP request that opened a WebSocket to an application":
    [KiB("c_src/hosted/hosted_client.c", "KEPT_REQUEST_MAX")],
  "`socket` declarations in an application's endpoint": [count("c_src/hosted/hosted_learn.c", "SOCKETS_MAX")],
  // The answer of the node and {:ok, result} take a level each.
  "nesting of a function's result": [`${constant("include/codec/term/term.h", "TERM_DEPTH_DEFAULT") - 2}`],
};

const FIXED = "docs/reference/operating.md";
const section = read(FIXED).split("\n## Fixed limits\n")[1].split("\n## ")[0];
const table = Object.fromEntries([...section.matchAll(/^\| (.*?) \| (.*) \|$/gm)].slice(2).map((row) => row.slice(1)));
for (const what of new Set([...Object.keys(table), ...Object.keys(ROWS)])) {
  const stated = table[what]?.match(/\d+(,\d{3})*( [KM]iB)?/g).join("; ") ?? "no row";
  const actual = ROWS[what]?.join("; ") ?? "no row in tests/checks/fixed_limits.js";
  if (stated === actual) continue;
  console.log(`${FIXED}: the fixed limit "${what}" has ${stated}, and the sources have ${actual}`);
  process.exitCode = 1;
}

const [EXCHANGE, FORWARD] = ["c_src/hosted/hosted_exchange.c", "c_src/hosted/hosted_forward.c"];
const HEAD = "include/codec/http/http_head.h";

// The names that the log and the manual give to the further limits.
const NAMES = [
  `${MiB("include/hosted/hosted.h", "HOSTED_FRAME_CEILING")} for a socket without max_frame_size`,
  `Phoenix's ${count("c_src/edge/admission.c", "LINES_BYTES")} bytes for the body of a poll`,
  `${MiB("c_src/hosted/hosted_flow.c", "HELD_MAX")} of messages that wait for a node`,
  `a share of ${MiB("c_src/edge/edge.c", "max_held_bytes")} for unfinished messages`,
  `${count("c_src/hosted/node.h", "NODE_BUSY_MAX")} connects at a time on a node`,
  `${(constant(EXCHANGE, "ANSWER_WAITS") * constant(EXCHANGE, "WAIT_US")) / 1e6} s for connect/3`,
  `${count(FORWARD, "SESSION_REQUESTS_MAX")} requests of a long-polling session`,
  `${count("c_src/net/http2.c", "RESETS_AT_ONCE")} cancelled requests of an HTTP/2 connection`,
  `${count(HEAD, "HTTP_TARGET_MAX")} bytes for a URL`,
  `${KiB(HEAD, "HTTP_LINE_MAX")} for a header`,
  `${KiB("c_src/hosted/hosted_admission.c", "UPGRADE_HEADERS_MAX")} for the headers of a 101`,
  `${KiB(FORWARD, "RESPONSE_HEADERS_MAX")} for the headers of a socket's response`,
  `${KiB("include/codec/http/http_reply.h", "HTTP_REPLY_HEAD_MAX")} for the headers of a page`,
];

const further = read("docs/reference/limits.md").split("\n## Further limits")[1].split("\n## ")[0];
const namesIn = {
  "docs/reference/limits.md": further.matchAll(/^\| ([^|]*\d[^|]*) \|/gm),
  "include/base/limit.h": read("include/base/limit.h").split("define LIMIT_OTHER_ROWS")[1]
    .matchAll(/X\(\w+, \w+, "([^"]*\d[^"]*)"/g),
};
for (const [file, matches] of Object.entries(namesIn)) {
  const names = [...matches].map((match) => match[1]);
  for (const name of new Set([...names, ...NAMES])) {
    if (names.includes(name) && NAMES.includes(name)) continue;
    console.log(`${file}: the limit "${name}" ${NAMES.includes(name) ? "is missing" : "does not fit the constants"}`);
    process.exitCode = 1;
  }
}
