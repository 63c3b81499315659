# Puts the numbers of Phoenix's unreleased long polling around the stand-in's. It is stricter than Phoenix, which
# would repeat or drop messages: a wrong number ends the session, so that a test notices it.
defmodule StandIn.NumberedPolls do
  def start, do: Agent.start(fn -> %{} end, name: __MODULE__)

  def accepts?(_conn, nil), do: true
  def accepts?(%{method: "GET"} = conn, token), do: conn.params["phx:ack"] == "#{add({:sent, token}, 0)}"
  def accepts?(%{method: "POST"} = conn, token), do: conn.params["phx:seq"] == "#{add({:received, token}, 1)}"

  def number(%{token: token, messages: messages} = answer),
    do: Map.put(answer, :last, add({:sent, token}, length(messages)))

  def number(answer), do: answer

  defp add(key, count) do
    Agent.get_and_update(__MODULE__, fn counts ->
      sum = Map.get(counts, key, 0) + count
      {sum, Map.put(counts, key, sum)}
    end)
  end
end
