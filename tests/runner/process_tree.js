// Ends a process that a test runner has started, with everything that descends from it.
"use strict";
const fs = require("node:fs");

// A process or a thread may end at any moment, and its files in /proc go with it. Its list is then empty.
function unlessEnded(readList) {
  try {
    return readList();
  } catch {
    return [];
  }
}

// Returns the pids of the children of a process.
function childrenOf(pid) {
  const tasks = `/proc/${pid}/task`;
  const ofThread = (task) => unlessEnded(() => fs.readFileSync(`${tasks}/${task}/children`, "utf8").split(" "));
  return unlessEnded(() => fs.readdirSync(tasks)).flatMap(ofThread).filter(Boolean).map(Number);
}

// Returns the pids of all processes below this one.
const descendants = (pid) => childrenOf(pid).flatMap((child) => [child, ...descendants(child)]);

// Kills the descendants of pid, which may lead groups of their own, and the process group that pid leads.
function killTree(pid) {
  const tree = [pid];
  for (const one of tree) tree.push(...childrenOf(one));
  for (const target of [...tree, -pid]) {
    try {
      process.kill(target, "SIGKILL");
    } catch (error) {
      if (!["ESRCH", "EPERM"].includes(error.code)) throw error;
    }
  }
}

let countedTicks = 0;

// Returns the CPU seconds of the children that have ended since the last call, and of all that those waited for.
function cpuSinceLastCall() {
  const [user, system] = fs.readFileSync("/proc/self/stat", "utf8").split(") ").at(-1).split(" ").slice(13).map(Number);
  const ticks = user + system - countedTicks;
  countedTicks += ticks;
  return Math.round(ticks / 100);
}

module.exports = { childrenOf, cpuSinceLastCall, descendants, killTree };
