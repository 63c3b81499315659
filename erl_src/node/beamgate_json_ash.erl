%% Gives the errors of an Ash.Error.Invalid the shape of Ecto.Changeset.traverse_errors/2 (E-3550). Only errors that Ash
%% has for the inputs of an action count. Exception.message/1 is not used, since it shows the value.
-module(beamgate_json_ash).

-export([field_errors/2]).

-type path() :: [binary() | non_neg_integer()].

%% A list is padded up to its last wrong element, and longer details are dropped anyway.
-define(INDEX_MAX, 30000).

%% Fill puts the variables into a message. The result is empty if no error is about a field.
-spec field_errors(map(), Fill :: fun(({binary(), list()}) -> binary())) -> map().
field_errors(#{errors := Errors}, Fill) ->
    by_key([{path(Path, Field), Fill({Text, all_vars(Vars)})}
            || #{'__struct__' := Module, path := Path, vars := Vars} = Error <- Errors,
               {Field, Text} <- messages(atom_to_binary(Module), Error), is_name(Field)]).

%% Ash makes a validation's whole keyword list the vars of its error, so the validation's own are one level down.
all_vars(Vars) ->
    Outer = 'Elixir.Enum':to_list(Vars),
    Outer ++ [Pair || {vars, Inner} <- Outer, is_list(Inner) orelse is_map(Inner),
                      {_, _} = Pair <- 'Elixir.Enum':to_list(Inner)].

messages(<<"Elixir.Ash.Error.", Kind/bits>>, Error) ->
    case Kind of
        <<"Changes.Required">> -> at_fields(Error, <<"is required">>);
        <<"Query.Required">> -> at_fields(Error, <<"is required">>);
        <<"Changes.InvalidAttribute">> -> at_fields(Error, text(Error));
        <<"Changes.InvalidArgument">> -> at_fields(Error, text(Error));
        <<"Changes.InvalidChanges">> -> at_fields(Error, text(Error));
        <<"Query.InvalidArgument">> -> at_fields(Error, text(Error));
        <<"Query.InvalidQuery">> -> at_fields(Error, text(Error));
        <<"Action.InvalidArgument">> -> at_fields(Error, text(Error));
        <<"Changes.InvalidRelationship">> -> [{map_get(relationship, Error), text(Error)}];
        <<"Invalid.NoSuchInput">> -> [{map_get(input, Error), <<"is not accepted">>}];
        _ -> []
    end;
messages(_, _) ->
    [].

at_fields(Error, Text) ->
    [{Field, Text} || Field <- lists:usort(lists:flatten([maps:get(Key, Error, nil) || Key <- [field, fields]]))].

text(#{message := Text}) when is_binary(Text), Text =/= <<>> -> Text;
text(_) -> <<"is invalid">>.

is_name(Name) -> is_binary(Name) orelse is_atom(Name) andalso Name =/= nil.

is_index(Index) -> is_integer(Index) andalso Index >= 0 andalso Index =< ?INDEX_MAX.

%% A path begins with an index if an element of the field's own list is wrong.
-spec path(list(), atom() | binary()) -> path().
path(Path, Field) ->
    lists:dropwhile(fun is_index/1, [if is_atom(Step) -> atom_to_binary(Step); true -> Step end
                                     || Step <- Path ++ [Field], is_name(Step) orelse is_index(Step)]).

-spec by_key([{path(), binary()}]) -> map().
by_key(Errors) ->
    Groups = 'Elixir.Enum':group_by(Errors, fun({[Step | _], _}) -> Step end,
                                    fun({[_ | Rest], Text}) -> {Rest, Text} end),
    maps:map(fun(_, Inner) -> value(Inner) end, Groups).

%% A field has either messages of its own, or those of its parts.
value(Errors) ->
    case [Text || {[], Text} <- Errors] of
        [] -> as_list_if_indexed(by_key(Errors));
        Own -> Own
    end.

as_list_if_indexed(Parts) ->
    case lists:max(maps:keys(Parts)) of
        Last when is_integer(Last) -> [maps:get(Index, Parts, #{}) || Index <- lists:seq(0, Last)];
        _ -> Parts
    end.
