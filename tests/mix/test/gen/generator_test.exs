# Runs the parts of the generator on the schemas and contexts of tests/data/generated_schemas/lib.
defmodule Shop.GeneratorTest do
  use ExUnit.Case

  alias Beamgate.Gen.{App, Fields, Resource, ResourceModule, Source, YamlEdits}

  # This project has no endpoint, so the web modules and the scopes are those of tests/generated_app.
  defp app do
    tests = Path.join(System.fetch_env!("CHECKOUT"), "tests")
    sources = Source.all(["#{tests}/generated_app/lib"])

    config =
      Config.Reader.merge(
        Config.Reader.read!("#{tests}/generated_app/config/config.exs"),
        Config.Reader.read!("#{tests}/data/generated_schemas/config/scopes.exs")
      )

    %App{
      name: :shop,
      root: "",
      endpoint: Enum.find(sources, &(&1.module == ShopWeb.Endpoint)),
      endpoints: [ShopWeb.Endpoint],
      web: ShopWeb,
      sources: sources,
      scopes: config[:shop][:scopes],
      file: "rel/beamgate.yml"
    }
  end

  defp tasks, do: Resource.read!(app(), Shop.Notes.Task, nil)

  test "F-5653: a default does not put a client's argument in the place of a struct" do
    source = ResourceModule.source(tasks())

    for call <- ["create_task(scope, attrs)", "list_tasks()", "update_task(get(scope, id), attrs)"],
        do: assert(source =~ call)
  end

  test "F-5653: it names the functions that may take something else than the scope" do
    assert Resource.summary(tasks()) =~ ~r/Check the first argument.*: get_task!, create_task, delete_task\./
  end

  test "F-5651: clients read no secret and write no hash, and each is named" do
    fields = Fields.read!(Shop.Notes.Hook, [])
    assert fields.read == [:id, :url, :used_tokens]
    assert Keyword.keys(fields.written) == [:url, :used_tokens, :code, :signature, :provider_token, :client_secret]

    for name <- ~w(code signature provider_token client_secret password_hash hashed_pin),
        do: assert(Enum.join(fields.notes, "\n") =~ ~r/^Not sent.*\b#{name}\b/m)
  end

  test "F-5651: a key, a salt and their like are secrets, but not a word that contains one" do
    assert Fields.read!(Shop.Notes.Vault, []).read == [:id, :keywords, :monkey, :basalt, :hashtag]
  end

  test "F-5606: clients read a field that Ecto never writes, but do not write it" do
    fields = Fields.read!(Shop.Notes.Order, [])
    assert fields.read == [:id, :amount, :total]
    assert Keyword.keys(fields.written) == [:amount]
    assert fields.notes == ["Not writable, since Ecto never writes it: total."]
  end

  test "F-5651: a virtual field is named" do
    assert Enum.join(Fields.read!(Shop.Notes.Hook, []).notes, "\n") =~ ~r/virtual.*: password\./
  end

  test "F-5601: an entry joins only a list whose first line has a dash and an entry" do
    for list <- ["  [\n    {service: a}\n  ]\n", "  -\n    service: a\n    nodes:\n      - a@b\n", "-\n  service: a\n"],
        do: assert(YamlEdits.append("services:\n" <> list, "services", "- b") == :unsure)

    for text <- ["services:\n", "services:\n\n # - x\n  - a\n"],
        do: assert(YamlEdits.append(text, "services", "- b") == {:ok, text <> "  - b\n"})
  end
end
