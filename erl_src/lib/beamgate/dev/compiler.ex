defmodule Beamgate.Dev.Compiler do
  @moduledoc false
  # Compiles the running project again, in development.

  @doc "Returns `:ok`, or the compiler's errors, which the terminal shows too."
  @spec recompile(module() | nil) :: :ok | {:error, String.t()}
  def recompile(endpoint) do
    with {:error, text} <- run(endpoint) do
      plain = text |> String.replace(~r/\e\[[\d;]*m/, "") |> String.split() |> Enum.join(" ")
      {:error, "the project does not compile: #{plain}"}
    end
  end

  # Phoenix's reloader must be the only one, since a request for a page starts it too.
  @spec run(module() | nil) :: :ok | {:error, String.t()}
  defp run(endpoint) do
    if endpoint && endpoint.config(:code_reloader), do: apply(Phoenix.CodeReloader, :reload, [endpoint]), else: by_iex()
  catch
    :exit, {:shutdown, _} ->
      {:error, kept_errors()}

    kind, reason ->
      text = Exception.format_banner(kind, reason)
      Mix.shell().error(text)
      {:error, text}
  end

  @spec by_iex() :: :ok | {:error, String.t()}
  defp by_iex do
    if function_exported?(Mix, :ensure_application!, 1), do: apply(Mix, :ensure_application!, [:iex])
    {:ok, _} = Application.ensure_all_started(:iex)
    Mix.Task.Compiler.after_compiler(:elixir, &keep_errors/1)
    if apply(IEx.Helpers, :recompile, []) == :error, do: {:error, kept_errors()}, else: :ok
  end

  # IEx does not return the diagnostics.
  @spec keep_errors({atom(), [map()]}) :: {atom(), [map()]}
  defp keep_errors({_, diagnostics} = result) do
    Process.put(__MODULE__, for(%{severity: :error} = error <- diagnostics, do: error))
    result
  end

  @spec kept_errors() :: String.t()
  defp kept_errors do
    case Process.delete(__MODULE__) do
      [first | _] -> "#{Path.relative_to_cwd("#{first.file}")}: #{first.message}"
      _ -> "see the server's terminal"
    end
  end
end
