# Plug's temporary files, and its encrypted tokens.

# A file is deleted when its owner ends.
defmodule Plug.Upload do
  defstruct [:path, :content_type, :filename]

  def random_file!(prefix) do
    folder = Path.join(System.get_env("PLUG_TMPDIR") || System.tmp_dir!(), "plug-standin")
    path = Path.join(folder, "#{prefix}-#{System.pid()}-#{System.unique_integer([:positive])}")
    File.mkdir_p!(folder)
    File.write!(path, "")
    owner = self()
    Process.put({__MODULE__, path}, spawn(fn -> watch(path, Process.monitor(owner)) end))
    path
  end

  def give_away(path, pid) when node(pid) == node() do
    with watcher when is_pid(watcher) <- Process.delete({__MODULE__, path}) do
      send(watcher, {:give_away, self(), pid})
      receive do: ({^watcher, :given} -> :ok)
    else
      nil -> {:error, :unknown_path}
    end
  end

  defp watch(path, monitor) do
    receive do
      {:DOWN, ^monitor, _, _, _} ->
        File.rm(path)

      {:give_away, from, pid} ->
        Process.demonitor(monitor, [:flush])
        send(from, {self(), :given})
        watch(path, Process.monitor(pid))
    end
  end
end

defmodule Plug.Crypto do
  def encrypt(secret, salt, term, max_age: max_age) when is_binary(secret) do
    nonce = :crypto.strong_rand_bytes(12)
    plain = :erlang.term_to_binary({term, System.os_time(:second) + max_age})
    {text, tag} = :crypto.crypto_one_time_aead(:aes_256_gcm, key(secret, salt), nonce, plain, "", true)
    "XCP." <> Base.url_encode64(nonce <> tag <> text, padding: false)
  end

  def decrypt(secret, salt, token) when is_binary(secret) and is_binary(token) do
    with "XCP." <> encoded <- token,
         {:ok, <<nonce::12-bytes, tag::16-bytes, text::bytes>>} <- Base.url_decode64(encoded, padding: false),
         <<plain::bytes>> <- :crypto.crypto_one_time_aead(:aes_256_gcm, key(secret, salt), nonce, text, "", tag, false) do
      {term, ends_at} = :erlang.binary_to_term(plain)
      if System.os_time(:second) <= ends_at, do: {:ok, term}, else: {:error, :expired}
    else
      _ -> {:error, :invalid}
    end
  end

  defp key(secret, salt), do: :crypto.mac(:hmac, :sha256, secret, salt)
end
