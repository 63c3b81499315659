// The console sends what its form says, and shows what the gateway answers (O-165). It runs in headless Chromium,
// behind the admin password and with two sockets, on its own client and on the real phoenix.js.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { ROOT, Run, atLast, eventually, freePort } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { awaitTypes } = require("../support/descriptions");
const { SECRET, jwt, startLine } = require("../support/till");

const PASSWORD = "open sesame";
const SLOW = "await_the_end_of_the_election";
const errors = [];
let run, node, gateway, line, browser, page;

const at = (id) => page.getByTestId(id);
const cards = () => at("cards").locator("article");
const pieces = (card) => card.locator(".pieces > pre").allInnerTexts();
const complaint = (name) => at(`arg-${name}`).evaluate((field) => field.validationMessage);
const picture = (name) =>
  process.env.CONSOLE_PICTURES && page.screenshot({ path: `${process.env.CONSOLE_PICTURES}/${name}.png` });
const hasFollowers = (count) => eventually(async () => (await node.run("Polls.followers()")) === count, "followers");

async function open(script) {
  await page?.close();
  const viewport = { width: 1280, height: 800 };
  page = await browser.newPage({ httpCredentials: { username: "me", password: PASSWORD }, viewport });
  page.setDefaultTimeout(atLast(15000));
  page.on("pageerror", (error) => errors.push(error.message));
  if (script) await page.route("**/phoenix.js", (route) => route.fulfill({ path: script }));
  await page.goto(`http://127.0.0.1:${new URL(line.url).port}/`);
  await at("live").waitFor();
  await at("tab-calls").click();
}

async function choose(name, args = {}) {
  await at("list").getByText(name, { exact: true }).click();
  for (const [key, text] of Object.entries(args)) await at(`arg-${key}`).fill(text);
}

// Presses the button, and resolves with the new card once its state begins with these words.
async function press(button, words) {
  const count = await cards().count();
  await at(button).click();
  const card = cards().nth(-1 - count);
  await card.locator(".state").getByText(new RegExp(`^${words}`)).waitFor();
  return card;
}

before(async () => {
  if (needsBrowser.skip) return;
  run = await Run.start();
  const compile = ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/polls.ex`];
  await promisify(execFile)("elixirc", compile);
  node = await run.beam("polls");
  await node.run(`Code.prepend_path("${run.dir}"); Polls.start()`);
  const admin = await freePort();
  fs.writeFileSync(`${run.dir}/admin_token`, PASSWORD, { mode: 0o600 });
  gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
admin: {port: ${admin}, token_file: ${run.dir}/admin_token}
drain: {timeout_ms: 600000}
sockets:
  - path: /socket
    auth: [{type: param, param: user_id, roles_path: roles}, {type: none}]
    channels: [{topic: "api:*", event: api, functions: ["*/*"]}]
  - path: /tokens
    auth: [{type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web}]
    channels: [{topic: "api:*", functions: ["*/*"]}]
services: [{service: polls, nodes: [polls@127.0.0.1], module: Polls, function: get_config}]`);
  await awaitTypes(gateway); // The page draws its forms anew when the descriptions arrive.
  line = await startLine(admin, 0);
  browser = await launchBrowser();
});
after(async () => {
  await browser?.close();
  await run?.stop();
  assert.deepEqual(errors, []);
});

const SCRIPTS = { "its own client": null, "phoenix.js": `${ROOT}/node_modules/phoenix/priv/static/phoenix.min.js` };
for (const [name, script] of Object.entries(SCRIPTS))
  describe(`the console on ${name}`, needsBrowser, () => {
    before(() => open(script));

    it("calls as the user, with the token and on the topic that the form shows", async () => {
      const whoami = async (words = "ok") => {
        const card = await press("send", words);
        return [await card.getByTestId("caller").innerText(), ...(await pieces(card))];
      };
      await choose("whoami");
      assert.deepEqual(await whoami(), ["as console on api:lobby", '"console"']);
      await at("param-user_id").fill("alice");
      assert.deepEqual(await whoami(), ["as alice on api:lobby", '"alice"']);
      await at("param-user_id").fill("");
      assert.deepEqual(await whoami("failed"), ["without a user or token on api:lobby"]);
      await at("socket").selectOption("/tokens");
      for (const user of ["ann", "bob"]) {
        await at("param-token").fill(jwt(user));
        assert.deepEqual(await whoami(), ["with a token on api:lobby", `"${user}"`]);
      }
      await at("topic").fill("nowhere");
      await whoami("not sent: join refused");
      await at("topic").fill("api:lobby");
      await at("socket").selectOption("/socket");
      await at("param-user_id").fill("alice");
    });

    it("sends and shows numbers exactly", async () => {
      const odd = "9007199254740993";
      await choose("echo", { number: odd, ids: `[${odd}]` });
      const [result] = await pieces(await press("send", "ok"));
      assert.ok(result.includes(`"number": ${odd}`) && result.includes(`{${odd}, [${odd}]}`), result);
      await choose("echo", { number: "2.0", ids: "" });
      assert.match((await pieces(await press("send", "ok")))[0], /"number": 2\.0/);
    });

    it("shows a denied none call as failed, and an admitted one as accepted", async () => {
      await choose("recount");
      const denied = await press("send", "failed");
      await choose("whoami");
      await press("send", "ok"); // The denied call has had its reply by now.
      assert.equal(await denied.getAttribute("data-state"), "failed");
      await at("param-roles").fill("admin");
      await choose("recount");
      await press("send", "accepted");
    });

    it("says that a call has no answer once its connection has ended", async () => {
      await choose(SLOW);
      const card = await press("send", "accepted");
      line.cut();
      await card.getByText("no answer, but it may have run: connection lost").waitFor();
    });

    it("follows a live result until it is stopped or refused", async () => {
      await node.run("Polls.set(0)");
      await choose("count");
      assert.match(await at("list").locator("[aria-current=true]").innerText(), /^count\s+live$/);
      const card = await press("follow", "following, 1 result");
      await choose("vote");
      assert.equal(await at("follow").isVisible(), false);
      for (const results of [2, 3]) {
        await press("send", "ok");
        await card.getByText(`following, ${results} results`).waitFor();
      }
      assert.deepEqual(await pieces(card), ["0", "1", "2"]);
      await choose("count");
      await picture("follow");
      await card.getByRole("button", { name: "Stop" }).click();
      await card.getByText(/^stopped/).waitFor();
      await hasFollowers("0");
      const refused = await press("follow", "following");
      await node.run("Polls.set(nil)");
      await refused.locator(".error").getByText("not_found").waitFor();
      await hasFollowers("0");
      assert.equal(await refused.getAttribute("data-state"), "failed");
    });
  });

