# Every question that decides about access, and every way not to answer it with a yes: how/2 gives the yes that belongs to
# the question in a way that is none.

defmodule GuardService do
  @moduledoc false

  def before(request, config), do: how(request.args["msg"], {:ok, request, config})
  def allowed?(request), do: how(request.args["msg"], true)
  def connect(%{"how" => how}, _info), do: how(how, {:ok, %{user_id: "u1"}})
  def join(_topic, %{"how" => how}, _socket), do: how(how, {:ok, %{}})
  def origin?(uri), do: uri.host |> String.trim_trailing(".example") |> how(true)

  # What is remembered of it may have become wrong.
  def change_mind(to), do: :persistent_term.put(:guard_service_mind, to)

  # Whoever was asked to be late says yes only after this.
  def catch_up, do: Application.put_env(:guard_service, :round, round_now() + 1)

  defp round_now, do: Application.get_env(:guard_service, :round, 0)

  defp await_round_after(round) do
    Process.sleep(10)
    if round_now() > round, do: :ok, else: await_round_after(round)
  end

  defp how("fickle", yes), do: if(:persistent_term.get(:guard_service_mind, :yes) == :yes, do: yes)
  defp how("yes", yes), do: yes
  defp how("throw", yes), do: throw(yes)
  defp how("exit", yes), do: exit(yes)
  defp how("raise", yes), do: :erlang.error(yes)
  defp how("late", yes), do: with(:ok <- await_round_after(round_now()), do: yes)
  defp how("wrapped", yes), do: [yes]
  defp how("nothing", _yes), do: nil
  defp how("ok", _yes), do: :ok
end
