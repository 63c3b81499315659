defmodule Beamgate.Gen.ScopeStruct do
  @moduledoc false
  # Keeps the struct that the `Caller` builds the same as the one that the contexts take (F-7309). The two can differ if
  # a `Scope` was added by hand, without Phoenix's `:scopes` setting, or after the `Caller` was written.

  alias Beamgate.Gen.{App, Source}

  @doc "Returns the only `Scope` module with a field and a `for_` function for this user, unless `:scopes` is set."
  @spec find(App.t(), atom()) :: module() | nil
  def find(%{scopes: [_ | _]}, _user), do: nil

  def find(app, user) do
    fits = &(named_scope?(&1.module) and Source.defines?(&1, :"for_#{user}") and has_field?(&1, user))

    case Enum.filter(app.sources, fits) do
      [source] -> source.module
      _ -> nil
    end
  end

  @spec named_scope?(module() | nil) :: boolean()
  defp named_scope?(module), do: String.ends_with?(inspect(module), ".Scope")

  @spec has_field?(Source.t(), atom()) :: boolean()
  defp has_field?(source, name),
    do: Enum.any?(for {:defstruct, _, fields} <- Source.statements(source.tree), do: name in Macro.prewalker(fields))

  @doc "Tells whether this `Caller` exists, and its `scope` builds the `Caller`'s own struct."
  @spec built_by_caller?(App.t(), App.target()) :: boolean()
  def built_by_caller?(app, %{module: caller}) do
    bodies = for %{module: ^caller, tree: tree} <- app.sources, {_, body} <- Source.clauses(tree, :scope), do: body
    Enum.any?(Macro.prewalker(bodies), &match?({:%, _, [{:__MODULE__, _, _}, _]}, &1))
  end

  @doc """
  Raises, and names the fix, if each call of a new module would fail because of its scope's struct. `structs` are
  those that the context's functions take first.
  """
  @spec check!(App.t(), Beamgate.Gen.Login.t(), [module() | nil]) :: :ok
  def check!(app, %{user: user, caller: caller} = login, structs) do
    needed = if app.scopes == [], do: Enum.find(structs, login.scope, &named_scope?/1), else: login.scope

    builds_another = needed != caller.module and built_by_caller?(app, caller)
    # Once the Caller is mended, the task looks for the struct itself.
    chosen = if builds_another and app.scopes == [], do: find(app, user), else: login.scope

    case for({true, advise} <- [{builds_another, &return_it/3}, {needed != chosen, &list_it/3}], do: advise) do
      [] -> :ok
      fixes -> Mix.raise(Enum.map_join(fixes, "\n", & &1.(app, login, needed)) <> "\nThen run this task again")
    end
  end

  @spec return_it(App.t(), Beamgate.Gen.Login.t(), module()) :: String.t()
  defp return_it(_app, %{user: user, caller: caller}, needed) do
    """
    Expected scope/1 in #{caller.path} to return a %#{inspect(needed)}{}, but it builds a %__MODULE__{}.
    Return #{inspect(needed)}.for_#{user}(#{user}) there. In your existing services, put that struct in place of \
    #{inspect(caller.module)}'s, in scope: and in the specs.
    """
  end

  @spec list_it(App.t(), Beamgate.Gen.Login.t(), module()) :: String.t()
  defp list_it(app, %{user: user, id: id}, needed) do
    """
    Expected :scopes to list #{inspect(needed)}, which the context takes, but the application has no such setting.
    Make sure that it has a field #{user} and a for_#{user}/1, and add this to config/config.exs:

        config #{inspect(app.name)}, :scopes,
          #{user}: [default: true, module: #{inspect(needed)}, access_path: [:#{user}, :#{id}], schema_key: :#{user}_id]
    """
  end
end
