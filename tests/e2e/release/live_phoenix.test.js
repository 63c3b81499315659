// Live results in a generated Phoenix application, with Ecto's default pool and PostgreSQL: 500 followers of one list,
// and the recipes of docs/live.md with the real Vite, React and TanStack Query. Each case needs the earlier ones.
// @slow needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { LongPoll } = require("phoenix");
const { ROOT, Run, ctl, eventually, freePort, sleep } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const install = require("../support/clients/install");
const { Tab, allShow } = require("../support/followers");
const { LiveShop, PAGE, WAIT_MS, act, signUp } = require("../support/live_shop");
const { block, fill, output, start, write } = require("../support/manual");
const { compileClient } = require("../support/till");

const FOLLOWERS = 500;
const POSTS = 50;
const OWNER = { email: "owner@example.com" };
const ADA = { email: "ada@example.com", password: "a rather long password" };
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

const MAIN = fs.readFileSync(`${ROOT}/tests/data/live_shop/main.tsx`, "utf8");
const TYPED_PACKAGES = ["phoenix", "react", "react-dom"].flatMap((name) => [name, `@types/${name}`]);

// Goes through the views of main.tsx, on a page whose user has the post "a".
async function useTanStackQuery(page, says, { api }) {
  const view = (...args) => page.evaluate((args) => globalThis.view(...args), args);
  const clearCache = () => page.evaluate(() => globalThis.queries.clear());
  const create = (title) => api.call("crowd/create", { title });
  const twins = async () => Number((await act(node, "followers", { email: ADA.email })).body);
  const hasTwins = (count) => eventually(async () => (await twins()) === count, `${count} twins`);
  const leave = () => view("away").then(() => hasTwins(0));

  await hasTwins(1);
  await leave();
  await create("b");
  await view("plain");
  await says("[a,b]");
  await create("c");
  await says("[a,b,c]");

  await page.click("button");
  await eventually(async () => (await page.textContent("button")) === "success", "the mutation's end");
  await says("[a,b,c,saved]");

  await leave().then(clearCache);
  assert.deepEqual(await page.evaluate(() => globalThis.load()), ["a", "b", "c", "saved"]);
  assert.equal(await twins(), 0);

  await clearCache();
  await view("suspended");
  await says("suspended [a,b,c,saved]");
  await hasTwins(1);
  const { id } = await create("z");
  await says("suspended [a,b,c,saved,z]");

  await view("one", id);
  await says("z");
  await api.call("crowd/rename", { id, title: "renamed" });
  await says("renamed");
  await api.call("crowd/delete", { id });
  await eventually(async () => /^failed/.test(await page.textContent("p")), "the error of a deleted post");
  await hasTwins(0);
}

async function startVite(t, modules) {
  const cwd = `${run.dir}/front`;
  write(cwd, "package.json", '{"type": "module"}');
  write(cwd, "index.html", '<main></main><script type="module" src="/main.tsx"></script>');
  write(cwd, "vite.config.js", fill(block(PAGE, "js"), { "localhost:4000": `127.0.0.1:${port}` }));
  write(cwd, "beamgate.ts", source);
  write(cwd, "api.ts", block(PAGE, "ts", "// api.ts"));
  write(cwd, "live-query.ts", block(PAGE, "ts", "// live-query.ts"));
  write(cwd, "tsconfig.json", '{"compilerOptions": {"jsx": "react-jsx"}}');
  write(cwd, "main.tsx", MAIN + block(PAGE, "ts", "front.join"));
  fs.symlinkSync(modules, `${cwd}/node_modules`);
  const options = "--strict --noEmit --skipLibCheck --target es2022 --module preserve --jsx react-jsx";
  await output(start(run, `${ROOT}/node_modules/.bin/tsc ${options} main.tsx`, { cwd }), WAIT_MS);
  const vitePort = await freePort();
  const vite = start(run, `node_modules/.bin/vite --host 127.0.0.1 --port ${vitePort} --strictPort`, { cwd });
  t.after(() => vite.kill("SIGTERM"));
  await vite.waitLine(/Local/, WAIT_MS);
  return `http://127.0.0.1:${vitePort}/`;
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

  it("serves a single-page front end through Vite, and a public list", needsBrowser, async (t) => {
    const modules = await install.npm(t, "spa", ["vite", "@tanstack/react-query", ...TYPED_PACKAGES]);
    if (!modules) return;
    const ada = await newUser(ADA);
    const browser = await launchBrowser();
    t.after(() => browser.close());
    const page = await browser.newPage();
    await page.goto(await startVite(t, modules), { timeout: WAIT_MS });
    const says = (text) => eventually(async () => (await page.textContent("p")) === text, text);
    const lists = (title) => eventually(async () => (await page.title()) === title, title);
    await says("Authentication required");
    await lists("post 1");
    await act(node, "rename", { title: "a guest reads this" });
    await act(node, "publish");
    await lists("a guest reads this");

    await act(node, "rename", { title: "a join loads this" });
    await page.evaluate(({ email, password }) => globalThis.logIn(email, password), ADA);
    await says("[]");
    await lists("a join loads this");
    await ada.api.call("crowd/create", { title: "a" });
    await says("[a]");
    await useTanStackQuery(page, says, ada);
  });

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
