// Runs the steps of `make test`, or with the argument "check" or "more" those of `make check` or `make test-more`.
// Each step has its log in build/test-logs. The last line adds up the tests of all steps. The exit code is 1 if
// anything has failed. ONLY="unit e2e" chooses steps of any target, or folders of tests/e2e, and SKIP leaves steps out.
// FUZZ_SECONDS is the time of each fuzzer. make names the program's folder in GCC_BUILD.
"use strict";
const { spawn, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { subjects } = require("../e2e/run");
const { demoEnv } = require("../e2e/support/demo");
const { realPeers } = require("../hosted/real_peers");
const { cpuSinceLastCall, killTree } = require("./process_tree");
const { checks, cmocka, fuzzers, linters, one, plays, simulator } = require("./step_results");
const { addResult, counts, emptyResult, printSummary } = require("./summary");

const ROOT = path.resolve(__dirname, "../..");
const LOGS = path.join(ROOT, "build", "test-logs");
const SAN = "SANITIZE=address,undefined";
// With sanitizers, these unit tests take several times as long as all others.
const LONG_UNITS = "acme cluster messaging ops server test_asset_cache " +
  "test_request_overload test_request_balance test_rate_limiter test_config_receiver";
const SANITIZED = { BEAMGATE: "build/gcc-san/beamgate", E2E_SLOW: "3" };
// Compilers and linters are quicker with fewer page faults. Tests do without, since they count the program's memory.
const HUGE_PAGES = { GLIBC_TUNABLES: "glibc.malloc.hugetlb=1" };
const CORES = os.availableParallelism();
const E2E_JOBS = Math.min(8, 2 * CORES + 1);
const FRESH_SEED = process.env.SEED || `${1 + Math.floor(Math.random() * 1e6)}`;

// The files mostly wait, for nodes and for timeouts, so more of them can run than there are cores.
const e2e = (names, jobs, env) => ({
  run: `node tests/e2e/run.js ${names}`, isE2e: true, minutes: 90,
  env: { E2E_JOBS: (jobs > 1 && process.env.E2E_JOBS) || `${jobs}`, ...env },
});
const unit = (command) => ({ run: command, read: cmocka(command), minutes: 60 });
// For work that waits for nothing, and would slow the tests' nodes. Where Linux shares the cores among sessions, nice
// counts only within one, so the step's session gets that priority too. With the lowest priority, 19, the step would
// starve beside any other program that keeps the cores busy.
const atLowPriority = (command) => ({
  run: `echo 5 2>/dev/null >/proc/self/autogroup; nice -n 5 ${command}`, env: HUGE_PAGES, minutes: 90,
});
const build = (name, what, run) => ({ name, what, run, env: HUGE_PAGES, isVital: true, minutes: 60 });
const phoenix = (part, what) => ({
  name: `phoenix-${part}`, what, run: `make phoenix T=${part}`, needs: realPeers, minutes: 60,
});

// The tests of upgrades run the last release, which is built from the clone's history.
const ofGate = (names) => ({ prepare: "make released", ...e2e(names, E2E_JOBS, { E2E_TIMEOUT: "600" }) });

const BUILD = build("build-gcc", "build with gcc -Werror", "make CC=gcc WERROR=1 test-build");
const BUILD_TESTS = build("build-tests", "build the unit tests", "make unit-build");
const BUILD_SAN = build("build-san", "build with ASan and UBSan",
  `make all unit-build seeds-build build/gcc-san/sim/sim build/gcc-san/torture/torture ${SAN} EXCEPT="${LONG_UNITS}"`);

// A target is a list of phases, which run in turn. A phase is one step, or a list of steps that share the cores. Those
// find everything built, since two makes in one build directory would be in each other's way. The longest come
// first, so that no core is idle at the end.
const TEST = [
  BUILD,
  BUILD_TESTS,
  [
    { name: "e2e", what: "the quick end-to-end tests", ...e2e("@quick", E2E_JOBS) },
    { name: "unit", what: "unit tests", ...unit("make unit") },
    { name: "cli", what: "command line, exit codes, start and stop", run: "make cli", read: checks },
    { name: "demo", what: "the demo, once", run: "make demo ONCE=1", isDemo: true },
  ],
];

const CHECK = [
  BUILD,
  BUILD_SAN,
  { name: "build-bench", what: "build the benchmarks", run: "make bench-build" },
  [
    { name: "e2e-check", what: "the other end-to-end tests", ...ofGate("@check") },
    { name: "lint-new", what: "linters on new files", ...atLowPriority("make lint-new"), read: linters },
    {
      name: "unit-san", what: "the short unit tests under ASan and UBSan",
      ...unit(`make unit ${SAN}`), run: `make unit ${SAN} EXCEPT="${LONG_UNITS}"`,
    },
    { name: "sim", what: "the simulator", run: "make sim SEEDS=500", read: simulator },
    { name: "plays", what: "a sample of all short deploys", run: "make plays", read: plays },
    { name: "torture", what: "each allocation of the lower layers fails once", ...unit("make torture") },
    { name: "fuzz-seeds", what: "the fuzzers' seeds", run: "make fuzz-seeds", read: fuzzers("make fuzz-seeds") },
    { name: "layers", what: "layers of the sources", run: "make layers" },
    { name: "arg-types", what: "an incomplete argument type does not compile", run: "make arg-types", read: checks },
    { name: "ctl-columns", what: "a column without a rule does not compile", run: "make ctl-columns", read: checks },
    { name: "tidy", what: "nothing that nobody needs", run: "make tidy" },
    { name: "citations", what: "cited numbers and metrics are documented", run: "make citations" },
  ],
];

// Only ONLY chooses these. Together they have the files of the steps e2e and e2e-check.
const SUBJECTS = subjects().map((name) => ({ name, what: "this folder of tests/e2e", ...ofGate(`${name}/`) }));

const MORE = [
  BUILD,
  BUILD_TESTS,
  BUILD_SAN,
  {
    name: "unit-san-long", what: "the long unit tests under ASan and UBSan",
    ...unit(`make unit ${SAN}`), run: `make unit ${SAN} T="${LONG_UNITS}"`,
  },
  { name: "build-clang", what: "build with clang -Werror", run: "make fuzz-build WERROR=1" },
  {
    name: "arm64", what: "a cross build for arm64, under qemu-user",
    run: 'make arm64 T="base codec auth server test_listener test_ws_contexts"',
    read: (text) => addResult(cmocka("make arm64")(text), { ...emptyResult(), skipped: checks(text).skipped }),
  },
  [
    { name: "unit-valgrind", what: "unit tests under valgrind", ...unit(`SEED=${FRESH_SEED} make valgrind`) },
    {
      name: "sim-fresh", what: `the simulator, from seed ${FRESH_SEED} on`,
      run: `make sim ALL_OFFERS=1 SEED= FIRST_SEED=${FRESH_SEED}`, read: simulator, minutes: 90,
    },
    {
      name: "plays-more", what: `deploys of up to four events, and long ones from seed ${FRESH_SEED}`,
      run: `make plays-run EVENTS=4 SAMPLE=625 LONG=20000 FIRST_SEED=${FRESH_SEED}`, read: plays,
    },
    {
      name: "fuzz", what: "fuzzers, briefly",
      run: `make fuzz FUZZ_SECONDS=${process.env.FUZZ_SECONDS || 3}`, read: fuzzers("make fuzz"),
    },
    { name: "lint", what: "clang-tidy on the older files", run: "make lint" },
    { name: "cppcheck", what: "cppcheck", run: "make cppcheck" },
    { name: "lint-test", what: "the linters' tests", run: "sh tests/lint/test_lint.sh", read: checks },
    { name: "musl", what: "the sources against musl's headers", run: "make musl" },
    { name: "macos", what: "the sources against the headers of macOS", run: "make macos", read: checks },
  ],
  { name: "posix-unit", what: "unit tests of the portable forms, which macOS uses", ...unit("make unit SYSTEM=posix") },
  {
    name: "posix-e2e", what: "the end-to-end files that need no workers, and the soak, on the portable forms",
    prepare: "make SYSTEM=posix WERROR=1 test-build", ...e2e("@posix", 3, { BEAMGATE: "build/gcc-posix/beamgate" }),
  },
  {
    name: "e2e-more", what: "files and cases that need root, servers or namespaces, and fresh seeds",
    prepare: "make released && make package", ...e2e("@needs @again", 3, { E2E_TIMEOUT: "900", SEED: FRESH_SEED }),
  },
  {
    name: "portable", what: "end-to-end tests of the Hex package's program", prepare: "make package",
    ...e2e("@portable", 3, { BEAMGATE: "build/package/programs/amd64/beamgate" }),
  },
  {
    name: "e2e-san", what: "the end-to-end files under ASan and UBSan", prepare: `make released && make ${SAN}`,
    ...e2e("@sanitized", 2, { ...SANITIZED, E2E_TIMEOUT: "900" }), minutes: 180,
  },
  {
    name: "soak", what: "everything at once against a build with ASan and UBSan", prepare: `make ${SAN}`,
    ...e2e("soak", 1, {
      ...SANITIZED, SEED: FRESH_SEED, SOAK_SECONDS: process.env.SOAK_SECONDS || "600", TIMED: "1", E2E_TIMEOUT: "1500",
    }),
  },
  { ...phoenix("app", "the real Phoenix, LiveView and Bandit"), env: { E2E_JOBS: "2" } },
  { name: "docs", what: "the documentation for Hex, by ExDoc", run: "make docs", needs: realPeers },
  phoenix("gen-api", "the real PhoenixGenApi"),
  phoenix("libraries", "ToonEx and ClusterHelper"),
  phoenix("ecto", "the real Ecto and Jason"),
  phoenix("api", "the guide to a typed API"),
  phoenix("live", "live results, with Vite"),
  phoenix("teams", "two teams and an admin"),
  phoenix("grown", "edits in a large project"),
  phoenix("dashboard", "the real LiveDashboard"),
  {
    name: "clients", what: "clients from OpenAPI generators, and the official MCP SDKs",
    ...e2e("@clients", 1, { E2E_TIMEOUT: "3600" }),
  },
  { name: "systemd", what: "the Debian package in a booted systemd", run: "make systemd", read: checks },
  {
    name: "containers", what: "the examples in the Dockerfile's image, and before Compose and kube-apiserver",
    ...e2e("@containers", 1, { E2E_TIMEOUT: "3600" }),
  },
  {
    name: "unit-timed", what: "unit tests with their bounds on time", read: cmocka("TIMED=1 make unit"),
    run: 'TIMED=1 make unit T="$(grep -rl unit_is_timed tests/unit | xargs basename -s .c | xargs)"',
  },
  {
    name: "e2e-timed", what: "end-to-end tests with their bounds on time, one file at a time",
    prepare: "make released", ...e2e("@timed @partly-timed", 1, { TIMED: "1", E2E_TIMEOUT: "900" }),
  },
];

// The keys are also the arguments of setup.sh, each of which includes those before it.
const TARGETS = { test: TEST, check: CHECK, more: MORE };

const running = new Set();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => {
    running.forEach(killTree);
    process.exit(1);
  });

