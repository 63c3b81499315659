// `beamgate --import` opens nothing that the old gateway may have guarded (N-075). With PHOENIX_GEN_API set, as by
// `make phoenix T=gen-api`, that gateway has the real library, and else the stand-in.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Run, eventually } = require("../harness");
const { GUARDED, OPEN, channelsOf, compileOdd, compileOld, startOld, topicsOf } = require("../support/old_gateway");
const { realNode } = require("../../gen_api/service");

const REAL = Boolean(process.env.PHOENIX_GEN_API);
const NEEDS_REAL = !REAL && "needs the real PhoenixGenApi: make phoenix";
const SHUT = "remove_this_line_when_done";
const SETTINGS = `[gen_api: [pull_interval: 3_600_000,
  service_configs: [%{service: "bank", nodes: [:"svc@127.0.0.1"], module: Bank, function: :configs, args: []}]]]`;
const SERVICE = `defmodule Bank do
  def balance(user), do: {:ok, "the balance of #{user}"}

  def configs do
    base = %PhoenixGenApi.Structs.FunConfig{service: "bank", nodes: [node()], mfa: {Bank, :balance, []},
      timeout: 30_000, choose_node_mode: :random, arg_types: %{"user_id" => :string}, arg_orders: ["user_id"],
      check_permission: {:arg, "user_id"}, response_type: :sync}
    balances = for v <- Application.get_env(:bank, :versions, [nil]), do: %{base | request_type: "balance", version: v}
    {:ok, balances ++ [%{base | request_type: "later", response_type: :async},
      %{base | request_type: "pid", mfa: {:os, :getpid, []}}]}
  end
end; :ok`;
const DB = "PhoenixGenApi.ConfigDb";
const RESET = `Enum.each(Enum.take(elem(:erpc.call(:"svc@127.0.0.1", Bank, :configs, []), 1), 2), &${DB}.add/1)`;
// Reading all the odd channels is most of an import's work, so only the first import, `imported`, has them. Later ones
// have this socket, and `small` is the first of those.
const SMALL_SOCKET = 'Application.put_env(:odd, :sockets, [{"/socket", Odd.Small, []}])';

let run, svc, old, imported, small;

const exec = (...args) =>
  new Promise((resolve) =>
    execFile(BINARY, args, { env: run.env }, (error, out, err) => resolve({ code: error?.code ?? 0, out, err })),
  );
const importOld = (...more) =>
  exec("--import", old.node, "--auth", "param:user_id", "--cookie-file", run.cookieFile, ...more);

const topicsWith = (text) => topicsOf(imported.out, text);

async function check(text) {
  const file = path.join(run.dir, "imported.yml");
  fs.writeFileSync(file, text);
  return exec("--check", file);
}

before(async () => {
  run = await Run.start({ optimises: true });
  svc = REAL ? await realNode(run, "svc") : await run.beam("svc");
  await svc.run(SERVICE);
  if (REAL) {
    old = await realNode(run, "old");
    await old.run(`Application.put_all_env(phoenix_gen_api: ${SETTINGS})
      {:ok, _} = Application.ensure_all_started(:phoenix_gen_api)`);
    const pulled = async () => (await old.run('PhoenixGenApi.ConfigPuller.get_api_list("bank")')).includes("later");
    await eventually(pulled, "the library has pulled");
  } else {
    await compileOld(run, svc);
    old = await startOld(run, "old", SETTINGS);
    await old.run(`Agent.stop(Old.Endpoint); :ets.delete_all_objects(${DB}); ${RESET}
      :persistent_term.put({:api_list, "bank"}, ["balance", "later", "pid"])`);
  }
  await compileOdd(run, old);
  await old.run(`Code.prepend_path("${run.dir}/old")
    {:ok, _} = Agent.start(fn -> nil end, name: Code.ensure_loaded!(Odd.Endpoint))`);
  imported = await importOld();
  assert.equal(imported.code, 0, imported.err);
  await old.run(SMALL_SOCKET);
  small = await importOld();
  assert.equal(small.code, 0, small.err);
});
after(() => run?.stop());

it("shuts and names each channel whose requests or results meet code of the application", async () => {
  assert.deepEqual(topicsWith(SHUT), GUARDED);
  assert.deepEqual(topicsWith("event: api\n"), [...GUARDED, ...OPEN].sort());
  assert.equal(imported.err.match(/may do more than the library|No way from an event/g).length, GUARDED.length);
  assert.match(imported.err, /^- handle_in\/3 of "Odd.Wrapped" .* refused until you remove/m);
  assert.match(imported.err, /^- handle_info\/2 of "Odd.Masks"/m);
  const { code, err } = await check(imported.out);
  assert.equal(code, 78);
  assert.match(err, new RegExp(`--import wrote "${SHUT}" in sockets.* the comment above.* then remove the line`));
  assert.doesNotMatch(err, /unknown key/);
});

