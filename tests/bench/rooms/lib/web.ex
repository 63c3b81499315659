defmodule Rooms.Presence do
  @moduledoc false
  use Phoenix.Presence, otp_app: :rooms, pubsub_server: Rooms.PubSub
end

defmodule Rooms.Channel do
  @moduledoc false
  # Confirms each edit when it has given it to the store that ROOMS_STORE names. The ledger shows which pushes ran.
  use Phoenix.Channel

  @impl true
  def join("idle", _params, socket), do: {:ok, socket}

  def join(topic, %{"user" => user}, socket) do
    Process.flag(:trap_exit, store() == "channel")
    {:ok, _} = Rooms.Presence.track(self(), "present:#{topic}", user, %{})
    {:ok, assign(socket, room: Rooms.Room.find(topic), draft: [])}
  end

  @impl true
  def handle_in("edit", %{"id" => id}, socket) do
    socket = put(store(), id, socket)
    Process.sleep(10)
    {:reply, File.write!("ledger", "#{id}\n", [:append, :raw]), socket}
  end

  def handle_in("edits", _payload, socket), do: {:reply, {:ok, %{edits: stored(store(), socket)}}, socket}
  def handle_in("work", %{"ms" => ms}, socket), do: {:reply, Process.sleep(ms), socket}

  @impl true
  def terminate(_reason, %{assigns: %{draft: [_ | _] = ids}}) do
    Process.sleep(Rooms.number("ROOMS_SAVE_MS"))
    Rooms.Journal.write(Enum.map(ids, &[&1, "\n"]))
  end

  def terminate(_reason, _socket), do: :ok

  defp store, do: System.get_env("ROOMS_STORE", "room")

  defp put("channel", id, socket), do: assign(socket, :draft, [id | socket.assigns.draft])

  defp put(store, id, socket) do
    case store do
      "room" -> GenServer.call(socket.assigns.room, {:edit, id})
      "oban" -> Task.start(fn -> Oban.insert!(Oban.Job.new(%{id: id}, worker: "Edit", queue: queue())) end)
      "ledger" -> :ok
      _ -> Rooms.Journal.note(id)
    end

    socket
  end

  defp stored("room", socket), do: GenServer.call(socket.assigns.room, :edits)
  defp stored("ledger", _socket), do: lines("ledger")
  defp stored("channel", socket), do: socket.assigns.draft ++ lines("journal")

  defp stored("oban", _socket),
    do: List.flatten(Rooms.Repo.query!("select args->>'id' from oban_jobs where queue = $1", [queue()]).rows)

  defp stored(_journal, _socket), do: with(:ok <- Rooms.Journal.save(), do: lines("journal"))

  defp lines(file), do: if(File.exists?(file), do: String.split(File.read!(file), "\n"), else: [])

  # All deploys share the database, and each has a folder of its own.
  defp queue, do: Path.basename(File.cwd!())
end

defmodule Rooms.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("*", Rooms.Channel)

  @impl true
  def connect(_params, socket) do
    if System.get_env("ROOMS_OBAN"), do: Rooms.Repo.query!("select 1")
    {:ok, socket}
  end

  @impl true
  def id(_socket), do: nil
end

defmodule Rooms.PacedSocket do
  @moduledoc false
  use Phoenix.Socket

  channel("idle", Rooms.Channel)

  @impl true
  def connect(_params, socket), do: {:ok, socket}

  @impl true
  def id(_socket), do: nil
end

defmodule Rooms.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :rooms

  # Phoenix drains its sockets in this order.
  socket("/live", Phoenix.LiveView.Socket)
  socket("/paced", Rooms.PacedSocket, drainer: [batch_size: 3, batch_interval: 1000])
  socket("/socket", Rooms.Socket)

  plug(:answer)

  defp answer(conn, _options) do
    case conn.path_info do
      ["slow", ms] -> Process.sleep(String.to_integer(ms))
      ["console"] -> {:ok, _} = Application.ensure_all_started(:iex)
      ["stop"] -> with :ok <- Rooms.Journal.save(), do: System.stop()
      _ -> :ok
    end

    send_resp(conn, 200, "done")
  end
end

defmodule Rooms.Admin do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :rooms

  socket("/admin", Rooms.Socket)
end
