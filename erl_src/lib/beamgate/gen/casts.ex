defmodule Beamgate.Gen.Casts do
  @moduledoc false
  # What a context's function does with its `attrs`: which fields it casts, requires and sets itself (F-7301).
  # `Beamgate.Gen.AttrsFlow` walks the code, and records each finding here.

  defstruct paths: [[]], required: [], set: [], nested: [], unclear: nil

  @typedoc """
  `paths` has the cast fields for each way through the code. `required` lacks the fields that the code had `set` before
  it required them. `nested` are the cast embeds and associations. `unclear` is the first use of `attrs` that is not a
  cast, as a sentence without its period.
  """
  @type t :: %__MODULE__{
          paths: [[atom()]],
          required: [atom()],
          set: [atom()],
          nested: [atom()],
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

  @doc "Records that the code itself gives these fields a value."
  @spec set(t(), [atom()]) :: t()
  def set(casts, fields), do: %{casts | set: union([casts.set, fields])}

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
      set: union(Enum.map(branches, & &1.set)),
      nested: union(Enum.map(branches, & &1.nested)),
      unclear: Enum.find_value(branches, & &1.unclear)
    }
  end

  @spec union([list()]) :: list()
  defp union(lists), do: lists |> Enum.concat() |> Enum.uniq()

  @spec common([[atom()]]) :: [atom()]
  defp common([]), do: []
  defp common([first | others]), do: Enum.filter(first, fn field -> Enum.all?(others, &(field in &1)) end)
end
