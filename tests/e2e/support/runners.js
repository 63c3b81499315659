// The processes that run a gateway's calls on a node with `call_way: batch`.
"use strict";
const { eventually } = require("../harness");

// Returns an Elixir expression for the runners of the gateway with that name, or of its workers.
const runnersOf = (name) => `(for pid <- Process.list(),
  {:dictionary, keys} <- [Process.info(pid, :dictionary)],
  {_, {:beamgate, :call_runner, gateway}} <- keys,
  String.starts_with?(to_string(gateway), "${name}"), do: pid)`;

const countRunners = async (node, name) => Number(await node.run(`length(${runnersOf(name)})`));

// Makes calls until the node has a runner for the gateway. The call after that knows of it, since its answer follows
// the news of the runner on the link.
async function awaitRunner(node, name, call) {
  await eventually(async () => {
    const isThere = (await countRunners(node, name)) > 0;
    await call();
    return isThere;
  }, `a runner for ${name}`);
}

module.exports = { awaitRunner, countRunners, runnersOf };
