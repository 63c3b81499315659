defmodule Site.Info do
  use Beamgate.Service, name: "info"

  @spec answer() :: integer()
  @expose allow: :anyone
  def answer, do: 42
end