it("names what a channel does besides calls, and what replaces it (N-9800)", () => {
  const named = (pattern) => [...imported.err.matchAll(pattern)].map(([, name]) => name).sort().join(" ");
  assert.equal(
    named(/^- The clauses that "Odd.(\w+)" adds to handle_info\/2 will not run/gm),
    "Body Deferred Masks OtherClauses SetsUser Stops TwoEvents Works",
  );
  assert.equal(named(/^- terminate\/2 of "Odd.(\w+)" will not run.*`leave_function`/gm), "Works");
  assert.equal(named(/^- "Odd.(\w+)" tracks its clients in "Odd.Presence".*`presence`/gm), "Works");
  assert.equal(named(/^- (handle_ca\S+) of "Odd.Works" will not run/gm), "handle_call/3 handle_cast/2");
});

it("lets clients name their user, or have none, only where the library's options say so", () => {
  assert.deepEqual(topicsWith("override_user_id:"), ["public"]);
  assert.deepEqual(topicsWith("require_verified_user_id:"), ["public"]);
});

it("does not take a function of the library's denylist for one that was deleted", () => {
  assert.match(imported.err, /"pid" of the service "bank" names a function that the library forbids/);
  assert.doesNotMatch(imported.err, /was deleted/);
});

it("shuts the file if its allowlist would let clients call a function that the library's refuses", async (t) => {
  t.after(() => old.run(`Application.delete_env(:phoenix_gen_api, :mfa_allowlist); ${RESET}`));
  await old.run(`Application.put_env(:phoenix_gen_api, :mfa_allowlist, [{Bank, :other}])
    :ets.match_delete(${DB}, {{"bank", "balance", :_}, :_})`);
  const note = async (...more) => /^- "balance" .* library forbids.*/m.exec((await importOld(...more)).err)[0];
  assert.match(await note(), /beamgate refuses it too/);
  assert.match(await note("--auth", "remote:Bank.balance"), /refused until you remove/);
});

// Returns the notes that these settings add, and by how many lines they shut the file.
async function importWith(settings) {
  await old.run(`Application.put_all_env(phoenix_gen_api: ${settings})`);
  const { out, err } = await importOld();
  await old.run(`for {key, _} <- ${settings}, do: Application.delete_env(:phoenix_gen_api, key)`);
  const notes = err.split("\n").filter((line) => !small.err.includes(line));
  return { out, notes, shut: out.split(SHUT).length - small.out.split(SHUT).length };
}

