# The application of pair.exs.

defmodule Pair.Socket do
  use Phoenix.Socket

  channel("room:*", Pair.Channel)

  def connect(params, socket, _info) do
    Process.sleep(String.to_integer(params["ms"] || "0"))
    {:ok, socket}
  end

  def id(_socket), do: nil
end

defmodule Pair.Channel do
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, socket}

  def handle_in("where", _, socket), do: {:reply, {:ok, %{node: node()}}, socket}

  def handle_in("drain", _, socket) do
    send(socket.transport_pid, :socket_drain)
    {:noreply, socket}
  end
end

defmodule Pair.Endpoint do
  use Phoenix.Endpoint, otp_app: :pair

  socket("/socket", Pair.Socket, longpoll: true)
end

# Holds the gateways' collectors up, so that each answers a probe only after a second and a half.
defmodule Pair.Slow do
  def start do
    collectors = Enum.filter(Process.list(), &match?({_, :collect, 2}, :proc_lib.translate_initial_call(&1)))
    :persistent_term.put(__MODULE__, for(collector <- collectors, do: spawn(fn -> hold(collector) end)))
  end

  def stop, do: Enum.each(:persistent_term.get(__MODULE__), &Process.exit(&1, :kill))

  defp hold(collector) do
    :erlang.suspend_process(collector)
    until(fn -> probed?(collector) end)
    Process.sleep(1500)
    :erlang.resume_process(collector)
    until(fn -> Process.info(collector, :status) == {:status, :waiting} end)
    hold(collector)
  end

  defp probed?(collector), do: collector |> Process.info(:messages) |> elem(1) |> List.keymember?(:probe, 0)
  defp until(check), do: check.() || (Process.sleep(1) && until(check))
end
