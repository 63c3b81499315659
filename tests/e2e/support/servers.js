// Starts nginx, haproxy and Prometheus as any user: those of the system, or those that rel/setup.sh has unpacked.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { Child, ROOT } = require("../harness");

const UNPACKED = path.join(ROOT, "build/servers");
const FOLDERS = [...process.env.PATH.split(":"), "/usr/sbin", `${UNPACKED}/usr/sbin`, `${UNPACKED}/usr/bin`];
const TRIPLET = `${process.arch === "arm64" ? "aarch64" : "x86_64"}-linux-gnu`;

// Returns the path of the program, or undefined.
const server = (name) => FOLDERS.map((folder) => path.join(folder, name)).find((file) => fs.existsSync(file));

// Returns the reason to skip a test that needs the program, or false.
const lacking = (name) => !server(name) && `needs ${name}: make test-more`;

function startServer(run, name, args) {
  const env = { ...run.env, LD_LIBRARY_PATH: `${UNPACKED}/usr/lib/${TRIPLET}:${UNPACKED}/usr/lib` };
  return run.add(new Child(name, server(name), args, { env, cwd: run.dir }));
}

// Starts nginx with the text of a configuration. Its log and its temporary files stay out of /var.
function startNginx(run, text) {
  const file = path.join(run.dir, "nginx.conf");
  const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((use) => `${use}_temp_path ${use};`);
  fs.writeFileSync(file, text.replace("http {", `http { access_log off; ${folders.join(" ")}`));
  const settings = `daemon off; master_process off; pid ${file}.pid;`;
  return startServer(run, "nginx", ["-p", run.dir, "-e", "stderr", "-c", file, "-g", settings]);
}

function startHaproxy(run, text) {
  const file = path.join(run.dir, "haproxy.cfg");
  fs.writeFileSync(file, text);
  return startServer(run, "haproxy", ["-db", "-f", file]);
}

module.exports = { lacking, server, startHaproxy, startNginx, startServer };
