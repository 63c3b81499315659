defmodule Beamgate.Dashboard do
  @moduledoc """
  A page for Phoenix LiveDashboard. It shows the health findings, functions, services and nodes of each gateway that is
  connected to the dashboard's node. Add it in your router:

      live_dashboard "/dashboard", additional_pages: [beamgate: Beamgate.Dashboard]

  If the dependency has `runtime: false`, your release lacks this module. In that case, add
  `applications: [beamgate: :load]` to the release's options.
  """

  # The package does not depend on LiveDashboard, so Mix may compile it first, and no macro of LiveDashboard or LiveView
  # can be used. The page has the callbacks of a PageBuilder, and calls its components as the functions that they are.
  @compile {:no_warn_undefined, [Phoenix.Component, Phoenix.LiveDashboard.PageBuilder]}

  alias Beamgate.Dashboard.Tables
  alias Phoenix.LiveDashboard.PageBuilder

  # Each column has its field and header. One that can be sorted has the direction of the first click.
  @tabs [
    findings: [{:severity, "Severity", :asc}, {:check, "Check", :asc}, {:text, "Finding"}, {:gateways, "Gateways"}],
    functions: [
      {:service, "Service", :asc},
      {:request_type, "Function", :asc},
      {:calls, "Calls", :desc},
      {:failures, "Failures", :desc},
      {:mean_ms, "Mean ms", :desc},
      {:p99_ms, "Worst p99 ms", :desc}
    ],
    services: [
      {:service, "Service", :asc},
      {:source, "Source", :asc},
      {:functions, "Functions", :desc},
      {:refused, "Refused", :desc},
      {:last_error, "Last error"},
      {:gateways, "Gateways"}
    ],
    nodes: [
      {:node, "Node", :asc},
      {:state, "State", :asc},
      {:calls, "Calls in flight", :desc},
      {:reason, "Last error"},
      {:gateways, "Gateways"}
    ]
  ]

  @hints %{
    functions:
      "Since each gateway started. A gateway counts the first 200 functions that are called by name. " <>
        "The rest, and calls of functions that do not exist, are in the row _OTHER."
  }

  @doc false
  @spec __page_live__(:refresher?) :: true
  def __page_live__(:refresher?), do: true

  @doc false
  @spec init(term()) :: {:ok, %{}}
  def init(_options), do: {:ok, %{}}

  @doc false
  @spec menu_link(map(), map()) :: {:ok, String.t()}
  def menu_link(_session, _capabilities), do: {:ok, "beamgate"}

  @doc false
  @spec mount(map(), map(), struct()) :: {:ok, struct()}
  def mount(_params, _session, socket), do: {:ok, read(socket)}

  @doc false
  @spec handle_refresh(struct()) :: {:noreply, struct()}
  def handle_refresh(socket), do: {:noreply, read(socket)}

  @doc false
  @spec render(map()) :: struct()
  def render(%{page: page, beamgate: tables}) do
    items =
      for {tab, columns} <- @tabs do
        %{
          __slot__: :item,
          name: "#{tab}",
          label: "#{title(tab)} (#{length(tables[tab])})",
          inner_block: fn _changed, _argument -> table(page, tables, tab, columns) end
        }
      end

    PageBuilder.live_nav_bar(%{__changed__: nil, id: "beamgate-tabs", page: page, item: items})
  end

  @spec read(struct()) :: struct()
  defp read(socket), do: Phoenix.Component.assign(socket, :beamgate, Tables.read())

  @spec title(atom()) :: String.t()
  defp title(tab), do: String.capitalize("#{tab}")

  @spec table(struct(), Tables.t(), atom(), [tuple()]) :: struct()
  defp table(page, tables, tab, columns) do
    PageBuilder.live_table(%{
      __changed__: nil,
      id: "beamgate-#{tab}",
      dom_id: "beamgate-#{tab}",
      page: page,
      title: "#{title(tab)} of #{Tables.coverage(tables)}",
      hint: @hints[tab],
      default_sort_by: if(tab == :functions, do: :calls),
      rows_name: "#{tab}",
      row_fetcher: fn params, _node -> Tables.select(tables[tab], params) end,
      col: Enum.map(columns, &column/1)
    })
  end

  @spec column(tuple()) :: map()
  defp column({field, header}), do: column({field, header, nil})

  defp column({field, header, direction}) do
    align = if direction == :desc, do: "right"
    %{__slot__: :col, inner_block: nil, field: field, header: header, sortable: direction, text_align: align}
  end
end
