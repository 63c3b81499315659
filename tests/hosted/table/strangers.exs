# An application that makes ordinary mistakes, for tests/e2e/support/strangers.js. A request for /stranger/MISTAKE/WHO
# is answered with the cookie who=WHO and the text "WHO ADDRESS", followed by all that its process has of other requests.

defmodule Strangers do
  import Plug.Conn

  def call(%{path_info: ["stranger", mistake, who]} = conn) do
    address = List.first(get_req_header(conn, "x-forwarded-for")) || "#{:inet.ntoa(conn.remote_ip)}"
    text = Enum.join([who, address | inherited(mistake)], " ")
    Process.put(:who, who)
    :pg.join(:waiting, :strangers, self())
    make(mistake, put_resp_cookie(conn, "who", who), text)
  end

  # A process that has served a request is still in the group. The wait is that of a controller for its messages.
  defp inherited(mistake) do
    used = if self() in :pg.get_local_members(:waiting, :strangers), do: ["a used process"], else: []
    message = receive(do: ({:private, text} -> ["a message for #{text}"]), after: (wait_ms(mistake) -> []))
    used ++ message ++ List.wrap(Process.get(:who))
  end

  defp wait_ms("listens"), do: 10
  defp wait_ms(_), do: 0

  defp make(plain, conn, text) when plain in ["none", "listens"], do: send_resp(conn, 200, text)
  defp make("large", conn, text), do: send_resp(conn, 200, String.pad_trailing(text, 300_000))
  defp make("hints", conn, text), do: conn |> inform(103, [{"link", "</a.css>"}]) |> send_resp(200, text)
  defp make("stream", conn, text), do: conn |> send_chunked(200) |> chunk(text) |> elem(1)
  defp make("reads", conn, text), do: conn |> read_all() |> send_resp(200, text)
  defp make("reads_late", conn, text), do: conn |> send_resp(200, text) |> read_all()

  defp make("file", conn, text) do
    path = Path.join(System.fetch_env!("PAGES_DIR"), "stranger-#{System.pid()}-#{System.unique_integer()}")
    File.write!(path, text)
    tap(send_file(conn, 200, path), fn _ -> spawn(fn -> Process.sleep(20_000) && File.rm(path) end) end)
  end

  # Only old versions of Bandit let another process answer.
  defp make("delegates", conn, text) do
    Task.await(Task.async(fn -> try_to_send(conn, text) end), :infinity) || send_resp(conn, 200, text)
  end

  defp make("timer", conn, text) do
    for ms <- [1, 5, 20], do: Process.send_after(self(), {:private, text}, ms)
    send_resp(conn, 200, text)
  end

  # These mistakes go on with the conn that they had before the answer.
  defp make(mistake, conn, text) do
    sent = send_resp(conn, 302, text)
    Process.sleep(3)

    case mistake do
      "twice" -> send_resp(conn, 200, "private to #{text}")
      "twice_as_stream" -> conn |> send_chunked(200) |> tap(&chunk(&1, "private to #{text}"))
      "twice_by_task" -> tap(sent, fn _ -> spawn(fn -> try_to_send(conn, "private to #{text}") end) end)
      "raises" -> raise "the response was already sent"
      "exits" -> Process.exit(self(), :kill)
      "works_on" -> tap(sent, fn _ -> Process.sleep(300) end)
    end
  end

  defp try_to_send(conn, text) do
    send_resp(conn, 200, text)
  rescue
    _ -> nil
  end

  defp read_all(conn) do
    {tag, _, conn} = read_body(conn)
    if tag == :more, do: read_all(conn), else: conn
  end
end
