// The same application alone and under `beamgate run`, compared in what it sees and what a visitor gets.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, ROOT, Run, eventually, freePort, httpGet } = require("../harness");
const { write } = require("../support/manual");
const { buildUmbrella, connects, inTerminal } = require("../support/run_rig");

let run, umbrella;
let count = 0;

const UNSHARE = ["unshare", "--user", "--map-root-user"];
const namespaces = spawnSync(UNSHARE[0], [...UNSHARE.slice(1), "--uts", "--pid", "--fork", "true"]).status === 0;
const needsNamespaces = { skip: !namespaces && "needs user namespaces" };

// Without flags the application runs alone. via is a command that runs the rest.
function start(command, port, variables, { flags, via = [] } = {}) {
  const defaults = { ENDPOINTS: "Shop:any:PORT:true", SHOP: "Shop", RELEASE_NODE: `node${++count}@127.0.0.1` };
  const env = { ...umbrella.env, ...defaults, PORT: `${port}`, ...variables };
  const [program, ...args] = [...via, ...(flags ? [BINARY, "run", ...flags, "--"] : []), ...command];
  const app = run.add(new Child(flags ? "run" : "alone", program, args, { env, cwd: umbrella.cwd }));
  app.get = async (target) => (await httpGet(port, target)).body;
  app.open = () => app.waitLine(flags ? /the port is open/ : /SHOP has started/).then(() => app);
  app.end = () => app.kill().then(() => eventually(async () => !(await connects(port)), "the port closes"));
  return app;
}

// Asserts that `observe` gives the same with and without `run`, and returns that.
async function same(way, variables, flags, observe) {
  const port = await freePort();
  const seen = [];
  for (const how of [{}, { flags }]) {
    const app = await start(umbrella.commands[way](), port, variables(port), how).open();
    seen.push(await observe(app, port));
    await app.end();
  }
  assert.deepEqual(seen[1], seen[0]);
  return { ...seen[0], port };
}

const links = async (app, port) => ({ url: await app.get("/url"), fromOutside: await connects(port, "127.0.0.2") });
const printed = async (app, port) => ({ ...(await links(app, port)), line: await app.waitLine(/^Access/) });

