// Follows docs/phoenix-api.md and docs/phones.md with Phoenix's generators, PostgreSQL and Chromium. Each step needs
// the earlier ones. The application stays, so CASE="step 6" repeats one.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const yaml = require("js-yaml");
const { ROOT, Run, eventually, freePort, httpGet } = require("../harness");
const { allPassed } = require("../support/mix_project");
const { launchBrowser } = require("../support/browser");
const { withoutRuntime } = require("../support/generator_steps");
const { DATABASE, GUIDE_AUTH, GuideApp, STEP_MS, command, skipReason } = require("../support/guide_app");
const { block, blocks, fill, read, write } = require("../support/manual");
const { Tab } = require("../support/sessions");
const { addTickets, callAsScript, checkTickets, sendAndSave } = require("../support/ticket_steps");

const PAGE = "phoenix-api.md";
const PASSWORD = "a rather long password";
const WAIT_MS = 120000;
const IS_LIVE = GUIDE_AUTH === "--live";
let run, app, port, browser;

const titles = (page) => page.locator("#post li").allTextContents();
const shows = (page, title) => eventually(async () => `${await titles(page)}` === title, title, WAIT_MS);
const isLoggedOut = (page) => page.locator("#post").waitFor({ state: "detached" });

async function newBrowser(t) {
  browser ??= await launchBrowser();
  const context = await browser.newContext({ baseURL: `http://localhost:${port}` });
  context.setDefaultTimeout(WAIT_MS);
  t.after(() => context.close());
  return context;
}

async function openTab(context, { polls = false } = {}) {
  const page = await context.newPage();
  if (polls) await page.addInitScript("delete window.WebSocket");
  await page.goto("/");
  return page;
}

// Fills in and sends the form of phx.gen.auth that has these inputs.
async function submit(page, target, inputs) {
  await page.goto(target);
  if (IS_LIVE) await page.locator(".phx-connected").waitFor();
  const input = (name) => `[name="user[${name}]"]`;
  const form = page.locator(`form:has(${input(Object.keys(inputs).at(-1) ?? "token")})`);
  for (const [name, value] of Object.entries(inputs)) await form.locator(input(name)).fill(value);
  await form.locator("button").last().click();
  await page.locator("#flash-info").waitFor({ state: "attached" });
}

async function mailedLinks(email) {
  const mails = JSON.parse((await httpGet(port, "/dev/mailbox/json", { ms: WAIT_MS })).body).data;
  return mails.filter((mail) => `${mail.to}`.includes(email)).map((mail) => /http\S+/.exec(mail.text_body)[0]);
}

async function register(t, email) {
  const page = await (await newBrowser(t)).newPage();
  await submit(page, "/users/register", { email });
  await submit(page, (await mailedLinks(email))[0], {});
  await setPassword(page);
  await page.goto("/");
  return page;
}

async function logIn(t, email) {
  const page = await (await newBrowser(t)).newPage();
  await submit(page, "/users/log-in", { email, password: PASSWORD });
  await page.goto("/");
  return page;
}

const setPassword = (page) => submit(page, "/users/settings", { password: PASSWORD, password_confirmation: PASSWORD });

async function save(page, title) {
  await page.fill("[name=title]", title);
  await page.click("#post button");
}

// Returns what a script needs to connect as this page does.
async function credentials(page) {
  const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join("; ");
  const csrf = await page.getAttribute("meta[name=csrf-token]", "content");
  return { socket: "/api_socket", host: `localhost:${port}`, origin: `http://localhost:${port}`, cookie, csrf };
}

async function listAs(client) {
  const tab = await Tab.open({ port }, "websocket", client);
  await tab.join();
  const request = { service: "posts", request_type: "list", request_id: "9" };
  tab.conn.send(["1", "9", "api:lobby", "phoenix_gen_api", request]);
  const answer = await tab.next(({ payload }) => payload.request_id === "9");
  tab.conn.terminate();
  return answer.code ?? answer.result.map(({ id, title }) => ({ id, title }));
}

// Ada has one post and Bob another. She edits hers, which her other tabs follow, until she logs out.
async function editAndLogOut(ada, bob, title) {
  const tabs = [await openTab(ada.context()), await openTab(ada.context(), { polls: true })];
  const uncaught = [];
  for (const tab of tabs) await tab.on("pageerror", (error) => uncaught.push(error)).locator("#post li").waitFor();
  await ada.click("#post li");
  await save(ada, title);
  for (const tab of [ada, ...tabs]) await shows(tab, title);

  const client = await credentials(ada);
  assert.deepEqual(await listAs(client), [{ id: 1, title }]);
  assert.equal(await listAs({ ...client, csrf: null }), "unauthenticated");
  await assert.rejects(listAs({ ...client, origin: "https://other.test" }), /403/);

  await ada.click("text=Log out");
  for (const tab of tabs) await isLoggedOut(tab);
  assert.deepEqual(uncaught, []);
  assert.equal(await listAs(client), "unauthenticated");
  await shows(bob, "Bob's");
  assert.deepEqual(await listAs(await credentials(bob)), [{ id: 2, title: "Bob's" }]);
}

