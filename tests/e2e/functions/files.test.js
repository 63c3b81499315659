// Uploads and downloads of exposed functions (F-1630..F-1638). Calls run on one node. The bytes reach that node by the
// host NEAR, and another one by FAR. `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { Blob, File } = require("node:buffer");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { buffer } = require("node:stream/consumers");
const { after, before, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { Run, SANITIZED, eventually, sleep } = require("../harness");
const { random } = require("../support/attack");
const { awaitTypes } = require("../support/descriptions");
const desk = require("../support/helpdesk");
const { read } = require("../support/http_client");
const { threshold } = require("../support/thresholds");
const { clientSource, compileClient } = require("../support/till");

const [NEAR, FAR] = [desk.HOST, "far.example"];
const BYTES = crypto.createHash("shake256", { outputLength: 600_000 }).update("a file").digest();
const LINE = `${"x".repeat(999)}\n`;
const SEED = Number(process.env.SEED ?? 1);
const INLINE_BYTES = threshold("files/upload.ex", "@inline_bytes");
const ONE_WRITE_BYTES = threshold("files/download.ex", "@small_bytes");
const CLIENT = compileClient(clientSource());

let run, near, far, gateway, withWorkers;

const call = (...args) => desk.call(gateway, ...args);
const put = (url, bytes, host = NEAR, headers = {}) => desk.put(gateway, url, bytes, { host, headers });
const get = (url, host = NEAR) => desk.visit(gateway, "GET", url, { host });
const count = async (key) => Number(await near.run(`Helpdesk.count(:${key})`));
const setState = (user, state) => near.run(`:persistent_term.put({:state, "${user}"}, ${state})`);
const files = () => [near, far].flatMap((node) => desk.temporaryFiles(run, node));
const noFileIsLeft = () => eventually(() => files().length === 0, "the temporary files are deleted");
const describe = (bytes, more) => ({ name: "a.pdf", type: "application/pdf", size: bytes.length, ...more });
const inline = (bytes, more) => describe(bytes, { data: Buffer.from(bytes).toString("base64"), ...more });
const attach = (user, file, headers) => call(user, "attach", { id: 1, file }, headers);

function uploadUrl({ status, json }) {
  assert.deepEqual([status, json.code], [400, "failed_precondition"]);
  return json.details.upload_url;
}

// Takes the first two steps, and returns the file for the third.
async function send(user, bytes, host, more) {
  const file = describe(bytes, more);
  const { status, text } = await put(uploadUrl(await attach(user, file)), bytes, host);
  assert.equal(status, 200, text);
  return { ...file, receipt: text };
}

// Sends the head and the first bytes of a PUT.
function beginPut(url, host) {
  const { pathname, search } = new URL(url);
  const headers = { host, "content-length": BYTES.length };
  const request = http.request(`http://127.0.0.1:${gateway.port}${pathname}${search}`, { method: "PUT", headers });
  request.on("error", () => {}).write(BYTES.subarray(0, 200_000));
  return request;
}

// Returns the generated client of a user. Its PUTs go to the gateway, by the host that `putHost` gives.
function clientOf(user, at = gateway, putHost = () => NEAR) {
  const steps = [];
  async function fetchOnLoopback(url, init) {
    steps.push(init.method);
    if (init.method !== "PUT") return fetch(url, init);
    const { status, text } = await desk.put(at, url, Buffer.from(await init.body.arrayBuffer()), { host: putHost() });
    await api.afterPut?.();
    return new Response(text, { status });
  }
  const { createHttpClient } = runInThisContext(`(fetch) => ${CLIENT}`)(fetchOnLoopback);
  const api = createHttpClient(`http://127.0.0.1:${at.port}/api`, { token: () => `${user}.${desk.SECRET}` });
  return Object.assign(api, { steps });
}

// Draws sizes on both sides of a threshold.
const sizesAround = (limit, r) =>
  [0, 1, 2, limit - 1, limit, limit + 1, r.below(limit), r.below(limit), limit + r.below(limit)];

async function exportUrl(args, user = "ada") {
  const { status, json } = await call(user, "export", { text: LINE, ...args });
  assert.equal(status, 200);
  return json;
}

before(async () => {
  run = await Run.start();
  near = await desk.startDesk(run, "near");
  far = await desk.startDesk(run, "far");
  gateway = await run.gateway(desk.settings(near, { [NEAR]: near, [FAR]: far }));
  for (const name of ["near", "far"]) await gateway.waitLine(new RegExp(`ready for pages.*${name}@`));
  const more = "workers: 2\nrequests: {max_payload_bytes: 50000}\n";
  withWorkers = await run.gateway(desk.settings(near) + more, { name: "workers" });
  await withWorkers.waitLine(/ready for pages.*near@/);
});
after(() => run?.stop());

for (const host of [NEAR, FAR]) {
  it(`gives a function on its own node the file that has reached ${host}, and deletes it afterwards`, async () => {
    for (const bytes of [BYTES, Buffer.alloc(0)]) {
      const { json } = await attach("ada", await send("ada", bytes, host));
      const expected = { name: "a.pdf", type: "application/pdf", digest: desk.digestOf(bytes) };
      assert.deepEqual(json, { ...expected, id: 1, user: "ada", node: near.node });
    }
    await noFileIsLeft();
  });

  it(`leaves nothing of a PUT to ${host} that is aborted or has another size`, async () => {
    const url = uploadUrl(await attach("ada", describe(BYTES)));
    const request = beginPut(url, host);
    await eventually(() => files()[0] > 0, "the first bytes are stored");
    assert.equal((await put(url, "", host, { "transfer-encoding": "chunked" })).status, 409);
    request.destroy();
    await noFileIsLeft();
    for (const text of ["1234", "123456"])
      for (const headers of [{}, { "transfer-encoding": "chunked" }])
        assert.equal((await put(uploadUrl(await attach("ada", describe("12345"))), text, host, headers)).status, 400);
    await noFileIsLeft();
  });

  it(`serves each kind of download by ${host}, as an attachment`, async () => {
    fs.writeFileSync(`${run.dir}/stored`, LINE.repeat(700));
    for (const args of [{ kind: "file", text: "stored" }, { kind: "binary" }, { kind: "lines" }]) {
      const url = await exportUrl({ ...args, count: 700, name: 'é"\r\n.html' });
      const { status, headers, text } = await read(await get(url, host));
      assert.deepEqual([status, text === LINE.repeat(700)], [200, true]);
      assert.equal(headers["content-length"], args.kind === "lines" ? undefined : "700000");
      assert.equal(headers["content-type"], "application/octet-stream");
      assert.equal(headers["x-content-type-options"], "nosniff");
      const names = `filename="____.html"; filename*=utf-8''%C3%A9%22%0D%0A.html`;
      assert.equal(headers["content-disposition"], `attachment; ${names}`);
    }
    assert.equal((await read(await get(await exportUrl({ kind: "lines", count: 0 }), host))).text, "");
  });

  it(`fails a download by ${host} whose export crashes, and stops if its client leaves (F-1636)`, async () => {
    await assert.rejects(async () => read(await get(await exportUrl({ kind: "fails", count: 700 }), host)), /aborted/);
    assert.equal((await read(await get(await exportUrl({ kind: "missing" }), host))).status, 404);
    const closed = await count("closed");
    const endless = await get(await exportUrl({ kind: "lines", count: 1e12 }), host);
    await once(endless, "data");
    endless.destroy();
    await eventually(async () => (await count("closed")) === closed + 1, "the export has cleaned up");
  });

  it(`sends the lines of a slow export by ${host} as they come, and stops it if its client leaves`, async () => {
    const [closed, made] = [await count("closed"), await count("slow_lines")];
    const response = await get(await exportUrl({ kind: "slow", text: "x".repeat(100), count: 1e12 }), host);
    const [first] = await once(response, "data");
    assert.ok(first.length < 10_000, `the first ${first.length} bytes came at once`);
    response.destroy();
    await eventually(async () => (await count("closed")) === closed + 1, "the export has cleaned up");
    assert.ok((await count("slow_lines")) - made < 640, "the export went on until a part was full");
  });

  it(`fails a download by ${host} whose file shrinks, and keeps a temporary file until it is sent`, async () => {
    const large = Buffer.alloc(40_000_000, BYTES); // more than the buffers on its way take
    fs.writeFileSync(`${run.dir}/shrinks`, large);
    const [whole, cut] = await Promise.all(
      ["temporary", "file"].map(async (kind) => get(await exportUrl({ kind, text: "shrinks" }), host)),
    );
    fs.truncateSync(`${run.dir}/shrinks`, 30_000_000);
    await assert.rejects(buffer(cut), /aborted/);
    await (host === NEAR ? near : far).waitLine(/shrinks has shrunk while it was sent/);
    assert.deepEqual(files(), [large.length]);
    assert.ok(large.equals(await buffer(whole)));
    await noFileIsLeft();
  });
}

it("serves one whole version of a file that is replaced all the time (F-1636)", async () => {
  const versions = [BYTES.subarray(0, 300_000), BYTES.subarray(100_000, 500_000)];
  versions.forEach((bytes, i) => fs.writeFileSync(`${run.dir}/version${i}`, bytes));
  fs.writeFileSync(`${run.dir}/replaced`, versions[1]);
  await near.run(`replace = &{File.ln("version#{&1}", "next"), File.rename("next", "replaced"), Process.sleep(1)}
    Process.register(spawn(fn -> Enum.each(Stream.cycle(0..1), replace) end), :replacer)`);
  try {
    for (let i = 0; i < 60; i++) {
      const bytes = await buffer(await get(await exportUrl({ kind: "file", text: "replaced" })));
      assert.ok(versions.some((version) => version.equals(bytes)), `${bytes.length} bytes of no version`);
    }
  } finally {
    await near.run("Process.exit(Process.whereis(:replacer), :kill)");
  }
});

// By FAR, a file always goes in parts.
it(`gives drawn downloads the same bytes and errors by each way (seed ${SEED}) (F-1636)`, async () => {
  const r = random(SEED);
  async function byEachWay(args) {
    const answers = [];
    for (const [at, host] of [[gateway, FAR], [gateway, NEAR], [withWorkers, NEAR]]) {
      const response = await desk.visit(at, "GET", await exportUrl(args), { host });
      const headers = Object.entries(response.headers).filter(([name]) => /^(content|cache|x-content)/.test(name));
      answers.push([response.statusCode, desk.digestOf(await buffer(response)), Object.fromEntries(headers)]);
    }
    assert.deepEqual(answers.slice(1), [answers[0], answers[0]], JSON.stringify(args));
    return answers[0];
  }
  for (const size of sizesAround(ONE_WRITE_BYTES, r)) {
    const bytes = BYTES.subarray(r.below(BYTES.length - size)).subarray(0, size);
    fs.writeFileSync(`${run.dir}/drawn`, bytes);
    const [status, digest, headers] = await byEachWay({ kind: r.pick(["file", "temporary"]), text: "drawn" });
    assert.deepEqual([status, digest, headers["content-length"]], [200, desk.digestOf(bytes), `${size}`]);
    assert.equal((await byEachWay({ kind: "binary", text: "x", count: size }))[1], desk.digestOf("x".repeat(size)));
  }
  for (const count of sizesAround(threshold("files/transfer.ex", "@gather_bytes"), r))
    assert.equal((await byEachWay({ kind: "lines", text: "x", count }))[1], desk.digestOf("x".repeat(count)));
  for (const text of ["no such file", "."]) assert.equal((await byEachWay({ kind: "file", text }))[0], 500);
  await noFileIsLeft();
});

it("names a download so that curl finds the name too", async () => {
  const names = { "report (2).csv": "report (2).csv", "März;1%.csv": "M_rz_1_.csv", "a/b\\😀": "a_b__" };
  for (const [name, plain] of Object.entries(names)) {
    const { headers } = await read(await get(await exportUrl({ kind: "binary", name })));
    assert.equal(/^attachment; filename="(.*)"; filename\*=/.exec(headers["content-disposition"])?.[1], plain);
  }
});

it(`gives a function the same file in one call as in three steps (seed ${SEED}) (F-1637)`, async () => {
  const r = random(SEED);
  for (const size of sizesAround(INLINE_BYTES, r)) {
    const bytes = BYTES.subarray(r.below(100_000)).subarray(0, size);
    const more = { name: r.pick(["a.pdf", "../é\n.txt", ".."]), type: r.pick(["", "image/png", "a\nb"]) };
    const { json: expected } = await attach("ada", await send("ada", bytes, NEAR, more));
    const { json } = await attach("ada", inline(bytes, more));
    assert.equal(expected.digest, desk.digestOf(bytes));
    if (size <= INLINE_BYTES) assert.deepEqual(json, expected);
    else assert.deepEqual([json.code, json.issues[0].path], ["invalid_argument", "file.data"]);
    // The second gateway takes no call of 50,000 bytes, so the client falls back there.
    for (const [at, limit] of [[gateway, INLINE_BYTES], [withWorkers, 37_000]]) {
      const api = clientOf("ada", at);
      const file = new File([bytes], more.name, more);
      assert.deepEqual(await api.call("helpdesk/attach", { id: 1, file }), expected);
      if (size <= limit) assert.deepEqual(api.steps, ["POST"]);
      if (size > INLINE_BYTES) assert.deepEqual(api.steps, ["POST", "PUT", "POST"]);
    }
  }
  await noFileIsLeft();
});

it("refuses a file inside a call as it refuses its description, and bytes that do not fit it (F-1637)", async () => {
  const [runs, png] = [await count("uploads"), { type: "image/png" }];
  await setState("banned", ":banned");
  for (const [user, name, args, size, more] of [
    [null, "attach", { id: 1 }, 10],
    ["banned", "attach", { id: 1 }, 10],
    ["ada", "attach", { id: 0 }, 10],
    ["ada", "portrait", {}, 10],
    ["ada", "portrait", {}, 1001, png],
  ]) {
    const bytes = BYTES.subarray(0, size);
    const [asked, sent] = await Promise.all(
      [describe, inline].map((as) => call(user, name, { ...args, file: as(bytes, more) }, { "x-request-id": "r" })),
    );
    assert.notEqual(asked.json.code, "failed_precondition");
    assert.deepEqual([sent.status, sent.json], [asked.status, asked.json]);
  }
  for (const data of ["", "MTI=", "MTIzNA==", "MT!z", "MTIz\n", "MT=z", "M   ", "é23"]) {
    const { json } = await attach("ada", describe("123", { data }));
    assert.deepEqual([json.code, json.issues[0].path], ["invalid_argument", "file.data"], data);
  }
  assert.equal(await count("uploads"), runs);
  await noFileIsLeft();
});

it("shows a permission callback a small file's description, but not its bytes (F-1637)", async () => {
  const { json } = await call("ada", "portrait", { file: inline("123", { type: "image/png" }) });
  assert.equal(json.digest, desk.digestOf("123"));
  const asked = await near.run('Enum.sort(Map.keys(:ets.lookup_element(Helpdesk, :asked, 2)["file"]))');
  assert.equal(asked, "[:name, :size, :type]");
});

it("takes a file input without a file for no file, but a chosen empty file for a file (F-1630)", async () => {
  const [api, untouched] = [clientOf("ada"), new File([], "", { type: "application/octet-stream" })];
  for (const file of [untouched, describe("", { name: "" })]) {
    for (const name of ["report", "portrait"]) assert.equal(await api.call(`helpdesk/${name}`, { file }), null);
    const { error } = await api.attempt("helpdesk/attach", { id: 1, file });
    assert.deepEqual([error.fieldErrors, error.outcome], [{ file: ["can't be blank"] }, "not_run"]);
  }
  assert.equal((await api.call("helpdesk/report", { file: new File([], "empty.txt") })).name, "empty.txt");
  assert.equal((await api.call("helpdesk/report", { file: new File(["x"], "") })).name, "file");
});

it("takes a Blob, which has no name", async () => {
  for (const bytes of [BYTES, BYTES.subarray(0, 10)]) {
    const taken = await clientOf("ada").call("helpdesk/report", { file: new Blob([bytes], { type: "image/png" }) });
    assert.deepEqual([taken.name, taken.type, taken.digest], ["blob", "image/png", desk.digestOf(bytes)]);
  }
  assert.equal((await call("ada", "report", { file: inline("1", { name: undefined }) })).json.name, "file");
});

it("counts the first step of an upload as no failure (F-1631)", async () => {
  const [errors, from] = [await gateway.metric("requests_error_total"), gateway.lines.length];
  assert.equal((await attach("counted", await send("counted", BYTES))).status, 200);
  assert.equal(await gateway.metric("requests_error_total"), errors);
  assert.deepEqual(gateway.lines.slice(from).filter((line) => /function returned an error.*counted/.test(line)), []);
});

it("sends a file again whose holder has ended after the PUT, as in a deploy (F-5817)", async () => {
  const api = clientOf("ada", gateway, () => (api.steps.length === 2 ? FAR : NEAR));
  api.afterPut = () =>
    far.run(`for pid <- Process.list(), Process.info(pid, :initial_call) == {:initial_call, {Beamgate.Files.Transfer,
      :run_holder, 1}}, do: Process.exit(pid, :kill)`);
  const { digest } = await api.call("helpdesk/attach", { id: 1, file: new File([BYTES], "a.pdf") });
  assert.deepEqual([digest, api.steps.filter((step) => step === "PUT").length], [desk.digestOf(BYTES), 2]);
  await noFileIsLeft();
});

it("hands out no URL before the permission, the scope and the checks", async () => {
  await setState("banned", ":banned");
  for (const user of [null, "banned"]) assert.equal((await attach(user, describe(BYTES))).status, 401);
  assert.equal((await call("ada", "attach", { id: 0, file: describe(BYTES) })).json.code, "invalid_argument");
  for (const [name, args, count] of [["attach", { id: 1 }, 100_000_000], ["report", {}, 8_000_000]]) {
    uploadUrl(await call("ada", name, { ...args, file: describe({ length: count }) }));
    const { json } = await call("ada", name, { ...args, file: describe({ length: count + 1 }) });
    const [{ path, params }] = json.issues;
    assert.deepEqual([json.code, path, params.count], ["invalid_argument", "file", count]);
  }
  assert.equal((await call(null, "report", {})).json, null);
});

it("counts a receipt once, and only for its user, function and size (F-1632)", async () => {
  const [file, runs] = [await send("ada", BYTES, FAR), await count("uploads")];
  uploadUrl(await attach("bob", file));
  uploadUrl(await call("ada", "report", { file }));
  uploadUrl(await attach("ada", { ...file, size: 1 }));
  const url = uploadUrl(await attach("ada", { ...file, receipt: "forged" }));
  uploadUrl(await attach("ada", { ...file, receipt: new URL(url).searchParams.get("token") }));
  for (const wrong of [`${url}x`, url.replace(/=.*/, `=${file.receipt}`), url.replace(/=.*/, "[a]=1")])
    assert.equal((await put(wrong, "x")).status, 403);
  assert.equal((await read(await get(url))).status, 403);
  const answers = await Promise.all([1, 2, 3].map(() => attach("ada", file)));
  assert.deepEqual(answers.map(({ status }) => status).sort(), [200, 400, 400]);
  assert.equal(await count("uploads"), runs + 1);
  await noFileIsLeft();
});

it("takes one Idempotency-Key for both calls", async () => {
  const key = { "idempotency-key": "upload" };
  const { text: receipt } = await put(uploadUrl(await attach("ada", describe(BYTES), key)), BYTES);
  const first = await attach("ada", describe(BYTES, { receipt }), key);
  const again = await attach("ada", describe(BYTES, { receipt }), key);
  assert.deepEqual([first.status, again.json, again.headers["idempotent-replayed"]], [200, first.json, "true"]);
});

it("cleans a file's name and type (F-1634)", async () => {
  const names = { "../../etc/x": "x", "C:\\a\\b\0\r\n\x7f.é": "b.é", "..": "file", "a/": "file" };
  names["a\u0085\u009b\u061c\u200f\u202e\u2066gpj\u00a0.exe"] = "agpj\u00a0.exe";
  names[`${"é".repeat(50_000)}.pdf`] = `${"é".repeat(125)}.pdf`;
  names[`x${".".repeat(255)}`] = "file";
  for (const [name, expected] of Object.entries(names)) {
    const { json } = await attach("ada", await send("ada", Buffer.from("x"), NEAR, { name, type: "a\r\nb: c" }));
    assert.deepEqual([json.name, json.type], [expected, "application/octet-stream"]);
  }
});

it("holds eight files for a user or a guest's address, beside those of strangers (F-1633)", async () => {
  const sendNine = async (user) => {
    const asked = await Promise.all(Array.from({ length: 9 }, () => call(user, "report", { file: describe("12") })));
    const answers = await Promise.all(asked.map((answer) => put(uploadUrl(answer), "12")));
    assert.deepEqual(answers.map(({ status }) => status).sort(), [...Array(8).fill(200), 429]);
    return answers.filter(({ status }) => status === 200).map(({ text }) => [user, describe("12", { receipt: text })]);
  };
  const held = (await Promise.all([null, "u1", "u2", "u3"].map(sendNine))).flat();
  for (const [user, file] of held) assert.equal((await call(user, "report", { file })).status, 200);
  await noFileIsLeft();
  assert.equal((await attach("u1", await send("u1", BYTES))).status, 200);
});

it("serves a download's URL once, and a HEAD does not use it up", async () => {
  const [url, runs] = [await exportUrl({ kind: "lines", count: 1e12 }), await count("downloads")];
  await read(await desk.visit(gateway, "HEAD", url));
  const responses = await Promise.all([NEAR, FAR, NEAR, FAR].map((host) => get(url, host)));
  assert.deepEqual(responses.map(({ statusCode }) => statusCode).sort(), [200, 403, 403, 403]);
  assert.equal(await count("downloads"), runs + 1);
  for (const response of responses) response.destroy();
});

it("keeps a download's arguments out of its URL", async () => {
  const [short, long] = await Promise.all(["a", LINE].map((text) => exportUrl({ kind: "binary", text })));
  assert.equal(short.length, long.length);
});

it("asks the scope again at the GET, and refuses if that fails", async () => {
  const runs = await count("downloads");
  for (const state of [":banned", ":outage"]) {
    const url = await exportUrl({ kind: "binary" }, state);
    await setState(state, state);
    assert.equal((await read(await get(url, FAR))).status, 403);
  }
  assert.equal(await count("downloads"), runs);
  assert.equal((await read(await get(await exportUrl({ kind: "binary" }, null)))).text, LINE);
  assert.doesNotMatch(near.log() + far.log(), new RegExp(desk.SECRET));
});

it("keeps the token out of the crash of a download's function (F-1622)", async () => {
  for (const reads_early of [false, true]) {
    const from = far.lines.length;
    const { json: url } = await call("own", "export_token", { reads_early });
    assert.equal((await read(await get(url, FAR))).status, 500);
    await far.waitLine(/key :exporter not found/, 15000, from);
  }
  for (const spelling of ["utf8", "hex"])
    assert.doesNotMatch(near.log(1000) + far.log(1000), new RegExp(Buffer.from(desk.SECRET).toString(spelling)));
});

it("tells the client whether two first steps are those of one user (F-1631)", async () => {
  const uploader = async (user) => (await attach(user, describe(BYTES))).json.details.uploader;
  const [ada, again, bob] = await Promise.all(["ada", "ada", "bob"].map(uploader));
  assert.deepEqual([ada === again, ada === bob], [true, false]);
});

it("describes an upload in OpenAPI", async () => {
  await awaitTypes(gateway);
  const { paths } = JSON.parse((await gateway.get("/api/openapi.json")).body);
  const { requestBody, responses } = paths[Object.keys(paths).find((path) => path.endsWith("/attach"))].post;
  const { file } = requestBody.content["application/json"].schema.properties;
  assert.deepEqual(Object.keys(file.properties).sort(), ["data", "name", "receipt", "size", "type"]);
  assert.match(file.description, /at most 100000000 bytes.*PUT/);
  assert.match(JSON.stringify(responses[400]), /upload_url/);
});

it("passes 100 MB each way between the nodes, while the gateway stays small and answers other calls", async (t) => {
  const large = Buffer.alloc(100_000_000, BYTES);
  const [atStart, digest] = [gateway.rss(), desk.digestOf(large)];
  let peak = atStart;
  const sampler = setInterval(() => (peak = Math.max(peak, gateway.rss())), 20).unref();
  assert.equal((await attach("ada", await send("ada", large, FAR))).json.digest, digest);
  fs.writeFileSync(`${run.dir}/large`, large);
  const response = await get(await exportUrl({ kind: "file", text: "large" }), FAR);
  // Nobody reads the download yet, so all buffers on its way are full.
  for (let n = 0; n < 20; n++) assert.equal((await call("bob", "report", {})).status, 200);
  assert.ok(Number(await far.run(":erlang.memory(:binary)")) < 20e6, "the node has buffered the download");
  const hash = crypto.createHash("md5");
  for await (const part of response) hash.update(part);
  clearInterval(sampler);
  assert.equal(hash.digest("hex"), digest);
  t.diagnostic(`the gateway has grown by ${peak - atStart} bytes`);
  if (!SANITIZED) assert.ok(peak - atStart < 5e6, `the gateway has grown by ${peak - atStart} bytes`);
  await noFileIsLeft();
});

it("ends an unused download after 30 s, and an unclaimed file after a minute", async () => {
  const began = Date.now();
  const file = await send("ada", BYTES, FAR);
  const [early, late] = [await exportUrl({ kind: "binary" }), await exportUrl({ kind: "binary" })];
  await sleep(15000);
  assert.equal((await read(await get(early))).status, 200);
  await sleep(18000);
  assert.equal((await read(await get(late))).status, 403);
  await noFileIsLeft();
  assert.ok(Date.now() - began >= 60000, "the file has ended too early");
  uploadUrl(await attach("ada", file));
});

it("fails the downloads of many users when the link between the nodes breaks", async () => {
  const begin = async (_, n) => get(await exportUrl({ kind: "stalls", count: 100 }, `u${n}`), FAR);
  const responses = await Promise.all(Array.from({ length: 10 }, begin));
  const failed = responses.map((response) => assert.rejects(read(response), /aborted/));
  await near.run(`Node.disconnect(:"${far.node}")`);
  await Promise.all(failed);
});

it("names both nodes in the log if they cannot connect (F-1638)", async () => {
  const [file, url] = [await send("ada", BYTES, FAR), await exportUrl({ kind: "binary" })];
  const [nearFrom, farFrom] = [near.lines.length, far.lines.length];
  await near.run(`Node.set_cookie(:"${far.node}", :another); Node.disconnect(:"${far.node}")`);
  try {
    uploadUrl(await attach("ada", file));
    assert.equal((await read(await get(url, FAR))).status, 503);
    await near.waitLine(new RegExp(`${near.node} cannot reach ${far.node}`), 15000, nearFrom);
    await far.waitLine(new RegExp(`${far.node} cannot reach ${near.node}`), 15000, farFrom);
  } finally {
    await near.run(`Node.set_cookie(:"${far.node}", Node.get_cookie())`);
  }
  await eventually(async () => (await attach("ada", file)).status === 200, "the nodes connect again");
  await noFileIsLeft();
});

it("asks for the file again, and keeps no part, when its node dies during the copy", async () => {
  // This holder stalls after its first part.
  const receipt = await far.run(`alias Beamgate.Files.{Token, Transfer}
    holder = spawn(fn ->
      {:ok, call} = Transfer.await_claim(600_000)
      Transfer.tell(call, :parts_follow)
      Transfer.write(call, Stream.concat([:binary.copy("x", 100_000)], Stream.timer(600_000)))
    end)
    purpose = {{Helpdesk, :"exposed_attach+scope"}, "ada", ${BYTES.length}}
    Token.seal(Token.secret(Helpdesk.Endpoint), {:receipt, purpose, holder})`);
  const runs = await count("uploads");
  const answer = attach("ada", describe(BYTES, { receipt: JSON.parse(receipt) }));
  await eventually(() => files()[0] === 100_000, "the first part has arrived");
  far.process.kill("SIGKILL");
  uploadUrl(await answer);
  assert.equal(await count("uploads"), runs);
  await noFileIsLeft();
});
