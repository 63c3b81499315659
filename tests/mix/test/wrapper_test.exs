defmodule WrapperTest do
  use ExUnit.Case

  alias Beamgate.Service.Runtime.{Items, Selection}

  setup do: Code.put_compiler_option(:debug_info, true)

  defp compile(result) do
    module = Module.concat(__MODULE__, "M#{System.unique_integer([:positive])}")

    Code.compile_string("""
    defmodule #{inspect(module)} do
      use Beamgate.Service, name: "m"
      @spec f() :: #{result}
      @expose allow: :anyone, fields: [:id]
      def f, do: []
    end
    """)
  end

  test "F-215: a FunConfig cannot call a wrapper that lacks one of its protections" do
    names = for module <- [Blog, Diary], %{mfa: {_, name, _}} <- elem(module.get_config(), 1), do: name
    assert ~w(exposed_whole exposed_posts+fields exposed_encoded+encoder exposed_ping+scope)a -- names == []
  end

  @tag timeout: 300_000
  test "F-211: fields of a map of records are refused" do
    for result <- ["%{String.t() => [%{id: integer}]}", "%{integer => %Blog.Post{} | nil}"] do
      assert_raise CompileError, ~r/names id, but a map of records/, fn -> compile(result) end
    end

    assert compile("%{String.t() => Date.t()}")
  end

  test "F-212: of tuples, only an error leaves the node unselected" do
    for shape <- [
          &Selection.result(fn -> &1 end, [id: nil], fn _, _ -> :unusual end, :text, []),
          &Items.map(&1, fn item -> item end)
        ] do
      assert {:"$unsendable", [], _} = shape.({:ok, [%Blog.Post{}], %{page: 1}})
      assert shape.({:error, :closed, "Closed"}) == {:error, :closed, "Closed"}
    end
  end
end
