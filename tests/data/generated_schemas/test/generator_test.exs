defmodule Shop.GeneratorTest do
  use ExUnit.Case

  alias Beamgate.Gen.{Fields, YamlEdits}

  test "F-5651: clients read no secret and write no hash, and each is named" do
    fields = Fields.read!(Shop.Notes.Hook, [])
    assert fields.read == [:id, :url, :used_tokens]
    assert Keyword.keys(fields.written) == [:url, :used_tokens, :code, :signature, :provider_token, :client_secret]

    for name <- ~w(code signature provider_token client_secret password_hash hashed_pin),
        do: assert(Enum.join(fields.notes, "\n") =~ ~r/^Not sent.*\b#{name}\b/m)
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
