// Writes a Phoenix project whose size is one number, S: S services of ten functions, 2.5 S schemas whose associations
// form cycles, and 20 S small modules. Half of the encoders include associations, each context calls the next, and
// every tenth service has a guard. It has the lines that `mix beamgate.install` and `mix phx.gen.release` write.
//
// The gateway takes the JWTs of http_client.js: post(server, "/rpc/s0/get", {id: 1}) calls a guarded function, and
// "/rpc/s1/get" one without a guard. GET / is a controller's page.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");
const { JSON_STAND_IN, dependency } = require("./mix_project");

const STAND_IN = `Code.require_file("${ROOT}/tests/hosted/standin/load.exs")`;
const PACKAGES = { phoenix: "~> 1.8.0", bandit: "~> 1.5", jason: "~> 1.4", ecto: "~> 3.13" };
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));
const schemaCount = (size) => Math.ceil(2.5 * size);

// ---- The contexts

const utility = (n) => `defmodule Grown.Util${n} do
  def label(text), do: "#{text} ${n}"
end
`;

function schema(n, { size, real }) {
  const [parent, owner] = [n + 2, 7 * (n >> 1) + 4].map((other) => `Grown.Record${other % schemaCount(size)}`);
  const ecto = `use Ecto.Schema
  @type t :: %__MODULE__{}

  schema "records${n}" do
    field :title, :string
    field :rank, :integer
    belongs_to :parent, ${parent}
    belongs_to :owner, ${owner}
  end`;
  const plain = `defstruct [:id, :title, :rank, :parent, :owner]

  @type t :: %__MODULE__{
          id: integer(),
          title: String.t() | nil,
          rank: integer() | nil,
          parent: ${parent}.t() | nil,
          owner: ${owner}.t() | nil
        }`;
  return `defmodule Grown.Record${n} do
  @derive {Jason.Encoder, only: [:id, :title, :rank${n % 2 ? "" : ", :parent, :owner"}]}
  ${real ? ecto : plain}
end
`;
}

// Each service has a schema of its own, whose encoder includes the associations.
const recordOf = (n) => `Grown.Record${2 * n}`;

const context = (n, { size }) => `defmodule Grown.Context${n} do
  alias ${recordOf(n)}, as: Record

  @type attrs :: %{required(:title) => String.t(), optional(:rank) => integer() | nil}

  def get(id), do: %Record{id: id, title: Grown.Util${20 * n}.label("record"), rank: 1, parent: nil, owner: nil}
  def list(count), do: for(id <- 1..count//1, do: get(id))
  def change(id, attrs), do: {:ok, struct!(get(id), attrs)}
  def next_title(id), do: Grown.Context${(n + 1) % size}.get(id).title
  def member?(user_id), do: user_id not in [nil, "stranger"]
  def subscribe(_scope), do: :ok
end
`;

const SCOPE = `defmodule Grown.Scope do
  defstruct [:user_id]
  @type t :: %__MODULE__{user_id: String.t()}

  def for_caller(%{user_id: id}), do: if(id && Grown.Context0.member?(id), do: %__MODULE__{user_id: id})
end
`;

const GUARD = `defmodule Grown.Guard do
  def allowed?(request), do: request.user_id != "barred" and Grown.Context0.member?(request.user_id)
end
`;

// ---- The web part

