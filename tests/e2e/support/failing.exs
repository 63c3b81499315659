# A service with each way in which a call can end as a 500.
defmodule Failing.Opaque do
  defstruct [:secret]
end

defmodule Failing do
  use Beamgate.Service, name: "failing", timeout: 120_000

  # Each has a function of its own, since a gateway sends only five reports for one function at a time.
  for {name, options, body} <- [
        {:raises, [], quote(do: raise("the reason"))},
        {:exits, [], quote(do: exit(:the_reason))},
        {:text, [], quote(do: {:error, "the reason"})},
        {:atom, [], quote(do: {:error, :the_reason})},
        {:internal, [], quote(do: {:error, :internal})},
        {:triple, [], quote(do: {:error, :the_reason, 1})},
        {:multi, [], quote(do: {:error, :step, "the reason", %{user: var!(password)}})},
        {:thrown, [], quote(do: throw({:error, "the reason"}))},
        {:tuple, [], quote(do: {3, var!(password)})},
        {:struct, [], quote(do: %Failing.Opaque{secret: var!(password)})},
        {:pid, [], quote(do: %{owner: self()})},
        {:linked, [], quote(do: Task.await(Task.async(fn -> raise "the reason" end), :infinity))},
        {:killed, [], quote(do: Process.exit(self(), :kill))},
        {:token, [], quote(do: {:error, "no such " <> secret(var!(caller))})},
        {:linked_token, [], quote(do: Process.exit(self(), {:unknown, secret(var!(caller))}))},
        {:later, [response_type: :async], quote(do: {:error, "the reason"})},
        {:before, [before_execute: {Failing, :crash}], 1},
        {:callback, [allow: {:callback, {Failing, :crash, [nil]}}], 1},
        {:encoder, [result_encoder: {Failing, :crash, [nil]}], 1},
        {:encoder_exits, [result_encoder: {Failing, :leave}], 1},
        {:after_crashes, [after_execute: {Failing, :crash}], 1},
        {:after_refuses, [after_execute: {Failing, :refuse}], 1},
        {:both_crash, [after_execute: {Failing, :crash}], quote(do: raise("the first reason"))},
        {:hook_after_404, [after_execute: {Failing, :crash}], quote(do: {:error, :not_found})},
        {:not_found, [], quote(do: {:error, :not_found})},
        {:thrown_value, [], quote(do: throw(1))},
        {:unavailable, [], quote(do: {:error, :unavailable})},
        {:slow, [timeout: 100], quote(do: Process.sleep(150))}
      ] do
    @spec unquote(name)(Beamgate.Service.caller(), String.t()) :: term
    @expose Keyword.merge([allow: :any_authenticated], options)
    def unquote(name)(caller, password) do
      _ = {caller, password}
      unquote(body)
    end
  end

  @spec taken(Beamgate.Service.caller()) :: {:error, {:conflict, String.t(), %{owner: String.t()}}}
  @expose allow: :any_authenticated
  def taken(caller) do
    %{"token" => name} = :erlang.binary_to_term(caller.session.())
    {:error, {:conflict, "#{name} is a member", %{owner: name}}}
  end

  @spec stream(:raise | :link | :early_link | :throw | :pid | :stop) :: Enumerable.t()
  @expose allow: :any_authenticated
  def stream(:early_link), do: item(:link)
  def stream(:throw), do: throw(:the_reason)
  def stream(how), do: Stream.map([how], &item/1)

  defp secret(caller), do: String.trim_leading(caller.session.(), "api:")

  defp item(:raise), do: raise("the reason")
  defp item(:link), do: Task.await(Task.async(fn -> raise "the reason" end), :infinity)
  defp item(:pid), do: self()
  defp item(:stop), do: exit(:shutdown)

  def crash(_, _, _ \\ nil), do: raise("the reason")
  def leave(_), do: exit(:the_reason)
  def refuse(_, _, _), do: {:error, :the_reason}
end
