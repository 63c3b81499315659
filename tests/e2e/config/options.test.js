// The options of a file: a default, a warning, and an option that no longer exists.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { BINARY, Run, ctl } = require("../harness");

const FILE = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
`;
let run;

function check(more) {
  const file = `${run.dir}/checked.yml`;
  const text = FILE.replace("@NAME@", "a@127.0.0.1").replace("@COOKIE_FILE@", run.cookieFile).replace("@PORT@", 4000);
  fs.writeFileSync(file, `${text}${more}\n`);
  const { status, stderr } = spawnSync(BINARY, ["--check", file], { env: run.env, encoding: "utf8" });
  return [status, stderr];
}

before(async () => (run = await Run.start()));
after(() => run?.stop());

it("checks running streams by default", async () => {
  const gateway = await run.gateway(FILE);
  const rows = (await ctl(gateway, "--json", "config")).json;
  await gateway.stop();
  assert.equal(Number(rows.find(({ option }) => option === "requests.scope_check_interval_ms").value), 300000);
});

it("warns of a socket that believes its clients, also if it admits guests", async () => {
  const auth = "auth: [{type: param, param: user_id}, {type: none}]";
  const gateway = await run.gateway(FILE.replace("user_id_param: user_id", auth));
  await gateway.stop();
  assert.match(gateway.lines.join("\n"), /believes whatever user a client names/);
});

it("takes a deleted option for an unknown key, and names its line", () => {
  for (const line of ["defaults: 1.3", "security: {watch_files: true}"]) {
    const [status, said] = check(line);
    assert.equal(status, 78, line);
    assert.match(said, /checked\.yml:4: .*unknown/);
  }
});
