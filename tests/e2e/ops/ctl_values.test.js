// `beamgate ctl` shows whatever a function returns, and a client cannot write into its trace (O-5102, O-5103).
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Child, LINUX_ONLY, Run, config, ctl, eventually } = require("../harness");

const SERVICE = `Code.put_compiler_option(:debug_info, true)
{:module, _, beam, _} = defmodule Odd do
  def get_config, do: {:ok, [TestService.Supporter.fun("give", nil, [{"v", :string}], options())]}
  defp options, do: [service: "odd", mfa: {Odd, :give, []}, timeout: 60_000]
  @spec give(String.t()) :: {:ok, term} | {:error, {:not_found, String.t(), %{id: integer}}}
  def give("large"), do: {:ok, %{id: 18_446_744_073_709_551_615}}
  def give("gone"), do: {:error, {:not_found, "gone", %{id: 18_446_744_073_709_551_615}}}
  def give("zero"), do: {:ok, "a\\0b"}
  def give("key"), do: {:ok, %{"a\\0b" => "\\u009b"}}
end
File.write!("Elixir.Odd.beam", beam)`;
const LISTED = "services:\n  - {service: odd, nodes: [svc@127.0.0.1], module: Odd, function: get_config}";
const COUNTED = "rate_limiter: {global_limits: [{key: device_id, max_requests: 1000, window_ms: 600000}]}";

let run;

before(async () => {
  run = await Run.start();
  await (await run.beam("svc")).run(SERVICE);
});
after(() => run?.stop());

for (const [name, more, skip] of [["alone", "", false], ["workers", "workers: 2", LINUX_ONLY]]) {
  describe(name, { skip }, () => {
    let gateway, socket, conn;
    before(async () => {
      socket = `${run.dir}/${name}.sock`;
      const text = `${config().replace("services:", LISTED)}\ncontrol: {socket: ${socket}}\n${COUNTED}\n${more}\n`;
      gateway = await run.gateway(text, { name });
      conn = await (await Conn.open(gateway)).join();
    });
    after(() => conn?.close());

    it("call prints an integer beyond 63 bits, and U+0000", async () => {
      const expected = { large: '{"id":18446744073709551615}', zero: '"a\\u0000b"', key: '{"a\\u0000b":"\\u{9b}"}' };
      for (const [v, text] of Object.entries(expected)) {
        const { code, out } = await ctl(gateway, "call", "odd", "give", JSON.stringify({ v }), "--user=u1");
        assert.deepEqual([code, out], [0, `${text}\n`]);
      }
      const { json } = await ctl(gateway, "--json", "call", "odd", "give", '{"v":"key"}', "--user=u1");
      assert.deepEqual(json.result, { "a\0b": "\u009b" });
    });

    it("call tells a failure with such an integer as any other", async () => {
      const call = ["call", "odd", "give", '{"v":"gone"}', "--user=u1"];
      const { code, out, err } = await ctl(gateway, ...call);
      assert.deepEqual([code, out, err], [1, "", "beamgate ctl: gone\n"]);
      const asJson = await ctl(gateway, "--json", ...call);
      assert.equal(asJson.code, 1);
      assert.match(asJson.out, /"id":18446744073709551615/);
    });

    it("a table has the row of a client whose name has U+0000", async () => {
      await conn.call("echo", { msg: "x" }, { device_id: "d\0" });
      assert.match((await ctl(gateway, "global-counters")).out, /d\\x00/);
    });

    it("trace has one row for each event, whatever its request_id is", async () => {
      const trace = run.add(new Child("trace", BINARY, ["ctl", "-s", socket, "--json", "trace"]));
      const isShown = async (id) => {
        await conn.call("echo", { msg: "x" }, { request_id: id });
        return trace.lines.some((line) => line.includes(JSON.stringify(id)));
      };
      await eventually(() => isShown("first"), "the trace runs");
      const lines = ['{"row":{"user_id":"forged"}}', '{"warning":"\\u001b[31m"}', '{"end":true}'];
      const ids = [...lines.map((line) => `[\n${line}\n]`), "18446744073709551615"];
      for (const id of ids) conn.send(`["1","2","api:lobby","api",{"request_id":${id},"request_type":${id}}]`);
      await conn.fence();
      await conn.call("echo", { msg: "x" }, { request_id: "r\0" });
      await trace.waitLine(/"request_end".*"r\\u0000"/);
      const received = trace.lines.map((line) => JSON.parse(line)).filter((row) => row.event === "receive");
      assert.deepEqual(received.map((row) => row.request_id).filter((id) => id !== "first"), [...ids, "r\0"]);
      assert.ok(trace.lines.every((line) => JSON.parse(line).event));
      await trace.kill();
    });
  });
}
