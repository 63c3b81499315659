// The rules of the generated client's createQueryAdapter(), on the real core of TanStack Query and with a held clock.
// live_phoenix.test.js runs them with React and Vue in a browser.
// @quick
"use strict";
globalThis.window = {}; // TanStack and the adapter take a process without it for a server.
const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const tanstack = require("@tanstack/query-core");
const { BUSY, LIMITED, LiveWorld, MISSING } = require("../support/live_world");

const { InfiniteQueryObserver, MutationObserver, QueryClient, QueryObserver } = tanstack;
const { focusManager, onlineManager, skipToken } = tanstack;
const SEED = Number(process.env.SEED ?? 1);
const SETTLE_MS = 15000; // outlasts the longest backoff
const FORBIDDEN = { code: "permission_denied", error: "Permission denied" };

let newestPage;
tanstack.timeoutManager.setTimeoutProvider({
  setTimeout: (callback, ms) => newestPage.later(ms, callback),
  clearTimeout: (timer) => newestPage.timers.delete(timer),
});

// What useQuery() is to TanStack. It remembers each version that it has shown.
class Component {
  versions = [];

  constructor(queries, options) {
    this.observer = new QueryObserver(queries, options);
    this.unmount = this.observer.subscribe(({ data }) => {
      if (data?.version !== this.versions.at(-1)) this.versions.push(data?.version);
    });
  }

  get result() {
    return this.observer.getCurrentResult();
  }

  get state() {
    const { status, data, error, failureReason } = this.result;
    return { status, version: data?.version, error: error?.code, failure: failureReason?.code };
  }
}

const showing = (version) => ({ status: "success", version, error: undefined, failure: undefined });

class Page extends LiveWorld {
  constructor(defaults = {}, adapterOptions = undefined) {
    super();
    newestPage = this;
    this.queries = new QueryClient({ defaultOptions: { queries: defaults } });
    this.adapter = this.client.createQueryAdapter(this.api, this.queries, adapterOptions);
  }

  live(row = 0) {
    return this.adapter.live("rows/get", { row });
  }

  mount(options = this.live()) {
    return new Component(this.queries, options);
  }

  async open(options) {
    const component = this.mount(options);
    await this.pass(SETTLE_MS);
    return component;
  }

  async change(row = 0) {
    this.write(row);
    await this.pass(SETTLE_MS);
  }

  refuse(name, refusal) {
    this.refusal = ({ request_type }) => request_type === name && refusal;
  }

  // Resolves with the mutation's status.
  save(options = {}, row = 0) {
    const observer = new MutationObserver(this.queries, { ...this.adapter.mutation("rows/save"), ...options });
    return observer.mutate({ row }).then(
      () => "success",
      () => "error",
    );
  }

  // Saves as TanStack's guide to optimistic updates does, and takes a second for it.
  saveOptimistically(version, row = 0) {
    const { queryKey } = this.live(row);
    const onMutate = async () => {
      await this.queries.cancelQueries({ queryKey });
      const previous = this.queries.getQueryData(queryKey);
      this.queries.setQueryData(queryKey, (old) => old && { ...old, version });
      await this.sleep(1000);
      return previous;
    };
    const onError = (_error, _args, previous) => this.queries.setQueryData(queryKey, previous);
    return this.save({ onMutate, onError }, row);
  }

  names() {
    return this.requests.map(({ request_type }) => request_type);
  }
}

describe("an ordinary query and a mutation (F-8540)", () => {
  it("call their function, and follow nothing", async () => {
    const page = new Page();
    const component = await page.open(page.adapter.query("rows/get", { row: 1 }));
    page.save({}, 1);
    await page.pass(SETTLE_MS);
    assert.deepEqual([component.state, page.names(), page.versions], [showing(0), ["get", "save"], [0, 1, 0]]);
  });

  it("have keys that begin with the name and the arguments, as a live query has", async () => {
    const page = new Page();
    const components = [await page.open(), await page.open(page.adapter.query("rows/get", { row: 0 }))];
    page.versions[0] = 7;
    page.queries.invalidateQueries({ queryKey: ["rows/get", { row: 0 }] });
    await page.pass(SETTLE_MS);
    for (const component of components) assert.deepEqual(component.state, showing(7));
    assert.deepEqual(page.adapter.query("rows/all").queryKey, ["rows/all", {}]);
    assert.deepEqual(page.adapter.mutation("rows/save").mutationKey, ["rows/save"]);
  });

  it("keep their data after a refusal, by TanStack's own rule", async () => {
    const page = new Page({ retry: false });
    const component = await page.open(page.adapter.query("rows/get", { row: 0 }));
    page.refuse("get", MISSING);
    page.queries.invalidateQueries();
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.state, { status: "error", version: 0, error: "not_found", failure: "not_found" });
  });
});

