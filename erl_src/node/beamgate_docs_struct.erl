%% Finds the JSON Schema of a struct. Only its encoder knows what becomes of it. So the encoder is given a struct whose
%% fields are markers, and a field has its type wherever its marker comes out. What the encoder computes has no type,
%% and what it hides is not named.
-module(beamgate_docs_struct).

-export([schema/3]).
-import(beamgate_docs_schema, [budgeted/1, choices/3, union/1, exports/3, sample/1]).

-define(MARKER, <<"beamgate_field">>).
-define(TERM, {type, 0, term, []}).

-spec schema(module(), Fields :: [{atom(), beamgate_docs_schema:type()}], beamgate_docs_schema:scope()) -> map().
schema(Module, Fields, #{open := Open} = Scope) ->
    Typed = [Field || {Key, Type} = Field <- Fields, Key =/= '__struct__', not is_term(Type)],
    case Typed =:= [] andalso not lists:member({Module, t, 0}, Open) of
        true -> beamgate_docs_schema:schema(remote(Module), Scope);
        false -> union([probed(Module, Typed, Scope) || exports(Module, '__struct__', 0)])
    end.

is_term({type, _, term, _}) -> true;
is_term(_) -> false.

remote(Module) -> {remote_type, 0, [{atom, 0, Module}, {atom, 0, t}, []]}.

probed(Module, Typed, Scope) ->
    Blank = Module:'__struct__'(),
    Types = [case lists:keyfind(Key, 1, Typed) of false -> {Key, ecto_field(Module, Key)}; Field -> Field end
             || Key <- lists:sort(maps:keys(Blank)), Key =/= '__struct__'],
    Choices = [{Key, Choice} || {Key, Type} <- Types,
                                {Choice, _} <- budgeted(fun() -> choices(Type, Scope, false) end)],
    Marked = marked(Blank, [{Key, #{?MARKER => atom_to_binary(Key)}} || {Key, _} <- Types], Choices),
    Nullable = [Key || {Key, {atom, _, nil}} <- Choices] ++ [Key || {Key, Choice} <- Choices, is_term(Choice)],
    case {written(Marked), written(maps:merge(Marked, maps:from_keys(Nullable, nil)))} of
        {{ok, Full}, {ok, Sparse}} -> shape(Full, Sparse, Types, Scope);
        {{ok, Full}, error} -> shape(Full, Full, Types, Scope);
        {error, _} -> #{}
    end.

written(Struct) -> try {ok, beamgate_json:written(Struct)} catch _:_ -> error end.

%% A field with which the encoder computes gets a sample of its type in place of its marker.
marked(Blank, Markers, Choices) ->
    All = maps:merge(Blank, maps:from_list(Markers)),
    Mark = fun({Key, Marker}, Struct) ->
        case written(Struct#{Key := Marker}) of error -> Struct; _ -> Struct#{Key := Marker} end
    end,
    case written(All) of
        {ok, _} -> All;
        error ->
            Samples = [{Key, Value} || {Key, Choice} <- Choices, Value <- sample(Choice)],
            lists:foldl(Mark, maps:merge(Blank, maps:from_list(Samples)), Markers)
    end.

%% A key is required if it is also there when every field that may be nil is nil.
shape(#{?MARKER := Name} = Full, _, Types, Scope) when map_size(Full) =:= 1 ->
    union([beamgate_docs_schema:schema(Type, Scope) || {Key, Type} <- Types, atom_to_binary(Key) =:= Name]);
shape(Full, Sparse, Types, Scope) when map_size(Full) > 0, is_map(Sparse) ->
    Shown = lists:sort(maps:to_list(maps:remove(?MARKER, Full))),
    Properties = [{Key, shape(Value, maps:get(Key, Sparse, nil), Types, Scope#{chain := []})} || {Key, Value} <- Shown],
    Object = #{type => <<"object">>, properties => maps:from_list(Properties),
               required => [Key || {Key, _} <- Shown, is_map_key(Key, Sparse)]},
    if is_map_key(?MARKER, Full) -> Object#{additionalProperties => true}; true -> Object end;
shape(_Computed, _, _, _) -> #{}.

%% An Ecto schema knows the types that its `t` leaves open.
ecto_field(Module, Key) ->
    try
        case exports(Module, '__schema__', 2) andalso ecto_answer(Module, Key, [association, embed, type]) of
            false -> ?TERM;
            #{related := Related, cardinality := many} -> {type, 0, list, [remote(Related)]};
            #{related := Related} -> or_nil(remote(Related));
            Type ->
                case lists:member(Key, Module:'__schema__'(primary_key)) of
                    true -> ecto_type(Type);
                    false -> or_nil(ecto_type(Type))
                end
        end
    catch error:function_clause -> ?TERM % Another library has a function of that name.
    end.

ecto_answer(_, _, []) -> false;
ecto_answer(Module, Key, [Question | Rest]) ->
    case Module:'__schema__'(Question, Key) of nil -> ecto_answer(Module, Key, Rest); Answer -> Answer end.

or_nil(Type) -> {type, 0, union, [Type, {atom, 0, nil}]}.

ecto_type(id) -> {type, 0, integer, []};
ecto_type(Name) when Name =:= integer; Name =:= float; Name =:= boolean -> {type, 0, Name, []};
ecto_type(map) -> {type, 0, map, any};
ecto_type({array, Type}) -> {type, 0, list, [ecto_type(Type)]};
ecto_type({parameterized, Module, Options}) -> ecto_type({parameterized, {Module, Options}});
ecto_type({parameterized, {'Elixir.Ecto.Enum', #{mappings := Mappings}}}) ->
    {type, 0, union, [{atom, 0, Name} || {Name, _} <- Mappings]};
ecto_type(Name) when Name =:= string; Name =:= binary_id; Name =:= 'Elixir.Ecto.UUID' -> remote('Elixir.String');
ecto_type(decimal) -> remote('Elixir.Decimal');
ecto_type(date) -> remote('Elixir.Date');
ecto_type(Name) when Name =:= time; Name =:= time_usec -> remote('Elixir.Time');
ecto_type(Name) when Name =:= naive_datetime; Name =:= naive_datetime_usec -> remote('Elixir.NaiveDateTime');
ecto_type(Name) when Name =:= utc_datetime; Name =:= utc_datetime_usec -> remote('Elixir.DateTime');
ecto_type(_) -> ?TERM.
