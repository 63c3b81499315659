// Follows the manual as a new user does. Files, code and commands are taken from the pages; only addresses, ports and
// paths are replaced. `make phoenix` runs this with the real PhoenixGenApi and Phoenix, other runs with stand-ins.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Presence, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const harness = require("../harness");
const { phoenixToken, post } = require("../support/http_client");
const { block, blocks, fill, output, read, start, write, userPages } = require("../support/manual");
const { JSON_STAND_IN, allPassed, dependency, precompile } = require("../support/mix_project");
const { demoEnv } = require("../support/demo");

const { BINARY, ROOT, Run, TIMED, atLast, eventually, freePort, httpGet, linesOf, sleep, within } =
  harness;
const REAL = Boolean(process.env.PHOENIX_APP);
const PROTOCOLS = "reference/protocols.md";
const PRODUCTION = {
  POD_IP: "127.0.0.1",
  DNS_CLUSTER_QUERY: "localhost",
  RELEASE_COOKIE: "c",
  SECRET_KEY_BASE: "s".repeat(64),
};

// Runs a JavaScript block of a page with these variables in scope.
const evaluate = (code, scope) => new Function(...Object.keys(scope), code)(...Object.values(scope));

// A Mix project with the package's files and these further dependencies, and the manual's `releases`.
function writeProject(dir, deps = []) {
  // A copy of the runtime from conda-forge would not find its OpenSSL.
  const line = /releases: .*/.exec(block("install.md", "elixir", "Beamgate.Release"))[0];
  const releases = fill(line, { myapp: "my_app", "steps:": "include_erts: false, steps:" });
  const project = `[app: :my_app, version: "0.1.0", deps: [${[dependency(dir), ...deps].join(", ")}], ${releases}]`;
  write(dir, "mix.exs", `defmodule MyApp.MixProject do\n use Mix.Project\n def project, do: ${project}\nend\n`);
  if (!REAL) write(dir, "lib/json.ex", JSON_STAND_IN);
  // All environments share one build, which saves two compilations of the package.
  const MIX_HOME = process.env.MIX_HOME || path.join(process.env.HOME, ".mix");
  return { MIX_BUILD_PATH: path.join(dir, "_build/prod"), MIX_DEPS_PATH: path.join(dir, "deps"), MIX_HOME };
}

const editFile = (file, values) => fs.writeFileSync(file, fill(fs.readFileSync(file, "utf8"), values));

// Returns the output of a child that must end with this code.
async function endsWith(code, child) {
  assert.equal((await within(atLast(600000), child.exited, () => child.log())).code, code, child.log());
  return child.lines.join("\n");
}

