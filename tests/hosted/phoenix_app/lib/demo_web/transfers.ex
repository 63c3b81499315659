defmodule DemoWeb.Transfers do
  @moduledoc "Sends the file LARGE_FILE and takes uploads, for tests/bench/pages.js."
  import Plug.Conn

  def init(options), do: options

  def call(%{method: "GET"} = conn, _), do: send_file(conn, 200, System.fetch_env!("LARGE_FILE"))

  def call(conn, options) do
    case read_body(conn, length: 1_000_000) do
      {:more, _, conn} -> call(conn, options)
      {:ok, _, conn} -> send_resp(conn, 200, "")
    end
  end
end
