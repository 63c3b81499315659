# A module of its own, because it changes the Mix environment of the whole VM.
defmodule FieldsProductionTest do
  use ExUnit.Case

  @source """
  defmodule Stored do
    use Beamgate.Service, name: :stored
    @spec create() :: {:ok, %Blog.Post{}}
    @expose allow: :anyone, fields: [:id]
    def create, do: {:ok, %{post: %Blog.Post{}}}
  end
  """

  @tag :tmp_dir
  test "F-212: in production, a write that returns the map of an Ecto.Multi succeeds, and is logged", %{tmp_dir: folder} do
    Mix.env(:prod)
    on_exit(fn -> Mix.env(:test) end)
    Code.put_compiler_option(:debug_info, true)
    modules = Code.compile_string(@source)
    for {module, beam} <- modules, do: File.write!(Path.join(folder, "#{module}.beam"), beam)
    Code.prepend_path(folder)
    on_exit(fn -> Code.delete_path(folder) end)

    {stored, _} = List.keyfind(modules, Stored, 0)
    {:ok, [%{mfa: {module, wrapper, arguments}}]} = stored.get_config()
    arity = module.module_info(:exports)[wrapper]
    call = fn -> apply(module, wrapper, arguments ++ List.duplicate(%{}, arity - length(arguments))) end
    assert {{:ok, result}, log} = ExUnit.CaptureLog.with_log(call)
    assert result == %{}
    assert log =~ "Stored.create/0 has sent an empty record"
  end
end
