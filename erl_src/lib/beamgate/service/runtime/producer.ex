defmodule Beamgate.Service.Runtime.Producer do
  @moduledoc false
  # Sends the items of an Enumerable as the chunks of a stream (F-204).
  #
  # The gateway holds chunks back until the call has returned, so a process of its own, the producer, calls the function
  # and reads the Enumerable. A subscription that the function makes thus belongs to the reader. A second process, the
  # relay, watches the client, since the producer's mailbox is the application's.

  # The time for the next item after the client has left. Only an Enumerable that yields one can run its cleanup.
  @halt_timeout_ms 1000

  @doc "Calls `function`. Returns its error, raises its exception, or returns once its items are about to be sent."
  @spec start(%{:stream_pid => pid(), optional(atom()) => term()}, (() -> term())) :: tuple()
  def start(%{stream_pid: _} = info, function) do
    call = self()
    callers = [call | Process.get(:"$callers", [])]

    {producer, monitor} =
      spawn_monitor(fn ->
        Process.put(:"$callers", callers)
        produce(function, call, info)
      end)

    receive do
      {^producer, outcome} ->
        Process.demonitor(monitor, [:flush])
        answer(outcome)

      {:DOWN, ^monitor, _, _, reason} ->
        exit(reason)
    end
  end

  @typep outcome :: :streams | {:returned, tuple()} | {:raised, :error | :exit | :throw, term(), Exception.stacktrace()}

  @spec answer(outcome()) :: tuple()
  defp answer(:streams), do: {:ok, :"$no_chunk"}
  defp answer({:returned, error}), do: error
  defp answer({:raised, kind, reason, stack}), do: crash(kind, reason, stack)

  # A thrown value may hold items, which have passed neither `fields` nor an encoder.
  @dialyzer {:no_return, crash: 3}
  @spec crash(:error | :exit | :throw, term(), Exception.stacktrace()) :: no_return()
  defp crash(:throw, _, stack), do: :erlang.raise(:error, {:nocatch, :redacted}, stack)
  defp crash(kind, reason, stack), do: :erlang.raise(kind, reason, stack)

  @spec produce((() -> term()), pid(), map()) :: term()
  defp produce(function, call, info) do
    function.()
  catch
    kind, reason -> send(call, {self(), {:raised, kind, reason, __STACKTRACE__}})
  else
    {:ok, items} -> send_items(items, call, info)
    error when is_tuple(error) -> send(call, {self(), {:returned, error}})
    items -> send_items(items, call, info)
  end

  @spec send_items(Enumerable.t(), pid(), map()) :: no_return()
  defp send_items(items, call, info) do
    producer = self()
    relay = spawn(fn -> begin_relay(producer, info.stream_pid, info[:item_encoder]) end)
    receive do: ({^relay, :cont} -> send(call, {producer, :streams}))

    Enumerable.reduce(items, {:cont, nil}, fn item, _ ->
      send(relay, {:result, item})
      receive do: ({^relay, next} -> {next, nil})
    end)

    send(relay, :complete)
    # A process that the function has linked must not outlive the stream.
    exit(:shutdown)
  catch
    kind, reason ->
      {reason, stack} = without_token({reason, __STACKTRACE__}, info)
      crash(kind, reason, stack)
  end

  # The node logs a crash of the producer, whose reason may hold the caller (H-204).
  @spec without_token(term(), map()) :: term()
  defp without_token(term, %{session: token}) when byte_size(token) >= 16 do
    asterisks = :binary.copy("*", byte_size(token))
    term |> :erlang.term_to_binary() |> :binary.replace(token, asterisks, [:global]) |> :erlang.binary_to_term()
  end

  defp without_token(term, _), do: term

  @spec begin_relay(pid(), pid(), encoder()) :: term()
  defp begin_relay(producer, client, encoder) do
    Process.monitor(producer)
    Process.monitor(client)
    send(producer, {self(), :cont})
    relay(producer, client, encoder)
  end

  @spec relay(pid(), pid(), encoder()) :: term()
  defp relay(producer, client, encoder) do
    receive do
      {:result, item} ->
        {item, encoder} = encode(item, client, encoder)
        send(client, {:result, item})
        send(producer, {self(), :cont})
        relay(producer, client, encoder)

      :complete ->
        send(client, :complete)

      {:DOWN, _, _, ^producer, {%{__exception__: true} = exception, _stack}} ->
        send(client, {:error, exception})

      {:DOWN, _, _, ^producer, reason} ->
        send(client, {:error, {:exit, reason}})

      {:DOWN, _, _, ^client, _} ->
        halt(producer)
    end
  end

  # Only a gateway that can read encoded items names an encoder (E-2364). It loads that module when it first gets a struct.
  @typep encoder :: {module(), state :: term()} | nil

  @spec encode(term(), pid(), encoder()) :: {term(), encoder()}
  defp encode(item, _, nil), do: {item, nil}

  defp encode(item, client, {module, state}) do
    {item, state} = if :erlang.module_loaded(module), do: module.stream_item(item, client, state), else: {item, state}
    {item, {module, state}}
  end

  @spec halt(pid()) :: term()
  defp halt(producer) do
    receive do
      {:result, _} -> send(producer, {self(), :halt})
      _ended -> :ok
    after
      @halt_timeout_ms -> Process.exit(producer, :kill)
    end
  end
end
