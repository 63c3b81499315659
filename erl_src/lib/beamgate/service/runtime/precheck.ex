defmodule Beamgate.Service.Runtime.Precheck do
  @moduledoc false
  # Converts a call's arguments for its permission callback, which the gateway asks before the wrapper runs (F-207).

  alias Beamgate.Service.Runtime.{Cast, Supporter}

  @doc """
  Asks the callback with the values that the function will get. A call with a value that cannot be converted is refused
  here, since the gateway may yet make it fit the wrapper (E-2302). Anything but `true` keeps the function from running.
  """
  @spec allowed?(map(), module(), atom(), {module(), atom(), [term()]}, non_neg_integer()) :: term()
  def allowed?(request, module, wrapper, callback, _digest) do
    sent = Map.get(request, :args) || %{}
    has_string_keys?(sent) and ask(request, sent, look_up(module, wrapper), callback)
  end

  # A hook can give the arguments other keys. The gateway would find those, while they would seem omitted here.
  @spec has_string_keys?(term()) :: boolean()
  defp has_string_keys?(args), do: is_map(args) and Enum.all?(Map.keys(args), &is_binary/1)

  @spec ask(map(), map(), {Supporter.exposed(), [{String.t(), Cast.rule()}]}, {module(), atom(), [term()]}) :: term()
  defp ask(request, sent, {exposed, rules}, {judge, function, args}) do
    defaults = Map.drop(exposed.constant_defaults, Map.keys(sent))
    given = Enum.reject(rules, fn {name, _} -> is_map_key(defaults, name) end)
    names = Enum.map(given, &elem(&1, 0))

    case Cast.arguments(given, Enum.map(names, &sent[&1])) do
      {:ok, values} ->
        converted = Enum.into(Enum.zip(names, values), defaults)
        apply(judge, function, [%{request | args: converted} | args])

      {:error, %{message: message, details: details}} ->
        {:"$invalid_argument", message, details}
    end
  end

  @spec look_up(module(), atom()) :: {Supporter.exposed(), [{String.t(), Cast.rule()}]}
  defp look_up(module, wrapper) do
    description = module.__exposed__(:description)
    {Enum.find(description.functions, &(&1.wrapper == wrapper)), Supporter.rules(module, description.digest, wrapper)}
  end
end
