defmodule Beamgate.Test.Upload do
  @moduledoc false
  # Sends a `Plug.Upload` among a call's arguments in the three steps of a client (F-1631). The bytes go through the
  # application's endpoint, as a request of Phoenix.ConnTest does.

  alias Beamgate.Files.Token

  @compile {:no_warn_undefined, Plug.Test}

  @doc "Returns the last answer of `call`, which gets the arguments for the wire."
  @spec around(map(), (map() -> answer)) :: answer when answer: term()
  def around(args, call) do
    case Enum.find(Map.to_list(args), fn {_, value} -> is_struct(value, Plug.Upload) end) do
      nil -> call.(args)
      {name, upload} -> send_file(upload, &call.(%{args | name => &1}))
    end
  end

  @spec send_file(map(), (map() -> answer)) :: answer when answer: term()
  defp send_file(upload, call) do
    bytes = File.read!(upload.path)

    file = %{
      name: upload.filename || Path.basename(upload.path),
      type: upload.content_type || "",
      size: byte_size(bytes)
    }

    with {:error, %{code: "failed_precondition", details: %{"upload_url" => url}}} <- call.(file),
         do: call.(Map.put(file, :receipt, put!(url, bytes)))
  end

  # A task keeps the adapter's messages out of the test's mailbox.
  @spec put!(String.t(), binary()) :: String.t()
  defp put!(url, bytes) do
    endpoint = Token.endpoint!()
    # A proxy would take a prefix off the path.
    url = URI.to_string(%{URI.parse(url) | path: "/beamgate/files"})
    request = Task.async(fn -> endpoint.call(Plug.Test.conn("PUT", url, bytes), endpoint.init([])) end)

    case Task.await(request, :infinity) do
      %{status: 200, resp_body: receipt} -> receipt
      conn -> raise "#{inspect(endpoint)} has refused the upload (#{conn.status}): #{conn.resp_body}"
    end
  end
end
