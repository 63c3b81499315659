# Each function of this service crashes on every argument that its @spec does not allow.
defmodule Strict.Impl do
  @moduledoc false
  @type line :: %{required(:sku) => nonempty_binary, required(:count) => 1..99, optional(:note) => String.t() | nil}

  @spec order([line, ...]) :: {:ok, %{total: pos_integer, size: :small | :large}}
  def order([_ | _] = lines) do
    total = lines |> Enum.map(&count/1) |> Enum.sum()
    {:ok, %{total: total, size: if(total > 50, do: :large, else: :small)}}
  end

  defp count(%{"sku" => <<_, _::binary>>, "count" => count} = line) when count in 1..99 do
    true = is_binary(line["note"] || "") and Map.keys(line) -- ~w(sku count note) == []
    count
  end
end

defmodule Strict do
  @moduledoc false
  defdelegate order(lines), to: Strict.Impl

  @spec page(atom, size, pos_integer, keyword, map) :: {:ok, [integer]} when size: 10 | 20 | 50
  def page(:own, size, page, [] \\ [], %{user_id: _}) when size in [10, 20, 50] and is_integer(page) and page > 0,
    do: {:ok, [size, page]}

  @spec search(%{from: -5..5, scores: %{String.t() => non_neg_integer}, ids: [integer] | nil}) :: integer
  def search(%{"from" => from, "scores" => scores, "ids" => ids}) when from in -5..5 do
    for {_name, score} <- scores, do: true = is_integer(score) and score >= 0
    Enum.reduce(ids || [], from, &Bitwise.bxor/2)
  end

  @spec scale(float, [float], integer | String.t() | :auto) :: {:ok, String.t()}
  def scale(by, values, unit) when is_float(by) and (is_integer(unit) or is_binary(unit)),
    do: {:ok, Enum.map_join([by | values], " ", &Float.to_string/1)}

  @spec filter(%{required(:city) => String.t(), optional(:zips) => [pos_integer], optional(:unused) => float}) ::
          boolean
  def filter(%{"city" => city} = filter) when is_binary(city),
    do: Enum.all?(filter["zips"] || [], fn zip when is_integer(zip) and zip > 0 -> true end)

  @spec count(pos_integer, map) :: {:ok, integer}
  def count(n, %{stream_pid: pid}) when is_integer(n) and n > 0 do
    send(pid, {:last_result, n})
    {:ok, n}
  end

  @spec tell(pos_integer) :: {:ok, pos_integer}
  def tell(n) when is_integer(n) and n > 0, do: {:ok, n}

  @spec loose(String.t(), pos_integer, term) :: {:ok, String.t()}
  def loose(a, b, c), do: {:ok, inspect({a, b, c})}

  @spec profile(%{name: String.t()}) :: [String.t()]
  def profile(%{"name" => name} = attrs) when is_binary(name), do: Map.keys(attrs)

  def plain(n), do: {:ok, n}

  def halve(request, config), do: {:ok, %{request | args: %{n: request.args["n"] / 2}}, config}

  def get_config do
    n = [{"n", :num}]
    search = [{"from", :num}, {"scores", :map}, {"ids", [type: :list_num, allow_nil?: true]}]
    paging = [{"size", [type: :num, default_value: 20]}, {"page", [type: :num, default_value: 1]}]

    functions = [
      {"order", :order, [{"lines", :list_map}], []},
      {"page", :page, paging, mfa: {Strict, :page, [:own]}, request_info: true},
      {"search", :search, search, arg_orders: :map},
      {"scale", :scale, [{"by", :num}, {"values", :list}, {"unit", [type: :any, default_value: "m"]}], []},
      {"filter", :filter, [{"filter", [type: :map, required: ["city"], accept: ["city", "zips", "other"]]}], []},
      {"count", :count, n, response_type: :stream, request_info: true},
      {"later", :tell, n, response_type: :async},
      {"tell", :tell, n, response_type: :none},
      {"halve", :tell, n, before_execute: {Strict, :halve}},
      {"loose", :loose, [{"a", :num}, {"b", [type: :num, default_value: 0]}, {"c", :num}], []},
      {"profile", :profile, [{"attrs", [type: :map, accept: ["name", "bio"]]}], []},
      {"plain", :plain, n, []}
    ]

    {:ok,
     for {name, function, args, more} <- functions do
       TestPusher.fun("strict", name, function, args, [mfa: {Strict, function, []}, timeout: 60_000] ++ more)
     end}
  end
end
