defmodule Beamgate.Service.Runtime.Precheck do
  @moduledoc false
  # Converts a call's arguments before the wrapper runs: for its permission callback (F-207), and for a gateway that is
  # about to acknowledge it (E-8651).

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

  @doc "Tells whether the wrapper would take these arguments, the last of which is `request_info`."
  @spec fits?(module(), atom(), tuple()) :: true | {:"$invalid_argument", String.t(), map()}
  def fits?(module, wrapper, arguments) do
    {_, rules} = look_up(module, wrapper)

    case Cast.arguments(rules, arguments |> Tuple.to_list() |> Enum.drop(-1)) do
      {:ok, _} -> true
      {:error, refusal} -> invalid(refusal)
    end
  end

  @doc """
  Tells whether a callback's verdict holds for a caller who has the roles `present` by now. It is asked again only if
  the gateway has shown it a role that is lost (F-8653). `values` are the converted arguments.
  """
  @spec still_allowed?(module(), atom(), [term()], request_info :: map(), present :: [String.t()]) :: boolean()
  def still_allowed?(module, wrapper, values, info, present) do
    Enum.all?(info.roles_to_check, &(&1 in present)) or ask_again(module, wrapper, values, info, present) == true
  end

  @spec ask_again(module(), atom(), [term()], map(), [String.t()]) :: term()
  defp ask_again(module, wrapper, values, info, present) do
    {%{fields: %{permission_callback: {judge, function, args}} = fields} = exposed, rules} = look_up(module, wrapper)
    given = for {{name, _}, value} <- Enum.zip(rules, values), value != Cast.absent(), do: {name, value}

    request = %{
      __struct__: PhoenixGenApi.Structs.Request,
      service: "#{module.__exposed__(:description).name}",
      request_type: fields.request_type,
      version: fields[:version],
      request_id: info[:request_id],
      device_id: info[:device_id],
      user_id: info[:user_id],
      user_roles: if(present != [], do: present),
      args: given |> Map.new() |> with_file_described(exposed.upload) |> Enum.into(exposed.constant_defaults)
    }

    apply(judge, function, [request | args])
  end

  @spec invalid(map()) :: {:"$invalid_argument", String.t(), map()}
  defp invalid(%{message: message, details: details}), do: {:"$invalid_argument", message, details}

  # A hook can give the arguments other keys. The gateway would find those, while they would seem omitted here.
  @spec has_string_keys?(term()) :: boolean()
  defp has_string_keys?(args), do: is_map(args) and Enum.all?(Map.keys(args), &is_binary/1)

  @spec ask(map(), map(), {Supporter.exposed(), [{String.t(), Cast.rule()}]}, {module(), atom(), [term()]}) :: term()
  defp ask(request, sent, {exposed, rules}, {judge, function, args}) do
    sent = with_file_described(sent, exposed.upload)
    defaults = Map.drop(exposed.constant_defaults, Map.keys(sent))
    given = Enum.reject(rules, fn {name, _} -> is_map_key(defaults, name) end)
    names = Enum.map(given, &elem(&1, 0))

    case Cast.arguments(given, Enum.map(names, &sent[&1])) do
      {:ok, values} ->
        converted = Enum.into(Enum.zip(names, values), defaults)
        apply(judge, function, [%{request | args: converted} | args])

      {:error, refusal} ->
        invalid(refusal)
    end
  end

  # A callback gets no bytes of an upload, and no file for an input that has none (F-1637). The keys are texts before
  # the conversion, and atoms after it.
  @spec with_file_described(args :: map(), upload :: {String.t(), pos_integer()} | nil) :: map()
  defp with_file_described(args, nil), do: args

  defp with_file_described(args, {name, _}) do
    case args[name] do
      %{"name" => "", "size" => size} when size == 0 -> Map.delete(args, name)
      %{name: "", size: 0} -> Map.delete(args, name)
      %{} = file -> %{args | name => Map.drop(file, ["data", :data])}
      _ -> args
    end
  end

  @spec look_up(module(), atom()) :: {Supporter.exposed(), [{String.t(), Cast.rule()}]}
  defp look_up(module, wrapper) do
    description = module.__exposed__(:description)
    {Enum.find(description.functions, &(&1.wrapper == wrapper)), Supporter.rules(module, description.digest, wrapper)}
  end
end
