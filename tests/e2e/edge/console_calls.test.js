// The console sends what its form says, and shows what the gateway answers (O-165). It runs in headless Chromium,
// behind the admin password and with two sockets, on its own client and on the real phoenix.js.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { ROOT, Run, atLast, ctl, eventually, freePort, httpGet } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { awaitTypes } = require("../support/descriptions");
const { SECRET, jwt, startLine } = require("../support/till");

const PASSWORD = "open sesame";
const SLOW = "await_the_end_of_the_election";
const errors = [];
let run, node, admin, gateway, line, browser, page;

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

async function startGateway({ path = "/socket", password = PASSWORD, more = "" } = {}) {
  fs.writeFileSync(`${run.dir}/admin_token`, password, { mode: 0o600 });
  gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
admin: {port: ${admin}, token_file: ${run.dir}/admin_token}
drain: {timeout_ms: 600000}
sockets:
  - path: ${path}
    auth: [{type: param, param: user_id, roles_path: roles}, {type: none}]
    channels: [{topic: "api:*", event: api, broadcasts: true, functions: ["*/*"]}]
  - path: /tokens
    auth: [{type: jwt, algorithm: HS256, secret: "${SECRET}", audience: web}]
    channels: [{topic: "api:*", functions: ["*/*"]}]
services: [{service: polls, nodes: [polls@127.0.0.1], module: Polls, function: get_config}]
${more}`);
  await awaitTypes(gateway); // The page draws its forms anew when the descriptions arrive.
}

async function stopGateway() {
  await node.run("Polls.end_the_election()"); // Its calls would hold the drain.
  await gateway.stop();
}

async function restart(changes) {
  await stopGateway();
  await startGateway(changes);
}

async function followVotes() {
  await node.run("Polls.set(0)");
  await choose("count");
  return press("follow", "following");
}

async function showsVotes(card, votes) {
  await eventually(async () => (await pieces(card)).at(-1) === `${votes}`, `the card shows ${votes}`);
  await card.getByText("not current").waitFor({ state: "hidden" });
}

async function stopFollowing(card) {
  await card.getByRole("button", { name: "Stop" }).click();
  await hasFollowers("0");
}

// Counts the page's layouts from now on.
async function countLayouts() {
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable");
  const read = async () => (await session.send("Performance.getMetrics")).metrics.find((m) => m.name === "LayoutCount");
  const [first, begun] = [await read(), performance.now()];
  // The page draws ten times a second at most, so a slow machine may have more layouts, but none for each message.
  return async () => (await read()).value - first.value - (performance.now() - begun) / 25;
}

before(async () => {
  if (needsBrowser.skip) return;
  run = await Run.start();
  const compile = ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/polls.ex`];
  await promisify(execFile)("elixirc", compile);
  node = await run.beam("polls");
  await node.run(`Code.prepend_path("${run.dir}"); Polls.start()`);
  admin = await freePort();
  await startGateway();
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

    it("follows a result again after the gateway's restart, and says meanwhile that it is not current", async () => {
      await node.run("Polls.set(1)");
      await choose("count");
      const card = await press("follow", "following");
      await stopGateway();
      await card.getByText(/^waiting to follow again/).waitFor();
      assert.equal(await card.getByText("not current").isVisible(), true);
      await picture("waiting");
      await node.run("Polls.set(2)");
      await startGateway();
      await card.getByText("following, 2 results").waitFor();
      assert.deepEqual([await pieces(card), await card.getByText("not current").isVisible()], [["1", "2"], false]);
      await hasFollowers("1");

      await at("param-user_id").fill("another");
      await press("send", "ok");
      await card.getByText("not current").waitFor();
      assert.equal(await card.getAttribute("data-state"), "ended");
      await hasFollowers("0");
    });

    it("follows a result through a call during a reconnect", async () => {
      const card = await followVotes();
      // The page's own attempts fail, so only the call can connect it.
      await page.evaluate("socket.connect = () => {}; null");
      line.cut();
      await card.getByText("not current").waitFor();
      await choose("vote");
      await press("send", "ok");
      await showsVotes(card, 1);
      await stopFollowing(card);
    });

    it("follows a result through a quick restart and ctl upgrade, with one join on each connection", async (t) => {
      const card = await followVotes();
      const joins = [];
      const countJoins = (socket) => {
        const index = joins.push(0) - 1;
        socket.on("framesent", ({ payload }) => (joins[index] += payload.includes('"phx_join"')));
      };
      page.on("websocket", countJoins);
      t.after(() => page.off("websocket", countJoins) && restart());
      const upgrade = async () => assert.equal((await ctl(gateway, "upgrade")).code, 0);
      let votes = 0;
      for (const change of [() => restart({ more: "workers: 1" }), upgrade, upgrade]) {
        await change();
        // The first count may come from the call that follows a join, but the second needs a notice.
        for (let i = 0; i < 2; i++) {
          await node.run(`Polls.set(${++votes})`);
          await showsVotes(card, votes);
        }
      }
      assert.equal(Math.max(...joins), 1);
      await stopFollowing(card);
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

  it("lays the page out for many pieces at once, and stops a fast stream", async () => {
    await at("clear").click();
    await page.getByText("All frames").click();
    await choose("ballots", { count: "2000" });
    const layouts = await countLayouts();
    const card = await press("send", "2000 pieces");
    assert.ok((await layouts()) < 30, `${await layouts()} layouts beyond those of the time`);
    const shown = await pieces(card);
    assert.deepEqual([shown.length, shown[0], shown.at(-1)], [500, "1501", "2000"]);
    await card.getByText("Only the last 500 of 2000 are shown").waitFor();

    await choose("flood", { count: "5000" });
    const endless = await press("send", "\\d+ pieces");
    await picture("fast");
    await endless.getByRole("button", { name: "Stop" }).click();
    await endless.getByText(/^stopped/).waitFor();
    assert.ok((await at("cards").locator("*").count()) < 3000);
  });

  // A search for the string's end that began again at each quote in it would hold the page for many seconds.
  it("shows a long text with quotes, which it cuts, as one string", async () => {
    await choose("export");
    const card = await press("send", "ok");
    const strings = await card.locator(".s").allTextContents();
    assert.deepEqual([strings.length, strings[0]?.startsWith('"\\"Ada')], [1, true]);
    assert.match(await card.textContent(), /… \d+ more characters/);
    await at("clear").click();
  });

  it("keeps a flood of broadcasts in one card for each event, and the followed result beside them", async () => {
    await node.run("Polls.set(0)");
    await choose("count");
    const [count, followed] = [await cards().count(), await press("follow", "following")];
    const layouts = await countLayouts();
    const broadcast = `:rpc.call(:"beamgate@127.0.0.1", Beamgate, :broadcast, ["api:lobby", event, %{"n" => n}])`;
    assert.equal(await node.run(`Enum.uniq(for n <- 1..1000, event <- ["up", "down"], do: ${broadcast})`), "[:ok]");
    await eventually(async () => (await at("cards").getByText(/^1000 events/).count()) === 2, "all have arrived");
    assert.ok((await layouts()) < 30, `${await layouts()} layouts beyond those of the time`);
    assert.equal(await cards().count(), count + 3);
    await picture("broadcasts");
    await followed.getByRole("button", { name: "Stop" }).click();
    await at("clear").click();
  });

  it("keeps a long integer exact in the form, and in copied code that calls the port of clients", async () => {
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await choose("find", { id: "9223372036854775808" });
    await at("send").click();
    assert.equal(await complaint("id"), "expected integer from 1 up to 9223372036854775807");
    await at("arg-id").fill("1234567890123456789");
    await at("copy-js").dblclick();
    const copied = () => page.evaluate("navigator.clipboard.readText()");
    await eventually(async () => /find/.test(await copied()), "the code is copied");
    const code = await copied();
    assert.ok(code.includes(`"ws://127.0.0.1:${gateway.port}/socket"`), code);

    const client = await browser.newPage();
    await client.goto(`http://127.0.0.1:${gateway.port}/health`);
    await client.addScriptTag({ path: SCRIPTS["phoenix.js"] });
    const logged = client.waitForEvent("console", { predicate: (m) => m.type() === "log", timeout: atLast(15000) });
    await client.evaluate(code.replace(/^import .*/, "const { Socket } = Phoenix;") + "null");
    assert.equal((await (await logged).args()[0].jsonValue()).result, "ballot 1234567890123456789");
    await client.close();
    await at("copy-js").getByText("JavaScript").waitFor();
  });

  it("sends only what has been entered, and takes a bare word where the type has one", async () => {
    await choose("hold", { seats: "all", day: "2027-01-31" });
    assert.match(await page.locator("#args").innerText(), /\bday date\b/);
    await picture("form");
    const missing = await press("send", "failed");
    assert.match(await missing.locator("details").first().textContent(), /\{ "seats": "all", "day": "2027-01-31" \}/);
    await at("arg-title").fill('""');
    await at("arg-secret").selectOption("false");
    assert.deepEqual(await pieces(await press("send", "ok")), ['"{\\"\\", false, :all, ~D[2027-01-31]}"']);
    for (const [name, args] of Object.entries({ number: { number: "1e400" }, ids: { number: "1", ids: "[1e400]" } })) {
      await choose("echo", args);
      await at("send").click();
      assert.match(await complaint(name), /too large/);
    }
  });

  it("sends null where the type has it, and the word in quotes as a text", async () => {
    const sent = async () => (await press("send", "ok")).locator("details").first().textContent();
    await choose("amend", { title: "null", seats: "null" });
    await at("arg-secret").selectOption("null");
    assert.match(await sent(), /\{ "title": null, "seats": null, "secret": null \}/);
    await at("arg-title").fill('"null"');
    assert.match(await sent(), /"title": "null"/);
  });

  it("shows a none call without its argument as failed, and copies a command with its roles", async () => {
    await choose("remind");
    const card = await press("send", "(failed|accepted, but it cannot run without voter)");
    assert.equal(await card.getAttribute("data-state"), "failed");
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await at("param-roles").fill("clerk,admin");
    await choose("recount");
    await at("copy-ctl").click();
    const command = "beamgate ctl call polls recount '{}' --user=console --roles='clerk,admin'";
    await eventually(async () => (await page.evaluate("navigator.clipboard.readText()")) === command, "the command");
    await at("param-roles").fill("");
  });

  it("opens with the password in its address, and with an unknown view", async () => {
    const other = await browser.newPage();
    other.on("pageerror", (error) => errors.push(error.message));
    await other.goto(`http://me:${encodeURIComponent(PASSWORD)}@127.0.0.1:${admin}/#view=gone`);
    await other.getByTestId("table-nodes").waitFor({ timeout: atLast(15000) });
    await other.close();
  });

  it("keeps the socket and its token when the page is loaded again", async () => {
    await at("socket").selectOption("/tokens");
    await at("param-token").fill(jwt("ann"));
    await choose("whoami");
    await page.reload();
    assert.deepEqual(await pieces(await press("send", "ok")), ['"ann"']);
    await at("socket").selectOption("/socket");
  });

  it("shows a result inside a small phone's screen", async () => {
    await page.setViewportSize({ width: 390, height: 720 });
    await choose("echo", { number: "1", ids: "[1, 2, 3]" });
    const { y, height } = await (await press("send", "ok")).locator(".pieces").boundingBox();
    await picture("phone-result");
    assert.ok(y > 0 && y + height <= 720, `it is at ${y}`);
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
    await at("findings").locator("span").last().selectText();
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

  it("lists a call without a user by its service, and says that a table waits while it has the focus", async () => {
    const refuse = async (request_id) => {
      const conn = await (await Conn.open(gateway, "vsn=2.0.0")).join();
      await conn.call("whoami", {}, { service: "polls", request_id });
      await conn.close();
    };
    await at("tab-live").click();
    await refuse("guest");
    await page.keyboard.press("Tab");
    await at("table-recent").getByRole("row", { name: /polls · whoami.*guest/ }).getByRole("link").focus();
    await refuse("later");
    const note = () => at("table-recent").evaluate((table) => globalThis.getComputedStyle(table, "::after").content);
    await eventually(async () => /Not current/.test(await note()), "the table is marked");
    await picture("paused");
    await at("tab-live").focus();
    await at("table-recent").getByText("later").waitFor();
    assert.equal(await note(), "none");
  });

  it("does not say joined while the gateway is frozen, and says it again afterwards", async () => {
    await at("tab-calls").click();
    await node.run("Polls.set(0)");
    await choose("count");
    const card = await press("follow", "following");
    gateway.process.kill("SIGSTOP");
    try {
      await at("status").getByText("does not answer").waitFor();
      assert.equal(await card.getByText("not current").isVisible(), true);
      await picture("frozen");
    } finally {
      gateway.process.kill("SIGCONT");
    }
    await at("status").getByText("joined").waitFor();
    await card.getByText("not current").waitFor({ state: "hidden" });
    await card.getByRole("button", { name: "Stop" }).click();
  });

  it("says where the token belongs, and makes a browser ask for it only when the page is opened", async () => {
    const refusal = (headers) => httpGet(admin, "/", { headers: { authorization: "Basic bWU6bm8=", ...headers } });
    const { status, headers, body } = await refusal({});
    assert.deepEqual([status, headers["www-authenticate"]], [401, 'Basic realm="beamgate"']);
    assert.match(body, /admin\.token_file[^]*as the password[^]*Authorization: Bearer/);
    assert.match((await refusal({ "x-requested-with": "console" })).headers["www-authenticate"], /^Bearer /);
  });

  it("takes the sockets of a restarted gateway, and says that its token has changed", async () => {
    await at("tab-calls").click();
    await choose("count");
    const card = await press("follow", "following");
    await restart({ path: "/moved" });
    await card.getByText("ended: the gateway has no socket /socket any more").waitFor();
    await choose("whoami");
    assert.deepEqual(await pieces(await press("send", "ok")), ['"console"']);

    await restart({ password: "another" });
    await at("status").getByText("The admin token has changed").waitFor();
    await at("tab-live").click();
    await at("findings").getByText("The admin token has changed").waitFor();
    await picture("token");
    await restart();
    await page.reload();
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