describe("the guide to functions", () => {
  const page = "functions.md";
  const commands = read(page).match(/(?<=^ {4})\S.*/gm);
  const command = (text) => commands.find((line) => line.includes(text));
  let run, dev, dir, env, ports;

  const mix = (line, more) => start(run, line, { cwd: dir, env: { ...env, MIX_ENV: "dev", ...more } });
  const edit = (values) => editFile(path.join(dir, "lib/users.ex"), values);
  const add = (text, from = page) => edit({ "\nend\n": `\n${block(from, "elixir", text)}end\n` });
  const curl = (line, more) =>
    output(start(run, `${fill(line, { 4000: ports[4000] })} -s`, { env: { NO_PROXY: "*", ...more } }), 300000);

  before(async () => {
    run = await Run.start();
    dir = path.join(run.dir, "my_app");
    env = writeProject(dir);
    write(dir, "lib/users.ex", block(page, "elixir", "MyApp.Users"));
    write(dir, "lib/readme.ex", block("../README.md", "elixir", "Beamgate.Service"));
    ports = { 4000: await freePort(), 9568: await freePort() };
    // Without precompile(), since a new user's first command finds nothing compiled.
    dev = mix(`${command("mix beamgate.dev")} --port ${ports[4000]} --admin-port ${ports[9568]}`);
    await dev.waitLine(/msg="ready"/, 600000);
  });
  after(() => run?.stop());

  it("answers curl and an assistant, and shows the console", async () => {
    assert.deepEqual(JSON.parse(await curl(command("get?"))), { id: 1, name: "Ada" });
    assert.match(await curl(`${fill(command("get?"), { ":1}": ":2}" })} -i`), /^HTTP\/1.1 404/);
    assert.equal(await curl(linesOf("README.md", "curl")), "3");
    const [, target, name] = /4000(\/mcp\S*)`, and finds the tool `(\w+)`/.exec(read(page));
    const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name, arguments: { id: 1 } } };
    const { json } = await post({ port: ports[4000] }, target, call, { authorization: null });
    assert.deepEqual(json.result.structuredContent, { id: 1, name: "Ada" });
    assert.equal((await httpGet(ports[9568], "/")).status, 200);
    const listeners = dev.lines.filter((line) => /listening for (clients|operators)/.test(line));
    assert.deepEqual(listeners.map((line) => /address=(\S+)/.exec(line)[1]), ["127.0.0.1", "127.0.0.1"]);
  });

  it("F-206: takes a new function, an edit at the next call, and a mended mistake", async () => {
    add("def delete");
    add("def countdown", "expose.md");
    const deletion = command("delete?");
    await eventually(async () => /"reason":"request"/.test(await curl(deletion)), "the new function", 300000);
    edit({ '["admin"]}': '["admin"]}, timeuot: 1' });
    assert.match(await curl(`${deletion} -i`), /^HTTP\/1.1 500/);
    await dev.waitLine(/lib\/users.ex:\d+: unknown option :timeuot in @expose/);
    edit({ '["admin"]}, timeuot: 1': '["manager"]}' });
    assert.match(await curl(`${deletion} -i`), /^HTTP\/1.1 403/);
    edit({ '["manager"]': '["admin"]' });
  });

  async function compileClient() {
    const stream = 'for await (const item of createClient<Functions>(channel).stream("users/countdown", { n: 2 }))';
    const more = `${stream} console.log(item.toUpperCase());\nsocket.disconnect();\n`;
    write(dir, "client.ts", fill(block(page, "ts"), { 4000: ports[4000] }) + more);
    await output(mix(`node_modules/.bin/tsc --strict --skipLibCheck --module nodenext --types phoenix client.ts`));
  }

  const runClient = () => output(mix(`${process.execPath} -r ./websocket.cjs client.js`));

  it("writes types that a client compiles with, checks them, and keeps the file after a failure", async () => {
    const types = command("mix beamgate.types");
    await output(mix(`${types} --output openapi.json`), 300000);
    const written = fs.readFileSync(path.join(dir, "beamgate.ts"), "utf8");
    assert.match(written, /the user with this id[^]*args: \{ "id": number \};\s+result: \{ "id": number; "name"/);
    assert.ok(JSON.parse(fs.readFileSync(path.join(dir, "openapi.json"))).paths["/api/users/delete"]);
    fs.symlinkSync(path.join(ROOT, "node_modules"), path.join(dir, "node_modules"));
    write(dir, "package.json", '{"type": "module"}');
    write(dir, "websocket.cjs", 'globalThis.WebSocket = require("ws");');
    await compileClient();
    assert.equal(await runClient(), "Ada\n2 FOR 42\n1 FOR 42");

    await dev.kill("SIGTERM");
    assert.match(await endsWith(1, mix(`${types} --service shop=Nowhere`)), /Nowhere/);
    assert.equal(fs.readFileSync(path.join(dir, "beamgate.ts"), "utf8"), written);
    fs.appendFileSync(path.join(dir, "openapi.json"), " ");
    assert.match(await endsWith(1, mix(`${types} --output openapi.json --check`)), /up to date: openapi.json\. Run/);
  });

  it("passes its ExUnit tests", async () => {
    write(dir, "test/test_helper.exs", `ExUnit.start()\n${block(page, "elixir", "start!")}`);
    const counts = block("testing.md", "elixir", "counts down");
    write(dir, "test/users_test.exs", block(page, "elixir", "ExUnit.Case").replace(/end\n$/, `${counts}end\n`));
    assert.match(await endsWith(0, mix("mix test", { MIX_ENV: "test" })), allPassed(2));
  });

  it("runs as a release without the package's modules, and takes only a token", async () => {
    assert.match(await endsWith(1, mix("mix beamgate.dev", { MIX_ENV: "prod" })), /refuses MIX_ENV=prod/);
    write(dir, "beamgate.yml", fill(block(page, "yaml"), { ...ports, " 0.0.0.0": " 127.0.0.1", auto: 2 }));
    await output(mix(`env ${command("mix release")}`), 600000);
    assert.deepEqual(fs.readdirSync(`${dir}/_build/prod/rel/my_app/lib`).filter((name) => /beamgate/.test(name)), []);
    const options = { cwd: dir, env: { ...PRODUCTION, RELEASE_COOKIE: run.cookie } };
    start(run, `env ${command("RELEASE_DISTRIBUTION")}`, options);
    start(run, command("bin/beamgate beamgate.yml"), options);
    const TOKEN = phoenixToken(PRODUCTION.SECRET_KEY_BASE, "user socket");
    await eventually(async () => (await httpGet(ports[4000], "/ready").catch(() => ({}))).status === 200, "ready");
    await eventually(async () => /Ada/.test(await curl(command("Bearer"), { TOKEN })), "Ada's record");
    assert.match(await curl(`${command("Bearer")} -H 'Origin: https://app.example.com'`, { TOKEN }), /Ada/);
    assert.match(await curl(`${command("get?")} -i`), /^HTTP\/1.1 401/);
    editFile(path.join(dir, "client.js"), { 'user_id: "42"': `token: "${TOKEN}"` });
    assert.equal(await runClient(), "Ada\n2 FOR U\n1 FOR U");
    await eventually(async () => (await start(run, "beamgate ctl health", options).exited).code === 0, "ok");
  });
});

describe(`a hand-written supporter, with ${REAL ? "PhoenixGenApi" : "the stand-in"}`, () => {
  const page = "services.md";
  const GATEWAY = "beamgate --cookie-file ~/.erlang.cookie beamgate.yml";
  const CALL = `beamgate ctl call users get_user '{"id":"1"}'`;
  const SERVICE = "services: [{service: users, nodes: [app@127.0.0.1], module: MyApp.Supporter, function: get_config}]";
  let run, app, gateway, dir, env, port;

  // The page's dependency comes from hex or from DEPS_DIR. The stand-in is compiled as a part of the project.
  function dependencies() {
    const written = /`(\{:phoenix_gen_api, [^`]*\})`/.exec(read(page))[1];
    const local = (name) => `{:${name}, path: "${path.join(process.env.DEPS_DIR, name)}", override: true}`;
    if (!REAL) return [];
    return process.env.DEPS_DIR ? ["phoenix_gen_api", "nestru", "telemetry", "uniq"].map(local) : [written];
  }

  function startGateway(services) {
    const sockets = 'sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]';
    const lines = ["node: {name: beamgate@127.0.0.1}", `listen: {port: ${port}}`];
    write(dir, "beamgate.yml", [...lines, sockets, "pull: {interval_ms: 1000}", services].join("\n"));
    gateway = Object.assign(start(run, GATEWAY, { cwd: dir }), { port });
  }

  before(async () => {
    run = await Run.start();
    dir = path.join(run.dir, "my_app");
    env = writeProject(dir, dependencies());
    write(dir, "config/config.exs", `import Config\n${/`(config :phoenix_gen_api, client.*?)`/.exec(read(page))[1]}`);
    const both = { "[\n       %FunConfig": "[\n       MyApp.Counter.config(),\n       %FunConfig" };
    write(dir, "lib/supporter.ex", fill(block(page, "elixir", "defmodule MyApp.Supporter"), both));
    write(dir, "lib/counter.ex", block(page, "elixir", "MyApp.Counter"));
    const standIn = path.join(ROOT, "tests/support/elixir/phoenix_gen_api.ex");
    if (!REAL) fs.copyFileSync(standIn, path.join(dir, "lib/stand_in.ex"));
    if (REAL && !process.env.DEPS_DIR) await output(start(run, "mix deps.get", { cwd: dir, env }), 300000);
    await precompile(run, dir, env.MIX_BUILD_PATH);
    const types = "mix beamgate.types --output beamgate.ts --service users=MyApp.Supporter";
    await output(start(run, types, { cwd: dir, env }), 600000);
    app = start(run, "iex --name app@127.0.0.1 -S mix", { cwd: dir, env });
    port = await freePort();
    startGateway(SERVICE);
    await gateway.waitLine(/functions pulled.* count=2/);
    await app.waitLine(/Interactive Elixir/, 600000, 0); // Until then, Mix may compile an edit by itself.
  });
  after(() => run?.stop());

  it("answers beamgate ctl call", async () => {
    assert.deepEqual(JSON.parse(await output(start(run, CALL))), { id: "1", name: "Ada" });
  });

  it("has the same TypeScript client by the Mix task and by ctl", async () => {
    const types = await output(start(run, "beamgate ctl types --client"));
    assert.match(types, /args: \{ "id": string \};\s+result: \{ "id": string; "name": string \};/);
    const body = (text) => text.trim().split("\n").filter(Boolean).slice(1);
    assert.deepEqual(body(fs.readFileSync(path.join(dir, "beamgate.ts"), "utf8")), body(types));
  });

  it("streams to a client", async () => {
    const conn = await (await Conn.open(gateway)).join();
    const request = { service: "users", request_type: "countdown", request_id: "s", args: { n: 2 } };
    conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
    const responses = [];
    while (responses.at(-1)?.has_more !== false) {
      const [, , , event, payload] = await conn.recvJson();
      if (event === "phoenix_gen_api") responses.push(payload);
    }
    assert.deepEqual(responses.map((r) => r.result?.result ?? r.result), ["init", "started", 2, 1, null]);
    assert.ok(responses.every((r) => r.success));
    await conn.close();
  });

  const edit = (values) => editFile(path.join(dir, "lib/supporter.ex"), values);

  async function recompile() {
    const from = app.lines.length;
    app.process.stdin.write('IO.puts("recompile: #{recompile()}")\n');
    await app.waitLine(/recompile: ok/, 60000, from);
  }

  // Resolves when the command ends with this code, and with TIMED fails if that took more than two seconds.
  async function soon(line, code) {
    const began = Date.now();
    let child;
    await eventually(async () => (await (child = start(run, line)).exited).code === code, line, 20000);
    assert.ok(!TIMED || Date.now() - began <= 2000, `only after ${Date.now() - began} ms`);
    return child.lines.join("\n");
  }

  const AS_ADMIN = `${CALL} --user ada --roles admin`;

  it("takes a changed FunConfig after recompile, and calls with a role", async () => {
    edit({ "timeout: 5_000": 'timeout: 5_000, check_permission: {:role, ["admin"]}' });
    await recompile();
    assert.match(await soon(`${CALL} --user ada`, 1), /Permission denied: .*roles: admin/);
    assert.deepEqual(JSON.parse(await soon(AS_ADMIN, 0)), { id: "1", name: "Ada" });
  });

  it("applies a stricter @spec after recompile", async () => {
    const line = AS_ADMIN.replace('"1"', '""');
    await output(start(run, line));
    edit({ "@spec get(String.t())": "@spec get(nonempty_binary())" });
    await recompile();
    if (TIMED) await sleep(1900); // The very first call must get the new rule.
    if (TIMED) assert.equal((await start(run, line).exited).code, 1);
    assert.match(await soon(line, 1), /"id", expected non-empty string/);
  });

  it("pushes its functions with ConfigPusher, and again after the gateway's restart", async () => {
    await gateway.kill("SIGTERM");
    startGateway("");
    await gateway.waitLine(/msg="ready"/);
    const code = JSON.stringify(block(page, "elixir", "ConfigPusher"));
    const push = `:rpc.call(:"app@127.0.0.1", Code, :eval_string, [${code}])
      IO.inspect(:rpc.call(:"app@127.0.0.1", MyApp.Pusher, :push, [:"beamgate@127.0.0.1"]))
      watch = "spawn(fn -> MyApp.Pusher.start_link(:\\"beamgate@127.0.0.1\\"); Process.sleep(:infinity) end)"
      :rpc.call(:"app@127.0.0.1", Code, :eval_string, [watch])`;
    const script = write(run.dir, "push.exs", push);
    assert.match(await output(start(run, `elixir --name shell@127.0.0.1 ${script}`)), /^\{:ok, :accepted\}$/m);
    await gateway.kill("SIGTERM");
    startGateway("");
    await gateway.waitLine(/msg="functions pushed"/);
    assert.deepEqual(JSON.parse(await output(start(run, AS_ADMIN))), { id: "1", name: "Ada" });
  });

  it("stops mix test with a slip in its permission", async () => {
    edit({ '{:role, ["admin"]}': '{:role, "admin"}' });
    write(dir, "test/test_helper.exs", fill(block("testing.md", "elixir", "start!"), { "MyApp.Users, ": "" }));
    write(dir, "test/none_test.exs", "");
    const printed = await endsWith(1, start(run, "mix test", { cwd: dir, env: { ...env, MIX_ENV: "test" } }));
    assert.ok(printed.includes(block("testing.md", "text").trim()), printed);
  });
});

describe("clients of make demo", () => {
  let run, demo, socket;

  before(async () => {
    run = await Run.start();
    const env = { ...(await demoEnv(`${run.dir}/demo`)), XDG_RUNTIME_DIR: run.dir, BEAMGATE: BINARY, ONCE: "" };
    demo = start(run, `${process.execPath} rel/demo/demo.js`, { cwd: ROOT, env });
    demo.port = /127\.0\.0\.1:(\d+)/.exec(await demo.waitLine(/^gateway .*http:/))[1];
    await demo.waitLine(/What to try next/);
    socket = new Socket(`ws://127.0.0.1:${demo.port}/socket`, { transport: WebSocket, params: { user_id: "42" } });
    socket.connect();
  });
  after(async () => {
    socket?.disconnect();
    await demo?.kill("SIGTERM");
    await run?.stop();
  });

  it("the first client prints what the page says", async () => {
    const file = write(run.dir, "client.js", fill(block("clients.md", "js"), { 4000: demo.port }));
    const client = start(run, `${process.execPath} ${file}`, { env: { NODE_PATH: path.join(ROOT, "node_modules") } });
    assert.equal(await output(client), block("clients.md", "text").trim());
  });

  it("the README's call prints what it says", async () => {
    const line = fill(linesOf("README.md", "curl"), { 4000: demo.port });
    const printed = await output(start(run, `${line} -s -w '\\n'`, { env: { no_proxy: "127.0.0.1" } }));
    assert.equal(printed, /this prints `(.*?)`/.exec(read("../README.md"))[1]);
  });

  it("curl follows a live result", async () => {
    const [follow, count] = [":changes", "background"].map((text) => block(PROTOCOLS, "sh", text).trim());
    const curl = (line) =>
      start(run, `${fill(line, { 4000: demo.port })} -s -w '\\n'`, { env: { no_proxy: "127.0.0.1" } });
    const stream = curl(follow);
    await stream.waitLine(/data: true/);
    const votes = Number(await output(curl(count)));
    await output(curl(fill(count, { "/count": "/vote" })));
    await eventually(() => stream.lines.filter((line) => line === "data: true").length > 1, "the second notice");
    assert.equal(await output(curl(count)), `${votes + 1}`);
    await stream.kill();
  });

  it("curl calls a function", async () => {
    const curl = async (text) => {
      const line = fill(block("http.md", "sh", text), { 4000: demo.port });
      return (await promisify(execFile)("sh", ["-c", line], { env: { ...run.env, no_proxy: "127.0.0.1" } })).stdout;
    };
    assert.deepEqual(JSON.parse(await curl("get_user?")), JSON.parse(block("http.md", "json", "email")));
    assert.equal(JSON.parse(await curl("Idempotency-Key")), "hello");
  });

  it("the admin port has the metrics of the reference, and no others", async () => {
    const admin = /127\.0\.0\.1:(\d+)/.exec(await demo.waitLine(/the admin port/))[1];
    const { body } = await httpGet(admin, "/metrics");
    const served = [...body.matchAll(/^# TYPE beamgate_(\w+)/gm)].map((m) => m[1]);
    const isServed = (row) => !/not in Prometheus|only with (workers|applications)/.test(row);
    const rows = (read("reference/metrics.md") + read("reference/counters.md")).match(/^\| `.*/gm).filter(isServed);
    const cells = rows.map((row) => row.split("|")[1].replace(/\(.*\)/, ""));
    const listed = cells.flatMap((cell) => [...cell.matchAll(/`(\w+)[`{]/g)].map((m) => m[1]));
    assert.deepEqual(served.filter((name) => !listed.includes(name)), []);
    assert.deepEqual(listed.filter((name) => !served.includes(name)), []);
  });

  it("the stream ends with done", async () => {
    const printed = [];
    const channel = socket.channel("api:lobby");
    channel.join();
    evaluate(block("clients.md", "js", "countdown"), { channel, console: { log: (x) => printed.push(x) } });
    await eventually(() => printed.includes("done"), "the end of the stream");
    assert.deepEqual([printed[0], printed[1].result], ["init", { from: 3 }]);
    assert.deepEqual(printed.slice(2), [{ left: 3 }, { left: 2 }, { left: 1 }, { left: 0 }, "done"]);
  });

  it("raw frames get the answers that the page shows", async () => {
    const conn = await Conn.open(demo, /websocket\?([^`]*)`/.exec(read(PROTOCOLS))[1]);
    for (const line of block(PROTOCOLS, "text", "phx_join").trim().split("\n")) {
      if (line[0] === ">") conn.send(line.slice(2));
      else assert.deepEqual(await conn.recvJson(), JSON.parse(line.slice(2)));
    }
    await conn.close();
  });

  it("the relay example gets its own message", async () => {
    const printed = [];
    const log = (...words) => printed.push(words.join(" "));
    evaluate(block("messages.md", "js", "relay_msg"), { socket, console: { log } });
    await eventually(() => printed.length, "a message");
    assert.deepEqual(printed, ["42: Hello"]);
  });

  it("the presence example lists its user", async () => {
    const users = await new Promise((resolve) => {
      const code = block("messages.md", "js", "Presence");
      evaluate(code, { socket, Presence, showUsers: (list) => list.length && resolve(list) });
    });
    assert.deepEqual(users, [{ userId: "42", devices: 1 }]);
  });

  it("the recovery example loads everything at its first join", { timeout: atLast(0) }, async () => {
    const code = block("messages.md", "js", "recover");
    await new Promise((loadEverything) => evaluate(code, { socket, loadEverything }));
  });
});

describe("the topic pages", () => {
  let run;

  before(async () => {
    run = await Run.start();
  });
  after(() => run?.stop());

  // Adds to an excerpt what every file needs.
  function complete(text) {
    const socket = '  - path: /socket\n    channels: [{topic: "api:*"}]\n';
    if (/^auth:/.test(text)) text = `sockets:\n${socket}${text.replace(/^(?=.)/gm, "    ")}`;
    text = text.replace(/^acme: \{/m, '$&url: "https://127.0.0.1:1/directory", ');
    // `beamgate run` supplies the node and the port.
    if (text.includes("${BEAMGATE_NODE}"))
      text = text.replaceAll("${BEAMGATE_NODE}", "app@127.0.0.1").replace(/^listen: \{/m, "$&port: 4000, ");
    if (!/^node:/m.test(text)) text += "node: {name: beamgate@127.0.0.1}\n";
    if (!/^listen:/m.test(text)) text += "listen: {port: 4000}\n";
    if (!/^(sockets|applications):/m.test(text)) text += `sockets:\n${socket}`;
    return text;
  }

  // The indented blocks that begin with a section of the configuration.
  function indentedYaml(page) {
    const paragraphs = read(page).replace(/^```[^]*?^```/gm, "").split("\n\n");
    const isYaml = (text) => read("configuration.md").includes(`\n### ${/^ {4}(\w+):/.exec(text)?.[1]}\n`);
    return paragraphs.filter(isYaml).map((text) => `${text.replace(/^ {4}/gm, "")}\n`);
  }

  it("have YAML that passes --check", async () => {
    const pair = new Certs(run).authority();
    write(run.dir, "etc/fullchain.pem", fs.readFileSync(pair.crt));
    write(run.dir, "etc/privkey.pem", fs.readFileSync(pair.key));
    for (const name of ["cookie", "secret_key_base", "admin_token"]) write(run.dir, `etc/${name}`, "s".repeat(64));
    const pages = userPages();
    const examples = pages.flatMap((page) => [...blocks(page, "yaml"), ...indentedYaml(page)]);
    assert.ok(examples.length >= 10);
    for (const text of examples) {
      const file = write(run.dir, "check.yml", complete(text).replaceAll("/etc/beamgate", `${run.dir}/etc`));
      await output(start(run, `beamgate --check ${file}`, { env: PRODUCTION }));
    }
  });

  it("speak TOON with phoenix.js", async (t) => {
    const gateway = await run.gateway(complete(block(PROTOCOLS, "yaml")).replace("4000", "@PORT@"), {
      args: ["--cookie-file", run.cookieFile],
    });
    const here = { 4000: gateway.port, "params:": "transport, params:" };
    const code = fill(block(PROTOCOLS, "js", "toon.encode"), here);
    const toon = await import("@toon-format/toon");
    const socket = evaluate(`${code}return socket;`, { Socket, toon, transport: WebSocket });
    t.after(() => socket.disconnect());
    socket.connect();
    const joined = new Promise((resolve) => socket.channel("api:lobby").join().receive("ok", resolve));
    await within(atLast(5000), joined, "the join");
    socket.disconnect();
    await gateway.stop();
  });

  it("manage a relay group by rpc", async () => {
    const node = await run.beam("app");
    const gateway = await run.gateway(complete(block("messages.md", "yaml", "relay")).replace("4000", "@PORT@"), {
      args: ["--cookie-file", run.cookieFile],
    });
    const statuses = "Map.new(info.members, fn {user, member} -> {user, member.status} end)";
    const members = await node.run(block("messages.md", "elixir", "create_group") + statuses);
    assert.equal(members, '%{"ann" => :active, "bob" => :active}');
    await gateway.stop();
  });
});
