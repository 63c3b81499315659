defmodule Guide.Channel do
  @moduledoc "A control. Like an exposed function, it looks the session up for each call."
  use Phoenix.Channel

  @impl true
  def join("posts:" <> id, _payload, %{assigns: %{caller: %{user_id: user_id}}} = socket),
    do: if(id == "#{user_id}", do: {:ok, socket}, else: {:error, %{}})

  @impl true
  def handle_in("list_posts", _payload, socket),
    do: {:reply, {:ok, Guide.Blog.shown_posts(Guide.Scope.for_token(socket.assigns.caller.session))}, socket}
end

defmodule Guide.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("posts:*", Guide.Channel)

  @impl true
  def connect(_params, socket, %{session: %{"user_token" => token} = session}) do
    caller = %{user_id: Guide.Scope.for_token(token).user.id, session: token}
    {:ok, assign(socket, caller: caller, id: session["live_socket_id"])}
  end

  @impl true
  def id(socket), do: socket.assigns.id
end

defmodule Guide.PostsLive do
  @moduledoc "A control, which lists and follows the posts as the pages of `mix phx.gen.live` do."
  use Phoenix.LiveView

  @impl true
  def mount(_params, %{"user_token" => token}, socket) do
    scope = Guide.Scope.for_token(token)
    if connected?(socket), do: Guide.Blog.subscribe_posts(scope)
    {:ok, socket |> assign(current_scope: scope) |> stream(:posts, Guide.Blog.list_posts(scope))}
  end

  @impl true
  def render(assigns) do
    ~H"""
    <ul id="posts" phx-update="stream">
      <li :for={{id, post} <- @streams.posts} id={id}>{post.title}</li>
    </ul>
    """
  end

  @spec root(map()) :: Phoenix.LiveView.Rendered.t()
  def root(assigns) do
    ~H"""
    <meta name="csrf-token" content={Plug.CSRFProtection.get_csrf_token()} />
    {@inner_content}
    """
  end
end

defmodule Guide.Controller do
  @moduledoc "`list_posts` and `export` are controls. The other actions serve the measurement."
  use Phoenix.Controller, formats: [:json]

  @spec list_posts(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def list_posts(conn, _params),
    do: json(conn, Guide.Blog.shown_posts(Guide.Scope.for_token(get_session(conn, :user_token))))

  @spec export(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def export(conn, %{"rows" => rows, "chunk" => size}) do
    Guide.Scope.for_token(get_session(conn, :user_token))
    |> Guide.Blog.export_posts(String.to_integer(rows))
    |> Stream.map(&[Jason.encode_to_iodata!(Guide.Blog.shown(&1)), ?\n])
    |> Stream.chunk_every(String.to_integer(size))
    |> Enum.reduce(send_chunked(conn, 200), fn lines, conn -> elem({:ok, _} = chunk(conn, lines), 1) end)
  end

  @spec waiting(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def waiting(conn, _params), do: json(conn, length(Registry.lookup(Guide.PubSub, "waiting")))

  @spec log_in(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def log_in(conn, %{"id" => id}) do
    token = :crypto.hash(:sha256, id)
    socket_id = "users_sessions:#{Base.url_encode64(token)}"
    conn |> put_session(:user_token, token) |> put_session(:live_socket_id, socket_id) |> json(true)
  end

  @spec memory(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def memory(conn, _params) do
    bytes = Map.new(:erlang.memory([:total, :binary]))
    json(conn, Map.put(bytes, :hibernating, Enum.count(Process.list(), &hibernates?/1)))
  end

  @spec hibernates?(pid()) :: boolean()
  defp hibernates?(pid) do
    match?({_, {_, name, _}} when name in [:hibernate, :loop_hibernate], Process.info(pid, :current_function))
  end

  @doc "Tells each user's streams, or its channels, of a change."
  @spec change(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def change(conn, %{"to" => to}) do
    now = DateTime.utc_now(:second)
    post = %Guide.Post{id: 1, title: "A new title", publish_at: now, inserted_at: now, updated_at: now}

    for user <- 1..128 do
      case to do
        "stream" -> Phoenix.PubSub.broadcast(Guide.PubSub, "user:#{user}:posts", {:updated, post})
        "channel" -> Guide.Endpoint.broadcast("posts:#{user}", "changed", %{id: post.id})
      end
    end

    json(conn, true)
  end
end

defmodule Guide.Router do
  @moduledoc false
  use Phoenix.Router
  import Phoenix.Controller
  import Phoenix.LiveView.Router
  import Plug.Conn

  pipeline :session do
    plug(:fetch_session)
  end

  pipeline :browser do
    plug(:accepts, ["html"])
    plug(:put_root_layout, html: {Guide.PostsLive, :root})
    plug(:protect_from_forgery)
  end

  scope "/" do
    pipe_through(:session)
    get("/list_posts", Guide.Controller, :list_posts)
    get("/export/:rows/:chunk", Guide.Controller, :export)
    get("/waiting", Guide.Controller, :waiting)
    get("/log_in/:id", Guide.Controller, :log_in)
    get("/memory", Guide.Controller, :memory)
    get("/change/:to", Guide.Controller, :change)
  end

  scope "/" do
    pipe_through([:session, :browser])
    live("/posts", Guide.PostsLive)
    live("/table/:way", Guide.TableLive)
  end
end

defmodule Guide.Endpoint do
  @moduledoc "Its sockets have no timeout, so that a tab sends heartbeats only when they are measured."
  use Phoenix.Endpoint, otp_app: :guide

  @session [store: :cookie, key: "_guide_key", signing_salt: "01234567", same_site: "Lax"]
  @websocket [connect_info: [session: @session], timeout: 3_600_000]

  socket("/live", Phoenix.LiveView.Socket, websocket: @websocket)
  socket("/socket", Guide.Socket, websocket: @websocket)

  plug(Plug.RequestId)
  plug(Plug.Parsers, parsers: [:urlencoded, :json], json_decoder: Jason)
  plug(Plug.Session, @session)
  plug(Guide.Router)
end
