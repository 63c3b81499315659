%% This part of beamgate_import.erl writes a document as YAML, and collects its notes.

%% An entry whose value is empty is left out. `old` stands for the old gateway's node, and `blank` for a value that the
%% user has to fill in.
-type value() :: integer() | boolean() | binary() | old | blank | {verbatim, iodata()} | [value()].
-type entry() :: {atom(), value() | {map, [entry()]} | {maps, [[entry()]]}} | {comment | note, iodata()}.

-spec lines([entry()], Indent :: iodata()) -> [iodata()].
lines(Entries, Indent) ->
    Nested = fun(_, []) -> []; (Key, Lines) -> [[Indent, atom_to_list(Key), ":\n"] | Lines] end,
    lists:flatmap(fun({note, _}) -> [];
                     ({comment, Text}) -> [[Indent, "# ", Text, "\n"]];
                     ({Key, {map, Map}}) -> Nested(Key, lines(Map, ["  " | Indent]));
                     ({Key, {maps, Maps}}) ->
                          Nested(Key, [[Indent, if N =:= 1 -> "  - "; true -> "    " end, Line]
                                       || Map <- Maps, {N, Line} <- numbered(lines(Map, []))]);
                     ({_, []}) -> [];
                     ({Key, blank}) -> [[Indent, atom_to_list(Key), ":\n"]];
                     ({Key, Value}) -> [[Indent, atom_to_list(Key), ": ", value(Value), "\n"]]
                  end, Entries).

%% Returns entries with a key that no release accepts, so that the file is refused until the user has removed its line.
-spec shut(Why :: iodata()) -> [entry()].
shut(Why) -> shut_for([Why]).

%% A map can have that key only once, so its reasons are given together.
-spec shut_for(Reasons :: [iodata()]) -> [entry()].
shut_for(Reasons) ->
    [{comment, Why} || Why <- Reasons] ++ [{remove_this_line_when_done, true} || Reasons =/= []]
    ++ [{note, [Why, " The file is refused until you remove its line `remove_this_line_when_done`."]}
        || Why <- Reasons].

-spec numbered([T]) -> [{pos_integer(), T}].
numbered(List) -> lists:zip(lists:seq(1, length(List)), List).

-spec value(value()) -> iodata().
value(old) -> ["\"${OLD_GATEWAY:-", escaped(text(node())), "}\""];
value({verbatim, Text}) -> Text;
value(Values) when is_list(Values) -> ["[", lists:join(", ", [value(Value) || Value <- Values]), "]"];
value(Text) when is_binary(Text) ->
    Plain = "^(?!(?i:true|false|yes|no|on|off|nil|null)\\z)[A-Za-z/][A-Za-z0-9_./@-]*\\z",
    case re:run(Text, Plain, [{capture, none}]) of
        match -> Text;
        nomatch -> quoted(Text)
    end;
value(Other) -> text(Other).

%% Notes use this too, so that a name cannot break a line or drive a terminal.
-spec quoted(term()) -> iodata().
quoted(Name) -> [$", escaped(text(Name)), $"].

-spec escaped(binary()) -> iodata().
escaped(<<"${", Rest/binary>>) -> ["$${" | escaped(Rest)];
escaped(<<C, Rest/binary>>) when C =:= $"; C =:= $\\ -> [$\\, C | escaped(Rest)];
escaped(<<C, Rest/binary>>) when C >= 32, C < 127 -> [C | escaped(Rest)];
escaped(<<C/utf8, Rest/binary>>) when C < 16#10000 -> [io_lib:format("\\u~4.16.0b", [C]) | escaped(Rest)];
escaped(<<C/utf8, Rest/binary>>) -> [io_lib:format("\\U~8.16.0b", [C]) | escaped(Rest)];
escaped(<<_, Rest/binary>>) -> ["\\ufffd" | escaped(Rest)];
escaped(<<>>) -> [].

-spec text(term()) -> binary().
text(Text) when is_binary(Text) -> Text;
text(Atom) when is_atom(Atom) -> atom_to_binary(Atom, utf8);
text(Other) -> unicode:characters_to_binary(io_lib:format("~0tp", [Other])).

%% Writes a module or function as the file names it.
-spec name(atom()) -> binary().
name(Atom) ->
    case text(Atom) of
        <<"Elixir.", C, Rest/binary>> when C >= $A, C =< $Z -> <<C, Rest/binary>>;
        <<C, _/binary>> = Text when C >= $a, C =< $z -> Text;
        Text -> <<":", Text/binary>>
    end.

%% Returns whether config_atom() reads the atom.
-spec is_name(atom()) -> boolean().
is_name(Atom) -> re:run(text(Atom), "^[^\\x00-\\x20\\x7f\"'(){}\\[\\],;:/\\\\]{1,248}\\z", [{capture, none}]) =:= match.

%% Returns the entries on all levels.
-spec entries([entry()]) -> [entry()].
entries(Entries) ->
    lists:flatmap(fun({_, {map, Map}}) -> entries(Map);
                     ({_, {maps, Maps}}) -> entries(lists:append(Maps));
                     (Entry) -> [Entry]
                  end, Entries).

%% Returns each item of the lists of maps on all levels, such as sockets and their channels.
-spec groups([entry()]) -> [map()].
groups(Entries) ->
    [Group || {_, {maps, Maps}} <- Entries, Map <- Maps, Group <- [maps:from_list(Map) | groups(Map)]].
