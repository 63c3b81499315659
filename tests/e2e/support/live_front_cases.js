// The cases of live_phoenix.test.js that run in Chromium. Each has a user of its own, with 200 calls a minute.
"use strict";
const assert = require("node:assert/strict");
const { after, describe, it } = require("node:test");
const { isDeepStrictEqual } = require("node:util");
const { eventually } = require("../harness");
const { Front } = require("./live_front");
const { WAIT_MS, act } = require("./live_shop");

const PASSWORD = "a rather long password";
let site, front;
let userCount = 0;

// A user's posts, as another of her devices changes them.
class Author {
  email = `author${++userCount}@example.com`;

  static async withPosts(titles) {
    const author = new Author();
    Object.assign(author, await site.newUser({ email: author.email, password: PASSWORD }), { ids: [] });
    for (const title of titles) author.ids.push(await author.create(title));
    return author;
  }

  async create(title) {
    return (await this.api.call("crowd/create", { title })).id;
  }

  rename(id, title) {
    return this.api.call("crowd/rename", { id, title });
  }

  delete(id) {
    return this.api.call("crowd/delete", { id });
  }

  logIn(tab) {
    return tab.run("logIn", this.email, PASSWORD);
  }

  async streams() {
    return Number((await act(site.node, "followers", { email: this.email })).body);
  }

  hasStreams(count) {
    return eventually(async () => (await this.streams()) === count, `${count} streams`);
  }

  get sqlId() {
    return `(select id from users where email = '${this.email}')`;
  }
}

async function openAsAuthor(t, name, titles) {
  const author = await Author.withPosts(titles);
  const tab = await front.open(t, name);
  await author.logIn(tab);
  return { author, tab };
}

async function withoutTable(during) {
  await site.shop.sql("alter table posts rename to away");
  try {
    await during();
  } finally {
    await site.shop.sql("alter table away rename to posts");
  }
}

const endSlowSave = () => eventually(async () => (await act(site.node, "end_slow_save")).body === "true", "the save");

// A case that is skipped if the front end's packages could not be installed.
function browserCase(name, body) {
  it(name, (t) => (front ? body(t) : t.skip("needs the packages of the first case")));
}

