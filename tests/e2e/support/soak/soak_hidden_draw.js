// Draws the functions of the service `vault`, and writes their source. Each has a marker behind one means of hiding.
// Every means meets every kind of call that it works for. The seed chooses its variant, and whether only the second of
// two releases has it. A means that hides a part of a result also meets every form of returning that result.
// Their hooks are in tests/support/elixir/soak_vault.ex.
"use strict";

// Ada may call everything. The scope function takes the third user for a guest, and crashes for the fourth.
const USERS = ["ada", "eve", "banned", "unreadable", "guest"];
const CALLS = ["sync", "retried", "async", "none", "stream", "live", "download"];
const ANSWERED = ["sync", "retried", "async", "stream", "live"];
const HOOKED = ["sync", "retried", "live"]; // An after hook sees only the acknowledgement of the others.
const EXPOSED = ["exposed"];
const BY_HAND = ["by hand"];

const RECORD = "%{shown: shown, secret: secret}";
const ROW = "%Vault{shown: shown, secret: secret}";
const unlessAda = (value, usual) => `if(user == "ada", do: ${usual}, else: ${value})`;

// A hook of a hand-written FunConfig may be deployed on the code node alone.
const hookModule = (r, style) => (style === "exposed" ? "Vault.Local" : r.pick(["Vault.Local", "Vault.Remote"]));
const hook = (module, name, how) => `{${module}, :${name}, [${how ?? ""}]}`;
const refusal = (r) => r.pick(["false", "nil", ":raise", ":exit", ":error", ":wrap"]);
const onlyAda = (options) => ({ ...options, admits: ["ada"] });

const ERRORS = [
  "{:error, {:forbidden, secret}}",
  "{:error, :not_found, secret}",
  "{:error, {:conflict, %{hash: secret}}}",
  "{:error, {:unavailable, secret, token: secret}}",
  "{:error, %{code: :bad_request, message: secret, details: [secret]}}",
  '{:error, %{code: "not_found", message: secret}}',
  "{:error, :step, {:conflict, secret}, %{earlier: secret}}",
  "{:error, {:sold_out, secret}}",
  "{:error, %TypedService.Gone{message: secret}}",
  '{:error, %{"errors" => [secret]}}',
  "{:error, secret}",
  "{:error, secret <> <<255>>}",
  "{:error, {:sold_out, String.to_charlist(secret)}}",
];
const SPELLED_ERRORS = [
  "{:error, {:forbidden, secret, %{owner: secret}}}",
  "{:error, {:owned, secret, %{owner: secret}}}",
  "{:error, %{owner: [secret]}}",
];
const VAGUE_SPECS = ["term", "{atom, String.t()}", "{:conflict, map} | :sold_out", "{:conflict, %{id: integer}}"];
const CRASHES = [
  "raise(secret)",
  "raise(TypedService.Gone, secret)",
  "Map.fetch!(%{hash: secret}, :missing)",
  "String.to_integer(secret)",
  "exit({:shutdown, secret})",
  "exit({:failed, secret <> <<0>>})",
  "List.to_integer(String.to_charlist(secret))",
  "Vault.die_by_link({:failed, secret})",
];
const anyOf = (values) => `Enum.random([${values.map((value) => `fn -> ${value} end`).join(", ")}]).()`;

const isExposedStream = (style, call) => style === "exposed" && call === "stream";
const isNoStream = (_, call) => call !== "stream";

// How a function returns its value, or an exposed stream its enumerable. `wrap` makes that Elixir, and `spec` its type.
const FORMS = {
  "with :ok": { fits: isNoStream, wrap: (value) => `{:ok, ${value}}` },
  thrown: { fits: isNoStream, wrap: (value) => `throw(${value})` },
  "thrown with :ok": { fits: isNoStream, wrap: (value) => `throw({:ok, ${value}})` },
  "as a stream with :ok": {
    fits: isExposedStream,
    wrap: (items) => `{:ok, ${items}}`,
    spec: (type) => `{:ok, ${type}}`,
  },
  "as a list with :ok": {
    fits: isExposedStream,
    wrap: (items) => `{:ok, Enum.to_list(${items})}`,
    spec: (type) => `{:ok, ${type}}`,
  },
  "as a thrown stream": { fits: isExposedStream, wrap: (items) => unlessAda(`throw(${items})`, items) },
};

