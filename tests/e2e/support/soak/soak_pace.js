// The pauses of the soak's traffic. They grow on a busy machine, where traffic at full pace would leave no CPU for the
// events that end a round.
"use strict";
const { sleep } = require("../../harness");

const STRETCH_MAX = 30;

function sample() {
  const { user, system } = process.cpuUsage();
  return { cpuMs: (user + system) / 1000, busyMs: performance.eventLoopUtilization().active };
}

let last = sample();
let stretch = 1; // the time that this process needs for a millisecond of work

function pause(ms) {
  const now = sample();
  if (now.cpuMs - last.cpuMs > 100) {
    stretch = (stretch + (now.busyMs - last.busyMs) / (now.cpuMs - last.cpuMs)) / 2;
    last = now;
  }
  return sleep(ms * Math.min(Math.max(stretch, 1), STRETCH_MAX));
}

module.exports = { pause };
