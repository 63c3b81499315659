# Stand-ins for the encoder protocols of Nestru, Jason and JSON, for nodes without those packages. Each has only
# the part of its original that applications use to describe their structs. A module that the node has is left alone.

unless Code.ensure_loaded?(Nestru.Encoder) do
  defprotocol Nestru.Encoder do
    @fallback_to_any true
    def gather_fields_from_struct(struct, context)
  end

  defimpl Nestru.Encoder, for: Any do
    defmacro __deriving__(module, _struct, options) do
      quote do
        defimpl Nestru.Encoder, for: unquote(module) do
          def gather_fields_from_struct(struct, _context), do: {:ok, StandIn.shown(struct, unquote(options))}
        end
      end
    end

    def gather_fields_from_struct(%module{}, _context), do: raise("#{inspect(module)} has no Nestru.Encoder")
  end
end

defmodule StandIn do
  @moduledoc false

  def shown(struct, options) do
    fields = Map.from_struct(struct)
    fields |> Map.take(options[:only] || Map.keys(fields)) |> Map.drop(options[:except] || [])
  end

  def json(%module{} = value, _protocol) when module in [Date, Time, NaiveDateTime, DateTime],
    do: string(module.to_iso8601(value))

  def json(%_{} = struct, protocol), do: protocol.encode(struct, protocol)
  def json(nil, _protocol), do: "null"
  def json(value, _protocol) when is_boolean(value) or is_number(value), do: to_string(value)
  def json(value, _protocol) when is_atom(value) or is_binary(value), do: string(to_string(value))
  def json(list, protocol) when is_list(list), do: "[#{Enum.map_join(list, ",", &json(&1, protocol))}]"

  def json(%{} = map, protocol),
    do: "{#{Enum.map_join(map, ",", fn {key, value} -> string(to_string(key)) <> ":" <> json(value, protocol) end)}}"

  def json(value, protocol), do: raise(Protocol.UndefinedError, protocol: protocol, value: value)

  # The JSON that json/2 writes is read as an Elixir literal.
  def decode(text) do
    words = %{"{" => "%{", ":" => " => ", "null" => "nil"}
    literal = Regex.replace(~r/"(?:[^"\\]|\\.)*"|[{:]|null/, text, &(words[&1] || String.replace(&1, "#", "\\#")))
    elem(Code.eval_string(literal), 0)
  end

  defp string(text), do: ~s("#{String.replace(text, ["\\", "\""], &("\\" <> &1))}")
end

for library <- [Jason, JSON], not Code.ensure_loaded?(library) do
  protocol = Module.concat(library, Encoder)

  defprotocol protocol do
    def encode(value, options)
  end

  defimpl protocol, for: Any do
    defmacro __deriving__(module, _struct, options) do
      quote do
        defimpl unquote(@protocol), for: unquote(module) do
          def encode(struct, protocol), do: StandIn.json(StandIn.shown(struct, unquote(options)), protocol)
        end
      end
    end

    def encode(value, protocol), do: raise(Protocol.UndefinedError, protocol: protocol, value: value)
  end

  defmodule library do
    @moduledoc false
    def encode!(value), do: StandIn.json(value, Module.concat(__MODULE__, Encoder))

    def decode!(text), do: StandIn.decode(text)
  end
end
