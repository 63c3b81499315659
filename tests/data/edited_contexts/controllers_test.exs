# Sends the same fields to the controller of phx.gen.json and to the generated module, and compares the stored rows
# (F-7300). edited_contexts.js generates both, and edits the contexts.
defmodule ShopWeb.ControllersTest do
  use ShopWeb.ConnCase
  use Beamgate.Test

  alias Shop.{Catalog, Repo}

  setup :register_and_log_in_user

  @first %{
    name: " Ünï \"<b>\" 😀 ",
    kind: "answer",
    due_on: "2028-02-29",
    sent_at: "2028-03-01T01:30:00+02:00",
    price: "12.50",
    weight: 2,
    verified: true,
    tags: ["a", ""],
    extra: %{size: %{unit: "cm", value: 1.5}}
  }
  @changes [
    %{},
    %{verified: true},
    %{kind: "question", price: "0.0000001", weight: 0.1},
    %{kind: "answer", due_on: "2030-01-01", tags: [], extra: %{size: %{unit: "m"}}},
    %{due_on: nil, price: nil, extra: nil}
  ]

  # Each row has what the context makes of @first, which shows that its edit has run.
  for {schema, expected} <- [
        {Catalog.Plain, [verified: true, kind: :answer]},
        {Catalog.Dropper, [verified: false]},
        {Catalog.Adder, [verified: false]},
        {Catalog.Reader, [name: "true 2028-02-29 12.50 cm"]}
      ] do
    test "#{inspect(schema)} stores the same rows", %{conn: conn, user: user} do
      schema = unquote(schema)
      many = schema.__schema__(:source)
      body = &Jason.encode!(%{String.trim_trailing(many, "s") => &1})
      conn = put_req_header(conn, "content-type", "application/json")
      row = &Map.drop(Repo.get!(schema, &1), [:id, :inserted_at, :updated_at])

      assert %{"data" => %{"id" => theirs}} = json_response(post(conn, "/api/#{many}", body.(@first)), 201)
      assert {:ok, %{"id" => ours}} = call(many, "create", %{attrs: @first}, user: user.id)
      assert Repo.aggregate(schema, :count) == 2
      assert row.(ours) == row.(theirs)
      for {field, value} <- unquote(expected), do: assert(Map.fetch!(row.(ours), field) == value)

      for attrs <- @changes do
        assert json_response(put(conn, "/api/#{many}/#{theirs}", body.(attrs)), 200)
        assert {:ok, _} = call(many, "update", %{id: ours, attrs: attrs}, user: user.id)
        assert row.(ours) == row.(theirs)
      end

      assert %{price: nil, weight: 0.1} = row.(ours)
    end
  end
end
