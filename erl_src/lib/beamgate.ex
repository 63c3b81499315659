defmodule Beamgate do
  @moduledoc """
  beamgate is a gateway in front of your Elixir nodes. It holds the clients' connections, lets clients call the
  functions that you mark, and replaces nginx for a Phoenix application.

      defmodule MyApp.Math do
        use Beamgate.Service, name: "math"

        @spec add(number, number) :: {:ok, number}
        @expose allow: :any_authenticated
        def add(a, b), do: {:ok, a + b}
      end

  After `mix beamgate.dev`, clients can call `add` on a Phoenix channel, by HTTP and as an MCP tool. Start with the
  guide to [functions](functions.md), to [a Phoenix application](phoenix.md), or to
  [moving from PhoenixGenApi's gateway](moving.md).

  ## What the package has

  The gateway is a separate program, which joins your cluster as a hidden node. This package provides it, and these:

  | to | use |
  | --- | --- |
  | offer functions | `Beamgate.Service` |
  | use the session of `phx.gen.auth` | `mix beamgate.gen.api` |
  | run them in development | `mix beamgate.dev` |
  | generate a TypeScript client or an OpenAPI document | `mix beamgate.types` |
  | test them through the gateway | `Beamgate.Test` |
  | put the gateway into a release | `Beamgate.Release` |
  | watch it in LiveDashboard | `Beamgate.Dashboard` |
  | run it with your own arguments | `mix beamgate` |

  ## Calling the gateway

  On your nodes, this module has no functions. The gateway answers to its name [by rpc](rpc.md):

      gateway = :"beamgate@10.0.0.5"
      :rpc.call(gateway, Beamgate, :broadcast, ["news:1", "headline", %{text: "Hello"}])
      :rpc.call(gateway, Beamgate, :disconnect_user, ["7"])
  """
end
