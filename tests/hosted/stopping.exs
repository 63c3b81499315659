# An application that says how it hears of its stop. It runs on Phoenix if that is in the code path, and else on the
# stand-in. stopping_node.exs starts it.

defmodule Stopping.Channel do
  use Phoenix.Channel

  # Its supervisor would not wait for terminate/2 otherwise.
  def join(_topic, _payload, socket) do
    Process.flag(:trap_exit, true)
    {:ok, socket}
  end

  def handle_in("text", %{"bytes" => bytes, "ms" => ms}, socket) do
    Process.sleep(ms)
    {:reply, {:ok, %{text: String.duplicate("x", bytes)}}, socket}
  end

  def handle_in("typing", _payload, socket) do
    IO.puts("somebody is typing")
    {:noreply, socket}
  end

  def terminate(reason, _socket), do: IO.puts("the channel ends with #{inspect(reason)}")
end

defmodule Stopping.Socket do
  use Phoenix.Socket

  channel("room:*", Stopping.Channel)
  channel("lv:*", Stopping.Channel)

  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

defmodule Stopping.PacedSocket do
  use Phoenix.Socket

  channel("room:*", Stopping.Channel)

  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

defmodule Stopping.Handler do
  def child_spec(_), do: %{id: __MODULE__, start: {Task, :start_link, [fn -> :ok end]}, restart: :transient}
  def connect(%{params: params}), do: {:ok, params["ends"]}
  def init(ends), do: {:ok, ends}
  def handle_in({data, _}, ends), do: {:push, {:text, data}, ends}
  def handle_info(_, ends), do: {:ok, ends}
  def handle_shutdown("itself"), do: {:stop, :normal, {4001, "resume"}, [{:text, "cursor 42"}], "by itself"}
  def handle_shutdown("later"), do: {:push, {:text, "cursor 43"}, "after its push"}
  def terminate(reason, ends), do: IO.puts("the handler ends #{ends} with #{inspect(reason)}")
end

defmodule Stopping.Endpoint do
  use Phoenix.Endpoint, otp_app: :stopping

  socket("/live", Stopping.Socket, websocket: true, longpoll: true)
  socket("/handler", Stopping.Handler)
  socket("/paced", Stopping.PacedSocket, drainer: [batch_size: 8, batch_interval: 1000])

  plug(:events)

  defp events(%{path_info: ["large"]} = conn, _), do: Plug.Conn.send_resp(conn, 200, String.duplicate("x", 20_000_000))

  defp events(conn, _) do
    conn = conn |> Plug.Conn.put_resp_header("content-type", "text/event-stream") |> Plug.Conn.send_chunked(200)
    {:ok, conn} = Plug.Conn.chunk(conn, "data: hello\n\n")
    {:parent, parent} = Process.info(self(), :parent)

    receive do
      {:EXIT, ^parent, :shutdown} -> conn |> Plug.Conn.chunk("data: goodbye\n\n") |> elem(1)
    end
  end
end

defmodule Stopping do
  def start(_, children), do: Supervisor.start_link(children ++ [Stopping.Endpoint], strategy: :one_for_one)
  def stop(_), do: IO.puts("the application has stopped")
end