async function startDev(t) {
  port = await freePort();
  const adminPort = await freePort();
  const dev = app.start(`${command("phx.server")} --admin-port ${adminPort}`, { PORT: port });
  t.after(() => dev.kill("SIGTERM", WAIT_MS));
  await dev.waitLine(/ready for pages/, STEP_MS);
  await dev.waitLine(/msg="ready"/, WAIT_MS);
  return { adminPort, dev };
}

async function curl(name, values = {}) {
  const line = fill(command(name, "phones.md"), { 4000: port, ...values });
  const [, body, status] = /^(.*) (\d+)$/s.exec(await app.succeeds(`${line} -s -w ' %{http_code}'`));
  return [Number(status), body && JSON.parse(body)];
}

const followAsPhone = (token) =>
  fetch(`http://127.0.0.1:${port}/rpc/posts/list:changes`, {
    method: "POST",
    headers: { "content-type": "application/json", accept: "text/event-stream", authorization: `Bearer ${token}` },
    body: "{}",
    signal: AbortSignal.timeout(WAIT_MS),
  });

function addPhones() {
  const withoutLive = /by `(Enum.each.*)`/.exec(read("phones.md"))[1];
  const changes = IS_LIVE ? {} : { "ShopWeb.UserAuth.disconnect_sessions(expired)": withoutLive };
  write(app.dir, "lib/shop_web/login.ex", fill(block("phones.md", "elixir"), changes));
  const file = yaml.load(fs.readFileSync(`${app.dir}/rel/beamgate.yml`, "utf8"));
  const more = yaml.load(block("phones.md", "yaml"));
  more.sockets.unshift(file.sockets[0]);
  write(app.dir, "rel/beamgate.yml", yaml.dump({ ...file, ...more }));
}

