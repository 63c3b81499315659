// Runs end-to-end test files, each in a process of its own: `node run.js [NAME...]`. NAME is a file (calls), a path, a
// tag (@timed), or a folder (functions, or cluster/ where a file has the same name), which means its files of the gate.
// Without a name, all files run.
// A file declares its tags in lines such as "// @needs nginx"; docs/internals/testing.md explains them.
//   E2E_JOBS     how many files run at a time (1); with more than one, only files are listed, not their cases
//   E2E_TIMEOUT  the seconds that a file may take to give its next result, or a line "progress: ..." (300)
//   E2E_RESULT   a file of JSON to which the result is added, in place of the summary
//   CASE         a text; only cases whose names contain it run
//   E2E_RERUN    if set, a file that fails runs once more, to tell "flaky" from "failed"; both count as failures
"use strict";
const { spawn } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const readline = require("node:readline");
const { childrenOf, cpuSinceLastCall, killTree } = require("../runner/process_tree");
const { addResult, counts, emptyResult, printSummary } = require("../runner/summary");

const JOBS = Number(process.env.E2E_JOBS || 1);
const TIMEOUT_MS = Number(process.env.E2E_TIMEOUT || 300) * 1000;
const CASE = process.env.CASE;
// Node.js 18 leaves out a suite's `after` hook when its `before` hook fails, and the children then keep the file alive.
const END_AFTER_FAILURE_MS = 5000;
// These variables change what a file does, so the command that repeats it has them too.
const SETTINGS = ["E2E_WORKERS", "E2E_SLOW", "SOAK_SECONDS", "PHOENIX_APP", "PHOENIX_GEN_API", "SEED", "ROUNDS",
  "TIMED", "E2E_WATCHERS"];
// These take minutes, although they are small.
const LONG_FILES = ["compat", "compat_project", "exposed_project", "mix_dependency", "generated_app", "manual",
  "mix_test", "self_test", "usual_commands", "client_crowd", "scope_checks_load", "otp_app", "upgrade_under_load",
  "live_releases", "starts_application", "starts_umbrella", "moves_drainers", "moves_limits"];
// Its traffic goes on until all its events have happened, so it takes much more CPU beside other files.
const RUNS_ALONE = "soak";
// A file has at most one of these. With none, it has the tag @check.
const PLACES = ["@quick", "@needs", "@timed", "@containers", "@clients"];
const TAGS = [...PLACES, "@partly-timed", "@again", "@unsanitized", "@all-watchers", "@portable", "@posix",
  "@unwatched"];
const SANITIZED = /-san\//.test(process.env.BEAMGATE ?? "");

