# A service and a Phoenix application whose parts a test breaks by name, with Trouble.set/2.

defmodule Trouble do
  def set(name, {:raise, percent}), do: set(name, {:raise, percent, :atomics.new(1, [])})
  def set(name, how), do: :persistent_term.put({Trouble, name}, how)
  def get(name), do: :persistent_term.get({Trouble, name}, nil)

  @doc "Returns `result`, unless the part of that name is broken."
  def unless_broken(name, result) do
    case get(name) do
      nil -> result
      :raise -> raise "the secret database is away"
      :exit -> exit(:noproc)
      {:raise, percent, count} -> if turn?(count, percent), do: raise("the secret database is away"), else: result
      :hang -> Process.sleep(100) && unless_broken(name, result)
      {:stall, ms} -> Process.sleep(ms) && raise "the secret database is away"
      {:return, other} -> other
    end
  end

  defp turn?(count, percent), do: rem(:atomics.add_get(count, 1, percent), 100) < percent

  @functions ~w(plain raises exits tuple slow hooked guarded limited finds spread
                hangs late flaky pending)

  def offer(service), do: unless_broken(service, {:ok, Enum.map(@functions, &config(service, &1))})

  defp config(service, name) do
    hooks = %{"hooked" => [before_execute: {Trouble, :hook}], "guarded" => [permission_callback: {Trouble, :allow, []}]}
    config = TestPusher.fun(service, name, :echo, [], timeout: if(name in ~w(slow spread), do: 1000, else: 60_000))
    nodes = if name == "spread", do: [:"a@127.0.0.1", :"b@127.0.0.1"], else: [node()]
    struct!(config, [mfa: {Trouble, :unless_broken, [name, {:ok, 1}]}, nodes: nodes] ++ Map.get(hooks, name, []))
  end

  def hook(request, config), do: unless_broken("hook", {:ok, request, config})
  def allow(_request), do: unless_broken("callback", true)
  def connect(%{"user" => user}, _info), do: unless_broken("connect function", {:ok, %{user_id: user}})
  def join("asked:known", _payload, socket), do: unless_broken("join function", {:ok, socket.assigns})
end

defmodule Trouble.Channel do
  use Phoenix.Channel

  def join(topic, _payload, socket), do: Trouble.unless_broken("join " <> topic, {:ok, socket})

  def handle_in(_event, _payload, socket),
    do: Trouble.unless_broken("event " <> socket.topic, {:reply, {Trouble.unless_broken("reply", :ok), %{}}, socket})
end

# It has the topics of a LiveView, and breaks in the way that its join names.
defmodule Trouble.Live do
  use Phoenix.Channel

  def join(_topic, %{"as" => name}, socket) do
    if name == "timer", do: Process.send_after(self(), :tick, 2000)
    Trouble.unless_broken("mount " <> name, {:ok, socket})
  end

  def handle_in(event, _payload, socket), do: Trouble.unless_broken("live " <> event, {:reply, {:ok, %{}}, socket})
  def handle_info(:tick, socket), do: Trouble.unless_broken("live tick", {:noreply, socket})
end

defmodule Trouble.Page do
  def init(name), do: name
  def call(conn, name), do: Plug.Conn.send_resp(conn, Trouble.unless_broken("route #{name}", 200), "#{node()}")
end

defmodule Trouble.Export do
  def init(name), do: name

  def call(conn, name) do
    {:ok, conn} = conn |> Plug.Conn.send_chunked(200) |> Plug.Conn.chunk("a,b")
    Process.sleep(50)
    Trouble.unless_broken("route #{name}", conn)
  end
end

defmodule Trouble.V1 do
  use Phoenix.Router

  get("/users/:id", Trouble.Page, :v1)
end

defmodule Trouble.V2 do
  use Phoenix.Router

  get("/users/:id", Trouble.Page, :v2)
end

defmodule Trouble.Router do
  use Phoenix.Router

  put("/shop/basket/:id", Trouble.Page, :basket)
  get("/shop/orders", Trouble.Page, :orders)
  get("/shop/export", Trouble.Export, :export)
  get("/shop/stock/:id", Trouble.Page, :stock)
  forward("/shop/v1", Trouble.V1)
  forward("/shop/v2", Trouble.V2)
  put("/shop/pay/:id", Trouble.Page, :pay)
  get("/shop/über/注文", Trouble.Page, :wide)
  get("/shop/up", Trouble.Page, :up)
  get("/shop/members/:id", Trouble.Page, :members)
  get("/shop/cart", Trouble.Page, :cart, metadata: %{phoenix_live_view: {ShopWeb.CartLive, :show, [], %{}}})
  for name <- ~w(a b c d), do: get("/shop/all/#{name}", Trouble.Page, :all)
