// A worker that replaces another has the files (W-055), keys, functions and applications (W-056) of the others.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const tls = require("node:tls");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { ROOT, Run, eventually, freePort, httpGet } = require("../harness");
const { jwt, jwtSocket, login, startIssuer, startWorkers } = require("../support/workers_rig");

const [FIRST, SECOND] = ["a", "b"].map((letter) => letter.repeat(32));
const OTHER = "  - {service: other, nodes: [svc@127.0.0.1], module: Other, function: get}\n";
let run, svc;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("defmodule Other do def get, do: {:ok, []} end");
});
after(() => run?.stop());

function write(name, text) {
  fs.writeFileSync(path.join(run.dir, name), text, { mode: 0o600 });
  return path.join(run.dir, name);
}

const withSockets = (text, ...rows) => text.replace("sockets:\n", `$&${rows.join("")}`);
const secretSocket = (file) => jwtSocket("secret", `algorithm: HS256, secret_file: "${file}"`);

async function echoes(gateway) {
  const conn = await (await Conn.open(gateway)).join();
  const { push } = await conn.call("echo", { msg: "x" });
  await conn.close();
  return push.success;
}

describe("the files of a successor", () => {
  const pairs = [0, 1].map(() => crypto.generateKeyPairSync("ec", { namedCurve: "P-256" }));
  const pem = (pair) => pair.publicKey.export({ type: "spki", format: "pem" });
  let gateway, tlsPort, ca, leaves, contents;

  const putCertificate = (leaf) => write("tls.crt", fs.readFileSync(leaf.crt));
  const putKey = (leaf) => write("tls.key", fs.readFileSync(leaf.key));

  async function certificateName() {
    const socket = tls.connect({ host: "127.0.0.1", port: tlsPort, ca: ca.pem });
    await once(socket, "secureConnect");
    const name = socket.getPeerCertificate().subject.CN;
    socket.destroy();
    return name;
  }

  before(async () => {
    const certs = new Certs(run);
    ca = certs.authority();
    leaves = ["first", "second"].map((name) => certs.leaf(name, ca));
    tlsPort = await freePort();
    contents = { secret: FIRST, cookie: run.cookie, admin: FIRST, "key.pem": pem(pairs[0]), "ca.crt": ca.pem };
    const files = Object.fromEntries(Object.entries(contents).map(([name, text]) => [name, write(name, text)]));
    const pair = `tls_certificate: ${putCertificate(leaves[0])}, tls_key: ${putKey(leaves[0])}`;
    const sockets = [
      secretSocket(files.secret),
      jwtSocket("file", `algorithm: ES256, key_file: "${files["key.pem"]}"`),
      jwtSocket("url", `jwks_url: "https://127.0.0.1:${await freePort()}/", jwks_ca_file: "${files["ca.crt"]}"`),
    ];
    gateway = await startWorkers(run, 2, {
      name: "files",
      more: `listeners: [{address: 127.0.0.1, port: ${tlsPort}, ${pair}}]\n`,
      edit: (text) =>
        withSockets(text, ...sockets)
          .replace("@COOKIE_FILE@", files.cookie)
          .replace("admin: {", `$&token_file: ${files.admin}, `),
    });
  });
  after(() => gateway.stop());

  it("are those in force, whatever is on disk", async () => {
    write("cookie", SECOND);
    for (const name of ["secret", "admin", "key.pem", "ca.crt"]) fs.rmSync(path.join(run.dir, name));
    putCertificate(leaves[1]);
    assert.equal((await gateway.ctl("reload")).code, 1);
    await gateway.replaceAll();
    const metrics = await httpGet(gateway.adminPort, "/metrics", { headers: { authorization: `Bearer ${FIRST}` } });
    assert.equal(metrics.status, 200);
    assert.equal(await login(gateway, "secret", jwt(FIRST)), 101);
    assert.equal(await login(gateway, "secret", jwt(SECOND)), 403);
    assert.equal(await login(gateway, "file", jwt(pairs[0].privateKey)), 101);
    assert.equal(await certificateName(), "first");
    assert.equal(await echoes(gateway), true);
  });

  it("include the secrets and certificates of the last reload, and the last good keys of a watched file", async () => {
    for (const name of ["cookie", "ca.crt"]) write(name, contents[name]);
    for (const name of ["secret", "admin"]) write(name, SECOND);
    putKey(leaves[1]);
    write("key.pem", pem(pairs[1]));
    const from = gateway.lines.length;
    await gateway.json("reload");
    for (const n of [1, 2]) await gateway.waitLine(new RegExp(`JWT keys read again.* worker=${n}$`), 0, from);
    for (const name of ["tls.crt", "key.pem"]) write(name, "half a file");
    await gateway.replaceAll();
    assert.equal(await certificateName(), "second");
    assert.equal(await login(gateway, "secret", jwt(SECOND)), 101);
    assert.equal(await login(gateway, "secret", jwt(FIRST)), 403);
    assert.equal(await login(gateway, "file", jwt(pairs[1].privateKey)), 101);
    assert.equal(await login(gateway, "file", jwt(pairs[0].privateKey)), 403);
  });

  it("may be pipes, also through a reload and an upgrade", async () => {
    const script = `exec "$0" --cookie-file <(cat ${run.cookieFile}) <(cat "$1") 9< <(echo ${FIRST})`;
    const edit = (text) => withSockets(text, secretSocket("/dev/fd/9"));
    const piped = await startWorkers(run, 2, { name: "piped", via: ["bash", "-c", script], edit });
    await piped.json("reload");
    await piped.json("upgrade");
    await piped.replaceAll();
    assert.deepEqual([await login(piped, "secret", jwt(FIRST)), await echoes(piped)], [101, true]);
    await piped.stop();
  });
});

