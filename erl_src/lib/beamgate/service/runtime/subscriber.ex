defmodule Beamgate.Service.Runtime.Subscriber do
  @moduledoc false
  # The process that holds a twin's subscription, and tells the twin of each message that it does not ignore (F-7400).
  # It is a process of its own because only the end of a process undoes every kind of subscription.

  @rest_after_ms 50

  @typedoc "The subscribing function, with the process dictionary in which its scope was built."
  @type subscription :: {(() -> term()), dictionary :: [{term(), term()}]}
  @type failure :: {:error, term()} | {:raised, :error | :exit | :throw, term(), Exception.stacktrace()} | :timeout
  @type filter :: (term() -> term()) | nil

  @doc "Takes the subscribing function. It may need what the scope's function has stored here, such as Ecto's tenant."
  @spec subscription((() -> term())) :: subscription()
  def subscription(function), do: {function, Process.get()}

  @doc "Subscribes in a new process that is linked to the caller. After a failure, that process has ended."
  @spec start(subscription(), timeout()) :: {:ok, pid()} | failure()
  def start({function, dictionary}, timeout) do
    twin = self()
    callers = [twin | Process.get(:"$callers", [])]
    arguments = [twin, function, dictionary ++ ["$callers": callers]]
    # The link alone would not tell of a function that ends its process with the reason `:normal`.
    {subscriber, monitor} = Process.spawn(__MODULE__, :init, arguments, [:link, :monitor])
    outcome = await_outcome(subscriber, monitor, timeout)
    Process.demonitor(monitor, [:flush])
    outcome
  end

  @spec await_outcome(pid(), reference(), timeout()) :: {:ok, pid()} | failure()
  defp await_outcome(subscriber, monitor, timeout) do
    receive do
      {^subscriber, :ok} ->
        {:ok, subscriber}

      {^subscriber, failure} ->
        stop(subscriber)
        failure

      {:DOWN, ^monitor, _, _, reason} ->
        {:raised, :exit, reason, []}
    after
      timeout ->
        stop(subscriber, :kill)
        :timeout
    end
  end

  @doc "Ends the caller's subscriber and the processes that it has linked. Returns once the subscriber is gone."
  @spec stop(pid(), :shutdown | :kill) :: :ok
  def stop(subscriber, reason \\ :shutdown) do
    monitor = Process.monitor(subscriber)
    Process.unlink(subscriber)
    Process.exit(subscriber, reason)
    receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
  end

  @doc "The subscriber's process."
  @spec init(pid(), (() -> term()), [{term(), term()}]) :: no_return()
  def init(twin, function, dictionary) do
    for {key, value} <- dictionary, do: Process.put(key, value)
    {outcome, filter} = subscribe(function)
    send(twin, {self(), outcome})
    :erlang.hibernate(__MODULE__, :listen, [twin, filter])
  end

  @spec subscribe((() -> term())) :: {:ok | failure(), filter()}
  defp subscribe(function) do
    function.()
  catch
    kind, reason -> {{:raised, kind, reason, __STACKTRACE__}, nil}
  else
    {:error, _} = error -> {error, nil}
    {:ignore, filter} when is_function(filter, 1) -> {:ok, filter}
    _ -> {:ok, nil}
  end

  @doc "The subscriber's loop, which is public so that it can wake from hibernation."
  @spec listen(pid(), filter()) :: no_return()
  def listen(twin, filter) do
    receive do
      # The subscribing function may have made this process trap exits.
      {:EXIT, ^twin, reason} ->
        exit(reason)

      message ->
        unless ignores?(filter, message), do: send(twin, :changed)
        listen(twin, filter)
    after
      @rest_after_ms -> :erlang.hibernate(__MODULE__, :listen, [twin, filter])
    end
  end

  # A needless notice costs one call, while a missing one leaves the page stale.
  @spec ignores?(filter(), term()) :: boolean()
  defp ignores?(nil, _), do: false

  defp ignores?(filter, message) do
    filter.(message) == true
  catch
    _, _ -> false
  end
end
