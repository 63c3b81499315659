// Twelve generated clients write on a line with 80 ms of delay, and the service's record bears out what each was told.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, Run, eventually, sleep } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { compileClient, jwt, startGateway, startLine, startTill } = require("../support/till");

const CALLS = 2500;
let run, till, gateway, clientCode;

const fetchToken = (user) => jwt(user, 5);

// Resolves with [id, outcome] for each call, and with the codes of all closes. Its text also runs in the browser.
// Every second client renews its token, and the others let it expire. Every third repeats what has not run.
async function writeAll({ Socket, WebSocket, createClient, fetchToken }, { url, prefix, calls, aborts }) {
  const ends = [];
  const closes = [];
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  let count = 0;
  async function write(index) {
    let token;
    const refresh = async () => (token = await fetchToken(`user${index}`));
    await refresh();
    const refresher = setInterval(refresh, 1000);
    const socket = new Socket(url, { transport: WebSocket, params: () => ({ token }) });
    const channel = socket.channel("api:lobby");
    socket.onClose(({ code }) => closes.push(code));
    socket.connect();
    channel.join();
    const options = { event: "api", token: index % 2 ? refresh : undefined, retries: index % 3 ? 0 : 5 };
    const client = createClient(channel, options);
    const pending = [];
    while (count < calls) {
      const n = count++;
      const id = `${prefix}-${n}`;
      const kind = ["sync", "async", "sync", "none", "sync"][n % 5];
      const how = n % 97 === 0 ? "sleep 1500" : n % 7 === 0 ? "refuse" : "ok";
      const signal = aborts && n % 11 === 0 ? AbortSignal.timeout(n % 150) : undefined;
      const outcomeOf = ({ data, error }) => error?.outcome ?? (kind === "none" || data === id ? "answered" : "wrong");
      const attempt = client.attempt(`till/${kind}`, { id, how }, { signal });
      pending.push(attempt.then((end) => ends.push([id, outcomeOf(end)])));
      await pause(50 + ((n * 37) % 100));
    }
    await Promise.all(pending);
    clearInterval(refresher);
    for (const each of [...socket.channels]) each.leave();
    socket.disconnect();
  }
  await Promise.all(Array.from({ length: 12 }, (_, index) => write(index)));
  return { ends, closes };
}

// Lets the clients write while each of the disturbances is repeated. Resolves with the counts of outcomes and closes.
async function play(writing, disturbances) {
  let isOver = false;
  const repeat = async (disturb) => {
    for (await sleep(2000); !isOver; await sleep(3000)) await disturb();
  };
  const [{ ends, closes }] = await Promise.all([writing.finally(() => (isOver = true)), ...disturbances.map(repeat)]);
  const tally = (keys) => keys.reduce((counts, key) => Object.assign(counts, { [key]: (counts[key] ?? 0) + 1 }), {});
  const runs = await eventually(async () => {
    const counts = tally(await till.ids("ran"));
    return ends.every(([id, outcome]) => outcome !== "answered" || counts[id]) && counts;
  }, "all answered and acknowledged calls have run");
  const allowedRuns = { answered: [1], not_run: [0], unknown: [0, 1], wrong: [] };
  assert.deepEqual(ends.filter(([id, outcome]) => !allowedRuns[outcome].includes(runs[id] ?? 0)), []);
  assert.equal(ends.length, CALLS);
  return tally([...ends.map(([, outcome]) => outcome), ...closes]);
}

async function playBoth(name, write) {
  const line = await startLine(gateway.port);
  const upgrade = () => gateway.ctl("upgrade");
  async function loseNetwork() {
    line.isDown = true;
    line.cut();
    await sleep(300);
    line.isDown = false;
  }
  const plan = { url: line.url, calls: CALLS };
  const upgradeSeldom = () => upgrade().then(() => sleep(4000)); // Tokens must have time to expire.
  const orderly = await play(write({ ...plan, prefix: `${name}-orderly` }), [upgradeSeldom]);
  console.log(name, "orderly", orderly);
  assert.ok(orderly[1012] && orderly[1008] && !orderly.unknown, JSON.stringify(orderly));
  const rough = await play(write({ ...plan, prefix: `${name}-rough`, aborts: true }), [upgrade, loseNetwork]);
  console.log(name, "rough", rough);
  assert.ok(rough.answered && rough.not_run && rough.unknown, JSON.stringify(rough));
}

before(async () => {
  run = await Run.start();
  till = await startTill(run);
  gateway = await startGateway(run, "workers: 2");
  clientCode = compileClient(await gateway.ctl("types", "--client"));
});
after(() => run?.stop());

it("in Node.js", () =>
  playBoth("node", (plan) => writeAll({ Socket, WebSocket, fetchToken, ...runInThisContext(clientCode) }, plan)));

it("in Chromium", needsBrowser, async (t) => {
  const browser = await launchBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${gateway.port}/health`);
  await page.addScriptTag({ path: `${ROOT}/node_modules/phoenix/priv/static/phoenix.js` });
  await page.exposeFunction("fetchToken", fetchToken);
  const tools = `{ Socket: Phoenix.Socket, WebSocket, fetchToken, ...${clientCode} }`;
  await playBoth("chromium", (plan) => page.evaluate(`(${writeAll})(${tools}, ${JSON.stringify(plan)})`));
});
