# Tests of beamgate_json.erl, which encodes structs with the node's own library.
defmodule JsonTest.Product do
  @derive {Nestru.Encoder, only: [:name]}
  @derive Jason.Encoder
  defstruct name: "pen", cost: "secret"
end

defmodule JsonTest.Plain do
  defstruct password: "secret"
end

defmodule JsonTest.Failing do
  defstruct [:how]

  defimpl Nestru.Encoder do
    def gather_fields_from_struct(%{how: how}, _), do: how.("secret")
  end
end

# A stand-in for Ecto, of which the gateway calls one function.
defmodule Ecto.Changeset do
  def traverse_errors(changeset, fun), do: Enum.group_by(changeset.errors, &elem(&1, 0), &fun.(elem(&1, 1)))
end

defmodule JsonTest do
  use ExUnit.Case
  alias JsonTest.{Plain, Product}

  setup do
    Application.put_env(:phoenix, :json_library, Jason)
    on_exit(fn -> Application.delete_env(:phoenix, :json_library) end)
  end

  defp result(items), do: :beamgate_json.encode(:result, items)

  test "plain JSON has sorted keys and escapes text" do
    text = :beamgate_json_plain.encode(%{"b" => [1, nil, true], a: "é\"\\\n\x1f"})
    assert IO.iodata_to_binary(text) == ~S({"a":"é\"\\\n\u001F","b":[1,null,true]})
  end

  @pieces ["%{", "%", "{", "}", "count", "a_1", "kind", " ", "\"", "\\", "\n", "é", "%{count}", "%{a_1}", "%{none}"]
  @bounds ["should be ", "should have ", "must be ", "at least ", "at most ", "%{count} ", "item", "(s)", "X"] ++
            ["less than ", "greater than ", "or equal to ", "not ", "equal to ", "%{number}"]
  @length ~S"^should (be|have) (at least |at most )?%{count} [a-z]+[(]s[)]$"
  @number ~S"^must be ((less|greater) than( or equal to)?|(not )?equal to) %{number}$"

  test "drawn messages of a changeset are read as by regular expressions (E-2080)" do
    :rand.seed(:exsss, String.to_integer(System.get_env("SEED", "1")))
    [placeholder, length, number] = Enum.map([~S"%{(\w+)}", @length, @number], &Regex.compile!/1)

    codes =
      for _ <- 1..3000 do
        {text, validation} = drawn_message()
        options = [validation: validation, count: 1, a_1: "%{count}", count: 2]
        values = %{"validation" => "#{validation}", "count" => "2", "a_1" => "%{count}"}
        changeset = %{__struct__: Ecto.Changeset, errors: [a: {text, options}]}
        [%{"a" => [message], "$issues" => [issue]}] = Jason.decode!(result([{:error, changeset}]))
        assert message == Regex.replace(placeholder, text, &Map.get(values, &2, &1))
        assert issue["message"] == text
        assert Map.keys(issue["params"]) == Enum.filter(~w(a_1 count), &String.contains?(text, "%{#{&1}}"))
        is_known = text =~ if(validation == :length, do: length, else: number)
        assert issue["code"] == if(is_known, do: "#{validation}", else: "invalid"), text
        issue["code"]
      end

    assert Enum.sort(Enum.uniq(codes)) == ~w(invalid length number)
  end

  defp drawn_message do
    [length, number] = [[0, 1, 3, 4, 5, 6, 7], [2, 9, 10, 11, 12, 13, 14]]
    some = fn places -> for n <- Enum.sort(places), :rand.uniform(3) > 1, into: "", do: Enum.at(@bounds, n) end

    Enum.random([
      {Enum.map_join(0..:rand.uniform(8), fn _ -> Enum.random(@pieces) end), :length},
      {some.([8 | length]), :length},
      {some.(number), :number}
    ])
  end

  test "Nestru decides about results, but not about payloads (E-2311)" do
    assert result([%Product{name: [%Product{}]}, {:key, ~D[2026-03-01]}]) ==
             ~S([{"name":[{"name":"pen"}]},"2026-03-01"])

    assert :beamgate_json.encode(:payload, %Product{}) =~ "secret"
    assert :beamgate_json.written(%Product{}) == %{"name" => "pen"}
  end

  test "a reason names types and no values" do
    assert result([%Plain{}]) ==
             {:error, "cannot encode JsonTest.Plain: Jason.Encoder is not implemented for JsonTest.Plain"}
  end

  test "no failure of an encoder quotes a value" do
    for how <- [
          &{:error, &1},
          &{:error, %{password: &1}},
          &{:error, {:invalid, &1}},
          &{:error, %Plain{password: &1}},
          &{:ok, [&1]},
          &{:ok, %{field: {&1}}},
          &raise/1,
          &throw/1,
          &exit/1,
          &String.to_integer/1,
          &Map.fetch!(%{password: &1}, :other)
        ] do
      assert {:error, reason} = result([%JsonTest.Failing{how: how}])
      assert reason =~ "JsonTest.Failing"
      refute reason =~ "secret"
    end
  end

  test "an exception gives its status (E-205)" do
    assert result([{:error, %{__struct__: Gone, plug_status: 410}}, {:error, %RuntimeError{}}]) == "[410,null]"
  end

  # The module is compiled without the application, and a code reload unloads protocols.
  @tag :tmp_dir
  test "a library is found on the code path, also one that comes later or is unloaded", %{tmp_dir: folder} do
    error = [{:error, %RuntimeError{}}]
    unload = fn -> :code.delete(Plug.Exception) && :code.purge(Plug.Exception) end
    assert result(error) == "[null]"

    [{_, code}] = Code.compile_string("defmodule Plug.Exception, do: def(status(_), do: 418)")
    unload.()
    File.write!(Path.join(folder, "Elixir.Plug.Exception.beam"), code)
    Code.prepend_path(folder)
    assert Enum.any?(1..300, fn _ -> Process.sleep(10) && result(error) == "[418]" end)
    unload.()
    assert result(error) == "[418]"
    Code.delete_path(folder)
    unload.()
  end
end
