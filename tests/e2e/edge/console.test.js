// The console in headless Chromium: its layout, the curl line, and what Live shows of functions and applications.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { BINARY, ROOT, Run, atLast, config, ctl, eventually, freePort, httpGet } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");

const exec = promisify(execFile);
let run, browser, page;
const errors = [];

const at = (id) => page.getByTestId(id);
const picture = (name) =>
  process.env.CONSOLE_PICTURES && page.screenshot({ path: path.join(process.env.CONSOLE_PICTURES, `${name}.png`) });

before(async () => {
  if (needsBrowser.skip) return;
  run = await Run.start();
  browser = await launchBrowser();
  page = await browser.newPage({ viewport: { width: 1200, height: 760 } });
  page.setDefaultTimeout(atLast(15000));
  page.on("pageerror", (e) => errors.push(e.message));
});
after(async () => {
  await browser?.close();
  await run?.stop();
  assert.deepEqual(errors, []);
});

describe("the console of a gateway with functions", needsBrowser, () => {
  const MARKUP = "<img src=x>";
  let gateway, admin, conn;

  async function choose(name) {
    await at("search").fill(name);
    await at("list").getByRole("button", { name, exact: true }).click();
  }

  before(async () => {
    await run.beam("svc");
    admin = await freePort();
    const api = 'http_api: {path: /api, functions: ["*/echo", "*/get_user"]}';
    const text = config().replace("user_id_param: user_id", "auth: [{type: param, param: user_id, roles_path: roles}]");
    gateway = await run.gateway(`${text}admin: {port: ${admin}}\n${api}\n`);
    await page.goto(`http://127.0.0.1:${admin}/`);
  });

  it("sends without Join, and shows the result under the form, inside a window of 1200 by 760", async () => {
    await at("live").waitFor();
    await at("tab-calls").click();
    await choose("echo");
    await at("arg-msg").fill("it's $HOME");
    await at("send").click();
    const card = at("cards").locator("article[data-state=ok]");
    await card.waitFor();
    await picture("narrow");
    const [result, send] = [await card.boundingBox(), await at("send").boundingBox()];
    assert.equal(await page.evaluate("scrollY"), 0);
    assert.ok(result.y > send.y && Math.abs(result.x - send.x) < 5 && result.y + result.height < 760);
  });

  it("shows a curl line that works, for the port of clients", async () => {
    const line = await at("curl").innerText();
    assert.ok(line.startsWith(`curl 'http://127.0.0.1:${gateway.port}/api/user_service/echo?user_id=console' `), line);
    const curl = async (text) => JSON.parse((await exec("sh", ["-c", `${text} --noproxy '*'`])).stdout);
    assert.equal(await curl(line), "it's $HOME");
    await choose("get_user 1.0.0");
    await at("arg-user_id").fill("1");
    const user = await curl(await at("curl").innerText());
    assert.deepEqual([user.id, user.v], ["1", undefined]);
    await at("param-roles").fill("admin");
    await choose("echo");
    assert.match(await at("curl").innerText(), /\?user_id=console&roles=admin'/);
    await choose("add");
    assert.equal(await at("curl").isVisible(), false, "the HTTP API does not offer it");
  });

  it("says why a call has failed, and why one could not be sent", async () => {
    await choose("fail_error");
    await at("send").click();
    assert.match(await at("reason").innerText(), /\{:error, :not_found\}\non svc@127/);
    assert.deepEqual(JSON.parse(await at("details").innerText()), { code: "not_found" });
    await at("leave").click();
    await at("topic").fill("nowhere");
    await eventually(() => at("leave").isDisabled(), "it has left");
    await at("send").click();
    await at("cards").getByText("not sent: join refused").waitFor();
    await at("topic").fill("api:lobby");
  });

  it("shows findings, nodes and the share of refused calls in Live, and nothing of the page's own socket", async () => {
    conn = await (await Conn.open(gateway)).join();
    await at("tab-live").click();
    await eventually(async () => {
      await conn.call("add", { a: 1 });
      return /user_service · add\s+\S+\s+100 %\s+0 %/.test(await at("table-functions").innerText());
    }, "all calls of add are refused");
    await at("table-nodes").locator("td").first().waitFor();
    assert.match(await at("findings").innerText(), /^error\s+The gateway has refused \d+ of the FunConfigs/);
    assert.ok((await at("findings").locator("code").allInnerTexts()).includes("beamgate ctl failed"));
    assert.match(await at("table-nodes").innerText(), /svc@127\.0\.0\.1\s+up/);
    assert.equal(await at("status").isVisible(), false);
    assert.match(await at("gateway-name").innerText(), /^\w+@127\.0\.0\.1 up \d+ /);
    assert.equal(await at("table-applications").isVisible(), false);
  });

  it("lists failures and refusals as text, together or apart (O-161)", async () => {
    const cells = async () => (await at("table-recent").locator("tbody tr").allInnerTexts()).map((r) => r.split("\t"));
    const rows = async () => (await cells()).map(([time, , ...rest]) => [time, ...rest]);
    await conn.call("fail_raise");
    await conn.call("fail_raise");
    await conn.call("add", { a: 1 }, { request_id: MARKUP });
    await conn.call(MARKUP, {}, { service: MARKUP });
    await at("table-recent").getByText(`${MARKUP} · ${MARKUP}`).waitFor();
    const all = await rows();
    const [unknown, invalid] = all.filter((row) => row[1] === "invalid_request");
    const failed = all.find((row) => row[1] === "internal");
    assert.equal(unknown[2], `${MARKUP} · ${MARKUP}`);
    const missing = 'missing or nil argument "b"';
    assert.deepEqual(invalid.slice(1), ["invalid_request", "user_service · add", "–", MARKUP, missing]);
    assert.deepEqual(failed.slice(1, 4), ["internal", "user_service · fail_raise", "svc@127.0.0.1"]);
    assert.equal(await at("live").locator("img").count(), 0);
    await at("kind").selectOption("failed");
    await eventually(async () => (await rows()).every((row) => row[1] === "internal"), "only the failures");
    await at("search-recent").fill("FAIL_RAI");
    const times = async () => (await cells()).map((row) => row[1]).join();
    await eventually(async () => /^[23]×$/.test(await times()), "equal failures are one row, which the search finds");
    await at("search-recent").fill("");
    await at("kind").selectOption("");
  });

  it("has its charts filled when it opens", async () => {
    const samples = async () => JSON.parse((await httpGet(admin, "/history.json")).body).samples;
    for (const figure of ["clients", "requests", "refusals", "failures", "mean_us"])
      await eventually(async () => (await samples()).some((sample) => sample?.[figure]), `a step has ${figure}`);
    await page.reload();
    await at("chart-refusals").locator(".line").waitFor({ state: "attached" });
    for (const name of ["clients", "requests", "refusals", "failures", "latency"]) {
      const areas = at(`chart-${name}`).locator(".area.s0");
      const heights = await areas.evaluateAll((all) => all.map((a) => a.getBBox().height));
      assert.ok(Math.max(...heights) > 0, name);
    }
    await conn.close();
  });

  it("fits a phone, and leads from a function's row to its form and back", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    const row = at("table-functions").getByRole("row", { name: /user_service · add/ });
    await row.waitFor();
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
    await picture("phone");
    await row.locator("td:visible").last().click();
    await at("arg-b").waitFor();
    await page.goBack();
    await at("live").waitFor();
    await page.setViewportSize({ width: 1200, height: 760 });
  });

  it("does not call a gateway healthy that has gone", async () => {
    await gateway.stop();
    await at("findings").getByText("The gateway does not answer").waitFor();
  });
});

