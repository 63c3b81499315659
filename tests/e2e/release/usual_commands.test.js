// `mix phx.server` by its alias, the client's file, and a release's bin/server, on the stand-in for Phoenix.
// phoenix_api runs them on the original.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { after, afterEach, before, describe, it } = require("node:test");
const { BINARY, ROOT, Run, eventually, freePort } = require("../harness");
const { post } = require("../support/http_client");
const { output, start, write } = require("../support/manual");
const { JSON_STAND_IN, dependency, precompile } = require("../support/mix_project");
const { QUICK } = require("../support/run_rig");

const LONG_MS = 600000;
const FILE = "rel/beamgate.yml";
const CLIENT = "assets/beamgate.ts";
const WARNING = /warning: beamgate is not running, so pages work and calls do not/;
const NOTE = /does not start the gateway/;
const [ANSWER, PAGE] = ["42", "a page"];
let run, cwd, env, server;

const text = (name) => fs.readFileSync(path.join(cwd, name), "utf8");
const succeeds = (line, more = {}) => output(start(run, line, { cwd, env: { ...env, ...more } }), LONG_MS);
const printed = () => server.lines.join("\n");

async function serve(line, more = {}, folder = cwd) {
  const port = await freePort();
  server = Object.assign(start(run, line, { cwd: folder, env: { ...env, PORT: `${port}`, ...more } }), { port });
  server.host = more.IP ?? "127.0.0.1";
}

// Without a gateway, the application answers this with its page.
const ask = async (target = "/rpc/info/answer", host = server.host) =>
  (await post(server, target, {}, { authorization: null }, { host })).text;

async function hasGateway() {
  await server.waitLine(/ready for pages|the port is open/, LONG_MS);
  await eventually(async () => (await ask()) === ANSWER, "a call is answered");
  assert.equal(await ask("/"), PAGE);
}

async function isAlone() {
  await server.waitLine(new RegExp(`the endpoint listens on port ${server.port}`), LONG_MS);
  assert.equal(await ask(), PAGE);
}

// Changes a file until the test ends.
function change(t, name, edit) {
  const old = text(name);
  t.after(() => write(cwd, name, old));
  write(cwd, name, edit(old));
}

before(async () => {
  run = await Run.start();
  cwd = path.join(run.dir, "site");
  fs.cpSync(path.join(ROOT, "tests/usual_commands"), cwd, { recursive: true });
  dependency(cwd);
  write(cwd, "lib/json.ex", JSON_STAND_IN.slice(JSON_STAND_IN.indexOf("defmodule Jason")));
  // All environments share one build, which saves two compilations of the package.
  env = { ...QUICK, MIX_BUILD_PATH: `${cwd}/_build/all`, STAND_IN: `${ROOT}/tests/hosted/standin/load.exs` };
  await precompile(run, cwd, env.MIX_BUILD_PATH);
});
afterEach(() => server?.kill("SIGTERM", LONG_MS));
after(() => run?.stop());