const [ID, ATTRS, FOUND] = ["pos_integer()", "Context.attrs()", "{:ok, Record.t()} | {:error, :not_found}"];
const FIELDS = "fields: [:id, :title, :rank]";
// Each has its name, arguments, result, body and further options.
const FUNCTIONS = [
  ["get", { id: ID }, FOUND, "{:ok, Context.get(id)}", "read_only: true"],
  ["list", { count: "1..100" }, "[Record.t()]", "Context.list(count)", `${FIELDS}, live: {Context, :subscribe}`],
  ["latest", {}, "[Record.t()]", "Context.list(3)", `${FIELDS}, live: {Context, :subscribe}`],
  ["create", { attrs: ATTRS }, FOUND, "Context.change(1, attrs)", FIELDS],
  ["update", { id: ID, attrs: ATTRS }, FOUND, "Context.change(id, attrs)", FIELDS],
  ["rename", { id: ID, title: "String.t()" }, FOUND, "Context.change(id, %{title: title})", FIELDS],
  ["delete", { id: ID }, FOUND, "{:ok, Context.get(id)}", "fields: [:id]"],
  ["search", { text: "String.t()" }, "[Record.t()]", "Context.list(byte_size(text))"],
  ["parent", { id: ID }, "Record.t() | nil", "Context.get(id).parent"],
  ["next_title", { id: ID }, "String.t()", "Context.next_title(id)"],
];

// Returns a service's source. With several `copies` of the ten functions, the later ones have a number in their names.
function service(n, { expose = true, copies = 1 } = {}) {
  const allow = n % 10 ? ":any_authenticated" : "{:callback, {Grown.Guard, :allowed?, []}}";
  const definitions = times(copies, (copy) =>
    FUNCTIONS.map(([name, args, result, body, options]) => {
      const head = (list) => `${name}${copy || ""}(${list.join(", ")})`;
      return `
  @doc "Serves ${name} for the records of context ${n}."
  @spec ${head(["Scope.t()", ...Object.values(args)])} :: ${result}
  ${expose ? `@expose allow: ${allow}${options ? `, ${options}` : ""}` : ""}
  def ${head(["%Scope{}", ...Object.keys(args)])}, do: ${body}
`;
    }),
  );
  return `defmodule GrownWeb.Service${n} do
  alias Grown.Context${n}, as: Context
  alias ${recordOf(n)}, as: Record
  alias Grown.Scope

  ${expose ? `use Beamgate.Service, name: "s${n}", scope: {Scope, :for_caller}` : ""}
${definitions.flat().join("")}end
`;
}

const CONTROLLER = `defmodule GrownWeb.PageController do
  def home(conn, _params), do: Plug.Conn.send_resp(conn, 200, "a page")
end
`;

const endpoint = ({ real, umbrella }) => `defmodule GrownWeb.Endpoint do
  use Phoenix.Endpoint, otp_app: :${umbrella ? "grown_web" : "grown"}

  ${real ? "if code_reloading?, do: plug(Phoenix.CodeReloader)" : ""}
  plug :route

  defp route(conn, _), do: GrownWeb.PageController.home(conn, %{})
end
`;

const APPLICATION = `defmodule GrownWeb.Application do
  use Application

  def start(_, _),
    do: Supervisor.start_link([{Phoenix.PubSub, name: Grown.PubSub}, GrownWeb.Endpoint], strategy: :one_for_one)
end
`;

// ---- The stand-ins

// The stand-in's endpoint has no listener of its own.
const STAND_IN_APPLICATION = `defmodule GrownWeb.Application do
  use Application

  def start(_, _) do
    ${STAND_IN}
    StandIn.PubSub.start(Grown.PubSub)
    Supervisor.start_link([%{id: :endpoint, start: {__MODULE__, :start_endpoint, []}}], strategy: :one_for_one)
  end

  def start_endpoint do
    {:ok, endpoint} = Phoenix.Endpoint.start_link(GrownWeb.Endpoint, [])
    http = GrownWeb.Endpoint.config(:http)
    island = [transport_module: ThousandIsland.Transports.TCP, transport_options: [ip: http[:ip]]]
    options = [plug: {GrownWeb.Endpoint, []}, port: http[:port], thousand_island_options: island]
    if GrownWeb.Endpoint.config(:server), do: {:ok, _} = Supervisor.start_child(endpoint, {Bandit, options})
    {:ok, endpoint}
  end
end
`;

