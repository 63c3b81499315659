// The soak's costly address (W-8100). It needs more than its share of the CPU beside the honest clients, and leaves
// while some of its connections still wait.
"use strict";
const { eventually } = require("../../harness");
const { hello, keyUpdates, pings, pipelinedRequests, resetAll } = require("../costly");
const { metricsOf } = require("./soak_world");

const ADDRESS = "127.0.0.66";
const largeHello = hello("large");
const fewKeyUpdates = (target, address) => keyUpdates(target, address, 300);

// Returns whether a connection has waited meanwhile. Another event may end the worker, and so the flood.
async function floodFromOneAddress({ gateways }, r) {
  const gateway = r.pick(gateways);
  const waits = async () => (await metricsOf(gateway, "counter").catch(() => ({}))).client_cpu_waits_total;
  const kinds = [
    [pings, gateway],
    [pings, gateway.tls],
    [pipelinedRequests, gateway],
    [fewKeyUpdates, gateway.tls],
    [largeHello, gateway.tls],
  ];
  const before = await waits();
  const opening = kinds.flatMap(([open, target]) => Array.from({ length: 6 }, () => open(target, ADDRESS)));
  const flood = (await Promise.allSettled(opening)).flatMap(({ value }) => value ?? []);
  for (const { fire } of flood) fire();
  const hasBegun = ({ socket, isAnswered }) => isAnswered() || socket.destroyed;
  // The whole flood may take minutes where the gateway gets little CPU, so each further answer is awaited.
  for (let served = 0; served < flood.length * 0.85; served++)
    await eventually(() => flood.filter(hasBegun).length > served, `connection ${served + 1} of the flood is served`);
  resetAll(flood);
  return flood.length === opening.length && (await waits()) > before;
}

module.exports = { floodFromOneAddress };
