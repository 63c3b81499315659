defmodule FieldsTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  alias Beamgate.Service.Picker
  alias Beamgate.Service.Runtime.{ScalarText, Selection}
  alias Blog.Post

  @ada [user: "ada"]
  @shown %{"id" => 1, "at" => "2026-03-01T10:00:00Z", "author" => %{"name" => "Ada"}, "replies" => []}
  @not_loaded %{__struct__: Ecto.Association.NotLoaded}

  defp answer(name, returned, via \\ :channel) do
    Blog.prepare(fn -> Shop.report(:ran) && returned end)
    call("blog", name, %{}, [via: via] ++ @ada)
  end

  defp items(name, returned) do
    Blog.prepare(fn -> returned end)
    Enum.to_list(stream("blog", name, %{}, @ada))
  end

  test "F-210: only the listed fields are sent, in each form of a result" do
    for via <- [:channel, :http],
        {returned, sent} <- [
          {%Post{}, @shown},
          {{:ok, [%Post{}, nil, [%Post{}]]}, [@shown, nil, [@shown]]},
          {MapSet.new([%Post{}]), [@shown]},
          {{:ok, nil}, nil},
          {:ok, "ok"},
          {%Post{author: nil, replies: [%Post{id: 2}]}, %{@shown | "author" => nil, "replies" => [%{"id" => 2}]}},
          {%{id: %{all: 1}, draft: "secret"}, %{"id" => %{"all" => 1}}},
          {%{author: %{name: "Ada", id: 2}}, %{"author" => %{"name" => "Ada"}}},
          {%{"id" => 1, "parent" => %{"id" => 2}}, %{"id" => 1}},
          {%{"id" => [1], "at" => ~D[2026-03-01]}, %{"id" => [1], "at" => "2026-03-01"}},
          {%{"replies" => [%Post{}]}, %{"replies" => [%{"id" => 1}]}},
          {[%{}], [%{}]},
          {%{"id" => 1, "draft" => "secret"}, %{"id" => 1}}
        ] do
      assert answer("posts", returned, via) == {:ok, sent}
    end

    assert {:error, %{code: "closed"}} = answer("posts", {:error, :closed})
    Blog.prepare(fn -> throw({:ok, %Post{}}) end)
    assert call("blog", "posts", %{}, @ada) == {:ok, @shown}
  end

  test "F-210: a hook sees the selection, with its dates" do
    assert answer("hooked", %Post{}) == {:ok, ~s([at: ~U[2026-03-01 10:00:00Z], author: %{name: "Ada"}])}
  end

  test "F-212: a failure names its field, has no value, and is not retried" do
    for {returned, named} <- [
          {%Post{author: @not_loaded}, "author"},
          {%Post{replies: [%Post{id: @not_loaded}]}, "replies"},
          {%Post{author: %Post{}}, "name"},
          {%Post{replies: [first: %Post{}]}, "replies"},
          {%Post{id: %Blog.Author{}}, "Blog.Author"}
        ] do
      assert {:error, %{code: "internal", reason: reason}} = answer("posts", returned)
      assert reason =~ named
      refute reason =~ "secret"
      assert_received :ran
      refute_received :ran
    end
  end

  test "F-2100: Ash's forbidden field is null, and what it has not loaded fails the call" do
    forbidden = %{__struct__: Ash.ForbiddenField, field: :name, type: :attribute, original_value: "secret"}
    not_loaded = %{__struct__: Ash.NotLoaded, field: :author, type: :relationship}
    hidden = %{"id" => nil, "at" => nil, "author" => nil, "replies" => nil}
    assert answer("posts", %Post{id: forbidden}) == {:ok, %{@shown | "id" => nil}}
    assert answer("posts", %Post{id: forbidden, at: forbidden, author: forbidden, replies: forbidden}) == {:ok, hidden}
    assert {:error, %{code: "internal", reason: reason}} = answer("posts", %Post{author: not_loaded})
    assert reason =~ "author"

    fields = [team: [type: nil], total: nil]
    select = &Selection.result(fn -> &1 end, fields, fn _, _ -> :unusual end, :text, [])
    assert select.(%{team: forbidden, total: not_loaded}) == %{team: nil, total: not_loaded}
    assert {:"$unsendable", [:team], "cannot select team: it is not loaded" <> _} = select.(%{team: not_loaded})
    for value <- [forbidden, not_loaded], do: assert(catch_throw(Selection.pick(value, fn _, _ -> %{} end, %{})))
  end

  test "F-212: where the @spec has only structs, a map with none of the fields fails" do
    changes = %{post: %Post{}, log: "secret"}

    for returned <- [{:ok, changes}, [%Post{}, changes], %{"red" => [%Post{}]}, %Post{author: changes}] do
      assert {:error, %{code: "internal", reason: reason}} = answer("posts", returned)
      assert reason =~ "has none of the listed fields"
      refute reason =~ "secret"
      assert_received :ran
      refute_received :ran
    end

    assert [ok: _, error: %{code: "internal"}] = items("feed", [%Post{}, changes])
  end

  test "F-210: where the @spec allows a map, it may lack all of the fields" do
    assert answer("drafts", [%{tags: []}, %{"tags" => []}, %{id: 1, tags: []}]) == {:ok, [%{}, %{}, %{"id" => 1}]}
    assert answer("untyped", [%{post: %Post{}}, %{author: %{age: 1}}]) == {:ok, [%{}, %{"author" => %{}}]}
  end

  test "F-212: a string key sends no map whole, whatever the @spec says" do
    row = %{id: 1, draft: "secret"}

    for keyed <- [
          %{"id" => [row], "red" => [], "blue" => nil},
          %{"id" => %{"id" => 1, "draft" => "secret"}},
          %{"id" => %{2026 => MapSet.new([row])}},
          %{"id" => [row], "total" => 1}
        ] do
      for returned <- [keyed, %Post{replies: keyed}],
          do: assert({:error, %{code: "internal"}} = answer("posts", returned))

      assert [error: %{code: "internal"}] = items("feed", [keyed])
    end
  end

  test "F-212: no drawn grouping by users' texts shows a field that is not listed" do
    :rand.seed(:exsss, String.to_integer(System.get_env("SEED", "1")))
    {:ok, [%{mfa: {Blog, posts, []}} | _]} = Blog.get_config()

    for _ <- 1..2000, returned <- [grouped(4)] do
      Blog.prepare(fn -> returned end)
      refute inspect(apply(Blog, posts, [%{}]), limit: :infinity) =~ "secret", inspect(returned)
    end
  end

  defp grouped(0), do: Enum.random([%Post{}, %{id: 1, draft: "secret"}, %{"draft" => "secret"}, 1, nil, :none])

  defp grouped(depth) do
    parts = for _ <- 1..Enum.random(1..3), do: grouped(Enum.random(0..(depth - 1)))
    Enum.random([parts, MapSet.new(parts), Map.new(parts, &{Enum.random(~w(id at author name replies red)), &1})])
  end

  test "F-7600: for drawn fields and results, the compiled selection equals the general one" do
    :rand.seed(:exsss, String.to_integer(System.get_env("SEED", "1")))
    ScalarText.refresh()
    selections = for _ <- 1..12, do: selection(2)

    paths =
      for {fields, picker} <- Enum.zip(selections, compile(selections, FieldsTest.Pickers)), _ <- 1..250 do
        {returned, scalars} = {value(fields), Enum.random([:text, :structs])}
        general = Selection.result(fn -> returned end, fields, fn _, _ -> :unusual end, scalars, [])
        assert Selection.result(fn -> returned end, fields, picker, scalars, []) === general
        assert :binary.match(:erlang.term_to_binary(general), "secret") == :nomatch
        path_of(returned, picker)
      end

    assert %{compiled: compiled, general: general} = Enum.frequencies(paths)
    assert compiled > 300 and general > 300
  end

  test "F-7600: fields with 1,500 names compiles without a warning, and selects them" do
    names = for n <- 1..1500, do: :"column#{n}"
    wide = [{:author, [name: nil]} | Enum.map(names, &{&1, nil})]
    selections = [wide, [rows: wide]]
    {[picker, outer], said} = ExUnit.CaptureIO.with_io(:stderr, fn -> compile(selections, FieldsTest.Wide) end)
    refute said =~ "__fields_"
    shown = names |> Enum.with_index() |> Map.new() |> Map.put(:author, %{name: "Ada"})
    record = Map.merge(shown, %{author: %Blog.Author{}, draft: "secret"})
    assert Selection.result(fn -> [record] end, wide, picker, :text, []) == [shown]
    assert Selection.result(fn -> %{rows: [record]} end, [rows: wide], outer, :text, []) == %{rows: [shown]}
  end

  defp selection(depth) do
    for name <- Enum.take_random([:id, :at, :year, :map, :author, :"odd name"], Enum.random(1..3)),
        do: {name, if(depth > 0 and Enum.random(1..3) == 1, do: selection(depth - 1))}
  end

  defp compile(selections, name) do
    body =
      quote do
        def pickers, do: unquote(Enum.map(selections, &Picker.capture/1))
        unquote_splicing(Picker.definitions(selections, Selection))
      end

    {:module, module, _, _} = Module.create(name, body, __ENV__)
    module.pickers()
  end

  defp value(nil), do: Enum.random([1, "text", nil, [1], %{all: 1}, {1}, @not_loaded | scalars()])

  defp value(fields) do
    case Enum.random(1..24) do
      1 -> Enum.random([nil, [], 1, :none, {:a, :tuple}, ~D[2026-03-01]])
      2 -> Map.merge(record(fields), @not_loaded)
      3 -> MapSet.new([record(fields)])
      4 -> Map.new(Map.delete(record(fields), :__struct__), fn {name, value} -> {"#{name}", value} end)
      5 -> Map.delete(record(fields), elem(Enum.random(fields), 0))
      6 -> [record(fields) | record(fields)]
      n when n in 7..11 -> [value(fields), value(fields)]
      _ -> record(fields)
    end
  end

  defp record(fields) do
    unchosen = Enum.random([%{draft: "secret"}, %{__struct__: Post, draft: "secret"}])
    Map.merge(unchosen, Map.new(fields, fn {name, inner} -> {name, value(inner)} end))
  end

  defp path_of(returned, picker) do
    Selection.pick(returned, picker, %{})
    :compiled
  catch
    :unusual -> :general
  end

  test "F-210: drawn dates and decimals have the text that the gateway gives them" do
    :rand.seed(:exsss, String.to_integer(System.get_env("SEED", "1")))
    rows = for _ <- 1..400, scalar <- scalars(), do: %{at: scalar}
    assert {:ok, written} = answer("whole", rows)
    assert answer("posts", rows) == {:ok, written}
    Blog.prepare(fn -> rows end)
    {:ok, [%{mfa: {Blog, posts, []}} | _]} = Blog.get_config()
    assert Enum.count(apply(Blog, posts, [%{}]), &is_binary(&1.at)) in 1000..2000
  end

  defp scalars do
    moment = DateTime.from_unix!(Enum.random(-70_000_000_000..253_000_000_000))
    moment = %{moment | microsecond: {Enum.random(0..(10 ** Enum.random(0..6) - 1)), Enum.random(0..6)}}
    zoned = %{moment | time_zone: "Europe/London", std_offset: Enum.random([0, 3600])}
    coefficient = Enum.random([0, :NaN, Enum.random(1..999), Enum.random(1..(10 ** Enum.random(1..45)))])
    decimal = %{__struct__: Decimal, sign: Enum.random([1, -1]), coef: coefficient, exp: Enum.random(-9..2)}
    [moment, zoned, decimal, DateTime.to_naive(moment), DateTime.to_date(moment), DateTime.to_time(moment)]
  end

  test "F-210: each item of a stream is selected, until one fails" do
    item = Map.take(@shown, ["id", "author"])
    assert items("feed", {:ok, [%Post{}, %Post{}]}) == [ok: item, ok: item]
    assert [error: %{code: "closed"}] = items("feed", {:error, :closed})
    assert [ok: ^item, error: %{code: "internal"}] = items("feed", [%Post{}, %Post{author: @not_loaded}, %Post{}])
  end

  test "F-213: a stream's own encoder gets each item, and its failure ends the stream" do
    assert items("encoded", [%Post{}, %Post{id: 2}]) == [ok: %{"id" => 1}, ok: "two"]

    for failing <- [%Post{id: 3}, %{draft: "secret"}] do
      assert [ok: _, error: %{code: "internal"} = error] = items("encoded", [%Post{}, failing, %Post{}])
      refute inspect(error) =~ "secret"
    end
  end

  test "F-208: the mark tells :anyone" do
    assert {:ok, [%{beamgate_expose: :anyone} | _]} = Blog.get_config()
  end
end
