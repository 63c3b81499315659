defmodule Helpdesk do
  @moduledoc false
  # A service with files, for the nodes of tests/hosted/helpdesk.exs. A bearer token is a user's name, a dot and a secret.
  use Beamgate.Service, name: "helpdesk", scope: {__MODULE__, :for_caller}, timeout: 120_000

  defstruct [:user]

  def connect(_params, %{auth_token: token}) when is_binary(token),
    do: {:ok, %{user_id: URI.decode(hd(String.split(token, "."))), session: "api:" <> token}}

  def connect(_params, _info), do: {:ok, %{}}

  def for_caller(%{user_id: nil}), do: nil

  def for_caller(%{user_id: user} = caller) do
    case :persistent_term.get({:state, user}, nil) do
      nil -> %__MODULE__{user: user}
      :banned -> nil
      :outage -> Map.fetch!(%{token: caller.session.()}, :connection)
    end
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

  @spec export(:file | :binary | :lines | :fails | :stalls | :missing, String.t(), non_neg_integer, String.t()) ::
          String.t()
  @expose allow: :anyone
  def export(kind, text, count \\ 1, name \\ "export.csv"),
    do: Beamgate.Files.download_url({__MODULE__, :content, [kind, text, count]}, name)

  def content(kind, text, count) do
    note(:downloads)
    lines = Stream.duplicate(text, count)

    case kind do
      :file -> {:file, text}
      :binary -> {:binary, String.duplicate(text, count)}
      :lines -> Stream.transform(lines, fn -> nil end, &{[&1], &2}, fn _ -> note(:closed) end)
      :fails -> Stream.concat(lines, Stream.repeatedly(fn -> raise "the export has failed" end))
      :stalls -> Stream.concat(lines, Stream.timer(600_000))
      :missing -> raise Helpdesk.NoResultsError
    end
  end

  ## Spans

  @spec log_in(String.t(), String.t(), 1..5) :: {:ok, map} | {:error, :not_found}
  @expose allow: :anyone
  def log_in(name, password, tries \\ 1) do
    if name == password, do: {:error, :not_found}, else: {:ok, Map.new([{:tries, tries} | Logger.metadata()])}
  end

  @spec crash(Beamgate.Service.caller()) :: term
  @expose allow: :any_authenticated
  def crash(caller), do: leak(caller)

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
