%% Encodes the structs of a result before it leaves its node (E-236). Each becomes {'$json', Text}, which
%% term_to_json.c checks and copies. The gateway writes all else, as it does for any result, and sends back the structs
%% that are left here: those in map keys and in sets.
-module(beamgate_json_result).

-export([has_structs/1, encode/2, encode/3, failure/1]).

-define(RESPONSE, 'Elixir.PhoenixGenApi.Structs.Response').
-define(HAS_GATEWAY_FORM(Module),
        (Module =:= 'Elixir.DateTime' orelse Module =:= 'Elixir.NaiveDateTime' orelse Module =:= 'Elixir.Decimal' orelse
         Module =:= 'Elixir.Date' orelse Module =:= 'Elixir.Time' orelse Module =:= 'Elixir.MapSet')).
%% A result that comes near the gateway's limit of depth (E-2342) is left as it is.
-define(MAX_DEPTH, 200).

%% Tells whether the gateway would send a part of the value back to be encoded.
-spec has_structs(term()) -> boolean().
has_structs(#{'__struct__' := ?RESPONSE, result := Result}) -> has_structs(Result);
has_structs(#{'__struct__' := Module} = Struct) when is_atom(Module) -> needs_node(Module, Struct);
has_structs(Map) when is_map(Map) -> has_structs(maps:values(Map));
has_structs([Head | Tail]) -> has_structs(Head) orelse has_structs(Tail);
has_structs(_) -> false.

-spec needs_node(module(), map()) -> boolean().
needs_node(Module, Struct) when ?HAS_GATEWAY_FORM(Module) -> beamgate_json:has_nestru_encoder(Struct);
needs_node(Module, _) -> Module =/= ?RESPONSE.

%% Returns `unchanged` where the encoded value might pass a limit that the value itself keeps: it may be larger than
%% the value only up to GrowthLimit bytes. The failure of an encoder takes the place of the whole value.
-spec encode(term(), GrowthLimit :: non_neg_integer()) -> {ok, term()} | unchanged.
encode(Value, GrowthLimit) -> encode(Value, GrowthLimit, beamgate_json:encoder()).

-spec encode(term(), GrowthLimit :: non_neg_integer(), Encode :: fun((map()) -> term())) -> {ok, term()} | unchanged.
encode(Value, GrowthLimit, Encode) ->
    try replace(Value, Encode, ?MAX_DEPTH) of
        Encoded ->
            Bytes = erlang:external_size(Encoded),
            case Bytes =< GrowthLimit orelse Bytes < erlang:external_size(Value) of
                true -> {ok, Encoded};
                false -> unchanged
            end
    catch
        throw:too_deep -> unchanged;
        throw:{beamgate_json, Reason} -> {ok, failure(Reason)}
    end.

%% Returns a value that the gateway answers with an error, and whose reason it logs.
-spec failure(Reason :: iodata()) -> {'$json', {error, binary()}}.
failure(Reason) -> {'$json', {error, iolist_to_binary(Reason)}}.

-spec replace(term(), fun((map()) -> term()), LevelsLeft :: non_neg_integer()) -> term().
replace(_, _, 0) ->
    throw(too_deep);
replace(#{'__struct__' := ?RESPONSE, result := Result} = Response, Encode, Levels) ->
    Response#{result := replace(Result, Encode, Levels - 1)};
replace(#{'__struct__' := Module} = Struct, Encode, _) when is_atom(Module) ->
    case needs_node(Module, Struct) of
        true -> Encode(Struct);
        false -> Struct
    end;
replace(Map, Encode, Levels) when is_map(Map) ->
    maps:map(fun(_, Value) -> replace(Value, Encode, Levels - 1) end, Map);
replace(List, Encode, Levels) when is_list(List) ->
    replace_items(List, Encode, Levels - 1, []);
replace(Other, _, _) ->
    Other.

%% A deep stack would make each garbage collection of a long list slower. The gateway refuses an improper tail.
-spec replace_items(term(), fun((map()) -> term()), non_neg_integer(), Done :: list()) -> maybe_improper_list().
replace_items([Item | Rest], Encode, Levels, Done) ->
    replace_items(Rest, Encode, Levels, [replace(Item, Encode, Levels) | Done]);
replace_items(Tail, _, _, Done) ->
    lists:reverse(Done, Tail).
