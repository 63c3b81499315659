%% The build runs this to turn the code for nodes into C: escript embed_node_code.erl OUTPUT.c SOURCE.erl...
%% include/base/node_code.h describes the result, and docs/reference/node-code.md the rules for the sources.
-module(embed_node_code).
-mode(compile).

-export([main/1]).

-spec main([string()]) -> ok.
main([Output | Files]) ->
    All = maps:from_list([read(File) || File <- Files]),
    Modules = maps:filter(fun(_, Forms) -> attribute(scripts, Forms) =:= [] end, All),
    Sets = maps:map(fun(Module, _) -> lists:sort(reachable([Module], Modules, [])) end, Modules),
    Names = maps:map(fun(Module, Set) -> versioned(Module, [map_get(M, Modules) || M <- Set]) end, Sets),
    Final = maps:map(fun(_, Forms) -> rename(Forms, Names) end, All),
    Sorted = lists:sort(maps:keys(Modules)),
    ok = file:write_file(Output, [
        "/* erl_src/embed_node_code.erl has written this file. */\n#include \"base/node_code.h\"\n",
        io_lib:format("_Static_assert(~b <= NODE_MODULES_MAX, \"too many modules\");~n", [length(Sorted)]),
        io_lib:format("const unsigned node_code_otp = ~s;~n", [erlang:system_info(otp_release)]),
        [io_lib:format("extern const struct node_module ~s;~n", [M]) || M <- Sorted],
        io_lib:format("const struct node_module *const node_modules[] = ~s;~n", [pointers(Sorted)]),
        [module(M, Index, map_get(M, Sets), map_get(M, Final)) || {Index, M} <- lists:enumerate(0, Sorted)],
        [script(M, Function, Forms) || {M, Forms} <- lists:sort(maps:to_list(Final)),
                                       Function <- attribute(scripts, Forms)]]).

read(File) ->
    {ok, Forms} = epp:parse_file(File, []),
    {Module, _} = compile(Forms, [basic_validation]),
    {Module, Forms}.

compile(Forms, Options) ->
    case compile:noenv_forms(Forms, [report_errors, deterministic | Options]) of
        {ok, _, Code} -> {hd(attribute(module, Forms)), Code};
        {ok, _} -> {hd(attribute(module, Forms)), none};
        error -> halt(1)
    end.

attribute(Name, Forms) -> lists:flatten([Value || {attribute, _, Key, Value} <- Forms, Key =:= Name]).

%% Rewrites a syntax tree from its leaves upwards.
rewrite(Change, Tree) when is_tuple(Tree) -> Change(list_to_tuple(rewrite(Change, tuple_to_list(Tree))));
rewrite(Change, Trees) when is_list(Trees) -> [rewrite(Change, Tree) || Tree <- Trees];
rewrite(_, Leaf) -> Leaf.

subtrees(Tree) when is_tuple(Tree) -> [Tree | subtrees(tuple_to_list(Tree))];
subtrees(Trees) when is_list(Trees) -> lists:flatmap(fun subtrees/1, Trees);
subtrees(_) -> [].

%%% Modules

%% A module needs every module that its functions or records name.
reachable([], _, Seen) -> Seen;
reachable([Module | Rest], Modules, Seen) ->
    Forms = map_get(Module, Modules),
    Code = [Form || {function, _, _, _, _} = Form <- Forms] ++ attribute(record, Forms),
    Named = [Name || {atom, _, Name} <- subtrees(Code), is_map_key(Name, Modules)]
            ++ [Name || {Name, _} <- attribute(import, Forms), is_map_key(Name, Modules)],
    reachable(lists:usort(Named ++ Rest) -- [Module | Seen], Modules, [Module | Seen]).

%% The hash covers the sources and their headers, so it does not depend on the OTP that builds.
versioned(Module, Set) ->
    Files = lists:usort([{filename:basename(File), File} || Forms <- Set, {File, _} <- attribute(file, Forms)]),
    <<Hash:32, _/binary>> = erlang:md5([element(2, {ok, _} = file:read_file(File)) || {_, File} <- Files]),
    list_to_atom(lists:flatten(io_lib:format("~s_~8.16.0b", [Module, Hash]))).

