defmodule Beamgate.Gen.EctoCalls do
  @moduledoc false
  # What a call of Ecto, or of another library, does to a record or its changeset (F-7301).

  alias Beamgate.Gen.{AttrsFlow, Casts}

  @doc "Records the effect of a call that does not get `attrs`. A call that is not listed here has none."
  @spec record(Casts.t(), {module(), atom()}, [AttrsFlow.value()], schema :: module()) :: Casts.t()
  def record(casts, {Ecto.Changeset, name}, [:record, fields | options], schema) do
    is_required = {:required, {:one_of, [true]}} in pairs(List.first(options))

    case name do
      :validate_required -> Casts.need(casts, required(fields, casts))
      :validate_acceptance -> Casts.need(casts, names(fields))
      :validate_confirmation when is_required -> Casts.need(casts, Enum.map(names(fields), &:"#{&1}_confirmation"))
      name when name in [:cast_assoc, :cast_embed] -> nest(casts, names(fields), is_required)
      name when name in [:put_change, :force_change, :put_assoc, :put_embed] -> set(casts, names(fields), schema)
      name when name in [:change, :cast] -> set(casts, keys(fields), schema)
      _ -> casts
    end
  end

  def record(casts, {Ecto, :build_assoc}, [_parent, name | values], schema) do
    parent_keys =
      for %{related: parent} <- associations(schema),
          %{related: ^schema, field: field, related_key: key} <- associations(parent),
          field in names(name),
          do: key

    set(casts, parent_keys ++ keys(List.first(values)), schema)
  end

  # The compiler turns Map.put/3 into this call.
  def record(casts, {:maps, :put}, [field, _value, :record], schema), do: set(casts, names(field), schema)

  def record(casts, {Kernel, name}, [:record, values], schema) when name in [:struct, :struct!],
    do: set(casts, keys(values), schema)

  def record(casts, _function, _arguments, _schema), do: casts

  # A list that is computed at run time may name any field that has been cast.
  @spec required(AttrsFlow.value(), Casts.t()) :: [atom()]
  defp required({:one_of, _} = fields, _casts), do: names(fields)
  defp required(_computed, casts), do: Casts.ever(casts)

  @spec nest(Casts.t(), [atom()], boolean()) :: Casts.t()
  defp nest(casts, names, is_required),
    do: casts |> Casts.nest(names) |> Casts.need(if is_required, do: names, else: [])

  # Ecto fills in the foreign key of an association that has been put.
  @spec set(Casts.t(), [atom()], module()) :: Casts.t()
  defp set(casts, fields, schema) do
    keys = for %{relationship: :parent, field: field, owner_key: key} <- associations(schema), field in fields, do: key
    Casts.set(casts, fields ++ keys)
  end

  @doc "Returns Ecto's descriptions of a schema's associations."
  @spec associations(module()) :: [map()]
  def associations(schema) do
    if Code.ensure_loaded?(schema),
      do: Enum.map(schema.__schema__(:associations), &schema.__schema__(:association, &1)),
      else: []
  end

  @spec names(AttrsFlow.value()) :: [atom()]
  defp names({:one_of, constants}), do: List.flatten(constants)
  defp names(_), do: []

  @spec keys(AttrsFlow.value() | nil) :: [atom()]
  defp keys(value), do: for({key, inner} <- pairs(value), inner != {:one_of, [nil]}, do: key)

  @spec pairs(AttrsFlow.value() | nil) :: keyword(AttrsFlow.value())
  defp pairs({:pairs, pairs}), do: pairs
  defp pairs(_), do: []
end
