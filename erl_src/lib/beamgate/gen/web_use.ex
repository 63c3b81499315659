defmodule Beamgate.Gen.WebUse do
  @moduledoc false
  # Finds the writes that the application does not offer to its users (F-7306). The router does not apply to calls, so
  # an open `update` would let a buyer change an order that the pages only show.

  alias Beamgate.Gen.{App, Context, Reachable}
  alias Beamgate.Project

  @doc """
  Returns the context's writes that the web modules of the chosen endpoint do not call. It returns none if the web
  modules of no endpoint use the schema, since a new context has no pages yet.
  """
  @spec unused_writes(App.t(), Context.t(), module()) :: [Context.action()]
  def unused_writes(app, context, schema) do
    by_any_endpoint = Enum.flat_map(app.endpoints, &calls(App.web(&1), context))
    called = for {_, name, _} <- calls(app.web, context), do: name
    writes = Map.take(context.calls, [:create, :update, :delete])
    unused = for {action, %{name: name}} <- writes, name not in called, do: action
    if concern_schema?(by_any_endpoint, context, schema), do: unused, else: []
  end

  # Jobs, seeds and fixtures lie outside the web namespace, and may do what users may not.
  @spec calls(module(), Context.t()) :: [mfa()]
  defp calls(web, %{module: module}), do: for({^module, _, _} = call <- Project.calls_from(web), uniq: true, do: call)

  # A context usually has several schemas, and its pages may use only the others.
  @spec concern_schema?([mfa()], Context.t(), module()) :: boolean()
  defp concern_schema?(calls, context, schema) do
    known = for {_, call} <- context.calls, do: call.name

    Enum.any?(calls, fn {_, name, _} -> name in known end) or
      Reachable.names?(calls, schema, &(&1 == context.module))
  end
end
