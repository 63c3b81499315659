// Does to an application named shop what `mix beamgate.gen.api Blog` asks of its user.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");

// Replaces the first match in a file of the project. There must be one.
function edit(project, name, pattern, replacement) {
  const file = path.join(project, name);
  const text = fs.readFileSync(file, "utf8");
  assert.notEqual(text.replace(pattern, "\0"), text, `${name} has no ${pattern}`);
  fs.writeFileSync(file, text.replace(pattern, replacement));
}

// Each row has words of an instruction, and the text after which its code belongs.
const INSERTIONS = [
  ["in project/0", /app: :\w+,\n|apps_path: "apps",\n/],
  ["in the aliases", /defp aliases do\s+\[\n/],
  ["below @session_options", /@session_options \[[^\]]*\]\n/],
  ["at the end", /$/],
  ["below its aliases", "alias Shop.Accounts.Scope\n"],
  ["in log_out_user/1", "delete_user_session_token(user_token)\n"],
];

function follow(project, file, instruction, code) {
  if (instruction.includes("in place of the line")) {
    edit(project, file, /\{:ok, \{user, _\w*\}\} ->\n/, () => code);
  } else if (instruction.includes("|> renew_session")) {
    const [step, ...definition] = code.split("\n");
    edit(project, file, /( +\|> renew_session\(user\)[^]*?\n {2}end\n)/, `${step}\n$1${definition.join("\n")}`);
  } else if (instruction.includes("above Plug.Parsers")) {
    edit(project, file, "  plug Plug.Parsers", (found) => code + found);
  } else if (instruction.includes("metrics/0")) {
    const [logger, metric] = code.split("\n");
    edit(project, file, "def init(_arg) do\n", (found) => `${found}${logger}\n`);
    edit(project, file, /def metrics do\s+\[\n/, (found) => `${found}${metric}\n`);
  } else {
    edit(project, file, INSERTIONS.find(([words]) => instruction.includes(words))[1], (found) => found + code);
  }
}

function followSteps(project, printed) {
  for (const [, file, instruction, code] of printed.matchAll(/^Add to (\S+), (.*)\n\n((?:\n? {4}.*\n)+)/gm))
    follow(project, file, instruction, code);
  withoutRuntime(project);
}

// A copy of the runtime from conda-forge would not find its OpenSSL.
const withoutRuntime = (project) => edit(project, "mix.exs", "steps:", "include_erts: false, steps:");

module.exports = { edit, followSteps, withoutRuntime };
