%% Writes maps, lists and scalars as JSON, without a library. Keys are sorted, so that all nodes give the same text.
-module(beamgate_json_plain).

-export([encode/1]).

-spec encode(map() | list() | binary() | integer() | boolean() | nil) -> iodata().
encode(Map) when is_map(Map) ->
    Pairs = lists:sort([{'Elixir.String.Chars':to_string(Key), Value} || {Key, Value} <- maps:to_list(Map)]),
    [${, lists:join($,, [[encode(Key), $:, encode(Value)] || {Key, Value} <- Pairs]), $}];
encode(List) when is_list(List) -> [$[, lists:join($,, [encode(Item) || Item <- List]), $]];
encode(nil) -> <<"null">>;
encode(Value) when is_boolean(Value) -> atom_to_binary(Value);
encode(Value) when is_integer(Value) -> integer_to_binary(Value);
encode(Text) when is_binary(Text) -> [$", [escape(Byte) || <<Byte>> <= Text], $"].

escape($\n) -> "\\n";
escape(Byte) when Byte =:= $"; Byte =:= $\\ -> [$\\, Byte];
escape(Byte) when Byte < 32 -> ["\\u00", binary:encode_hex(<<Byte>>)];
escape(Byte) -> Byte.
