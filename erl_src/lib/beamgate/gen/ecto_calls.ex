defmodule Beamgate.Gen.EctoCalls do
  @moduledoc false
  # What a call of Ecto, or of another library, does to a record or its changeset (F-7301).

  alias Beamgate.Gen.{AttrsFlow, Casts}

  @puts [:put_change, :force_change, :put_assoc, :put_embed]

  @doc "Records the effect of a call that does not get `attrs`. A call that is not listed here has none."
  @spec record(Casts.t(), {module(), atom()}, [AttrsFlow.value()], schema :: module()) :: Casts.t()
  # The changeset may be a closure's argument, which the walk does not know.
  def record(casts, {Ecto.Changeset, :add_error}, [_changeset, field | _], schema),
    do: Casts.suspect(casts, blamed(field, casts, schema))

  def record(casts, {Ecto.Changeset, name}, [:record, fields | options], schema) do
    is_required = {:required, {:one_of, [true]}} in pairs(List.first(options))

    case name do
      :validate_required -> validate_required(casts, fields)
      :validate_acceptance -> Casts.need(casts, names(fields))
      :validate_confirmation when is_required -> Casts.need(casts, Enum.map(names(fields), &:"#{&1}_confirmation"))
      name when name in [:cast_assoc, :cast_embed] -> nest(casts, names(fields), is_required)
      name when name in @puts -> set(casts, each(fields, List.first(options)), schema)
      name when name in [:change, :cast] -> set(casts, pairs(fields), schema)
      _ -> casts
    end
  end

  def record(casts, {Ecto, :build_assoc}, [_parent, name | values], schema) do
    parent_keys =
      for %{related: parent} <- associations(schema),
          %{related: ^schema, field: field, related_key: key} <- associations(parent),
          field in names(name),
          do: {key, :unknown}

    set(casts, parent_keys ++ pairs(List.first(values)), schema)
  end

  # The compiler turns Map.put/3 into this call.
  def record(casts, {:maps, :put}, [field, value, :record], schema), do: set(casts, each(field, value), schema)

  def record(casts, {Kernel, name}, [:record, values], schema) when name in [:struct, :struct!],
    do: set(casts, pairs(values), schema)

  def record(casts, _function, _arguments, _schema), do: casts

  # A list that is computed at run time may name any field that has been cast.
  @spec validate_required(Casts.t(), AttrsFlow.value()) :: Casts.t()
  defp validate_required(casts, {:one_of, _} = fields), do: Casts.need(casts, names(fields))
  defp validate_required(casts, _computed), do: Casts.suspect(casts, Casts.ever(casts))

  # The walk cannot tell when the code adds its error, so the field's absence may be enough.
  # An error about no particular field, such as `:base`, may be about any that has been cast.
  @spec blamed(AttrsFlow.value(), Casts.t(), module()) :: [atom()]
  defp blamed(field, casts, schema) do
    with [] <- Enum.filter(names(field), &is_map_key(schema.__struct__(), &1)), do: Casts.ever(casts) ++ casts.nested
  end

  @spec nest(Casts.t(), [atom()], boolean()) :: Casts.t()
  defp nest(casts, names, is_required),
    do: casts |> Casts.nest(names) |> Casts.need(if is_required, do: names, else: [])

  @spec set(Casts.t(), keyword(AttrsFlow.value()), module()) :: Casts.t()
  defp set(casts, values, schema) do
    for {field, value} <- values, reduce: casts do
      casts ->
        # Ecto fills in the foreign key of an association that has been put.
        keys = for %{relationship: :parent, field: ^field, owner_key: key} <- associations(schema), do: key
        is_nested = field in schema.__schema__(:associations) or field in schema.__schema__(:embeds)
        casts = if is_nested, do: Casts.replace(casts, "the context replaces #{field}"), else: casts
        Casts.set(casts, [field | keys], certainty(value))
    end
  end

  @spec certainty(AttrsFlow.value()) :: :always | :maybe | :never
  defp certainty({:one_of, [nil]}), do: :never
  defp certainty(value), do: if(AttrsFlow.optional?(value), do: :maybe, else: :always)

  @doc "Tells whether the module is a Repo."
  @spec repo?(module()) :: boolean()
  def repo?(module), do: Code.ensure_loaded?(module) and function_exported?(module, :__adapter__, 0)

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

  @spec each(AttrsFlow.value(), AttrsFlow.value()) :: keyword(AttrsFlow.value())
  defp each(fields, value), do: for(field <- names(fields), do: {field, value})

  @spec pairs(AttrsFlow.value() | nil) :: keyword(AttrsFlow.value())
  defp pairs({:pairs, pairs}), do: pairs
  defp pairs(_), do: []
end