describe(`the guide to a typed API, with ${GUIDE_AUTH}`, { skip: skipReason() }, () => {
  before(async () => {
    run = await Run.start();
    app = new GuideApp(run);
  });
  after(async () => {
    await browser?.close();
    await run?.stop();
  });

  it("step 1 generates the application", async () => {
    await app.generate();
    await app.succeeds("mix format");
  });

  it("step 2 adds beamgate by one command, whose code is formatted and has no warning", async () => {
    app.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n      $&`);
    assert.doesNotMatch(await app.succeeds(command("gen.api")), /^Add to|^Fill in/m);
    const checks = "mix do compile --warnings-as-errors + format --check-formatted + beamgate.install";
    assert.doesNotMatch(await app.succeeds(checks), /^note:|creating|injecting|^Add to/m);
    withoutRuntime(app.dir);
    assert.deepEqual(blocks(PAGE, "elixir"), []);
  });

  it("step 4 writes a page of at most 25 lines", () => {
    app.edit("lib/shop_web/controllers/page_html/home.html.heex", /^[^]*?(?=<Layouts)/, block(PAGE, "heex"));
    app.edit("assets/js/app.js", /$/, `${/`(import ".*?")`/.exec(read(PAGE))[1]}\n`);
    write(app.dir, "assets/js/posts.ts", block(PAGE, "ts"));
    assert.ok(block(PAGE, "ts").match(/\n/g).length <= 25);
  });

  it("step 5 writes the types, keeps two users apart, and a logout or new password ends the other tabs", async (t) => {
    const { adminPort } = await startDev(t);
    await eventually(() => fs.existsSync(`${app.dir}/assets/js/beamgate.ts`), "the types", WAIT_MS);
    await app.bundle();
    const [ada, bob] = [await register(t, "ada@example.com"), await register(t, "bob@example.com")];
    await save(ada, "");
    await ada.getByText("can't be blank").waitFor();
    await save(ada, "<b>Ada's</b>");
    await shows(ada, "<b>Ada's</b>");
    await save(bob, "Bob's");
    await editAndLogOut(ada, bob, "Edited");

    await setPassword(await logIn(t, "bob@example.com"));
    await isLoggedOut(bob);

    // F-5603: a second login, as for sudo mode, gives the cookie a new token.
    const again = await logIn(t, "bob@example.com");
    const earlier = await openTab(again.context());
    await shows(earlier, "Bob's");
    await submit(again, "/users/log-in", { password: PASSWORD });
    await again.goto("/");
    await again.click("text=Log out");
    await isLoggedOut(earlier);

    await ada.goto(`http://127.0.0.1:${adminPort}/`);
    await ada.click("#tab-calls");
    await ada.getByTestId("param-user_id").fill("ada@example.com");
    await ada.click("#join");
    await ada.locator("#list").getByText("list", { exact: true }).click();
    await ada.click("#send");
    await ada.getByText("Edited").first().waitFor();
  });

  it("a phone logs in, and calls until a logout or a new password", async (t) => {
    addPhones();
    await startDev(t);
    const unknown = () => curl("send_link", { ada: "nobody" });
    assert.deepEqual(await curl("send_link"), await unknown());
    await eventually(async () => (await mailedLinks("ada@")).length === 1, "the mail", WAIT_MS);
    const LINK = (await mailedLinks("ada@"))[0].split("/").at(-1);
    const [, { token: TOKEN }] = await curl("log_in", { LINK });
    for (const bad of [LINK, "?"]) assert.equal((await curl("log_in", { LINK: bad }))[0], 404);
    const [, posts] = await curl("posts/list", { TOKEN });
    assert.deepEqual(posts.map(({ id }) => id), [1]);
    const stream = await followAsPhone(TOKEN);
    assert.equal((await curl("log_out", { TOKEN }))[0], 200);
    assert.match(await stream.text(), /user was disconnected/);
    assert.equal((await curl("posts/list", { TOKEN }))[0], 401);

    await curl("send_link", { ada: "bob" });
    await eventually(async () => (await mailedLinks("bob@")).length === 1, "Bob's mail", WAIT_MS);
    const [, lost] = await curl("log_in", { LINK: (await mailedLinks("bob@"))[0].split("/").at(-1) });
    const lostStream = await followAsPhone(lost.token);
    const socket = await Tab.open({ port }, "websocket", {
      socket: "/phone",
      host: `localhost:${port}`,
      origin: `http://localhost:${port}`,
      params: `&token=${encodeURIComponent(lost.token)}`,
    });
    await setPassword(await logIn(t, "bob@example.com"));
    assert.match(await lostStream.text(), /user was disconnected/);
    await socket.closed();

    const burst = await Promise.all(Array.from({ length: 6 }, unknown));
    assert.ok(burst.some(([status]) => status === 429));
  });

  it("a browser and an API token send and save files, which the log and LiveDashboard show", async (t) => {
    addTickets(app);
    const { dev } = await startDev(t);
    const types = () => fs.readFileSync(`${app.dir}/assets/js/beamgate.ts`, "utf8");
    await eventually(() => types().includes('"tickets/attach": {'), "the types", WAIT_MS);
    await checkTickets(app);
    await app.bundle();
    const agent = await register(t, `agent${port}@example.com`);
    const dashboard = await agent.context().newPage();
    await dashboard.goto("/dev/dashboard/metrics?nav=beamgate");
    await dashboard.getByText("beamgate.call.stop.duration").first().waitFor();
    await sendAndSave(agent);
    await dashboard.getByText("tickets/attach").first().waitFor();
    await dev.waitLine(/CALL tickets\/attach ok in \d+/);
    await callAsScript(port, await agent.evaluate('api.call("tickets/new_token")'));
  });

  it("step 6 passes its test, beside those of Phoenix's generators and of usage-rules.md", async (t) => {
    const [module, test] = blocks("../usage-rules.md", "elixir");
    const files = [write(app.dir, "lib/shop/drafts.ex", module), write(app.dir, "test/shop/drafts_test.exs", test)];
    t.after(() => files.forEach((file) => fs.rmSync(file)));
    await app.succeeds("MIX_ENV=test mix ecto.drop");
    assert.match(await app.succeeds(command("mix test")), allPassed("\\d{3}"));
  });

  it("step 7 serves from a release, also behind a router", async (t) => {
    for (const old of ["_build/prod/rel", "rel/overlays", "lib/shop/release.ex"])
      fs.rmSync(`${app.dir}/${old}`, { recursive: true, force: true });
    for (const text of ["phx.gen.release", "prod mix compile"]) await app.succeeds(command(text));
    assert.doesNotMatch(await app.succeeds(command("mix release")), /warning/);
    port = await freePort();
    const DATABASE_URL = `ecto://postgres:postgres@localhost/${DATABASE}_dev`;
    const env = { DATABASE_URL, SECRET_KEY_BASE: "s".repeat(64), PHX_HOST: "localhost", PORT: port };
    const release = [env, `${app.dir}/_build/prod/rel/shop`];
    await app.succeeds(command("bin/migrate"), ...release);
    const gateway = app.start(command("bin/server"), ...release);
    t.after(() => gateway.kill("SIGTERM", WAIT_MS));
    await gateway.waitLine(/the port is open/, STEP_MS);

    const routed = (scheme) => ({ headers: { host: "shop.test", "x-forwarded-proto": scheme }, ms: WAIT_MS });
    assert.equal((await httpGet(port, "/", routed("https"))).status, 200);
    assert.equal((await httpGet(port, "/", routed("http"))).status, 301);
    await editAndLogOut(await logIn(t, "ada@example.com"), await logIn(t, "bob@example.com"), "Released");
    await assert.rejects(listAs({ socket: "/beamgate_dev", params: "&user_id=1" }), /404/);
    assert.equal((await curl("posts/list"))[0], 401);
    const upload = 'api.attempt("tickets/attach", { id: 1, file: { name: "a", type: "", size: 1 } })';
    const ada = await logIn(t, "ada@example.com");
    const url = await ada.evaluate(`${upload}.then(({ error }) => error.details.upload_url)`);
    assert.match(url, /^https:\/\/localhost\//);
    const hasLogIn = "IO.inspect(Shop.Accounts.Caller.__info__(:functions)[:log_in])";
    assert.equal(await app.succeeds(`bin/shop rpc '${hasLogIn}'`, ...release), "nil");
  });
});
