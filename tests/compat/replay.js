// What a release offered keeps working: today's program must give every result that offers.txt has recorded.
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const exceptions = require("./exceptions");
const { parseRecord, readOffers, recordIn, recordedReleases } = require("./offers");
const { Subject } = require("./probes");
const { BINARY, LINUX_ONLY } = require("../e2e/harness");

const RELEASES = path.join(__dirname, "releases");
const KINDS = {
  example: "its example file is good, and starts",
  run: "its flags and environment variables work",
  pushed: "the snapshot that it wrote is served",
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
  defaults: "its number for `defaults` gives the same answers",
  fleet: "the snapshot of its fleet is served, and `ctl fleet` gives its fields",
};
const SINCE = {
  http: "0.2", mcp: "0.2", workers: "0.2", page: "0.3", import: "0.3", health: "0.3", typed: "0.3",
  supervised: "0.4", defaults: "0.4", fleet: "0.5",
};

// Something of each kind that no release has offered.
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
health --application invented@127.0.0.1
  error of invented
typed function :ok
  status 201
workers ctl --json workers
  [].invented
supervised --invented -- release
  status 200
defaults 0.4 http POST echo {"msg":"m"}
  status 201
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
const releases = recordedReleases();
const offers = readOffers(releases);
const records = new Map(releases.map((release) => [release, recordIn(offers, release)]));
const recordOf = (release) => records.get(release);

// Releases share most of their options, so each is observed only for the first that has it.
function optionsBefore(release) {
  const probes = releases.slice(0, releases.indexOf(release)).flatMap((earlier) => [...recordOf(earlier).keys()]);
  return new Set(probes.filter((probe) => kindOf({ probe }) === "options"));
}

function probesOf(release) {
  const observedOptions = optionsBefore(release);
  return [...recordOf(release)].filter(([probe]) => !observedOptions.has(probe));
}

const exceptionsOf = (release) => exceptions.filter((exception) => exception.release === release);
const covers = (exception, { probe, result }) => exception.probe.test(probe) && exception.result.test(result);

function assertOnlyExceptions(release, found) {
  const broken = found.filter((one) => !exceptionsOf(release).some((exception) => covers(exception, one)));
  assert.equal(broken.length, 0, broken.map(({ probe, result }) => `${probe}: lacks ${result}`).join("\n"));
}

// The part of a replay that reads what a release's users have on disk. The releases share the nodes.
function describeFiles(chosen) {
  describe("the files of earlier releases", () => {
    const readsFiles = ([probe]) => ["example", "options", "pushed", "fleet"].includes(kindOf({ probe }));
    let subject;

    before(async () => (subject = await Subject.start(BINARY)));
    after(() => subject?.run.stop());

    for (const release of chosen)
      it(`release ${release}: its configuration loads, and its snapshots are served`, async () => {
        await subject.gateway?.stop();
        await subject.boot(path.join(RELEASES, release));
        await subject.makeBusy();
        const probes = probesOf(release).filter(readsFiles);
        assert.ok(probes.some(([probe]) => kindOf({ probe }) === "pushed"), "the record has no snapshot");
        assertOnlyExceptions(release, await breaks(subject, probes));
      });
  });
}

function describeRelease(release) {
  describe(`release ${release}`, () => {
    const dir = path.join(RELEASES, release);
    const record = recordOf(release);
    const has = (kind) => release >= (SINCE[kind] ?? "");
    const toInvent = [...INVENTED].filter(([probe]) => has(kindOf({ probe })));
    const reboots = ([probe]) => ["workers", "defaults", "fleet"].includes(kindOf({ probe }));
    let subject, found, invented;

    before(async () => {
      subject = await Subject.start(BINARY);
      await subject.boot(dir);
      await subject.makeBusy();
      invented = await breaks(subject, toInvent.filter((probe) => !reboots(probe)));
      found = await breaks(subject, probesOf(release));
      invented.push(...(await breaks(subject, toInvent.filter(reboots))));
    });
    after(() => subject?.run.stop());

    for (const [kind, name] of Object.entries(KINDS).filter(([kind]) => has(kind)))
      it(name, { skip: kind === "workers" && LINUX_ONLY }, () => {
        assert.ok([...record.keys()].some((probe) => kindOf({ probe }) === kind), "the record has none");
        assertOnlyExceptions(release, found.filter((one) => kindOf(one) === kind));
      });

    it("needs each of its exceptions", () => {
      assert.deepEqual(exceptionsOf(release).filter((exception) => !found.some((one) => covers(exception, one))), []);
    });

    it("would fail for a missing thing of each kind", () => {
      assert.deepEqual(invented.map(({ probe }) => probe).sort(), toInvent.map(([probe]) => probe).sort());
    });
  });
}

module.exports = {
  describeFiles, describeRelease, earlierReleases: releases.slice(0, -1), lastRelease: releases.at(-1),
};
