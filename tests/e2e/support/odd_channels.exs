# Channels as teams write them, for tests/e2e/release/import_guards.test.js. Each has a topic of its name. They compile
# with PhoenixGenApi and Phoenix, and with the stand-ins of old_gateway.exs.
alias PhoenixGenApi.Executor

defmodule Odd.Plain do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Public do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api", override_user_id: false, require_verified_user_id: false
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.OtherClauses do
  use Phoenix.Channel
  def handle_in("ap", %{"a" => 1}, s), do: {:reply, :ok, s}
  def handle_in("api:" <> rest, _, s), do: {:reply, {:ok, rest}, s}
  def handle_info(:after_join, s), do: {:noreply, s}
  def handle_info({:tick, n}, s), do: {:noreply, Map.put(s, :n, n)}
  use PhoenixGenApi, event: "api"
  def handle_in(event, _, s) when event in ["ping", "apj"], do: {:reply, :ok, s}
  def handle_in(_, p, s), do: {:reply, {:error, Enum.count(p)}, s}
  def handle_info(_, s), do: {:noreply, s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Presence do
  def track(_socket, _key, _meta), do: :ok
  def untrack(_socket, _key), do: :ok
end

defmodule Odd.Works do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  def handle_info(:after_join, s), do: track(s)
  defp track(s), do: {Odd.Presence.track(s, "key", %{}), s}
  def handle_call(_, _, s), do: {:reply, :ok, s}
  def handle_cast(_, s), do: {:noreply, s}
  def terminate(_, _), do: :ok
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Stops do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  def handle_info(:kick, s), do: {:stop, :normal, s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Head do
  use Phoenix.Channel
  def handle_in("api", %{"service" => "admin"}, s), do: {:reply, :error, s}
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.AnyEvent do
  use Phoenix.Channel
  def handle_in(_, _, %{assigns: %{banned: true}} = s), do: {:stop, :normal, s}
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Prefix do
  use Phoenix.Channel
  def handle_in("a" <> _, p, _) when map_size(p) > 5, do: raise("too many fields")
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Wrapped do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  defoverridable handle_in: 3
  def handle_in(event, p, s), do: if(s.assigns.staff, do: super(event, p, s), else: {:reply, :error, s})
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Inner do
  use Phoenix.Channel
  defp do_handle_request(%{"service" => "admin"}, _), do: {{:error, "staff only"}, nil}
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Masks do
  use Phoenix.Channel
  def handle_info({:async_call, r}, s), do: {push(s, "api", Map.delete(r, :result)), s}
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Mutes do
  use Phoenix.Channel
  def handle_info({:relay_message, _}, %{assigns: %{banned: true}} = s), do: {:noreply, s}
  use PhoenixGenApi, event: "api"
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Listens do
  use Phoenix.Channel
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.SetsUser do
  use Phoenix.Channel

  def handle_in("api", p, s),
    do: push(s, "api", Executor.execute!(%{struct(PhoenixGenApi.Structs.Request, p) | user_id: s.assigns.user_id}))

  def handle_info({:async_call, result}, s), do: {push(s, "api", result), s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Body do
  use Phoenix.Channel

  def handle_in("api", p, s) do
    if p["service"] == "admin" and not s.assigns.staff, do: {:reply, :error, s}, else: run(p, s)
  end

  defp run(p, s), do: push(s, "api", Executor.execute_params!(p))
  def handle_info({:async_call, result}, s), do: {push(s, "api", result), s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.TwoEvents do
  use Phoenix.Channel

  def handle_in("api", p, s) do
    push(s, "api_result", Executor.execute_params!(Map.put(p, "user_id", s.assigns.user_id)))
    {:noreply, s}
  end

  def handle_info({:async_call, result}, s), do: {push(s, "api_result", result), s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Closure do
  use Phoenix.Channel
  def handle_in("api", p, s), do: Enum.each([p], &(s.assigns.staff && Executor.execute_params!(&1)))
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Deferred do
  use Phoenix.Channel
  def handle_in("api", p, s), do: {send(self(), {:run, p}), s}
  def handle_info({:run, p}, s), do: {Executor.execute_params!(p), s}
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Elsewhere do
  use Phoenix.Channel
  def handle_in("api", p, s), do: Odd.Socket.run(p, s)
  def join(_, _, s), do: {:ok, s}
end

defmodule Odd.Socket do
  for name <- ~w(plain public other_clauses works stops head any_event prefix wrapped
                 inner masks mutes listens sets_user body two_events closure deferred elsewhere) do
    def __channel__(unquote(name)), do: {unquote(Module.concat(Odd, Macro.camelize(name))), []}
  end

  def __channel__(_), do: nil
  def id(_socket), do: nil
  def run(payload, _socket), do: Executor.execute_params!(payload)
end

defmodule Odd.Small do
  def __channel__("plain"), do: {Odd.Plain, []}
  def __channel__("masks"), do: {Odd.Masks, []}
  def __channel__(_), do: nil
  def id(_socket), do: nil
end

defmodule Odd.Lost do
  def __channel__("elsewhere"), do: {Odd.Elsewhere, []}
  def __channel__(_), do: nil
end

defmodule Odd.News do
  def __channel__("listens"), do: {Odd.Listens, []}
  def __channel__(_), do: nil
end

defmodule Odd.Wildcard do
  def __channel__("elsewhere"), do: {Odd.Elsewhere, []}
  def __channel__(_), do: {Odd.Plain, []}
end

defmodule Odd.Endpoint do
  def __sockets__, do: Application.get_env(:odd, :sockets, [{"/socket", Odd.Socket, []}, {"/news", Odd.News, []}])
  def config(key), do: %{check_origin: false}[key]
  def handle_event(_event, _measurements, _metadata, _config), do: :ok
end

defmodule Odd.LostEndpoint do
  def __sockets__, do: [{"/socket", Odd.Lost, []}, {"/live", Phoenix.LiveView.Socket, []}]
  def config(key), do: [http: [ip: {127, 0, 0, 1}], url: [host: "bank.test"], pubsub_server: Bank.PubSub][key]
end