// None of these types lets a struct through (E-9504), and the last only looks as if it did.
const RECORD_TYPES = ["term", "map", "%{secret: String.t()}"];
const withRecordInError = (r) => ({
  error: `{:conflict, String.t(), %{by: [${r.pick(RECORD_TYPES)}]}}`,
  wrap: (value) => unlessAda('{:error, {:conflict, "taken", %{by: [%Vault.Record{secret: secret}]}}}', value),
});

// A means returns what differs from a plain function. `value` is Elixir, with `shown`, `secret` and `user`. `allow` and
// `options` are for @expose, and `options` also for a FunConfig. `error` is the reason's type in the @spec. A function
// that `fails` shows nothing to anybody. A means `hasForms` if it hides a part of a result.
const MEANS = {
  fields: {
    styles: EXPOSED,
    hasForms: true,
    calls: ANSWERED,
    draw: (r) =>
      r.pick([
        { value: r.pick([RECORD, ROW, `[${ROW}]`]), options: ["fields: [:shown]"] },
        { value: `%{rows: [${RECORD}], secret: secret}`, options: ["fields: [rows: [:shown]]"] },
      ]),
  },
  "fields, for a record in an error": {
    styles: EXPOSED,
    calls: ANSWERED,
    draw: (r) => ({ value: RECORD, options: ["fields: [:shown]"], ...withRecordInError(r) }),
  },
  "a record in an error": { styles: EXPOSED, calls: ANSWERED, draw: withRecordInError },
  "a JSON encoder": {
    hasForms: true,
    calls: ANSWERED,
    draw: (r) => {
      const row = r.chance(0.5) ? ROW : unlessAda("%Vault{shown: :broken, secret: secret}", ROW);
      return { value: r.pick([row, `[${row}]`, `%{rows: [%{row: ${row}}]}`]) };
    },
  },
  "a result_encoder": {
    hasForms: true,
    calls: ANSWERED,
    fits: (style, call) => style === "exposed" || call !== "stream",
    draw: (r, style) => ({
      value: r.pick([RECORD, ROW, unlessAda("%{shown: :broken, secret: secret}", RECORD)]),
      options: [`result_encoder: ${hook(hookModule(r, style), "public")}`],
    }),
  },
  // Its encoder gets only what the function returns, and not what it sends.
  "a result_encoder of a hand-written stream": {
    styles: BY_HAND,
    calls: ["stream"],
    draw: (r, style) => {
      const first = r.pick([RECORD, `{:ok, ${RECORD}}`]);
      const options = [`result_encoder: ${hook(hookModule(r, style), "public")}`];
      return { options, wrap: (feed) => `with({:ok, _} <- ${feed}, do: ${first})` };
    },
  },
  "an after hook": {
    hasForms: true,
    calls: HOOKED,
    draw: () => ({ value: RECORD, options: [`after_execute: ${hook("Vault.Local", "mask", ":sound")}`] }),
  },
  "an after hook on the code node": {
    hasForms: true,
    styles: BY_HAND,
    calls: HOOKED,
    draw: () => ({ value: RECORD, options: [`after_execute: ${hook("Vault.Remote", "mask", ":sound")}`] }),
  },
  "an after hook that fails": {
    calls: HOOKED,
    draw: (r, style) => {
      const how = r.pick([refusal(r), ":hang"]);
      const after = `after_execute: ${hook(hookModule(r, style), "mask", how)}`;
      return { value: RECORD, options: [after], hookTimeoutMs: how === ":hang" && 300 };
    },
  },
  "an after hook that rewords an error": {
    calls: HOOKED,
    draw: (r, style) => ({
      value: `if(user == "eve" or :rand.uniform(2) == 1, do: ${anyOf(SPELLED_ERRORS)}, else: %{shown: shown})`,
      error: "{:forbidden | :owned, String.t(), %{owner: String.t()}} | %{owner: [String.t()]}",
      options: [`after_execute: ${hook(hookModule(r, style), "mask", ":sound")}`],
    }),
  },
  "an error that no @spec declares": {
    calls: [...ANSWERED, "none"],
    draw: (r) => ({ value: anyOf(ERRORS), error: r.pick(VAGUE_SPECS), fails: "at once" }),
  },
  "a crash": { draw: (r) => ({ value: anyOf(CRASHES), fails: r.pick(["at once", "in an item"]) }) },
  "a result that is no JSON": {
    calls: ANSWERED,
    draw: (r) => ({ value: r.pick(["%{pair: {secret, 1}}", "[secret <> <<255>>]"]), fails: "in an item" }),
  },
  "a role": { draw: () => onlyAda({ allow: '{:role, ["admin"]}' }) },
  // Eve's token has this role, and Ada's lacks it.
  "a role in the scope": { styles: EXPOSED, draw: () => onlyAda({ allow: '{:scope_role, ["member"]}' }) },
  "an argument": { draw: () => onlyAda({ allow: '{:arg, "owner"}' }) },
  "allow: :nobody": { styles: EXPOSED, draw: () => ({ allow: ":nobody", admits: [] }) },
  "a callback": {
    draw: (r, style) => onlyAda({ allow: `{:callback, ${hook(hookModule(r, style), "allowed?", refusal(r))}}` }),
  },
  "a before hook": {
    draw: (r, style) => onlyAda({ options: [`before_execute: ${hook(hookModule(r, style), "before", refusal(r))}`] }),
  },
  // Both releases have the same attribute. The gateway cannot see such a change in a hand-written FunConfig.
  "a function that the callback calls": {
    styles: EXPOSED,
    isNew: true,
    draw: () => {
      const allow = "{:callback, {Vault.Policy, :allowed?, []}}";
      return onlyAda({ allow, before: { allow } });
    },
  },
  "a function that the before hook calls": {
    styles: EXPOSED,
    isNew: true,
    draw: () => {
      const options = ["before_execute: {Vault.Policy, :before}"];
      return onlyAda({ options, before: { options } });
    },
  },
};

