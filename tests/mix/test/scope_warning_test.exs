defmodule ScopeWarningTest do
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

  defp warned(folder, auth, modules) do
    File.write!("#{folder}/beamgate.yml", "sockets: [{path: /socket, auth: [{type: #{auth}}]}]\n")
    warn = fn -> Beamgate.Project.warn_of_modules("#{folder}/beamgate.yml", modules) end
    printed = ExUnit.CaptureIO.capture_io(:stderr, warn)
    Enum.filter(modules, &(printed =~ "warning: #{inspect(&1)} has no scope:"))
  end

  @tag timeout: 300_000
  test "F-5420: beside the application's session, a module that needs a user must state its scope", %{tmp_dir: folder} do
    modules = [Notes, Diary, Blog, module([scope: nil], :any_authenticated), module([], :nobody)]
    assert warned(folder, "application", modules) == [Notes]
    assert warned(folder, "none", modules) == []
  end
end
