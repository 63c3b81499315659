# The services of two logins, for the lists of functions that channels have.
defmodule LoginsService.Front do
  @moduledoc false
  use Beamgate.Service, name: "front"

  @spec who(Beamgate.Service.caller()) :: String.t()
  @expose allow: :any_authenticated
  def who(caller), do: "user #{caller.user_id}"

  @spec count() :: integer()
  @expose allow: :anyone
  def count, do: 1
end

defmodule LoginsService.Office do
  @moduledoc false
  use Beamgate.Service, name: "office"

  @spec who(Beamgate.Service.caller()) :: String.t()
  @expose allow: :any_authenticated
  def who(caller), do: "admin #{caller.user_id}"

  @spec count() :: integer()
  @expose allow: :anyone
  def count, do: 2
end

defmodule LoginsService.Twins do
  @moduledoc false

  def get_config do
    stream = [service: "twins", response_type: :stream]

    {:ok,
     for(name <- ~w(a b), do: Map.put(HttpService.fun("#{name}:changes", :table, [], stream), :beamgate_twin, true))}
  end
end

defmodule LoginsService.Aliases do
  @moduledoc false
  # The before hook of each function puts that of the same name in its place, which another service has.

  def get_config,
    do: {:ok, for(name <- ~w(front office), do: fun("aliases", name, before_execute: {__MODULE__, :rename}))}

  def rename(request, config), do: {:ok, request, fun(config.request_type, "table", [])}
  defp fun(service, name, more), do: HttpService.fun(name, :table, [], [service: service] ++ more)
end
