# Two endpoints on the real Phoenix for copied_rules.test.js, and what the libraries say about themselves. The first
# has every default, and listens on USUAL_PORT. The second sets each limit of its listener, and listens on TUNED_PORT.

# The tests' own nodes have a stand-in for Phoenix.PubSub.
Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
Application.put_env(:phoenix, :json_library, Jason)
Logger.configure(level: :critical)

tuned = [
  http_1_options: [max_request_line_length: 3000, max_header_length: 4000, max_header_count: 20],
  http_2_options: [max_header_block_size: 9000],
  thousand_island_options: [read_timeout: 4000],
  websocket_options: [max_fragmented_message_size: 70_000, max_inflate_ratio: 9, validate_text_frames: false]
]

for {endpoint, port, options} <- [{Copied.Usual, "USUAL_PORT", []}, {Copied.Tuned, "TUNED_PORT", tuned}] do
  Application.put_env(:copied, endpoint,
    adapter: Bandit.PhoenixAdapter,
    server: true,
    http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!(port))] ++ options,
    secret_key_base: String.duplicate("copied", 11),
    check_origin: false
  )
end

defmodule Copied.Library do
  @moduledoc "Each function returns names, divided by blanks, or a number."

  def callbacks(behaviour), do: words(for {name, arity} <- behaviour.behaviour_info(:callbacks), do: "#{name}/#{arity}")

  @doc "The name of a module that a gateway has loaded ends in a hash."
  def exports(prefix) do
    [module] = for {module, _} <- :code.all_loaded(), "#{module}" =~ ~r/^#{prefix}_[0-9a-f]+$/, do: module
    words(for {name, arity} <- module.module_info(:exports), do: "#{name}/#{arity}")
  end

  @doc "The keys of a type of options."
  def options(module, type) do
    {:ok, types} = Code.Typespec.fetch_types(module)
    [form] = for {_, {^type, form, []}} <- types, do: form
    words(keys(form))
  end

  defp keys({:type, _, :tuple, [{:atom, _, key}, _]}), do: [key]
  defp keys({:type, _, kind, forms}) when kind in [:list, :union], do: Enum.flat_map(forms, &keys/1)
  defp keys({:atom, _, flag}), do: [flag]

  @doc "Phoenix lists the options of a transport when it refuses one."
  def socket_options(transport) do
    Code.eval_string("""
    defmodule Copied.Refused do
      use Phoenix.Endpoint, otp_app: :copied
      socket("/", Copied.Echo, #{transport}: [no_such_option: true])
    end
    """)
  rescue
    error in ArgumentError ->
      [_, allowed] = String.split(error.message, "allowed keys are")
      words(for [_, key] <- Regex.scan(~r/:(\w+)/, allowed), do: key)
  end

  @doc "The default that the documentation of socket/3 gives for an option of the drainer."
  def drainer_default(key) do
    {:docs_v1, _, _, _, _, _, docs} = Code.fetch_docs(Phoenix.Endpoint)
    [text] = for {{:macro, :socket, 3}, _, _, %{"en" => text}, _} <- docs, do: text
    [_, number] = Regex.run(~r/`:#{key}` - [^*]*?Defaults to ([\d_]+)/, text)
    number |> String.replace("_", "") |> String.to_integer()
  end

  defp words(names), do: Enum.join(names, " ")
end

# Answers each message with its size.
defmodule Copied.Echo do
  def child_spec(_), do: :ignore
  def connect(_), do: {:ok, nil}
  def init(state), do: {:ok, state}
  def handle_in({data, _}, state), do: {:push, {:text, "#{byte_size(data)}"}, state}
  def handle_info(_, state), do: {:ok, state}
  def terminate(_, _), do: :ok
end

# Has every callback that the libraries declare today, and prints each call.
defmodule Copied.Witness do
  for {name, arity} <-
        Enum.uniq(WebSock.behaviour_info(:callbacks) ++ Phoenix.Socket.Transport.behaviour_info(:callbacks)) do
    arguments = Macro.generate_arguments(arity, __MODULE__)

    def unquote(name)(unquote_splicing(arguments)) do
      IO.puts("the handler gets #{unquote(name)}/#{unquote(arity)}")
      answer(unquote(name), unquote(arguments))
    end
  end

  defp answer(name, _) when name in [:child_spec, :drainer_spec], do: :ignore
  defp answer(:handle_in, _), do: {:ok, send(self(), :answer)}
  defp answer(:handle_info, _), do: {:push, {:text, "answer"}, nil}
  defp answer(_, _), do: {:ok, nil}
end

defmodule Copied.Pages do
  def init(options), do: options

  # The query has the options of the upgrade, as JSON.
  def call(%{path_info: ["upgrade"]} = conn, _) do
    options = for {key, value} <- Jason.decode!(URI.decode(conn.query_string)), do: {String.to_atom(key), value}
    WebSockAdapter.upgrade(conn, Copied.Echo, nil, options)
  end

  def call(conn, _), do: Plug.Conn.send_resp(conn, 200, "")
end

defmodule Copied.Usual do
  use Phoenix.Endpoint, otp_app: :copied

  socket("/echo", Copied.Echo)
  socket("/witness", Copied.Witness)
  plug(Copied.Pages)
end

defmodule Copied.Tuned do
  use Phoenix.Endpoint, otp_app: :copied

  socket("/echo", Copied.Echo)
  plug(Copied.Pages)
end

defmodule Copied do
  def start(_, _), do: Supervisor.start_link([Copied.Usual, Copied.Tuned], strategy: :one_for_one)
end

:ok = :application.load({:application, :copied, mod: {Copied, []}, applications: [:phoenix, :bandit]})
{:ok, _} = Application.ensure_all_started(:copied)
