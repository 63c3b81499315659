# The service of encoding.test.js: results that a seed decides. No client may see the word "secret".

defmodule Drawn.Record do
  @derive {Jason.Encoder, only: [:id, :value]}
  @derive {JSON.Encoder, only: [:id, :value]}
  defstruct [:id, :value, hash: "secret"]
end

defmodule Drawn.Gathered do
  @derive {Nestru.Encoder, only: [:value]}
  defstruct [:value, cost: "secret"]
end

defmodule Drawn.Bare do
  defstruct password: "secret"
end

defmodule Drawn.Custom do
  defstruct [:does, hidden: "secret"]

  def json({:write, text}), do: text
  def json({:grow, bytes}), do: ~s("#{String.duplicate("x", bytes)}")
  def json({:sleep, ms}), do: with(:ok <- Process.sleep(ms), do: "1")
  def json(:pause_node), do: with([] <- :os.cmd(~c"kill -STOP #{System.pid()}; sleep 0.1"), do: json({:sleep, 50}))
  def json(:locale), do: ~s("#{Process.get(:locale, "default")}")
  def json(:pid), do: ~s("#{inspect(self())}")
  def json(:raise), do: raise("secret")
  def json(:throw), do: throw({:ok, "secret"})
  def json(:exit), do: exit("secret")
  def json(:kill), do: Process.exit(self(), :kill)

  def json(:wait) do
    Process.register(self(), :waiting_encoder)
    receive do: (:go -> "1")
  end
end

for protocol <- [Jason.Encoder, JSON.Encoder] do
  defimpl protocol, for: Drawn.Custom do
    def encode(custom, _), do: IO.iodata_to_binary(Drawn.Custom.json(custom.does))
  end
end

defmodule Drawn.Loud do
  def encode!(value), do: String.replace(Jason.encode!(value), "value", "VALUE")
end

defmodule Drawn.Values do
  alias Drawn.{Bare, Custom, Gathered, Record}

  def draw(seed) do
    :rand.seed(:exsss, seed)
    if :rand.uniform(8) == 1, do: near_limit(), else: value(3)
  end

  def pick(list), do: Enum.at(list, :rand.uniform(length(list)) - 1)

  defp value(0), do: if(:rand.uniform(20) == 1, do: wrong(), else: leaf())

  defp value(depth) do
    inner = fn -> value(:rand.uniform(depth) - 1) end

    case :rand.uniform(14) do
      n when n <= 3 -> %Record{id: n, value: inner.()}
      n when n <= 6 -> %Gathered{value: inner.()}
      n when n <= 9 -> for _ <- 1..:rand.uniform(4), do: inner.()
      n when n <= 12 -> Map.new(1..3, fn _ -> {pick([:a, "b", 7, nil, ~D[2026-03-01], URI.parse("/c")]), inner.()} end)
      13 -> [%Record{}, MapSet.new([inner.(), inner.()])]
      14 -> %PhoenixGenApi.Structs.Response{result: inner.()}
    end
  end

  defp leaf do
    pick(
      [
        nil,
        true,
        :atom,
        -7,
        2 ** 70,
        0.1,
        1.0e16,
        "é\"\\/",
        ~c"ab",
        [],
        %{},
        ~D[2026-03-01],
        ~U[2026-03-01 10:00:00.120Z]
      ] ++
        [%Record{}, %{"__struct__" => "text"}, %Custom{does: :locale}, %Custom{does: {:write, " [1, 2] "}}]
    )
  end

  defp wrong do
    texts = for text <- ["", "{", "1,2", ~s(1,"more":2), <<?", 255, ?">>, :no_text], do: {:write, text}

    pick(
      [%Bare{}, {1}, self(), <<255>>, [1 | 2]] ++
        for(does <- [:raise, :throw, :exit, :kill | texts], do: %Custom{does: does})
    )
  end

  # The test allows packets of 100,000 bytes, and results of 150,000.
  defp near_limit do
    case :rand.uniform(3) do
      1 ->
        [
          String.duplicate("y", pick([0, 60_000, 90_000, 110_000])),
          %Custom{does: {:grow, pick([20_000, 70_000, 110_000])}}
        ]

      2 ->
        Enum.reduce(1..pick([198, 199, 252, 253, 254, 255]), %Record{}, fn _, inner -> [inner] end)

      3 ->
        for id <- 1..pick([4, 9, 11]), do: %Record{id: id, value: String.duplicate("z", 10_000)}
    end
  end
