# Loads a stand-in for Phoenix, Plug and WebSockAdapter, for tests that must run without packages. It offers a part of
# their public interface, under their names. tests/e2e/hosted/endpoint_table.test.js holds it to the answers of the originals.
#
# The first compilation in a VM costs as much as its boot. So StandIn itself comes from its cache too, and a node that
# reads this file with Code.eval_file/2 compiles nothing.
unless :erlang.module_loaded(StandIn) do
  source = Path.join(__DIR__, "cache.exs")
  hash = :erlang.md5([System.version(), System.otp_release(), source, File.read!(source)])
  cache = Path.expand("../../../build/standin/#{Base.encode16(hash)}", __DIR__)

  case File.read(cache) do
    {:ok, code} -> {:module, _} = :code.load_binary(StandIn, ~c"standin", code)
    {:error, _} -> StandIn.keep(cache, Code.compile_file(source)[StandIn])
  end

  StandIn.load(for name <- ~w(plug bandit serializers channels endpoint), do: Path.join(__DIR__, "#{name}.exs"))

  for {name, version} <- [phoenix: ~c"1.8.12", plug: ~c"1.19.2", websock_adapter: ~c"0.5.9"],
      do: :application.load({:application, name, vsn: version})
end