// Runs the command with its output in the log, and shows the progress of test files and builds. Resolves with whether
// it has succeeded. A command that takes too long is ended with all that it has started.
function shell(command, log, env, minutes = 30) {
  const own = { ...process.env, MAKEFLAGS: undefined, MAKELEVEL: undefined, ...env };
  const options = { cwd: ROOT, env: own, stdio: ["ignore", "pipe", "ignore"], detached: true };
  const child = spawn("sh", ["-c", `exec 2>&1; ${command}`], options);
  const timer = setTimeout(() => {
    fs.appendFileSync(log, `\nThe step has not ended within ${minutes} minutes.\n`);
    killTree(child.pid);
  }, minutes * 60000);
  running.add(child.pid);
  child.stdout.on("data", (data) => {
    fs.appendFileSync(log, data);
    for (const line of `${data}`.match(/^(ok {2}|FAIL) \[\d+\/.*$|^ {2}CC +\[\d*[05]0\/.*$/gm) ?? [])
      console.log(`     ${line.trim()}`);
  });
  // A process that the command has left behind may hold the pipe open.
  child.on("exit", () => setTimeout(() => child.stdout.destroy(), 5000).unref());
  return new Promise((resolve) =>
    child.on("close", (code) => {
      clearTimeout(timer);
      running.delete(child.pid);
      resolve(code === 0);
    }));
}

// A step's `needs` returns {env} with further variables, or {skip} with the reason why the step cannot run.
async function runStep(step) {
  const found = step.needs?.() ?? {};
  if (found.skip) return { ...emptyResult(), skipped: [{ name: step.what, reason: found.skip }] };
  const log = path.join(LOGS, `${step.name}.log`);
  const resultFile = path.join(LOGS, `${step.name}.json`);
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-step-"));
  const env = {
    ...step.env, ...found.env, ...(step.isDemo && (await demoEnv(dir))), E2E_RESULT: resultFile, E2E_RERUN: "1",
  };
  const prepare = step.isE2e ? `${BUILD.run} && ${step.prepare ?? ":"} && ` : "";
  fs.writeFileSync(log, "");
  fs.rmSync(resultFile, { force: true });
  const ok = await shell(prepare + step.run, log, env, step.minutes);
  fs.rmSync(dir, { recursive: true, force: true });
  const text = fs.readFileSync(log, "utf8");
  const result = fs.existsSync(resultFile) ? JSON.parse(fs.readFileSync(resultFile)) : (step.read ?? one)(text, ok);
  if (!result.failures.length && !(ok && result.passed + result.skipped.length))
    result.failures.push({ name: step.what, lines: text.trimEnd().split("\n").slice(-28) });
  for (const failure of result.failures) failure.repeat ??= `make test ONLY=${step.name}`;
  return { ...result, failed: Math.max(result.failed, result.failures.length) };
}

const sum = emptyResult();

// Runs the step, says how it went, and adds it to the sum.
async function report(step) {
  const began = Date.now();
  console.log(`...  ${step.name}: ${step.what}`);
  const result = await runStep(step);
  const took = `${Math.round((Date.now() - began) / 1000)} s, ${cpuSinceLastCall()} s of CPU`;
  console.log(`${result.failed ? "FAIL" : "ok  "} ${step.name}: ${counts(result)} (${took})`);
  addResult(sum, result);
}

async function runAll(phases) {
  for (const phase of phases) {
    const queue = [phase].flat().values();
    const failedBefore = sum.failed;
    await Promise.all(Array.from({ length: CORES }, async () => {
      for (const step of queue) await report(step);
    }));
    if (phase.isVital && sum.failed > failedBefore) return;
  }
}

// Each chosen step is a phase, since it may still have to build what it shares with another.
function choosePhases(target) {
  const [only, skip] = ["ONLY", "SKIP"].map((name) => (process.env[name] ?? "").split(/\s+/).filter(Boolean));
  const all = [...new Set([TEST, CHECK, SUBJECTS, MORE].flat(2))];
  const unknown = [...only, ...skip].filter((name) => !all.some((step) => step.name === name));
  if (unknown.length) throw new Error(`no step ${unknown} among: ${all.map(({ name }) => name).join(" ")}`);
  if (only.length) return all.filter(({ name }) => only.includes(name));
  for (const { name, what } of TARGETS[target].flat().filter((step) => skip.includes(step.name)))
    sum.skipped.push({ name: what, reason: `SKIP names this step: make test ONLY=${name}` });
  const isKept = (phase) => !skip.includes(phase.name);
  const kept = TARGETS[target].filter(isKept).map((phase) => (Array.isArray(phase) ? phase.filter(isKept) : phase));
  return skip.length ? kept : TARGETS[target];
}

async function main(target = "test") {
  const phases = choosePhases(target);
  const firstTargetOf = (step) => Object.keys(TARGETS).find((name) => TARGETS[name].flat().includes(step)) ?? "check";
  const tools = firstTargetOf(phases.flat().at(-1));
  if (tools !== "test" && spawnSync("sh", ["rel/setup.sh", tools], { cwd: ROOT, stdio: "inherit" }).status !== 0)
    throw new Error("the tools of these steps are missing");
  // The steps of `make test-more` time and package the program, also when `make test ONLY=...` names them.
  if (tools === "more") Object.assign(process.env, { OPTIMIZE: "1", GCC_BUILD: "build/gcc" });
  process.env.BEAMGATE ??= `${process.env.GCC_BUILD}/beamgate`;
  fs.mkdirSync(LOGS, { recursive: true });
  cpuSinceLastCall();
  await runAll(phases);
  console.log(`\nThe logs are in build/test-logs.${phases === TEST ? " `make check` is the rest of the gate." : ""}`);
  printSummary(sum);
  process.exitCode = sum.failed || !sum.passed ? 1 : 0;
}

main(process.argv[2]).catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
});