end

defmodule Trouble.Socket do
  use Phoenix.Socket

  channel("room:*", Trouble.Channel)
  channel("hall:*", Trouble.Channel)
  channel("slow:*", Trouble.Channel)
  channel("lv:*", Trouble.Live)

  def connect(params, socket, _info), do: Trouble.unless_broken("connect #{params["as"]}", {:ok, socket})
  def id(_socket), do: nil
end

defmodule Trouble.Shut do
  use Phoenix.Socket

  def connect(_params, _socket, _info), do: :error
  def id(_socket), do: nil
end

defmodule Trouble.Raw do
  def child_spec(_), do: :ignore
  def connect(_), do: {:ok, nil}
  def init(state), do: {:ok, state}
  def handle_in(_frame, state), do: Trouble.unless_broken("raw", {:stop, {:shutdown, :done}, state})
  def handle_info(_message, state), do: {:ok, state}
  def terminate(_reason, _state), do: :ok
end

defmodule Trouble.ErrorView do
  def render(template, _assigns), do: template
end

defmodule Trouble.Endpoint do
  use Phoenix.Endpoint, otp_app: :trouble

  socket("/app", Trouble.Socket, longpoll: true)
  socket("/raises", Trouble.Socket, [])
  socket("/refuses", Trouble.Socket, [])
  socket("/raw", Trouble.Raw, [])
  socket("/shut", Trouble.Shut, [])
  socket("/hangs", Trouble.Socket, [])
  socket("/checked", Trouble.Socket, websocket: [check_origin: true])

  plug(:page)

  def start, do: Supervisor.restart_child(Trouble.App, __MODULE__)
  def stop, do: Supervisor.terminate_child(Trouble.App, __MODULE__)

  defp page(%{path_info: ["page"]} = conn, _) do
    status = Trouble.unless_broken("page", 200)
    if status == 200, do: Process.sleep(String.to_integer("0" <> conn.query_string))
    Plug.Conn.send_resp(conn, status, "#{node()}")
  end

  defp page(%{path_info: ["shop" | _]} = conn, _), do: Trouble.Router.call(conn, [])
  defp page(%{path_info: ["images", _]} = conn, _), do: Plug.Conn.send_resp(conn, 200, "#{node()}")

  defp page(%{path_info: ["events"]} = conn, _) do
    conn = conn |> Plug.Conn.put_resp_header("content-type", "text/event-stream") |> Plug.Conn.send_chunked(200)
    {:ok, conn} = Plug.Conn.chunk(conn, "#{node()}")
    Process.sleep(60_000)
    conn
  end

  defp page(%{path_info: ["broken"]} = conn, _),
    do: conn |> Plug.Conn.put_resp_header("x-request-id", "F7abc") |> Plug.Conn.send_resp(500, "#{node()}")

  defp page(%{path_info: ["secure"], scheme: :http} = conn, _),
    do: conn |> Plug.Conn.put_resp_header("location", "https://shop.test/secure") |> Plug.Conn.send_resp(301, "")

  defp page(%{path_info: ["stream"]} = conn, _), do: conn |> Plug.Conn.send_chunked(200) |> stream(100)

  defp page(%{path_info: ["upload"]} = conn, _) do
    {:ok, _body, conn} = Plug.Conn.read_body(conn)
    Plug.Conn.send_resp(conn, 200, "")
  end

  defp page(conn, _), do: Plug.Conn.send_resp(conn, 404, "Not Found")

  defp stream(conn, left) do
    Process.sleep(50)

    case Plug.Conn.chunk(conn, "more") do
      {:ok, conn} when left > 0 -> stream(conn, left - 1)
      _ -> conn
    end
  end
end

defmodule Trouble.App do
  use Application

  @impl true
  def start(_type, _arguments), do: Supervisor.start_link([Trouble.Endpoint], strategy: :one_for_one, name: __MODULE__)
end
