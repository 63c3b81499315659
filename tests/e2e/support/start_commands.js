// Takes the commands that start an application or a gateway out of the manual and rel/, for starts.js. It also finds
// those that it has not taken.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const yaml = require("js-yaml");
const { ROOT } = require("../harness");
const { block, blocks, read, userPages } = require("./manual");

const PAGES = ["../README.md", ...userPages()];
const STARTS = new RegExp(
  [
    String.raw`beamgate (run|--(address|application|config|service)|\S+\.yml)`,
    String.raw`bin/server|bin/\w+ (start|daemon)|mix (phx\.server|beamgate\.(dev|server)|run)|-S mix`,
  ].join("|"),
);
// Checks, the forms in cli.md, a hint for another kind of application, and tests that serve no client.
const NO_STARTS = /--check|COMMAND|NODE --|LIVEBOOK_PORT|-S mix test/;
const taken = new Set();

// Returns a page's lines of code and its inline code. A Dockerfile's CMD becomes a command line.
function codeOf(page) {
  const joined = (text) => text.replace(/\\\n\s*/g, "");
  const fenced = ["sh", "dockerfile"].flatMap((language) => blocks(page, language)).flatMap((b) => b.split("\n"));
  const others = [...joined(read(page)).matchAll(/^ {4}(\S.*)|`([^`\n]+)`/gm)].map((match) => match[1] ?? match[2]);
  return [...others, ...fenced].map((line) => line.replace(/^CMD (\[.*)/, (_, words) => JSON.parse(words).join(" ")));
}

const ALL_STARTS = [...new Set(PAGES.flatMap(codeOf))].filter((line) => STARTS.test(line) && !NO_STARTS.test(line));

function take(line) {
  taken.add(line);
  return line;
}

// Returns the page's command that begins with this text.
function shown(page, beginning) {
  const line = codeOf(page).find((code) => code.startsWith(beginning));
  assert.ok(line, `${page} does not show ${beginning}`);
  return take(line);
}

const example = (name) => read(`../rel/${take(name)}`);

// Returns the commands with `run` that the manual shows. applications.md says that each needs the file.
function runCommands() {
  const lines = ALL_STARTS.filter((line) => /beamgate run .*-- /.test(line)).map(take);
  const file = (line) => (line.includes("bin/server") ? "/app/beamgate.yml" : "rel/beamgate.yml");
  const withFile = (line) => (line.includes("--config") ? line : line.replace(" run ", `$&--config ${file(line)} `));
  return [...new Set(lines.map((line) => withFile(line.replace(/^docker run .* myapp /, ""))))];
}

const isHttps = (line) => line.includes("--https");

// The commands that start an application together with its gateway.
const OWN_GATEWAY = [
  shown("phoenix-api.md", "bin/server"),
  shown("phoenix-api.md", "mix phx.server"),
  "iex -S mix phx.server",
  shown("functions.md", "mix beamgate.dev"),
  `iex -S ${shown("services.md", "mix beamgate.dev --service")}`,
  ...runCommands().filter((line) => !isHttps(line)),
  /^# app = "(.*)"/m.exec(example("fly.toml"))[1],
  /^ *# command: \[(.*)\]/m.exec(example("compose.yml"))[1].replaceAll(",", ""),
];

// Those that serve HTTPS. `acme` is that section of the release's file.
const OWN_HTTPS = [
  ...runCommands()
    .filter(isHttps)
    .map((line) => ({ line })),
  { line: shown("https.md", "bin/server"), acme: yaml.load(block("https.md", "yaml", "acme:")).acme },
];

// Returns how the examples start an application's container. Without a command, it runs that of Phoenix's Dockerfile.
function containerCommands() {
  const fly = example("fly-separate.toml");
  const [pod] = yaml.load(example("kubernetes-app.yml")).spec.template.spec.containers;
  const { environment } = yaml.load(example("compose.yml")).services.myapp;
  return [
    `${/^BEAMGATE_DISABLE = ".*"/m.exec(fly)[0].replace(/[ "]/g, "")} ${/^app = "(\/.*)"/m.exec(fly)[1]}`,
    `${pod.env.map(({ name, value }) => `${name}=${value}`).join(" ")} /app/bin/server`,
    `BEAMGATE_DISABLE=${environment.BEAMGATE_DISABLE} /app/bin/server`,
  ];
}

// The commands that start an application without a gateway.
const NODES = [
  ...new Set([
    ...containerCommands(),
    shown("phoenix.md", "PHX_SERVER=true"),
    shown("functions.md", "RELEASE_DISTRIBUTION="),
    shown("phoenix-gen-api.md", "iex --name").replace("my_service@", "app@"),
    shown("install.md", "iex --name"),
  ]),
];

// Returns the manual's commands, and the units and examples of rel/, that nobody has taken.
function untakenStarts() {
  const isPlatform = (name) => /\.(service|socket|toml|yml)$/.test(name) && !/^(alerts|beamgate)\.yml/.test(name);
  const all = [...ALL_STARTS, ...fs.readdirSync(`${ROOT}/rel`).filter(isPlatform)];
  return all.filter((start) => ![...taken].some((line) => line.includes(start.replace(/^-- /, ""))));
}

module.exports = { NODES, OWN_GATEWAY, OWN_HTTPS, example, shown, untakenStarts };
