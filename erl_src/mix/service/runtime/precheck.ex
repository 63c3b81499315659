defmodule Beamgate.Service.Runtime.Precheck do
  @moduledoc false
  # Converts a call's arguments for the steps that the gateway takes before the wrapper: the permission callback
  # (F-207), and the acknowledgement of a `:none` call (F-208).

  alias Beamgate.Service.Runtime.{Cast, Supporter}

  @type hook :: nil | {module(), atom()} | {module(), atom(), [term()]}

  @doc "Asks the callback with the values that the function will get. One that the wrapper will refuse stays as sent."
  @spec allowed?(map(), module(), atom(), {module(), atom(), [term()]}) :: term()
  def allowed?(request, module, wrapper, {judge, function, args}) do
    {exposed, rules} = look_up(module, wrapper)
    sent = sent(request)

    values =
      for {name, rule} <- rules, into: sent do
        case {sent, exposed.constant_defaults} do
          {%{^name => value}, _} -> {name, with({:ok, fit} <- Cast.cast(rule, value), do: fit, else: (_ -> value))}
          {_, defaults} -> {name, defaults[name]}
        end
      end

    apply(judge, function, [%{request | args: values} | args])
  end

  @doc "Runs the function's own hook. A call that the wrapper will refuse becomes `:sync`, so that its client hears why."
  @spec before_execute(map(), map(), module(), atom(), hook()) :: term()
  def before_execute(request, config, module, wrapper, hook) do
    with {:ok, %{} = request, %{mfa: {^module, ^wrapper, _}} = config} <- run_hook(hook, request, config) do
      {_, rules} = look_up(module, wrapper)
      values = for {name, _} <- rules, do: Map.get(sent(request), name, Cast.absent())

      case Cast.arguments(rules, values) do
        {:ok, _} -> {:ok, request, config}
        {:error, _} -> {:ok, request, %{config | response_type: :sync}}
      end
    end
  end

  @spec run_hook(hook(), map(), map()) :: term()
  defp run_hook(nil, request, config), do: {:ok, request, config}
  defp run_hook({module, function}, request, config), do: apply(module, function, [request, config])
  defp run_hook({module, function, args}, request, config), do: apply(module, function, [request, config | args])

  @spec look_up(module(), atom()) :: {Supporter.exposed(), [{String.t(), Cast.rule()}]}
  defp look_up(module, wrapper) do
    description = module.__exposed__(:description)
    {Enum.find(description.functions, &(&1.wrapper == wrapper)), Supporter.rules(module, description.digest, wrapper)}
  end

  @spec sent(map()) :: map()
  defp sent(%{args: %{} = args}), do: args
  defp sent(_), do: %{}
end
