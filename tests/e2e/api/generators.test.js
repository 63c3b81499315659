// Clients that other projects generate from the OpenAPI document, and the official MCP clients, call one service.
// @clients installs them from npm, conda-forge and PyPI
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { createRequire } = require("node:module");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { ROOT, Run, eventually } = require("../harness");
const install = require("../support/clients/install");

const SUPPORT = path.join(__dirname, "../support");
const EXPECTED = `nil - - -
values ann guest 7 a
records 3000000000 - inner
union card 4242 5000000000
numbers 3000000001 0.1234567891
dates 2026-03-01 10
scalars open x1
declared out_of_stock too_many 3
fields is taken
`;
let run, url, document;

// Makes a folder with the document and a program. Returns it, and a function that runs a command there.
function project(program, more = {}) {
  const cwd = fs.mkdtempSync(path.join(run.dir, "project-"));
  fs.writeFileSync(path.join(cwd, "api.json"), document);
  fs.copyFileSync(path.join(SUPPORT, "clients", program), path.join(cwd, program));
  const exec = (command, ...args) =>
    promisify(execFile)(command, args, { cwd, env: { ...process.env, ...more } }).then(
      ({ stdout }) => stdout,
      (error) => assert.fail(`${path.basename(command)}: ${error.stdout}${error.stderr}`),
    );
  return { cwd, exec };
}

const onlyFolderIn = (...parts) => path.join(...parts, fs.readdirSync(path.join(...parts))[0]);

before(async () => {
  run = await Run.start();
  const svc = await run.beam("svc");
  await svc.run(`Code.require_file("${ROOT}/tests/gen_api/standins.exs"); :ok`);
  await svc.run("Application.put_env(:phoenix, :json_library, Jason)");
  await svc.run(`modules = Enum.flat_map(~w(shop_types clients/ledger), &Code.compile_file("${SUPPORT}/#{&1}.exs"))
    for {module, beam} <- modules, do: File.write!("#{module}.beam", beam)
    Code.prepend_path("${run.dir}")`);
  const gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, auth: [{type: none}], channels: [{topic: "api:*", require_verified_user_id: false}]}]
services:
  - {service: ledger, nodes: ["svc@127.0.0.1"], module: Ledger, function: get_config}
  - {service: shop, nodes: ["svc@127.0.0.1"], module: Shop, function: get_config}
http_api: {path: /api, openapi: {public: true}}
mcp: {path: /mcp, functions: ["ledger/*"]}
`);
  url = `http://127.0.0.1:${gateway.port}`;
  await eventually(async () => {
    document = (await gateway.get("/api/openapi.json", { ms: 30000 })).body;
    return document.includes("Ledger.card") && document.includes("Shop.Order");
  }, "the types");
});
after(() => run?.stop());

it("C#, by NSwag", async (t) => {
  const modules = await install.npm(t, "nswag", ["nswag@latest"]);
  const root = modules && (await install.dotnet(t));
  if (!root) return;
  const env = { DOTNET_ROOT: root, DOTNET_CLI_TELEMETRY_OPTOUT: "1", DOTNET_SYSTEM_GLOBALIZATION_INVARIANT: "1" };
  const { cwd, exec } = project("Program.cs", env);
  const dotnet = (...args) => exec(path.join(root, "dotnet"), ...args);
  const nswag = path.join(modules, "nswag/bin/binaries/Net100");
  const options = ["/input:api.json", "/output:Client.cs", "/namespace:Generated"];
  await dotnet(path.join(nswag, "dotnet-nswag.dll"), "openapi2csclient", ...options);

  // The compiler is called directly, since a project would need NuGet.
  const libraries = onlyFolderIn(onlyFolderIn(root, "packs/Microsoft.NETCore.App.Ref"), "ref");
  const references = fs.readdirSync(libraries).filter((name) => name.endsWith(".dll"));
  fs.copyFileSync(path.join(nswag, "Newtonsoft.Json.dll"), path.join(cwd, "Newtonsoft.Json.dll"));
  const compiler = path.join(onlyFolderIn(root, "sdk"), "Roslyn/bincore/csc.dll");
  const sources = ["-out:Program.dll", "Program.cs", "Client.cs"];
  await dotnet(compiler, `-lib:${libraries}`, `-r:Newtonsoft.Json.dll,${references}`, ...sources);
  const runtimeOptions = { framework: { name: "Microsoft.NETCore.App", version: "10.0.0" } };
  fs.writeFileSync(path.join(cwd, "Program.runtimeconfig.json"), JSON.stringify({ runtimeOptions }));
  assert.equal(await dotnet("Program.dll", url), EXPECTED);
});

it("TypeScript, by openapi-typescript", async (t) => {
  const packages = ["openapi-typescript@latest", "openapi-fetch@latest", "typescript@5"];
  const modules = await install.npm(t, "typescript", packages);
  if (!modules) return;
  const { cwd, exec } = project("program.mts");
  fs.symlinkSync(modules, path.join(cwd, "node_modules"));
  await exec(`${modules}/.bin/openapi-typescript`, "api.json", "-o", "api.d.ts");
  await exec(`${modules}/.bin/tsc`, ..."--strict --skipLibCheck --module nodenext program.mts".split(" "));
  assert.equal(await exec(process.execPath, "program.mjs", url), EXPECTED);
});

it("Python, by openapi-python-client", async (t) => {
  const PATH = await install.python(t);
  if (!PATH) return;
  const { exec } = project("program.py", { PATH });
  const options = "--path api.json --meta none --output-path generated --fail-on-warning".split(" ");
  await exec("openapi-python-client", "generate", ...options);
  assert.equal(await exec("python3", "program.py", url), EXPECTED);
});

for (const [name, version, entries] of [
  ["@modelcontextprotocol/client", "latest", [""]],
  ["@modelcontextprotocol/sdk", "1.10", ["/client/index.js", "/client/streamableHttp.js"]],
]) {
  it(`MCP, by ${name}@${version}`, async (t) => {
    const modules = await install.npm(t, `mcp-${version}`, [`${name}@${version}`]);
    if (!modules) return;
    const sdk = Object.assign({}, ...entries.map((entry) => createRequire(modules)(name + entry)));
    const client = new sdk.Client({ name: "test", version: "1" });
    t.after(() => client.close());
    await client.connect(new sdk.StreamableHTTPClientTransport(new URL(`${url}/mcp`)));
    assert.ok((await client.listTools()).tools.some((tool) => tool.name === "ledger_profile"));
    const call = (tool, args) =>
      client.callTool({ name: tool, arguments: args }).then(({ content }) => JSON.parse(content[0].text));
    assert.equal((await call("ledger_profile", { nick: "ann" })).boss.id, 7);
    assert.deepEqual((await call("ledger_order", { count: 9 })).details, { max: 3 });
  });
}
