defmodule Beamgate do
  @moduledoc """
  beamgate is a native gateway for Elixir clusters. This one C program joins your cluster as a C-node, pulls the
  FunConfigs of your PhoenixGenApi services, and calls their functions for unmodified Phoenix clients. It also works as
  the front of an ordinary Phoenix application.

  [Install it](install.md), and follow your guide:

  | you | guide |
  | --- | --- |
  | have a PhoenixGenApi service, and need a gateway | [PhoenixGenApi](phoenix-gen-api.md) |
  | want a typed API for a Phoenix application's users | [typed API](phoenix-api.md) |
  | want a front for a Phoenix application, in place of nginx | [Phoenix](phoenix.md) |
  | want to offer functions of any Elixir project | [functions](functions.md) |
  | already run PhoenixGenApi's Elixir gateway, and want to replace it | [moving](moving.md) |

  ## Without writing FunConfigs

  You can also mark a function with `@expose`:

      defmodule MyApp.Math do
        use Beamgate.Service, name: "math"

        @spec add(number, number) :: {:ok, number}
        @expose allow: :any_authenticated
        def add(a, b), do: {:ok, a + b}
      end

  After `mix beamgate.dev`, clients can call `add` on a Phoenix channel, by HTTP and as an MCP tool.

  ## What the package has

  This package provides the gateway's program, and these modules and tasks:

  | to | use |
  | --- | --- |
  | offer functions | `Beamgate.Service` |
  | set up a Phoenix application, with the session of `phx.gen.auth` | `mix beamgate.install` |
  | generate a typed API for a schema | `mix beamgate.gen.api` |
  | run your functions in development | `mix beamgate.dev` |
  | generate a TypeScript client or an OpenAPI document | `mix beamgate.types` |
  | test your functions through the gateway | `Beamgate.Test` |
  | put the gateway into a release | `Beamgate.Release` |
  | watch the gateway in LiveDashboard | `Beamgate.Dashboard` |
  | run the gateway with your own arguments | `mix beamgate` |

  ## Calling the gateway

  On your nodes, this module has no functions. Call them on the gateway's node, [by rpc](rpc.md):

      gateway = :"beamgate@10.0.0.5"
      :rpc.call(gateway, Beamgate, :broadcast, ["news:1", "headline", %{text: "Hello"}])
      :rpc.call(gateway, Beamgate, :disconnect_user, ["7"])
  """
end