const PHX_SERVER = `defmodule Mix.Tasks.Phx.Server do
  use Mix.Task

  def run(args) do
    System.put_env("PHX_SERVER", "true")
    Application.put_env(:phoenix, :serve_endpoints, true, persistent: true)
    Mix.Tasks.Run.run(if(Code.ensure_loaded?(IEx) and IEx.started?(), do: [], else: ["--no-halt"]) ++ args)
  end
end
`;

// Jason, with an encoder that can be derived.
const JASON = `${JSON_STAND_IN.slice(0, JSON_STAND_IN.indexOf("defmodule Jason")).replace("StandIn.Json", "Jason.Text")}
defprotocol Jason.Encoder do
  def encode(value, options)
end

defimpl Jason.Encoder, for: Any do
  defmacro __deriving__(module, _struct, only: keys) do
    quote do
      defimpl Jason.Encoder, for: unquote(module) do
        def encode(value, _options), do: Jason.encode!(Map.take(value, unquote(keys)))
      end
    end
  end

  def encode(value, _options), do: raise(Protocol.UndefinedError, protocol: @protocol, value: value)
end

defmodule Jason do
  def encode!(term), do: IO.iodata_to_binary(write(term))
  def decode!(text), do: Jason.Text.decode(text)

  defp write(%_{} = struct), do: Jason.Encoder.encode(struct, [])
  defp write(%{} = map), do: [?{, Enum.map_intersperse(map, ?,, fn {k, v} -> [write("#{k}"), ?:, write(v)] end), ?}]
  defp write(list) when is_list(list), do: [?[, Enum.map_intersperse(list, ?,, &write/1), ?]]
  defp write(other), do: Jason.Text.encode(other)
end
`;

// ---- The project

// DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
function packages() {
  const { DEPS_DIR } = process.env;
  const source = (name) => (DEPS_DIR ? `path: "${DEPS_DIR}/${name}", override: true` : `"${PACKAGES[name]}"`);
  return Object.keys(PACKAGES).map((name) => `{:${name}, ${source(name)}}`);
}

function mixFile(name, project, application) {
  return `defmodule ${name}.MixProject do
  use Mix.Project

  def project do
    [
      version: "0.1.0",
      ${project.join(",\n      ")}
    ]
  end

  def application, do: [${application}]
end
`;
}

function mixFiles({ real, umbrella }) {
  const deps = (up, ...more) =>
    `deps: [${[`{:beamgate, path: "${up}vendor/beamgate"}`, ...(real ? packages() : []), ...more].join(", ")}]`;
  const release = `steps: [:assemble, &Beamgate.Release.serve/1], include_erts: false`;
  const root = (more = "") => [
    `aliases: ["phx.server": "beamgate.server"]`,
    `beamgate: [config: "rel/beamgate.yml", types: "assets/beamgate.ts"]`,
    `releases: [grown: [${release}${more}]]`,
    ...(real ? ["listeners: [Phoenix.CodeReloader]"] : []),
  ];
  const head = real ? "" : `${STAND_IN}\n\n${PHX_SERVER}\n`;
  const web = "mod: {GrownWeb.Application, []}, extra_applications: [:logger, :crypto]";
  if (!umbrella) return { "mix.exs": head + mixFile("Grown", ["app: :grown", deps(""), ...root()], web) };
  const shared = { build_path: "_build", config_path: "config/config.exs", deps_path: "deps", lockfile: "mix.lock" };
  const child = (app) => [`app: :${app}`, ...Object.entries(shared).map(([key, name]) => `${key}: "../../${name}"`)];
  const ofRelease = `, applications: [grown_web: :permanent], overlays: "apps/grown_web/rel/overlays"`;
  const webProject = [...child("grown_web"), deps("../../", "{:grown, in_umbrella: true}")];
  return {
    "mix.exs": head + mixFile("Grown.Umbrella", [`apps_path: "apps"`, deps(""), ...root(ofRelease)], ""),
    "apps/grown/mix.exs": mixFile("Grown", [...child("grown"), deps("../../")], ""),
    "apps/grown_web/mix.exs": `${real ? "" : `${STAND_IN}\n\n`}${mixFile("GrownWeb", webProject, web)}`,
  };
}