describe("the console of a developer", needsBrowser, () => {
  const ODD = "a`b\u202ec";
  const SERVICE = `[{_, beam}] = Code.compile_string(~S"""
  defmodule Desk do
    @doc "Clears the <b>desk</b> of \`<i>\`, but not of one \`."
    def clear, do: {:error, :not_found}
    def count(info), do: (send(info.stream_pid, :complete); {:ok, "begun"})
    def watch(_info), do: {:ok, "watching"}
    def picky, do: {:error, {:invalid_argument, "that date does not exist"}}
    def order(shop, items), do: {:ok, [shop, items]}
    def fun(type, name, more), do: TestPusher.fun("desk", type, name, [], [mfa: {Desk, name, []}] ++ more)

    def configs, do: {:ok, [fun("clear", :clear, []), fun("guarded", :clear, check_permission: {:role, [:admin, "a"]}),
      fun("order", :order, arg_types: %{"shop" => :string, "items" => :num}, arg_orders: ["shop", "items"]),
      fun("watch", :watch, response_type: :stream, request_info: true, timeout: :infinity), fun("picky", :picky, []),
      fun("count", :count, response_type: :stream, request_info: true), fun("odd", :"a\`b\\u202ec", [])]}
  end
  """)
  File.write!("Elixir.Desk.beam", beam); Code.prepend_path(File.cwd!())`;
  let gateway, admin;

  async function choose(name) {
    await at("tab-calls").click();
    await at("list").getByRole("button", { name: new RegExp(`^${name}`) }).click();
  }

  before(async () => {
    await (await run.beam("desk")).run(SERVICE);
    admin = await freePort();
    gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@}
admin: {port: ${admin}}
console: {enabled: true}
control: {socket: ${run.dir}/desk.sock}
sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
  - {path: /tokens, auth: [{type: jwt, algorithm: HS256, secret: ${"k".repeat(32)}}], channels: [{topic: "api:*"}]}
services: [{service: desk, nodes: [desk@127.0.0.1], module: Desk, function: configs}]`, { name: "developer" });
    await httpGet(admin, "/functions.json"); // The gateway begins to ask for the @doc.
    await page.goto(`http://127.0.0.1:${admin}/`);
  });

  it("shows a function's @doc and permission, but not to clients", async () => {
    await choose("guarded");
    await at("about").getByText("Clears").waitFor();
    const text = await at("about").innerText();
    assert.match(text, /^Clears the <b>desk<\/b> of <i>, but not of one `\.\s+Permission: role admin or a$/);
    assert.deepEqual(await at("about").locator("code").allInnerTexts(), ["<i>"]);
    await picture("about");
    assert.match((await ctl(gateway, "flows")).out, /^desk +guarded .* role admin or a$/m);
    assert.doesNotMatch((await httpGet(gateway.port, "/functions.json")).body, /admin|Clears/);
  });

  it("shows the arguments in the function's order, each with its own type", async () => {
    await choose("order");
    assert.match(await page.locator("#args").innerText(), /^shop string.*\bitems num/s);
  });

  it("shows the first piece of a stream without its envelope", async () => {
    await choose("count");
    await at("send").click();
    const card = at("cards").locator("article[data-state=ok]");
    assert.equal(await card.locator("div > pre").innerText(), '"begun"');
  });

  it("stops one stream by its button, and the others when the results are cleared or the channel is left", async () => {
    const cards = at("cards").locator("article"), buttons = at("cards").getByRole("button", { name: "Stop" });
    const streams = async () =>
      Number(/^beamgate_requests_in_flight (\d+)/m.exec((await httpGet(admin, "/metrics")).body)[1]);
    const running = (n) =>
      eventually(async () => (await buttons.count()) === n && (await streams()) === n, `${n} streams run`);
    await choose("watch");
    await at("send").click();
    await at("send").click();
    await running(2);
    await picture("streams");
    await buttons.last().click();
    await cards.nth(1).getByText(/^stopped/).waitFor();
    await running(1);
    assert.equal(await cards.first().getAttribute("data-state"), "running");
    await at("clear").click();
    await running(0);
    await at("send").click();
    await running(1);
    await at("leave").click();
    await cards.first().getByText(/^ended: the channel was left/).waitFor();
    await running(0);
  });

  it("gives a wrong argument one class, whether the gateway or the node has refused it (O-161)", async () => {
    const conn = await (await Conn.open(gateway)).join();
    for (const type of ["order", "picky"]) await conn.call(type, {}, { service: "desk" });
    await conn.close();
    await at("tab-live").click();
    for (const type of ["order", "picky"]) {
      const row = at("table-recent").locator("tr", { hasText: `desk · ${type}` });
      assert.equal(await row.locator(".pill").innerText(), "invalid_request", type);
    }
  });

  it("shortens a long request id to leave room for the reason, and still finds and copies all of it", async () => {
    const id = "0123456789abcdef".repeat(2), conn = await (await Conn.open(gateway)).join();
    await conn.call("clear", {}, { service: "desk", request_id: id });
    await conn.close();
    await page.setViewportSize({ width: 1300, height: 760 });
    await at("tab-live").click();
    await at("search-recent").fill(id);
    const shown = at("table-recent").getByText(id);
    await shown.click();
    await picture("long-id");
    const { width } = await shown.locator("..").boundingBox();
    assert.ok(width < 150, `the column of ids has ${width} pixels`);
    assert.equal(await page.evaluate("String(getSelection())"), id);
    await at("search-recent").fill("");
  });

  it("keeps each function's totals when its rates have fallen to nothing", async () => {
    const conn = await (await Conn.open(gateway)).join();
    for (const type of ["guarded", "guarded", "odd"]) await conn.call(type, {}, { service: "desk" });
    await conn.close();
    await at("tab-live").click();
    await page.reload(); // The rates begin anew.
    const table = () => at("table-functions").innerText();
    await eventually(async () => /desk · guarded\s+0\s+–\s+–\s+–\s+–/.test(await table()), "no rate is left");
    assert.match(await table(), /desk · guarded\s+0\s+–\s+–\s+–\s+–\s+2\s+2\s+0\s+role admin or a\n/);
    assert.match(await table(), /desk · odd\s+0\s+–\s+–\s+–\s+–\s+1\s+0\s+1\s+anyone on the channel\n/);
    await picture("totals");
  });

  it("keeps a backtick in a finding's name, and spells out a change of the writing direction", async () => {
    const finding = at("findings").locator("p", { hasText: "is missing" });
    assert.ok((await finding.innerText()).includes(`Desk.${ODD.replace("\u202e", "\\u202e")}/0 of desk is missing`));
    assert.equal(await finding.locator("code").count(), 0);
  });

  it("says why a connection is refused", async () => {
    await choose("clear");
    await at("socket").selectOption("/tokens");
    assert.equal((await at("param-token").locator("..").innerText()).trim(), "Token");
    await at("send").click();
    await at("cards").getByText("not sent: connection refused: no token").waitFor();
    await page.goto(`http://127.0.0.1:${gateway.port}/`);
    await at("socket").selectOption("/tokens");
    await at("join").click();
    await at("status").getByText("no token was entered").waitFor();
    await page.goto("about:blank");
    await gateway.stop();
  });
});

