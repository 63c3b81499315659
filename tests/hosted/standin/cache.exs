# Tests start many nodes, so the code that is compiled for the stand-in is kept in build/.
defmodule StandIn do
  @doc "Defines the modules of these files."
  def load(files) do
    sources = Path.wildcard(Path.join(__DIR__, "*.exs")) ++ files
    compiler = [System.version(), System.otp_release(), System.get_env("ERL_COMPILER_OPTIONS", "")]
    hash = :erlang.md5([compiler | Enum.map(sources, &File.read!/1)])
    cache = Path.expand("../../../build/standin/#{Base.encode16(hash)}", __DIR__)

    case File.read(cache) do
      {:ok, kept} ->
        :ok = :code.atomic_load(for {module, code} <- :erlang.binary_to_term(kept), do: {module, ~c"standin", code})

      {:error, _} ->
        keep(cache, :erlang.term_to_binary(Enum.flat_map(files, &Code.compile_file/1)))
    end
  end

  @doc "Writes a file of the cache, which other nodes may read at any moment."
  def keep(cache, bytes) do
    partial = "#{cache}.#{System.pid()}.#{:erlang.phash2(node())}"
    File.mkdir_p(Path.dirname(cache))
    with :ok <- File.write(partial, bytes), do: File.rename(partial, cache)
  end
end
