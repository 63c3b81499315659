%% Finds what a client is told of the payload of a declared error (E-3202): only what its type spells out.
-module(beamgate_docs_payload).

-export([told/3, schema/1, hides_atoms/2]).
-import(beamgate_docs_schema, [choices/3, fields/1, struct_of/1, leaf/2]).

-define(MAX_DEPTH, 6).

-type choice() :: {beamgate_docs_schema:type(), beamgate_docs_schema:scope()}.

%% Divides the alternatives of a type, which the spec of Module has in an error, into texts and others. Both lists are
%% empty unless all alternatives are spelled out.
-spec told(beamgate_docs_schema:type(), beamgate_docs_schema:scope(), module()) -> {[choice()], [choice()]}.
told(Type, Scope, Module) ->
    Choices = [{keywords_as_map(Choice), Inner} || {Choice, Inner} <- choices(Type, Scope, false), not is_nil(Choice)],
    case lists:all(fun(Choice) -> is_spelled_out(Choice, Module, 0) end, Choices) of
        true -> lists:partition(fun({Choice, _}) -> is_text(Choice) end, Choices);
        false -> {[], []}
    end.

%% Returns the JSON Schema of such details. Those of a changeset are its messages by field.
-spec schema([choice()]) -> map().
schema(Choices) ->
    Sent = fun(Type) -> case struct_of(Type) of 'Elixir.Ecto.Changeset' -> {type, 0, map, any}; _ -> Type end end,
    beamgate_docs_schema:union([leaf(Sent(Type), Scope) || {Type, Scope} <- Choices]).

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

is_text({form, Module}) -> Module =:= 'Elixir.String' orelse Module =:= 'Elixir.Ecto.UUID';
is_text({atom, _, _}) -> true;
is_text({type, _, Name, []}) -> lists:member(Name, [binary, nonempty_binary, atom, boolean, module, node]);
is_text(_) -> false.

%% The gateway sends a keyword list as an object (E-205).
keywords_as_map({type, _, Name, [Item]} = Type) when Name =:= list; Name =:= nonempty_list ->
    Items = case Item of {type, _, union, Several} -> Several; _ -> [Item] end,
    case [{type, 0, map_field_assoc, Pair} || {type, _, tuple, [{atom, _, _}, _] = Pair} <- Items] of
        Fields when length(Fields) =:= length(Items) -> {type, 0, map, Fields};
        _ -> Type
    end;
keywords_as_map(Type) -> Type.

is_spelled_out({Type, Scope}, Module, Depth) ->
    Inner = [Choice || Part <- parts(Type), Choice <- choices(Part, Scope, false)],
    Depth =< ?MAX_DEPTH andalso not hides_atoms(Scope, Module) andalso is_described(Type, Scope)
        andalso lists:all(fun(Choice) -> is_spelled_out(Choice, Module, Depth + 1) end, Inner).

%% A struct has no parts here, since its encoder decides what a client sees of it.
parts({type, _, Name, Items}) when Name =:= list; Name =:= nonempty_list -> Items;
parts({type, _, map, [_ | _] = Fields} = Type) ->
    [Part || struct_of(Type) =:= nil, {type, _, _, Pair} <- Fields, Part <- Pair];
parts(_) -> [].

is_described({type, _, Name, Parts}, _) when Parts =:= any; Parts =:= [], Name =:= map; Parts =:= [], Name =:= list;
                                             Parts =:= [], Name =:= nonempty_list -> false;
is_described({type, _, Name, _}, _) when Name =:= list; Name =:= nonempty_list -> true;
is_described({type, _, map, _} = Type, Scope) ->
    case struct_of(Type) of
        nil -> not lists:keymember('__struct__', 1, fields(Type));
        'Elixir.Ecto.Changeset' -> true;
        _ -> not lists:keymember('__exception__', 1, fields(Type)) andalso leaf(Type, Scope#{detail := structs}) =/= #{}
    end;
is_described(Type, Scope) -> leaf(Type, Scope) =/= #{}.
