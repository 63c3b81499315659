defmodule Blog.FileController do
  @moduledoc "The control for files, which takes a multipart form and sends a file."
  use Phoenix.Controller, formats: [:json]

  alias Blog.Messages

  plug :authenticate

  @spec create(Plug.Conn.t(), map) :: Plug.Conn.t()
  def create(conn, %{"file" => file}), do: json(conn, Messages.take_file(file))

  @spec show(Plug.Conn.t(), map) :: Plug.Conn.t()
  def show(conn, %{"bytes" => bytes}), do: send_download(conn, Messages.stored_file(String.to_integer(bytes)))

  @spec authenticate(Plug.Conn.t(), term) :: Plug.Conn.t()
  defp authenticate(conn, _options) do
    ["Bearer " <> token] = get_req_header(conn, "authorization")
    {:ok, user} = Phoenix.Token.verify(conn, "user socket", token)
    assign(conn, :user_id, user)
  end
end
