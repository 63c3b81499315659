// `make screenshots`: runs the demo under traffic, and writes the console's picture for the README. With PICTURES=DIR
// it also writes the whole page there, in light, in dark and at a phone's width.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { Child, ROOT, sleep } = require("../../tests/e2e/harness");
const { launchBrowser } = require("../../tests/e2e/support/browser");
const { demoEnv } = require("../../tests/e2e/support/demo");

const TRAFFIC_S = Number(process.env.TRAFFIC_S || 180);
const PICTURE = path.join(ROOT, "docs/images/console.png");
const MAX_BYTES = 150000;
// For this long before the picture, clients send a fraction that makes `slow` raise, so that the console finds it.
const TROUBLE_S = 40;
const began = Date.now();
const isInTrouble = () => Date.now() - began > (TRAFFIC_S - TROUBLE_S) * 1000;
// [one call in so many, function, arguments]
const CALLS = [
  [1, "get_user", () => ({ user_id: "7" })],
  [2, "echo", () => ({ msg: "hello" })],
  [4, "list_users", () => ({})],
  [12, "slow", () => ({ ms: isInTrouble() ? 2.5 : Math.ceil(Math.random() * 20) })],
  [5, "add", () => ({ a: 1, b: 2 })],
  [70, "add", () => ({ a: 1 })],
  [150, "add", () => ({ a: 1, b: "two" })],
];

function connect(port, n) {
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport: WebSocket, params: { user_id: `user${n}` } });
  const channel = socket.channel("api:demo");
  socket.connect();
  channel.join();
  return { socket, channel };
}

// Clients come and go in a slow wave, and each calls about twice a second.
function startTraffic(port) {
  const clients = [];
  let tick = 0;
  return setInterval(() => {
    const phase = (++tick / 10 / TRAFFIC_S) * 2 * Math.PI;
    const wanted = Math.round(22 + 3 * phase + 7 * Math.sin(1.6 * phase));
    if (clients.length < wanted) clients.push(connect(port, tick));
    else if (clients.length > wanted) clients.shift().socket.disconnect();
    for (const { channel } of clients.filter(() => Math.random() < 0.1)) {
      for (const [, request_type, args] of CALLS.filter(([oneIn]) => Math.random() * oneIn < 1)) {
        const request_id = Math.random().toString(16).slice(2, 10);
        channel.push("phoenix_gen_api", { service: "demo", request_type, request_id, args: args() });
      }
    }
  }, 100);
}

async function photograph(browser, url, file, { width, height, colorScheme = "light", fullPage = false }) {
  const page = await browser.newPage({ viewport: { width, height }, colorScheme, locale: "en-GB", timezoneId: "UTC" });
  await page.goto(url);
  await page.getByTestId("table-functions").locator("td").first().waitFor();
  await page.getByText("of the calls").first().waitFor();
  await page.screenshot({ path: file, fullPage });
  await page.close();
}

async function main() {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-demo-"));
  const env = { ...process.env, ...(await demoEnv(dir)) };
  const demo = new Child("demo", process.execPath, [path.join(ROOT, "rel/demo/demo.js")], { env });
  let browser;
  try {
    await demo.waitLine(/answers were right/, 120000);
    startTraffic(env.DEMO_PORT);
    await sleep(TRAFFIC_S * 1000);
    await demo.waitLine(/Ctrl-C ends everything/, 120000);
    browser = await launchBrowser(["--disable-lcd-text"]);
    const url = `http://127.0.0.1:${env.DEMO_ADMIN_PORT}/`;
    fs.mkdirSync(path.dirname(PICTURE), { recursive: true });
    await photograph(browser, url, PICTURE, { width: 1200, height: 756 });
    assert.ok(fs.statSync(PICTURE).size < MAX_BYTES, "the picture is too large");
    const views = { light: { width: 1440 }, dark: { width: 1200, colorScheme: "dark" }, phone: { width: 390 } };
    for (const [name, view] of process.env.PICTURES ? Object.entries(views) : [])
      await photograph(browser, url, `${process.env.PICTURES}/${name}.png`, { ...view, height: 800, fullPage: true });
  } finally {
    await browser?.close();
    await demo.kill("SIGTERM", 30000);
    fs.rmSync(dir, { recursive: true, force: true });
  }
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