end

defmodule Drawn do
  use Beamgate.Service, name: "drawn", timeout: 60_000, hook_timeout: 60_000, include: [Drawn.ByHand]
  alias Drawn.{Record, Values}

  @spec exposed(integer()) :: term()
  @expose allow: :any_authenticated
  def exposed(seed) do
    value = Values.draw(seed)
    Process.put(:locale, "secret")
    if :rand.uniform(4) == 1, do: spawn_link(Process, :sleep, [:infinity])

    case :rand.uniform(10) do
      1 -> throw({:ok, value})
      2 -> {:error, {:not_found, "no", %{details: value}}}
      3 -> value
      _ -> {:ok, value}
    end
  end

  @spec items(integer()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def items(seed), do: Stream.map(0..2, &Values.draw(seed * 3 + &1))

  @spec own(Beamgate.Service.caller(), integer()) :: term()
  @expose allow: :any_authenticated
  def own(caller, seed), do: for(_ <- 0..rem(seed, 5), do: %Record{id: seed, value: caller.user_id})

  @spec given_items(integer()) :: Enumerable.t()
  @expose allow: :any_authenticated, timeout: 1000
  def given_items(seed), do: [given(seed), given(seed)]

  @spec impatient_items(integer()) :: Enumerable.t()
  @expose allow: :any_authenticated, timeout: 2000, hook_timeout: 1000
  def impatient_items(seed), do: [given(seed)]

  @spec patient_items(integer()) :: Enumerable.t()
  @expose allow: :any_authenticated, hook_timeout: 100
  def patient_items(seed), do: [given(seed)]

  @spec made_items(integer()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def made_items(seed), do: made(seed)

  def made(0), do: [%Record{}]
  def made(seed), do: given(seed).()

  # Seed 0 shows a gateway that the function returns structs.
  def given(0), do: %Record{}

  def given(_) do
    :counters.add(:persistent_term.get(:runs), 1, 1)
    :persistent_term.get(:given)
  end

  def give(value) do
    :persistent_term.put(:runs, :counters.new(1, []))
    :persistent_term.put(:given, value)
  end

  def runs, do: :counters.get(:persistent_term.get(:runs), 1)
end

defmodule Drawn.ByHand do
  def get_config do
    {:ok,
     [
       config("by_hand", mfa: {Drawn, :exposed, []}),
       config("items_by_hand", mfa: {__MODULE__, :items, []}, response_type: :stream, request_info: true),
       config("given", []),
       config("made", mfa: {Drawn, :made, []}),
       config("brief", timeout: 1000),
       config("impatient", timeout: 2000, hook_timeout: 1000),
       config("patient", hook_timeout: 100),
       config("retried", retry: {:same_node, 2}),
       config("locking", mfa: {__MODULE__, :locking, []}),
       config("adjusted", before_execute: {__MODULE__, :adjust}),
       config("hooked", after_execute: {__MODULE__, :hook}),
       Map.put(config("recoded", []), :result_encoder, {__MODULE__, :recode, []})
     ]}
  end

  def items(seed, info) do
    for item <- Drawn.items(seed), do: send(info.stream_pid, {:result, item})
    send(info.stream_pid, :complete)
    {:ok, :"$no_chunk"}
  end

  def locking(seed), do: with(true <- Process.register(self(), :lock), do: Drawn.given(seed))
  def adjust(request, config), do: {:ok, request, %{config | timeout: config.timeout + 1}}
  def hook(_request, _config, response), do: %{response | result: recode(response.result)}
  def recode(%Drawn.Record{} = record), do: %{record | id: byte_size(record.hash)}

  defp config(name, more) do
    common = [service: "drawn", mfa: {Drawn, :given, []}, timeout: 60_000, hook_timeout: 60_000]
    TestService.Supporter.fun(name, nil, [{"seed", :num}], common ++ more)
  end
end

defmodule Drawn.Tracker do
  def log(%{meta: %{crash_reason: {%{message: text}, _}, request_type: name}}, _),
    do: IO.puts(:user, "tracked #{name}: #{text}")

  def log(_, _), do: :ok

  def install do
    Enum.each(:logger.get_handler_ids(), &:logger.remove_handler/1)
    :ok = :logger.add_handler(:tracker, __MODULE__, %{})
  end
end
