# Tests of beamgate_docs.erl, which turns @doc and @spec into JSON Schema.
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

  defmodule Described.Context do
    defdelegate find(id), to: Described
    @doc "Its own."
    defdelegate all, to: Described, as: :rows
  end

  defmodule Described.Post do
    defstruct [:id, :state, :title, author: %{__struct__: Ecto.Association.NotLoaded}, tags: []]
    @type t :: %__MODULE__{id: integer, state: :open | :hidden, title: binary, author: binary, tags: [binary]}
    @spec get() :: t
    def get, do: nil

    defimpl Jason.Encoder do
      def encode(post, protocol) do
        author = if is_struct(post.author), do: nil, else: post.author
        shown = %{id: post.id, author: author, title: if(post.state == :hidden, do: 0, else: post.title)}
        StandIn.json(if(post.tags == [], do: shown, else: Map.put(shown, :tags, post.tags)), protocol)
      end
    end
  end

  defmodule Described.Embed do
    @derive Jason.Encoder
    defstruct [:id]
    def __schema__(:source), do: nil
    def __schema__(:primary_key), do: [:id]
    def __schema__(what, :id), do: if(what == :type, do: :binary_id)
    @spec get() :: %__MODULE__{}
    def get, do: nil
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

  defp described(module), do: Jason.decode!(:beamgate_docs.encode(:docs, {module, false, System.unique_integer()}))

  defp schema(type) do
    scope = :beamgate_docs_schema.scope(Described, :plain)
    :beamgate_docs_schema.budgeted(fn -> :beamgate_docs_schema.schema(type, scope) end)
  end

  test "a function has its documentation at each arity, and its errors" do
    functions = described(Described)
    assert functions["find/2"]["doc"] == "Finds one."
    assert functions["find/1"] == functions["find/2"]
    assert [%{"reason" => "not_found"}, %{"reason" => "late", "payload" => details}] = functions["find/2"]["errors"]
    assert details["properties"] == %{"ms" => %{"type" => "integer"}}
    assert Map.keys(functions["find/2"]) == ["doc", "errors", "named", "result", "spec"]
  end

  test "a delegate has the types of its target, and its text unless it has one" do
    {context, target} = {described(Described.Context), described(Described)}
    assert context["find/1"] == target["find/2"]
    assert context["all/0"] == Map.put(target["rows/0"], "doc", "Its own.")
  end

  test "a hand-written encoder promises no key, and no type that one of its branches breaks" do
    {string, null} = {%{"type" => "string"}, %{"type" => "null"}}

    assert described(Described.Post)["Described.Post"] == %{
             "type" => "object",
             "properties" => %{
               "id" => %{"type" => "integer"},
               "author" => %{"anyOf" => [string, null]},
               "title" => %{},
               "tags" => %{"type" => "array", "items" => string}
             }
           }
  end

  test "the id of an embedded schema may be null" do
    assert %{"required" => ["id"], "properties" => %{"id" => %{"anyOf" => [_, %{"type" => "null"}]}}} =
             described(Described.Embed)["get/0"]["result"]
  end

  test "a struct has only the fields that its encoder shows, and may refer to itself" do
    reference = %{"$ref" => "#/components/schemas/Described"}
    all = described(Described)
    assert all["find/2"]["named"]["result"] == reference

    assert all["Described"]["properties"] ==
             %{"id" => %{"type" => "integer"}, "boss" => %{"anyOf" => [reference, %{"type" => "null"}]}}
  end

  test "a stream's item is its result or its item type" do
    assert [%{"type" => "array"}, %{"type" => "number"}] = described(Described)["rows/0"]["item"]["anyOf"]
  end

  test "a union is any value if one of its parts is" do
    role = {:user_type, 0, :role, []}
    assert schema(role) == %{type: "string", enum: ["admin", "guest"]}
    assert schema({:type, 0, :union, [role, {:type, 0, :pid, []}]}) == %{}
  end

  test "constants of one kind are one alternative" do
    atoms = for name <- [:a, nil, true, :b, false], do: {:atom, 0, name}

    assert schema({:type, 0, :union, atoms}) ==
             %{anyOf: [%{type: "string", enum: ["a", "b"]}, %{type: "null"}, %{type: "boolean"}]}
  end

  test "a module that does not exist has no functions" do
    assert described(No.Such) == %{"$lack" => "absent"}
  end
end
