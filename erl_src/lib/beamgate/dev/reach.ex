defmodule Beamgate.Dev.Reach do
  @moduledoc false
  # What the gateway of development may offer on an address that other machines reach (F-5712).

  @doc "Returns whether only this machine reaches the address."
  @spec loopback?(:inet.ip_address()) :: boolean()
  def loopback?(address), do: match?({127, _, _, _}, address) or address == {0, 0, 0, 0, 0, 0, 0, 1}

  @doc """
  Returns the configuration without the sockets that believe a client's claim, and without HTTP and MCP if they have such
  a socket's rules. It names what it leaves out. The socket on `console_path` stays, since only the admin port serves it.
  """
  @spec without_claims(map(), String.t()) :: {map(), left_out :: [String.t()]}
  def without_claims(%{"sockets" => [first | _] = sockets} = config, console_path) do
    claiming = for socket <- sockets, believes_claims?(socket), do: path(socket)
    closed = claiming -- [console_path]

    {dropped, kept} =
      for(name <- ~w(http_api mcp), is_map(config[name]), do: {name, config[name]["socket"] || path(first)})
      |> Enum.split_with(fn {_, socket} -> socket in claiming end)

    # The first socket, which is their default, may be gone.
    pinned = for {name, socket} <- kept, into: %{}, do: {name, Map.put(config[name], "socket", socket)}
    names = Enum.map(dropped, &elem(&1, 0))
    config = config |> Map.drop(names) |> Map.merge(pinned)
    {%{config | "sockets" => Enum.reject(sockets, &(path(&1) in closed))}, closed ++ names}
  end

  @spec path(map()) :: String.t()
  defp path(socket), do: socket["path"] || "/socket"

  # A value with a variable is not known yet, so whatever is not plainly safe counts.
  @spec believes_claims?(map()) :: boolean()
  defp believes_claims?(socket) do
    by_parameter =
      socket["user_id_param"] != nil or Enum.any?(List.wrap(socket["auth"]), &("#{&1["type"]}" =~ ~r/param|\$/))

    by_request = Enum.any?(List.wrap(socket["channels"]), &(&1["override_user_id"] not in [nil, true]))
    by_parameter or by_request
  end
end
