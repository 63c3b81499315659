defmodule SessionService do
  @moduledoc false
  # Functions for callers with a session. A token is its user's name, the byte 255, and random text.
  use Beamgate.Service, name: "sessions"

  def connect(token) do
    [user, _] = :binary.split(token, <<255>>)
    has_ended = :persistent_term.get({:logged_out, token}, false)
    if has_ended, do: :error, else: {:ok, %{user_id: user, roles: [:member], session: token}}
  end

  def connect(_params, %{auth_token: text}) when is_binary(text), do: connect(Base.url_decode64!(text))
  def connect(_params, _info), do: :error
  def join(_topic, %{"token" => text}, _client), do: connect(Base.url_decode64!(text))
  def log_out(text), do: :persistent_term.put({:logged_out, Base.url_decode64!(text)}, true)

  @spec whoami(Beamgate.Service.caller()) :: {:ok, map()}
  @expose allow: :any_authenticated
  def whoami(caller) do
    token = caller[:session] && Base.url_encode64(caller.session.())
    assigns = caller[:assigns] && Enum.sort(Map.keys(caller.assigns))
    {:ok, %{user: caller.user_id, token: token, roles: caller[:roles], assigns: assigns}}
  end

  @spec follow(Beamgate.Service.caller()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def follow(_caller), do: Stream.concat(["#{:erlang.pid_to_list(self())}"], Stream.timer(600_000))

  @spec crash(Beamgate.Service.caller()) :: {:ok, map()}
  @expose allow: :any_authenticated
  def crash(caller), do: {:ok, Map.fetch!(caller, :tenant)}

  @spec crash_in_task(Beamgate.Service.caller()) :: {:ok, map()}
  @expose allow: :any_authenticated
  def crash_in_task(caller), do: Task.await(Task.async(fn -> Map.fetch!(caller, :task_key) end))

  @spec refuse(Beamgate.Service.caller()) :: {:error, term()}
  @expose allow: :any_authenticated
  def refuse(caller), do: {:error, {:no_tenant, caller}}

  @spec crash_later(Beamgate.Service.caller()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def crash_later(caller), do: Stream.map([:tenant], &Map.fetch!(caller, &1))
end
