// Live results in a generated Phoenix application, with Ecto's default pool and PostgreSQL: 500 followers of one list,
// and the code of docs/live.md and docs/single-page.md with the real Vite, React, Vue and TanStack Query. Each case
// needs the earlier ones.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { after, before, describe, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { LongPoll } = require("phoenix");
const { Run, ctl, eventually, freePort, sleep } = require("../harness");
const { needsBrowser } = require("../support/browser");
const { Tab, allShow } = require("../support/followers");
const { describeFrontEnd } = require("../support/live_front_cases");
const { LiveShop, WAIT_MS, act, signUp } = require("../support/live_shop");
const { compileClient } = require("../support/till");

const FOLLOWERS = 500;
const POSTS = 50;
const OWNER = { email: "owner@example.com" };
const lacks = (...words) => spawnSync(words[0], words.slice(1)).status !== 0;
const skip =
  (!process.env.GUIDE_DIR && "needs the real Phoenix: make phoenix") ||
  (lacks("pg_isready", "-h", "localhost") && "needs PostgreSQL on localhost, with postgres as user and password") ||
  (lacks("sh", "-c", "cd / && mix phx.new --version") && "needs mix archive.install hex phx_new");
const users = [];
const tabs = [];
let run, shop, node, port, gateway, source, createClient, owner;

async function newUser(params, options) {
  const { socket, channel } = await signUp(node, port, params, options);
  const user = { socket, channel, api: createClient(channel) };
  users.push(user);
  return user;
}

const titleOf = (posts) => posts.find(({ id }) => id === 1).title;
const writeUnannounced = (title) => shop.sql(`update posts set title = '${title}' where id = 1`);

async function allHave(t, title) {
  const since = Date.now();
  await allShow(tabs, (posts) => posts.length === POSTS && titleOf(posts) === title, title, WAIT_MS);
  t.diagnostic(`${tabs.length} tabs have "${title}" after ${Date.now() - since} ms`);
}

async function renameForAll(t, title) {
  await act(node, "rename", { title });
  await allHave(t, title);
}

describe("live results in a Phoenix application", { skip }, () => {
  before(async () => {
    run = await Run.start();
    shop = new LiveShop(run);
    await shop.build();
    port = await freePort();
    node = await shop.startNode("old", "new");
    gateway = await shop.startGateway(port);
    source = (await ctl(gateway, "types", "--client")).out;
    ({ createClient } = runInThisContext(compileClient(source)));
    owner = await newUser(OWNER);
    for (let n = 1; n <= POSTS; n++) await owner.api.call("crowd/create", { title: `post ${n}` }, { retries: 9 });
  });
  after(async () => {
    await Promise.all(tabs.map((tab) => tab.close()));
    for (const { socket, channel } of users) {
      channel.leave(1);
      socket.disconnect();
    }
    await run?.stop();
  });

  it("lets nobody follow another user's record (F-5803)", async () => {
    const { api } = await newUser({ email: "stranger@example.com" });
    await assert.rejects(api.live("crowd/get", { id: 1 }).next(), { code: "not_found" });
    await assert.rejects(api.chunks("crowd/get:changes", { id: 1 }).next(), { code: "not_found" });
    const own = owner.api.live("crowd/get", { id: 1 });
    assert.deepEqual((await own.next()).value, { title: "post 1" });
    await own.return();
  });

  describe("in a browser", needsBrowser, () => describeFrontEnd(() => ({ run, shop, node, port, source, newUser })));

  it("saves and shows each edit of 30 live rows, with 200 calls a minute (F-7400)", async (t) => {
    const { api } = await newUser({ email: "rows@example.com" });
    const posts = await Promise.all(Array.from({ length: 30 }, () => api.call("crowd/create", { title: "old" })));
    const rows = posts.map(({ id }) => new Tab(api, "posts/get", { id }));
    t.after(() => Promise.all(rows.map((row) => row.close())));
    await allShow(rows, ({ title }) => title === "old", "the rows");
    for (let n = 0; n < 15; n++) {
      await api.call("crowd/rename", { id: posts[n].id, title: "new" });
      await allShow([rows[n]], ({ title }) => title === "new", `row ${n}`);
    }
    assert.ok(rows.every((row) => row.failures === 0));
  });

  it("calls at most 40 times a minute on a topic that never rests, and lets its user write (F-5811)", async (t) => {
    const { api, channel } = await newUser({ email: "busy@example.com" });
    const push = t.mock.method(channel, "push");
    const tab = new Tab(api, "crowd/list");
    t.after(() => tab.close());
    let writes = 0;
    const writer = createClient(channel); // The follower's own client would end its pauses (F-7422).
    for (const end = Date.now() + 60000; Date.now() < end; await sleep(20)) {
      await act(node, "rename", { title: `write ${++writes}` });
      if (writes % 25 === 0) await writer.call("crowd/create", { title: "mine" });
    }
    const calls = push.mock.calls.filter(({ arguments: [, request] }) => request.request_type === "list").length;
    t.diagnostic(`${writes} writes caused ${calls} calls`);
    assert.ok(writes >= 50 && calls <= 40, `${writes} writes, ${calls} calls`);
    await allShow([tab], (posts) => titleOf(posts) === `write ${writes}`, "the last write");
  });

  it("leaves none of 500 followers stale, a fifth of whom poll, after single writes and a burst", async (t) => {
    const crowd = [];
    for (let n = 0; n < FOLLOWERS; n++)
      crowd.push(await newUser({ email: `follower${n}@example.com` }, { polls: n % 5 === 0 }));
    tabs.push(...crowd.map(({ api }) => new Tab(api, "crowd/list")));
    await allShow(tabs, (posts) => posts.length === POSTS, "the first list", WAIT_MS);
    await renameForAll(t, "one");
    await renameForAll(t, "two");
    // The followers may exhaust the pool, and a write must not fail for that.
    for (let n = 0; n < 200; n++) {
      await writeUnannounced(`burst ${n}`);
      await act(node, "announce");
    }
    await allHave(t, "burst 199");
    t.diagnostic(`${tabs.reduce((sum, tab) => sum + tab.failures, 0)} failures were tried again`);
  });

  it("nor after a database outage", async (t) => {
    shop.line.isDown = true;
    shop.line.cut();
    await writeUnannounced("outage");
    await act(node, "announce");
    await eventually(() => tabs.every((tab) => tab.isStale || tab.error), "each page knows that it is stale", WAIT_MS);
    // Its connect/3 raises, and Phoenix renders that as JSON (L-032).
    const { socket } = users.findLast((user) => user.socket.transport.prototype instanceof LongPoll);
    let failedConnects = 0;
    socket.onError(() => failedConnects++);
    socket.disconnect(() => socket.connect());
    await eventually(() => failedConnects > 0, "a tab that polls knows that its connect has failed");
    shop.line.isDown = false;
    await allHave(t, "outage");
  });

  it("nor after a deploy", async (t) => {
    const old = node;
    node = await shop.startNode("new", "old");
    await writeUnannounced("deploy");
    await old.kill("SIGTERM", WAIT_MS);
    await allHave(t, "deploy");
    await renameForAll(t, "after the deploy");
  });

  it("nor after a restart of the gateway", async (t) => {
    await gateway.stop(WAIT_MS);
    await act(node, "rename", { title: "restart" });
    gateway = await shop.startGateway(port);
    await allHave(t, "restart");
    await renameForAll(t, "after the restart");
  });
});
