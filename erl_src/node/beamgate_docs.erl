%% Describes a module's functions for function_docs.c, from their @doc and @spec.
-module(beamgate_docs).
-requires('Elixir.Kernel').

-export([encode/2]).
-import(beamgate_docs_schema, [scope/2, budgeted/1, choices/3, schema/2, union/1, fields/1, struct_of/1]).

-define(MAX_DOC_CHARACTERS, 4000).
-define(MAX_SCHEMA_BYTES, 32000).
%% With named schemas, a result is also written out for MCP, as long as that is short.
-define(MAX_INLINE_BYTES, 8000).

%% Returns a JSON object with a member `name/arity` for each function that has a `doc`, a `result` or `errors`. With
%% Named, structs and the `item` of a stream are described too, and `named` has the same types with references. Each
%% schema that they lead to is a member under its name. The process must be a new one, since its dictionary is used.
-spec encode(docs, {module(), Named :: boolean()}) -> binary().
encode(docs, {Module, Named}) ->
    Typed = [{Function, signature(Name, Clauses, Module, Named)}
             || {ok, Specs} <- ['Elixir.Code.Typespec':fetch_specs(Module)], {{Name, _} = Function, Clauses} <- Specs],
    Add = fun({{Name, Arity}, Part}, All) ->
        Key = <<(atom_to_binary(Name))/binary, "/", (integer_to_binary(Arity))/binary>>,
        All#{Key => maps:merge(maps:get(Key, All, #{}), Part)}
    end,
    Members = lists:foldl(Add, beamgate_docs_schema:definitions(), docs(Module) ++ Typed),
    iolist_to_binary(beamgate_json_plain:encode(Members)).

docs(Module) ->
    [{{Name, Arity - Omitted}, #{doc => 'Elixir.String':slice('Elixir.String':trim(Text), 0, ?MAX_DOC_CHARACTERS)}}
     || {docs_v1, _, _, _, _, _, Entries} <- ['Elixir.Code':fetch_docs(Module)],
        {{function, Name, Arity}, _, _, #{<<"en">> := Text}, Meta} <- Entries,
        is_binary(Text), 'Elixir.String':'valid?'(Text), Omitted <- lists:seq(0, maps:get(defaults, Meta, 0))].

signature(Name, Clauses, Module, false) -> parts(Name, Clauses, scope(Module, plain), ?MAX_SCHEMA_BYTES);
signature(Name, Clauses, Module, true) ->
    Inline = parts(Name, Clauses, scope(Module, structs), ?MAX_INLINE_BYTES),
    Inline#{named => parts(Name, Clauses, scope(Module, named), ?MAX_SCHEMA_BYTES)}.

parts(Name, Clauses, Scope, MaxBytes) ->
    Returned = fun(MayName) -> lists:append([returned(Clause, Scope, MayName) || Clause <- Clauses]) end,
    Results = budgeted(fun() -> lists:flatmap(fun success/1, Returned(true)) end),
    Errors = budgeted(fun() -> lists:flatmap(fun failure/1, Returned(false)) end),
    Item = budgeted(fun() -> item(Name, Results, Scope) end),
    maps:filter(fun(_, Part) ->
                    Part =/= #{} andalso Part =/= [] andalso iolist_size(beamgate_json_plain:encode(Part)) =< MaxBytes
                end, #{result => union(Results), item => Item, errors => lists:uniq(Errors)}).

returned({type, _, 'fun', [_, Type]}, Scope, MayName) -> choices(Type, Scope, MayName);
returned({type, _, bounded_fun, [Function, Constraints]}, Scope, MayName) ->
    Bound = [{Name, {Type, Scope}} || {type, _, constraint, [_, [{var, _, Name}, Type]]} <- Constraints],
    returned(Function, Scope#{variables := maps:from_list(Bound)}, MayName).

%% The result is X of {:ok, X}, or a value that is no tuple. Every other tuple is a failure.
success({{type, _, tuple, [Tag, Type]}, Scope}) ->
    MayBeOk = fun({{atom, _, Name}, _}) -> Name =:= ok; (_) -> true end,
    [schema(Type, Scope) || lists:any(MayBeOk, choices(Tag, Scope, false))];
success({{type, _, tuple, Elements}, _}) when is_list(Elements) -> [];
success({{type, _, Name, []}, _}) when Name =:= no_return; Name =:= none -> [];
success({Type, Scope}) -> [beamgate_docs_schema:leaf(Type, Scope)].

%% The first item of a stream is what its function returns. The type FUNCTION_item describes the others.
item(_, _, #{detail := plain}) -> #{};
item(Function, Results, #{module := Module} = Scope) ->
    Wanted = atom_to_list(Function) ++ "_item",
    case [Name || {_, {Name, _, []}} <- beamgate_docs_schema:types(Module), atom_to_list(Name) =:= Wanted] of
        [Name] -> union(Results ++ [schema({user_type, 0, Name, []}, Scope)]);
        _ -> #{}
    end.

%% These are the forms of E-205. The gateway knows which reasons are codes.
failure({{type, _, tuple, [{atom, _, error} | Parts]}, Scope}) ->
    lists:flatmap(fun reason/1, case Parts of
        [Reason] -> choices(Reason, Scope, false);
        [_Step, Reason, _Changes] -> choices(Reason, Scope, false);
        _ -> [{{type, 0, tuple, Parts}, Scope}]
    end);
failure(_) -> [].

reason({{atom, _, Name}, _}) -> [#{reason => atom_to_binary(Name)}];
reason({{type, _, tuple, [Code, _Message, Details]}, Scope}) -> coded(Code, schema(Details, Scope), Scope);
reason({{type, _, tuple, [Code, Second]}, Scope}) ->
    Details = schema(Second, Scope),
    coded(Code, if Details =:= #{type => <<"string">>} -> #{}; true -> Details end, Scope);
reason({Type, Scope}) ->
    case {struct_of(Type), lists:keyfind(code, 1, fields(Type))} of
        {'Elixir.Ecto.Changeset', _} -> [#{reason => <<"unprocessable_entity">>}];
        {nil, {code, Code}} -> coded(Code, schema(proplists:get_value(details, fields(Type)), Scope), Scope);
        _ -> []
    end.

coded(Code, Details, Scope) ->
    More = if Details =:= #{} -> #{}; true -> #{details => Details} end,
    [More#{reason => atom_to_binary(Name)} || {{atom, _, Name}, _} <- choices(Code, Scope, false)].