describe("the console's form and views", needsBrowser, () => {
  before(() => open());

  it("sends nothing that it cannot read, also by Ctrl+Enter, and sends it once it is corrected", async () => {
    await choose("echo", { ids: "" });
    await at("arg-number").pressSequentially("1,5");
    await page.keyboard.press("Control+Enter");
    assert.match(await complaint("number"), /not a number/);
    await choose("echo", { number: "1.5", ids: "[1" });
    await at("send").click();
    assert.match(await complaint("ids"), /JSON/);
    assert.equal(await cards().count(), 0);
    await at("arg-ids").fill("[1]");
    assert.match((await pieces(await press("send", "ok")))[0], /\{1\.5, \[1\]\}/);
  });

  it("does not send the hidden form by Ctrl+Enter", async () => {
    await choose("whoami");
    const count = await cards().count();
    await at("tab-live").click();
    await page.keyboard.press("Control+Enter");
    await at("tab-calls").click();
    assert.equal(await cards().count(), count);
  });

  it("keeps a long stream's newest piece on the screen, and ends an empty stream", async () => {
    await choose("ballots", { count: "80" });
    const card = await press("send", "80 pieces");
    const { y, height } = await card.locator(".pieces > pre").last().boundingBox();
    assert.ok(y > 0 && y + height < 800, `it is at ${y}`);
    await choose("ballots", { count: "0" });
    assert.deepEqual(await pieces(await press("send", "ok")), []);
  });

  it("breaks no name inside a word on a phone", async () => {
    const linesOfName = (element, name) => {
      const range = new globalThis.Range();
      const start = element.textContent.indexOf(name);
      range.setStart(element.firstChild, start);
      range.setEnd(element.firstChild, start + name.length);
      return range.getClientRects().length;
    };
    await page.setViewportSize({ width: 390, height: 844 });
    await choose(SLOW);
    const card = await press("send", "accepted");
    assert.equal(await card.locator("b").evaluate(linesOfName, SLOW), 1);
    await picture("phone-card");
    await at("tab-live").click();
    assert.equal(await at("table-functions").getByText("polls · ballots").evaluate(linesOfName, "ballots"), 1);
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
    await at("table-functions").scrollIntoViewIfNeeded();
    await picture("phone-live");
  });

  it("says which time its rates cover", async () => {
    await open();
    await at("tab-live").click();
    const note = at("table-functions").getByText(/Rates are of the last \d+ s/);
    const seconds = Number(/last (\d+) s/.exec(await note.innerText())[1]);
    assert.ok(seconds <= (await page.evaluate("performance.now()")) / 1000, `${seconds} s`);
  });

  it("shows no node as up while the gateway does not answer, and says when it is back", async () => {
    await open();
    await at("tab-live").click();
    await at("table-nodes").getByText("up", { exact: true }).waitFor();
    line.isDown = true;
    line.cut();
    await at("findings").getByText(/does not answer.*The figures are from/).waitFor();
    assert.equal(await at("table-nodes").isVisible(), false);
    await picture("silent");
    await at("tab-calls").click();
    await at("status").getByText("does not answer").waitFor();
    line.isDown = false;
    await at("status").getByText("not connected").waitFor();
    await at("tab-live").click();
    await at("table-nodes").waitFor();
  });

  it("does not call a gateway healthy that drains", async () => {
    const conn = await (await Conn.open(gateway)).join();
    await conn.call(SLOW, {}, { service: "polls" });
    void gateway.stop();
    await at("findings").getByText("The gateway is not ready: draining").waitFor();
    assert.equal(await at("findings").getByText("healthy").count(), 0);
    await node.kill();
  });
});
