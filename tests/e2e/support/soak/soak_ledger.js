// What the soak's clients were told about each call, and what the nodes say that they have run. No judgment here
// needs a quick machine.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { patience } = require("../../harness");
const { LONG_MS } = require("./soak_config");
const { KINDS } = require("./soak_kinds");

// The errors of a call whose node or link breaks.
const BROKEN = new RegExp(
  "^(Internal Server Error|Call timed out|Stream timed out|Stream producer is gone|all retry attempts exhausted|" +
    "result encoding failed|hook rejected: |unsupported function: )",
);

// A slow reader is closed with the same code as a socket whose token has expired (E-3100, P-086). Only the close for
// the token waits for running calls, so only there does a missing answer mean that a call has not run.
const cutsOffAnswers = (close) => close.code === 1008 && close.reason !== "token expired";

// The nodes whose loss can take a call of each service with it.
const NODES_OF = { steady: [], deployed: ["deployed"], single: ["single"], pushed: ["s1"], soak: ["s1", "s2", "s3"] };
// A gateway goes on sending to a runner until it has heard of its end, which it does not log.
const UNHEARD_MS = patience(10000);
// The shortest timeout of an acknowledged call. After it, a call that has ended may still wait on its node.
const TIMEOUT_MS = 5000;

// Returns where the log has each node's broken links, and the end of each call. Ends are there only with log.access.
function readLog(lines) {
  const [linkDowns, ends] = [[], new Map()];
  for (const [at, line] of lines.entries()) {
    const [, node] = /"link down" node="(\w+)@/.exec(line) ?? [];
    const [, number, ms] = /msg="request" .* request_id="?q(\d+)-.* duration_ms=(\d+)/.exec(line) ?? [];
    if (node) linkDowns.push({ node, at });
    if (number) ends.set(Number(number), Number(ms) < TIMEOUT_MS ? at : Infinity);
  }
  return { linkDowns, ends };
}

class Ledger {
  gateways = []; // those that know each other
  calls = [];
  violations = [];
  clients = 0;
  kills = 0; // of workers
  killing = false; // A worker has been killed, and its successor is not ready yet.
  runnerKills = [];

  constructor(dir) {
    this.file = path.join(dir, "ran");
    fs.writeFileSync(this.file, "");
  }

  // Returns a function that tells whether a worker has been killed since now, or just before.
  watchKills() {
    const { kills, killing } = this;
    return () => killing || this.kills !== kills;
  }

  // Notes that `kill` ends the runners of that node, and returns its result.
  async killRunners(node, kill) {
    const linesBefore = new Map(this.gateways.map((gateway) => [gateway, gateway.lines.length]));
    const result = await kill();
    this.runnerKills.push({ node, linesBefore, heardAt: Date.now() + UNHEARD_MS });
    return result;
  }

  // Returns the record of a new call. `given` may fix its service and arguments.
  begin(name, client, gateway, r, given = {}) {
    const kind = KINDS[name];
    const number = this.calls.length;
    const service = given.service ?? kind.service ?? (gateway.isAlone || r.chance(0.4) ? "steady" : "soak");
    const v = `${kind.prefix ?? ""}<${number}>${"v".repeat(r.chance(0.1) ? r.below(9000) : 5)}`;
    const args = { v, ...kind.args?.(r), ...given.args };
    const q = { number, name, kind, service, v, args, client, gateway, wasKilled: this.watchKills() };
    Object.assign(q, { linesBefore: gateway.lines.length, beganAt: Date.now() });
    client.conn?.closed?.then((close) => (q.isCutOff = cutsOffAnswers(close)));
    this.calls.push(q);
    return q;
  }

  // Notes the error of a call. Returns "error" if the kind promises it, "excused" if it may happen, or else "wrong".
  judgeError(q, error, canRetry) {
    q.error = error;
    q.mustNotRun = canRetry;
    if (q.kind.error?.test(error)) return "error";
    const mayBreak = q.service !== "steady" && !q.kind.never?.test(error);
    return canRetry || (mayBreak && BROKEN.test(error)) ? "excused" : "wrong";
  }

  // Returns how often each call has run, by its number. The nodes append to one file, which outlasts them.
  runs() {
    const counts = new Uint32Array(this.calls.length);
    for (const number of fs.readFileSync(this.file, "latin1").split("\n").slice(0, -1)) counts[number]++;
    return counts;
  }

  // Returns the calls that have run more often than their clients can know.
  surplusRuns() {
    const runs = this.runs();
    const mayRepeat = (q) => q.kind.repeats || q.gateway.settings.requests.fallback_on_exit;
    const hasLostItsAnswer = (q) => q.isCutOff && !q.outcome;
    const most = (q) => (q.mustNotRun && !hasLostItsAnswer(q) ? 0 : mayRepeat(q) ? Infinity : 1);
    return this.calls.filter((q) => runs[q.number] > most(q)).map((q) => `${describe(q)} ran ${runs[q.number]} times`);
  }

  // Returns the calls that the gateway has acknowledged, that have not run, and whose clients were not told (E-216).
  lostCalls(gateway) {
    const runs = this.runs();
    const { linkDowns, ends } = readLog(gateway.lines);
    const hasBroken = (q, node) => {
      const end = ends.get(q.number) ?? Infinity;
      const meetsCall = (kill) => kill.heardAt > q.beganAt && kill.linesBefore.get(gateway) <= end;
      const hasLostLink = linkDowns.some((down) => down.node === node && down.at >= q.linesBefore && down.at < end);
      return hasLostLink || this.runnerKills.some((kill) => kill.node === node && meetsCall(kill));
    };
    const isOwed = (q) => {
      const mayDieWithLink = !q.findsNoLink && NODES_OF[q.service].some((node) => hasBroken(q, node));
      const mayDieWithWorker = gateway.hasWorkers && q.wasKilled();
      // Its client may have left just before it could read the refusal.
      const mayBeRefused = q.kind.type === "async" && gateway.settings.requests.queue_timeout_ms < LONG_MS;
      return q.isAcknowledged && !q.error && !mayDieWithLink && !mayDieWithWorker && !mayBeRefused;
    };
    return this.calls.filter((q) => q.gateway === gateway && !runs[q.number] && isOwed(q));
  }

  toString() {
    const count = (test) => this.calls.filter(test).length;
    const ends = ["ok", "error", "excused"].map((how) => `${count((q) => q.outcome === how)} ${how}`).join(", ");
    const [refused, acknowledged] = [count((q) => q.mustNotRun), count((q) => q.isAcknowledged)];
    return `${this.calls.length} calls: ${ends}; ${refused} refused, ${acknowledged} acknowledged`;
  }
}

const describe = (q) => `${q.service}/${q.name} <${q.number}> on ${q.gateway.name}${q.error ? ` (${q.error})` : ""}`;

module.exports = { Ledger, describe };
