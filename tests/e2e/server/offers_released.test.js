// Plays sequences of deploy events against this program and the releases 0.5.0 and 0.6.0, with the same file. Each
// set-up of tests/sim/sim_plays.h is a service of the same nodes. A difference must be a corrected wrong result, or
// one that the manual names.
// SEED draws the sequences, and PLAYS says how many.
// @slow needs the programs of 0.5.0 and 0.6.0
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { BINARY, Run, ctl, sleep } = require("../harness");
const rig = require("../support/offering");
const { RELEASES } = require("../support/releases");
const { byChannel, settings } = require("../support/two_releases");

const released = (version) => RELEASES.find((release) => release.version === version);
const skip = released("0.5.0").skip || released("0.6.0").skip;
const PROGRAMS = {
  five: [released("0.5.0").program, "0.5"],
  six_older: [released("0.6.0").program, "0.5"],
  new_older: [BINARY, "0.5"],
  six: [released("0.6.0").program, "0.6"],
  new: [BINARY, "0.6"],
};
const NODES = ["a", "b", "c"];
const TYPES = ["f", "g"];
const SETTLE_MS = 7500;

// Each gives a FunConfig's nodes in Elixir, for function 0 or 1.
const NAMINGS = {
  own: () => "[node()]",
  all: () => rig.nodes("a b c"),
  two: () => rig.nodes("a b"),
  each: (i) => rig.nodes(NODES[i]),
  list: () => "{Node, :list, []}",
  asked: () => '{Offering, :nodes, ["all"]}',
};
const LISTINGS = { self: "[node()]", all: rig.nodes("a b c"), first: rig.nodes("a") };
const SETUPS = ["pullall", "pullone", "push", "verify", "one", "script", "both"]
  .flatMap((source) => Object.keys(NAMINGS).map((naming) => ({ source, naming })))
  .flatMap((setup) => Object.keys(LISTINGS).map((listing) => ({ ...setup, listing })))
  .filter(({ source, listing }) => !source.startsWith("pull") || listing === "self")
  .filter(({ source, naming, listing }) => source !== "script" || (naming !== "own" && listing !== "self"))
  .map((setup) => ({ ...setup, service: `${setup.source}_${setup.naming}_${setup.listing}` }));

// ---- events ----

class Play {
  nodes = {};
  labels = {}; // of each running node's present FunConfigs
  hasOffered = new Set();
  gateways = {};
  count = 2;

  constructor(run) {
    this.run = run;
  }

  async startGateway(name) {
    await this.gateways[name]?.stop();
    const rows = SETUPS.filter(({ source }) => source.startsWith("pull")).map(({ source, service }) =>
      rig.pulled(service, source === "pullall" ? "a b c" : "a"),
    );
    const [binary, defaults] = PROGRAMS[name];
    const text = settings(this.run, name, rows).replace(/^(http_api|mcp):.*\n/gm, "");
    this.gateways[name] = await this.run.gateway(text, { name, binary, defaults, wait: false });
    await this.gateways[name].waitLine(/registered with epmd/);
  }

  startGateways() {
    return Promise.all(Object.keys(PROGRAMS).map((name) => this.startGateway(name)));
  }

  // Release 2 lacks g.
  code(label, release, name, isChange) {
    const gateways = `~w(${Object.values(this.gateways).map(({ node }) => node).join(" ")})a`;
    return SETUPS.map(({ source, naming, listing, service }) => {
      const functions = TYPES.slice(0, 3 - release).map((type, i) => `${type}: [nodes: ${NAMINGS[naming](i)}]`);
      const ofNode = /push|verify|both/.test(source) || (source === "one" && (name === "a" || isChange));
      const pushes = name === "script" ? source === "script" : ofNode;
      const more = source === "both" ? `[module: Offering, function: :get_config, args: ["${service}"]]` : "[]";
      const how = source === "verify" ? "verify_then_push" : "push";
      const args = `"${service}", "${label}", ${LISTINGS[listing]}, ${more}`;
      const push = `for gateway <- ${gateways}, do: Offering.${how}(gateway, ${args})`;
      return `Offering.set("${service}", "${label}", [${functions}])\n${pushes ? push : ""}`;
    }).join("\n");
  }

