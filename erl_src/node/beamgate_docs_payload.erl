%% Finds what a client is told of the payload of a declared error (E-9504): only what its type spells out.
-module(beamgate_docs_payload).

-export([told/3, schema/1, hides_atoms/2]).
-import(beamgate_docs_schema, [choices/3, struct_of/1, leaf/2]).

-define(MAX_DEPTH, 6). % below PATTERN_DEPTH_MAX of term_pattern.c

%% One alternative of a type. A pattern is as term_pattern.h describes it.
-type choice() :: #{type := beamgate_docs_schema:type(), scope := beamgate_docs_schema:scope(), pattern := map()}.

%% Divides the alternatives of a type, which the spec of Module has in an error, into texts and others. Both lists are
%% empty unless all alternatives are spelled out.
-spec told(beamgate_docs_schema:type(), beamgate_docs_schema:scope(), module()) -> {[choice()], [choice()]}.
told(Type, Scope, Module) ->
    try [#{type => Sent, scope => Inner, pattern => pattern(Sent, Inner, Module, 0)}
         || {Choice, Inner} <- choices(Type, Scope, false), not is_nil(Choice), Sent <- [keywords_as_map(Choice)]] of
        Choices -> lists:partition(fun is_text/1, Choices)
    catch throw:not_spelled_out -> {[], []}
    end.

%% Returns the JSON Schema of such details. Those of a changeset are its messages by field.
-spec schema([choice()]) -> map().
schema(Choices) ->
    Sent = fun(Type) -> case struct_of(Type) of 'Elixir.Ecto.Changeset' -> {type, 0, map, any}; _ -> Type end end,
    beamgate_docs_schema:union([leaf(Sent(Type), Scope) || #{type := Type, scope := Scope} <- Choices]).

%% Tells whether a scope lies within a type whose atoms the author of the spec has not written for clients (E-3201).
-spec hides_atoms(beamgate_docs_schema:scope(), SpecModule :: module()) -> boolean().
hides_atoms(#{open := Within}, SpecModule) -> lists:any(fun(Type) -> is_private(Type, SpecModule) end, Within).

is_private({Module, Name, Arity}, SpecModule) ->
    IsOfErlang = Module =/= SpecModule andalso not lists:prefix("Elixir.", atom_to_list(Module)),
    IsOfElixir = application:get_application(Module) =:= {ok, elixir},
    Opaque = [{N, length(Variables)} || {opaque, {N, _, Variables}} <- beamgate_docs_code:types(Module)],
    IsOfErlang orelse IsOfElixir orelse lists:member({Name, Arity}, Opaque).

is_nil({atom, _, nil}) -> true;
is_nil(_) -> false.

is_text(#{pattern := #{kind := Kind}}) -> Kind =:= <<"atom">> orelse Kind =:= <<"binary">>.

%% The gateway sends a keyword list as an object (E-205).
keywords_as_map({type, _, Name, [Item]} = Type) when Name =:= list; Name =:= nonempty_list ->
    Items = case Item of {type, _, union, Several} -> Several; _ -> [Item] end,
    case [{type, 0, map_field_assoc, Pair} || {type, _, tuple, [{atom, _, _}, _] = Pair} <- Items] of
        Fields when length(Fields) =:= length(Items) -> {type, 0, map, Fields};
        _ -> Type
    end;
keywords_as_map(Type) -> Type.

%%% Patterns. Each function throws not_spelled_out for a type that it does not know.

pattern(Type, Scope, Module, Depth) ->
    Patterns = fun(Part) ->
        [pattern(Choice, Inner, Module, Depth + 1) || {Choice, Inner} <- choices(Part, Scope, false)]
    end,
    Pattern = case {Depth > ?MAX_DEPTH orelse hides_atoms(Scope, Module), struct_of(Type)} of
        {false, nil} -> plain(Type, Patterns);
        {false, 'Elixir.Ecto.Changeset' = Struct} when Depth =:= 0 -> struct(Struct);
        _ -> throw(not_spelled_out)
    end,
    maps:update_with(kind, fun erlang:atom_to_binary/1, Pattern).

plain({form, 'Elixir.String'}, _) -> #{kind => binary};
plain({form, 'Elixir.Ecto.UUID'}, _) -> #{kind => binary, min => 36, max => 36};
plain({form, Module}, _) -> struct(Module);
plain({atom, _, Name}, _) -> #{kind => atom, names => [atom_to_binary(Name)]};
plain({integer, _, Value}, _) -> integers(Value, Value);
plain({type, _, range, [Min, Max]}, _) -> integers(bound(Min), bound(Max));
plain({type, _, nil, []}, _) -> #{kind => list, max => 0};
plain({type, _, list, [Item]}, Patterns) -> #{kind => list, items => Patterns(Item)};
plain({type, _, nonempty_list, [Item]}, Patterns) -> #{kind => list, min => 1, items => Patterns(Item)};
plain({type, _, map, [_ | _] = Pairs}, Patterns) -> map(Pairs, Patterns);
plain({type, _, Name, []}, _) -> builtin(Name);
plain(_, _) -> throw(not_spelled_out).

builtin(Name) when Name =:= integer; Name =:= float; Name =:= number; Name =:= binary; Name =:= atom -> #{kind => Name};
builtin(Name) when Name =:= module; Name =:= node -> #{kind => atom};
builtin(boolean) -> #{kind => atom, names => [<<"true">>, <<"false">>]};
builtin(nonempty_binary) -> #{kind => binary, min => 1};
builtin(non_neg_integer) -> #{kind => integer, min => 0};
builtin(pos_integer) -> #{kind => integer, min => 1};
builtin(neg_integer) -> #{kind => integer, max => -1};
builtin(Name) when Name =:= byte; Name =:= arity -> integers(0, 255);
builtin(char) -> integers(0, 16#10ffff);
builtin(_) -> throw(not_spelled_out).

struct(Module) -> #{kind => struct, names => [atom_to_binary(Module)]}.

integers(Min, Max) -> #{kind => integer, min => Min, max => Max}.

bound({integer, _, Value}) -> Value;
bound({op, _, '-', {integer, _, Value}}) -> -Value;
bound(_) -> throw(not_spelled_out).

%% Beside its named fields, a map may have one type of other keys.
map(Pairs, Patterns) ->
    Fields = [{atom_to_binary(Name), Kind, Value} || {type, _, Kind, [{atom, _, Name}, Value]} <- Pairs],
    Named = #{kind => map, fields => maps:from_list([{Name, Patterns(Value)} || {Name, _, Value} <- Fields]),
              required => [Name || {Name, map_field_exact, _} <- Fields]},
    case [Pair || {type, _, _, [Key, _] = Pair} <- Pairs, element(1, Key) =/= atom] of
        [] -> Named;
        [[Key, Value]] -> Named#{keys => Patterns(Key), values => Patterns(Value)};
        _ -> throw(not_spelled_out)
    end.
