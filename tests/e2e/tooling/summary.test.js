// The runner of the end-to-end tests ends whatever a file does, shows a cause once, and says how to repeat a failure.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { after, it } = require("node:test");
const { Child, ROOT, eventually } = require("../harness");

const dir = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-runner-"));
after(() => fs.rmSync(dir, { recursive: true }));

async function runFile(name, text, env = {}) {
  const file = path.join(dir, `${name}.test.js`);
  fs.writeFileSync(file, `const { after, before, describe, it } = require("node:test");\n${text}`);
  const options = { env: { PATH: process.env.PATH, E2E_JOBS: "2", ...env } };
  const runner = new Child("runner", process.execPath, [path.join(ROOT, "tests/e2e/run.js"), file], options);
  return { code: (await runner.exited).code, said: runner.lines.join("\n") };
}

it("a file whose start fails ends with its children, and its cause is shown once with the error line", async () => {
  const { code, said } = await runFile("start", `
    const log = Array.from({ length: 90 }, (_, i) => (i === 40 ? "level=error Address already in use" : "line " + i));
    describe("a gateway that does not start", () => {
      before(() => {
        const { pid } = require("node:child_process").spawn("sleep", ["600"], { detached: true });
        throw new Error("gateway " + pid + " ended\\n" + log.join("\\n"));
      });
      for (const name of ["one", "two", "three"]) it(name, () => {});
    });`);
  assert.equal(code, 1);
  assert.equal(said.match(/Address already in use/g).length, 1, said);
  assert.doesNotMatch(said, /line 30/);
  assert.match(said, /repeat: make e2e T=start$/m);
  const status = `/proc/${/gateway (\d+) ended/.exec(said)[1]}/status`;
  await eventually(() => !fs.existsSync(status) || /State:\s+Z/.test(fs.readFileSync(status, "utf8")), "its end");
});

const CASES = `
  it("passes", () => {});
  it("it's wrong (A-023)", () => { throw new Error("its own"); });
  it("cannot run", { skip: "needs a tool: make tool" }, () => {});`;

it("a failed case has the command that repeats it alone, and a skip has its reason", async () => {
  const { said } = await runFile("cases", CASES);
  assert.ok(said.includes(`repeat: CASE='it'\\''s wrong (A-023)' make e2e T=cases`), said);
  assert.match(said, /needs a tool: make tool\n +cases: cannot run/);
  assert.match(said, /^1 passed, 1 failed, 1 skipped$/m);
  assert.match((await runFile("cases", CASES, { CASE: "it's wrong (A-023)" })).said, /^0 passed, 1 failed, /m);
});

it("a case that never ends fails", async () => {
  const forever = 'it("waits", () => new Promise(() => setInterval(() => {}, 1000)));';
  const { code, said } = await runFile("forever", forever, { E2E_TIMEOUT: "2" });
  assert.equal(code, 1);
  assert.match(said, /forever: the file hangs/);
});

it("a file that fails runs once more, and stays red as flaky or as failed", async () => {
  const flaky = await runFile("flaky", `it("races", () => {
    if (require("node:fs").mkdirSync("${dir}/first", { recursive: true })) throw new Error("the first time");
  });`, { E2E_RERUN: "1" });
  assert.equal(flaky.code, 1);
  assert.match(flaky.said, /flaky: races \(flaky\)[^]*^0 passed, 1 failed/m);
  const failed = await runFile("cases", CASES, { E2E_RERUN: "1" });
  assert.equal(failed.code, 1);
  assert.match(failed.said, /it's wrong \(A-023\) \(failed\)/);
});
