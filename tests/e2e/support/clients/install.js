// Installs generators and SDKs from their registries into build/clients. Each function resolves with what its test
// needs, or with nothing after it has skipped the test.
"use strict";
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { promisify } = require("node:util");
const { ROOT } = require("../../harness");

const FOLDER = path.join(ROOT, "build", "clients");
const INSTALL_MS = 600_000;

const exec = promisify(execFile);
const isInstalled = (command) => exec(command, ["--version"]).then(Boolean, () => false);

async function install(t, what, commands) {
  fs.mkdirSync(FOLDER, { recursive: true });
  try {
    for (const [command, ...args] of commands) await exec(command, args, { cwd: FOLDER, timeout: INSTALL_MS });
    return true;
  } catch (error) {
    const why = `${error.stderr || error.message}`.trim().split("\n").at(-1);
    t.skip(`needs ${what} (${why}): make test ONLY=clients`);
    return false;
  }
}

// Resolves with the folder node_modules that has the packages.
async function npm(t, name, packages) {
  const prefix = path.join(FOLDER, name);
  const command = ["npm", "install", "--no-audit", "--no-fund", "--prefix", prefix, ...packages];
  if (!(await install(t, `${packages.join(" and ")} from npm`, [command]))) return undefined;
  const modules = path.join(prefix, "node_modules");
  for (const installed of Object.keys(require(path.join(prefix, "package.json")).dependencies))
    t.diagnostic(`${installed} ${require(path.join(modules, installed, "package.json")).version}`);
  return modules;
}

// Resolves with the root of .NET 10 with its SDK and ASP.NET, which NSwag needs.
async function dotnet(t) {
  const prefix = path.join(FOLDER, "dotnet");
  const root = path.join(prefix, "lib", "dotnet");
  const command = ["micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", "dotnet=10"];
  return fs.existsSync(root) || (await install(t, ".NET from conda-forge", [command])) ? root : undefined;
}

// Resolves with a PATH that has openapi-python-client and its python. One that is on the PATH already is taken.
async function python(t) {
  if (await isInstalled("openapi-python-client")) return process.env.PATH;
  const venv = path.join(FOLDER, "python");
  const pip = [`${venv}/bin/pip`, "install", "--retries", "1", "--upgrade", "openapi-python-client"];
  const isThere = await install(t, "openapi-python-client from PyPI", [["python3", "-m", "venv", venv], pip]);
  return isThere ? `${venv}/bin:${process.env.PATH}` : undefined;
}

module.exports = { dotnet, npm, python };
