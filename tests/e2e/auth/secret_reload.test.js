// A reload reads the secrets of clients' tokens again, as the manual says.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { it } = require("node:test");
const { Conn } = require("../client");
const { Run } = require("../harness");
const { phoenixToken } = require("../support/http_client");

const [OLD, NEW] = ["o", "n"].map((letter) => letter.repeat(64));
const base64 = (value) => Buffer.from(value).toString("base64url");
const signed = (text, key) => `${text}.${crypto.createHmac("sha256", key).update(text).digest("base64url")}`;

const jwt = (secret) => signed(`${base64('{"alg":"HS256"}')}.${base64('{"sub":"u","exp":4000000000}')}`, secret);

const salted = (secret) => phoenixToken(secret, "s");

for (const [method, token] of [["phoenix_token, salt: s", salted], ["jwt, algorithm: HS256", jwt]])
  it(`a changed secret_file is in force after a reload: ${method}`, async (t) => {
    const run = await Run.start();
    t.after(() => run.stop());
    const file = `${run.dir}/secret`;
    fs.writeFileSync(file, OLD, { mode: 0o600 });
    const gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, auth: [{type: ${method}, secret_file: "${file}"}], channels: [{topic: api}]}]`);
    const status = (secret) =>
      Conn.open(gateway, `vsn=2.0.0&token=${token(secret)}`).then((c) => c.close().then(() => 101), (e) => e.status);
    assert.deepEqual([await status(OLD), await status(NEW)], [101, 403]);
    fs.writeFileSync(file, NEW);
    gateway.process.kill("SIGHUP");
    assert.match(await gateway.waitLine(/configuration reloaded/), / changed=1 /);
    await gateway.waitLine(/option changed.*"sockets\[0\].auth\[0\].secret_file"/);
    assert.deepEqual([await status(OLD), await status(NEW)], [403, 101]);
    const from = gateway.lines.length;
    gateway.process.kill("SIGHUP");
    assert.match(await gateway.waitLine(/configuration reloaded/, 0, from), / changed=0 /);
  });
