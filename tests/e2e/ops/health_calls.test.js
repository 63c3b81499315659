// When health hears of calls that take long to end (O-162), with a window of 4 s in place of 20.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Conn } = require("../client");
const { startGateway } = require("../support/pages_rig");
const { awaitFinding, findingsOf } = require("../support/troubles_rig");

const SETTINGS = `listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config,
     args: [user_service]}
requests: {breaker_threshold: 1000}
`;
const FOREVER = { ms: 600000 };
let run;

before(async () => {
  run = await Run.start();
  run.env.BEAMGATE_TEST_HEALTH_STEP_MS = "400";
  const svc = await run.beam("svc");
  await svc.run(`alias TestService.Supporter
    ms = [{"ms", :num}]
    Supporter.extra([Supporter.fun("once", :slow, ms, timeout: 100),
      Supporter.fun("retried", :slow, ms, timeout: 100, retry: {:all_nodes, 100}),
      Supporter.fun("silent", :slow, ms, timeout: 300, response_type: :stream),
      Supporter.fun("feed", :stream_ticks, ms, timeout: 2000, response_type: :stream, request_info: true)])`);
});
after(() => run?.stop());

// Starts a gateway, and a client that calls each of these functions five times a second.
async function keepCalling(t, ...types) {
  const gateway = await startGateway(run, SETTINGS, { name: types[0] });
  await eventually(async () => (await gateway.admin("/ready")).status === 200, "the gateway is ready");
  const conn = await (await Conn.open(gateway)).join();
  let count = 0;
  const call = (type) => {
    const request = { service: "user_service", request_type: type, request_id: `${type}${++count}`, args: FOREVER };
    conn.send(["1", request.request_id, "api:lobby", "api", request]);
  };
  const timer = setInterval(() => types.forEach(call), 200);
  t.after(() => {
    clearInterval(timer);
    gateway.stopping = true;
    return gateway.kill("SIGKILL");
  });
  return { gateway, frames: conn.inbox.items };
}

describe("health", { concurrency: true }, () => {
  it("names a function whose calls time out", async (t) => {
    const { gateway } = await keepCalling(t, "once");
    await awaitFinding([gateway], /^failures warning: .*calls of `user_service\/once` fail.*timed out/);
  });

  it("names their node while they are still being retried", async (t) => {
    const { gateway, frames } = await keepCalling(t, "retried");
    await awaitFinding([gateway], /^failures warning: .*calls on the node svc@127.0.0.1 fail.*timed out/);
    assert.deepEqual(frames, [], "no call has ended");
  });

  it("names streams that time out in silence, but not subscriptions that have delivered", async (t) => {
    const { gateway, frames } = await keepCalling(t, "feed", "silent");
    await awaitFinding([gateway], /calls of `user_service\/silent` fail/);
    const ended = () => frames.filter((frame) => /"feed/.test(frame) && /Stream timed out/.test(frame)).length;
    await eventually(() => ended() >= 20, "subscriptions have ended for a whole window");
    assert.doesNotMatch((await findingsOf(gateway)).join("\n"), /feed/);
  });
});