function describeAdapter(framework) {
  const open = (t, titles) => openAsAuthor(t, framework, titles);

  browserCase("follows a list while it is shown, for the user who has logged in last (F-8541)", async (t) => {
    const [ann, bob] = [await Author.withPosts(["a"]), await Author.withPosts(["bob's"])];
    const tab = await front.open(t, framework);
    await tab.run("view", "List");
    await tab.says("failed: unauthenticated");
    await ann.logIn(tab);
    await tab.says("[a]");
    await ann.create("b");
    await tab.says("[a,b]");
    await bob.logIn(tab);
    await tab.says("[bob's]");
    await Promise.all([ann.hasStreams(0), bob.hasStreams(1)]);
    await tab.run("view", "Away");
    await bob.hasStreams(0);
    await bob.create("c");
    await tab.run("view", "List");
    await tab.says("[bob's,c]");
    await tab.page.evaluate(() => globalThis.queries.clear());
    await bob.hasStreams(0);
    assert.deepEqual(tab.errors, []);
  });

  browserCase("only fetches for a loader and an ordinary query (F-8540)", async (t) => {
    const { author, tab } = await open(t, ["a"]);
    assert.equal(await tab.run("load"), "[a]");
    await tab.run("view", "Fetched");
    await tab.says("[a] idle");
    await tab.run("create", { attrs: { title: "b" } });
    await tab.says("[a,b] success");
    await author.create("c");
    await tab.returnToTab();
    await tab.says("[a,b,c] success");
    assert.deepEqual([tab.calls(), await author.streams()], [5, 0]);
  });

  browserCase("saves with 30 live rows, after ten returns to the tab (F-8541)", async (t) => {
    const titles = Array(30).fill("old");
    const { author, tab } = await open(t, titles);
    await tab.run("view", "Rows", author.ids);
    await tab.says(titles.join(""));
    await eventually(() => tab.calls() >= 90, "three calls for each row");
    for (let n = 0; n < 10; n++) await tab.returnToTab();
    for (let row = 0; row < 5; row++) {
      titles[row] = "new";
      await tab.run("update", { id: author.ids[row], attrs: { title: "new" } });
      await tab.says(titles.join(""));
    }
    t.diagnostic(`${tab.calls()} calls`);
    assert.ok(tab.calls() <= 105, `${tab.calls()} calls`); // A reload that the gateway declines is sent again.
  });

  browserCase("follows the record that its arguments name, until that is deleted (F-8543)", async (t) => {
    const { author, tab } = await open(t, ["a", "b"]);
    const [first, second] = author.ids;
    await tab.run("view", "Rows", [first]);
    await tab.says("a");
    await tab.run("view", "Rows", [second]);
    await tab.says("b");
    await author.rename(second, "renamed");
    await tab.says("renamed");
    await author.hasStreams(1);
    await author.delete(second);
    await tab.says("failed: not_found");
    await author.hasStreams(0);
  });

  browserCase("waits with skipToken, and shows a permanent error after one call (F-8547, F-8548)", async (t) => {
    const { author, tab } = await open(t, ["a"]);
    await tab.run("view", "Chosen", []);
    await tab.says("loading");
    await tab.run("view", "Chosen", [2_000_000]);
    await tab.says("failed: not_found");
    assert.equal(tab.calls(), 1);
    await tab.run("view", "Chosen", author.ids);
    await tab.says("a");
    await author.hasStreams(1);
    await tab.run("view", "Chosen", []);
    await author.hasStreams(0);
  });

  browserCase("loads a list page by page (F-8546)", async (t) => {
    const titles = Array.from({ length: 41 }, (_, n) => `${n},`);
    const { tab } = await open(t, titles);
    await tab.run("view", "Feed");
    for (const count of [20, 40]) {
      await tab.says(`${titles.slice(0, count).join("")}More`);
      await tab.page.click("button");
    }
    await tab.says(titles.join(""));
    assert.deepEqual([tab.calls(), tab.errors], [3, []]);
  });

  browserCase("says that its data is stale during an outage, and recovers (F-8542)", async (t) => {
    const { author, tab } = await open(t, ["a"]);
    await tab.run("view", "List");
    await tab.says("[a]");
    await author.hasStreams(1);
    await withoutTable(async () => {
      await site.shop.sql(`update away set title = 'b' where id = ${author.ids[0]}`);
      await act(site.node, "announce", { email: author.email });
      await tab.says("[a] stale");
    });
    await tab.says("[b]");
  });

  browserCase("recovers from a failed fetch (F-8542)", async (t) => {
    const { tab } = await open(t, ["a"]);
    await tab.page.evaluate(() => globalThis.queries.setDefaultOptions({ queries: { retry: false } }));
    await withoutTable(async () => {
      await tab.run("view", "List");
      await tab.says("failed: internal");
    });
    await tab.says("[a]");
  });

  for (const [title, last] of [["slow", "[colleague,slow]"], ["slow and refused", "[a,colleague]"]]) {
    browserCase(`keeps an optimistic update that is ${title}, and a colleague's change (F-8544)`, async (t) => {
      const { author, tab } = await open(t, ["a", "b"]);
      await tab.run("view", "List");
      await tab.says("[a,b]");
      await tab.run("rename", { id: author.ids[0], attrs: { title } });
      await tab.says(`[b,${title}]`);
      await author.rename(author.ids[1], "colleague");
      await eventually(() => tab.received.some((frame) => frame.includes("colleague")), "a reload during the save");
      await endSlowSave();
      await tab.says(last);
      assert.deepEqual(await tab.shown(), ["loading", "[a,b]", `[b,${title}]`, last]);
    });
  }

  browserCase("is rendered on a server with one call, and followed after its hydration (F-8541)", async (t) => {
    const { author, tab } = await open(t, ["a"]);
    const push = t.mock.method(author.channel, "push");
    const [html, state] = await (await front.server())[framework](author.api);
    await author.create("b");
    const requests = push.mock.calls.map(({ arguments: [, request] }) => request.request_type);
    assert.deepEqual([html, requests], ["<p>[a]</p>", ["list", "create"]]);
    await tab.run("takeOver", html, JSON.parse(JSON.stringify(state)));
    await tab.says("[a,b]");
    assert.deepEqual([await tab.shown(), tab.calls(), tab.errors], [["[a]", "[a,b]"], 2, []]);

    // A navigation brings the old result again, from a server whose clock is ahead (F-8545).
    state.queries[0].state.dataUpdatedAt = Date.now() + 5000;
    await tab.run("rehydrate", JSON.parse(JSON.stringify(state)));
    await eventually(() => tab.calls() === 3, "a reload");
    await tab.says("[a,b]");
  });
}

