defmodule Beamgate.Gen.App do
  @moduledoc false
  # What the generators know of the Phoenix application, and the choice of names that it has not taken.

  alias Beamgate.Gen.Source

  @enforce_keys [:name, :root, :endpoint, :endpoints, :web, :sources, :scopes, :file]
  defstruct @enforce_keys

  @typedoc "`name` and `root` are those of the endpoint's application. `file` is the gateway's."
  @type t :: %__MODULE__{
          name: atom(),
          root: Path.t(),
          endpoint: Source.t(),
          endpoints: [module()],
          web: module(),
          sources: [Source.t()],
          scopes: keyword(keyword()),
          file: Path.t()
        }
  @typedoc "A module that a generator writes, and its file."
  @type target :: %{module: module(), path: Path.t()}

  @doc "Reads the current project. `new_file` is the place for the gateway's file, if the project has none."
  @spec read!(String.t() | nil, Path.t()) :: t()
  def read!(endpoint_name, new_file) do
    sources = Source.all(folders())
    endpoints = Enum.filter(sources, &Source.uses?(&1, [:Endpoint]))
    endpoint = endpoint!(endpoints, endpoint_name)
    {name, root} = Enum.find(roots(), fn {_, root} -> root == "" or String.starts_with?(endpoint.path, root <> "/") end)

    %__MODULE__{
      name: name,
      root: root,
      endpoint: endpoint,
      endpoints: Enum.map(endpoints, & &1.module),
      web: web(endpoint.module),
      sources: sources,
      scopes: Enum.flat_map(roots(), fn {app, _} -> scopes(app) end),
      file: Mix.Project.config()[:beamgate][:config] || Enum.find(["config/beamgate.yml"], new_file, &File.exists?/1)
    }
  end

  @doc "Returns the namespace of an endpoint's web modules."
  @spec web(module()) :: module()
  def web(endpoint), do: Module.concat(Enum.drop(Module.split(endpoint), -1))

  @spec roots() :: [{atom(), Path.t()}]
  defp roots, do: Enum.to_list(Mix.Project.apps_paths() || [{Mix.Project.config()[:app], ""}])

  @spec folders() :: [Path.t()]
  defp folders do
    if Mix.Project.umbrella?(),
      do: for({_, root} <- roots(), do: Path.join(root, "lib")),
      else: Mix.Project.config()[:elixirc_paths]
  end

  # An application without Phoenix's scopes may use the key for something else, such as those of OAuth.
  @spec scopes(atom()) :: keyword(keyword())
  defp scopes(app) do
    for {name, scope} <- List.wrap(Application.get_env(app, :scopes)),
        Keyword.keyword?(scope) and scope[:module] != nil and match?([_, _ | _], scope[:access_path]),
        do: {name, scope}
  end

  @spec endpoint!([Source.t()], String.t() | nil) :: Source.t()
  defp endpoint!([], _),
    do: Mix.raise("This task needs a Phoenix endpoint. Without Phoenix, follow beamgate's docs/functions.md")

  defp endpoint!(endpoints, name) do
    case Enum.filter(endpoints, &(name in [nil, inspect(&1.module)])) do
      [endpoint] -> endpoint
      _ -> Mix.raise("Choose an endpoint with --endpoint, expected one of #{inspect(Enum.map(endpoints, & &1.module))}")
    end
  end

  @doc "Returns the modules of test/support."
  @spec test_support() :: [Source.t()]
  def test_support, do: Source.all(for {_, root} <- roots(), do: Path.join(root, "test/support"))

  @doc "Returns the folder of the endpoint's file."
  @spec web_folder(t()) :: Path.t()
  def web_folder(app), do: Path.dirname(app.endpoint.path)

  @doc "Returns the first of these names that is free, as a module and as a file. The last gets a number if need be."
  @spec free_target(t(), module(), Path.t(), [String.t(), ...]) :: target()
  def free_target(app, namespace, folder, names) do
    names
    |> numbered()
    |> Stream.map(&%{module: Module.concat(namespace, &1), path: Path.join(folder, Macro.underscore(&1) <> ".ex")})
    |> Enum.find(fn target ->
      not File.exists?(target.path) and Enum.all?(app.sources, &(&1.module != target.module))
    end)
  end

  @doc "Returns these names, and then the last one with 2, 3 and so on."
  @spec numbered([String.t(), ...]) :: Enumerable.t()
  def numbered(names), do: Stream.concat(names, Stream.map(Stream.iterate(2, &(&1 + 1)), &"#{List.last(names)}#{&1}"))
end
