// Holds the table of fixed limits in docs/limits.md against the constants of the sources. Each row of the table needs a
// row here.
"use strict";
const fs = require("node:fs");
const path = require("node:path");

const read = (file) => fs.readFileSync(path.join(__dirname, "..", file), "utf8");

// The value of a constant that is written as a product of numbers.
function constant(file, name) {
  const product = new RegExp(`\\b${name} = (\\d[\\d *]*)[,\\n}/]`).exec(read(file));
  if (!product) throw new Error(`${file} has no constant ${name}`);
  return product[1].split("*").reduce((value, factor) => value * factor, 1);
}

const count = (file, name) => constant(file, name).toLocaleString("en");
const KiB = (file, name) => `${constant(file, name) / 1024} KiB`;
const MiB = (file, name) => `${constant(file, name) / 1024 / 1024} MiB`;

const [IDENTITY, JOIN] = ["include/edge/authenticate.h", "c_src/edge/join.c"];
const [PUSH, RECEIVER] = ["c_src/functions/services/config_push.c", "include/functions/services/config_receiver.h"];

// The numbers of each row, in their order.
const ROWS = {
  "URL":
    [count("include/codec/http_head.h", "HTTP_TARGET_MAX"), count("include/codec/query_term.h", "QUERY_PAIRS_MAX")],
  "a client's token":
    [KiB("include/auth/token.h", "TOKEN_MAX"), count(IDENTITY, "ROLES_MAX"), count(IDENTITY, "USER_ID_MAX")],
  "JWT key set": [count("include/auth/jwt.h", "JWKS_KEYS_MAX"), KiB("include/auth/jwt.h", "JWKS_BYTES_MAX")],
  "the assigns that a connect function or join function returns": [KiB(IDENTITY, "ASSIGNS_MAX")],
  "messages that a client sends to a topic before the join function has answered":
    [count(JOIN, "QUEUE_MESSAGES_MAX"), KiB(JOIN, "QUEUE_BYTES_MAX")],
  "clients that wait for a connect function, or for a function that checks their Origin":
    [count("c_src/edge/client_question.c", "WAITING_MAX")],
  "joins that wait for a join function": [count(JOIN, "PENDING_MAX")],
  "cached answers of connect functions, or of functions that check an Origin":
    [count("include/edge/yes_cache.h", "YES_CACHE_MAX"), KiB("include/edge/yes_cache.h", "YES_ABOUT_MAX")],
  "one FunConfig": [KiB("include/functions/rules/fun_config.h", "FUN_CONFIG_TERM_MAX")],
  "pushes": [count(RECEIVER, "PUSH_FUNCTIONS_MAX"), count(PUSH, "JOBS_MAX"), MiB(PUSH, "JOBS_BYTES_MAX"),
    MiB(RECEIVER, "PUSH_KEPT_BYTES_MAX")],
  "the HTTP request that opened a WebSocket to an application":
    [KiB("c_src/hosted/hosted_client.c", "KEPT_REQUEST_MAX")],
  "`socket` declarations in an application's endpoint": [count("c_src/hosted/hosted_learn.c", "SOCKETS_MAX")],
  // The answer of the node and {:ok, result} take a level each.
  "nesting of a function's result": [`${constant("include/codec/term.h", "TERM_DEPTH_DEFAULT") - 2}`],
};

const section = read("docs/limits.md").split("\n## Fixed limits\n")[1].split("\n## ")[0];
const table = Object.fromEntries([...section.matchAll(/^\| (.*?) \| (.*) \|$/gm)].slice(2).map((row) => row.slice(1)));
for (const what of new Set([...Object.keys(table), ...Object.keys(ROWS)])) {
  const stated = table[what]?.match(/\d+(,\d{3})*( [KM]iB)?/g).join("; ") ?? "no row";
  const actual = ROWS[what]?.join("; ") ?? "no row in tests/fixed_limits.js";
  if (stated === actual) continue;
  console.log(`docs/limits.md: the fixed limit "${what}" has ${stated}, and the sources have ${actual}`);
  process.exitCode = 1;
}
