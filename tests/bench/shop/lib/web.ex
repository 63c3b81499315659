defmodule Shop.Channel do
  @moduledoc false
  use Phoenix.Channel

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}

  @impl true
  def handle_in("echo", payload, socket), do: {:reply, {:ok, payload}, socket}
end

defmodule Shop.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("room:*", Shop.Channel)

  @impl true
  def connect(_params, socket, _info), do: {:ok, socket}

  @impl true
  def id(_socket), do: nil
end

defmodule Shop.Endpoint do
  @moduledoc """
  A page that sleeps 50 ms, and a socket. `/compute?US` starts 300 processes, each of which computes so long at a time.
  """
  use Phoenix.Endpoint, otp_app: :shop

  socket("/socket", Shop.Socket)
  plug(:answer)

  defp answer(conn, _options) do
    for _ <- 1..300, conn.request_path == "/compute", do: spawn(fn -> compute(String.to_integer(conn.query_string)) end)
    Process.sleep(50)
    send_resp(conn, 200, conn.request_path)
  end

  defp compute(slice_us) do
    spin_until(:erlang.monotonic_time(:microsecond) + slice_us)
    :erlang.yield()
    compute(slice_us)
  end

  defp spin_until(us), do: :erlang.monotonic_time(:microsecond) < us and spin_until(us)
end
