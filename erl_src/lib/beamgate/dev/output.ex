defmodule Beamgate.Dev.Output do
  @moduledoc false
  # The files that are generated from the functions, by `mix beamgate.types` or while a server runs in development.

  @doc "Asks the gateway with that control socket for the TypeScript client. The options are those of `System.cmd/3`."
  @spec client(Path.t(), Path.t(), keyword()) :: {:ok, binary()} | {:error, binary()}
  def client(program, control, options \\ []) do
    case System.cmd(program, ["ctl", "-s", control, "types", "--client"], options) do
      {text, 0} -> {:ok, String.replace(text, "`beamgate ctl types`", "`mix beamgate.types`", global: false)}
      {text, _} -> {:error, text}
    end
  end

  @doc "Returns whether the file has this text. Git may have changed the line ends."
  @spec current?(Path.t(), binary()) :: boolean()
  def current?(file, text) do
    with({:ok, old} <- File.read(file), do: String.replace(old, "\r\n", "\n") == text, else: (_ -> false))
  end

  @doc "Replaces the file at once, since a watcher of the front end must not see half of it."
  @spec write!(Path.t(), binary()) :: :ok
  def write!(file, text) do
    new = "#{file}.#{System.pid()}"
    File.mkdir_p!(Path.dirname(file))
    File.write!(new, text)
    File.rename!(new, file)
    Mix.shell().info([:green, "* writing ", :reset, Path.relative_to_cwd(file)])
  end
end