describe("paging, skipping and retries", () => {
  function mountPages(page, args) {
    const cursors = [0, "b", null];
    const next = () => cursors[page.requests.length - 1];
    const observer = new InfiniteQueryObserver(page.queries, page.adapter.infinite("rows/get", args, next));
    observer.subscribe(() => {});
    return observer;
  }

  it("an infinite query omits the first cursor, passes the others, and is not live (F-8546)", async () => {
    const page = new Page();
    const pages = mountPages(page, { row: 1 });
    for (await page.pass(100); pages.getCurrentResult().hasNextPage; await page.pass(100)) pages.fetchNextPage();
    await page.change(1);
    const sent = page.requests.map(({ args }) => args);
    assert.deepEqual(sent, [{ row: 1 }, { row: 1, cursor: 0 }, { row: 1, cursor: "b" }]);
    const plain = await page.open(page.adapter.query("rows/get", { row: 1 }));
    assert.deepEqual([plain.state, pages.getCurrentResult().data.pages.length], [showing(1), 3]);
  });

  it("a query with skipToken makes no call, and a live one follows only while it has arguments (F-8547)", async () => {
    const page = new Page();
    const skipped = page.adapter.live("rows/get", skipToken);
    const component = page.mount(skipped);
    page.mount(page.adapter.query("rows/get", skipToken));
    mountPages(page, skipToken);
    page.queries.invalidateQueries();
    await page.pass(SETTLE_MS);
    assert.deepEqual([page.requests, component.state.status], [[], "pending"]);
    component.observer.setOptions(page.live());
    await page.pass(SETTLE_MS);
    await page.change();
    assert.deepEqual(component.state, showing(1));
    component.observer.setOptions(skipped);
    await page.pass(SETTLE_MS);
    assert.deepEqual([component.state.version, page.twins.size], [undefined, 0]);
  });

  it("a permanent error shows after one call (F-8548)", async () => {
    const page = new Page();
    page.refuse("get", MISSING);
    const components = [page.mount(), page.mount(page.adapter.query("rows/get", {}))];
    const queries = [...components.map(({ observer }) => observer), mountPages(page, {})];
    await page.pass(100);
    for (const observer of queries) assert.equal(observer.getCurrentResult().error?.code, "not_found");
    await page.pass(SETTLE_MS);
    assert.equal(page.requests.length, 3);
  });

  for (const [name, refusal, retry, calls] of [
    ["by default", BUSY, undefined, 4],
    ["with a number", BUSY, 1, 2],
    ["with false", BUSY, false, 1],
    ["with true", MISSING, true, 1],
    ["with a function", MISSING, (count) => count < 2, 3],
  ])
    it(`${name} as retry, ${refusal.code} costs ${calls} calls, also in the defaults of a key (F-8548)`, async () => {
      for (const isForKey of [false, true]) {
        const page = new Page(isForKey ? {} : { retry });
        if (isForKey) page.queries.setQueryDefaults(["rows/get"], { retry });
        page.refuse("get", refusal);
        const component = await page.open(page.adapter.query("rows/get", {}));
        assert.deepEqual([component.state.error, page.requests.length], [refusal.code, calls]);
      }
    });
});

