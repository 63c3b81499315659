defmodule Beamgate.Service.Runtime.Changes do
  @moduledoc false
  # The stream of a live function's twin. Each of its items only says that the result may have changed (F-5802).

  @pause_ms 50
  @default_check_interval_ms 300_000

  @doc "Takes a call's `request_info`. A twin relies on its checks, so it has them even if the gateway asks for none."
  @spec with_checks(map()) :: map()
  def with_checks(info), do: Map.put_new(info, :scope_check_interval_ms, @default_check_interval_ms)

  @doc "Calls the live function, and tells by its result whether the caller may hear of changes (F-5803)."
  @spec admit((() -> term())) :: :ok | {:error, term()}
  def admit(function) do
    verdict(function.())
  catch
    thrown -> verdict(thrown)
  end

  @spec verdict(term()) :: :ok | {:error, term()}
  defp verdict({:error, _} = error), do: error
  defp verdict({:error, code, message}), do: {:error, {code, message}}
  defp verdict({:ok, value}) when value != nil, do: :ok
  defp verdict(nothing) when nothing in [nil, :error] or is_tuple(nothing), do: {:error, :not_found}
  defp verdict(%{__struct__: PhoenixGenApi.Structs.Response, success: false}), do: {:error, :not_found}
  defp verdict(_), do: :ok

  @doc "Takes what the subscribing function has returned in this process. Returns its error, or the notices."
  @spec follow(term()) :: Enumerable.t() | {:error, term()}
  def follow({:error, _} = error), do: error
  def follow(_subscribed), do: Stream.concat([true], Stream.repeatedly(&next_notice/0))

  # A twin may wait for hours, and would hold a function's result or a broadcast all that time.
  @spec next_notice() :: true
  defp next_notice do
    pause = :erlang.start_timer(@pause_ms, self(), :pause)

    unless drop_until(pause, false) do
      shrink()
      receive do: (_change -> :ok)
    end

    true
  end

  # From OTP 28 on, a process can hibernate with its stack. That leaves half of the heap that a collection leaves.
  @dialyzer {:no_missing_calls, shrink: 0}
  @spec shrink() :: term()
  defp shrink do
    if function_exported?(:erlang, :hibernate, 0), do: apply(:erlang, :hibernate, []), else: :erlang.garbage_collect()
  end

  # Tells whether any message has come before the timer's. That one queues with the others, so a flood cannot delay it.
  @spec drop_until(reference(), boolean()) :: boolean()
  defp drop_until(timer, has_changed) do
    receive do
      {:timeout, ^timer, :pause} -> has_changed
      _change -> drop_until(timer, true)
    end
  end
end
