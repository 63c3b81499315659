# The handlers of :telemetry, and the filter with which Phoenix logs parameters.

defmodule :telemetry do
  def attach(id, event, function, config), do: attach_many(id, [event], function, config)

  def attach_many(id, events, function, config) do
    if List.keymember?(handlers(), id, 0),
      do: {:error, :already_exists},
      else: :persistent_term.put(:telemetry, [{id, events, function, config} | handlers()])
  end

  def execute(event, measurements, metadata) do
    for {_, events, function, config} <- handlers(),
        event in events,
        do: function.(event, measurements, metadata, config)

    :ok
  end

  defp handlers, do: :persistent_term.get(:telemetry, [])
end

defmodule Phoenix.Logger do
  def filter_values(%{} = map) when not is_struct(map) do
    hidden = Application.get_env(:phoenix, :filter_parameters, ["password"])

    Map.new(map, fn {key, value} ->
      {key, if(is_binary(key) and String.contains?(key, hidden), do: "[FILTERED]", else: filter_values(value))}
    end)
  end

  def filter_values(other), do: other
end