describe("data that others bring to a live query (F-8545)", () => {
  const queryOf = (page) => page.queries.getQueryCache().getAll()[0];
  const old = { version: "old" };

  function dehydrated(page, changes, more) {
    const [query] = tanstack.dehydrate(page.queries).queries;
    const later = Date.now() + 5000; // by the server's clock
    const state = { ...query.state, dataUpdatedAt: later, ...changes };
    return { queries: [{ ...query, dehydratedAt: later, state, ...more }] };
  }

  const WAYS = {
    hydration: (page) => tanstack.hydrate(page.queries, dehydrated(page, { data: old })),
    "streamed hydration"(page) {
      const pending = { status: "pending", data: undefined, dataUpdatedAt: 0 };
      tanstack.hydrate(page.queries, dehydrated(page, pending, { promise: page.sleep(100).then(() => old) }));
    },
    "another tab": (page) => queryOf(page).setState({ ...queryOf(page).state, data: old }),
  };

  for (const [name, bringOldData] of Object.entries(WAYS))
    it(`gives way to the server's result after ${name}`, async () => {
      const page = new Page();
      const component = await page.open();
      await page.change();
      bringOldData(page);
      await page.pass(SETTLE_MS);
      assert.deepEqual(component.versions, [0, 1, "old", 1]);
    });

  it("causes no call if it is equal, so two tabs do not keep each other busy", async () => {
    const page = new Page();
    await page.open();
    page.requests = [];
    queryOf(page).setState(structuredClone(queryOf(page).state));
    await page.pass(SETTLE_MS);
    assert.deepEqual(page.requests, []);
  });
});

describe("a live query is followed while a component uses it (F-8541)", () => {
  it("opens with three calls for any number of components, and ends with the last of them", async () => {
    const page = new Page();
    const [first, second] = [page.mount(), await page.open()];
    const late = await page.open();
    assert.deepEqual(page.names(), ["get", "get:changes", "get"]);
    first.unmount();
    second.unmount();
    await page.change();
    assert.deepEqual(late.state, showing(1));
    late.unmount();
    await page.pass(SETTLE_MS);
    assert.equal(page.twins.size, 0);
  });

  it("reloads a cached result once, although StrictMode mounts twice", async () => {
    const page = new Page();
    (await page.open()).unmount();
    await page.change();
    page.requests = [];
    page.mount().unmount();
    assert.deepEqual((await page.open()).state, showing(1));
    assert.deepEqual(page.names(), ["get:changes", "get"]);
  });

  it("follows its component's arguments and `enabled`", async () => {
    const page = new Page();
    const component = await page.open({ ...page.live(), enabled: false });
    const followedRows = async (options) => {
      component.observer.setOptions(options);
      await page.pass(SETTLE_MS);
      return [...page.twins.values()].map(({ args }) => args.row);
    };
    assert.deepEqual(page.requests, []);
    assert.deepEqual(await followedRows(page.live(0)), [0]);
    assert.deepEqual(await followedRows(page.live(1)), [1]);
    assert.deepEqual(await followedRows({ ...page.live(1), enabled: false }), []);
  });

  it("stays live with its own key and meta, and beside a component that only reads the cache", async () => {
    const page = new Page();
    const component = await page.open({ ...page.live(), queryKey: ["mine"], meta: { own: true } });
    await page.open({ queryKey: ["mine"], queryFn: tanstack.skipToken });
    await page.change();
    assert.deepEqual(component.state, showing(1));
  });

  it("lets 30 rows save after any number of returns to the tab, with 200 calls a minute", async (t) => {
    const page = new Page();
    page.refusal = () => page.requests.length >= 200 && LIMITED;
    page.versions = Array(30).fill(0);
    page.queries.mount();
    t.after(() => page.queries.unmount());
    const rows = page.versions.map((_, row) => page.mount(page.live(row)));
    await page.pass(1000);
    for (const isBack of Array(10).fill([false, true]).flat()) {
      focusManager.setFocused(isBack);
      onlineManager.setOnline(isBack);
      await page.pass(500);
    }
    assert.equal(page.requests.length, 90);
    for (const row of [0, 1, 2, 3, 4]) page.save({}, row);
    await page.pass(1000);
    for (const row of rows.slice(0, 5)) assert.deepEqual(row.state, showing(1));
  });

  it("is only fetched by a loader, which gets a followed result without a call", async () => {
    const page = new Page();
    const load = async () => (await Promise.all([page.queries.fetchQuery(page.live()), page.pass(1000)]))[0].version;
    assert.equal(await load(), 0);
    await page.change();
    assert.deepEqual([await load(), page.names()], [1, ["get", "get"]]);
    await page.open();
    page.requests = [];
    assert.deepEqual([await load(), page.names()], [1, []]);
  });

  it("is only fetched on a server, and followed once a browser has hydrated it", async (t) => {
    t.after(() => (globalThis.window = {}));
    delete globalThis.window;
    const server = new Page();
    await server.open();
    assert.deepEqual(server.names(), ["get"]);

    globalThis.window = {};
    const page = new Page();
    tanstack.hydrate(page.queries, structuredClone(tanstack.dehydrate(server.queries)));
    page.write(0);
    const component = page.mount();
    assert.deepEqual(component.state, showing(0));
    await page.pass(SETTLE_MS);
    assert.deepEqual([component.state, page.names()], [showing(1), ["get:changes", "get"]]);
  });

  it("is followed in a web worker, and wherever the page says that it is no server", async (t) => {
    t.after(() => Object.assign(globalThis, { window: {}, importScripts: undefined }));
    for (const [globals, options, version] of [
      [{ window: undefined }, { isServer: false }, 1],
      [{ window: undefined, importScripts() {} }, undefined, 1],
      [{ window: {} }, { isServer: true }, 0],
    ]) {
      Object.assign(globalThis, globals);
      const page = new Page({}, options);
      const component = await page.open();
      await page.change();
      assert.deepEqual(component.state, showing(version));
    }
  });

  it("ends when the cache is cleared", async () => {
    const page = new Page();
    await page.open();
    page.queries.clear();
    await page.pass(SETTLE_MS);
    assert.equal(page.twins.size, 0);
  });

  it("shows nothing of the earlier user after a reset", async () => {
    const page = new Page();
    const component = await page.open();
    const users = new Set();
    page.write(0);
    await page.pass(2 * page.lineMs); // The reload is on its way back.
    page.user = "bob";
    page.queries.resetQueries();
    component.observer.subscribe(({ data }) => data && users.add(data.user));
    await page.change();
    assert.deepEqual([[...users], component.state], [["bob"], showing(2)]);
  });

  it("lets no slow fetch overwrite a newer result", async () => {
    const page = new Page();
    const component = await page.open();
    page.workMs = () => 3000;
    page.queries.invalidateQueries();
    await page.pass(100);
    page.workMs = () => 0;
    await page.change();
    assert.deepEqual(component.versions, [0, 1]);
  });
});

