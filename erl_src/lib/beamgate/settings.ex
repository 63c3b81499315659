defmodule Beamgate.Settings do
  @moduledoc false
  # Reads the key `beamgate` of the project's mix.exs (F-240). A release has no mix.exs, and so cannot find `log_in`.

  @doc "Returns the path of the project's configuration, or `nil` if it names none. It raises if the file is missing."
  @spec file!() :: Path.t() | nil
  def file! do
    path = all!()[:config]

    if path && not File.regular?(path) do
      Mix.raise(
        "mix.exs names #{path}, which does not exist. In a Dockerfile, add: COPY #{path} #{Path.dirname(path)}/"
      )
    end

    path
  end

  @doc "Returns the function that gives a user a session in development and tests, or `nil`."
  @spec log_in!() :: {module(), atom()} | nil
  def log_in!, do: all!()[:log_in]

  @doc "Returns the path of the TypeScript client, which follows each edit in development, or `nil`."
  @spec types!() :: Path.t() | nil
  def types!, do: all!()[:types]

  @doc "Tells whether `BEAMGATE_DISABLE` asks to do without the gateway."
  @spec disabled?() :: boolean()
  def disabled?, do: System.get_env("BEAMGATE_DISABLE") in ["1", "true"]

  # Beamgate.Test also runs in scripts, without Mix.
  @spec all!() :: keyword()
  defp all! do
    has_mix = List.keymember?(Application.started_applications(), :mix, 0)
    settings = if has_mix, do: List.wrap(Mix.Project.config()[:beamgate]), else: []

    for setting <- settings, not valid?(setting) do
      Mix.raise(
        "Expected config: PATH, types: PATH.ts or log_in: {Module, :function} under beamgate: in mix.exs, " <>
          "got: #{inspect(setting)}"
      )
    end

    settings
  end

  @spec valid?(term()) :: boolean()
  defp valid?({:config, path}), do: is_binary(path)
  defp valid?({:types, path}), do: is_binary(path) and Path.extname(path) == ".ts"
  defp valid?({:log_in, {module, function}}), do: is_atom(module) and is_atom(function)
  defp valid?(_), do: false
end