describe("the console of a gateway with only applications", needsBrowser, () => {
  it("opens Live, with what ctl applications, sockets and channels show", async () => {
    const standIn = JSON.stringify(path.join(ROOT, "tests", "hosted", "standin.exs"));
    await run.beam("app1", { main: `Code.require_file(${standIn}); TestNode.main()` });
    const [admin, control] = [await freePort(), `${run.dir}/hosting.sock`];
    const text = config("hosted.yml").replace(/^sockets:\n(?: .*\n)*/m, "");
    const more = `admin: {port: ${admin}}\ncontrol: {socket: ${control}}\n`;
    const gateway = await run.gateway(text + more, { name: "hosting" });
    const conn = await Conn.open(gateway, "user=ann&vsn=2.0.0");
    conn.send(["1", "1", "room:<b>1</b>", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok");

    await page.goto(`http://127.0.0.1:${admin}/`);
    for (const [name, columns] of Object.entries({
      applications: ["node", "state", "clients", "endpoint", "phoenix", "plug"],
      sockets: ["node", "path", "module", "origins"],
      channels: ["client", "topic", "live_view", "state", "node"],
    })) {
      const rows = JSON.parse((await exec(BINARY, ["ctl", "-s", control, "--json", name])).stdout);
      assert.ok(rows.length > 0 && columns.every((column) => column in rows[0]), JSON.stringify(rows));
      await at(`table-${name}`).waitFor();
      const cells = rows.flatMap((row) => columns.map((column) => String(row[column] ?? "–").replace("Elixir.", "")));
      const figures = ":nth-child(n+3):nth-child(-n+7), :nth-child(9), :nth-child(10)";
      const shown = at(`table-${name}`).locator(name === "applications" ? `td:not(${figures})` : "td");
      assert.deepEqual((await shown.allInnerTexts()).map((text) => text.trim()), cells);
    }
    await picture("applications");
    await at("tab-calls").click();
    assert.match(await at("none").innerText(), /no socket for functions\. Live shows its applications/);
    await conn.close();
  });

  it("shows all columns beside long names, and keeps the routes that the gateway has forgotten", async () => {
    const admin = await freePort(), view = "ShopWeb.Admin.OrderLive.ShowComponent";
    await run.gateway(`${config()}admin: {port: ${admin}}\n`, { name: "wide", ready: false });
    const row = (kind, name) => ({ kind, name, scope: "/live", ok: 1234, refused: 0, failed: 321, mean_us: 123456 });
    const socket = { node: `shop-${"0123456789".repeat(4)}@fdaa:0:1234:a7b:1234:5678:9abc:2`, path: "/live",
      module: "Elixir.Phoenix.LiveView.Socket", origins: "https://shop.example.com" };
    let rows = [row("join", view), row("event", view), row("end", view), row("join", "lvu:*"), row("route", "GET /")];
    await eventually(() => httpGet(admin, "/health"), "the admin port is open");
    await page.route("**/routes.json", (route) => route.fulfill({ json: { seconds: 20, rows } }));
    await page.route("**/sockets.json", (route) => route.fulfill({ json: [socket] }));
    await page.setViewportSize({ width: 1280, height: 1400 });
    await page.goto(`http://127.0.0.1:${admin}/`);
    await at("table-sockets").locator("td").first().waitFor();
    await picture("wide");
    for (const name of ["views", "sockets"])
      assert.equal(await at(`table-${name}`).locator(".rows").evaluate((e) => e.scrollWidth - e.clientWidth), 0, name);
    assert.match(await at("table-views").innerText(), /uploads of LiveViews/);
    rows = [];
    await at("table-routes").getByText(/until \d+ s ago/).waitFor();
  });
});

describe("the console behind admin.token_file", needsBrowser, () => {
  it("shows Live and calls a function once the browser has the token", async () => {
    const [admin, file] = [await freePort(), `${run.dir}/admin_token`];
    fs.writeFileSync(file, "open sesame", { mode: 0o600 });
    if (!run.epmdNames().includes("svc")) await run.beam("svc");
    await run.gateway(`${config()}admin: {port: ${admin}, token_file: ${file}}\n`, { name: "guarded" });
    page = await browser.newPage({ httpCredentials: { username: "me", password: "open sesame" } });
    page.setDefaultTimeout(atLast(15000));
    await page.goto(`http://127.0.0.1:${admin}/`);
    await at("live").waitFor();
    await at("tab-calls").click();
    await at("list").getByRole("button", { name: "echo", exact: true }).click();
    await at("arg-msg").fill("guarded");
    await at("send").click();
    assert.match(await at("cards").locator("article[data-state=ok]").innerText(), /guarded/);
    await picture("guarded");
  });
});