describe("a live query outlasts temporary errors (F-8542)", () => {
  const OUTAGES = {
    "its function fails": [(page) => page.refuse("get", BUSY), (page) => page.refuse()],
    "a rate limit pauses its reloads": [(page) => page.refuse("get", LIMITED), (page) => page.refuse()],
    "the connection is lost": [(page) => page.disconnect(), (page) => page.connect()],
  };

  for (const [name, [begin, end]] of Object.entries(OUTAGES)) {
    it(`keeps its data and has a failureReason while ${name}`, async () => {
      const page = new Page();
      const component = await page.open();
      begin(page);
      await page.change();
      const { status, data, failureReason, isStale } = component.result;
      assert.deepEqual([status, data.version, failureReason?.name, isStale], ["success", 0, "CallError", true]);
      end(page);
      await page.pass(2 * SETTLE_MS);
      assert.deepEqual([component.state, component.result.isStale], [showing(1), false]);
      assert.equal(component.result.failureCount, 0);
    });
  }

  for (const retry of [false, 3]) {
    it(`recovers from a failed first fetch, with retry: ${retry}`, async () => {
      const page = new Page({ retry });
      page.refuse("get", BUSY);
      const component = await page.open();
      assert.equal(component.state.error, "unavailable");
      page.refuse();
      await page.pass(SETTLE_MS);
      assert.deepEqual(component.state, showing(0));
    });
  }

  it("recovers from a failed refetch, although nothing changes", async () => {
    const page = new Page({ retry: false });
    const component = await page.open();
    page.refuse("get", BUSY);
    page.queries.invalidateQueries();
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.state, { status: "error", version: 0, error: "unavailable", failure: "unavailable" });
    page.refuse();
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.state, showing(0));
  });

  it("gets its data although the page has cancelled its first fetch, or the one after a reset", async () => {
    const page = new Page();
    const component = page.mount();
    for (const begin of [() => {}, () => page.queries.resetQueries()]) {
      begin();
      page.queries.cancelQueries();
      await page.pass(SETTLE_MS);
      assert.deepEqual(component.state, showing(0));
    }
  });
});

