%% Says what a client is told of Ash's errors: the messages of fields, in the shape of Ecto.Changeset.traverse_errors/2
%% (E-3550), or a status (E-5205). Exception.message/1 is not used, since it shows the value.
-module(beamgate_json_ash).

-export([field_errors/2, status/2]).

-type path() :: [binary() | non_neg_integer()].

%% A list is padded up to its last wrong element, and longer details are dropped anyway.
-define(INDEX_MAX, 30000).

%% Returns the status that the application gives an error by OwnStatus, or in place of 500 that of the error's kind.
-spec status(map(), OwnStatus :: fun((map()) -> term())) -> integer().
status(#{'__struct__' := Module} = Error, OwnStatus) ->
    case OwnStatus(Error) of
        Own when is_integer(Own), Own =/= 500 -> Own;
        _ when Module =:= 'Elixir.Ash.Error.Invalid' ->
            worst([status(Inner, OwnStatus) || Inner <- maps:get(errors, Error, [])]);
        _ -> status_of_kind(atom_to_binary(Module), Error)
    end.

-spec worst([integer()]) -> integer().
worst([]) -> 500;
worst(Statuses) -> lists:max(Statuses).

%% Ash's own class `invalid` also has timeouts and the programmer's mistakes, so its errors count only by name.
-spec status_of_kind(Module :: binary(), map()) -> integer().
status_of_kind(<<"Elixir.Ash.Error.", Kind/bits>> = Module, Error) ->
    case Kind of
        <<"Forbidden", _/bits>> -> 403;
        <<"Query.NotFound">> -> 404;
        <<"Changes.StaleRecord">> -> 409;
        <<"Invalid.InvalidPrimaryKey">> -> 400;
        <<"Page.InvalidKeyset">> -> 400;
        <<"Query.InvalidCalculationArgument">> -> 400;
        <<"Query.InvalidFilterValue">> -> 400;
        <<"Query.InvalidPage">> -> 400;
        <<"Query.NoSuchField">> -> 400;
        <<"Query.NoSuchFilterPredicate">> -> 400;
        _ -> case messages(Module, Error) of [] -> 500; _ -> 422 end
    end;
status_of_kind(_, #{class := forbidden}) -> 403;
status_of_kind(_, #{class := invalid}) -> 422;
status_of_kind(_, _) -> 500.

%% Fill puts the variables into a message. The result is empty if no error of an action's inputs is about a field.
-spec field_errors(map(), Fill :: fun(({binary(), list()}) -> binary())) -> map().
field_errors(#{'__struct__' := 'Elixir.Ash.Error.Invalid', errors := Errors}, Fill) ->
    by_key([{path(Path, Field), Fill({Text, all_vars(Vars)})}
            || #{'__struct__' := Module, path := Path, vars := Vars} = Error <- Errors,
               {Field, Text} <- messages(atom_to_binary(Module), Error), is_name(Field)]);
field_errors(_, _) ->
    #{}.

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
