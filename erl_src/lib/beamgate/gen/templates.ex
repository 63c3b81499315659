defmodule Beamgate.Gen.Templates do
  @moduledoc false
  # What `mix beamgate.gen.api` writes and prints.

  @typedoc "`new` is true for a module that does not use `Beamgate.Service` yet."
  @type service :: %{name: String.t(), module: module(), new: boolean()}
  @typedoc "`user` is the schema's singular. `disconnects` is false after `mix phx.gen.auth --no-live`."
  @type names :: %{
          app: atom(),
          defaults: String.t(),
          services: [service()],
          user: atom(),
          id: String.t(),
          table: atom(),
          scope: module(),
          accounts: module(),
          caller: module(),
          auth: module(),
          disconnects: boolean(),
          endpoint: module(),
          socket: module(),
          path: String.t()
        }

  @doc "Returns config/beamgate.yml."
  @spec config(names()) :: String.t()
  def config(names) do
    """
    # The gateway's configuration, for development, tests, types and the release.
    defaults: #{names.defaults}
    listen:
      # Your platform's router. Remove `listen` if clients reach this port directly.
      trusted_proxies: [private]
    sockets:
      - path: #{names.path}
        auth: [{type: application}] # #{inspect(names.socket)} names the caller.
        channels: [{topic: "api:*"}]
    services:
    #{Enum.map_join(names.services, "\n", &service(&1.name, &1.module))}
    """
  end

  @doc "Returns an entry of `services`."
  @spec service(String.t(), module()) :: String.t()
  def service(name, module),
    do:
      ~s(  - {service: #{inspect(name)}, module: #{inspect(module)}, function: get_config, nodes: ["${BEAMGATE_NODE}"]})

  @doc "Returns the source of the socket."
  @spec socket(names()) :: String.t()
  def socket(names) do
    """
    defmodule #{inspect(names.socket)} do
      @moduledoc "Tells beamgate who calls. The gateway itself serves this socket's channels."
      use Phoenix.Socket

      alias #{inspect(names.caller)}

      # Without the right CSRF token there is no session, and the client is a guest.
      @impl true
      def connect(_params, socket, %{session: session}) do
        caller = Caller.for_session(session["#{names.user}_token"])
    #{socket_id(names)}
    end
    """
  end

  @spec socket_id(names()) :: String.t()
  defp socket_id(%{disconnects: true}) do
    """
      {:ok, assign(socket, caller: caller, id: session["live_socket_id"])}
    end

    # A logout broadcasts "disconnect" to this id, which ends the session's streams.
    @impl true
    def id(socket), do: socket.assigns.id
    """
  end

  defp socket_id(names) do
    """
      {:ok, assign(socket, caller: caller)}
    end

    @impl true
    def id(%{assigns: %{caller: caller}}), do: caller && topic(caller.session)

    @doc "Closes the sockets of a session, and so ends its streams."
    def disconnect(token), do: #{inspect(names.endpoint)}.broadcast(topic(token), "disconnect", %{})

    defp topic(token), do: "#{names.table}_sessions:" <> Base.url_encode64(token)
    """
  end

  @doc "Returns the source of the module with the scope's function."
  @spec caller(names()) :: String.t()
  def caller(%{user: user} = names) do
    [accounts, scope] = for module <- [names.accounts, names.scope], do: List.last(Module.split(module))

    """
    defmodule #{inspect(names.caller)} do
      @moduledoc "Connects the callers of exposed functions with sessions and scopes."

      alias #{inspect(names.accounts)}
      alias #{inspect(names.scope)}

      @doc "Returns the caller with this session token, or nil. The map may also have `:roles`."
      def for_session(token) do
        if #{user} = find_#{user}(token), do: %{user_id: #{user}.#{names.id}, session: token}
      end

      @doc "Returns the caller's scope, or nil. It runs for each call, so a logout applies at once."
      def scope(%{session: get_token}), do: #{scope}.for_#{user}(find_#{user}(get_token.()))
      def scope(_guest), do: #{scope}.for_#{user}(nil)

      if Mix.env() in [:dev, :test] do
        @doc "Returns a caller with a new session, for the console and for tests."
        def log_in(email_or_id) do
          #{user} = #{accounts}.get_#{user}_by_email(email_or_id) || #{accounts}.get_#{user}!(email_or_id)
          for_session(#{accounts}.generate_#{user}_session_token(#{user}))
        end
      end

      defp find_#{user}(nil), do: nil

      defp find_#{user}(token) do
        with {#{user}, _inserted_at} <- #{accounts}.get_#{user}_by_session_token(token), do: #{user}
      end
    end
    """
  end

  @doc "Returns the instructions. Each is a paragraph, followed by indented code."
  @spec steps(names()) :: String.t()
  def steps(names) do
    """

    Add to project/0 in mix.exs, after `app:`. If it has `releases`, merge the two:

        beamgate: [config: "config/beamgate.yml", log_in: {#{inspect(names.caller)}, :log_in}],
        releases: [
          #{names.app}: [steps: [:assemble, &Beamgate.Release.copy/1], strip_beams: [keep: ["Docs", "Dbgi"]]]
        ],

    Add to #{inspect(names.endpoint)}, below @session_options:

        socket "#{names.path}", #{inspect(names.socket)},
          websocket: [connect_info: [session: @session_options]],
          longpoll: [connect_info: [session: @session_options]]

    Add to the end of test/test_helper.exs:

        Beamgate.Test.start!()
    #{for service <- names.services, service.new, do: use_step(service, names)}#{disconnect_steps(names)}
    Then mark functions with @expose, and run mix beamgate.dev in place of mix phx.server.
    """
  end

  @spec use_step(service(), names()) :: String.t()
  defp use_step(service, names) do
    """

    Add to #{inspect(service.module)}, below its aliases:

        use Beamgate.Service,
          name: #{inspect(service.name)},
          scope: {#{inspect(names.scope)}, {#{inspect(names.caller)}, :scope}}
    """
  end

  @spec disconnect_steps(names()) :: String.t()
  defp disconnect_steps(%{disconnects: true}), do: ""

  defp disconnect_steps(%{user: user} = names) do
    """

    Add to log_out_#{user}/1 in #{inspect(names.auth)}, after the token is deleted, so that a logout ends streams:

        #{user}_token && #{inspect(names.socket)}.disconnect(#{user}_token)

    The settings controller calls update_#{user}_password, and the session controller login_#{user}_by_magic_link.
    In both, replace the line that begins with `{:ok, {#{user}, _` by:

        {:ok, {#{user}, expired_tokens}} ->
          Enum.each(expired_tokens, &#{inspect(names.socket)}.disconnect(&1.token))
    """
  end
end
