# The service of tests/e2e/functions/sizes.test.js. Each function makes a value of the size that it is asked for.
defmodule Sized.Row do
  defstruct [:n, secret: "hidden"]
end

# As a JSON library whose encoder for Sized.Row shows only `n`.
defmodule Sized.Json do
  def encode_to_iodata!(value), do: encode!(value)

  def encode!(%Sized.Row{n: n}), do: encode!(%{n: n})
  def encode!(%{} = map), do: "{#{Enum.map_join(map, ",", fn {key, value} -> ~s("#{key}":#{encode!(value)}) end)}}"
  def encode!(list) when is_list(list), do: "[#{Enum.map_join(list, ",", &encode!/1)}]"
  def encode!(text) when is_binary(text), do: ~s("#{String.replace(text, ["\\", "\""], &("\\" <> &1))}")
  def encode!(number), do: to_string(number)
end

defmodule Sized do
  use Beamgate.Service, name: "sized"

  @spec text(String.t(), non_neg_integer()) :: String.t()
  @expose allow: :any_authenticated, read_only: true
  def text(unit, bytes) do
    :binary.copy(unit, div(bytes, byte_size(unit))) <> :binary.copy(".", rem(bytes, byte_size(unit)))
  end

  @spec hooked(String.t(), non_neg_integer()) :: String.t()
  @expose allow: :any_authenticated, after_execute: {__MODULE__, :wrap}
  def hooked(unit, bytes), do: text(unit, bytes)

  def wrap(_request, _config, response), do: %{response | result: [response.result]}

  @spec row(String.t(), non_neg_integer()) :: term()
  @expose allow: :any_authenticated
  def row(unit, bytes), do: %Sized.Row{n: text(unit, bytes)}

  @spec digest(String.t()) :: String.t()
  @expose allow: :any_authenticated, max_bytes: [text: 1_000_000]
  def digest(text), do: Base.encode16(:erlang.md5(text), case: :lower)

  @spec later(String.t()) :: String.t()
  @expose allow: :any_authenticated, max_bytes: [text: 1_000_000], response_type: :async
  def later(text), do: digest(text)

  @spec texts(String.t(), [non_neg_integer()]) :: Enumerable.t()
  @expose allow: :any_authenticated
  def texts(unit, sizes), do: Stream.map(sizes, &text(unit, &1))

  # The numbers from `from` to `to` are structs.
  @spec numbers(pos_integer(), integer(), integer()) :: [term()]
  @expose allow: :any_authenticated
  def numbers(count, from, to), do: for(n <- 1..count, do: if(n in from..to//1, do: %Sized.Row{n: n}, else: %{n: n}))

  @spec items(pos_integer(), integer(), integer()) :: Enumerable.t()
  @expose allow: :any_authenticated
  def items(count, from, to), do: numbers(count, from, to)

  # A hand-written stream, whose structs the gateway has to send back for their encoding.
  def rows(count, bytes, %{stream_pid: pid}) do
    for n <- 1..count, do: send(pid, {:result, %Sized.Row{n: text("#{n} ", bytes)}})
    send(pid, {:last_result, nil})
    {:ok, "first"}
  end

  @spec nested(non_neg_integer()) :: term()
  @expose allow: :any_authenticated
  def nested(0), do: %Sized.Row{n: 0}
  def nested(depth), do: [nested(depth - 1)]

  @spec same(term()) :: term()
  @expose allow: :any_authenticated
  def same(value), do: value
end
