# Phoenix's router, for routes to plugs, and the signed session of a LiveView's page.

defmodule Phoenix.Router do
  defmacro __using__(_) do
    quote do
      import Phoenix.Router, only: [get: 3, get: 4, put: 3]
      Module.register_attribute(__MODULE__, :routes, accumulate: true)
      @before_compile Phoenix.Router
      def init(options), do: options
      def call(conn, _options), do: Phoenix.Router.dispatch(conn, __MODULE__)
    end
  end

  defmacro get(path, plug, argument, options \\ []),
    do: quote(do: @routes({"GET", unquote(path), unquote(plug), unquote(argument), unquote(options)}))

  defmacro put(path, plug, argument),
    do: quote(do: @routes({"PUT", unquote(path), unquote(plug), unquote(argument), []}))

  defmacro __before_compile__(_), do: quote(do: def(__routes__, do: Enum.reverse(@routes)))

  def route_info(router, method, segments, _host) do
    Enum.find_value(router.__routes__(), :error, fn {verb, path, plug, argument, options} ->
      if verb == method and fits?(String.split(path, "/", trim: true), segments),
        do: Map.merge(options[:metadata] || %{}, %{route: path, plug: plug, plug_opts: argument})
    end)
  end

  def dispatch(conn, router) do
    conn = conn |> Plug.Conn.put_private(:phoenix_router, router) |> Plug.Conn.put_private(router, conn.script_name)

    case route_info(router, conn.method, conn.path_info, conn.host) do
      %{plug: plug, plug_opts: argument} -> plug.call(conn, plug.init(argument))
      :error -> Plug.Conn.send_resp(conn, 404, "404.html")
    end
  end

  defp fits?([":" <> _ | pattern], [_ | path]), do: fits?(pattern, path)
  defp fits?([part | pattern], [part | path]), do: fits?(pattern, path)
  defp fits?(pattern, path), do: pattern == [] and path == []
end

# A token has a constant for a signature.
defmodule Phoenix.LiveView.Static do
  def sign_token(_endpoint, data), do: "signed." <> Base.url_encode64(:erlang.term_to_binary(data))

  def verify_token(_endpoint, "signed." <> data), do: {:ok, :erlang.binary_to_term(Base.url_decode64!(data))}
  def verify_token(_endpoint, _token), do: {:error, :invalid}
end
