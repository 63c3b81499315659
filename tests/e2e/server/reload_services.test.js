// After a reload, clients get the functions that a start with the same file would give them (N-9600).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run, ctl, eventually } = require("../harness");
const { call, compile, startNode } = require("../support/hooks_rig");

// The version never changes, and the next pull is a day away.
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: safe, nodes: [old@127.0.0.1], module: Supporter, function: get_config, args: [first],
  version_module: Supporter, version_function: version}]
pull: {interval_ms: 86400000}
security: {mfa_allowlist: [Listed]}\n`;

const SERVICE = `defmodule Listed, do: def(echo(note), do: note)
defmodule Unlisted, do: def(echo(note), do: note)

defmodule Supporter do
  def version, do: {:ok, "1"}
  def get_config(name), do: {:ok, [config("#{name}", Listed), config("unlisted", Unlisted)]}

  defp config(name, module) do
    %PhoenixGenApi.Structs.FunConfig{service: "safe", request_type: name, nodes: [node()], choose_node_mode: :random,
      timeout: 60_000, response_type: :sync, mfa: {module, :echo, []}, arg_types: %{"note" => :string},
      arg_orders: ["note"]}
  end
end`;

let run;

before(async () => {
  run = await Run.start();
  await compile(run, { old: SERVICE });
  await startNode(run, "old");
});
after(() => run?.stop());

for (const [name, more, skip] of [["alone", ""], ["workers", "workers: 2", LINUX_ONLY]])
  it(`takes a changed service beside an allowlist, and a changed allowlist (${name})`, { skip }, async () => {
    const gateway = await run.gateway(SETTINGS + more, { name });
    const serves = async (type) => (await call(gateway, "ada", type, "hello")).success;
    async function reload(from, to) {
      fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(from, to));
      return (await ctl(gateway, "--json", "reload")).json.changed;
    }
    await eventually(() => serves("first"), "the first pull");

    assert.deepEqual(await reload("[first]", "[second]"), ["services[0].args"]);
    await eventually(async () => (await serves("second")) && !(await serves("first")), "the new arguments count");
    assert.match((await ctl(gateway, "services")).out, /safe +configured/);
    assert.equal(await serves("unlisted"), false);

    assert.deepEqual(await reload("[Listed]", "[Listed, Unlisted]"), ["security.mfa_allowlist"]);
    await eventually(() => serves("unlisted"), "the refused function is read again");
    await reload("[Listed, Unlisted]", "[Listed]");
    assert.deepEqual([await serves("second"), await serves("unlisted")], [true, false]);
    await gateway.stop();
  });
