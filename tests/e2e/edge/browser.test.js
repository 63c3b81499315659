// The console page in headless Chromium: a person joins a topic, finds a function, fills in its arguments and reads the
// result; on the port for operators there are also live figures and functions that were refused. The page has the
// client that users get by default.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, atLast, config, eventually, freePort } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");


const KEY = "k".repeat(32);
const TOKENS = `  - path: /tokens
    auth: [{type: jwt, algorithm: HS256, secret: "${KEY}"}]
    channels: [{topic: "api:*", event: api}]
`;

let run, svc, gateway, admin, context, page;
const errors = [];

before(async () => {
  if (needsBrowser.skip) return;
  run = await Run.start();
  admin = await freePort();
  svc = await run.beam("svc");
  const club = '    channels:\n      - {topic: "club:*", event: api}\n';
  const text = config().replace("event: api", "event: api\n        broadcasts: true").replace("    channels:\n", club).replace("\nservices:", `${TOKENS}$&`);
  const presence = 'presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["club:*"], fetch: false}]';
  gateway = await run.gateway(`${text}admin: {port: ${admin}}\n${presence}\n`);
  context = await (await launchBrowser()).newContext();
  context.setDefaultTimeout(atLast(15000));
  page = await context.newPage();
  page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
  page.on("pageerror", (e) => errors.push(e.message));
});
after(async () => {
  await context?.browser().close();
  await run?.stop();
});

const at = (id) => page.getByTestId(id);
const picture = (name) => process.env.CONSOLE_PICTURES && page.screenshot({ path: path.join(process.env.CONSOLE_PICTURES, `${name}.png`) });
const first = () => at("cards").locator("article").first();
const state = () => first().getAttribute("data-state");

// Finds the function as a person does, and gives the text of its form.
async function choose(name) {
  await at("search").fill(name);
  await at("list").getByRole("button", { name: new RegExp(`^${name}\\b`) }).first().click();
  await eventually(async () => (await at("function").innerText()).includes(name), name);
}

// Sends, and gives the card with the answer.
async function send(wanted) {
  const before = await at("cards").locator("article").count();
  await at("send").click();
  await eventually(async () => (await at("cards").locator("article").count()) > before && (await state()) === wanted, `a card that is ${wanted}`);
  return first().innerText();
}

// Presses a button that copies, and gives the text. The button says "Copied" for a moment only, which polling may miss.
async function copied(button) {
  await at(button).evaluate((element) => {
    globalThis.saidCopied = false;
    const observer = new globalThis.MutationObserver(() => {
      globalThis.saidCopied = element.textContent === "Copied";
      observer.disconnect();
    });
    observer.observe(element, { childList: true });
  });
  await at(button).click();
  await eventually(() => page.evaluate(() => globalThis.saidCopied), "copied");
  return page.evaluate(() => navigator.clipboard.readText());
}

