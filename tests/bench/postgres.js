// A PostgreSQL server in a temporary folder. It listens only on a Unix socket in that folder, for the user `shop`.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { Child } = require("../e2e/harness");

const DEBIAN = "/usr/lib/postgresql";
const NOBODY = 65534; // PostgreSQL refuses to run as root.

function programFolder() {
  const installed = fs.existsSync(DEBIAN) ? fs.readdirSync(DEBIAN).map((version) => `${DEBIAN}/${version}/bin`) : [];
  const found = [...process.env.PATH.split(":"), ...installed].find((dir) => fs.existsSync(`${dir}/initdb`));
  if (!found) throw new Error("This needs PostgreSQL: install Debian's postgresql, or put initdb on the PATH.");
  return found;
}

// Resolves with the result of use(folder), after the server has ended and its folder is removed.
async function withPostgres(use) {
  const bin = programFolder();
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-postgres-"));
  const options = { cwd: dir, ...(process.getuid() === 0 && { uid: NOBODY, gid: NOBODY }) };
  let server;
  try {
    if (options.uid) fs.chownSync(dir, NOBODY, NOBODY);
    execFileSync(`${bin}/initdb`, ["-D", "data", "-U", "shop", "-A", "trust", "--no-sync", "--no-locale"], options);
    server = new Child("postgres", `${bin}/postgres`, ["-D", "data", "-k", dir, "-h", ""], options);
    await server.waitLine(/ready to accept connections/);
    return await use(dir);
  } finally {
    await server?.kill("SIGQUIT");
    fs.rmSync(dir, { recursive: true, force: true });
  }
}

module.exports = { withPostgres };
