defmodule SessionsTest do
  use ExUnit.Case

  @moduletag :tmp_dir

  defp module(options, allow) do
    name = Module.concat(__MODULE__, "M#{System.unique_integer([:positive])}")

    exposed =
      quote do
        @compile {:debug_info, true}
        use Beamgate.Service, unquote([name: "m"] ++ options)
        @spec f() :: :ok
        @expose allow: unquote(allow)
        def f, do: :ok
      end

    Module.create(name, exposed, __ENV__)
    name
  end

  defmodule Staff do
    defstruct [:user]
    def for_caller(caller), do: %__MODULE__{user: caller.user_id}
    def roles(_scope), do: []
  end

  defp check!(folder, auth, modules) do
    File.write!("#{folder}/beamgate.yml", "sockets: [{path: /socket, auth: [{type: #{auth}}]}]\n")
    ExUnit.CaptureIO.capture_io(:stderr, fn -> Beamgate.Project.check_modules!("#{folder}/beamgate.yml", modules) end)
  end

  @tag timeout: 300_000
  test "F-5420: beside the application's session, a module that needs a user must state its scope", %{tmp_dir: folder} do
    check!(folder, "application", [Diary, Blog, module([scope: nil], :any_authenticated), module([], :nobody)])
    check!(folder, "none", [Notes])
    assert_raise Mix.Error, ~r/notes.ex:\d+: Notes has no scope:/, fn -> check!(folder, "application", [Notes]) end
  end

  test "F-5420: beside that session, a scoped function for a role needs roles/1", %{tmp_dir: folder} do
    check!(folder, "application", [module([scope: {Staff, :for_caller}], {:role, ["admin"]})])
    check!(folder, "none", [Rooms])
    assert_raise Mix.Error, ~r/Add roles.1 to Rooms.Scope/, fn -> check!(folder, "application", [Rooms]) end
  end

  test "F-5420: so does one whose callback reads user_roles", %{tmp_dir: folder} do
    source = """
    defmodule ByRole, do: def(may?(request), do: request.user_roles != nil)
    defmodule ByOwner, do: def(may?(request), do: request.user_id != nil)
    """

    for {module, beam} <- Code.compile_string(source), do: File.write!("#{folder}/#{module}.beam", beam)
    Code.prepend_path(folder)
    on_exit(fn -> Code.delete_path(folder) end)
    judged = &module([scope: {&1, :for_caller}], Macro.escape({:callback, {&2, :may?, []}}))
    check!(folder, "application", [judged.(Staff, ByRole), judged.(Rooms.Scope, ByOwner)])
    assert_raise Mix.Error, ~r/Add roles.1/, fn -> check!(folder, "application", [judged.(Rooms.Scope, ByRole)]) end
  end
end