describe("a live query that is refused (F-8543)", () => {
  const refusal = ({ result }) => [result.status, result.data, result.error?.code, result.isFetching];
  const GONE = ["error", undefined, "not_found", false];

  it("drops its data, has the error, and makes no further call until a component mounts", async () => {
    const page = new Page();
    const component = await page.open();
    page.refuse("get", MISSING);
    page.requests = [];
    await page.change();
    assert.deepEqual([refusal(component), page.names(), page.twins.size], [GONE, ["get"], 0]);
    assert.equal(component.result.errorUpdateCount, 1);
    page.refuse();
    await page.open();
    await page.change();
    assert.deepEqual(component.state, showing(2));
  });

  it("does so too if a refetch is refused", async () => {
    const page = new Page({ retry: false });
    const component = await page.open();
    page.refuse("get", MISSING);
    page.queries.invalidateQueries();
    await page.pass(SETTLE_MS);
    assert.deepEqual([refusal(component), page.twins.size], [GONE, 0]);
  });

  it("does not wait for TanStack's retries, if the page has deleted the record and invalidated it", async () => {
    const page = new Page();
    const component = await page.open();
    page.refuse("get", MISSING);
    const saved = page.save({ onSettled: () => page.queries.invalidateQueries() });
    await page.pass(500);
    assert.deepEqual(refusal(component), GONE);
    assert.equal(await saved, "success");
  });

  it("keeps its data if it has initialData, which would come back at each render", async () => {
    const page = new Page();
    const options = { ...page.live(), initialData: { version: "initial" } };
    const component = await page.open(options);
    page.refuse("get", MISSING);
    await page.change();
    page.requests = [];
    component.observer.setOptions(options);
    await page.pass(SETTLE_MS);
    assert.deepEqual([component.state.error, component.state.version, page.requests], ["not_found", 0, []]);
  });
});

describe("an optimistic update (F-8544)", () => {
  it("does not flip back when a colleague saves meanwhile, and then costs one more call", async () => {
    const page = new Page();
    const component = await page.open();
    page.requests = [];
    page.saveOptimistically("mine");
    await page.change();
    assert.deepEqual(component.versions, [0, "mine", 2]);
    assert.deepEqual(page.names(), ["get", "save", "get", "get"]);
  });

  it("does not erase a colleague's change by its rollback", async () => {
    const page = new Page();
    const component = await page.open();
    page.refuse("save", FORBIDDEN);
    page.saveOptimistically("mine");
    await page.change();
    assert.deepEqual(component.state, showing(1));
  });

  it("nor by a rollback in a callback of mutate(), which runs after the mutation's end", async () => {
    const page = new Page();
    const component = await page.open();
    const show = (version) => page.queries.setQueryData(page.live().queryKey, { version });
    const onMutate = () => show("mine") && page.sleep(1000);
    const observer = new MutationObserver(page.queries, { ...page.adapter.mutation("rows/save"), onMutate });
    observer.subscribe(() => {});
    page.refuse("save", FORBIDDEN);
    const failed = assert.rejects(observer.mutate({ row: 0 }, { onError: () => show(0) }), { code: FORBIDDEN.code });
    await Promise.all([page.change(), failed]);
    assert.deepEqual(component.versions, [0, "mine", 0, 1]);
  });

  it("stays until the last of several mutations has ended", async () => {
    const page = new Page();
    const component = await page.open();
    page.saveOptimistically("first");
    await page.pass(500);
    page.saveOptimistically("second");
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.versions, [0, "first", "second", 2]);
  });

  it("stays in a query that a component begins to use meanwhile", async () => {
    const page = new Page();
    (await page.open()).unmount();
    page.saveOptimistically("mine");
    await page.pass(100);
    const component = page.mount();
    await page.pass(800);
    assert.deepEqual(component.state, showing("mine"));
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.state, showing(1));
  });

  it("neither delays nor reloads the queries whose data it leaves as it is", async () => {
    const page = new Page();
    const [other] = [await page.open(page.live(1)), await page.open(page.live(2)), await page.open()];
    const update = (old) => (old.row === 0 ? { ...old, version: "mine" } : old);
    const onMutate = () => page.queries.setQueriesData({ queryKey: ["rows/get"] }, update) && page.sleep(5000);
    page.requests = [];
    page.save({ onMutate });
    for (const version of [1, 2]) {
      page.write(1);
      await page.pass(1000);
      assert.deepEqual(other.state, showing(version));
    }
    await page.pass(SETTLE_MS);
    assert.ok(page.requests.every(({ args }) => args.row !== 2));
  });

  it("waits for each mutation whose onMutate was running at the write", async () => {
    const page = new Page();
    const component = await page.open();
    async function onMutate() {
      await page.sleep(100);
      page.queries.setQueryData(page.live().queryKey, { version: "mine" });
    }
    page.save({ onMutate, mutationFn: () => page.sleep(2 * SETTLE_MS) });
    page.saveOptimistically("other", 1);
    await page.change();
    assert.deepEqual(component.state, showing("mine"));
    await page.pass(2 * SETTLE_MS);
    assert.deepEqual(component.state, showing(1));
  });

  it("does not wait for a long mutation whose onMutate had returned before", async () => {
    const page = new Page();
    const component = await page.open();
    page.save({ onMutate() {}, mutationFn: () => page.sleep(10 * SETTLE_MS) });
    await page.pass(100);
    page.refuse("save", FORBIDDEN);
    page.saveOptimistically("refused");
    await page.change();
    assert.deepEqual(component.state, showing(1));
    page.queries.setQueryData(page.live().queryKey, { version: "mine" });
    await page.change();
    assert.deepEqual(component.state, showing(2));
  });

  it("leaves onMutate its arguments, its result and its errors", async () => {
    const page = new Page();
    const seen = [];
    const onSettled = (_data, error, _args, context) => seen.push([error?.message, context]);
    const saves = [({ row }) => `row ${row}`, () => assert.fail("the page's own")].map((onMutate) =>
      page.save({ onMutate, onSettled }, 2),
    );
    await page.pass(1000);
    assert.deepEqual(await Promise.all(saves), ["success", "error"]);
    assert.deepEqual(seen, [["the page's own", undefined], [undefined, "row 2"]]);
  });
});

