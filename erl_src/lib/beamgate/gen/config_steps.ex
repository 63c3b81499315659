defmodule Beamgate.Gen.ConfigSteps do
  @moduledoc false
  # The steps in the gateway's file: a login's socket, its services, and the lists that keep logins apart (F-5604).

  alias Beamgate.Gen.{App, Login, Step, Templates, YamlEdits}

  @doc "Returns the steps that let this login call these services. The file must exist."
  @spec all(App.t(), Login.t(), [Templates.service()]) :: [Step.t()]
  def all(app, login, services) do
    text = String.replace(File.read!(app.file), "\r\n", "\n")
    names = Enum.map(services, & &1.name)

    sockets =
      if YamlEdits.has?(text, "path", login.path),
        do: allow(app, login, text, names -- YamlEdits.services(text)),
        else:
          Enum.map(login.other_paths, &limit(app, &1, YamlEdits.services(text) -- names)) ++ [socket(app, login, names)]

    sockets ++ Enum.map(services, &service(app, &1))
  end

  # The file's services were meant for its other sockets, so this one gets only the new ones.
  @spec socket(App.t(), Login.t(), [String.t()]) :: Step.t()
  defp socket(app, login, names) do
    entry = Templates.socket_entry(login, patterns(names))

    %Step{
      path: app.file,
      place: "in `sockets`",
      code: entry,
      done?: &YamlEdits.has?(&1, "path", login.path),
      edit: &YamlEdits.append(&1, "sockets", entry)
    }
  end

  # The socket of an earlier login keeps the services that it has had.
  @spec limit(App.t(), String.t(), [String.t()]) :: Step.t()
  defp limit(app, path, names) do
    %Step{
      path: app.file,
      place: "in the channel of #{path}, so that it has only its own functions",
      code: "functions: #{inspect(patterns(names), limit: :infinity)}",
      done?: &limited?(&1, path),
      edit: &YamlEdits.allow(&1, path, patterns(names))
    }
  end

  # A service that the file has is not added to a list, from which the user may have removed it.
  @spec allow(App.t(), Login.t(), String.t(), [String.t()]) :: [Step.t()]
  defp allow(app, login, text, names) do
    for name <- names, limited?(text, login.path) do
      [pattern] = patterns([name])

      %Step{
        path: app.file,
        place: "in the `functions` of #{login.path}",
        code: inspect(pattern),
        done?: &(YamlEdits.socket(&1, login.path) =~ inspect(pattern)),
        edit: &YamlEdits.allow(&1, login.path, [pattern])
      }
    end
  end

  @spec limited?(String.t(), String.t()) :: boolean()
  defp limited?(text, path), do: (YamlEdits.socket(text, path) || "") =~ ~r/^[^#\n]*\bfunctions:/m

  # The gateway refuses an empty list.
  @spec patterns([String.t()]) :: [String.t(), ...]
  defp patterns([]), do: ["no/function"]
  defp patterns(names), do: Enum.map(names, &"#{&1}/*")

  @spec service(App.t(), Templates.service()) :: Step.t()
  defp service(app, service) do
    entry = String.trim_leading(Templates.service(service.name, service.module))

    %Step{
      path: app.file,
      place: "in `services`",
      code: entry,
      done?: &YamlEdits.has?(&1, "module", inspect(service.module)),
      edit: &YamlEdits.append(&1, "services", entry)
    }
  end
end
