// What the last release offered keeps working: today's program must give every result of its record.
// @unwatched the record was made without watchers
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const exceptions = require("../../compat/exceptions");
const { parseRecord, readRecord } = require("../../compat/offers");
const { Subject } = require("../../compat/probes");
const { BINARY, LINUX_ONLY } = require("../harness");

const KINDS = {
  example: "its example file is good, and starts",
  run: "its flags and environment variables work",
  pushed: "a push is served",
  ctl: "its ctl commands give their JSON fields",
  metric: "its metrics exist",
  route: "its routes give their fields and series",
  rpc: "its functions answer by rpc",
  options: "its options take their values",
  http: "its HTTP API gives the same answers",
  mcp: "its MCP endpoint gives the same answers",
  workers: "its ctl commands and routes work with workers",
  page: "its pages are passed on alike",
  import: "its import writes the same settings",
  health: "its findings are reported alike",
  typed: "its typed errors have the same status",
  supervised: "its `run` serves a release and a Mix project",
  fleet: "a fleet serves a push, and `ctl fleet` gives its fields",
};

// Something of each kind that the release has not offered.
const INVENTED = parseRecord(`example
  node=invented@127.0.0.1
run --invented --check @FILE@ --cookie-file @DIR@/cookie
  exit 0
pushed invented
  {"success":true,"result":"m","error":null}
ctl --json invented
  exit 0
ctl --json stats
  .beamgate.metrics.invented_total: number
ctl --json clients
  [].user_id: array
metric invented_total
  in the program
route clients /invented
  status 200
rpc erlang
  invented/0
options {"limits":{"invented":1}}
  exit 0
http POST echo {"msg":"m"}
  status 201
mcp 2025-11-25 listTools {}
  .tools.0.name = "invented"
page GET /text
  status 201
import --auth param:invented
  invented: true
health --application invented@127.0.0.1 --endpoint Invented
  error of invented
typed function :ok
  status 201
workers ctl --json workers
  [].invented
supervised --invented -- release
  status 200
fleet ctl --json fleet
  [].invented
`);

// [{probe, result}] of the record that the program does not give.
async function breaks(subject, record) {
  const found = [];
  const check = async (probes) => {
    for (const [probe, results] of probes) {
      const given = await subject.observe(probe);
      found.push(...results.filter((result) => !given.includes(result)).map((result) => ({ probe, result })));
    }
  };
  // Options are checked without the gateway, two at a time. The other probes keep their order.
  const isOptions = ([probe]) => probe.startsWith("options ");
  const options = [...record].filter(isOptions).values();
  await Promise.all([check([...record].filter((one) => !isOptions(one))), check(options), check(options)]);
  return found;
}

const kindOf = ({ probe }) => probe.split(" ")[0];
const covers = (exception, { probe, result }) => exception.probe.test(probe) && exception.result.test(result);
const reboots = ([probe]) => ["workers", "fleet"].includes(kindOf({ probe }));

describe("the last release", () => {
  const record = readRecord();
  let subject, found, invented;

  before(async () => {
    subject = await Subject.start(BINARY);
    await subject.boot();
    await subject.makeBusy();
    invented = await breaks(subject, [...INVENTED].filter((probe) => !reboots(probe)));
    found = await breaks(subject, record);
    invented.push(...(await breaks(subject, [...INVENTED].filter(reboots))));
  });
  after(() => subject?.run.stop());

  for (const [kind, name] of Object.entries(KINDS))
    it(name, { skip: kind === "workers" && LINUX_ONLY }, () => {
      assert.ok([...record.keys()].some((probe) => kindOf({ probe }) === kind), "the record has none");
      const broken = found.filter((one) => kindOf(one) === kind && !exceptions.some((row) => covers(row, one)));
      assert.equal(broken.length, 0, broken.map(({ probe, result }) => `${probe}: lacks ${result}`).join("\n"));
    });

  it("needs each of its exceptions", () => {
    assert.deepEqual(exceptions.filter((exception) => !found.some((one) => covers(exception, one))), []);
  });

  it("would fail for a missing thing of each kind", () => {
    assert.deepEqual(invented.map(({ probe }) => probe).sort(), [...INVENTED.keys()].sort());
  });
});
