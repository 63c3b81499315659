defmodule Beamgate.Project do
  @moduledoc false
  # Finds the services of the Mix project, for `mix beamgate.dev` and `mix beamgate.types`.

  @type service :: {String.t(), {module(), atom(), []}}

  @doc "Returns the project's applications: one, or those of an umbrella."
  @spec apps() :: [atom()]
  def apps, do: if(Mix.Project.umbrella?(), do: Map.keys(Mix.Project.apps_paths()), else: [Mix.Project.config()[:app]])

  @doc "Returns the modules that have been compiled for the project."
  @spec modules() :: [module()]
  def modules do
    for app <- apps(),
        file <- Enum.sort(File.ls!(Path.join([Mix.Project.build_path(), "lib", "#{app}", "ebin"]))),
        Path.extname(file) == ".beam",
        do: String.to_atom(Path.rootname(file))
  end

  @doc """
  Returns the services that `--service` names, and those of the modules that use `Beamgate.Service` under other names.
  It raises if there is none.
  """
  @spec services!([String.t()]) :: [service(), ...]
  def services!(flags) do
    named = Enum.map(flags, &named!/1)
    by_name = Enum.group_by(service_modules(), & &1.__exposed__(:description).name)
    found = for {name, modules} <- by_name, not List.keymember?(named, name, 0), do: {name, supporter!(name, modules)}

    with [] <- Enum.sort(named ++ found) do
      Mix.raise("No module uses Beamgate.Service. Name a hand-written supporter by --service NAME=MODULE")
    end
  end

  @doc "Returns the modules that use `Beamgate.Service`. Their copies tell which, so that no other must be loaded."
  @spec service_modules() :: [module()]
  def service_modules do
    for module <- modules(),
        [_, name] <- [Regex.run(~r/\A(.+)\.Exposed\.Supporter\z/, "#{module}")],
        do: Module.concat([name])
  end

  # Production pulls one supporter for a service, so a module that it does not include would be missing there.
  @spec supporter!(String.t(), [module()]) :: {module(), atom(), []}
  defp supporter!(name, modules) do
    case modules -- Enum.flat_map(modules, & &1.__exposed__(:description).include) do
      [module] ->
        {module, :get_config, []}

      _ ->
        names = Enum.map_join(modules, ", ", &inspect/1)
        Mix.raise("The service #{name} has the modules #{names}. One of them must name the others in include:")
    end
  end

  @spec named!(String.t()) :: service()
  defp named!(flag) do
    case Regex.run(~r/\A([^=]+)=((?:[A-Z]\w*\.)*[A-Z]\w*|[a-z]\w*)(?:\.([a-z_]\w*))?\z/, flag) do
      [_, name, module] -> {name, {module(module), :get_config, []}}
      [_, name, module, function] -> {name, {module(module), String.to_atom(function), []}}
      nil -> Mix.raise("--service takes NAME=MODULE or NAME=MODULE.FUNCTION, as in users=MyApp.Supporter, not #{flag}")
    end
  end

  @spec module(String.t()) :: module()
  defp module(name), do: if(name =~ ~r/\A[A-Z]/, do: Module.concat([name]), else: String.to_atom(name))
end
