defmodule Beamgate.Test.Json do
  @moduledoc false
  # The project's own JSON library, so that arguments are encoded as the project would encode them.

  @spec encode!(term()) :: binary()
  def encode!(term), do: IO.iodata_to_binary(library().encode!(term))

  @spec decode!(binary()) :: term()
  def decode!(text), do: library().decode!(text)

  @spec library() :: module()
  defp library do
    Enum.find([Application.get_env(:phoenix, :json_library), Jason, JSON], &(&1 && Code.ensure_loaded?(&1))) ||
      raise "beamgate's tests and tasks need a JSON library. Use Elixir 1.18 or later, or add :jason to the dependencies"
  end
end
