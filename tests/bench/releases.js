// The second part of `make bench ONLY=deploys`: three nodes get a canary that is stopped, a deploy and a rollback. The
// releases have different FunConfigs (tests/support/elixir/two_releases.ex). beamgate and the Elixir gateway call the
// same nodes. The argument is the release's start script.
"use strict";
const fs = require("node:fs");
const { eventually, freePort, sleep } = require("../e2e/harness");
const rig = require("../e2e/support/two_releases");
const { measure, publish, startRelease } = require("./call_rig");

const SERVICES = ["pulled_asked", "pushed_asked"];
const SHARED = rig.TYPES.filter((type) => type !== "old" && type !== "new");
const STEP_MS = process.env.QUICK ? 1000 : 8000; // longer than either gateway keeps a list of nodes
const PAUSE_MS = 100; // between the calls of one client

async function startGateways(run) {
  const row = { ...rig.serviceRow(SERVICES[0]), version_module: undefined, version_function: undefined };
  const text = `${rig.settings(run, "beamgate", [row])}discovery: {dns: [localhost]}\n`;
  const ours = await run.gateway(text, { wait: false });
  const port = await freePort();
  // The library runs nodes functions and permission callbacks on its gateway, which therefore has the newer code.
  startRelease(run, process.argv[2], "gateway", { SHOP_GATEWAY: "1", SHOP_RELEASE: "2" });
  const helper = await run.beam("helper", { flags: "-hidden" });
  const listen = `:rpc.call(:"gateway@127.0.0.1", Compatibility.Gateway, :listen, [${port}])`;
  await eventually(async () => (await helper.run(listen)) === "true", "the Elixir gateway listens");
  await helper.kill();
  return [ours, { name: "the Elixir gateway", port }];
}

// Resolves with the verdict on each call, by its request id.
async function client(gateway, service, type, isGoing) {
  const verdicts = [];
  let call;
  for (let n = 0; isGoing(); n++, await sleep(PAUSE_MS)) {
    const id = `${gateway.port}-${service}-${type}-${n}`;
    call ??= await rig.byChannel(gateway);
    const answer = await call(service, type, undefined, { request_id: id }).catch(() => null);
    if (!answer) call = call.end();
    const verdict = answer && rig.isRight(type, answer) ? "right" : answer?.node ? "wrong" : "lost";
    if (verdict !== "right" && gateway.log) console.log(new Date(), id, answer);
    verdicts.push([id, verdict]);
  }
  call?.end();
  return verdicts;
}

async function deploy(nodes, startNode) {
  const canary = await startNode(2);
  await sleep(STEP_MS);
  await canary.kill("SIGTERM");
  for (const release of [2, 2, 2, 1, 1, 1]) {
    await sleep(STEP_MS);
    nodes.push(await startNode(release));
    await sleep(1000);
    await nodes.shift().kill("SIGTERM");
  }
  await sleep(STEP_MS);
}

// Returns the cells of a row: sent, lost, run twice, and wrong.
function count(ledger, verdicts) {
  const runs = new Map();
  for (const id of fs.readFileSync(ledger, "utf8").split("\n")) runs.set(id, (runs.get(id) ?? 0) + 1);
  const all = (wanted) => verdicts.filter(([, verdict]) => verdict === wanted);
  const twice = verdicts.filter(([id]) => runs.get(id) > 1);
  return [verdicts, all("lost"), twice, all("wrong")].map((list) => list.length.toLocaleString("en-US"));
}

measure(async (run) => {
  const ledger = `${run.dir}/ledger`;
  const gateways = await startGateways(run);
  let [started, going] = [0, true];
  async function startNode(release) {
    const env = { SHOP_RELEASE: `${release}`, SHOP_LEDGER: ledger };
    const node = startRelease(run, process.argv[2], `shop${++started}`, env);
    await node.waitLine(/has pushed/);
    return node;
  }
  const nodes = [await startNode(1), await startNode(1), await startNode(1)];
  const rows = SERVICES.flatMap((service) => gateways.map((gateway) => ({ service, gateway })));
  for (const { service, gateway } of rows) {
    const call = await eventually(() => rig.byChannel(gateway), "a client");
    await eventually(() => rig.assertRelease(1, call, service, SHARED), "the first release serves").finally(call.end);
  }
  const clients = rows.map(({ service, gateway }) =>
    Promise.all(SHARED.map((type) => client(gateway, service, type, () => going))));
  await deploy(nodes, startNode).finally(() => (going = false));
  const verdicts = await Promise.all(clients);
  if (process.env.KEEP) console.log(gateways[0].log(1000));
  console.log("deploys that change FunConfigs: nothing may be lost, run twice or wrong behind beamgate\n");
  publish(
    ["while FunConfigs change", "sent", "lost", "run twice", "wrong"],
    rows.map(({ service, gateway }, i) =>
      [`${service.split("_")[0]}, through ${gateway.name}`, ...count(ledger, verdicts[i].flat())]),
  );
});
