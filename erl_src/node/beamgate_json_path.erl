%% Finds the field at which the encoding of a struct has failed. JSON libraries do not say that, so the struct is
%% searched for the value that their exception describes. No encoder runs again.
-module(beamgate_json_path).

-export([find/3]).

%% Returns a path such as "comments[2].author", or "" if no field is to blame. It shows only keys that are atoms, since
%% others may be data.
-spec find(Struct :: term(), Exception :: term(), erlang:stacktrace()) -> unicode:chardata().
find(Struct, Exception, Stack) ->
    try search(Struct, blamed(Exception, Stack), []) of
        _ -> ""
    catch throw:{found, Steps} -> string:trim(lists:map(fun step/1, lists:reverse(Steps)), leading, ".")
    end.

-spec blamed(term(), erlang:stacktrace()) -> fun((term()) -> boolean()).
blamed(#{'__struct__' := 'Elixir.Protocol.UndefinedError', value := Unknown}, _) ->
    fun(Value) -> Value =:= Unknown end;
blamed(#{message := <<"cannot encode association :", Rest/binary>>}, _) ->
    [Name | _] = binary:split(Rest, <<" ">>),
    fun(#{'__struct__' := 'Elixir.Ecto.Association.NotLoaded', '__field__' := Field}) -> atom_to_binary(Field) =:= Name;
       (_) -> false
    end;
blamed(#{'__struct__' := 'Elixir.Jason.EncodeError'}, _) ->
    fun is_invalid_text/1;
blamed({invalid_byte, _}, _) ->
    fun is_invalid_text/1;
blamed(_, Stack) ->
    Implemented = [Module:'__impl__'(for)
                   || {Module, _, _, _} <- Stack, erlang:function_exported(Module, '__impl__', 1)],
    fun(#{'__struct__' := Module}) -> lists:prefix([Module], Implemented);
       (_) -> false
    end.

-spec is_invalid_text(term()) -> boolean().
is_invalid_text(Value) -> is_binary(Value) andalso not is_binary(unicode:characters_to_binary(Value)).

-type step() :: {key, term()} | {index, non_neg_integer()}.

%% Throws the steps to the first value that is blamed, the last step first.
-spec search(term(), fun((term()) -> boolean()), [step()]) -> ok.
search(Value, IsBlamed, Steps) ->
    _ = IsBlamed(Value) andalso throw({found, Steps}),
    lists:foreach(fun({Step, Part}) -> search(Part, IsBlamed, [Step | Steps]) end, parts(Value)).

-spec parts(term()) -> [{step(), term()}].
parts(Map) when is_map(Map) -> [{{key, Key}, Value} || {Key, Value} <- maps:to_list(Map)];
parts(List) when length(List) > 0 -> [{{index, Index}, Item} || {Index, Item} <- lists:enumerate(0, List)];
parts(_) -> [].

-spec step(step()) -> iodata().
step({key, Key}) when is_atom(Key) -> [$., atom_to_binary(Key)];
step({key, _}) -> "[?]";
step({index, Index}) -> [$[, integer_to_list(Index), $]].
