defmodule Phoenix do
  def json_library, do: Application.get_env(:phoenix, :json_library, Jason)
end
