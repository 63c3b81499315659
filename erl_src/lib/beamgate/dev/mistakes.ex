defmodule Beamgate.Dev.Mistakes do
  @moduledoc false
  # Reports the mistakes of the development gateway's configuration at their places in the team's file (F-8100). The
  # gateway itself would name line 1 of the generated file, and count the console's socket.

  @doc "Raises if the gateway refuses the file `generated`, which has been made from the team's file at `path`."
  @spec check!(Path.t(), Path.t(), Path.t()) :: :ok
  def check!(program, generated, path) do
    case errors(program, ["--check", generated], generated) do
      [] ->
        :ok

      errors ->
        # These may also have mistakes that only production would meet, such as a missing variable.
        located = errors(program, ["run", "--check", "--config", path, "--", "true"], path)
        lines = for error <- errors, uniq: true, do: locate(error, located, path)
        Mix.raise(Enum.join(["beamgate cannot use #{path}:\n" | lines], "\n"))
    end
  end

  # Returns each error as its whole line and its text.
  @spec errors(Path.t(), [String.t()], Path.t()) :: [{String.t(), String.t()}]
  defp errors(program, arguments, file) do
    env = [{"BEAMGATE_COOKIE", nil}, {"BEAMGATE_DEVELOPMENT", "1"}]
    {output, status} = System.cmd(program, arguments, env: env, stderr_to_stdout: true)

    for [line, text] <- Regex.scan(~r/^#{Regex.escape(file)}(?::\d+)?: (?!warning: )(.*)/m, output),
        status != 0,
        do: {line, text}
  end

  @spec locate({String.t(), String.t()}, [{String.t(), String.t()}], Path.t()) :: String.t()
  defp locate({_, text}, located, path) do
    text = without_socket_numbers(text)

    case for({line, own} <- located, without_socket_numbers(own) == text, do: line) do
      [] -> "#{path}: #{text}"
      lines -> Enum.join(lines, "\n")
    end
  end

  @spec without_socket_numbers(String.t()) :: String.t()
  defp without_socket_numbers(text), do: String.replace(text, ~r/\bsockets\[\d+\]/, "sockets[]")
end
