defmodule Beamgate.Gen.Casts do
  @moduledoc false
  # What a context's function does with its `attrs`: which fields it casts, requires and sets itself (F-7301).
  # `Beamgate.Gen.AttrsFlow` walks the code, and records each finding here.

  defstruct paths: [[]], required: [], suspected: [], set: [], always_set: [], nested: [], replaces: nil, unclear: nil

  @typedoc """
  `paths` has the cast fields for each way through the code. The code itself gives the fields in `set` a value on some
  path, and those in `always_set` on each. `required` lacks the fields that were `set` before the code required them.
  `suspected` is like `required`, but has the fields that the code only may require.
  `nested` are the cast embeds and associations. `replaces` says where the code puts one as a whole, and `unclear` is
  the first use of `attrs` that is not a cast. Both are sentences without a period.
  """
  @type t :: %__MODULE__{
          paths: [[atom()]],
          required: [atom()],
          suspected: [atom()],
          set: [atom()],
          always_set: [atom()],
          nested: [atom()],
          replaces: String.t() | nil,
          unclear: String.t() | nil
        }

  @doc "Returns the fields that every path casts. A path without any cast, such as an early refusal, does not count."
  @spec always(t()) :: [atom()]
  def always(casts), do: casts.paths |> List.delete([]) |> common()

  @doc "Returns the fields that at least one path casts."
  @spec ever(t()) :: [atom()]
  def ever(casts), do: union(casts.paths)

  @doc "Records a cast of one of these lists."
  @spec cast(t(), [[atom()]]) :: t()
  def cast(casts, lists),
    do: %{casts | paths: for(path <- casts.paths, list <- lists, uniq: true, do: union([path, list]))}

  @doc "Records that the changeset is invalid without these fields."
  @spec need(t(), [atom()]) :: t()
  def need(casts, fields), do: %{casts | required: union([casts.required, Enum.reject(fields, &(&1 in casts.set))])}

  @doc "Records that the changeset may be invalid without these fields."
  @spec suspect(t(), [atom()]) :: t()
  def suspect(casts, fields),
    do: %{casts | suspected: union([casts.suspected, Enum.reject(fields, &(&1 in casts.set))])}

  @doc "Records that the code itself writes these fields, and whether it gives them a value."
  @spec set(t(), [atom()], :always | :maybe | :never) :: t()
  def set(casts, fields, :always), do: %{set(casts, fields, :maybe) | always_set: union([casts.always_set, fields])}
  def set(casts, fields, :maybe), do: %{set(casts, fields, :never) | set: union([casts.set, fields])}
  def set(casts, fields, :never), do: %{casts | always_set: casts.always_set -- fields}

  @doc "Records that the code puts a whole association or embed. The first reason stays."
  @spec replace(t(), String.t()) :: t()
  def replace(casts, reason), do: %{casts | replaces: casts.replaces || reason}

  @doc "Records a `cast_embed` or `cast_assoc`."
  @spec nest(t(), [atom()]) :: t()
  def nest(casts, names), do: %{casts | nested: union([casts.nested, names])}

  @doc "Records why the generator cannot tell what happens to `attrs`. The first reason stays."
  @spec give_up(t(), String.t()) :: t()
  def give_up(casts, reason), do: %{casts | unclear: casts.unclear || reason}

  @doc "Combines the findings of branches, of which only one runs."
  @spec either([t(), ...]) :: t()
  def either(branches) do
    %__MODULE__{
      paths: union(Enum.map(branches, & &1.paths)),
      required: union(Enum.map(branches, & &1.required)),
      suspected: union(Enum.map(branches, & &1.suspected)),
      set: union(Enum.map(branches, & &1.set)),
      always_set: common(Enum.map(without_refusals(branches), & &1.always_set)),
      nested: union(Enum.map(branches, & &1.nested)),
      replaces: Enum.find_value(branches, & &1.replaces),
      unclear: Enum.find_value(branches, & &1.unclear)
    }
  end

  # If some branches cast, the others store nothing.
  @spec without_refusals([t()]) :: [t()]
  defp without_refusals(branches), do: with([] <- Enum.filter(branches, &(ever(&1) != [])), do: branches)

  @spec union([list()]) :: list()
  defp union(lists), do: lists |> Enum.concat() |> Enum.uniq()

  @spec common([[atom()]]) :: [atom()]
  defp common([]), do: []
  defp common([first | others]), do: Enum.filter(first, fn field -> Enum.all?(others, &(field in &1)) end)
end
