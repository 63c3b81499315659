# The service of guests.test.js and client_transports.test.js. The node "strict" stands for a release that denies more.
defmodule Club.Policy do
  @moduledoc false
  def not_banned?(request), do: request.user_id != "banned"
  def lenient?(_request), do: node() != :"strict@127.0.0.1"
  def hook(request, config), do: if(lenient?(request), do: {:ok, request, config}, else: {:error, :closed})
  def changing_hook(request, config), do: hook(request, %{config | timeout: 50_000})
end

defmodule Club do
  @moduledoc false
  use Beamgate.Service, name: "club", timeout: 60_000

  @spec log_in(Beamgate.Service.caller()) :: String.t()
  @expose allow: :anyone
  def log_in(caller), do: caller.user_id || "guest"

  @spec me(Beamgate.Service.caller()) :: String.t()
  @expose allow: :any_authenticated
  def me(caller), do: caller.user_id

  @spec staff() :: true
  @expose allow: {:role, ["admin"]}
  def staff, do: true

  @spec unbanned() :: true
  @expose allow: {:callback, {Club.Policy, :not_banned?, []}}
  def unbanned, do: true

  @spec judged() :: String.t()
  @expose allow: {:callback, {Club.Policy, :lenient?, []}}
  def judged do
    Process.sleep(5)
    "#{node()}"
  end

  @spec judged_async() :: String.t()
  @expose allow: {:callback, {Club.Policy, :lenient?, []}}, response_type: :async
  def judged_async, do: judged()

  @spec bounded() :: String.t()
  @expose allow: {:callback, {Club.Policy, :lenient?, []}}, response_type: :async
  def bounded, do: judged()

  @spec hooked() :: String.t()
  @expose allow: :any_authenticated, before_execute: {Club.Policy, :hook}
  def hooked, do: judged()

  @spec changed() :: String.t()
  @expose allow: :any_authenticated, before_execute: {Club.Policy, :changing_hook}
  def changed, do: judged()

  @spec order(%{optional(:due) => Date.t(), optional(:lines) => [%{day: Date.t()}], title: String.t()}, 1..9) ::
          {:error, map()}
  @expose allow: :any_authenticated
  def order(attrs, copies \\ 1), do: {:error, %{title: ["#{attrs.title} is taken #{copies} time"]}}

  @spec follow(Beamgate.Service.caller()) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def follow(caller) do
    Process.sleep(50)
    :pg.join(caller.user_id, self())
    Stream.repeatedly(fn -> receive(do: (text -> if(text == "raise", do: raise(text), else: text))) end)
  end

  @spec tell(Beamgate.Service.caller(), String.t(), pos_integer()) :: :ok
  @expose allow: :any_authenticated
  def tell(caller, text, times \\ 1),
    do: Enum.each(:pg.get_members(caller.user_id), &send(&1, String.duplicate(text, times)))

  # The same functions as a service without the macro's mark.
  def by_hand do
    {:ok, configs} = get_config()
    {:ok, for(config <- configs, do: Map.delete(%{config | service: "hand"}, :beamgate_expose))}
  end
end