describe("a successor", () => {
  it("copies the keys and functions that their sources cannot give, and takes later ones from there", async (t) => {
    const issuer = await startIssuer();
    const gateway = await startWorkers(run, 2, {
      name: "copies",
      edit: (text) =>
        withSockets(text, jwtSocket("url", `jwks_url: "${issuer.url}"`)).replace("services:\n", `$&${OTHER}`),
    });
    t.after(() => svc.run("TestService.Supporter.hide([])"));
    const serves = async () => [await login(gateway, "url", issuer.token), await echoes(gateway)];
    assert.deepEqual(await serves(), [101, true]);
    issuer.down = true;
    await svc.run("TestService.Supporter.hide(:this_raises)");
    await gateway.json("upgrade");
    assert.deepEqual(await serves(), [101, true]);
    const db = (fn, args) => svc.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigDb, :${fn}, [${args}])`);
    assert.equal(await db("delete", '"user_service", "slow"'), ":ok");
    await gateway.replaceAll();
    assert.deepEqual(await serves(), [101, true]);
    assert.equal(await db("get_latest", '"user_service", "slow"'), "{:error, :not_found}");
    await svc.run('TestService.Supporter.hide(["echo"])');
    await eventually(async () => !(await echoes(gateway)), "a copied function is withdrawn");
    await gateway.stop();
  });

  it("does not wait for ever for a node that only another worker can reach", async () => {
    const bee = await run.beam("bee", { flags: "-connect_all false" });
    await bee.run("defmodule Other do def get, do: {:ok, []} end");
    const edit = (text) => text.replace("services:\n", `$&${OTHER.replace("svc@127.0.0.1", '"bee*@*"')}`);
    const gateway = await startWorkers(run, 2, { name: "dialled", edit });
    await bee.run(`:net_kernel.allow([:"${gateway.node}"]); Node.connect(:"${gateway.node}")`);
    await gateway.waitLine(/functions pulled.* service="other"/);
    const [, { pid }] = await gateway.whole();
    process.kill(pid, "SIGKILL");
    await eventually(async () => (await gateway.whole())[1].pid !== pid, "the successor is ready");
    await Promise.all([gateway.stop(), bee.kill()]);
  });

  it("of an upgrade copies no functions for a supporter that has another name", async () => {
    const gateway = await startWorkers(run, 2, { name: "renamed" });
    const text = fs.readFileSync(gateway.file, "utf8");
    fs.writeFileSync(gateway.file, text.replaceAll("TestService.Supporter", "Renamed"));
    const upgraded = gateway.ctl("upgrade");
    await gateway.waitLine(/functions not pulled.* worker=3$/);
    assert.doesNotMatch(gateway.log(1000), /functions copied/);
    await svc.run(`defmodule Renamed do
      def get_config(service), do: TestService.Supporter.get_config(service)
      def unquote(:"$handle_undefined_function")(f, args), do: apply(TestService.Supporter, f, args)
    end`);
    assert.equal((await upgraded).code, 0);
    await gateway.stop();
  });

  // The node keeps its links, but accepts no other node until it is allowed.
  const allow = (node, ...names) => node.run(`:net_kernel.allow([${names.map((name) => `:"${name}@127.0.0.1"`)}])`);

  // Resolves when the spare has all that a first start needs, and checks that this does not make it ready.
  async function beginUpgrade(gateway) {
    const old = await gateway.whole();
    const upgraded = gateway.ctl("upgrade");
    await gateway.waitLine(/msg="ready" .* worker=3$/);
    await gateway.json("stats");
    const states = (await gateway.json("workers")).map((w, i) => (w.pid === old[i]?.pid ? "old" : w.state));
    assert.deepEqual(states, ["old", "old", "not ready"]);
    return { upgraded };
  }

  it("takes no client before it has the application, and an upgrade reads the disk once", async () => {
    const main = `Code.require_file("${ROOT}/tests/hosted/standin_second.exs"); TestNode.main()`;
    const app = await run.beam("app", { main });
    const secret = secretSocket(write("secret", FIRST));
    const gateway = await startWorkers(run, 2, {
      name: "hosts",
      more: "applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n",
      edit: (text) => withSockets(text.replace("path: /socket", "path: /functions"), secret),
    });
    for (const n of [1, 2]) await gateway.waitLine(new RegExp(`ready for clients.* worker=${n}$`));
    await allow(app, "hosts", "hosts-w2");
    write("secret", SECOND);
    const { upgraded } = await beginUpgrade(gateway);
    fs.rmSync(path.join(run.dir, "secret"));
    const statuses = new Set();
    let outcome;
    upgraded.then((got) => (outcome = got));
    await allow(app, "hosts-w3");
    while (!outcome) statuses.add(await login(gateway, "socket", "none"));
    assert.deepEqual([outcome.code, [...statuses]], [0, [101]], outcome.err);
    assert.equal(await login(gateway, "secret", jwt(SECOND)), 101);
    await gateway.stop();

    await app.run("defmodule Other do def get, do: {:ok, []} end");
    const edit = (text) => text.replace("services:\n", `$&${OTHER.replace("svc@", "app@")}`);
    const two = await startWorkers(run, 2, { name: "hosts", edit });
    await two.waitLine(/functions pulled.* service="other"/);
    await app.kill();
    await two.json("upgrade"); // What the others have lost is not waited for.
    await two.stop();
  });

  it("takes no client with copied functions whose nodes it cannot reach", async () => {
    const gateway = await startWorkers(run, 2, { name: "apart" });
    await allow(svc, "apart", "apart-w2", "options", "options-w2", "options-w3");
    const { upgraded } = await beginUpgrade(gateway);
    await allow(svc, "apart-w3");
    assert.equal((await upgraded).code, 0);
    await gateway.stop();
  });
});

describe("an upgrade", () => {
  it("names the options that it cannot apply, and shows the values in force", async () => {
    const more = "http_api: {path: /api, idempotency_max_bytes: 65536}\nrate_limiter: {max_bytes: 2000000}\n";
    const gateway = await startWorkers(run, 2, { name: "options", more });
    const text = fs.readFileSync(gateway.file, "utf8");
    const changed = text
      .replace("workers: 2", "workers: 3")
      .replace("max_bytes: 65536", "max_bytes: 67108864")
      .replace("max_bytes: 2000000", "max_bytes: 1500000")
      .replace("control: {", "$&max_clients: 20, ");
    const inForce = {
      "control.max_clients": "8",
      "http_api.idempotency_max_bytes": "65536",
      "rate_limiter.max_bytes": "2000000",
      workers: "2",
    };
    const options = Object.keys(inForce);
    fs.writeFileSync(gateway.file, changed);
    const { code, err } = await gateway.ctl("upgrade");
    assert.deepEqual([code, /need a restart: (.*)/.exec(err)?.[1].split(", ").sort()], [0, options]);
    for (const option of options) await gateway.waitLine(new RegExp(`in the file only" option=${option} `));
    const shown = (await gateway.json("config")).filter((row) => options.includes(row.option));
    assert.deepEqual(Object.fromEntries(shown.map((row) => [row.option, row.value])), inForce);
    assert.deepEqual((await gateway.json("reload")).needs_restart.sort(), options);
    fs.writeFileSync(gateway.file, text);
    assert.equal((await gateway.ctl("upgrade")).err, "");
  });
});