function describeReactOnly() {
  browserCase("runs the manual's component, with the errors of its form", async (t) => {
    const { tab } = await openAsAuthor(t, "React", ["a"]);
    await tab.run("view", "Posts");
    await tab.page.click("button");
    await tab.says("acan't be blankAdd");
    await tab.page.fill("input", "b");
    await tab.page.click("button");
    await tab.says("abAdd");
  });

  browserCase("uploads a file by the manual's component, and gets a changeset's issues (F-5817, F-5818)", async (t) => {
    const { tab } = await openAsAuthor(t, "React", ["a"]);
    const text = `b${" ".repeat(3_000_000)}\nc`;
    await tab.run("view", "FeedAndUpload");
    await tab.says("a");
    await tab.page.setInputFiles("input", { name: "b.json", mimeType: "application/json", buffer: Buffer.from(text) });
    await tab.says("abc");
    assert.equal(await tab.page.getAttribute("progress", "value"), "1");
    const issues = await tab.page.evaluate(async () => {
      const { error } = await globalThis.api.attempt("posts/create", { attrs: { title: "" } });
      return error.fieldIssues;
    });
    assert.deepEqual(issues, { title: [{ code: "required", message: "can't be blank", params: {} }] });
  });

  browserCase("logs in by the manual's function after a logout, which has made its CSRF token invalid", async (t) => {
    const { author, tab } = await openAsAuthor(t, "React", ["a"]);
    await tab.run("view", "List");
    await tab.says("[a]");
    await tab.page.evaluate(async () => {
      const headers = { "x-csrf-token": await (await fetch("/csrf-token")).text() };
      await fetch("/users/log-out", { method: "DELETE", headers, redirect: "manual" });
    });
    await tab.says("failed: unauthenticated");
    await author.logIn(tab);
    await tab.says("[a]");
  });

  const DELETIONS = {
    "another tab deletes": ({ author }, id) => author.delete(id),
    "the page deletes and invalidates": ({ tab }, id) => tab.run("remove", { id }),
  };
  for (const [name, remove] of Object.entries(DELETIONS)) {
    browserCase(`tells the error boundary of a Suspense if ${name} its record (F-8543)`, async (t) => {
      const { author, tab } = await openAsAuthor(t, "React", ["a"]);
      await tab.run("view", "Suspended", author.ids);
      await tab.says("a");
      await author.rename(author.ids[0], "b");
      await tab.says("b");
      await remove({ author, tab }, author.ids[0]);
      await tab.says("boundary: not_found");
      await author.hasStreams(0);
    });
  }

  browserCase("still follows a list by the recipe that 1.2.0 gave to paste", async (t) => {
    const { author, tab } = await openAsAuthor(t, "React", ["a"]);
    await tab.run("view", "Pasted");
    await tab.says("[a]");
    await author.create("b");
    await tab.says("[a,b]");
    await tab.run("view", "Away");
    await author.hasStreams(0);
  });
}

