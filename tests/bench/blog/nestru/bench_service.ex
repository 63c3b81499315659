# The Elixir gateway of tests/gen_api pulls from a module of this name.
defmodule :bench_service do
  @moduledoc false

  def configs(_count) do
    :persistent_term.put(:user_structs, Enum.map(Blog.list_users(), &struct!(Blog.User, &1)))

    config = %PhoenixGenApi.Structs.FunConfig{
      service: "bench_service",
      request_type: "list_users",
      nodes: [node()],
      choose_node_mode: :random,
      timeout: 5000,
      mfa: {__MODULE__, :list_users, []},
      response_type: :sync
    }

    {:ok, [config]}
  end

  def list_users, do: {:ok, :persistent_term.get(:user_structs)}
end
