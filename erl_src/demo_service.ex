# The service node that `make demo` starts. Demo offers its functions by @expose. The others are offered the way
# a PhoenixGenApi service does it: Supporter.get_config/1 returns the FunConfigs, Supporter.get_config_version/0 a
# version by which the gateway knows whether to fetch them again. Everything a service must bring is in this file.

defmodule Demo.Author do
  @moduledoc false
  defstruct [:name, :password_hash]
  @type t :: %__MODULE__{name: String.t(), password_hash: String.t()}
end

defmodule Demo.Post do
  @moduledoc false
  defstruct [:id, :title, :published_on, :author]
  @type t :: %__MODULE__{id: pos_integer, title: String.t(), published_on: Date.t(), author: Demo.Author.t()}
end

defmodule Demo do
  @moduledoc false
  use Beamgate.Service, name: "demo"

  @doc "Adds two numbers."
  @spec add(number, number) :: {:ok, number}
  @expose allow: :any_authenticated
  def add(a, b), do: {:ok, a + b}

  @doc "Lists the posts, with their authors' names."
  @spec list_posts() :: [Demo.Post.t()]
  @expose allow: :any_authenticated, fields: [:id, :title, :published_on, author: [:name]]
  def list_posts do
    author = %Demo.Author{name: "Ada", password_hash: "never leaves the node"}
    for id <- 1..2, do: %Demo.Post{id: id, title: "Post #{id}", published_on: Date.new!(2026, 3, id), author: author}
  end
end

defmodule Demo.Votes do
  @moduledoc false
  use Beamgate.Service, name: "votes"

  # An application has its database and Phoenix.PubSub in place of these.
  def start do
    {:ok, _} = :pg.start_link(Demo.Followers)
    Agent.start_link(fn -> 0 end, name: __MODULE__)
  end

  def subscribe, do: :pg.join(Demo.Followers, :votes, self())

  @doc "Returns the number of votes."
  @spec count() :: non_neg_integer
  @expose allow: :any_authenticated, live: {__MODULE__, :subscribe}
  def count, do: Agent.get(__MODULE__, & &1)

  @doc "Adds a vote."
  @spec vote() :: :ok
  @expose allow: :any_authenticated
  def vote do
    Agent.update(__MODULE__, &(&1 + 1))
    Enum.each(:pg.get_members(Demo.Followers, :votes), &send(&1, :voted))
  end
end

defmodule DemoService.Users do
  @moduledoc false
  @count 50

  # The gateway shows each @doc and the result of each @spec in OpenAPI, TypeScript and MCP.
  @type user :: %{id: String.t(), name: String.t(), email: String.t()}

  @doc "Returns the user with this id."
  @spec get_user(String.t()) :: {:ok, user} | {:error, :not_found}
  def get_user(id), do: user(id)

  @doc "Returns the user with this id, and the version of the answer."
  @spec get_user_v2(String.t()) ::
          {:ok, %{id: String.t(), name: String.t(), email: String.t(), v: 2}} | {:error, :not_found}
  def get_user_v2(id), do: with({:ok, user} <- user(id), do: {:ok, Map.put(user, :v, 2)})

  @doc "Lists all users."
  @spec list_users() :: {:ok, [user]}
  def list_users, do: {:ok, Enum.map(1..@count, &build/1)}

  defp user(id) do
    case Integer.parse(id) do
      {n, ""} when n in 1..@count -> {:ok, build(n)}
      _ -> {:error, :not_found}
    end
  end

  defp build(n), do: %{id: "#{n}", name: "User Number #{n}", email: "user#{n}@example.com"}
end

defmodule DemoService.Api do
  @moduledoc false
  alias PhoenixGenApi.Structs.StreamHelper

  @doc "Returns the message."
  @spec echo(String.t()) :: {:ok, String.t()}
  def echo(msg), do: {:ok, msg}

  def slow(ms) do
    Process.sleep(min(ms, 10_000))
    {:ok, %{slept: ms}}
  end

  # For response_type none: nobody waits for the answer, so it shows on the service node's own console.
  def notify(msg), do: IO.puts("demo_service: notified: #{inspect(msg)}")

  def whoami(request_info), do: {:ok, Map.take(request_info, [:user_id, :device_id, :request_id])}
  def fail(reason), do: {:error, reason}

  @type countdown_item :: %{left: number}

  @doc "Sends n numbers to whoever asked, four a second, from a process of its own."
  @spec countdown(number, map) :: {:ok, %{from: number}}
  def countdown(n, request_info) do
    stream = %StreamHelper{stream_pid: request_info.stream_pid, request_id: request_info.request_id}
    spawn(fn -> count_down(stream, min(n, 100)) end)
    {:ok, %{from: n}}
  end

  defp count_down(stream, n) when n <= 0, do: StreamHelper.send_last_result(stream, %{left: 0})

  defp count_down(stream, n) do
    StreamHelper.send_result(stream, %{left: n})
    Process.sleep(250)
    count_down(stream, n - 1)
  end
end

defmodule DemoService.Supporter do
  @moduledoc false
  alias PhoenixGenApi.Structs.FunConfig
  alias DemoService.{Api, Users}

  @version "1.0.0"

  def get_config_version, do: @version

  def get_config(_args) do
    {:ok, exposed} = Demo.get_config()

    {:ok,
     [
       fun("echo", {Api, :echo, []}, %{"msg" => :string}, ["msg"]),
       fun("get_user", {Users, :get_user, []}, %{"user_id" => :string}, ["user_id"], version: "1.0.0"),
       fun("get_user", {Users, :get_user_v2, []}, %{"user_id" => :string}, ["user_id"], version: "2.0.0"),
       fun("list_users", {Users, :list_users, []}, nil, nil),
       fun("slow", {Api, :slow, []}, %{"ms" => :num}, ["ms"], timeout: 15_000),
       fun("echo_async", {Api, :echo, []}, %{"msg" => :string}, ["msg"], response_type: :async),
       fun("notify", {Api, :notify, []}, %{"msg" => :string}, ["msg"], response_type: :none),
       fun("whoami", {Api, :whoami, []}, nil, nil, request_info: true),
       fun("fail", {Api, :fail, []}, %{"reason" => :string}, ["reason"]),
       fun("countdown", {Api, :countdown, []}, %{"n" => :num}, ["n"],
         response_type: :stream,
         request_info: true,
         timeout: 60_000
       )
     ] ++ exposed}
  end

  defp fun(request_type, mfa, arg_types, arg_orders, more \\ []) do
    struct!(
      %FunConfig{
        request_type: request_type,
        service: "demo",
        nodes: [node()],
        choose_node_mode: :random,
        timeout: 5_000,
        mfa: mfa,
        arg_types: arg_types,
        arg_orders: arg_orders,
        response_type: :sync
      },
      more
    )
  end
end

defmodule DemoService do
  @moduledoc false

  # Runs until the standard input closes: the node ends with whoever started it.
  def main do
    {:ok, _} = Demo.Votes.start()
    {:ok, configs} = DemoService.Supporter.get_config(nil)
    IO.puts("demo_service: node #{node()} offers #{length(configs)} functions of service demo")
    wait_for_end()
    System.halt(0)
  end

  defp wait_for_end do
    case IO.read(:stdio, :line) do
      line when is_binary(line) -> wait_for_end()
      _ -> :ok
    end
  end
end
