defmodule Beamgate.Dev.Beams do
  @moduledoc false
  # Follows the project's compiled modules in development. After a compilation, it reads only the files that are new.

  alias Beamgate.Dev.Snapshot
  alias Beamgate.Project

  @typedoc "The files of each application, and its modules that use `Beamgate.Service`."
  @type t :: %{atom() => {Snapshot.t(), [module()]}}

  @spec new() :: t()
  def new, do: Map.new(Project.apps(), &{&1, {snapshot(&1), Project.modules_with(:__exposed__, 1, [&1])}})

  @doc "Takes note of the changed files, and unloads each module that differs from its file."
  @spec update(t()) :: t()
  def update(beams) do
    Map.new(beams, fn {app, {old, services}} ->
      new = snapshot(app)
      changed = for file <- Snapshot.changes(old, new), do: {String.to_atom(Path.basename(file, ".beam")), file}
      for {module, _} <- changed, do: unload_if_replaced(module)
      added = for {module, file} <- changed, Project.exports?(file, :__exposed__, 1), do: module
      {app, {new, Enum.sort((services -- Keyword.keys(changed)) ++ added)}}
    end)
  end

  @spec service_modules(t()) :: %{atom() => [module()]}
  def service_modules(beams), do: Map.new(beams, fn {app, {_, services}} -> {app, services} end)

  @spec snapshot(atom()) :: Snapshot.t()
  defp snapshot(app), do: Snapshot.take([Project.beam_folder(app)], [".beam"])

  # Another Mix task may have compiled the change first, and this VM then has the old module.
  @spec unload_if_replaced(module()) :: boolean() | nil
  defp unload_if_replaced(module) do
    if :code.module_status(module) == :modified do
      :code.purge(module)
      :code.delete(module)
    end
  end
end