function drawOne(r, number, means, style, call, form) {
  const { draw, isNew = r.chance(0.25) } = MEANS[means];
  const isOpen = style === "exposed" && r.chance(0.3);
  const plain = {
    value: "%{shown: shown}",
    allow: isOpen ? ":anyone" : ":any_authenticated",
    options: [],
    admits: style === "exposed" ? ["ada", "eve", ...(isOpen ? ["guest", "banned"] : [])] : USERS.slice(0, -1),
    pauseMs: r.pick([0, 0, 30]),
    wrap: FORMS[form]?.wrap ?? ((value) => value),
    spec: FORMS[form]?.spec ?? ((type) => type),
  };
  const own = draw(r, style);
  const strict = { ...plain, ...own };
  const releases = [isNew ? { ...plain, ...own.before } : strict, strict];
  return { number, name: `f${number}`, means: form ? `${means}, ${form}` : means, style, call, isNew, releases };
}

// Returns the functions. `releases` has what each of the two releases makes of one.
function drawFunctions(r) {
  const functions = [];
  const add = (...what) => functions.push(drawOne(r, functions.length, ...what));
  for (const [means, { styles = [...EXPOSED, ...BY_HAND], calls = CALLS, fits, hasForms }] of Object.entries(MEANS))
    for (const style of styles) {
      const hasStyle = (call) => style === "exposed" || (call !== "live" && call !== "download");
      const possible = calls.filter((call) => hasStyle(call) && (fits?.(style, call) ?? true));
      for (const call of possible) add(means, style, call);
      for (const form of hasForms ? Object.keys(FORMS) : []) {
        const call = r.pick(possible.filter((one) => FORMS[form].fits(style, one)));
        if (call) add(means, style, call, form);
      }
    }
  return functions;
}

// ---- Elixir ----

const CALL_OPTIONS = { retried: ["retry: 3"], async: ["response_type: :async"], none: ["response_type: :none"] };

function optionsOf({ call }, { options, hookTimeoutMs }) {
  return [...(CALL_OPTIONS[call] ?? []), ...options, `hook_timeout: ${hookTimeoutMs || 60000}`];
}

function bodyOf({ number, style, call }, { value, fails, admits, pauseMs, wrap }) {
  const items = `Stream.map(1..3, fn _ -> ${value} end)`;
  const byCall = {
    stream: style === "exposed" ? items : `Vault.feed(caller, fn -> ${value} end)`,
    download: `Beamgate.Files.download_url({__MODULE__, :content, [${items}]}, "export.txt")`,
  };
  return `  user = caller.user_id
  {shown, secret} = Vault.enter(${number}, ${JSON.stringify(admits)}, user, era, holds)
  _ = {owner, shown, secret, Process.sleep(${pauseMs})}
  ${fails === "at once" && style === "exposed" ? value : wrap(byCall[call] ?? value)}`;
}

const errorOf = ({ error = ":not_found" }) => `{:error, ${error}}`;

