// The files of the Hex package, as `make package` leaves them: its portable programs, and its use by a Mix project.
// @needs `make package`
// @unwatched it tests when libcurl is loaded
// @unsanitized it runs the package's own programs
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { Child, ROOT, Run, atLast, config, ctl, freePort, within } = require("../harness");
const { block, fill, read, write } = require("../support/manual");
const { JSON_STAND_IN } = require("../support/mix_project");

const PACKAGE = path.join(ROOT, "build/package");
const skip = !fs.existsSync(PACKAGE) && "needs the package's files: make package";
const portable = (machine, name = "beamgate") => path.join(PACKAGE, "programs", machine, name);
const checksum = (file) => createHash("sha256").update(fs.readFileSync(file)).digest("hex");
const readelf = (flag, file) => execFileSync("readelf", ["--wide", flag, file], { encoding: "utf8" });
let run;

// Returns an environment in which the dynamic linker cannot load this library.
function without(library) {
  return { LD_LIBRARY_PATH: path.dirname(write(run.dir, `without-${library}/${library}`, "")) };
}

describe("the portable programs", { skip }, () => {
  before(async () => (run = await Run.start()));
  after(() => run?.stop());

  for (const [machine, elf] of [["amd64", "X86-64"], ["arm64", "AArch64"]]) {
    it(`${machine}: needs only glibc 2.34, OpenSSL 3 and zlib, and is stripped`, () => {
      for (const file of [portable(machine), portable("exec", `${machine}.so`)]) {
        assert.match(readelf("--file-header", file), new RegExp(`Machine: .*${elf}`));
      }
      const needed = readelf("--dynamic", portable(machine)).match(/(?<=NEEDED.*\[)lib.*(?=\])/g).sort();
      assert.deepEqual(needed, ["libc.so.6", "libcrypto.so.3", "libssl.so.3", "libz.so.1"]);
      const versions = readelf("--version-info", portable(machine));
      assert.equal(Math.max(...versions.match(/(?<=GLIBC_2\.)\d+/g)), 34);
      assert.deepEqual([...new Set(versions.match(/OPENSSL_[\d.]+/g))], ["OPENSSL_3.0.0"]);
      assert.doesNotMatch(readelf("--sections", portable(machine)), /\.symtab|\.debug_/);
      // The system's libcurl would call these in place of its own libnghttp2.
      assert.doesNotMatch(readelf("--dyn-syms", portable(machine)), /\b(nghttp2|curl)_/);
    });

    it(`${machine}: has an SBOM, and a licence for each of its components`, () => {
      const { metadata, components } = JSON.parse(fs.readFileSync(portable(machine, "beamgate.cdx.json")));
      assert.equal(metadata.component.hashes[0].content, checksum(portable(machine)));
      const names = components.map(({ name }) => name).filter((name) => name !== "erlang");
      assert.deepEqual(names.sort(), ["jansson", "libcap2", "libuv1", "libwebsockets", "libyaml", "nghttp2"]);
      for (const { purl } of components) {
        const [, name] = new RegExp(`/([\\w-]+)-dev@\\d.*arch=${machine}`).exec(purl);
        assert.match(fs.readFileSync(portable(machine, `licenses/${name}.txt`), "utf8"), /copyright/i);
      }
    });
  }

  const keys = (source) =>
    fill(config(), { "user_id_param: user_id": `auth: [{type: jwt, audience: web, ${source}}]` });
  const NEEDS = /needs libcurl4; install that package/;
  const start = (text, more) => run.gateway(text, { binary: portable("amd64"), wait: false, ...more });

  it("loads libcurl only for a configuration that needs it", async () => {
    const traces = `${config()}\nopentelemetry: {endpoint: "http://127.0.0.1:@PORT@"}`;
    for (const [name, text] of [["plain", config()], ["traces", traces]]) {
      const gateway = await start(text, { name });
      await gateway.waitLine(/started/);
      assert.equal(fs.readFileSync(`/proc/${gateway.process.pid}/maps`, "utf8").includes("libcurl"), name === "traces");
    }
  });

  it("names libcurl's package at --check and at the start, for each option that needs it", async () => {
    const port = await freePort();
    const values = { "@NAME@": "g@127.0.0.1", "@COOKIE_FILE@": run.cookieFile, "@PORT@": port };
    for (const text of [
      keys('jwks_url: "https://127.0.0.1:@PORT@/keys", jwks_proxy: true'),
      keys('issuer: "https://127.0.0.1:@PORT@"'),
      `${config()}\nopentelemetry: {endpoint: "http://127.0.0.1:@PORT@"}`,
      `${config()}\nopentelemetry: {traces_endpoint: "http://127.0.0.1:@PORT@/v1/traces"}`,
    ]) {
      const file = write(run.dir, "check.yml", fill(text, values));
      const call = (args, env) =>
        spawnSync(portable("amd64"), args, { env: { ...run.env, ...env }, encoding: "utf8", timeout: 60000 });
      assert.equal(call(["--check", file]).status, 0, text);
      for (const args of [["--check", file], [file]]) {
        const { status, stdout, stderr } = call(args, without("libcurl.so.4"));
        assert.ok(status > 0, text);
        assert.match(stdout + stderr, NEEDS);
      }
    }
  });

  it("only warns where the environment has an endpoint for traces, which may be the application's", async () => {
    const env = { ...without("libcurl.so.4"), OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${await freePort()}` };
    const gateway = await start(config(), { name: "warned", env });
    assert.match(await gateway.waitLine(NEEDS), /OTEL_EXPORTER_OTLP_ENDPOINT: warning/);
    await gateway.waitLine(/started/);
  });

  it("refuses a reload that needs libcurl, and takes it once libcurl is installed", async () => {
    const env = without("libcurl.so.4");
    const gateway = await start(config(), { name: "reloaded", env });
    await gateway.waitLine(/started/);
    fs.appendFileSync(gateway.file, `\nopentelemetry: {endpoint: "http://127.0.0.1:${gateway.port}"}\n`);
    const refused = await ctl(gateway, "reload");
    assert.match(refused.out + refused.err, NEEDS);
    fs.rmSync(path.join(env.LD_LIBRARY_PATH, "libcurl.so.4"));
    assert.equal((await ctl(gateway, "reload")).code, 0);
  });
});

describe("the package as a Mix dependency", { skip }, () => {
  let project, env;
  const released = () => path.join(project, "_build/prod/rel/myapp/bin/beamgate");
  const vendored = (name) => path.join(project, "vendor/beamgate", name);

  async function mix(args, more = {}, code = 0) {
    const child = run.add(new Child("mix", "mix", args, { cwd: project, env: { ...env, ...more } }));
    const exit = await within(atLast(900000), child.exited, () => `the end of mix\n${child.log()}`);
    assert.equal(exit.code, code, child.log());
    return child.lines.join("\n");
  }

  before(async () => {
    run = await Run.start();
    project = path.join(run.dir, "my app");
    env = { ...run.env, MIX_ENV: "prod", CC: "no-such-gcc", ERL_FLAGS: "+sbwt none +sbwtdcpu none +sbwtdio none" };
    for (const name of Object.keys(env)) if (/^(MAKE|MFLAGS|SANITIZE|MIX_(BUILD|DEPS))/.test(name)) delete env[name];
    const erts = { "steps:": 'include_erts: System.get_env("ERTS") || false, steps:' };
    const [byPath] = /\{:beamgate, path: .*?\}/.exec(read("install.md"));
    const settings = fill(block("install.md", "elixir", "Beamgate.Release"), erts).replace(/\{:beamgate.*\}/, byPath);
    write(project, "mix.exs", `defmodule MyApp.MixProject do\nuse Mix.Project\n${settings}\nend\n`);
    write(project, "lib/users.ex", block("functions.md", "elixir", "MyApp.Users"));
    write(project, "lib/json.ex", JSON_STAND_IN);
    fs.cpSync(PACKAGE, vendored(""), { recursive: true });
    fs.chmodSync(vendored("programs/amd64/beamgate"), 0o644); // as some ways of copying leave it
  });
  after(() => run?.stop());

  it("has no tests, and fits into Hex's 16 MB", () => {
    assert.equal(fs.existsSync(vendored("tests")), false);
    assert.ok(execFileSync("tar", ["-cz", "."], { cwd: PACKAGE, maxBuffer: 64e6 }).length < 16e6);
  });

  it("compiles, runs and is released without a C compiler", async () => {
    assert.doesNotMatch(await mix(["compile"]), /warning|cannot| CC /);
    assert.match(await mix(["beamgate", "--version"]), /^beamgate \d/m);
    const nif = path.join(project, "_build/prod/lib/beamgate/bin/beamgate_exec.so");
    assert.equal(checksum(nif), checksum(portable("exec", "amd64.so")));
    await mix(["release"]);
    assert.equal(checksum(released()), checksum(portable("amd64")));
    assert.equal(fs.statSync(released()).mode & 0o777, 0o755);
    const library = path.join(released(), "../../lib");
    const own = fs.readdirSync(library).find((name) => name.startsWith("beamgate-"));
    assert.deepEqual(fs.readdirSync(path.join(library, own)), ["ebin"], "neither headers nor further programs");
  });

  it("serves a call from that release", async () => {
    const port = await freePort();
    const named = { ...env, RELEASE_COOKIE: run.cookie, RELEASE_DISTRIBUTION: "name", RELEASE_NODE: "myapp@127.0.0.1" };
    const start = (name, args) => run.add(new Child(name, path.join(released(), "..", name), args, { env: named }));
    const service = ["--service", "users=MyApp.Users.get_config", "--service-node", named.RELEASE_NODE];
    const node = start("myapp", ["start"]);
    const gateway = start("beamgate", [...service, "--auth", "param:user_id", "--port", `${port}`]);
    await gateway.waitLine(/functions pulled/);
    const conn = await (await Conn.open({ port })).join();
    const request = { service: "users", request_type: "get", request_id: "1", args: { id: 1 } };
    conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
    assert.deepEqual((await conn.recvJson())[4].result, { id: 1, name: "Ada" });
    await conn.close();
    for (const child of [gateway, node]) await child.kill("SIGTERM");
  });

  it("gives a release with the runtime of another machine that machine's program", async () => {
    const own = execFileSync("erl", ["-noinput", "-eval", "io:put_chars(code:root_dir()), halt()."], { env: run.env });
    const name = fs.readdirSync(`${own}`).find((entry) => entry.startsWith("erts-"));
    const erts = path.join(run.dir, "foreign", name);
    fs.mkdirSync(path.join(erts, "bin"), { recursive: true });
    fs.symlinkSync(`${own}/lib`, path.join(erts, "../lib"));
    fs.copyFileSync(portable("arm64"), path.join(erts, "bin/beam.smp")); // Only its ELF header is read.
    await mix(["release", "--overwrite"], { ERTS: erts });
    assert.equal(checksum(released()), checksum(portable("arm64")));
  });

  it("never ships this machine's program for another Mix target", async () => {
    const said = await mix(["release"], { MIX_TARGET: "rpi4" }, 1);
    assert.match(said, /They are not for the Mix target rpi4/);
    assert.match(said, /cannot be built without: compiler/);
  });

  it("says why its program does not start, and builds from its sources", async () => {
    const bytes = fs.readFileSync(portable("amd64"), "latin1").replace("libssl.so.3", "libssl.so.9");
    fs.writeFileSync(vendored("programs/amd64/beamgate"), bytes, "latin1");
    const said = await mix(["compile"]);
    assert.match(said, /cannot use its built programs.*libssl\.so\.9: cannot open shared object file/);
    assert.match(said, /The application is compiled without the gateway/);
    assert.doesNotMatch(await mix(["compile"]), /cannot/, "it is said once");
    assert.match(await mix(["beamgate", "--version"], {}, 1), /libssl\.so\.9[^]*cannot be built without: compiler/);
    assert.doesNotMatch(await mix(["release", "--overwrite"], { CC: "gcc", CFLAGS: "-O0 -U_FORTIFY_SOURCE" }), /find:/);
    assert.match(readelf("--dynamic", released()), /libwebsockets/);
    assert.match(execFileSync(released(), ["--version"], { encoding: "utf8" }), /^beamgate \d/);
  });
});
