# Streams whose scope and subscription are whatever their test says. Each run of either asks the test for its body.
defmodule Desks.Scope do
  @moduledoc false
  defstruct [:facts]

  def for_caller(_caller), do: %__MODULE__{facts: Desks.ask(:scope, nil)}
end

defmodule Desks do
  @moduledoc false
  use Beamgate.Service, name: "desks", scope: {Desks.Scope, :for_caller}

  def ask(what, argument) do
    send(List.last(Process.get(:"$callers")), {what, self(), argument})
    receive do: ({:run, body} -> body.())
  end

  def subscribe(scope), do: ask(:subscribe, scope.facts)
  def allowed?(request), do: ask(:callback, request)

  @spec list(%Desks.Scope{}) :: true
  @expose allow: {:callback, {Desks, :allowed?, []}}, live: {Desks, :subscribe}
  def list(_scope), do: true

  @spec feed() :: Enumerable.t(true)
  @expose allow: :any_authenticated
  def feed, do: Stream.concat([true], Stream.repeatedly(fn -> Process.sleep(:infinity) end))

  @spec slow_feed() :: Enumerable.t(true)
  @expose allow: :any_authenticated, timeout: 300_000
  def slow_feed, do: endless_feed()

  @spec endless_feed() :: Enumerable.t(true)
  @expose allow: :any_authenticated
  def endless_feed, do: Stream.resource(fn -> nil end, &{ask(:item, nil), &1}, &ask(:cleanup, &1))
end
