defmodule Blog.Controller do
  @moduledoc "The control. Like the gateway, it verifies a token, and logs no request."
  use Phoenix.Controller, formats: [:json]

  plug :authenticate

  def show(conn, %{"name" => name, "count" => count}) when name in ~w(post posts selected stored maps) do
    json(conn, apply(Blog, String.to_existing_atom(name), [count]))
  end

  defp authenticate(conn, _options) do
    ["Bearer " <> token] = get_req_header(conn, "authorization")
    {:ok, user} = Phoenix.Token.verify(conn, "user socket", token)
    assign(conn, :user_id, user)
  end
end

defmodule Blog.Router do
  @moduledoc false
  use Phoenix.Router

  post("/api/blog/:name", Blog.Controller, :show)
  post("/api/messages/:name", Blog.MessageController, :show)
  post("/files", Blog.FileController, :create)
  get("/files/:bytes", Blog.FileController, :show)
end

defmodule Blog.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :blog

  socket "/verified", Blog.Socket

  plug Plug.RequestId
  plug Beamgate.Files
  plug Plug.Parsers, parsers: [:json, {:multipart, length: 100_000_000}], json_decoder: Jason
  plug Blog.Router
end
