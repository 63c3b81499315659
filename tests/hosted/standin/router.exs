# Phoenix's router, for routes to plugs, and the signed session of a LiveView's page.

defmodule Phoenix.Router do
  defmacro __using__(_) do
    quote do
      import Phoenix.Router, only: [get: 3, get: 4, put: 3, forward: 2]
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

  defmacro forward(path, plug), do: quote(do: @routes({:*, unquote(path), unquote(plug), [], []}))

  defmacro __before_compile__(_), do: quote(do: def(__routes__, do: Enum.reverse(@routes)))

  def route_info(router, method, segments, _host) do
    Enum.find_value(router.__routes__(), :error, fn {verb, path, plug, argument, options} ->
      pattern = String.split(path, "/", trim: true)

      if (verb == method and fits?(pattern, segments)) or (verb == :* and List.starts_with?(segments, pattern)),
        do: Map.merge(options[:metadata] || %{}, %{route: path, plug: plug, plug_opts: argument})
    end)
  end

  def dispatch(conn, router) do
    conn = conn |> Plug.Conn.put_private(:phoenix_router, router) |> Plug.Conn.put_private(router, conn.script_name)

    case route_info(router, conn.method, Enum.map(conn.path_info, &URI.decode/1), conn.host) do
      %{plug: plug, plug_opts: argument, route: route} = info ->
        :telemetry.execute([:phoenix, :router_dispatch, :start], %{}, Map.put(info, :conn, conn))
        forwards? = Enum.any?(router.__routes__(), &match?({:*, ^route, _, _, _}, &1))
        {base, rest} = Enum.split(conn.path_info, if(forwards?, do: length(String.split(route, "/")) - 1, else: 0))
        plug.call(%{conn | script_name: conn.script_name ++ base, path_info: rest}, plug.init(argument))

      :error ->
        Plug.Conn.send_resp(conn, 404, "404.html")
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
