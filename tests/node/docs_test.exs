defmodule DocsTest do
  use ExUnit.Case

  @source """
  defmodule Described do
    @derive {Jason.Encoder, except: [:hash]}
    defstruct [:id, :boss, :hash]
    @type t :: %__MODULE__{id: pos_integer, boss: t | nil, hash: binary}
    @type role :: :admin | :guest
    @type rows_item :: float

    @doc " Finds one. "
    @spec find(integer, keyword) :: {:ok, t} | {:error, :not_found | {:late, %{ms: integer}}}
    def find(_id, _options \\\\ []), do: nil
    @spec rows() :: {:ok, [role]}
    def rows, do: nil
  end
  """

  # Types and documentation are read from the module's file.
  setup_all do
    folder = Path.expand("described")
    File.mkdir_p!(folder)
    for {module, code} <- Code.compile_string(@source), do: File.write!(Path.join(folder, "#{module}.beam"), code)
    Code.prepend_path(folder)
    Application.put_env(:phoenix, :json_library, Jason)
    on_exit(fn -> Application.delete_env(:phoenix, :json_library) end)
  end

  defp described(module, named?), do: Jason.decode!(:beamgate_docs.encode(:docs, {module, named?}))

  defp schema(type) do
    scope = :beamgate_docs_schema.scope(Described, :plain)
    :beamgate_docs_schema.budgeted(fn -> :beamgate_docs_schema.schema(type, scope) end)
  end

  test "a function has its documentation at each arity, and its errors" do
    functions = described(Described, false)
    assert functions["find/1"] == %{"doc" => "Finds one."}
    assert [%{"reason" => "not_found"}, %{"reason" => "late", "details" => details}] = functions["find/2"]["errors"]
    assert details["properties"] == %{"ms" => %{"type" => "integer"}}
    assert Map.keys(functions["find/2"]) == ["doc", "errors"]
  end

  test "a struct has only the fields that its encoder shows, and may refer to itself" do
    reference = %{"$ref" => "#/components/schemas/Described"}
    all = described(Described, true)
    assert all["find/2"]["named"]["result"] == reference

    assert all["Described"]["properties"] ==
             %{"id" => %{"type" => "integer"}, "boss" => %{"anyOf" => [reference, %{"type" => "null"}]}}
  end

  test "a stream's item is its result or its item type" do
    assert [%{"type" => "array"}, %{"type" => "number"}] = described(Described, true)["rows/0"]["item"]["anyOf"]
  end

  test "a union is any value if one of its parts is" do
    role = {:user_type, 0, :role, []}
    assert schema(role) == %{anyOf: [%{type: "string", const: "admin"}, %{type: "string", const: "guest"}]}
    assert schema({:type, 0, :union, [role, {:type, 0, :pid, []}]}) == %{}
  end

  test "a module that does not exist has no functions" do
    assert described(No.Such, true) == %{}
  end
end