const nameOf = (file) => path.basename(file, ".test.js");
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function allFiles() {
  const folders = fs.readdirSync(__dirname, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  const filesIn = ({ name }) => fs.readdirSync(path.join(__dirname, name)).map((f) => path.join(__dirname, name, f));
  return folders.flatMap(filesIn).filter((file) => file.endsWith(".test.js"));
}

function tagsOf(file) {
  const text = fs.readFileSync(file, "utf8");
  const bare = /^\/\/ (@unsanitized|@needs) *$/m.exec(text);
  if (bare) throw new Error(`${file}: write the reason after ${bare[1]}`);
  const tags = text.match(/(?<=^\/\/ )@\S+(?=[^]*^"use strict")/gm) ?? [];
  const unknown = tags.find((tag) => !TAGS.includes(tag));
  if (unknown) throw new Error(`${file}: ${unknown} is none of ${TAGS.join(" ")}`);
  const places = tags.filter((tag) => PLACES.includes(tag));
  if (places.length > 1) throw new Error(`${file}: choose one of ${places.join(" ")}`);
  return places.length ? tags : [...tags, "@check"];
}

const isOfGate = (file) => tagsOf(file).some((tag) => tag === "@quick" || tag === "@check");
const subjectOf = (file) => path.basename(path.dirname(file));

// Returns the names of the folders that have files of the gate.
const subjects = () => [...new Set(allFiles().filter(isOfGate).map(subjectOf))];

// The portable forms have no workers. A file that speaks of them needs the tag, and skips those cases itself.
const runsOnPosix = (file) =>
  tagsOf(file).includes("@posix") || (isOfGate(file) && !/workers|Workers/.test(fs.readFileSync(file, "utf8")));

function filesNamed(name) {
  if (name === "@posix") return allFiles().filter(runsOnPosix);
  if (name === "@sanitized") return allFiles().filter((file) => !tagsOf(file).includes("@unsanitized"));
  if (["@check", ...TAGS].includes(name)) return allFiles().filter((file) => tagsOf(file).includes(name));
  if (name.endsWith(".test.js")) return [path.resolve(name)];
  const named = allFiles().filter((file) => nameOf(file) === name);
  const inFolder = allFiles().filter((file) => subjectOf(file) === name.replace(/\/$/, ""));
  if (!named.length && !inFolder.length) throw new Error(`tests/e2e has no file ${name}.test.js and no such folder`);
  return named.length ? named : inFolder.filter(isOfGate);
}

function repeatCommand(file, testCase) {
  const settings = SETTINGS.filter((name) => process.env[name]).map((name) => `${name}=${process.env[name]} `);
  const build = SANITIZED ? " SANITIZE=address,undefined" : "";
  const system = /-posix\//.test(process.env.BEAMGATE ?? "") ? " SYSTEM=posix" : "";
  const command = `${settings.join("")}make e2e T=${nameOf(file)}${build}${system}`;
  return `${testCase ? `CASE=${quoted(testCase)} ` : ""}${command}`;
}

// Collects the result of one file from its events.
class FileResult {
  constructor(file) {
    Object.assign(this, emptyResult(), { file, unfinished: 0, last: "its start" });
  }

  // Cases that fail with one message are listed once.
  fail(name, message, testCase) {
    const lines = message.trimEnd().split("\n");
    const same = this.failures.find((failure) => failure.lines.join() === lines.join());
    this.failed++;
    const repeat = repeatCommand(this.file, testCase);
    if (same) same.name = `${same.name.replace(/, and more$/, "")}, and more`;
    else this.failures.push({ name: `${nameOf(this.file)}: ${name}`, lines, repeat });
  }

  take(event) {
    const { type, name, nesting, skip, isSuite, failureType } = event;
    if (type === "test:enqueue" && nesting === 0) this.unfinished++;
    if (type === "test:diagnostic" && nesting > 0) this.say(`     ${name}`);
    if (type !== "test:pass" && type !== "test:fail") return;
    if (nesting === 0) this.unfinished--;
    this.last = name;
    if (/^test name does not match/.test(skip) || failureType === "subtestsFailed") return;
    if (failureType === "cancelledByParent") {
      this.failed++; // The failure of its suite tells why.
    } else if (type === "test:fail") {
      this.fail(name, event.message, failureType === "testCodeFailure" && !isSuite && name);
      this.say(`FAIL ${name}\n    ${event.message.split("\n")[0]}`);
    } else if (skip) {
      this.skipped.push({ name: `${nameOf(this.file)}: ${name}`, reason: skip === true ? "no reason given" : skip });
    } else if (!isSuite) {
      this.passed++;
      this.say(`ok   ${name} (${Math.round(event.ms)} ms)`);
    }
  }

  say(line) {
    if (JOBS === 1) console.log(`  ${line}`);
  }
}

// The sanitizers of every process that a file starts write into one folder, so a report fails the file even if no case
// looks at that process. Returns the variables for the file, and a function that takes the reports at its end.
function watchSanitizers(file) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-sanitizers-"));
  const env = {
    ASAN_OPTIONS: `log_path=${folder}/report:verify_asan_link_order=0`,
    UBSAN_OPTIONS: `log_path=${folder}/report:print_stacktrace=1`,
    ...(tagsOf(file).includes("@all-watchers") && { E2E_WATCHERS: "1" }),
  };
  const takeReports = () => {
    const reports = fs.readdirSync(folder).map((name) => fs.readFileSync(path.join(folder, name), "utf8"));
    fs.rmSync(folder, { recursive: true, force: true });
    return reports.filter((text) => /ERROR: |runtime error:/.test(text));
  };
  return { env, takeReports };
}

const running = new Set();

