defmodule Beamgate.Service.Marks do
  @moduledoc false
  # Reads `@expose` without making the modules that it names dependencies at compile time (F-216).
  #
  # `Module.get_attribute/3` and `Module.delete_attribute/2` record such a dependency, and an edit of any context would
  # then compile every service. A function that reads an attribute records none. It cannot delete the attribute, so the
  # marks accumulate, and another attribute counts those that have been taken.

  @doc "Returns the options of each `@expose` since the last call."
  @spec take(Macro.Env.t()) :: [term()]
  def take(env) do
    all = Macro.expand(quote(do: @expose), %{env | function: {:get_config, 0}})
    taken = Module.get_attribute(env.module, :beamgate_marks_taken, 0)
    Module.put_attribute(env.module, :beamgate_marks_taken, length(all))
    for mark <- Enum.drop(all, -taken), do: elem(Code.eval_quoted(mark), 0)
  rescue
    # No function can hold this value, which may be a fun. The check of the options says what is wrong with it.
    ArgumentError ->
      taken = Module.delete_attribute(env.module, :beamgate_marks_taken) || 0
      env.module |> Module.delete_attribute(:expose) |> Enum.drop(-taken)
  end
end