function exposedSource(f, release) {
  const live = f.call === "live" ? ["live: {Vault, :subscribe, [:owner]}"] : [];
  const result = release.spec(f.call === "stream" ? "Enumerable.t(term)" : "term");
  return `@spec ${f.name}(Beamgate.Service.caller(), String.t(), integer, boolean) :: ${result} | ${errorOf(release)}
@expose ${[`allow: ${release.allow}`, ...optionsOf(f, release), ...live].join(", ")}
def ${f.name}(caller, owner, era, holds) do\n${bodyOf(f, release)}\nend`;
}

function handWrittenSource(f, release) {
  const callback = /^\{:callback, (.*)\}$/.exec(release.allow)?.[1];
  const permission = callback ? `permission_callback: ${callback}` : `check_permission: ${release.allow}`;
  // A sender that dies before the gateway has monitored it leaves its stream to the timeout.
  const stream = f.call === "stream" ? ["response_type: :stream", `timeout: ${release.fails ? 1000 : 120000}`] : [];
  return `@spec ${f.name}(String.t(), integer, boolean, map) :: term | ${errorOf(release)}
@configs {:${f.name}, [${[permission, ...optionsOf(f, release), ...stream].join(", ")}]}
def ${f.name}(owner, era, holds, caller) do\n${bodyOf(f, release)}\nend`;
}

// `release` is 0 or 1.
const sourceOf = (f, release) => (f.style === "exposed" ? exposedSource : handWrittenSource)(f, f.releases[release]);

const exposedModule = (name, include, sources) => `defmodule ${name} do
use Beamgate.Service, name: "vault", timeout: 120_000, scope: {Vault.Scope, :for_caller}, include: [${include}]
def content(items), do: Stream.map(items, &inspect/1)
${sources.join("\n\n")}
end`;

const handWrittenModule = (sources) => `defmodule Vault.ByHand do
Module.register_attribute(__MODULE__, :configs, accumulate: true)
${sources.join("\n\n")}

def get_config do
  usual = %PhoenixGenApi.Structs.FunConfig{service: "vault", nodes: {Node, :list, []}, choose_node_mode: :random,
    timeout: 120_000, response_type: :sync, request_info: true, arg_orders: ~w(owner era holds),
    arg_types: %{"owner" => :string, "era" => :num, "holds" => :boolean}}
  own = fn {name, more} -> Enum.into(more, %{request_type: "#{name}", mfa: {__MODULE__, name, []}}) end
  {:ok, Enum.map(@configs, &Map.merge(usual, own.(&1)))}
end
end`;

const hooksModule = (name) => `defmodule ${name} do
defdelegate allowed?(request, how), to: Vault
defdelegate before(request, config, how), to: Vault
defdelegate public(value), to: Vault
defdelegate mask(request, config, response, how), to: Vault
end`;

const policyModules = (admitted) => `defmodule Vault.Rule, do: def(admits?(user), do: user in ~w(${admitted}))
defmodule Vault.Policy do
def allowed?(request), do: Vault.Rule.admits?(request.user_id)
def before(request, config), do: if(allowed?(request), do: {:ok, request, config}, else: {:error, :refused})
end`;

// What a hot upgrade replaces. It leaves the hand-written FunConfigs, whose old permissions would apply to new code.
const UPGRADED = ["Vault.Changing", "Vault.Rule"];

// Returns the source of each folder of code: what both releases share, each one's own, and that of the code node.
function sourcesOf(functions) {
  const sources = (release, belongs) => functions.filter(belongs).map((f) => sourceOf(f, release));
  const exposed = (release, isNew) => sources(release, (f) => f.style === "exposed" && f.isNew === isNew);
  const own = (release, admitted) => [
    policyModules(admitted),
    exposedModule("Vault.Changing", "", exposed(release, true)),
    handWrittenModule(sources(release, (f) => f.style !== "exposed")),
  ];
  const api = exposedModule("Vault.API", "Vault.Changing, Vault.ByHand", exposed(0, false));
  const shared = [hooksModule("Vault.Local"), api];
  const folders = { shared, release0: own(0, "ada eve"), release1: own(1, "ada"), code: [hooksModule("Vault.Remote")] };
  return Object.fromEntries(Object.entries(folders).map(([name, modules]) => [name, modules.join("\n\n")]));
}

module.exports = { UPGRADED, USERS, drawFunctions, sourceOf, sourcesOf };
