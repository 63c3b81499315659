// A service that is compiled without Mix has its own copy of the runtime. All other tests use the package's.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { ROOT, Run } = require("../harness");
const { call, compile, send, startGateway } = require("../support/hooks_rig");

const SERVICE = `defmodule Safe do
  use Beamgate.Service, name: "safe", timeout: 120_000
  def allowed?(request), do: request.user_id == "ada"
  @spec day(Date.t()) :: map
  @expose allow: {:callback, {Safe, :allowed?, []}}, fields: [:day]
  def day(note), do: %{day: note.day, secret: 1}
  @spec days(Date.t()) :: Enumerable.t(map)
  @expose allow: :any_authenticated, fields: [:day]
  def days(note), do: [day(note)]
end`;
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

it("such a service checks, calls and selects on a node without the package (F-223)", async () => {
  delete run.env.SHARE_BEAMGATE_RUNTIME;
  await compile(run, { old: SERVICE });
  const node = await run.beam("old", { flags: `-pa ${run.dir}/old` });
  await node.run(`true = Code.delete_path("${ROOT}/build/erl")`);
  assert.equal(await node.run("Code.ensure_loaded?(Beamgate.Service.Runtime.Span)"), "false");
  const gateway = await startGateway(run, "beamgate");
  assert.deepEqual((await call(gateway, "ada", "day", "2030-01-02")).result, { day: 2 });
  assert.equal((await call(gateway, "ada", "day", "2030-02-30")).code, "invalid_argument");
  assert.equal((await call(gateway, "eve", "day", "2030-01-02")).error, "Permission denied");
  const conn = await send(gateway, "eve", "days", "2030-01-02");
  const frames = [];
  while (frames.at(-1)?.has_more !== false) {
    const [, , , event, response] = await conn.recvJson(60000, "an item");
    if (event === "api") frames.push(response);
  }
  assert.deepEqual(frames.map(({ result }) => result).filter((result) => result?.day), [{ day: 2 }]);
});
