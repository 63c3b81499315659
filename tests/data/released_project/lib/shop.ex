defmodule Shop do
  use Application

  def start(_, _) do
    :ets.new(:sessions, [:named_table, :public])
    StandIn.PubSub.start(Shop.PubSub)
    Supervisor.start_link([ShopWeb.Endpoint], strategy: :one_for_one)
  end
end