describe("the console page", needsBrowser, () => {
  it("loads with its client from the gateway", async () => {
    const response = await page.goto(`http://127.0.0.1:${gateway.port}/`);
    assert.equal(response.status(), 200);
    assert.match(response.headers()["content-type"], /text\/html/);
    assert.equal(await page.evaluate(() => typeof window.Phoenix.Socket), "function");
  });

  it("phoenix.js knows there who is present (T-001, T-002)", async (t) => {
    const other = await context.newPage();
    t.after(() => other.close());
    await other.goto(`http://127.0.0.1:${gateway.port}/health`);
    await other.addScriptTag({ path: `${ROOT}/node_modules/phoenix/priv/static/phoenix.min.js` });
    await other.evaluate(async () => {
      const enter = (user_id) => {
        const socket = new window.Phoenix.Socket("/socket", { params: { user_id } });
        const channel = socket.channel("club:1");
        const presence = new window.Phoenix.Presence(channel);
        socket.connect();
        channel.join();
        return { socket, presence };
      };
      const ann = enter("ann");
      const names = () => ann.presence.list((name) => name).sort().join();
      const sees = (want) => new Promise((resolve) => ann.presence.onSync(() => names() === want && resolve()));
      await sees("ann");
      const bob = enter("bob");
      await sees("ann,bob");
      bob.socket.disconnect();
      await sees("ann");
      ann.socket.disconnect();
    });
  });

  it("joins a topic", async () => {
    await at("topic").fill("api:lobby");
    await at("join").click();
    await eventually(async () => /joined/i.test(await at("status").innerText()), "joined");
  });

  it("offers the functions that the gateway knows, with a field for each argument and its rules", async () => {
    await choose("add");
    assert.match(await page.locator("#args").innerText(), /a num.*\n.*b num/s);
    await at("search").fill("nothing has this name");
    assert.equal(await at("list").innerText(), "No function matches.");
    await at("search").fill("user_service · add");
    await at("list").getByRole("button", { name: "add", exact: true }).waitFor();
  });

  it("sends a request and shows its result, arguments and frames", async () => {
    await at("arg-a").fill("19");
    await at("arg-b").fill("23");
    assert.match(await send("ok"), /user_service · add[^]*ms[^]*42/);
    await first().getByText("Frames").click();
    assert.match(await first().innerText(), /→ .*"request_type":"add"[^]*← .*"result":42/);
    await picture("call");
  });

  it("shows what a person typed as text, not as markup", async () => {
    await choose("echo");
    await at("arg-msg").fill('<img src=x onerror="window.pwned=1">');
    assert.match(await send("ok"), /onerror/);
    assert.equal(await page.evaluate(() => window.pwned), undefined);
  });

  it("shows an error answer, and a stream as it comes", async () => {
    await choose("fail_error");
    assert.match(await send("failed"), /not_found/);
    await choose("stream");
    await at("arg-n").fill("3");
    assert.match(await send("ok"), /pieces[^]*"total": 3/);
    await picture("results");
  });

  it("shows what others send to the topic", async () => {
    await svc.run(`:rpc.call(:"beamgate@127.0.0.1", Beamgate, :broadcast, ["api:lobby", "news", %{"text" => "hello all"}])`);
    await eventually(async () => /news[^]*event[^]*"hello all"/.test(await first().innerText()), "a card");
  });

  it("needs no mouse", async () => {
    await page.evaluate(() => document.activeElement.blur());
    for (const key of ["/", "Control+a"]) await page.keyboard.press(key);
    await page.keyboard.type("user_service echo");
    for (const key of ["Enter", "Tab"]) await page.keyboard.press(key);
    await page.keyboard.type("by hand");
    const before = await at("cards").locator("article").count();
    await page.keyboard.press("Control+Enter");
    await eventually(async () => (await at("cards").locator("article").count()) > before && (await state()) === "ok", "a card");
    assert.match(await first().innerText(), /"by hand"/);
  });

  it("gives the call as JavaScript and as a command", async () => {
    await context.grantPermissions(["clipboard-read", "clipboard-write"]);
    await choose("echo");
    await at("arg-msg").fill("it's");
    assert.equal(await copied("copy-ctl"), `beamgate ctl call user_service echo '{"msg":"it'\\''s"}' --user=console`);
    assert.match(await copied("copy-js"), /new Socket\("ws:\/\/127.0.0.1:\d+\/socket", .*user_id.*console[^]*"msg":"it's"/);
  });

  it("remembers topic, function and arguments when the page is loaded again", async () => {
    await page.reload();
    await eventually(async () => /echo/.test(await at("function").innerText()), "the function");
    assert.equal(await at("topic").inputValue(), "api:lobby");
    assert.equal(await at("arg-msg").inputValue(), "it's");
    assert.equal(await at("tab-live").isVisible(), false, "the port for clients has no figures");
  });
});

// A JSON Web Token of this user, good for a minute.
function tokenOf(sub) {
  const enc = (v) => Buffer.from(JSON.stringify(v)).toString("base64url");
  const text = `${enc({ alg: "HS256" })}.${enc({ sub, exp: Math.floor(Date.now() / 1000) + 600 })}`;
  return `${text}.${crypto.createHmac("sha256", KEY).update(text).digest("base64url")}`;
}

describe("a socket that wants a token", needsBrowser, () => {
  it("has a field for it, which does not show what is typed", async () => {
    await at("socket").selectOption("/tokens");
    assert.equal(await at("param-token").getAttribute("type"), "password");
    assert.equal(await at("param-user_id").count(), 0, "the token says who it is");
  });

  it("refuses a wrong one, and takes a good one", async () => {
    await at("param-token").fill("wrong");
    await at("join").click();
    await eventually(async () => /refused/.test(await at("status").innerText()), "refused");
    await at("param-token").fill(tokenOf("ann"));
    await at("join").click();
    await eventually(async () => /joined/i.test(await at("status").innerText()), "joined");
    assert.deepEqual(errors.splice(0).filter((text) => !/403/.test(text)), [], "the browser tells of the refusal only");
    await choose("whoami");
    assert.match(await send("ok"), /"user_id": "ann"/);
  });

  it("keeps it out of the address and of what is copied for others", async () => {
    const token = await at("param-token").inputValue();
    const text = await copied("copy-js");
    assert.match(text, /"token":"TOKEN"/);
    assert.ok(!text.includes(token) && !page.url().includes(token));
  });
});

describe("on the port for operators", needsBrowser, () => {
  it("it also says which functions were refused, and why", async () => {
    await page.goto(`http://127.0.0.1:${admin}/#topic=api%3Alobby`);
    await at("list").getByText("Refused by the gateway").click();
    assert.match(await at("list").innerText(), /user_service local_svc\n.*not loaded/);
    await at("join").click();
    await eventually(async () => /joined/i.test(await at("status").innerText()), "joined");
  });

  it("it has live figures", async () => {
    await choose("add");
    await at("tab-live").click();
    await eventually(async () => /svc@127.0.0.1/.test(await at("live").innerText()), "nodes");
    // The socket of the page before may be counted in the first look.
    await eventually(async () => /Clients\n+1\n[^]*Memory/.test(await at("live").innerText()), "one client");
    await at("tab-calls").click();
    await at("tab-live").click();
    await eventually(async () => {
      await page.evaluate(() => document.getElementById("send").click());
      return /user_service · add/.test(await at("live").innerText());
    }, "functions");
    await picture("live");
  });

  it("it fits a telephone", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    await at("tab-calls").click();
    await picture("narrow");
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= 390), "nothing stands out at the side");
  });

  it("had no error on its console", () => {
    assert.deepEqual(errors, []);
  });
});
