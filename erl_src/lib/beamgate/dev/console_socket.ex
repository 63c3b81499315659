defmodule Beamgate.Dev.ConsoleSocket do
  @moduledoc false
  # The socket of development on which a client is whoever it claims to be (F-241).

  @claimed %{"type" => "param", "param" => "user_id", "roles_path" => "roles"}

  @doc "Returns the entry of `sockets`. It has no connect function, which would take a shared path from the application."
  @spec plain(String.t()) :: map()
  def plain(path),
    do: %{"path" => path, "auth" => [@claimed, %{"type" => "none"}], "channels" => [%{"topic" => "api:*"}]}

  @doc "Returns an entry whose users get a session from the project's `log_in`, if it has one."
  @spec with_sessions(String.t(), [String.t()]) :: map()
  def with_sessions(path, nodes) do
    connect = %{"type" => "remote", "module" => "#{__MODULE__}", "function" => "connect", "nodes" => nodes}
    # The function decides about every client. The second method tells the console which inputs to show.
    if Beamgate.Settings.log_in!(), do: %{plain(path) | "auth" => [connect, @claimed]}, else: plain(path)
  end

  @doc "Keeps `log_in` for `connect/2`, since Mix changes its current project while it compiles."
  @spec prepare() :: :ok
  def prepare, do: :persistent_term.put(__MODULE__, Beamgate.Settings.log_in!())

  @doc "The connect function. Claimed roles replace the user's."
  @spec connect(map(), map()) :: {:ok, map()} | {:error, atom()}
  def connect(%{"user_id" => user} = params, _info) when user != "" do
    {module, function} = :persistent_term.get(__MODULE__)
    %{user_id: _} = caller = apply(module, function, [user])

    case String.split("#{params["roles"]}", ",", trim: true) do
      [] -> {:ok, caller}
      roles -> {:ok, Map.put(caller, :roles, roles)}
    end
  rescue
    error ->
      Mix.shell().error("beamgate cannot log in the user #{inspect(user)}: #{Exception.message(error)}")
      {:error, :enter_a_registered_user}
  end

  def connect(_params, _info), do: {:ok, %{}}
end
