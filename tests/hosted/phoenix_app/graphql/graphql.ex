defmodule DemoWeb.Schema do
  @moduledoc "A query, and a mutation that triggers a subscription."
  use Absinthe.Schema

  query do
    field(:me, :string, resolve: fn _, %{context: context} -> {:ok, context.user} end)
  end

  mutation do
    field :say, :string do
      arg(:text, non_null(:string))
      resolve(fn %{text: text}, _ -> {:ok, text} end)
    end
  end

  subscription do
    field :said, :string do
      config(fn _, _ -> {:ok, topic: "all"} end)
      trigger(:say, topic: fn _ -> "all" end)
    end
  end
end

defmodule DemoWeb.GraphqlSocket do
  @moduledoc "With `gc_interval`, Absinthe's channel needs a transport on its own node."
  use Phoenix.Socket
  use Absinthe.Phoenix.Socket, schema: DemoWeb.Schema, gc_interval: 50

  def connect(params, socket, _info),
    do: {:ok, Absinthe.Phoenix.Socket.put_options(socket, context: %{user: params["user"]})}

  def id(_socket), do: nil
end
