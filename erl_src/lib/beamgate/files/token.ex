defmodule Beamgate.Files.Token do
  @moduledoc false
  # Encrypts what the URLs and receipts of Beamgate.Files stand for, with the secret of the endpoint that has the plug.

  alias Beamgate.Files.Upload

  @compile {:no_warn_undefined, Plug.Crypto}

  @type content :: {:upload, Upload.grant()} | {:receipt, Upload.purpose(), holder :: pid()} | {:download, pid()}

  # A release that changes the content, or the messages of Transfer, needs another salt.
  @salt "beamgate files 1"
  @max_age_s 300

  @spec url(module(), content()) :: String.t()
  def url(endpoint, content),
    do: "#{endpoint.url()}#{endpoint.path("/beamgate/files")}?token=#{seal(secret(endpoint), content)}"

  @spec secret(module()) :: binary()
  def secret(endpoint), do: endpoint.config(:secret_key_base)

  @spec seal(binary(), content()) :: String.t()
  def seal(secret, content), do: Plug.Crypto.encrypt(secret, @salt, content, max_age: @max_age_s)

  @doc "Returns a text that is the same for each upload of a user, and does not reveal the id."
  @spec uploader(module(), user_id :: term()) :: String.t()
  def uploader(endpoint, user_id),
    do: Base.url_encode64(:crypto.macN(:hmac, :sha256, secret(endpoint), "beamgate uploader #{inspect(user_id)}", 12))

  @doc "Takes anything that a client has sent."
  @spec open(binary(), term()) :: content() | nil
  def open(secret, token) do
    case is_binary(token) and Plug.Crypto.decrypt(secret, @salt, token) do
      {:ok, content} -> content
      _ -> nil
    end
  end

  @doc "Returns the endpoint that has the plug. In an umbrella, it is in another application than the service."
  @spec endpoint!() :: module()
  def endpoint! do
    with nil <- :persistent_term.get(__MODULE__, nil) do
      case Enum.filter(endpoints(), &has_plug?/1) do
        [endpoint] -> tap(endpoint, &:persistent_term.put(__MODULE__, &1))
        [] -> raise "files need `plug Beamgate.Files` in your endpoint. Add it above Plug.Parsers"
        several -> raise "only one endpoint may have `plug Beamgate.Files`, found #{inspect(several)}"
      end
    end
  end

  @spec endpoints() :: [module()]
  defp endpoints do
    for {application, _, _} <- Application.loaded_applications(),
        {key, config} <- Application.get_all_env(application),
        is_atom(key) and Keyword.keyword?(config) and Keyword.has_key?(config, :secret_key_base),
        uniq: true,
        do: key
  end

  # A release compiles a plug into a call, and runs nothing of it before the first request.
  @spec has_plug?(module()) :: boolean()
  defp has_plug?(module) do
    with {_, beam, _} <- :code.get_object_code(module),
         {:ok, {_, imports: imports}} <- :beam_lib.chunks(beam, [:imports]) do
      {Beamgate.Files, :call, 2} in imports
    else
      _ -> false
    end
  end
end