describe("mix phx.server", () => {
  it("F-5710, F-5730: serves calls on the endpoint's ip, and the client's file follows each edit", async (t) => {
    // The usual admin port is taken, by this test or by somebody else.
    const squatter = net.createServer();
    await new Promise((resolve) => squatter.once("error", resolve).listen(9568, "127.0.0.1", resolve));
    t.after(() => squatter.close());
    for (const name of ["open", "xdg-open"])
      fs.chmodSync(write(cwd, `tools/${name}`, `#!/bin/sh\necho "$1" > ${cwd}/opened\n`), 0o755);
    const more = { IP: process.platform === "linux" ? "127.0.0.2" : "127.0.0.1", PATH: `${cwd}/tools:${run.env.PATH}` };
    await serve(`mix phx.server --open -e 'IO.puts(:evaluated)'`, more);
    await hasGateway();
    assert.match(printed(), /^evaluated$/m);
    assert.deepEqual(printed().match(/(?<=msg="this socket .* path=)\S+/g), ["/calls"]); // F-7355
    assert.doesNotMatch(await server.waitLine(/console +http/), /:9568/);
    const has = (name, part) => fs.existsSync(path.join(cwd, name)) && text(name).includes(part);
    await eventually(() => has("opened", `http://localhost:${server.port}`), "the browser is opened");

    const hasResult = (type) => eventually(() => has(CLIENT, `result: ${type};`), `the result is ${type}`, LONG_MS);
    await hasResult("number");
    change(t, "lib/info.ex", (source) => source.replace("integer()", "boolean()"));
    await hasResult("boolean");
    await succeeds("mix beamgate.types --check");

    const sound = text(CLIENT);
    write(cwd, "lib/info.ex", text("lib/info.ex").replace("42", "42 +"));
    assert.match(await ask(), /"internal"/);
    assert.equal(text(CLIENT), sound);

    assert.equal((await server.kill("SIGTERM", LONG_MS)).code, 0, server.log());
    assert.doesNotMatch(printed(), WARNING);
    await assert.rejects(ask(), /ECONNREFUSED/);
  });

  it("F-5710: does so under IEx, and for a project that has no service yet", async (t) => {
    change(t, "lib/info.ex", () => "");
    change(t, FILE, (file) => file.replace(/^services.*/m, ""));
    await serve("iex -S mix phx.server");
    await server.waitLine(/ready for pages/, LONG_MS);
    assert.match(await ask(), /"unauthenticated"/);
    await eventually(() => fs.existsSync(`${cwd}/${CLIENT}`) && !text(CLIENT).includes('"info/'), "an empty client");
    await succeeds("mix beamgate.types --check");
    server.process.stdin.write("6 * 111\n");
    await server.waitLine(/666$/);
  });

  it("F-5710, F-7353: is Phoenix's task in another environment", async () => {
    await serve("mix phx.server", { MIX_ENV: "prod" });
    await isAlone();
    await server.waitLine(/only in development.*mix beamgate run --config rel\/beamgate.yml -- mix phx.server/);
    assert.doesNotMatch(printed(), WARNING);
  });

  it("F-5710: starts no second gateway under beamgate run", async () => {
    await serve(`${BINARY} run --config ${FILE} -- mix phx.server`);
    await server.waitLine(/the port is open/, LONG_MS);
    await hasGateway();
    assert.doesNotMatch(printed(), /(for|in) development|is not running/);
  });

  it("F-5711: warns and serves the pages, if there is no program", async () => {
    await serve("mix phx.server", { BEAMGATE_PROGRAM: "./absent" });
    await isAlone();
    assert.match(await server.waitLine(WARNING), /no such program/);
  });

  it("F-5711: does so too, if the gateway refuses its file", async (t) => {
    change(t, FILE, (file) => `${file}requests: {max_in_flight: many}\n`);
    await serve("mix phx.server");
    await isAlone();
    await server.waitLine(WARNING);
    assert.match(printed(), /max_in_flight/);
  });
});

describe("F-5720: a release's bin/server", () => {
  let bin;
  const release = () => succeeds("mix release --overwrite", { MIX_ENV: "prod" });
  const NAME = { RELEASE_DISTRIBUTION: "name", RELEASE_NODE: "site@127.0.0.1" };

  before(async () => {
    bin = path.join(cwd, "_build/all/rel/site/bin");
    await release();
  });

  it("starts the application behind the gateway, from any folder, and stops both", async () => {
    await serve(`${bin}/server`, NAME, run.dir);
    await server.waitLine(/the port is open/, LONG_MS);
    await hasGateway();
    assert.equal((await server.kill("SIGTERM", LONG_MS)).code, 0, server.log());
    assert.doesNotMatch(printed(), NOTE);
  });

  it("F-7353: is named by the release's own start, unless a variable says that no gateway is wanted", async () => {
    assert.equal(await succeeds(`${bin}/site version`), "site 0.1.0");
    // The VM is not needed, so it ends as soon as it has started.
    const brief = { ...NAME, ELIXIR_ERL_OPTIONS: "+V" };
    assert.match(await succeeds(`${bin}/site start`, brief), /does not start the gateway.*bin\/server/);
    assert.doesNotMatch(await succeeds(`${bin}/site start`, { ...brief, BEAMGATE_DISABLE: "1" }), NOTE);
  });

  it("starts only Phoenix's script under beamgate run, or if a variable says so", async () => {
    assert.equal(fs.readFileSync(`${bin}/server_alone`, "utf8"), text("rel/overlays/bin/server"));
    fs.writeFileSync(`${bin}/server_alone`, '#!/bin/sh\necho "alone $1 $PORT"\n');
    const port = `${await freePort()}`;
    assert.equal(await succeeds(`${bin}/server 'a b'`, { BEAMGATE_DISABLE: "1", PORT: port }), `alone a b ${port}`);
    const outer = `${BINARY} run --config ${FILE} -- sh -c 'echo "outer $PORT"; exec ${bin}/server'`;
    assert.match(await succeeds(outer, { PORT: port }), /^outer (\d+)$[^]*^alone .*\1$/m);
  });

  it("is left out of a release that has none, which still gets the program and the file", async () => {
    fs.rmSync(path.join(cwd, "rel/overlays"), { recursive: true });
    fs.rmSync(path.dirname(bin), { recursive: true });
    assert.match(await release(), /has no bin\/server/);
    assert.deepEqual(fs.readdirSync(bin).filter((name) => !name.startsWith("site")), ["beamgate"]);
    assert.equal(fs.readFileSync(`${bin}/../beamgate.yml`, "utf8"), text(FILE));
  });
});
