// A gateway says that it is ready before its nodes have answered all its questions. Until it knows that a node has
// started (N-0491), for example, calls may wait for that node's boot, or go to another node. The gateway does not log
// these answers, so tests follow the questions on the node.
"use strict";
const { eventually } = require("../harness");

const RECORD = `Process.register(spawn(fn -> Process.sleep(:infinity) end), :questions)
:erlang.trace(Process.whereis(:rex), true, [:receive, {:tracer, Process.whereis(:questions)}])`;

// Makes the node record what it is asked, and resolves with it. This must come before the start of the gateways.
async function recordQuestions(node) {
  await node.run(RECORD);
  return node;
}

// Starts a node that records its questions, and that says that it has started, as a release does. The harness's usual
// node says "starting" for ever. Gateways believe that for a minute, so it gets no calls beside a node that is older.
async function startFinishedNode(run, name) {
  const node = await run.beam(name, { main: "System.no_halt(true); spawn(&TestNode.main/0)" });
  await eventually(async () => (await node.run(":init.get_status()")) === "{:started, :started}", "it has started");
  return recordQuestions(node);
}

// Waits until each worker of the gateway has asked the node so many times. `call` is a pattern in Elixir for the
// module, the function and the arguments. No earlier gateway of the run may have had this one's name.
async function awaitQuestions(gateway, node, call, times = 1) {
  const workers = Math.max(gateway.pids().length - 1, 1);
  const count = `{:messages, traced} = Process.info(Process.whereis(:questions), :messages)
    askers = for {_, _, _, {_, {pid, _}, {:call, ${call}, _}}} <- traced, do: "#{node(pid)}"
    Enum.count(Enum.frequencies(askers), fn {name, n} -> n >= ${times} and name =~ ~r/^${gateway.name}(-w\\d+)?@/ end)`;
  await eventually(async () => Number(await node.run(count)) === workers, `${gateway.name} asks ${node.name}: ${call}`);
}

// Resolves with the gateway when it knows the status of these nodes. A worker asks again only when it has an answer.
async function awaitStatus(gateway, nodes) {
  for (const node of nodes) await awaitQuestions(gateway, node, ":init, :get_status, []", 2);
  return gateway;
}

module.exports = { awaitQuestions, awaitStatus, recordQuestions, startFinishedNode };
