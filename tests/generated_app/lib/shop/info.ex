defmodule Shop.Info do
  use Beamgate.Service, name: "info", scope: nil

  @spec who(Beamgate.Service.caller()) :: map()
  @expose allow: :anyone
  def who(caller), do: Map.take(caller, [:user_id, :roles])

  @spec plan(%{due: Date.t()}) :: {:error, {:invalid_argument, String.t(), %{due: [String.t()]}}}
  @expose allow: :anyone
  def plan(attrs), do: {:error, {:invalid_argument, "no", %{due: ["#{attrs.due} is a holiday"]}}}

  @spec fail() :: term()
  @expose allow: :any_authenticated
  def fail, do: {:error, {"The board is full", %KeyError{key: "lane", term: %URI{userinfo: "secret"}}}}
end