  async offer(name, label, release, isChange) {
    this.labels[name] = label;
    this.hasOffered.add(name);
    await this.nodes[name].run(`${this.code(label, release, name, isChange)}\n:ok`, 60000);
    if (name === "a" || isChange) await this.script.run(`${this.code(label, release, "script")}\n:ok`, 60000);
    await Promise.all(Object.values(this.gateways).map((gateway) => ctl(gateway, "pull")));
  }

  async startNode(name, flags) {
    const node = await rig.startNode(this.run, name, flags);
    await node.run(`Offering.set_nodes("all", ${rig.nodes("a b c")})`);
    return node;
  }

  async start(name, release) {
    await this.stop(name, "SIGKILL");
    this.nodes[name] = Object.assign(await this.startNode(name), { release });
    await this.offer(name, `${release}`, release);
  }

  async stop(name, signal) {
    await this.nodes[name]?.kill(signal);
    delete this.nodes[name];
    delete this.labels[name];
  }

  // Returns the events that can happen now, by their names.
  events() {
    const all = { "the gateways restart": () => this.startGateways() };
    for (const name of NODES) {
      all[`${name} starts release 2`] = () => this.start(name, 2);
      if (!this.nodes[name]) all[`${name} starts release 1`] = () => this.start(name, 1);
      if (!this.nodes[name]) continue;
      all[`${name} makes a change`] = () => this.offer(name, `${++this.count}`, this.nodes[name].release, true);
      if (Object.keys(this.nodes).length > 1) all[`${name} stops`] = () => this.stop(name, "SIGTERM");
    }
    return all;
  }

  // Resolves with the distinct answers of each function.
  async ask(name) {
    const call = await byChannel(this.gateways[name]);
    const found = {};
    for (const round of ["warm", "counted"])
      for (const { service } of SETUPS)
        for (const type of TYPES) {
          const seen = new Set();
          for (let i = 0; i < (round === "warm" ? 3 : 4); i++) {
            const { node, label, value } = await call(service, type, { k: "x" });
            seen.add(node ? `${node}/${label}` : /unavailable/.test(value) ? rig.UNAVAILABLE : value);
          }
          found[`${service}/${type}`] = [...seen].sort();
        }
    call.end();
    return found;
  }
}

// ---- differences ----

const isCall = (answer) => answer.includes("/");
const isRightCall = (play, answer) => play.labels[answer[0]] === answer.slice(2);
// The labels 1 and 2 are the releases. A change at run time also holds for other nodes (S-202).
const isCallByChange = (answer) => isCall(answer) && Number(answer.slice(2)) > 2;
const nodesOf = (answers) => `${answers.map((answer) => answer[0])}`;

// Returns the correction that makes two sets of answers differ, or undefined.
function explain(play, key, before, now) {
  const [service, type] = key.split("/");
  const { source, naming, listing } = SETUPS.find((setup) => setup.service === service);
  const lost = before.filter((answer) => !now.includes(answer));
  const gained = now.filter((answer) => !before.includes(answer));
  const isOnOtherNode = (answer) => isCall(answer) && !answer.startsWith(NODES[TYPES.indexOf(type)]);
  const isRight = (answer) => isRightCall(play, answer);
  if (`${before}` === `${now}`) return "equal";
  if (`${lost}` === "unknown" && `${gained}` === rig.UNAVAILABLE) return "a node has just gone";
  if (naming === "each" && lost.some(isOnOtherNode) && !now.some(isOnOtherNode)) return "one node was named";
  if (naming === "list" && /pullone/.test(source) && `${now}` === rig.UNAVAILABLE) return "no stranger is called";
  if (lost.length > 0 && lost.every((answer) => isCall(answer) && !isRight(answer)) && `${gained}` === rig.UNAVAILABLE)
    return "a call by another release is refused";
  if (source === "verify" && gained.every(isCallByChange) && nodesOf(lost) === nodesOf(gained))
    return "a node that has verified makes a change";
  const isNoScript = listing === "first" && source !== "script" && !/list|asked/.test(naming);
  const gainsRightCalls = gained.length > 0 && gained.every(isRight);
  if (isNoScript && (gainsRightCalls || !lost.some(isRight))) return "no script";
  // These FunConfigs do not list c, so its push is a script's for a. That of b no longer replaces it (CHANGELOG.md).
  const isLentByC = play.hasOffered.has("c") && /two|each/.test(naming);
  if (isNoScript && isLentByC && [...lost, ...gained].every((answer) => answer.startsWith("a/")))
    return "a node's push leaves a script's alone";
  return undefined;
}

