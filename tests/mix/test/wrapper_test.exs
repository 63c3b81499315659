defmodule WrapperTest do
  use ExUnit.Case

  alias Beamgate.Service.Runtime.{Items, Selection}

  setup do: Code.put_compiler_option(:debug_info, true)

  # Returns the name of the wrapper that a gateway would call.
  defp compile(result, options, service_options \\ "") do
    module = Module.concat(__MODULE__, "M#{System.unique_integer([:positive])}")

    Code.compile_string("""
    defmodule #{inspect(module)} do
      use Beamgate.Service, name: "m"#{service_options}
      @spec f() :: #{result}
      @expose allow: :anyone#{options}
      def f, do: []
    end
    """)

    hd(module.__exposed__(:description).functions).wrapper
  end

  test "F-215: a FunConfig cannot call a wrapper that lacks one of its protections" do
    names =
      for options <- ["", ", fields: [:id]", ", result_encoder: {Function, :identity}"],
          scope <- ["", ", scope: {Diary.Scope, :for_caller}"],
          do: compile("Enumerable.t(map)", options, scope)

    assert hd(names) == :exposed_f
    assert Enum.uniq(names) == names
  end

  test "F-211: fields of a map of records are refused" do
    for result <- ["%{String.t() => [%{id: integer}]}", "%{integer => %Blog.Post{} | nil}"] do
      assert_raise CompileError, ~r/names id, but a map of records/, fn -> compile(result, ", fields: [:id]") end
    end

    assert compile("%{String.t() => Date.t()}", ", fields: [:id]")
  end

  test "F-212: of tuples, only an error leaves the node unselected" do
    for shape <- [&Selection.result(fn -> &1 end, [id: nil], :text), &Items.map(&1, fn item -> item end)] do
      assert {:"$unsendable", [], _} = shape.({:ok, [%Blog.Post{}], %{page: 1}})
      assert shape.({:error, :closed, "Closed"}) == {:error, :closed, "Closed"}
    end
  end
end
