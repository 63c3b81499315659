// Each permission, role and list of functions holds by each way of calling, also against names that are nearly right.
// @quick
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, ctl, eventually, freePort, httpGet, sleep } = require("../harness");
const { CLIENT_DOORS, DOORS } = require("../support/doors");
const { bearer, jwt, post } = require("../support/http_client");

const FUNCTIONS = {
  open: "check_permission: false",
  open_too: "check_permission: false",
  users: "check_permission: :any_authenticated",
  role: 'check_permission: {:role, ["owner", "admin"]}',
  owner: 'check_permission: {:arg, "id"}',
  callback: "permission_callback: {Doors, :is_ann?, []}",
  hook: "before_execute: {Doors, :only_ann}",
  off: "disabled: true",
  encoded: "result_encoder: {Map, :delete, [:secret]}",
  masked: "after_execute: {Doors, :mask}",
};
const SERVICES = ["shop", "shop2"];
const SOURCE = `defmodule Doors do
  def run(name, id, info) do
    File.write!("runs", "#{name}\\n", [:append, :raw])
    {:ok, %{answer: "#{name} of #{id} for #{info.user_id}.", secret: "SECRET"}}
  end

  def is_ann?(request), do: request.user_id == "ann"
  def only_ann(request, config), do: if(is_ann?(request), do: {:ok, request, config}, else: {:error, :forbidden})
  def mask(_, _, response), do: %{response | result: Map.drop(response.result, [:secret, "secret"])}

  def configs(service) do
    {:ok, for {type, fields} <- [${Object.entries(FUNCTIONS).map(([type, fields]) => `${type}: [${fields}]`)}] do
      own = [mfa: {Doors, :run, ["#{service}/#{type}"]}, request_info: true, timeout: 120_000, hook_timeout: 120_000]
      TestPusher.fun(service, "#{type}", :run, [{"id", :string}], own ++ fields)
    end}
  end
end
:ok`;
const entry = (name) => `{service: ${name}, nodes: [svc@127.0.0.1], module: Doors, function: configs, args: [${name}]}`;
const settings = (channel, more = "") => `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /socket
    id: "users:{user_id}"
    origins: ["https://shop.test", "https://*.app.test:8443"]
    auth: [{type: jwt, algorithm: HS256, secret: ${"s".repeat(32)}, roles_path: roles}, {type: none}]
    channels: [{topic: "api:*", event: api, ${channel}}]
services: [${SERVICES.map(entry)}]
functions: [{match: "*/*", read_only: true}]
limits: {connects_per_s: 100000, connects_per_s_per_address: 100000}
http_api: {path: /api, openapi: {public: true}}
mcp: {path: /mcp, functions: ["*/*"]}
${more}`;

const GUEST = {};
const ANN = { user: "ann" };
const NOT_ANN = ["an", "anna", "Ann", "joann"].map((user) => ({ user }));
const withRoles = (...roles) => ({ user: "ann", roles });
const ADMINS = [withRoles("admin"), withRoles("owner"), withRoles("guest", "admin"), withRoles("admin", "guest")];
const NO_ADMINS = [
  ...["admin_readonly", "adm", "Admin", "superadmin", "owner admin"].map((role) => withRoles(role)),
  withRoles("ad", "min"),
  withRoles(),
  { user: "admin" },
  GUEST,
];
// Each function with the callers whom it admits, and those whom it refuses. The argument is "ann".
const PERMISSIONS = {
  users: [[ANN], [GUEST]],
  role: [ADMINS, NO_ADMINS],
  owner: [[ANN], [...NOT_ANN, GUEST]],
  callback: [[ANN], [...NOT_ANN, GUEST]],
  hook: [[ANN], [...NOT_ANN, GUEST]],
  off: [[], [ANN, ADMINS[0]]],
};
let run, usual, staff, listed, adminPort;

const runs = () => fs.readFileSync(`${run.dir}/runs`, "utf8");

// Returns the answer. `admits` says whether the function must run for this caller, or must not.
async function check(door, gateway, caller, name, admits) {
  const [service, type] = name.split("/");
  const earlier = runs().length;
  const answer = await DOORS[door](gateway, caller, { service, type, args: { id: "ann" } });
  const seen = [runs().slice(earlier), answer.includes(`${name} of ann for ${caller.user ?? ""}.`)];
  assert.deepEqual(seen, [admits ? `${name}\n` : "", admits], `${name} for ${JSON.stringify(caller)}: ${answer}`);
  return answer;
}

before(async () => {
  run = await Run.start();
  fs.writeFileSync(`${run.dir}/runs`, "");
  const node = await run.beam("svc");
  await node.run(SOURCE);
  adminPort = await freePort();
  const texts = {
    usual: settings("require_verified_user_id: false"),
    staff: settings("roles: [owner, admin]"),
    listed: settings('functions: ["shop/open"]', `console: {enabled: true}\nadmin: {port: ${adminPort}}`),
  };
  [usual, staff, listed] = await Promise.all(Object.entries(texts).map(([name, text]) => run.gateway(text, { name })));
  usual.caller = node;
  await node.run(`true = Node.connect(:"${usual.node}")`);
  for (const gateway of [usual, staff, listed]) {
    const call = { service: "shop", type: "open", args: { id: "ann" } };
    await eventually(async () => /of ann/.test(await DOORS.MCP(gateway, ADMINS[0], call)), "the tools are loaded");
  }
});
after(() => run?.stop());

