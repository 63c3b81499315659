// The program with values from the environment, and with --application in place of a file.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { after, describe, it } = require("node:test");
const { BINARY, Child, freePort, httpGet } = require("../harness");

const dir = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-config-"));
const noCookies = { HOME: dir, BEAMGATE_COOKIE: undefined, RELEASE_COOKIE: undefined };
const environment = (more) => ({ ...process.env, ...noCookies, ...more });
const check = (args, more) => spawnSync(BINARY, ["--check", ...args], { env: environment(more), encoding: "utf8" });

function write(name, text) {
  fs.writeFileSync(path.join(dir, name), text, { mode: 0o600 });
  return path.join(dir, name);
}

// Signs the user "u" as Phoenix.Token.sign/3 does. The term is {"u", now in milliseconds, 86400}.
function sign(secret) {
  const now = Buffer.alloc(6);
  now.writeUIntLE(Date.now(), 0, 6);
  const term = Buffer.from([131, 104, 3, 109, 0, 0, 0, 1, 117, 110, 6, 0, ...now, 98, 0, 1, 81, 128]);
  const text = `SFMyNTY.${term.toString("base64url")}`;
  const key = crypto.pbkdf2Sync(secret, "user socket", 1000, 32, "sha256");
  return `${text}.${crypto.createHmac("sha256", key).update(text).digest("base64url")}`;
}

const file = (channel) => `node: {name: forms@127.0.0.1, epmd: false, listen_address: 127.0.0.1}
listen: {port: 0}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: a${channel}}]}]
`;

describe("configuration", () => {
  after(() => fs.rmSync(dir, { recursive: true }));

  it("a secret from the environment is the key, and its placeholder is not (N-060)", async () => {
    const port = await freePort();
    const secret = crypto.randomBytes(32).toString("hex");
    const yaml = write("env.yml", `node:
  name: forms@127.0.0.1
  epmd: false
  listen_address: 127.0.0.1
  cookie: \${BEAMGATE_COOKIE}
listen:
  port: ${port}
sockets:
  - path: /socket
    auth:
      - type: phoenix_token
        salt: user socket
        secret: \${SECRET_KEY_BASE}
    channels: [{topic: a}]
`);
    const env = environment({ SECRET_KEY_BASE: secret, BEAMGATE_COOKIE: "cookie" });
    const gateway = new Child("beamgate", BINARY, [yaml], { env });
    try {
      await gateway.waitLine(/msg="started"/);
      const status = async (key) => {
        const { body } = await httpGet(port, `/socket/longpoll?vsn=2.0.0&token=${sign(key)}`);
        return JSON.parse(body).status;
      };
      assert.equal(await status("${SECRET_KEY_BASE}"), 403);
      assert.equal(await status(secret), 410); // Long polling announces a new session with 410.
      assert.doesNotMatch(gateway.log(), /whoever reads this file|note:/);
    } finally {
      await gateway.kill("SIGTERM");
    }
  });

  it("systemd's credential is the cookie of a file that names none", () => {
    write("cookie", "");
    const { status, stderr } = check([write("plain.yml", file(""))], { CREDENTIALS_DIRECTORY: dir });
    assert.equal(status, 78);
    assert.ok(stderr.startsWith(`${dir}/cookie: the cookie is empty`), stderr);
  });

  it("--application takes several nodes, also as atoms (N-068)", () => {
    const nodes = ["a@127.0.0.1", ":b@127.0.0.1", ':"c@127.0.0.1"'].flatMap((node) => ["--application", node]);
    const { stdout } = check([...nodes, "--endpoint", "A"], { BEAMGATE_COOKIE: "cookie" });
    assert.match(stdout, /learned from a@127.0.0.1, b@127.0.0.1, c@127.0.0.1;/);
  });

  it("--application completes a name without a host as --sname does (N-068)", () => {
    const { stdout } = check(["--application", "s", "--endpoint", "A"], { BEAMGATE_COOKIE: "cookie" });
    assert.ok(stdout.includes(`learned from s@${require("node:os").hostname().split(".")[0]};`), stdout);
  });

  it("--application prefers RELEASE_COOKIE to the file in the home folder (N-068)", () => {
    write(".erlang.cookie", "");
    const args = ["--application", "a@127.0.0.1", "--endpoint", "A"];
    assert.match(check(args).stderr, /\.erlang\.cookie: the cookie is empty/);
    const { status, stderr } = check(args, { RELEASE_COOKIE: "a'b: #c" });
    assert.deepEqual([status, stderr], [0, ""]);
  });

  it("-h and help print the usage, with examples", () => {
    for (const word of ["-h", "help"]) {
      const { status, stdout } = spawnSync(BINARY, [word], { cwd: dir, encoding: "utf8" });
      assert.equal(status, 0);
      assert.match(stdout, /^Examples:\n {2}beamgate run -- .*\n(.*\n)* {2}beamgate --application /m);
    }
  });
});