describe("an application under beamgate run", () => {
  before(async () => {
    run = await Run.start();
    umbrella = buildUmbrella(run);
  });
  after(() => run?.stop());

  for (const [way, observe] of Object.entries({ Mix: printed, "a release": links })) {
    const cases = {
      "PORT": () => ({}),
      "PORT, also in its url": () => ({ URL_HAS_PORT: "1" }),
      "a fixed port": (port) => ({ ENDPOINTS: `Shop:any:${port}:true` }),
    };
    for (const [what, variables] of Object.entries(cases)) {
      it(`links to the public port, as ${way} on ${what} (N-2101)`, async () => {
        const { url, port } = await same(way, variables, [], observe);
        assert.equal(url, `http://shop.test:${port}`);
      });
    }

    it(`keeps serving after SIGTERM by its own handler, as ${way} (N-2104)`, async () => {
      const stops = async (app) => {
        app.process.kill("SIGTERM");
        await app.waitLine(/the handler has SIGTERM/);
        const page = await app.get("/").catch((error) => error.code);
        await app.get("/stop").catch(() => {});
        const { code } = await app.exited;
        return { page, code, heard: app.lines.filter((line) => /has SIGTERM/.test(line)).length };
      };
      const { page, code, heard } = await same(way, () => ({ SHOP: "handler Shop" }), [], stops);
      assert.deepEqual([page, code, heard], ["Shop.Endpoint", 0, 1]);
    });
  }

  it("stays on loopback in development and in a release", async () => {
    const cases = [
      ["Mix", { ENDPOINTS: "Shop:loopback3:PORT:true", DEVELOPMENT: "1" }, []],
      ["a release", { ENDPOINTS: "Shop:loopback3:PORT:true" }, []],
    ];
    for (const [way, variables, flags] of cases) {
      const observe = async (_, port) => ({ at: [await connects(port, "127.0.0.3"), await connects(port)] });
      assert.deepEqual((await same(way, () => variables, flags, observe)).at, [true, false]);
    }
  });

  it("opens an endpoint on loopback to all addresses only if --address says so", async () => {
    for (const flags of [[], ["--address", "0.0.0.0"]]) {
      const [port, variables] = [await freePort(), { ENDPOINTS: "Shop:loopback:PORT:true" }];
      const app = await start(umbrella.commands["a release"](), port, variables, { flags }).open();
      assert.equal(await connects(port, "127.0.0.2"), flags.length > 0);
      await app.end();
    }
  });

  it("can name its node itself (N-2102)", async () => {
    const observe = async (app) => ({ node: await app.get("/node") });
    const { node } = await same("Mix", () => ({ SHOP: "name:own@127.0.0.1 Shop" }), [], observe);
    assert.equal(node, "own@127.0.0.1");
  });

  it("can stop distribution before it names its node (N-2102)", async () => {
    const observe = async (app) => ({ node: await app.get("/node") });
    const { node } = await same("Mix", () => ({ SHOP: "unname name:own@127.0.0.1 Shop" }), [], observe);
    assert.equal(node, "own@127.0.0.1");
  });

  it("is served after its own Node.start/2 has failed (N-2102)", async () => {
    const app = await start(umbrella.commands.Mix(), await freePort(), { SHOP: "misname Shop" }, { flags: [] }).open();
    assert.match(await app.get("/node"), /^umbrella-\w{12}@127/);
    await app.end();
  });

  it("takes the suffix when another VM is quicker to take the name (N-2102)", async (t) => {
    const port = await freePort();
    // This epmd lists no names, as if each had been taken a moment after the question.
    const late = net.createServer((client) =>
      client.on("error", () => {}).once("data", (request) => {
        if (request.toString("latin1", 2) === "n") return client.end(Buffer.alloc(4));
        const epmd = net.connect(run.epmdPort, "127.0.0.1").on("error", () => client.destroy());
        epmd.write(request);
        client.on("close", () => epmd.destroy()).pipe(epmd).pipe(client);
      }),
    );
    const latePort = await freePort();
    await new Promise((resolve) => late.listen(latePort, "127.0.0.1", resolve));
    t.after(() => late.close());
    const first = "elixir -e 'IO.puts(node()); File.touch!(System.get_env(~s(MARK))); Process.sleep(:infinity)'";
    const script = `${first} & until [ -e "$MARK" ]; do sleep 0.1; done; ERL_EPMD_PORT=${latePort} exec "$@"`;
    const command = ["sh", "-c", script, "sh", ...umbrella.commands.Mix()];
    const app = await start(command, port, { MARK: path.join(run.dir, "named") }, { flags: [] }).open();
    const [stable] = (await app.waitLine(/^umbrella-/)).split("@");
    assert.match(await app.get("/node"), new RegExp(`^${stable}-\\d+@`));
    await app.kill("SIGTERM");
  });

  // Under IEx, Logger starts beside the agent. It saves this configuration, and puts it back when Mix restarts it.
  it("has Logger's own configuration while its node gets a name (N-2102)", async () => {
    const print = "erlang:display({filters, maps:get(filters, logger:get_primary_config())})";
    const variables = { ERL_AFLAGS: `-eval 'sys:install(kernel_sup, {fun(_, _, _) -> ${print}, done end, none})'` };
    const app = start(["elixir", "-e", ":ok"], await freePort(), variables, { flags: [] });
    await app.exited;
    assert.match(app.log(), /\{filters,\[\]\}/);
  });

  it("starts no application before its node has the name, and keeps a setting of that moment (N-2102)", async () => {
    const beside = [
      "application:start(crypto), erlang:display({started_on, node()})",
      "application:set_env(kernel, inet_dist_use_interface, {127, 0, 0, 9})",
    ].map((code) => `spawn(fun() -> ${code} end)`);
    const hook = `fun(_, _, _) -> ${beside}, timer:sleep(300), done end`;
    const variables = { ERL_AFLAGS: `-eval 'sys:install(kernel_sup, {${hook}, none})'` };
    const app = await start(umbrella.commands.Mix(), await freePort(), variables, { flags: [] }).open();
    assert.match(app.log(), /started_on,'umbrella-/);
    assert.match(await app.get("/settings"), /inet_dist_use_interface: \{127, 0, 0, 9\}/);
    await app.end();
  });

  it("is served although its endpoint has a name long before it has options (N-2100)", async () => {
    const variables = { ENDPOINTS: "Admin:loopback:9101:true Shop:any:PORT:true", SHOP: "slow:Shop" };
    const app = await start(umbrella.commands["a script"](), await freePort(), variables, { flags: [] }).open();
    assert.equal(await app.get("/"), "Shop.Endpoint");
    assert.doesNotMatch(app.log(), /level=warning/);
    await app.end();
  });

  it("gets one warning for a port that leads past the gateway, and the gateway's own URL (N-2170)", async () => {
    const [port, third] = [await freePort(), await freePort()];
    for (const [variables, warning] of [
      [{ HTTPS: "PORT", ENDPOINTS: "Shop:any:0:true" }, new RegExp(`port ${port} now speaks plain HTTP`)],
      [{ HTTPS: "1" }, /HTTPS itself on port 8443.*listen.tls_key/],
      [{ ENDPOINTS: `Shop:any:${third}:true` }, new RegExp(`port ${third} whatever PORT says`)],
    ]) {
      const app = await start(umbrella.commands["a release"](), port, variables, { flags: [] }).open();
      const warnings = app.lines.filter((line) => /level=warning/.test(line));
      assert.equal(warnings.length, 1, app.log());
      assert.match(warnings[0], warning);
      assert.ok(app.log().includes(`url="http://shop.test:${port}/"`), app.log());
      await app.end();
    }
  });

  it("takes HTTP/2 beside HTTP/1.1 on a plain port (N-2171)", async () => {
    const port = await freePort();
    const app = await start(umbrella.commands["a release"](), port, {}, { flags: [] }).open();
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    const status = await new Promise((resolve) => {
      const stream = session.request({ ":path": "/" }).on("error", () => {});
      stream.on("response", (head) => resolve(head[":status"])).on("close", () => resolve("refused"));
    });
    session.destroy();
    assert.deepEqual([status, await app.get("/")], [200, "Shop.Endpoint"]);
    await app.end();
  });

  it("shows root the control socket of another user (N-070)", needsNamespaces, async () => {
    const socket = write(run.dir, "tmp/beamgate-65534/beamgate.7.sock", "");
    const env = { PATH: process.env.PATH, TMPDIR: path.join(run.dir, "tmp") };
    const { status, stderr } = spawnSync(UNSHARE[0], [...UNSHARE.slice(1), BINARY, "ctl", "health"], { env });
    assert.equal(status, 3);
    assert.ok(stderr.includes(`Another user has the socket "${socket}"`), `${stderr}`);
  });

  it("boots beside a configured module whose @on_load calls the application controller", async () => {
    const [folder, port] = [path.join(run.dir, "on_load"), await freePort()];
    const source = `-module('Elixir.Client'). -on_load(init/0).
      init() -> application:set_env(shop, loaded, true, [{timeout, infinity}]).\n`;
    assert.equal(spawnSync("erlc", ["-o", folder, write(folder, "Elixir.Client.erl", source)]).status, 0);
    const variables = { ERL_AFLAGS: `-pa ${folder}`, ADMIN: "client" };
    const app = await start(umbrella.commands.Mix(), port, variables, { flags: [] }).open();
    assert.equal(await app.get("/url"), `http://shop.test:${port}`);
    await app.end();
  });

  async function nodeName(port, variables, via) {
    const app = await start(umbrella.commands.Mix(), port, variables, { flags: [], via }).open();
    const name = await app.get("/node");
    await app.kill("SIGTERM");
    return name;
  }

  it("has the same node name at each start, also without a HOME to write to", async () => {
    const port = await freePort();
    assert.equal(await nodeName(port, { HOME: "/proc/none", MIX_HOME: run.dir }), await nodeName(port));
  });

  it("has another node name on another machine", needsNamespaces, async () => {
    const port = await freePort();
    const on = (host) => [...UNSHARE, "--uts", "sh", "-c", `hostname ${host} && exec "$@"`, "sh"];
    const [first, second] = [await nodeName(port, {}, on("web1")), await nodeName(port, {}, on("web2"))];
    assert.notEqual(first, second);
    assert.equal(await nodeName(port, {}, on("web1")), first);
  });

  it("finishes a migration that SIGTERM meets in a container", needsNamespaces, async () => {
    const signalled = path.join(run.dir, "signalled");
    const wait = `for i in $(seq 600); do [ -e ${signalled} ] && break; sleep 0.1; done`;
    const migration = `echo migrating; ${wait}; sleep 1; echo migrated`;
    const script = `sh -c '${migration}' && echo server`;
    const app = start(["sh", "-c", script], await freePort(), {}, { flags: [], via: [...UNSHARE, "--pid", "--fork"] });
    await app.waitLine(/^migrating/);
    const { pid } = app.process;
    process.kill(Number(fs.readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")), "SIGTERM");
    fs.writeFileSync(signalled, "");
    await app.exited;
    assert.match(app.log(), /migrated/);
  });

  for (const flags of [[], ["--workers", "2"]]) {
    it(`gets one line from the gateway's start, with the URL ${flags.join(" ")}`, async () => {
      const port = await freePort();
      const app = await start(umbrella.commands["a release"](), port, {}, { flags }).open();
      assert.equal(await app.get("/"), "Shop.Endpoint");
      const said = app.lines.filter((line) => /level=info/.test(line));
      assert.equal(said.length, 1, app.log());
      assert.match(said[0], new RegExp(`the port is open" url="http://shop.test:${port}/"`));
      await app.kill("SIGTERM");
    });
  }

  // The task is the real one. Only the path of the program is given.
  const asMixTask = () => {
    const code = `defmodule Mix.Tasks.Compile.Beamgate, do: def(program, do: "${run.dir}/program")
      Mix.start()
      for file <- ~w(beamgate/platform mix/tasks/beamgate), do: Code.require_file("${ROOT}/erl_src/lib/#{file}.ex")
      Mix.Tasks.Beamgate.run(System.argv())`;
    fs.copyFileSync(BINARY, path.join(run.dir, "program"));
    return ["elixir", "-e", code, "--"];
  };

  const withoutCompiler = () => {
    const failing = write(run.dir, "no-cc/cc", "#!/bin/sh\nexit 1\n");
    fs.chmodSync(failing, 0o755);
    return ["env", `PATH=${path.dirname(failing)}:${process.env.PATH}`, ...asMixTask()];
  };

  const asPackage = () => {
    const built = spawnSync("sh", ["rel/exec_nif.sh", "cc", path.join(run.dir, "beamgate_exec.so")], { cwd: ROOT });
    assert.equal(built.status, 0, `${built.stderr}`);
    return withoutCompiler();
  };

  it("names the command for IEx where Mix cannot hand over the terminal, and runs others quietly", async () => {
    const task = async (...command) => {
      const words = [...withoutCompiler(), "run", "--", ...command];
      const app = start(inTerminal(words), await freePort(), { SHELL: "/bin/sh" });
      return { code: (await app.exited).code, log: app.log() };
    };
    const iex = await task("iex", "-e", "IO.puts(6 * 7000.5)");
    assert.equal(iex.code, 1, iex.log);
    assert.ok(iex.log.includes(`${run.dir}/program run -- iex -e 'IO.puts(6 * 7000.5)'`), iex.log);
    assert.doesNotMatch(iex.log, /42003\.0/);
    const other = await task("echo", "has run");
    assert.match(other.log, /has run/);
    assert.doesNotMatch(other.log, /terminal|compiler/);
  });

  it("lets the Mix task end after its command, on SIGTERM without a terminal (N-2106)", async () => {
    const ended = path.join(run.dir, "ended");
    const slow = `trap 'sleep 2; touch ${ended}; exit' TERM; echo has started; while sleep 0.1; do :; done`;
    const app = start([...asMixTask(), "run", "--", "sh", "-c", slow], await freePort());
    await app.waitLine(/has started/);
    // The harness waits for the pipes, which the children hold too.
    const exit = new Promise((resolve) => app.process.once("exit", (code) => resolve([code, fs.existsSync(ended)])));
    await app.kill("SIGTERM");
    assert.deepEqual(await exit, [0, true], app.log());
  });

  const ways = { "beamgate run": () => [BINARY], "mix beamgate run": asMixTask, "the package's NIF": asPackage };
  for (const [how, program] of Object.entries(ways)) {
    it(`has IEx, straight lines and Ctrl-C by ${how} (N-2106)`, async () => {
      const port = await freePort();
      const command = [...program(), "run", "--", "iex", "-S", "mix", "run", "--no-compile"];
      const app = start(inTerminal(command), port, { TERM: "xterm", SHELL: "/bin/sh" });
      let screen = "";
      app.process.stdout.on("data", (text) => (screen += text));
      const shows = (pattern) => eventually(() => pattern.test(screen), `${pattern} in ${app.log()}`);
      const type = (text) => app.process.stdin.write(text);
      assert.ok((await app.waitLine(/the port is open/)).endsWith("\x1b[0m\r"), app.log());
      await shows(/iex\(/);
      type("\x03");
      await shows(/\(c\)ontinue/);
      type("c\n");
      await eventually(() => type("6 * 7000\n") && /42000/.test(screen), "IEx answers");
      assert.equal(await app.get("/"), "Shop.Endpoint");
      assert.doesNotMatch(screen, /closing clients/);
      type("System.halt(3)\n");
      assert.equal((await app.exited).code, 3);
    });
  }
});
