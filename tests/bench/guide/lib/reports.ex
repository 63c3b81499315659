defmodule Guide.Reports do
  @moduledoc "A live result. Since it names an argument, its twin runs the heavy function too."
  use Beamgate.Service, name: "reports", scope: {Guide.Scope, {Guide.Scope, :for_caller}}

  alias Guide.{Blog, Scope}

  @spec report(%Scope{}, pos_integer()) :: [map()] | nil
  @expose allow: :any_authenticated, timeout: 25_000, live: {__MODULE__, :subscribe, [:rows]}
  def report(scope, rows) do
    scope |> Blog.shown_posts() |> Stream.cycle() |> Enum.take(rows) |> Jason.encode!() |> Jason.decode!()
  end

  @spec subscribe(Scope.t(), pos_integer()) :: :ok
  def subscribe(scope, _rows), do: Blog.subscribe_posts(scope)
end
