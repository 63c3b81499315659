# The function `checked` of bench_service.erl, once more by the attribute, in the same service.
defmodule BenchExposed do
  @moduledoc false
  use Beamgate.Service, name: "bench_service", include: [{:bench_service, :configs, [5]}]

  @spec exposed(nonempty_binary(), 1..100, [String.t(), ...], DateTime.t(), Ecto.UUID.t()) :: {:ok, String.t()}
  @expose allow: :any_authenticated
  def exposed(msg, n, tags, at, id), do: :bench_service.checked(msg, n, tags, at, id)
end
