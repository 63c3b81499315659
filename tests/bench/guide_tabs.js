// The signed-in browser tabs of guide.js. A site is a release of tests/bench/guide, with or without a gateway.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { WebSocket } = require("ws");
const { httpGet } = require("../e2e/harness");
const { joinOf, many } = require("./browsers");

const USERS = 64;

// Resolves with the sessions of the users who have so many posts. Each can join the LiveView of that page.
async function logIn(port, posts = 5, target = "/posts") {
  const sessions = [];
  for (let n = 1; n <= USERS; n++) {
    const id = posts === 5 ? n : USERS + n;
    const [cookie] = (await httpGet(port, `/log_in/${id}`, { ms: 60000 })).headers["set-cookie"][0].split(";");
    const page = await httpGet(port, target, { headers: { cookie }, ms: 60000 });
    sessions.push({ id, ...joinOf(target, page) });
  }
  return sessions;
}

class Tab {
  refs = 1;
  listener = () => {};

  static async open(port, target, { cookie }, join) {
    const tab = new Tab();
    tab.ws = new WebSocket(`ws://127.0.0.1:${port}${target}`, { perMessageDeflate: false, headers: { cookie } });
    tab.ws.on("message", (data) => tab.listener(data));
    await once(tab.ws, "open");
    tab.ws.on("close", (code) => assert.fail(`a tab has lost its socket with ${code}`));
    tab.ws.send(join);
    assert.equal((await tab.next(() => true))[4].status, "ok");
    return tab;
  }

  // Resolves with the next frame that is wanted.
  next(isWanted) {
    return new Promise((resolve) => {
      this.listener = (data) => {
        const frame = JSON.parse(data);
        assert.ok(!frame[4].error && frame[4].status !== "error", `${data}`);
        if (isWanted(frame)) resolve(frame);
      };
    });
  }

  // Resolves with the reply.
  async push(topic, event, payload = {}) {
    const ref = `${++this.refs}`;
    this.ws.send(JSON.stringify([topic === "phoenix" ? null : "1", ref, topic, event, payload]));
    return (await this.next((frame) => frame[1] === ref && frame[3] === "phx_reply"))[4].response;
  }

  request(name, args = {}) {
    const [service, request_type] = name.split("/");
    const request_id = `${++this.refs}`;
    const payload = { service, request_type, request_id, args, with_start: true };
    this.ws.send(JSON.stringify(["1", request_id, "api:lobby", "api", payload]));
    return request_id;
  }

  // Resolves with the result, or with what follows a stream's acknowledgement.
  async call(name, args) {
    const id = this.request(name, args);
    return (await this.next(([, , , , push]) => push.request_id === id && push.has_more !== undefined &&
      push.result !== "init"))[4].result;
  }

  close() {
    this.ws.removeAllListeners("close").terminate();
  }
}

function joined(port, session, topic) {
  const join = JSON.stringify(["1", "1", topic, "phx_join", {}]);
  return Tab.open(port, session.target.replace("/live/", "/socket/"), session, join);
}

const KINDS = {
  caller: (port, session) => joined(port, session, "api:lobby"),
  channel: (port, session) => joined(port, session, `posts:${session.id}`),
  view: (port, session) => Tab.open(port, session.target, session, session.join),
  async stream(port, session) {
    const tab = await KINDS.caller(port, session);
    await tab.call("blog/follow_posts");
    return tab;
  },
  async follower(port, session) {
    const tab = await KINDS.caller(port, session);
    await tab.call("blog/list_posts:changes");
    return tab;
  },
  async live(port, session) {
    const tab = await KINDS.caller(port, session);
    await tab.call("reports/report:changes", { rows: 20 });
    assert.equal((await tab.call("reports/report", { rows: 20 })).length, 20);
    return tab;
  },
};

// Opens tabs of one kind, for the sessions in turn.
function openTabs(kind, port, sessions, count) {
  let opened = 0;
  return many(count, () => KINDS[kind](port, sessions[opened++ % sessions.length]));
}

module.exports = { USERS, logIn, openTabs };
