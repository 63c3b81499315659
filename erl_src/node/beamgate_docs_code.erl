%% Reads types, specs and documentation from the files of modules. The process dictionary keeps what has been read.
-module(beamgate_docs_code).

-export([types/1, functions/1, lack/1, stamps/0, stamp/1]).
-export_type([clause/0, spec/0]).

-type type() :: beamgate_docs_schema:type().
-type clause() :: {Parameters :: [type()], Result :: type(), Constraints :: [{atom(), type()}]}.
%% The module and the name are those under which the spec was written.
-type spec() :: {module(), atom(), [clause()]}.

-define(MAX_DELEGATIONS, 4).

-spec types(module()) -> [{atom(), {atom(), type(), [type()]}}].
types(Module) ->
    once(types, Module,
         fun() -> [Type || {ok, Types} <- ['Elixir.Code.Typespec':fetch_types(Module)], Type <- Types] end).

%% A function that lacks a @doc or a @spec has that of its delegate, or of its form with all default arguments.
-spec functions(module()) -> #{{atom(), arity()} => #{doc => binary(), spec => spec()}}.
functions(Module) ->
    Keys = maps:keys(maps:merge(specs(Module), entries(Module))),
    maps:from_list([{Key, Found} || Key <- Keys, Found <- [function(Module, Key, ?MAX_DELEGATIONS)], Found =/= #{}]).

function(_, _, Left) when Left < 0 -> #{};
function(Module, Key, Left) ->
    Inherited = case maps:get(Key, entries(Module), none) of
        {defaults, Full, Omitted} -> without(Omitted, function(Module, Full, Left));
        {own, Doc, #{delegate_to := {To, Name, Arity}}} -> maps:merge(function(To, {Name, Arity}, Left - 1), Doc);
        {own, Doc, _} -> Doc;
        none -> #{}
    end,
    maps:merge(Inherited, maps:get(Key, specs(Module), #{})).

without(Omitted, #{spec := {Module, Name, Clauses}} = Function) ->
    Kept = fun(Types) ->
        case Omitted of
            {unknown, Count} -> lists:duplicate(length(Types) - Count, unknown);
            _ -> [Type || {Place, Type} <- lists:enumerate(Types), not lists:member(Place, Omitted)]
        end
    end,
    Function#{spec := {Module, Name, [{Kept(Types), Result, Bound} || {Types, Result, Bound} <- Clauses]}};
without(_, Function) -> Function.

specs(Module) ->
    once(specs, Module, fun() ->
        maps:from_list([{Key, #{spec => {Module, Name, [clause(Clause) || Clause <- Clauses]}}}
                        || {ok, Specs} <- ['Elixir.Code.Typespec':fetch_specs(Module)],
                           {{Name, _} = Key, Clauses} <- Specs])
    end).

clause({type, _, 'fun', [{type, _, product, Parameters}, Result]}) -> {Parameters, Result, []};
clause({type, _, bounded_fun, [Function, Constraints]}) ->
    setelement(3, clause(Function), [{Name, Type} || {type, _, constraint, [_, [{var, _, Name}, Type]]} <- Constraints]).

entries(Module) ->
    once(entries, Module, fun() ->
        maps:from_list([Entry || {docs_v1, _, _, _, _, _, Entries} <- ['Elixir.Code':fetch_docs(Module)],
                                 {{function, Name, Arity}, _, Signature, Doc, Meta} <- Entries,
                                 Entry <- [{{Name, Arity}, {own, text(Doc), Meta}}
                                           | shorter(Name, Arity, Signature, maps:get(defaults, Meta, 0))]])
    end).

text(#{<<"en">> := Text}) when is_binary(Text) -> maps:from_list([{doc, Text} || 'Elixir.String':'valid?'(Text)]);
text(_) -> #{}.

%% A shorter call leaves out the last of the parameters that have defaults. Only the signature tells which have.
shorter(_, _, _, 0) -> [];
shorter(Name, Arity, Signature, Defaults) ->
    Places = [Place || Text <- Signature, {ok, {_, _, Parameters}} <- ['Elixir.Code':string_to_quoted(Text)],
                       is_list(Parameters), {Place, {'\\\\', _, _}} <- lists:enumerate(Parameters)],
    Omitted = fun(Count) when length(Places) =:= Defaults -> lists:nthtail(Defaults - Count, Places);
                 (Count) -> {unknown, Count}
              end,
    [{{Name, Arity - Count}, {defaults, {Name, Arity}, Omitted(Count)}} || Count <- lists:seq(1, Defaults)].

%% Says why a module can have no specs: the node lacks it, it was compiled in memory, it has no debug information, or its
%% file is not what runs.
-spec lack(module()) -> absent | no_file | stripped | replaced | none.
lack(Module) ->
    once(lack, Module, fun() ->
        case {code:ensure_loaded(Module), 'Elixir.Code.Typespec':fetch_specs(Module), code:get_object_code(Module)} of
            {{error, _}, _, _} -> absent;
            {_, {ok, _}, {_, Beam, _}} ->
                %% `mix test --cover` runs that file's code with counters added.
                case beam_lib:md5(Beam) =:= {ok, {Module, Module:module_info(md5)}}
                         orelse code:which(Module) =:= cover_compiled of
                    true -> none;
                    false -> replaced
                end;
            {_, _, error} -> no_file;
            _ -> stripped
        end
    end).

%% The stamp is taken first, so that a file which changes meanwhile is read again the next time.
once(What, Module, Read) ->
    case get({What, Module}) of
        undefined ->
            _ = get({stamp, Module}) =:= undefined andalso put({stamp, Module}, stamp(Module)),
            Value = Read(),
            put({What, Module}, Value),
            Value;
        Value -> Value
    end.

%% Returns the stamp of each module that this process has read.
-spec stamps() -> [{module(), term()}].
stamps() -> lists:sort([{Module, Stamp} || {{stamp, Module}, Stamp} <- get()]).

%% Returns a value that changes with the module's code or file. The checksum of the code does not cover its types.
-spec stamp(module()) -> term().
stamp(Module) ->
    case code:ensure_loaded(Module) of
        {module, _} -> {Module:module_info(md5), erlang:crc32(beam(Module))};
        {error, _} -> absent
    end.

%% The code server searches the whole path and serves nobody meanwhile, so it is the second choice. The file server is
%% none at all, since any process that reads a slow disk holds it up.
beam(Module) ->
    File = code:which(Module),
    case is_list(File) andalso read_raw(File) of
        {ok, Beam} -> Beam;
        _ -> case code:get_object_code(Module) of {_, Beam, _} -> Beam; error -> <<>> end
    end.

read_raw(File) ->
    case file:open(File, [raw, read, binary]) of
        {ok, Device} ->
            try file:position(Device, eof) of
                {ok, Size} -> file:pread(Device, 0, Size);
                Failed -> Failed
            after file:close(Device)
            end;
        Failed -> Failed
    end.