for (const door of Object.keys(DOORS)) {
  it(`${door}: a function runs only for those whom its permission admits (E-052, E-053)`, async () => {
    for (const [type, [admitted, refused]] of Object.entries(PERMISSIONS)) {
      for (const caller of admitted) await check(door, usual, caller, `shop/${type}`, true);
      for (const caller of refused) await check(door, usual, caller, `shop/${type}`, false);
    }
  });

  it(`${door}: an encoder and an after hook hide what they remove`, async () => {
    assert.match(await check(door, usual, ANN, "shop/open", true), /SECRET/);
    for (const type of ["encoded", "masked"])
      assert.doesNotMatch(await check(door, usual, ANN, `shop/${type}`, true), /SECRET/, type);
  });
}

for (const door of Object.keys(CLIENT_DOORS)) {
  it(`${door}: a channel's roles are compared whole`, async () => {
    for (const caller of ADMINS) await check(door, staff, caller, "shop/open", true);
    for (const caller of NO_ADMINS) await check(door, staff, caller, "shop/open", false);
  });

  it(`${door}: a channel's list of functions is compared whole (F-5700)`, async () => {
    await check(door, listed, ANN, "shop/open", true);
    for (const name of ["shop/open_too", "shop2/open"]) await check(door, listed, ANN, name, false);
  });

  it(`${door}: an Origin is compared in its scheme, its whole host and its port (P-009)`, async () => {
    const from = (origin, admits) => check(door, usual, { ...ANN, origin }, "shop/open", admits);
    for (const origin of ["https://shop.test", "https://a.app.test:8443"]) await from(origin, true);
    for (const host of ["myshop.test", "shop.test.other.test", "a.shop.test", "myapp.test:8443", "a.app.test:844"])
      await from(`https://${host}`, false);
    for (const origin of ["http://shop.test", "null"]) await from(origin, false);
  });

  it(`${door}: a wrong token is refused, although a right one has just passed and guests may enter`, async () => {
    const token = jwt("ann");
    const [head, body, signature] = token.split(".");
    const wrong = [`${head}.${jwt("eve").split(".")[1]}.${signature}`, `${head}.${body}.`, token.slice(0, -4)];
    for (const other of [...wrong, jwt("ann", { exp: 1 })]) {
      await check(door, usual, { ...ANN, token }, "shop/open", true);
      await check(door, usual, { ...ANN, token: other }, "shop/open", false);
    }
  });
}

it("no description for clients has a function that no socket offers, or a permission (F-5700)", async () => {
  const tools = await post(listed, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/list" });
  const page = (path) => eventually(async () => /shop\W/.exec((await listed.get(path)).body)?.input, path);
  for (const text of [tools.text, await page("/functions.json"), await page("/api/openapi.json")]) {
    assert.match(text, /shop[/_]open"|"request_type":"open"/);
    assert.doesNotMatch(text, /open_too|shop2|masked|"permission"/);
  }
  assert.match((await httpGet(adminPort, "/functions.json")).body, /"open_too".*"permission"/s);
});

it("an Idempotency-Key is replayed only to its user, for its service and its function", async () => {
  const ask = async (user, name) => {
    const headers = { ...bearer(jwt(user)), "idempotency-key": "k" };
    const answer = await post(usual, `/api/${name}`, { id: "1" }, headers);
    assert.equal(answer.json.answer, `${name} of 1 for ${user}.`);
    return answer.headers["idempotent-replayed"];
  };
  for (const replayed of [undefined, "true"])
    for (const user of ["ann", "anna", "127.0.0.1"])
      for (const name of ["shop/open", "shop/open_too", "shop2/open"]) assert.equal(await ask(user, name), replayed);
});

it("a token that was checked is trusted for no more than a second beyond its end", async () => {
  let token, endS;
  for (let lifeS = 0.5; !token; lifeS *= 2) {
    endS = Date.now() / 1000 + lifeS;
    const short = jwt("ann", { exp: endS });
    if ((await post(usual, "/api/shop/users", { id: "1" }, bearer(short))).status === 200) token = short;
    assert.ok(lifeS < 60);
  }
  await sleep(endS * 1000 + 1100 - Date.now());
  for (const door of Object.keys(CLIENT_DOORS)) await check(door, usual, { ...ANN, token }, "shop/users", false);
});

const DISCONNECTS = {
  "ctl with an id": () => ctl(usual, "disconnect", "users:ann"),
  "ctl with a user": () => ctl(usual, "disconnect", "--user=ann"),
  rpc: () => usual.caller.run(`:rpc.call(:"${usual.node}", Beamgate, :disconnect, ["users:ann"])`),
};
for (const [way, disconnect] of Object.entries(DISCONNECTS))
  it(`a disconnect by ${way} closes all sockets of that user, and no others`, async () => {
    const open = ({ user }) => Conn.open(usual, `vsn=2.0.0&token=${jwt(user)}`);
    const [own, others] = await Promise.all([[ANN, ANN], NOT_ANN].map((users) => Promise.all(users.map(open))));
    await disconnect();
    for (const conn of own) assert.match(await conn.recv(), /^\(WS close/);
    for (const conn of others) {
      conn.send([null, "1", "phoenix", "heartbeat", {}]);
      assert.match(await conn.recv(), /phx_reply/);
      conn.terminate();
    }
  });