function configFiles({ real, umbrella }) {
  const endpointOf = `config :${umbrella ? "grown_web" : "grown"}, GrownWeb.Endpoint`;
  return {
    "config/config.exs": `import Config

config :logger, level: :warning
${real ? "config :phoenix, json_library: Jason" : ""}

${endpointOf},
  adapter: Bandit.PhoenixAdapter,
  code_reloader: ${real && "config_env() == :dev"},
  url: [host: "localhost"],
  check_origin: false,
  pubsub_server: Grown.PubSub
`,
    "config/runtime.exs": `import Config

${endpointOf}, http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.get_env("PORT", "4000"))]
if System.get_env("PHX_SERVER"), do: ${endpointOf.replace("config ", "config(")}, server: true)
`,
    "rel/beamgate.yml": `sockets:
  - path: /calls
    auth: [{type: jwt, algorithm: HS256, secret: ${"s".repeat(32)}}]
    channels: [{topic: "api:*"}]
http_api: {path: /rpc}
mcp: {path: /mcp, functions: ["*/*"]}
services:
  - {otp_app: ${umbrella ? "[grown, grown_web]" : "grown"}, nodes: ["\${BEAMGATE_NODE}"]}
`,
  };
}

const SERVER = `#!/bin/sh
set -eu

cd -P -- "$(dirname -- "$0")"
PHX_SERVER=true exec ./grown start
`;

// Writes the project into `dir`, and returns the paths of its sources. A file that is right stays untouched, so Mix
// keeps what it has compiled there.
// umbrella: the contexts are in the application grown, and the services in grown_web.
// real: it depends on Phoenix, Bandit, Jason and Ecto, and not on our stand-ins.
// expose: false leaves out `use Beamgate.Service` and `@expose`.
// tree: the checkout whose package it gets.
function growProject(dir, { size, umbrella = false, real = false, expose = true, tree = ROOT }) {
  const options = { size, umbrella, real, expose };
  const [core, web] = umbrella ? ["apps/grown/", "apps/grown_web/"] : ["", ""];
  const names = {
    utility: (n) => `${core}lib/grown/util${n}.ex`,
    schema: (n) => `${core}lib/grown/record${n}.ex`,
    context: (n) => `${core}lib/grown/context${n}.ex`,
    service: (n) => `${web}lib/grown_web/service${n}.ex`,
    scope: () => `${core}lib/grown/scope.ex`,
    guard: () => `${core}lib/grown/guard.ex`,
    controller: () => `${web}lib/grown_web/page_controller.ex`,
  };
  const each = (count, name, make) => Object.fromEntries(times(count, (n) => [name(n), make(n, options)]));
  const files = {
    ...mixFiles(options),
    ...configFiles(options),
    ...each(20 * size, names.utility, utility),
    ...each(schemaCount(size), names.schema, schema),
    ...each(size, names.context, context),
    ...each(size, names.service, service),
    ...(real ? {} : { [`${core}lib/jason.ex`]: JASON }),
    [names.scope()]: SCOPE,
    [names.guard()]: GUARD,
    [names.controller()]: CONTROLLER,
    [`${web}lib/grown_web/endpoint.ex`]: endpoint(options),
    [`${web}lib/grown_web/application.ex`]: real ? APPLICATION : STAND_IN_APPLICATION,
    [`${web}rel/overlays/bin/server`]: SERVER,
  };
  for (const [name, text] of Object.entries(files)) {
    const file = path.join(dir, name);
    if (fs.existsSync(file) && fs.readFileSync(file, "utf8") === text) continue;
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, text, { mode: text === SERVER ? 0o755 : 0o644 });
  }
  dependency(dir, "", tree);
  return Object.fromEntries(Object.entries(names).map(([kind, name]) => [kind, (n) => path.join(dir, name(n))]));
}

module.exports = { growProject, service };
