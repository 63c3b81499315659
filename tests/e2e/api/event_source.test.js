// In a browser, an EventSource outlives deploys, and the console's form has a spec's types.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, LINUX_ONLY, ROOT, Run, atLast, eventually } = require("../harness");
const { launchBrowser } = require("../support/browser");

const TICKER = `defmodule Ticker do
  def tick(%{stream_pid: pid}) do
    spawn(fn -> for n <- 1..100_000, do: send(pid, {:result, n}) && Process.sleep(100) end)
    {:ok, 0}
  end

  def fail(%{stream_pid: pid}), do: send(pid, {:error, :boom}) && {:ok, 0}

  def get_config do
    more = [response_type: :stream, request_info: true, timeout: :infinity]
    {:ok, for(f <- [:tick, :fail], do: TestPusher.fun("ticker", "#{f}", f, [], [mfa: {Ticker, f, []}] ++ more))}
  end
end`;
let run, svc, gateway, browser, page;

const start = (port) =>
  run.gateway(`workers: 2
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: ${port}}
console: {enabled: true}
drain: {timeout_ms: 500}
control: {socket: ${run.dir}/ctl.sock}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
services:
  - {service: ticker, nodes: ["svc@127.0.0.1"], module: Ticker, function: get_config}
  - {service: strict, nodes: ["svc@127.0.0.1"], module: Strict, function: get_config}
functions: [{match: "ticker/*", read_only: true}]
http_api: {path: /api}
`, { wait: port === "@PORT@" });

// Counts the streams that have begun and the errors that the gateway has told.
const listen = (name) =>
  page.evaluate((name) => {
    const source = new globalThis.EventSource(`/api/ticker/${name}?user_id=1`);
    const seen = (globalThis[name] = { source, starts: 0, errors: 0 });
    source.addEventListener("next", (event) => (seen.starts += event.data === "0"));
    source.addEventListener("error", (event) => (seen.errors += "data" in event));
  }, name);
const state = (name) =>
  page.evaluate((name) => ({ ...globalThis[name], source: globalThis[name].source.readyState }), name);
const until = (what, holds) =>
  eventually(async () => {
    const now = await state("tick");
    return (now.source === 2 || holds(now)) && now;
  }, what).then((now) => assert.notEqual(now.source, 2, `the EventSource has given up before ${what}`));

async function outlives(deploy) {
  const { starts } = await state("tick");
  await deploy();
  await until("the next stream", (now) => now.starts > starts);
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(`modules = Code.compile_string(~S"""\n${TICKER}\n""")
    for {module, beam} <- modules ++ Code.compile_file("${ROOT}/tests/e2e/support/strict_service.exs"),
      do: File.write!("#{module}.beam", beam)
    Code.prepend_path("${run.dir}")`);
  gateway = await start("@PORT@");
  browser = await launchBrowser();
  page = await browser.newPage();
  page.setDefaultTimeout(atLast(15000));
  await page.goto(`http://127.0.0.1:${gateway.port}/`);
  await listen("tick");
  await until("the first stream", (now) => now.starts > 0);
});
after(async () => {
  await browser?.close();
  await run?.stop();
});

it("shows the types of a @spec in the console's form", async () => {
  const choose = (name) => page.getByTestId("list").getByRole("button", { name, exact: true }).click();
  await choose("order");
  const type = "non-empty [{count: integer from 1 up to 99, note?: string or null, sku: non-empty string}]";
  await page.getByText(type).waitFor();
  await choose("page");
  for (const wrong of ["0", "1.5"]) {
    await page.getByTestId("arg-page").fill(wrong);
    await page.getByTestId("send").click();
    const complaint = await page.getByTestId("arg-page").evaluate((field) => field.validationMessage);
    assert.match(complaint, /^expected integer from 1/);
  }
});

it("stops an EventSource after an error that the producer has sent", async () => {
  await listen("fail");
  await eventually(async () => (await state("fail")).source === 2, "the end");
  assert.deepEqual(await state("fail"), { source: 2, starts: 1, errors: 1 });
});

it("goes on after an upgrade", { skip: LINUX_ONLY }, () =>
  outlives(() => promisify(execFile)(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, "upgrade"])));

it("goes on after a restart of the service, although it has reconnected meanwhile", () =>
  outlives(async () => {
    const { errors } = await state("tick");
    await svc.kill("SIGTERM");
    await until("a reconnect without a node", (now) => now.errors >= errors + 2);
    svc = await run.beam("svc", { main: `Code.prepend_path("${run.dir}"); TestNode.main()` });
  }));

it("goes on after a stop of the gateway", () =>
  outlives(async () => {
    gateway.stopping = true;
    await gateway.kill("SIGTERM"); // The exit code is 4, since it has cut a stream short.
    await start(gateway.port);
  }));
