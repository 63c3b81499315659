# The reference that users read in IEx and on Hex keeps up with the code and the README.
defmodule ReferenceTest do
  use ExUnit.Case, async: true

  alias Beamgate.Service.Options

  defp moduledoc(module) do
    {:docs_v1, _, _, _, %{"en" => text}, _, _} = Code.fetch_docs(module)
    text
  end

  defp checkout(file), do: File.read!(Path.join(System.fetch_env!("CHECKOUT"), file))

  # The error for an unknown option lists the known ones.
  defp known_options(check) do
    [_, names] = Regex.run(~r/Expected one of: (.*)/, catch_error(check.(unknown: 1)).description)
    String.split(names, ", ")
  end

  test "each option of use and @expose has its default and an example" do
    text = moduledoc(Beamgate.Service)
    options = known_options(&Options.of_module!(&1, __ENV__)) ++ known_options(&Options.of_function!(&1, :f, __ENV__))

    for option <- Enum.uniq(options) do
      assert [entry] = Regex.run(~r/^  \* `:#{option}` - .*(?:\n    .*)*/m, text), "#{option} has no entry"
      assert entry =~ ~r/default|Required/, "#{option} has no default"
      assert text =~ ~r/[ `]#{option}: \S/, "#{option} has no example"
    end
  end

  test "the first example compiles, and offers its function" do
    [example] = Regex.run(~r/^    defmodule.*?^    end$/ms, moduledoc(Beamgate.Service))
    # ExUnit compiles without the debug information that has the types.
    modules = example |> String.replace(" do\n", " do\n@compile {:debug_info, true}\n") |> Code.compile_string()
    assert {MyApp.Users, _} = List.keyfind(modules, MyApp.Users, 0)
    assert [%{fields: %{request_type: "get"}}] = apply(MyApp.Users, :__exposed__, [:description]).functions
  end

  test "the package's description and the module Beamgate begin as the README does, which has the same guides" do
    readme = checkout("README.md")
    [_, sentence] = Regex.run(~r/\A# beamgate\n\n(.*?\.) /, readme)
    assert String.starts_with?(moduledoc(Beamgate), sentence)
    Application.load(:beamgate)
    assert String.starts_with?("#{Application.spec(:beamgate, :description)}", sentence)

    guides = for [_, page] <- Regex.scan(~r/^\| .*\]\(docs\/(.*\.md)\) \|$/m, readme), do: page
    assert length(guides) >= 5
    for page <- guides, do: assert(moduledoc(Beamgate) =~ "](#{page})")
  end
end
