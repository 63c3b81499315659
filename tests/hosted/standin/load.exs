# Loads a stand-in for Phoenix, Plug and WebSockAdapter, for tests that must run without packages. It offers a part of
# their public interface, under their names. tests/e2e/hosted/endpoint_table.test.js holds it to the answers of the originals.
defmodule StandIn do
  @doc "Defines the modules of these files. Tests start many nodes, so the compiled code is kept in build/."
  def load(files) do
    sources = Path.wildcard(Path.join(__DIR__, "*.exs")) ++ files
    compiler = [System.version(), System.otp_release(), System.get_env("ERL_COMPILER_OPTIONS", "")]
    hash = :erlang.md5([compiler | Enum.map(sources, &File.read!/1)])
    cache = Path.expand("../../../build/standin/#{Base.encode16(hash)}", __DIR__)

    case File.read(cache) do
      {:ok, kept} ->
        :ok = :code.atomic_load(for {module, code} <- :erlang.binary_to_term(kept), do: {module, ~c"standin", code})

      {:error, _} ->
        modules = Enum.flat_map(files, &Code.compile_file/1)
        partial = "#{cache}.#{System.pid()}.#{:erlang.phash2(node())}"
        File.mkdir_p(Path.dirname(cache))
        with :ok <- File.write(partial, :erlang.term_to_binary(modules)), do: File.rename(partial, cache)
    end
  end
end

StandIn.load(for name <- ~w(plug bandit serializers channels endpoint), do: Path.join(__DIR__, "#{name}.exs"))

for {name, version} <- [phoenix: ~c"1.8.12", plug: ~c"1.19.2", websock_adapter: ~c"0.5.9"],
    do: :application.load({:application, name, vsn: version})
