// Plays sequences of deploy events against this program and earlier releases, with the same file. Each set-up of
// tests/sim/sim_plays.h is a service of the same nodes. tests/data/offer_differences.txt lists each allowed difference.
// @slow needs the programs of 0.5.0, 0.6.0 and 0.7.0
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { it } = require("node:test");
const { BINARY, ROOT, Run, ctl, sleep } = require("../harness");
const rig = require("../support/offering");
const { RELEASES } = require("../support/releases");
const { byChannel, settings } = require("../support/two_releases");

const released = (version) => RELEASES.find((release) => release.version === version);
const skip = released("0.5.0").skip || released("0.6.0").skip || released("0.7.0").skip;
// Each has a program and its defaults.
const PROGRAMS = {
  v5_d5: [released("0.5.0").program, "0.5"],
  v6_d5: [released("0.6.0").program, "0.5"],
  v6_d6: [released("0.6.0").program, "0.6"],
  v7_d5: [released("0.7.0").program, "0.5"],
  v7_d6: [released("0.7.0").program, "0.6"],
  v7_d7: [released("0.7.0").program, "0.7"],
  new_d5: [BINARY, "0.5"],
  new_d6: [BINARY, "0.6"],
  new_d7: [BINARY, "0.7"],
};
// Each begins with a and b on release 1.
const PLAYS = {
  A: ["b makes a change", "b stops", "the gateways restart", "b starts release 1"],
  B: ["c starts release 2", "c stops"],
  C: ["a stops", "a starts release 2"],
};
const NODES = ["a", "b", "c"];
const TYPES = ["f", "keyed", "g"];
const KEYS = ["w", "x", "y", "z"];
const SETTLE_MS = 7500;
const MISSED_MS = 30000; // For so long after a stop, callers of a function that has gone are told to try again (S-200).

// Each gives a FunConfig's nodes in Elixir, for a request type.
const NAMINGS = {
  own: () => "[node()]",
  all: () => rig.nodes("a b c"),
  two: () => rig.nodes("a b"),
  each: (type) => rig.nodes(type === "g" ? "b" : "a"),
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
  gateways = {};
  count = 2;
  missedUntil = 0;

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
      const functions = TYPES.filter((type) => release === 1 || type !== "g").map((type) => {
        const mode = type === "keyed" ? '{:hash, "k"}' : ":round_robin";
        return `${type}: [nodes: ${NAMINGS[naming](type)}, choose_node_mode: ${mode}]`;
      });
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
    await this.nodes[name].run(`${this.code(label, release, name, isChange)}\n:ok`, 60000);
    if (name === "a" || isChange) await this.script.run(`${this.code(label, release, "script")}\n:ok`, 60000);
    await Promise.all(Object.values(this.gateways).map((gateway) => ctl(gateway, "pull")));
  }

  // The gateways stand still meanwhile, since on a busy machine their hundred failing pulls keep the node from booting.
  async startNode(name, flags) {
    const signal = (which) => Object.values(this.gateways).forEach((gateway) => gateway.process.kill(which));
    signal("SIGSTOP");
    const node = await rig.startNode(this.run, name, flags).finally(() => signal("SIGCONT"));
    await node.run(`Offering.set_nodes("all", ${rig.nodes("a b c")})`);
    return node;
  }

  async start(name, release) {
    await this.stop(name, "SIGKILL");
    this.nodes[name] = Object.assign(await this.startNode(name), { release });
    await this.offer(name, `${release}`, release);
    if (release === 2) await sleep(Math.max(0, this.missedUntil - Date.now()));
  }

  async stop(name, signal) {
    await this.nodes[name]?.kill(signal);
    if (this.nodes[name]) this.missedUntil = Date.now() + MISSED_MS;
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

  // Resolves with the distinct answers of each function; those of the keyed one in the order of the keys.
  async ask(name) {
    const call = await byChannel(this.gateways[name]);
    const found = {};
    for (const round of ["warm", "counted"])
      for (const { service } of SETUPS)
        for (const type of TYPES) {
          const seen = [];
          for (const k of round === "warm" ? KEYS.slice(2) : KEYS) {
            const { node, label, value } = await call(service, type, { k });
            seen.push(node ? `${node}/${label}` : /unavailable/.test(value) ? rig.UNAVAILABLE : value);
          }
          const distinct = [...new Set(seen)].sort();
          found[`${service}/${type}`] = type === "keyed" && distinct.length > 1 ? seen : distinct;
        }
    call.end();
    return found;
  }
}

// ---- differences ----

// Returns "step | program | before -> now | service/function" for each difference that the file allows.
function readAllowed() {
  const text = fs.readFileSync(path.join(ROOT, "tests/data/offer_differences.txt"), "utf8");
  const rows = text.replace(/\n +/g, " ").match(/^[^#\n].*/gm) ?? [];
  return rows.flatMap((row) => {
    const [steps, programs, result, keys] = row.split(" | ");
    const cases = steps.split(" ").flatMap((step) => programs.split(" ").map((name) => `${step} | ${name}`));
    return cases.flatMap((one) => keys.split(" ").map((key) => `${one} | ${result} | ${key}`));
  });
}

// 0.5.0 knows no offers, so it is a control only for a service whose nodes it calls by their own FunConfigs.
function isControl(play, name, found, service) {
  const isRight = (answer) => play.labels[answer[0]] === answer.slice(2);
  return name !== "v5_d5" || TYPES.every((type) => found[`${service}/${type}`].every(isRight));
}

function differences(play, step, found) {
  const rows = [];
  for (const name of Object.keys(PROGRAMS).filter((one) => !one.startsWith("new")))
    for (const [key, before] of Object.entries(found[name])) {
      const now = found[name.replace(/^v\d+/, "new")][key];
      if (`${before}` !== `${now}` && isControl(play, name, found[name], key.split("/")[0]))
        rows.push(`${step} | ${name} | ${before} -> ${now} | ${key}`);
    }
  return rows;
}

for (const [letter, events] of Object.entries(PLAYS))
  it(`differs from the releases only as listed, in play ${letter}: ${events.join(", ")}`, { skip }, async (t) => {
    const run = await Run.start();
    t.after(() => run.stop());
    const play = new Play(run);
    play.script = await play.startNode("script", "-hidden");
    await play.startGateways();
    for (const name of ["a", "b"]) await play.start(name, 1);
    const seen = [];
    for (const [index, event] of events.entries()) {
      await play.events()[event]();
      await sleep(SETTLE_MS);
      const answers = await Promise.all(Object.keys(PROGRAMS).map(async (name) => [name, await play.ask(name)]));
      seen.push(...differences(play, `${letter}${index + 1}`, Object.fromEntries(answers)));
    }
    const allowed = readAllowed().filter((row) => row.startsWith(letter));
    for (const row of allowed.filter((one) => !seen.includes(one))) t.diagnostic(`listed, but not seen: ${row}`);
    const unlisted = seen.filter((row) => !allowed.includes(row));
    assert.equal(unlisted.length, 0, `not listed:\n${unlisted.join("\n")}`);
  });