function runFile(file) {
  const args = [`--test-reporter=${path.join(__dirname, "support/reporter.js")}`, file];
  if (CASE) args.unshift(`--test-name-pattern=${CASE.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")}`);
  const sanitizers = SANITIZED ? watchSanitizers(file) : null;
  const env = { ...process.env, ...sanitizers?.env };
  const child = spawn(process.execPath, args, { env, stdio: ["ignore", "pipe", "pipe", "pipe"], detached: true });
  const result = new FileResult(file);
  const output = [];
  let timer;
  // At SIGTERM, node:test reports what it has kept back, such as the failure of the last `after` hook.
  const giveUp = () => {
    if (result.unfinished > 0 || !result.failed)
      result.fail("the file hangs", `nothing has happened for ${TIMEOUT_MS / 1000} s after: ${result.last}`);
    childrenOf(child.pid).forEach(killTree);
    child.kill("SIGTERM");
    setTimeout(() => child.kill("SIGKILL"), END_AFTER_FAILURE_MS).unref();
  };
  const expectMore = () => {
    clearTimeout(timer);
    timer = setTimeout(giveUp, result.unfinished <= 0 && result.failed ? END_AFTER_FAILURE_MS : TIMEOUT_MS);
  };
  running.add(child.pid);
  expectMore();
  readline.createInterface(child.stdio[3]).on("line", (line) => {
    result.take(JSON.parse(line));
    expectMore();
  });
  for (const stream of [child.stdout, child.stderr])
    readline.createInterface(stream).on("line", (line) => {
      if (/^ *progress: /.test(line)) expectMore();
      if (JOBS === 1) console.log(line);
      else output.push(line);
    });
  // A process that the file has left behind may hold its pipes open.
  child.on("exit", () => {
    result.cpuSeconds = cpuSinceLastCall();
    killTree(child.pid);
    setTimeout(() => child.stdio.forEach((stream) => stream?.destroy()), 2000).unref();
  });
  return new Promise((resolve) =>
    child.on("close", (code, signal) => {
      clearTimeout(timer);
      running.delete(child.pid);
      for (const report of sanitizers?.takeReports() ?? []) result.fail("a sanitizer reports", report);
      if (!result.failures.length && (code !== 0 || result.failed))
        result.fail("the file", [`it ended with ${signal ?? code} after: ${result.last}`, ...output].join("\n"));
      resolve(result);
    }));
}

// The first run's result counts. The second only tells the reader whether to look for a race, and may take long.
async function runAgain(file, result) {
  for (const { name, lines } of result.failures) console.log([`failed: ${name}`, ...lines].join("\n    "));
  const verdict = (await runFile(file)).failed ? "failed" : "flaky";
  for (const failure of result.failures) failure.name += ` (${verdict})`;
  return verdict;
}

// A step may call this program several times.
function addToFile(file, result) {
  const earlier = fs.existsSync(file) ? JSON.parse(fs.readFileSync(file)) : emptyResult();
  fs.writeFileSync(file, JSON.stringify(addResult(earlier, result)));
}

async function main(names) {
  const files = names.length ? [...new Set(names.flatMap(filesNamed))] : allFiles();
  // Large files tend to take long, and one that began last would leave the cores idle.
  const isLong = (file) => LONG_FILES.includes(nameOf(file));
  if (JOBS > 1) files.sort((a, b) => isLong(b) - isLong(a) || fs.statSync(b).size - fs.statSync(a).size);
  const sum = emptyResult();
  let finished = 0;
  const work = async (queue) => {
    for (const file of queue) {
      const began = Date.now();
      const result = await runFile(file);
      const seconds = Math.round((Date.now() - began) / 1000);
      const verdict = result.failed && process.env.E2E_RERUN ? `, ${await runAgain(file, result)}` : "";
      const progress = `[${++finished}/${files.length}]`;
      const outcome = `${counts(result)} (${seconds} s, ${result.cpuSeconds} s of CPU${verdict})`;
      console.log(`${result.failed ? "FAIL" : "ok  "} ${progress} ${nameOf(file)}: ${outcome}`);
      addResult(sum, result);
    }
  };
  await work(files.filter((file) => nameOf(file) === RUNS_ALONE));
  const others = files.filter((file) => nameOf(file) !== RUNS_ALONE).values();
  await Promise.all(Array.from({ length: JOBS }, () => work(others)));
  if (process.env.E2E_RESULT) addToFile(process.env.E2E_RESULT, sum);
  else printSummary(sum);
  process.exitCode = sum.failed || !(sum.passed + sum.skipped.length) ? 1 : 0;
}

if (require.main === module) {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
    process.on(signal, () => {
      running.forEach(killTree);
      process.exit(1);
    });
  main(process.argv.slice(2)).catch((error) => {
    console.error(error.message);
    process.exitCode = 1;
  });
}

module.exports = { subjects, tagsOf };
