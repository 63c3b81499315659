defmodule HomeTest do
  use ExUnit.Case
  use Beamgate.Test

  @moduletag :tmp_dir

  setup do: Code.put_compiler_option(:debug_info, true)

  defp in_project(folder, dependency, application \\ [], function) do
    n = System.unique_integer([:positive])

    File.write!("#{folder}/mix.exs", """
    defmodule Project#{n} do
      use Mix.Project
      def project, do: [app: :project#{n}, version: "0.1.0", deps: [#{inspect(dependency)}]]
      def application, do: #{inspect(application)}
    end
    """)

    Mix.Project.in_project(:"project#{n}", folder, fn _ -> function.() end)
  end

  defp service(name, type) do
    """
    defmodule #{name} do
      use Beamgate.Service, name: "#{name}", timeout: 60_000
      @spec f(#{type}) :: map
      @expose allow: {:callback, {Kernel, :is_map, []}}, fields: [:x]
      def f(x), do: %{x: x, secret: 1}
    end
    """
  end

  test "F-223: services share the runtime of a dependency that is certainly in the release", %{tmp_dir: folder} do
    Code.prepend_path(folder)
    on_exit(fn -> Code.delete_path(folder) end)
    ordinary = {:beamgate, "~> 1.0"}
    source = service("Days", "Date.t()") <> service("Words", ":a")
    modules = in_project(folder, ordinary, fn -> Code.compile_string(source) end)
    for {module, beam} <- modules, do: File.write!("#{folder}/#{module}.beam", beam)
    assert [Days = days, Days.Exposed.Precheck, Words, Words.Exposed.Precheck] = Enum.sort(Keyword.keys(modules))
    assert {:ok, [%{permission_callback: {Days.Exposed.Precheck, :allowed?, _}}]} = apply(days, :get_config, [])

    Beamgate.Test.start!(services: [Days, Words])
    assert call("Words", "f", %{x: "a"}, user: "ada") == {:ok, %{"x" => "a"}}
    assert {:error, %{code: "invalid_argument"}} = call("Days", "f", %{x: "a"}, user: "ada")

    needs_copies = fn -> apply(days, :__mix_recompile__?, []) end
    refute in_project(folder, ordinary, needs_copies)
    assert in_project(folder, ordinary, [applications: [:logger]], needs_copies)
    assert in_project(folder, {:other, "~> 1.0"}, needs_copies)

    for option <- [runtime: false, app: false, optional: true],
        do: assert(in_project(folder, {:beamgate, "~> 1.0", [option]}, needs_copies))
  end

  @left_out {:beamgate, "~> 1.0", runtime: false}

  test "F-223: a service whose release may lack the package calls none of its modules", %{tmp_dir: folder} do
    source = """
    defmodule Alone do
      use Beamgate.Service, name: "alone"
      @spec rows(Date.t()) :: Enumerable.t(map)
      @expose allow: {:callback, {Kernel, :is_map, []}}, fields: [:x]
      def rows(day), do: [%{x: day}]
      @spec count() :: integer
      @expose allow: :anyone, live: {Node, :alive?}
      def count, do: 1
    end
    """

    modules = in_project(folder, @left_out, fn -> Code.compile_string(source) end)
    runtime = Path.wildcard("vendor/beamgate/erl_src/lib/beamgate/service/runtime/*.ex")
    assert length(modules) == 1 + length(runtime)

    for {_, beam} <- modules do
      {:ok, {_, [atoms: atoms, imports: imports]}} = :beam_lib.chunks(beam, [:atoms, :imports])
      # FunConfigs, requests and responses are maps with the name of a struct, which needs no such module.
      structs = for name <- [FunConfig, Request, Response], do: Module.concat(PhoenixGenApi.Structs, name)
      named = for {_, atom} <- atoms, atom not in structs, do: atom
      called = for {callee, _, _} <- imports, do: callee
      assert Enum.filter(named ++ called, &("#{&1}" =~ ~r/^Elixir\.(Beamgate\.Service\.|Mix|PhoenixGenApi)/)) == []
    end
  end

  test "an upload needs the package in the release", %{tmp_dir: folder} do
    source = service("Uploads", "Plug.Upload.t()")
    error = assert_raise CompileError, fn -> in_project(folder, @left_out, fn -> Code.compile_string(source) end) end
    assert {error.line, error.description =~ "list it without runtime: false"} == {5, true}
  end
end
