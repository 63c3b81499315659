// The checks of 10,000 streams that start together, on one node (F-5410, F-5411).
// @partly-timed
// @unwatched the gateway would trace each of the streams
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { Run, TIMED, eventually, sleep } = require("../harness");
const { settings, startCrew } = require("../support/crew");
const { openClient } = require("../support/session_clients");
const { newSession } = require("../support/sessions");

const [USERS, STREAMS_EACH, INTERVAL_MS] = [20, 500, 10000];
const STREAMS = USERS * STREAMS_EACH;

// Returns what `count` answers have said, whichever streams they belong to.
async function answers({ tab }, count) {
  const isAnswer = ({ payload }) => payload.request_id && payload.result !== "init", found = new Set();
  for (let n = 0; n < count; n++) found.add(await tab.next(isAnswer).then(({ code, result }) => code ?? result));
  return [...found];
}

it("they are spread over their period, a short outage ends none, and a deletion ends all", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const node = await startCrew(run);
  await node.run("Logger.configure(level: :error)");
  const gateway = await run.gateway(settings(INTERVAL_MS));
  await gateway.waitLine(/ready for clients/);
  const eachUser = (code) => `for n <- 1..${USERS}, user = "user#{n}", do: ${code}`;
  const built = async () => Number(await node.run(`Enum.sum(${eachUser("Crew.Table.count(user, 0)")})`));
  const clients = [];
  t.after(() => clients.forEach((client) => client.close()));
  for (let n = 1; n <= USERS; n++) {
    const client = await openClient(gateway, "websocket", newSession(`user${n}`));
    for (let i = 0; i < STREAMS_EACH; i++) client.start("crew/follow");
    assert.deepEqual(await answers(client, STREAMS_EACH), ["first"]);
    clients.push(client);
  }
  const assertAllGet = async (what) => {
    for (const client of clients) assert.deepEqual(await answers(client, STREAMS_EACH), [what]);
  };

  const tenths = [];
  for (let last = await built(); tenths.length < 10; last += tenths.at(-1)) {
    await sleep(INTERVAL_MS / 10);
    tenths.push((await built()) - last);
  }
  t.diagnostic(`checks in each tenth of a period: ${tenths}`);
  // On a busy machine a tenth may last much longer, so only TIMED=1 bounds its share tightly.
  assert.ok(Math.max(...tenths) < STREAMS / (TIMED ? 3 : 1.25), `${tenths}`);

  await node.run(eachUser("Crew.Table.put(user, :outage)"));
  const before = await built();
  await eventually(async () => (await built()) > before + 1.2 * STREAMS, "a check of each stream", 60000);
  await node.run(eachUser('Crew.Table.tell(user, "more")'));
  await assertAllGet("more");

  await node.run(eachUser("Crew.Table.put(user, :deleted)"));
  await assertAllGet("unauthenticated");
});
