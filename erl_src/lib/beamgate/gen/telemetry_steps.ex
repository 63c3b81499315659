defmodule Beamgate.Gen.TelemetrySteps do
  @moduledoc false
  # Makes an application log its calls, and show them in LiveDashboard (F-1623).

  alias Beamgate.Gen.{App, Step}
  alias Beamgate.Service.Home

  @logger "Beamgate.Logger.install()\n"
  @metric ~s|summary("beamgate.call.stop.duration", tags: [:call], unit: {:native, :millisecond}),\n|
  # These are lines of the module that phx.new writes.
  @init "  def init(_arg) do\n"
  @metrics "      # Phoenix Metrics\n"

  @doc "Returns a step for each Telemetry module. A release without this package could not install the logger."
  @spec all(App.t()) :: [Step.t()]
  def all(app) do
    for %{path: path, text: text} <- Enum.uniq_by(app.sources, & &1.path),
        text =~ "import Telemetry.Metrics" and text =~ "phoenix.endpoint." and Home.package_in_release?() do
      %Step{
        path: path,
        place: "the first line in init/1, and the second in metrics/0",
        code: @logger <> @metric,
        # Beside the metric, a missing logger has been removed on purpose.
        done?: &(&1 =~ "beamgate.call."),
        edit: &edit/1
      }
    end
  end

  @spec edit(String.t()) :: Beamgate.Gen.ElixirEdits.result()
  defp edit(text) do
    with [head, rest] <- String.split(text, @init), [body, tail] <- String.split(rest, @metrics) do
      logger = if text =~ @logger, do: "", else: "    #{@logger}\n"
      {:ok, Enum.join([head, @init, logger, body, "      # Exposed Functions\n      #{@metric}\n", @metrics, tail])}
    else
      _ -> :unsure
    end
  end
end