rename(Forms, Names) ->
    New = fun(Name) -> maps:get(Name, Names, Name) end,
    rewrite(fun({atom, At, Name}) -> {atom, At, New(Name)};
               ({attribute, At, module, Name}) -> {attribute, At, module, New(Name)};
               ({attribute, At, import, {Name, Functions}}) -> {attribute, At, import, {New(Name), Functions}};
               ({attribute, At, file, {File, Line}}) -> {attribute, At, file, {filename:basename(File), Line}};
               (Tree) -> Tree
            end, Forms).

module(Module, Index, Set, Forms) ->
    {Name, Bytecode} = compile(Forms, []),
    io_lib:format("static const struct node_module *const ~s_set[] = ~s;~n"
                  "const struct node_module ~s = {\"~s\", ~b, ~s_set,~n~s,~n~s,~n~s};~n",
                  [Module, pointers(Set), Module, Name, Index, Module, term(attribute(requires, Forms)),
                   slice(Bytecode), slice(term_to_binary(Forms, [compressed, {minor_version, 2}]))]).

%%% Scripts

%% A script is the body of its function, with the parameters '1', '2' and so on. Before it, each local function that
%% it calls is bound to a variable.
script(Module, {Name, Arity}, Forms) ->
    Functions = maps:from_list([{{F, A}, Clauses} || {function, _, F, A, Clauses} <- Forms]),
    [{clause, _, Parameters, [], Body}] = map_get({Name, Arity}, Functions),
    Numbers = maps:from_list(lists:map(fun({N, {var, _, Var}}) -> {Var, list_to_atom([N])} end,
                                       lists:enumerate($1, Parameters))),
    Main = rewrite(fun({var, At, Var}) -> {var, At, maps:get(Var, Numbers, Var)}; (Tree) -> Tree end, Body),
    Helpers = [{match, 0, variable(F), {named_fun, 0, element(3, variable(F)), map_get(F, Functions)}}
               || F <- lists:uniq(helpers(Body, Functions, []))],
    Expressions = rewrite(fun({call, At, {atom, _, F}, Args}) when is_map_key({F, length(Args)}, Functions) ->
                                  {call, At, variable({F, length(Args)}), Args};
                             ({'fun', _, {function, F, A}}) -> variable({F, A});
                             (Tree) -> Tree
                          end, Helpers ++ Main),
    Short = [erl_parse:map_anno(fun(_) -> erl_anno:new(0) end, Expression) || Expression <- Expressions],
    io_lib:format("const struct node_script ~s_~s = {~b,~n~s};~n", [Module, Name, Arity, term(Short)]).

%% Returns the local functions that the code calls, each after those that it calls itself.
helpers(Code, Functions, Callers) ->
    Trees = subtrees(Code),
    Called = [{F, length(Args)} || {call, _, {atom, _, F}, Args} <- Trees]
             ++ [{F, A} || {'fun', _, {function, F, A}} <- Trees],
    lists:append([case lists:member(F, Callers) of
                      true -> error({functions_of_a_script_call_each_other, Callers});
                      false -> helpers(map_get(F, Functions), Functions, [F | Callers]) ++ [F]
                  end || F <- lists:usort(Called) -- lists:sublist(Callers, 1), is_map_key(F, Functions)]).

variable({Name, Arity}) -> {var, 0, list_to_atom(lists:concat([Name, "/", Arity]))}.

%%% C

pointers(Modules) -> ["{", [["&", atom_to_list(Module), ", "] || Module <- Modules], "NULL}"].

term(Term) ->
    <<131, Encoded/binary>> = term_to_binary(Term, [{minor_version, 2}]),
    slice(Encoded).

slice(Bytes) ->
    Octal = << <<$\\, ($0 + A), ($0 + B), ($0 + C)>> || <<A:2, B:3, C:3>> <= Bytes >>,
    ["{\"", Octal, "\", ", integer_to_list(byte_size(Bytes)), "}"].