describe("any other write of the page to a live query (F-8545)", () => {
  it("is replaced by the server's result, although the reload has come before the save's answer", async () => {
    const page = new Page();
    const component = await page.open();
    const mutationFn = (args) => page.api.call("rows/save", args).then(() => page.sleep(1000));
    page.save({ mutationFn, onSuccess: () => page.queries.setQueryData(page.live().queryKey, { version: "twice" }) });
    await page.pass(SETTLE_MS);
    assert.deepEqual(component.versions, [0, 1, "twice", 1]);
  });

  it("causes at most 40 calls a minute, all in the background, if the page rewrites each result", async () => {
    const page = new Page();
    const component = await page.open();
    const rewrite = () => page.queries.setQueryData(page.live().queryKey, { version: "mine" });
    component.observer.subscribe(({ data }) => data.version === 0 && page.later(0, rewrite));
    page.requests = [];
    rewrite();
    await page.pass(60000);
    assert.ok(page.requests.length > 1 && page.requests.length <= 40, `${page.requests.length} calls`);
    assert.ok(page.requests.every(({ background }) => background));
  });
});

it(`ends with the current results after any mix of events (seed ${SEED}) (F-8541)`, async () => {
  let state = SEED;
  const draw = (count) => (state = (state * 48271) % 2147483647) % count;
  for (let round = 0; round < 100; round++) {
    const page = new Page({ retry: draw(2) });
    const components = [];
    const hydrated = { status: "success", data: { version: "old" } };
    const events = [
      (row) => components.push(Object.assign(page.mount(page.live(row)), { row })),
      () => components.shift()?.unmount(),
      (row) => page.write(row),
      (row) => page.saveOptimistically("mine", row),
      () => page.refuse(["get", "get:changes", "save", "nothing"][draw(4)], BUSY),
      (row) => page.queries.setQueryData(page.live(row).queryKey, { version: "written" }),
      (row) => page.queries.getQueryCache().find(page.live(row))?.setState(hydrated),
      () => page.interruptTwins(),
      () => page.queries.invalidateQueries(),
      () => page.queries.cancelQueries(),
      () => page.queries.resetQueries(),
    ];
    page.workMs = page.noticeMs = () => draw(300);
    for (let step = 0; step < 30; step++) {
      events[draw(events.length)](draw(2));
      if (draw(4) > 0) await page.pass(draw(600));
    }
    page.refuse();
    await page.pass(2 * SETTLE_MS);
    for (const { row, state } of components) assert.deepEqual(state, showing(page.versions[row]), `round ${round}`);
    assert.equal(page.twins.size, new Set(components.map(({ row }) => row)).size, `round ${round}`);
  }
});
