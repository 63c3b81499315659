# Tests of beamgate_json.erl, which encodes structs with the node's own library.
defmodule JsonTest.Product do
  @derive {Nestru.Encoder, only: [:name]}
  @derive Jason.Encoder
  defstruct name: "pen", cost: "secret"
end

defmodule JsonTest.Plain do
  defstruct password: "secret"
end

defmodule JsonTest do
  use ExUnit.Case
  alias JsonTest.{Plain, Product}

  setup do
    Application.put_env(:phoenix, :json_library, Jason)
    on_exit(fn -> Application.delete_env(:phoenix, :json_library) end)
  end

  defp result(items), do: :beamgate_json.encode(:result, items)

  test "plain JSON has sorted keys and escapes text" do
    text = :beamgate_json_plain.encode(%{"b" => [1, nil, true], a: "é\"\\\n\x1f"})
    assert IO.iodata_to_binary(text) == ~S({"a":"é\"\\\n\u001F","b":[1,null,true]})
  end

  test "Nestru decides about results, but not about payloads (E-2311)" do
    assert result([%Product{name: [%Product{}]}, {:key, ~D[2026-03-01]}]) ==
             ~S([{"name":[{"name":"pen"}]},"2026-03-01"])

    assert :beamgate_json.encode(:payload, %Product{}) =~ "secret"
    assert :beamgate_json.written(%Product{}) == %{"name" => "pen"}
  end

  test "a reason names types and no values" do
    assert result([%Plain{}]) ==
             {:error, "cannot encode JsonTest.Plain: Jason.Encoder is not implemented for JsonTest.Plain"}
  end

  test "an exception gives its status (E-205)" do
    assert result([{:error, %{__struct__: Gone, plug_status: 410}}, {:error, %RuntimeError{}}]) == "[410,null]"
  end

  # The module is compiled without the application, and a code reload unloads protocols.
  @tag :tmp_dir
  test "a library is found on the code path, also one that comes later or is unloaded", %{tmp_dir: folder} do
    error = [{:error, %RuntimeError{}}]
    unload = fn -> :code.delete(Plug.Exception) && :code.purge(Plug.Exception) end
    assert result(error) == "[null]"

    [{_, code}] = Code.compile_string("defmodule Plug.Exception, do: def(status(_), do: 418)")
    unload.()
    File.write!(Path.join(folder, "Elixir.Plug.Exception.beam"), code)
    Code.prepend_path(folder)
    assert Enum.any?(1..300, fn _ -> Process.sleep(10) && result(error) == "[418]" end)
    unload.()
    assert result(error) == "[418]"
    Code.delete_path(folder)
    unload.()
  end
end
