%% Turns the parameters of a spec into shapes, which say what JSON may be given for them (E-1291). The shape #{} allows
%% any value. Where a type is not understood, or has several forms of one kind, a shape allows more than the type.
-module(beamgate_docs_args).

-export([shapes/1]).
-import(beamgate_docs_schema, [scope/2, bind/2, budgeted/1, choices/3]).

-define(MAX_DEPTH, 6).
-define(MAX_VALUES, 64).
%% Beyond this, clients cannot tell integers apart, so a bound there counts as none.
-define(MAX_EXACT, (1 bsl 53)).

%% Returns one shape for each parameter, which allows what any clause allows.
-spec shapes(beamgate_docs_code:spec()) -> [map()].
shapes({Module, _, [{First, _, _} | _] = Clauses}) ->
    Scope = scope(Module, plain),
    Types = fun(Place) -> [{lists:nth(Place, All), bind(Constraints, Scope)} || {All, _, Constraints} <- Clauses] end,
    [budgeted(fun() -> shape(Types(Place), 0) end) || Place <- lists:seq(1, length(First))].

%% No client can send an atom, a tuple or a struct, so a function that names one casts what it gets. Such an alternative
%% is {cast, Form} for each form that a client would send for it. If there are no others, any value is allowed.
%%
%% A cast may take other spellings, so the `words` of literal atoms are only for descriptions. Where they are all that
%% a place has, `described` is its shape for those.
shape(_, Depth) when Depth > ?MAX_DEPTH -> #{};
shape(Types, Depth) ->
    All = [Form || {Type, Outer} <- Types, {Choice, Scope} <- choices(Type, Outer, false), Form <- forms(Choice, Scope)],
    Forms = [case Form of {cast, Sent} -> Sent; _ -> Form end || Form <- All],
    Kinds = lists:usort([atom_to_binary(element(1, Form)) || Form <- Forms]),
    Words = words([Form || Form <- Forms, element(1, Form) =:= string]),
    case lists:member(<<"any">>, Kinds) orelse lists:usort([element(1, Form) || Form <- All]) -- [null, cast] =:= [] of
        true when Words =/= #{} ->
            maps:from_list([{described, Words#{kinds => Kinds}} || Kinds -- [<<"null">>] =:= [<<"string">>]]);
        true -> #{};
        false ->
            Parts = [integers([{Min, Max} || {integer, Min, Max} <- Forms, not lists:member({float}, Forms)]),
                     strings([Min || {string, Min} <- Forms] ++ [0 || {string, _, _} <- Forms]), Words,
                     arrays([{Min, Items} || {array, Min, Items} <- Forms], Depth + 1),
                     objects([{Fields, Others} || {object, Fields, Others} <- Forms], Depth + 1)],
            lists:foldl(fun maps:merge/2, #{kinds => Kinds}, Parts)
    end.

words(Strings) ->
    case [Word || {string, word, Word} <- Strings] of
        [_ | _] = Words when length(Words) =:= length(Strings) -> #{words => lists:uniq(Words)};
        _ -> #{}
    end.

forms({atom, _, nil}, _) -> [{null}];
forms({atom, _, Value}, _) when is_boolean(Value) -> [{boolean}];
forms({atom, _, Name}, _) -> [{cast, {string, word, atom_to_binary(Name)}}];
forms({form, Module}, _) when Module =:= 'Elixir.String'; Module =:= 'Elixir.Ecto.UUID' -> [{string, 0}];
forms({form, 'Elixir.Decimal'}, _) -> [{cast, {string, 0}} | [{cast, Form} || Form <- builtin(number)]];
%% Ecto casts dates and times from maps of their parts too.
forms({form, _}, Scope) -> [{cast, {string, 0}}, {cast, any_object(Scope)}];
forms({type, _, tuple, _}, Scope) -> [{cast, {array, 0, [{unknown, Scope}]}}];
forms({type, _, range, [Min, Max]}, _) -> range(value(Min), value(Max));
forms({type, _, Name, Items}, Scope) when Name =:= nil; Name =:= list; Name =:= nonempty_list ->
    Types = if Items =:= [], Name =/= nil -> [unknown]; true -> Items end,
    [{array, if Name =:= nonempty_list -> 1; true -> 0 end, [{Type, Scope} || Type <- Types]}
     | [{cast, Form} || Type <- Items, {Item, _} <- choices(Type, Scope, false), Form <- list_of(Item, Scope)]];
forms({type, _, map, Pairs}, Scope) when Pairs =:= any; Pairs =:= [] -> [any_object(Scope)];
%% An application may cast its own struct from any value.
forms({type, _, map, Pairs} = Type, Scope) ->
    case lists:keymember('__struct__', 1, beamgate_docs_schema:fields(Type)) of
        true -> [{any}];
        false -> [object(Pairs, Scope)]
    end;
forms({type, _, Name, _}, _) -> builtin(Name);
forms(Type, _) -> range(value(Type), value(Type)).

%% A client sends a keyword list as an object, and a charlist as a string.
list_of({type, _, tuple, [_, _]}, Scope) -> [any_object(Scope)];
list_of({type, _, char, []}, _) -> [{string, 0}];
list_of(_, _) -> [].

any_object(Scope) -> {object, [], [{unknown, Scope}]}.

builtin(Name) when Name =:= boolean; Name =:= float -> [{Name}];
builtin(number) -> [{float} | builtin(integer)];
builtin(integer) -> [{integer, -?MAX_EXACT, ?MAX_EXACT}];
builtin(non_neg_integer) -> [{integer, 0, ?MAX_EXACT}];
builtin(timeout) -> [{cast, {string, 0}} | builtin(non_neg_integer)];
builtin(pos_integer) -> [{integer, 1, ?MAX_EXACT}];
builtin(neg_integer) -> [{integer, -?MAX_EXACT, -1}];
builtin(Name) when Name =:= byte; Name =:= arity -> [{integer, 0, 255}];
builtin(char) -> [{integer, 0, 16#10ffff}];
builtin(nonempty_binary) -> [{string, 1}];
builtin(Name) when Name =:= binary; Name =:= bitstring -> [{string, 0}];
builtin(Name) when Name =:= pid; Name =:= port; Name =:= reference; Name =:= 'fun' -> [];
builtin(_) -> [{any}].

value({integer, _, Value}) -> Value;
value({op, _, '-', {integer, _, Value}}) -> -Value;
value(_) -> unknown.

range(Min, Max) when is_integer(Min), is_integer(Max) ->
    [{integer, min(max(Min, -?MAX_EXACT), ?MAX_EXACT - 1), max(min(Max, ?MAX_EXACT), 1 - ?MAX_EXACT)}];
range(_, _) -> [{any}].

%% A type can name a field only by an atom. The client's key of that name stays a string.
object(Pairs, Scope) ->
    Keyed = [{Keys, Kind, {Value, Scope}}
             || {type, _, Kind, [Key, Value]} <- Pairs, Keys <- [[Choice || {Choice, _} <- choices(Key, Scope, false)]]],
    {object,
     [{atom_to_binary(Name), Kind =:= map_field_exact andalso length(Keys) =:= 1, Value}
      || {Keys, Kind, Value} <- Keyed, {atom, _, Name} <- Keys],
     [Value || {Keys, _, Value} <- Keyed, lists:any(fun({atom, _, _}) -> false; (_) -> true end, Keys)]}.

integers([]) -> #{};
integers(Ranges) ->
    {Min, Max} = {lists:min([Low || {Low, _} <- Ranges]), lists:max([High || {_, High} <- Ranges])},
    Few = lists:sum([High - Low + 1 || {Low, High} <- Ranges]) =< ?MAX_VALUES,
    case lists:usort([Value || Few, {Low, High} <- Ranges, Low =< High, Value <- lists:seq(Low, High)]) of
        [_ | _] = Values when length(Values) =< Max - Min -> #{values => Values};
        _ -> maps:from_list([{min, Min} || Min > -?MAX_EXACT] ++ [{max, Max} || Max < ?MAX_EXACT])
    end.

strings(Lengths) -> maps:from_list([{nonempty_string, true} || lists:usort(Lengths) =:= [1]]).

arrays([], _) -> #{};
arrays(Arrays, Depth) ->
    {Lengths, Items} = lists:unzip(Arrays),
    maps:from_list([{items, shape(lists:append(Items), Depth)} | [{nonempty_list, true} || lists:min(Lengths) =:= 1]]).

objects([], _) -> #{};
objects(Objects, Depth) ->
    Names = lists:usort([Name || {Fields, _} <- Objects, {Name, _, _} <- Fields]),
    Under = fun(Name, {Fields, Others}) ->
        case [Type || {Key, _, Type} <- Fields, Key =:= Name] of [] -> Others; Types -> Types end
    end,
    Requires = fun(Name, {Fields, _}) -> [Key || {Key, true, _} <- Fields, Key =:= Name] =/= [] end,
    Rest = lists:append([Others || {_, Others} <- Objects]),
    maps:from_list(
        [{fields, maps:from_list([{Name, shape(lists:append([Under(Name, Object) || Object <- Objects]), Depth)}
                                  || Name <- Names])},
         {required, [Name || Name <- Names, lists:all(fun(Object) -> Requires(Name, Object) end, Objects)]}
         | [{others, shape(Rest, Depth)} || Rest =/= []]]).
