defmodule Beamgate.Gen.Login do
  @moduledoc false
  # One way to log in to the application, with the `Caller` and the socket that stand for it (F-5602).

  alias Beamgate.Gen.{App, ScopeStruct, Source}

  defstruct [:user, :id, :table, :scope, :accounts, :auth, :caller, :socket, :path, :team, other_paths: []]

  @typedoc "A scope that adds a team to a login's. Clients name the team by `argument`, and `getter` may load it."
  @type team :: %{key: atom(), argument: atom(), type: String.t(), getter: String.t(), caller: App.target()}
  @typedoc """
  `user` is the schema's singular. `accounts` and `auth` are what `phx.gen.auth` has written, or nil. `scope` is the
  application's struct, or else the `Caller`. `other_paths` are the sockets of the other logins.
  """
  @type t :: %__MODULE__{
          user: atom(),
          id: String.t(),
          table: String.t(),
          scope: module(),
          accounts: Source.t() | nil,
          auth: Source.t() | nil,
          caller: App.target(),
          socket: App.target(),
          path: String.t(),
          team: team() | nil,
          other_paths: [String.t()]
        }

  @doc "Returns the application's scope of this name, or the default one, or nil if it has none."
  @spec scope!(App.t(), String.t() | nil) :: keyword() | nil
  def scope!(app, nil),
    do: Enum.find(Keyword.values(app.scopes), & &1[:default]) || List.first(Keyword.values(app.scopes))

  def scope!(app, name) do
    cond do
      scope = app.scopes[String.to_atom(name)] -> scope
      generated(app, String.to_atom(name)) -> [access_path: [String.to_atom(name), :id]]
      true -> Mix.raise("Unknown scope #{name} in --scope, expected one of #{inspect(Keyword.keys(app.scopes))}")
    end
  end

  @doc "Returns the login behind a scope."
  @spec read(App.t(), keyword() | nil) :: t()
  def read(app, nil), do: read(app, access_path: [:user, :id])

  def read(app, scope) do
    users = Enum.find([scope | relatives(app, scope)], &generated(app, key(&1))) || own_login(app, scope)
    if key(users) == key(scope), do: of_user(app, scope), else: with_team(of_user(app, users), app, scope)
  end

  @spec key(keyword()) :: atom()
  defp key(scope), do: hd(scope[:access_path])

  # These scopes share the struct, as that of an organization does with its user's.
  @spec relatives(App.t(), keyword()) :: [keyword()]
  defp relatives(app, scope) do
    for({_, other} <- app.scopes, other[:module] == scope[:module], do: other) |> Enum.sort_by(&(!&1[:default]))
  end

  # The default scope may be a tenant's.
  @spec own_login(App.t(), keyword()) :: keyword()
  defp own_login(app, scope) do
    relatives = relatives(app, scope)
    Enum.find(relatives, &(key(&1) == :user)) || Enum.find(relatives, scope, & &1[:default])
  end

  # Returns the context and the web module of `phx.gen.auth` for this user, or nil.
  @spec generated(App.t(), atom()) :: {Source.t(), Source.t()} | nil
  defp generated(app, user) do
    of_accounts = ~w(get_#{user}_by_session_token generate_#{user}_session_token get_#{user}_by_email get_#{user}!)a

    with [accounts] <- Enum.filter(app.sources, fn source -> Enum.all?(of_accounts, &Source.defines?(source, &1)) end),
         [auth] <- Enum.filter(app.sources, &(Source.defines?(&1, :"log_out_#{user}") and &1.text =~ "#{user}_token")) do
      {accounts, auth}
    else
      _ -> nil
    end
  end

  @spec of_user(App.t(), keyword()) :: t()
  defp of_user(app, scope) do
    user = key(scope)
    id = user_key(app, user)
    own_scope = Enum.find(Keyword.values(app.scopes), [], &(&1[:access_path] == [user, id]))
    {accounts, auth} = generated(app, user) || {nil, nil}
    caller = caller(app, user, accounts)
    {socket, path, other_paths} = socket(app, user, caller.module)

    %__MODULE__{
      user: user,
      id: "#{id}",
      table: "#{own_scope[:schema_table] || "#{user}s"}",
      scope: scope[:module] || unlisted_scope(app, user, caller) || caller.module,
      accounts: accounts,
      auth: auth,
      caller: caller,
      socket: socket,
      path: path,
      other_paths: other_paths
    }
  end

  # A `Caller` that has its own struct keeps it, since the existing services expect that.
  @spec unlisted_scope(App.t(), atom(), App.target()) :: module() | nil
  defp unlisted_scope(app, user, caller),
    do: unless(ScopeStruct.built_by_caller?(app, caller), do: ScopeStruct.find(app, user))

  # A scope's path may lead through the user to a tenant, as `[:user, :account_id]` does (F-5650).
  @spec user_key(App.t(), atom()) :: atom()
  defp user_key(app, user) do
    name = Macro.camelize("#{user}")
    schema = Enum.find(app.sources, &(List.last(Module.split(&1.module)) == name and Source.uses?(&1, [:Schema])))

    cond do
      Enum.any?(Keyword.values(app.scopes), &(&1[:access_path] == [user, :id])) -> :id
      schema -> primary_key(schema)
      match?([^user, _], app.scopes[user][:access_path]) -> List.last(app.scopes[user][:access_path])
      true -> :id
    end
  end

  @spec primary_key(Source.t()) :: atom()
  defp primary_key(schema) do
    case Regex.run(~r/^ *(?|@primary_key \{:(\w+)|field\W+(\w+).*primary_key: true)/m, schema.text) do
      [_, name] -> String.to_atom(name)
      nil -> :id
    end
  end

  @spec caller(App.t(), atom(), Source.t() | nil) :: App.target()
  defp caller(app, user, accounts) do
    finds_user = ~r/\b(find_#{user}|get_#{user}_by_session_token)\(/
    is_ours = &(Source.defines?(&1, :for_session) and Source.defines?(&1, :scope) and &1.text =~ finds_user)
    names = ["Caller", "#{Macro.camelize("#{user}")}Caller"]

    cond do
      found = Enum.find(app.sources, is_ours) -> target(found)
      accounts -> App.free_target(app, accounts.module, Path.rootname(accounts.path), names)
      true -> App.free_target(app, app.web, App.web_folder(app), names)
    end
  end

  @spec socket(App.t(), atom(), module()) :: {App.target(), path :: String.t(), other_paths :: [String.t()]}
  defp socket(app, user, caller) do
    sockets = Enum.filter(app.sources, &(Source.uses?(&1, [:Phoenix, :Socket]) and &1.text =~ "Caller.for_session("))
    {ours, others} = Enum.split_with(sockets, &Source.names?(&1, caller))
    prefix = if others == [], do: "", else: "#{user}_"
    names = for name <- ~w(APISocket CallSocket), do: Macro.camelize(prefix) <> name

    socket =
      case ours do
        [found | _] -> target(found)
        [] -> App.free_target(app, app.web, Path.join(App.web_folder(app), "channels"), names)
      end

    taken = for {path, _} <- Source.sockets(app.endpoint), do: path
    free = Enum.find(App.numbered(["/#{prefix}api_socket", "/#{prefix}call_socket"]), &(&1 not in taken))
    other_paths = for other <- others, do: mounted(app, other.module) || "/api_socket"
    {socket, mounted(app, socket.module) || free, other_paths}
  end

  @doc "Returns the path on which the endpoint has this socket, or nil."
  @spec mounted(App.t(), module()) :: String.t() | nil
  def mounted(app, socket) do
    names = [socket, Module.concat([List.last(Module.split(socket))])]
    Enum.find_value(Source.sockets(app.endpoint), fn {path, module} -> module in names && path end)
  end

  @spec with_team(t(), App.t(), keyword()) :: t()
  defp with_team(login, app, scope) do
    name = "#{Macro.camelize("#{key(scope)}")}Caller"
    namespace = Module.concat(Enum.drop(Module.split(login.caller.module), -1))
    is_ours = &(inspect(&1.module) =~ name and Source.defines?(&1, :scope))
    found = Enum.find(app.sources, is_ours)
    caller = if found, do: target(found), else: App.free_target(app, namespace, Path.dirname(login.caller.path), [name])
    team = %{key: key(scope), argument: argument(scope), type: argument_type(scope), getter: getter(scope)}
    %{login | team: Map.put(team, :caller, caller)}
  end

  @spec getter(keyword()) :: String.t()
  defp getter(scope) do
    if routes_by_key?(scope),
      do: "get_#{key(scope)}!",
      else: "get_#{key(scope)}_by_#{List.last(scope[:route_access_path])}!"
  end

  @spec routes_by_key?(keyword()) :: boolean()
  defp routes_by_key?(scope), do: scope[:route_access_path] in [nil, scope[:access_path]]

  # Clients name a team as its routes do. Functions have an `id` of their own.
  @spec argument(keyword()) :: atom()
  defp argument(scope) do
    case Regex.run(~r/:([a-z]\w*)/, scope[:route_prefix] || "") do
      [_, name] when name != "id" -> String.to_atom(name)
      _ -> key(scope)
    end
  end

  @spec argument_type(keyword()) :: String.t()
  defp argument_type(scope) do
    case routes_by_key?(scope) && scope[:schema_type] do
      type when type in [:id, :integer] -> "1..9_223_372_036_854_775_807"
      :binary_id -> "Ecto.UUID.t()"
      _ -> "String.t()"
    end
  end

  @spec target(Source.t()) :: App.target()
  defp target(source), do: Map.take(source, [:module, :path])

  @doc "Tells whether a logout broadcasts to the session's `live_socket_id`, or would if the application had one."
  @spec live_socket_id?(t()) :: boolean()
  def live_socket_id?(%{auth: nil}), do: true

  def live_socket_id?(%{auth: auth}),
    do: Source.defines?(auth, :disconnect_sessions) or auth.text =~ ~r/put_session\((conn, )?:live_socket_id/

  @doc "Returns the options of `use Beamgate.Service` that give a module this login's scope."
  @spec scope_options(t()) :: String.t()
  def scope_options(%{team: nil} = login),
    do: "scope: {#{inspect(login.scope)}, {#{inspect(login.caller.module)}, :scope}}"

  def scope_options(%{team: team} = login) do
    "#{scope_options(%{login | team: nil, caller: team.caller})},\nscope_args: [#{team.argument}: #{team.type}]"
  end
end
