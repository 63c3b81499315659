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
    names = for module <- [Blog, Diary], %{mfa: {_, name, _}} <- elem(module.get_config(), 1), do: "#{name}"
    expected = ~w(exposed_whole+guards exposed_posts+fields+guards exposed_encoded+encoder+guards exposed_ping+scope)
    assert expected -- Enum.map(names, &String.replace(&1, ~r/\(\d+\)$/, "")) == []
  end

  defp wrapper_with(options) do
    module = Module.concat(__MODULE__, "M#{System.unique_integer([:positive])}")

    Code.compile_string("""
    defmodule #{inspect(module)} do
      use Beamgate.Service, name: "m"
      @spec f(String.t()) :: String.t()
      @expose allow: #{options}
      def f(user), do: user
    end
    """)

    hd(module.__exposed__(:description).functions).wrapper
  end

  test "F-215: a wrapper's name changes with each guard that the gateway applies, and with no other option" do
    permissions = ~w(:any_authenticated :anyone :nobody {:role,[:a]} {:arg,:user} {:callback,{Map,:new,[]}})
    hooks = for hook <- ~w(before_execute after_execute result_encoder), do: ":any_authenticated, #{hook}: {M, :f}"
    names = Enum.map(permissions ++ hooks, &wrapper_with/1)
    assert names == Enum.uniq(names)
    assert wrapper_with(":anyone, timeout: 9") in names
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
