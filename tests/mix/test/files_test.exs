# Uploads in the test kit. tests/e2e/functions/files.test.js has the transfers.
defmodule FilesTest do
  use ExUnit.Case

  @moduletag :tmp_dir

  # Other tests rely on a VM without Plug and Phoenix, so these run in one of their own.
  @script ~S"""
  standin = Path.join(System.fetch_env!("CHECKOUT"), "tests/hosted/standin")
  Code.require_file("load.exs", standin)
  StandIn.load([Path.join(standin, "uploads.exs")])
  Code.put_compiler_option(:debug_info, true)
  Code.prepend_path(".")
  Application.put_env(:plug, Desk.Endpoint, url: [host: "desk.test", path: "/app"], secret_key_base: "secret")

  source = ~S'''
  defmodule Desk.Endpoint do
    use Phoenix.Endpoint, otp_app: :plug
    plug Beamgate.Files
  end

  defmodule Desk do
    use Beamgate.Service, name: "desk", timeout: 60_000
    @spec attach(Plug.Upload.t()) :: [String.t()]
    @expose allow: :any_authenticated, max_bytes: [file: 4]
    def attach(file), do: [file.filename, file.content_type, File.read!(file.path)]
  end
  '''

  for {module, beam} <- Code.compile_string(source), do: File.write!("#{module}.beam", beam)
  Beamgate.Test.start!(services: [Desk], program: System.fetch_env!("PROGRAM"), config: [http_api: [path: "/api"]])

  attach = fn text, options ->
    File.write!("sent", text)
    file = struct(Plug.Upload, path: "sent", filename: "a.txt", content_type: "text/plain")
    with {:error, error} <- Beamgate.Test.call("desk", "attach", %{file: file}, options), do: {error.code, error.issues}
  end

  answers = [attach.("1234", user: "ada"), attach.("12", user: "ada", via: :http), attach.("12345", user: "ada")]
  File.write!("answers", :erlang.term_to_binary(answers ++ [attach.("1", []), Process.info(self(), :messages)]))
  """

  # This Plug keeps no secret, and has a folder in place of each file.
  @broken_plug ~S"""
  defmodule Plug.Crypto, do: def(encrypt(secret, _salt, _content, options), do: {secret, options})

  defmodule Plug.Upload do
    defstruct [:path, :content_type, :filename]
    def random_file!(_), do: "."
  end

  :persistent_term.put(Beamgate.Files.Token, Desk.Endpoint)
  sent = %{name: "a.txt", type: "", size: 1, data: "MQ=="}
  taken = try do: Beamgate.Files.Upload.take(sent, {"file", 4, :required}, nil, %{}), rescue: (error -> error)
  File.write!("answers", :erlang.term_to_binary([Beamgate.Files.Token.seal("secret", {:download, self()}), taken]))
  """

  # Each file of this Plug is on a full disk. Its conn has the parts of the body, and notes how many were read.
  @full_disk ~S"""
  alias Beamgate.Files.Upload
  defmodule Plug.Crypto, do: def(encrypt(_, _, _, _), do: "receipt")
  defmodule Plug.Upload, do: def(random_file!(_), do: "/dev/full")

  defmodule Plug.Conn do
    def get_req_header(_, _), do: []
    def put_resp_header(conn, _, _), do: conn
    def send_resp(_, status, _), do: status

    def read_body(%{parts: [part | rest]} = conn, _) do
      Process.put(:read, Process.get(:read) + 1)
      {if(rest == [], do: :ok, else: :more), part, %{conn | parts: rest}}
    end
  end

  put = fn parts ->
    Process.put(:read, 0)
    grant = %{purpose: {nil, "ada", 2}, id: make_ref(), address: nil}
    conn = %{parts: parts, secret_key_base: ""}
    stored = try do: Upload.store(conn, grant), rescue: (error in File.Error -> error.reason)
    {stored, Process.get(:read)}
  end

  File.write!("answers", :erlang.term_to_binary([put.(["12"]), put.(["1", "2"])]))
  """

  defp answers(script, folder) do
    File.write!("#{folder}/script.exs", script)
    paths = Enum.flat_map([:beamgate, :shop], &["-pa", "#{Mix.Project.build_path()}/lib/#{&1}/ebin"])
    env = [{"PROGRAM", Mix.Tasks.Compile.Beamgate.program()}, {"PLUG_TMPDIR", folder}]
    {output, status} = System.cmd("elixir", paths ++ ["script.exs"], cd: folder, env: env, stderr_to_stdout: true)
    assert status == 0, output
    :erlang.binary_to_term(File.read!("#{folder}/answers"))
  end

  test "a URL ends after five minutes, and no function gets a file that was not written", %{tmp_dir: folder} do
    assert [{"secret", [max_age: 300]}, %File.Error{}] = answers(@broken_plug, folder)
  end

  @tag skip: not File.exists?("/dev/full") && "needs /dev/full"
  test "a PUT ends without a receipt at the first part that cannot be written", %{tmp_dir: folder} do
    assert answers(@full_disk, folder) == [enospc: 1, enospc: 1]
  end

  test "F-1631: call/4 sends a Plug.Upload through the endpoint", %{tmp_dir: folder} do
    assert [
             {:ok, ["a.txt", "text/plain", "1234"]},
             {:ok, ["a.txt", "text/plain", "12"]},
             {"invalid_argument", [%{"path" => "file", "code" => "length"}]},
             {"unauthenticated", []},
             {:messages, []}
           ] = answers(@script, folder)
  end
end
