defmodule Beamgate.Service.Runtime.ScopeCheck do
  @moduledoc false
  # Builds the scope of a running stream again in each period, and ends the stream if that is refused (F-5410).
  #
  # Between two checks there is only a timer, whose message has all the state. It goes to the stream's relay, and so ends
  # with the stream. A check runs in a process of its own, and tells a refusal to the gateway, so no item waits for it.

  # Twice the timeout of Ecto's queries, so that a slow database raises first.
  @timeout_ms 30_000
  @interrupted {:error, {:exit, {:shutdown, :scope_changed}}}

  @typedoc "An `{:error, reason}`, or an exception with a 4xx status, ends the stream. Any other outcome lets it go on."
  @type check :: (() -> term())
  @typedoc "`last` is the process that watches the previous check."
  @type state :: %{check: check(), interval_ms: pos_integer(), client: pid(), callers: [pid()], last: pid() | nil}

  @doc "Notes the check of the stream whose function this process is about to call."
  @spec keep(check()) :: term()
  def keep(check), do: Process.put(__MODULE__, check)

  @doc """
  Has `{ScopeCheck, state}` sent to `relay` when the first check is due, if this process has noted one and the gateway
  asks for it. The time is drawn, since all clients start their streams at once after a deploy.
  """
  @spec start(pid(), request_info :: map()) :: term()
  def start(relay, info) do
    check = Process.delete(__MODULE__)
    interval_ms = info[:scope_check_interval_ms]

    if check && interval_ms do
      callers = [self() | Process.get(:"$callers", [])]
      state = %{check: check, interval_ms: interval_ms, client: info.stream_pid, callers: callers, last: nil}
      # This leaves the state of :rand to the application.
      Process.send_after(relay, {__MODULE__, state}, 1 + :erlang.phash2(make_ref(), interval_ms))
    end
  end

  @doc "Starts the check that is due, unless the last one still runs, and sets the timer for the next. It does not wait."
  @spec run(state()) :: reference()
  def run(state) do
    is_busy = state.last != nil and Process.alive?(state.last)
    last = if is_busy, do: state.last, else: spawn(fn -> watch(state) end)
    Process.send_after(self(), {__MODULE__, %{state | last: last}}, state.interval_ms)
  end

  @doc "Interrupts a stream for anyone whose user has become a guest, so that its client can start it again as one."
  @spec compare(had_scope :: boolean(), struct() | nil) :: :ok | {:error, term()}
  def compare(true, nil), do: @interrupted
  def compare(_, _), do: :ok

  @typep verdict :: :passed | {:refused, {:error, term()}} | {:undecided, cause :: String.t()}

  @spec watch(state()) :: term()
  defp watch(state) do
    {checker, monitor} = spawn_monitor(__MODULE__, :check_and_exit, [state])

    receive do
      {:DOWN, ^monitor, _, _, {:shutdown, {__MODULE__, verdict}}} -> act(verdict, state)
      {:DOWN, ^monitor, _, _, _} -> act({:undecided, "an exit"}, state)
    after
      @timeout_ms ->
        Process.exit(checker, :kill)
        act({:undecided, "a timeout"}, state)
    end
  end

  @doc "The process of one check. Its exit also ends the processes that the check has linked."
  @spec check_and_exit(state()) :: no_return()
  def check_and_exit(state) do
    Process.put(:"$callers", state.callers)
    exit({:shutdown, {__MODULE__, judge(state.check)}})
  end

  # An exception or the reason of an exit may hold the session's token, so no verdict has either.
  @spec judge(check()) :: verdict()
  defp judge(check) do
    check.()
  catch
    :error, {:badfun, ^check} -> {:refused, @interrupted}
    :error, reason -> judge_exception(Exception.normalize(:error, reason))
    kind, _ -> {:undecided, if(kind == :exit, do: "an exit", else: "a throw")}
  else
    # The stream's function has run.
    {:error, %{beamgate_not_run: _} = refusal} -> {:refused, {:error, Map.delete(refusal, :beamgate_not_run)}}
    {:error, _} = error -> {:refused, error}
    _ -> :passed
  end

  # The gateway makes an error of the status, as it does for an exception of a call.
  @spec judge_exception(Exception.t()) :: verdict()
  defp judge_exception(%module{} = exception) do
    case status(exception) do
      status when status in 400..499 ->
        {:refused, {:error, Map.put(RuntimeError.exception(inspect(module)), :plug_status, status)}}

      _ ->
        {:undecided, inspect(module)}
    end
  end

  @spec status(Exception.t()) :: term()
  defp status(exception) do
    # The project may lack Plug.
    if Code.ensure_loaded?(Plug.Exception),
      do: apply(Plug.Exception, :status, [exception]),
      else: Map.get(exception, :plug_status)
  end

  @spec act(verdict(), state()) :: term()
  defp act(:passed, _), do: :ok
  defp act({:refused, error}, state), do: send(state.client, error)

  defp act({:undecided, cause}, state) do
    {:module, module} = Function.info(state.check, :module)
    :logger.warning("a stream of #{inspect(module)} goes on unchecked until the next try, after #{cause} in its check")
  end
end
