// The generated client's side of an upload (F-5817), and its fieldIssues (F-5818). A small server plays the HTTP API
// and Beamgate.Files, so that a test can hold or refuse each step.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { File } = require("node:buffer");
const http = require("node:http");
const { buffer, json } = require("node:stream/consumers");
const { it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { eventually } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { clientSource, compileClient } = require("../support/till");

const CODE = compileClient(clientSource());
const { createHttpClient } = runInThisContext(CODE);
const NOT_RUN = { can_retry: false, outcome: "not_run" };

const NOTE = '{"a":1}'.padEnd(65_537); // too large for one call
const note = () => new File([NOTE], "note.json", { type: "application/json" });
const small = (text = "hi") => new File([text], "a.txt");
const facts = ({ error }) => [error.code, error.outcome, error.canRetry];

class Site {
  calls = [];
  puts = [];
  putStatus = 200;
  user = "ada";
  beforePut = async () => {};
  refusal = () => undefined;

  static async start(t) {
    const site = new Site();
    const server = http.createServer((request, response) => site.serve(request, response).catch(() => {}));
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
    t.after(() => {
      server.close();
      server.closeAllConnections();
    });
    site.url = `http://127.0.0.1:${server.address().port}`;
    site.api = createHttpClient(`${site.url}/api`, { retries: 3 });
    return site;
  }

  get uploadRequest() {
    const details = { upload_url: `${this.url}/files`, uploader: this.user };
    return { ...NOT_RUN, code: "failed_precondition", message: "PUT the file", details };
  }

  async serve(request, response) {
    if (request.method === "GET") return response.setHeader("content-type", "text/html").end("<title>site</title>");
    if (request.method === "PUT") return this.store(request, response);
    const args = await json(request);
    this.calls.push(args);
    const lacksBytes = args.file && !args.file.receipt && !args.file.data;
    const error = this.refusal(args) ?? (lacksBytes ? this.uploadRequest : undefined);
    response.writeHead(error ? 400 : 200).end(JSON.stringify(error ?? args));
  }

  async store(request, response) {
    const put = { type: request.headers["content-type"] };
    const receipt = `receipt ${this.puts.push(put)}`;
    request.on("error", () => (put.isCut = true));
    await this.beforePut();
    put.bytes = await buffer(request);
    if (this.putStatus) response.writeHead(this.putStatus).end(receipt);
    else response.destroy();
  }

  // Returns a function that lets the PUTs go on.
  holdPuts() {
    let release;
    const held = new Promise((resolve) => (release = resolve));
    this.beforePut = () => held;
    return release;
  }

  attach(args, options) {
    return this.api.attempt("tickets/attach", { file: note(), ...args }, options);
  }
}

it("describes the file, sends its bytes without their type, and calls again with the receipt", async (t) => {
  const site = await Site.start(t);
  const progress = [];
  const { data } = await site.attach({ id: 1 }, { onProgress: (...bytes) => progress.push(bytes) });
  const file = { name: "note.json", type: "application/json", size: NOTE.length };
  assert.deepEqual(site.calls, [{ id: 1, file }, data]);
  assert.deepEqual(data, { id: 1, file: { ...file, receipt: "receipt 1" } });
  assert.deepEqual(site.puts, [{ type: "application/octet-stream", bytes: Buffer.from(NOTE) }]);
  assert.deepEqual(progress, [[NOTE.length, NOTE.length]]);
  assert.deepEqual(await site.attach({ file: null }), { data: { file: null } });
});

it("sends the arguments as they were when it was called", async (t) => {
  const site = await Site.start(t);
  const form = { ticket: { id: 1 }, file: note() };
  const end = site.api.call("tickets/attach", form);
  form.ticket.id = 2;
  assert.deepEqual((await end).ticket, { id: 1 });
  assert.deepEqual(facts(await site.attach({ id: 1n })), [undefined, "not_run", false]);
});

it("runs three uploads at once, and one that waits can be aborted", async (t) => {
  const site = await Site.start(t);
  const [release, controller] = [site.holdPuts(), new AbortController()];
  const ends = [1, 2, 3, 4, 5, 6].map((id) => site.attach({ id }, id === 4 ? { signal: controller.signal } : {}));
  await eventually(() => site.puts.length >= 3, "three PUTs");
  controller.abort();
  assert.deepEqual(facts(await ends[3]), ["canceled", "not_run", false]);
  await site.api.call("tickets/get", { id: 0 });
  assert.deepEqual(site.calls.map(({ id }) => id).sort(), [0, 1, 2, 3]);
  release();
  assert.deepEqual((await Promise.all(ends)).map(({ data }) => data?.id), [1, 2, 3, undefined, 5, 6]);
});

it("does not send a file that has waited as the next user", async (t) => {
  const site = await Site.start(t);
  const release = site.holdPuts();
  const ends = [1, 2, 3, 4, 5, 6, 7].map((id) => site.attach({ id }));
  await eventually(() => site.puts.length >= 3, "three PUTs");
  site.user = "bob";
  release();
  const waited = (await Promise.all(ends)).slice(3);
  assert.equal(site.puts.length, 3);
  assert.deepEqual(waited.map(facts), Array(4).fill(["unavailable", "not_run", true]));
  const own = await Promise.all([1, 2, 3, 4].map((id) => site.attach({ id })));
  assert.deepEqual(own.map(({ data }) => data?.id), [1, 2, 3, 4]);
});

it("sends no bytes for a refused call, nor for a function's own error that names a URL", async (t) => {
  const site = await Site.start(t);
  for (const change of [{ code: "permission_denied" }, { outcome: "answered" }]) {
    const refusal = { ...site.uploadRequest, ...change };
    site.refusal = () => refusal;
    assert.deepEqual(facts(await site.attach()), [refusal.code, refusal.outcome, false]);
  }
  assert.deepEqual(site.puts, []);
});

it("starts once more if the receipt no longer counts, or the PUT's server has gone", async (t) => {
  for (const status of [200, 0, 502, 503]) {
    const site = await Site.start(t);
    site.refusal = ({ file }) => (file.receipt === "receipt 1" ? site.uploadRequest : undefined);
    site.beforePut = async () => (site.putStatus = site.puts.length === 1 ? status : 200);
    assert.equal((await site.attach()).data?.file.receipt, "receipt 2");
  }
  const site = await Site.start(t);
  site.refusal = () => site.uploadRequest;
  assert.deepEqual(facts(await site.attach()), ["unavailable", "not_run", true]);
  assert.equal(site.puts.length, 2);
});

it("does not start again as another user, nor if the last call may have run", async (t) => {
  const site = await Site.start(t);
  site.refusal = () => site.uploadRequest;
  site.beforePut = async () => (site.user = "bob");
  assert.deepEqual([...facts(await site.attach()), site.puts.length], ["unavailable", "not_run", true, 1]);
  const lost = { code: "unavailable", message: "lost", can_retry: false, outcome: "unknown" };
  site.refusal = ({ file }) => file.receipt && lost;
  assert.deepEqual([...facts(await site.attach()), site.puts.length], ["unavailable", "unknown", false, 2]);
});

it("names the origin that a PUT cannot reach", async (t) => {
  const site = await Site.start(t);
  site.putStatus = 0;
  assert.equal((await site.attach()).error.message, `the upload's connection to ${site.url} has failed`);
});

it("sends a small file inside its call, and by a PUT if those bytes are refused (F-5819)", async (t) => {
  const site = await Site.start(t);
  const [file, progress] = [{ name: "a.txt", type: "", size: 2 }, []];
  const { data } = await site.attach({ file: small() }, { onProgress: (...bytes) => progress.push(bytes) });
  assert.deepEqual([data, site.calls.length, progress], [{ file: { ...file, data: "aGk=" } }, 1, [[2, 2]]]);
  const details = { file: ['map argument "file" contains rejected keys: ["data"]'], "file.*": ["unknown key"] };
  const refusal = { ...NOT_RUN, code: "invalid_argument", message: details.file[0], details };
  site.refusal = (args) => (args.file.data ? refusal : undefined);
  assert.deepEqual(await site.attach({ file: small() }), { data: { file: { ...file, receipt: "receipt 1" } } });
  for (const change of [{ outcome: "answered" }, { details: { id: ["is wrong"] } }, { code: "permission_denied" }]) {
    const calls = site.calls.length;
    site.refusal = () => ({ ...refusal, ...change });
    assert.equal((await site.attach({ file: small() })).error.message, refusal.message);
    assert.equal(site.calls.length, calls + 1);
  }
});

it("has eight small files inside calls at once, and the others take their turn", async (t) => {
  const site = await Site.start(t);
  const ends = await Promise.all(Array.from({ length: 20 }, (_, id) => site.attach({ id, file: small(`${id}`) })));
  assert.deepEqual([ends.filter(({ data }) => data.file.data).length, site.puts.length], [8, 12]);
  assert.ok((await site.attach({ file: small() })).data.file.data);
});

it("does not call with a small file that cannot be read, or after an abort", async (t) => {
  const site = await Site.start(t);
  const file = Object.assign(small(), { arrayBuffer: () => Promise.reject(new Error("it was moved")) });
  assert.deepEqual(facts(await site.attach({ file })), ["unavailable", "not_run", true]);
  const controller = new AbortController();
  const end = site.attach({ file: small() }, { signal: controller.signal });
  controller.abort();
  assert.deepEqual([...facts(await end), site.calls], ["canceled", "not_run", false, []]);
});

it("does not call again after a PUT that has failed or was aborted", async (t) => {
  const site = await Site.start(t);
  const codes = { 0: "unavailable", 404: "unimplemented", 413: "invalid_argument", 429: "unavailable" };
  for (const [status, code] of Object.entries(codes)) {
    site.putStatus = Number(status);
    assert.deepEqual(facts(await site.attach()), [code, "not_run", code === "unavailable"]);
  }
  const controller = new AbortController();
  site.beforePut = () => new Promise(() => controller.abort("enough"));
  const end = await site.attach({}, { signal: controller.signal });
  assert.deepEqual([...facts(end), end.error.cause], ["canceled", "not_run", false, "enough"]);
  assert.deepEqual(site.calls.map(({ file }) => file.receipt), Array(6).fill(undefined));
});

it("groups issues under the keys of fieldErrors, which a file's name does not change", async (t) => {
  const site = await Site.start(t);
  const blank = { code: "required", message: "can't be blank", params: {} };
  const low = { code: "number", message: "must be greater than %{number}", params: { number: 0 } };
  const issues = [
    { path: "attrs.name", ...blank },
    { path: "attrs.lines.0.price", ...low },
    { path: "attrs.lines.0.price", ...blank },
  ];
  const details = { "attrs.name": ["can't be blank"], "attrs.lines.0.price": ["must be greater than 0"] };
  site.refusal = () => ({ ...NOT_RUN, code: "invalid_argument", message: "invalid", details, issues });
  const { error } = await site.attach({ attrs: { lines: [{ price: 0 }] } });
  assert.deepEqual(error.fieldIssues, { name: [blank], "lines.0.price": [low, blank] });
  assert.deepEqual(Object.keys(error.fieldErrors), Object.keys(error.fieldIssues));
});

it("in a browser, tells the progress, and an abort ends the transfer", needsBrowser, async (t) => {
  const SIZE = 30_000_000; // more than the kernel's buffers take
  const site = await Site.start(t);
  const browser = await launchBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await page.goto(site.url);
  await page.evaluate(`window.api = ${CODE}.createHttpClient("/api"); window.progress = [];`);
  const upload = (aborts) =>
    page.evaluate(
      async ({ size, aborts }) => {
        const [controller, progress] = [new AbortController(), (globalThis.progress = [])];
        const onProgress = (...bytes) => (aborts ? controller.abort() : progress.push(bytes));
        const file = new globalThis.File([new Uint8Array(size)], "big.json", { type: "application/json" });
        const options = { signal: controller.signal, onProgress };
        const { data, error } = await globalThis.api.attempt("tickets/attach", { file }, options);
        return data?.file.receipt ?? `${error.code} ${error.outcome}`;
      },
      { size: SIZE, aborts },
    );

  let release = site.holdPuts();
  const whole = upload(false);
  await page.waitForFunction("progress.length > 0");
  release();
  assert.equal(await whole, "receipt 1");
  const progress = await page.evaluate("progress");
  assert.ok(progress.slice(0, -1).every(([sent, total]) => sent < SIZE && total === SIZE));
  assert.deepEqual(progress.at(-1), [SIZE, SIZE]);
  assert.deepEqual([site.puts[0].type, site.puts[0].bytes.length], ["application/octet-stream", SIZE]);

  release = site.holdPuts();
  assert.equal(await upload(true), "canceled not_run");
  release();
  await eventually(() => site.puts[1]?.isCut, "the end of the transfer");
  assert.equal(site.calls.length, 3);
});