it("stops at a setting that may restrict something and is not carried over, and says what to write", async () => {
  const byIp = "global_limits: [%{key: :ip_address, max_requests: 1, window_ms: 1000}]";
  const rows = /in `allow: \[\{service: users, nodes: \[a@host\]\}\]`/;
  for (const [settings, ...texts] of [
    ['[service_owners: %{"users" => :a@host}]', rows],
    ["[config_source_binding: true]", /"config_source_binding" limits who may push.*`enabled: false`/],
    ["[config_source_binding: true, service_owners: %{users: :a@host}]", /"config_source_binding"/, rows],
    ["[pull_node_allowlist: []]", /Write node_allowlist: \[NODE/],
    ["[reject_config_downgrades: :yes]", /Write its value as push.reject_downgrades/],
    ['[unheard_of: "hidden-value", request: [depth: 3]]', /"request" "depth" is unknown/, /"unheard_of" is unknown/],
    ...(REAL ? [] : [[`[rate_limiter: [ip_address_source: :service, ${byIp}]]`, /Choose a `key`/, /ip_address/]]),
  ]) {
    const { out, notes, shut } = await importWith(settings);
    assert.deepEqual([shut, notes.length], [1, texts.length], `${settings}\n${notes.join("\n")}`);
    texts.forEach((text, i) => assert.match(notes[i], text));
    assert.doesNotMatch(out + notes, /hidden-value/);
    const opened = await check(out.replace(new RegExp(`^ *${SHUT}.*\n`, "gm"), ""));
    assert.equal(opened.code, 0, opened.err);
  }
});

it("is silent about settings that mean nothing here, or are off", async () => {
  const { out, notes } = await importWith(`[protect_internal_tables: true, config_failed_cleanup_interval: 1000,
    trace_capture_args: false, log_verbose_payloads: true, tracer: [log_dir: "log"], protect_config_puller: true,
    config_source_binding: false, service_owners: %{}, worker_pool: [stream_pool_size: 9, circuit_breaker_threshold: 3],
    rate_limiter: [max_rate_limit_keys: 9, max_rate_limit_key_bytes: 64, instance_count: :auto]]`);
  assert.deepEqual([out, notes], [small.out, []]);
});

it("needs no list of those who may push if the library takes no push", async () => {
  const { out, notes } = await importWith("[admin_actions: [], config_source_binding: true]");
  assert.match(out, /^push:\n.*ConfigPuller.add.*\n {2}enabled: false\n/m);
  assert.deepEqual(notes, []);
});

it("stops at a struct whose Nestru.Encoder a service lacks, even if another node has it", async (t) => {
  const STRUCT = "defmodule Account, do: defstruct([:name, :ssn]); :ok";
  const ENCODER = REAL
    ? "defimpl Nestru.Encoder, for: Account, do: def(gather_fields_from_struct(a, _), do: {:ok, %{name: a.name}}); :ok"
    : "defmodule Nestru.Encoder.Account, do: def(__impl__(:for), do: Account); :ok";
  const second = REAL ? await realNode(run, "second") : await run.beam("second");
  t.after(() => second.kill());
  for (const gateway of [old, second]) for (const code of [STRUCT, ENCODER]) await gateway.run(code);
  await old.run(`true = Node.connect(:"${second.node}")`);
  assert.equal((await importWith("[]")).shut, 0, "no service has the struct");
  await svc.run(STRUCT);
  const { notes, shut } = await importWith("[]");
  assert.equal(shut, 1);
  assert.match(notes[0], /Nestru.Encoder for "Account", which "svc@127.0.0.1" lacks.* refused until you remove/);
  await svc.run(ENCODER);
  assert.equal((await importWith("[]")).shut, 0);
});

it("leaves out and names the channels that take no events", () => {
  assert.match(imported.err, /The channel "Odd.Listens" .* not carried over.* checks .* would be lost/);
  assert.match(imported.err, /socket "\/news" .* not carried over.* "Odd.Listens"/);
});

it("shuts a channel with a helper on any socket, and gives it neither --auth nor a wildcard's joins", async (t) => {
  t.after(() => old.run(SMALL_SOCKET));
  await old.run('Application.put_env(:odd, :sockets, [{"/socket", Odd.Wildcard, []}, {"/lost", Odd.Lost, []}])');
  const [, known, lost] = (await importOld()).out.split("  - path: ");
  assert.match(known, /^\/socket\n +auth:\n +- type: param/);
  assert.match(channelsOf(known).elsewhere, new RegExp(`if not, keep.*\n +${SHUT}[^]*join_function`));
  assert.match(channelsOf(lost).elsewhere, new RegExp(`if not, delete.*\n +${SHUT}`));
  assert.doesNotMatch(lost, /type: param/);
  for (const socket of [known, lost]) // F-5703
    for (const channel of Object.values(channelsOf(socket))) assert.match(channel, /functions: \["\*\/\*"\]/);
  assert.doesNotMatch(imported.out, /functions: \["\*/, "one socket needs no list");
});

it("tells a deleted version from one that the library has evicted", async (t) => {
  t.after(async () => {
    await svc.run("Application.delete_env(:bank, :versions)");
    await old.run(`Application.delete_env(:phoenix_gen_api, :max_configs_per_service)
      :ets.delete_all_objects(${DB}); ${RESET}`);
  });
  await svc.run('Application.put_env(:bank, :versions, ["2.0.0", "3.0.0", "1.0.0"])');
  await old.run(`:ets.match_delete(${DB}, {{"bank", "balance", :_}, :_}); ${RESET}`);
  for (const most of [2, 3]) {
    await old.run(`Application.put_env(:phoenix_gen_api, :max_configs_per_service, ${most})`);
    assert.equal(/was deleted/.test((await importOld()).err), most === 3);
  }
  await svc.run('Application.put_env(:bank, :versions, ["2.0.0", "3.0.0", "10.0.0"])');
  await old.run("Application.put_env(:phoenix_gen_api, :max_configs_per_service, 2)");
  assert.match((await importOld()).err, /was deleted/, "only the lowest versions are evicted");
});

it("finds a deleted function whose version the library has corrected", { skip: NEEDS_REAL }, async (t) => {
  t.after(() => svc.run("Application.delete_env(:bank, :versions)").then(() => old.run(RESET)));
  await svc.run('Application.put_env(:bank, :versions, ["0.0.0"])');
  await old.run(`${DB}.delete("bank", "balance", nil)`);
  assert.match((await importOld()).err, /"balance" of the service "bank" was deleted/);
});

it("writes all but the confirmation when all calls go through a helper", async (t) => {
  const swap = (from, to) =>
    old.run(`Agent.stop(${from}); {:ok, _} = Agent.start(fn -> nil end, name: Code.ensure_loaded!(${to}))`);
  await swap("Odd.Endpoint", "Odd.LostEndpoint");
  t.after(() => swap("Odd.LostEndpoint", "Odd.Endpoint"));
  const { out, err } = await importOld();
  assert.match(err, /^- No way .* "Odd.Elsewhere".* checks .* would be lost.* refused until you remove/m);
  assert.deepEqual(err.match(/socket "\S+" .* not carried over/g).map((note) => note.split('"')[1]), ["/live"]);
  for (const line of ["origins: [//bank.test]", "names: [Bank.PubSub]", "broadcasts: true"])
    assert.ok(out.includes(line), line);
  assert.equal((await check(out)).code, 78);
  const opened = out.replace(`${SHUT}: true`, "").replace("port: 4001", "port: @PORT@");
  const gateway = await run.gateway(opened, { name: "by_hand" });
  const conn = await Conn.open(gateway, "user_id=ann&vsn=2.0.0");
  await conn.join("elsewhere");
  const request = { service: "bank", request_type: "balance", request_id: "r", args: { user_id: "ann" } };
  conn.send(["1", "2", "elsewhere", "api", request]);
  assert.equal((await conn.recvJson())[4].result, "the balance of ann");
  await conn.close();
  await gateway.stop();
});

it("once opened, a channel keeps its user and its event for results", async () => {
  assert.deepEqual(topicsWith("result_event"), ["two_events"]);
  const opened = imported.out.replace(new RegExp(`^ *${SHUT}.*\n`, "gm"), "").replace("port: 4001", "port: @PORT@");
  const gateway = await run.gateway(opened);
  const conn = await Conn.open(gateway, "user_id=ann&vsn=2.0.0");
  async function call(topic, request_type, user_id, count) {
    const request = { service: "bank", request_type, request_id: "r", user_id, args: { user_id } };
    conn.send(["1", "2", topic, "api", request]);
    const frames = [];
    while (frames.length < count) frames.push(await conn.recvJson());
    return frames.filter((frame) => frame[3] !== "phx_reply").map((f) => [f[3], f[4].result ?? f[4].error]);
  }
  for (const topic of ["sets_user", "two_events"]) await conn.join(topic);
  assert.deepEqual(await call("sets_user", "balance", "bob", 2), [["api", "Permission denied"]]);
  const own = ["api_result", "the balance of ann"];
  assert.deepEqual(await call("two_events", "balance", "ann", 2), [own]);
  assert.deepEqual(await call("two_events", "later", "ann", 3), [["api_result", null], own]);
  await conn.close();
  await gateway.stop();
});

it("does not take the application's lines for the library's if their numbers are the same", async () => {
  const first = await old.run(`apply(PhoenixGenApi, :"MACRO-__using__", [__ENV__, []]) |> Macro.prewalker()
    |> Enum.find_value(&(match?({:def, _, _}, &1) && elem(elem(&1, 1)[:keep], 1)))`);
  await compileOdd(run, old, first - 60); // The clause of Odd.Masks falls among those of the library.
  const { out } = await importOld();
  assert.match(channelsOf(out).masks, new RegExp(SHUT));
  assert.doesNotMatch(channelsOf(out).plain, new RegExp(SHUT));
});

it("shuts the file for a guard that only the gateway's FunConfig has, and names other changes", async () => {
  const each = (does) => `for {{"bank", "balance", _} = key, c} <- :ets.tab2list(${DB}), do: (_ = {key, c}; ${does})`;
  const change = (field) => each(`${DB}.add(%{c | ${field}})`);
  const isShut = (file) => new RegExp(`^  ${SHUT}`, "m").test(file);
  for (const { out, err } of [imported, small]) assert.ok(!isShut(out), err);
  for (const [code, text, shut] of [
    [change('check_permission: {:role, ["admin"]}'), "has another check_permission", true],
    [change("disabled: true"), "has another disabled", true],
    [REAL ? `${DB}.delete("bank", "balance", nil)` : each(`:ets.delete(${DB}, key)`), "was deleted", true],
    [change("timeout: 1000"), "has another timeout", false],
  ]) {
    await old.run(code);
    const { out, err } = await importOld();
    await old.run(RESET);
    assert.ok(err.includes(`"balance" of the service "bank" ${text}`), err);
    assert.equal(isShut(out), shut, text);
  }
  await svc.kill();
  const { out, err } = await importOld();
  assert.match(err, /service "bank" does not answer/);
  assert.ok(isShut(out));
});

it("names telemetry handlers", { skip: NEEDS_REAL }, async () => {
  assert.doesNotMatch(imported.err, /telemetry/);
  await old.run('PhoenixGenApi.attach_telemetry("mine", &Odd.Endpoint.handle_event/4)');
  assert.match((await importOld()).err, /telemetry handler of "Odd.Endpoint"/);
});