function describeLists() {
  browserCase("shows a public list to a guest, and loads it at each join", async (t) => {
    const tab = await front.open(t, "lists");
    const lists = (title) => eventually(async () => (await tab.page.title()) === title, title);
    await lists("post 1");
    await act(site.node, "rename", { title: "a guest reads this" });
    await act(site.node, "publish");
    await lists("a guest reads this");
    await act(site.node, "rename", { title: "a join loads this" });
    await (await Author.withPosts([])).logIn(tab);
    await lists("a join loads this");
  });

  browserCase("keeps a long list right, and gets neither a hidden row nor one after its session's end", async (t) => {
    const { author, tab } = await openAsAuthor(t, "lists", ["first", "second"]);
    const { sql } = site.shop;
    const [first, second] = author.ids;
    async function showsDatabase(what) {
      const visible = `user_id = ${author.sqlId} and title not like 'secret%'`;
      const stored = JSON.parse(await sql(`select json_object_agg(id, title) from posts where ${visible}`));
      const shown = () => tab.page.evaluate(() => Object.fromEntries(globalThis.rows));
      await eventually(async () => isDeepStrictEqual(await shown(), stored), what, WAIT_MS);
    }

    await sql(`insert into posts (title, user_id, inserted_at, updated_at)
      select 'row ' || n, ${author.sqlId}, now(), now() from generate_series(3, 1000) n`);
    await tab.page.evaluate(() => void globalThis.followArchive());
    await showsDatabase("the whole list");
    const bytesOfList = tab.received.splice(0).join("").length;
    await author.rename(first, "renamed");
    await showsDatabase("a changed row");
    t.diagnostic(`the list takes ${bytesOfList} bytes, and a change ${tab.received.join("").length}`);
    assert.ok(tab.received.join("").length < 1000);

    await author.rename(first, "secret plans");
    await author.delete(second);
    const third = await author.create("new");
    await showsDatabase("a hidden, a deleted and a new row");
    await withoutTable(async () => {
      await site.shop.sql(`update away set title = 'outage' where id = ${third}`);
      await act(site.node, "announce", { email: author.email, id: third });
      await tab.says("failed: internal");
    });
    await showsDatabase("the change during an outage");
    await author.rename(third, "secret too");
    await showsDatabase("another hidden row");
    assert.ok(!tab.received.join("").includes("secret"));

    await act(site.node, "race", { email: author.email, count: 120 });
    await showsDatabase("more changes at once than the rate limit allows");
    t.diagnostic(`the rate limit has refused ${tab.received.filter((frame) => /Rate limit/.test(frame)).length} calls`);

    await sql(`delete from users_tokens where user_id = ${author.sqlId}`);
    await sql(`update posts set title = 'after the logout' where id = ${third}`);
    await act(site.node, "announce", { email: author.email, id: third });
    await tab.says("failed: unauthenticated", WAIT_MS);
    assert.ok(!tab.received.join("").includes("after the logout"));
  });
}

// `getSite` gives the running application, once the cases have begun.
function describeFrontEnd(getSite) {
  after(() => front?.stop());

  it("compiles the manual's front end with strict types, and serves it through Vite", async (t) => {
    site = getSite();
    front = await Front.start(t, site);
  });

  browserCase("bundles no byte of the adapter unless the page uses it (F-8540)", async (t) => {
    const withoutAdapter = site.source.slice(0, site.source.indexOf("// These are the parts of TanStack"));
    assert.ok(!withoutAdapter.includes("function createQueryAdapter"));
    const plain = await front.bundle(site.source, "createClient");
    assert.equal(plain, await front.bundle(withoutAdapter, "createClient"));
    const adapted = await front.bundle(site.source, "createClient, createQueryAdapter");
    t.diagnostic(`the client takes ${plain.length} bytes, and the adapter ${adapted.length - plain.length} more`);
  });

  for (const framework of ["React", "Vue"]) describe(`${framework} Query`, () => describeAdapter(framework));
  describe("React", describeReactOnly);
  describe("without TanStack", describeLists);
}

module.exports = { describeFrontEnd };
