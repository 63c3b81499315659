defmodule Beamgate.Gen.SessionSteps do
  @moduledoc false
  # The steps in the code of `phx.gen.auth` that close a socket when its session ends or is replaced (F-5603).

  alias Beamgate.Gen.{App, ElixirEdits, Login, Source, Step}

  @doc "Returns the steps for this login. One of the application's own making gets none."
  @spec all(App.t(), Login.t()) :: [Step.t()]
  def all(_, %{auth: nil}), do: []

  def all(app, login) do
    if Login.live_socket_id?(login),
      do: [new_token(app, login)],
      else: [new_token(app, login), logout(login) | expired_tokens(app, login)]
  end

  @spec new_token(App.t(), Login.t()) :: Step.t()
  defp new_token(app, %{auth: auth} = login) do
    # Before Phoenix 1.8, only a login makes a token.
    function = Enum.find([:create_or_extend_session], :"log_in_#{login.user}", &Source.defines?(auth, &1))
    step = "|> disconnect_previous_session()"
    definition = disconnect_previous(app, login)

    %Step{
      path: auth.path,
      place: "in #{function}. Put the first line above `|> renew_session`, and the rest below that function",
      code: "#{step}\n\n#{definition}",
      done?: &(&1 =~ "disconnect_previous_session"),
      edit: &ElixirEdits.add_step(&1, function, :renew_session, step, definition)
    }
  end

  @spec disconnect_previous(App.t(), Login.t()) :: String.t()
  defp disconnect_previous(app, login) do
    {variable, key, call} =
      if Login.live_socket_id?(login),
        do: {"id", "live_socket_id", ~s(#{inspect(app.endpoint.module)}, :broadcast, [id, "disconnect", %{}])},
        else: {"token", "#{login.user}_token", "#{inspect(login.socket.module)}, :disconnect, [token]"}

    """
    # An open socket keeps the token that it connected with, which a logout would no longer end.
    # So it must connect again, a second later, when the browser has the new cookie.
    defp disconnect_previous_session(conn) do
      if #{variable} = get_session(conn, :#{key}) do
        register_before_send(conn, fn conn ->
          :timer.apply_after(1000, #{call})
          conn
        end)
      else
        conn
      end
    end
    """
  end

  @spec logout(Login.t()) :: Step.t()
  defp logout(%{user: user} = login) do
    code = "#{user}_token && #{inspect(login.socket.module)}.disconnect(#{user}_token)"

    %Step{
      path: login.auth.path,
      place: "in log_out_#{user}/1 after the token is deleted, so that a logout ends streams",
      code: code,
      done?: &(&1 =~ "Socket.disconnect(#{user}_token)"),
      edit:
        &ElixirEdits.add_after_call(&1, :"log_out_#{user}", {:"delete_#{user}_session_token", :"#{user}_token"}, code)
    }
  end

  @spec expired_tokens(App.t(), Login.t()) :: [Step.t()]
  defp expired_tokens(app, %{user: user} = login) do
    code = "Enum.each(expired_tokens, &#{inspect(login.socket.module)}.disconnect(&1.token))"

    expiring = [:"update_#{user}_password", :"login_#{user}_by_magic_link"]

    for source <- Enum.uniq_by(app.sources, & &1.path),
        source.path =~ "controller",
        calls = Enum.filter(expiring, &(source.text =~ ".#{&1}(")),
        called <- calls do
      %Step{
        path: source.path,
        place: "after #{called}, in place of the line that begins with `{:ok, {#{user}, _`",
        code: "{:ok, {#{user}, expired_tokens}} ->\n  #{code}",
        done?: &(length(:binary.matches(&1, "Socket.disconnect(&1.token)")) >= length(calls)),
        edit: &ElixirEdits.use_ignored(&1, called, "expired_tokens", code)
      }
    end
  end
end