// Since 0.6.0 a sender that its push does not list is neither asked for the nodes nor pulled (S-203, CHANGELOG.md).
function hasNobodyToAsk(play, key) {
  const { naming, listing } = SETUPS.find((setup) => key.startsWith(`${setup.service}/`));
  return naming === "asked" && listing === "first" && !play.nodes.a;
}

// Returns what explain() does for the two programs, unless only 0.5.0 is right about the service.
function judge(play, found, key, old, now) {
  const keys = TYPES.map((type) => `${key.split("/")[0]}/${type}`);
  const isRight = (name) => keys.every((one) => found[name][one].every((answer) => isRightCall(play, answer)));
  const reason = explain(play, key, found[old][key], found[now][key]);
  if (now !== "new_older") return reason;
  if (reason === "equal" && hasNobodyToAsk(play, key)) return "the only listed node is down";
  const followsChange = keys.every((one) => found[now][one].every(isCallByChange));
  if (reason === "equal") return isRight("five") && !isRight(now) && !followsChange ? undefined : reason;
  const isByLastChange = (answer) => isCallByChange(answer) && answer.slice(2) === `${play.count}`;
  const isByRelease = (answer) => isCall(answer) && !isCallByChange(answer);
  const changeStands = Object.values(play.labels).includes(`${play.count}`);
  if (changeStands && found[now][key].every(isByLastChange) && found[old][key].every(isByRelease))
    return "a change at run time is not undone";
  const five = found.five[key].filter((answer) => !answer.startsWith("script/")); // 0.6.0 has stopped calling visitors.
  return `${five}` === `${found[now][key]}` ? "as in 0.5.0" : reason;
}

function draws(seed) {
  return (below) => (seed = (seed * 48271) % 2147483647) % below;
}

for (let number = 0; number < Number(process.env.PLAYS || 3); number++)
  it(`differs from the releases only by corrections, in play ${number}`, { skip }, async (t) => {
    const run = await Run.start();
    t.after(() => run.stop());
    const play = new Play(run);
    const draw = draws(Number(process.env.SEED || 1) * 7919 + number * 104729 + 1);
    play.script = await play.startNode("script", "-hidden");
    await play.startGateways();
    for (const name of ["a", "b"]) await play.start(name, 1);
    const [history, unexplained, counts] = [[], [], { compared: 0 }];
    for (let step = 0; step < 3; step++) {
      const events = Object.entries(play.events());
      const [name, event] = events[draw(events.length)];
      history.push(name);
      await event();
      await sleep(SETTLE_MS);
      const names = Object.keys(PROGRAMS);
      const found = Object.fromEntries(await Promise.all(names.map(async (name) => [name, await play.ask(name)])));
      for (const key of Object.keys(found.new))
        for (const [old, now] of [["six", "new"], ["six_older", "new_older"]]) {
          counts.compared++;
          const all = names.map((name) => `${name} ${found[name][key]}`);
          const line = `${history.join(", ")}: ${key}: ${all.join("; ")}`;
          const reason = judge(play, found, key, old, now);
          if (reason) counts[reason] = (counts[reason] ?? 0) + 1;
          else unexplained.push(`${now}: ${line}`);
        }
    }
    t.diagnostic(`${history.join(", ")}: ${JSON.stringify(counts)}`);
    assert.equal(unexplained.length, 0, unexplained.slice(0, 200).join("\n"));
  });
