defmodule Helpdesk do
  @moduledoc false
  # A service with files, for the nodes of tests/hosted/helpdesk.exs. A bearer token is a user's name, a dot and a secret.
  use Beamgate.Service, name: "helpdesk", scope: {__MODULE__, :for_caller}, timeout: 120_000

  @compile {:no_warn_undefined, Plug.Upload}

  defstruct [:user]

  # Such a session is an encoded term, as in the generated Caller of an application with its own login.
  # OTP 29 does not load what OTP 25 makes of the pattern `"own." <> _`.
  def connect(_params, %{auth_token: token}) when binary_part(token, 0, 4) == "own.",
    do: {:ok, %{user_id: "own", session: :erlang.term_to_binary(%{"token" => token})}}

  def connect(_params, %{auth_token: token}) when is_binary(token),
    do: {:ok, %{user_id: URI.decode(hd(String.split(token, "."))), session: "api:" <> token}}

  def connect(_params, _info), do: {:ok, %{}}

  def for_caller(%{user_id: nil}), do: nil

  def for_caller(%{user_id: user} = caller) do
    case :persistent_term.get({:state, user}, nil) do
      nil -> %__MODULE__{user: user}
      :banned -> nil
      :outage -> Map.fetch!(%{token: caller.session.()}, :connection)
      :decodes -> tap(%__MODULE__{user: user}, fn _ -> own_token(caller) end)
      :keeps -> %__MODULE__{user: %{name: user, token: own_token(caller)}}
      :store_is_down -> GenServer.call(TokenStore, spellings(own_token(caller)))
    end
  end

  defp own_token(caller), do: :erlang.binary_to_term(caller.session.())["token"]

  defp spellings(token) do
    wrapped = inspect(token, binaries: :as_binaries, pretty: true)
    [token, <<255>> <> token, to_charlist(token), Base.encode64(token), wrapped, "the store has no #{token}"]
  end

  defp note(key), do: :ets.update_counter(__MODULE__, key, 1, {key, 0})
  def count(key), do: :ets.update_counter(__MODULE__, key, 0, {key, 0})

  ## Uploads

  @spec attach(%__MODULE__{}, pos_integer, Plug.Upload.t()) :: map
  @expose allow: :any_authenticated, max_bytes: [file: 100_000_000]
  def attach(scope, id, file), do: Map.merge(describe(file), %{id: id, user: scope.user})

  @spec report(Plug.Upload.t() | nil) :: map | nil
  @expose allow: :anyone
  def report(file \\ nil), do: file && describe(file)

  @spec portrait(Plug.Upload.t() | nil) :: map | nil
  @expose allow: {:callback, {__MODULE__, :is_small_image?, []}}, max_bytes: [file: 1000]
  def portrait(file), do: file && describe(file)

  def is_small_image?(%{args: args}) do
    :ets.insert(__MODULE__, {:asked, args})
    args["file"] == nil or args["file"].type == "image/png"
  end

  defp describe(file) do
    note(:uploads)
    digest = File.open!(file.path, [:read, :binary], &digest(&1, :crypto.hash_init(:md5)))
    %{name: file.filename, type: file.content_type, digest: digest, node: node()}
  end

  defp digest(file, state) do
    case IO.binread(file, 1_000_000) do
      :eof -> Base.encode16(:crypto.hash_final(state), case: :lower)
      bytes -> digest(file, :crypto.hash_update(state, bytes))
    end
  end

  ## Downloads

  @type kind :: :file | :temporary | :written | :binary | :lines | :slow | :fails | :stalls | :gated | :missing

  @spec export(kind, String.t(), non_neg_integer, String.t()) :: String.t()
  @expose allow: :anyone
  def export(kind, text, count \\ 1, name \\ "export.csv"),
    do: Beamgate.Files.download_url({__MODULE__, :content, [kind, text, count]}, name)

  def content(kind, text, count) do
    note(:downloads)
    lines = Stream.duplicate(text, count)

    case kind do
      :file -> {:file, text}
      :temporary -> {:file, tap(Plug.Upload.random_file!("export"), &File.cp!(text, &1))}
      :written -> {:file, tap(Plug.Upload.random_file!("export"), &File.write!(&1, String.duplicate(text, count)))}
      :binary -> {:binary, String.duplicate(text, count)}
      :lines -> Stream.transform(lines, fn -> nil end, &{[&1], &2}, fn _ -> note(:closed) end)
      :slow -> Stream.transform(lines, fn -> nil end, &{[slowly(&1)], &2}, fn _ -> note(:closed) end)
      :fails -> Stream.concat(lines, Stream.repeatedly(fn -> raise "the export has failed" end))
      :stalls -> Stream.concat(lines, Stream.timer(600_000))
      :gated -> Stream.concat(lines, Stream.map([text], &after_gate/1))
      :missing -> raise Helpdesk.NoResultsError
    end
  end

  defp slowly(line), do: tap(line, fn _ -> Process.sleep(20) && note(:slow_lines) end)
  defp after_gate(text), do: Enum.find_value(Stream.interval(20), fn _ -> File.exists?("gate") && text end)

  @spec export_token(Beamgate.Service.caller(), boolean) :: String.t()
  @expose allow: :any_authenticated
  def export_token(caller, reads_early) do
    source = if reads_early, do: spelled(own_token(caller)), else: caller
    Beamgate.Files.download_url({__MODULE__, :leak_own, [source]}, "export.csv")
  end

  def leak_own(%{} = caller), do: leak_own(spelled(own_token(caller)))
  def leak_own(token), do: Map.fetch!(%{token: token}, :exporter)

  defp spelled(token), do: {token, Base.encode16(token, case: :lower)}

  ## Results that a test has stored

  @spec stored(non_neg_integer) :: term
  @expose allow: :any_authenticated
  def stored(key), do: :ets.lookup_element(__MODULE__, key, 2)

  @spec stored_with_hook(non_neg_integer) :: term
  @expose allow: :any_authenticated, after_execute: {__MODULE__, :unchanged}
  def stored_with_hook(key), do: stored(key)

  def unchanged(_request, _config, _response), do: :ok

  ## Spans

  @spec log_in(String.t(), String.t(), 1..5) :: {:ok, map} | {:error, :not_found}
  @expose allow: :anyone
  def log_in(name, password, tries \\ 1) do
    if name == password, do: {:error, :not_found}, else: {:ok, Map.new([{:tries, tries} | Logger.metadata()])}
  end

  @spec crash(Beamgate.Service.caller()) :: term
  @expose allow: :any_authenticated
  def crash(caller), do: leak(caller)

  @spec fail(%__MODULE__{}, String.t()) :: term
  @expose allow: :any_authenticated
  def fail(%{user: %{} = user}, _message), do: Map.fetch!(user, :tenant)
  def fail(_scope, message), do: raise(message)

  @spec crash_later(Beamgate.Service.caller()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def crash_later(caller), do: Stream.map([caller], &leak/1)

  defp leak(caller) do
    "api:" <> token = session = caller.session.()
    Map.fetch!(%{caller: caller, token: token, text: inspect(session, binaries: :as_binaries)}, :tenant)
  end
end

defmodule Helpdesk.NoResultsError do
  @moduledoc false
  defexception message: "no results", plug_status: 404
end
