%% This part of beamgate_import.erl finds the code that uses the library's own state. The library keeps running in the
%% old application after a move, and confirms each change, but has no clients (N-3510).

-define(RELAY, 'Elixir.PhoenixGenApi.Relay').
-define(RELAY_SERVER, 'Elixir.PhoenixGenApi.RelayServer').

-type caller() :: {module(), Calls :: [{module(), atom()}]}.

%% Returns the Elixir modules that call the library's state, whether they are loaded or not.
-spec state_callers() -> [caller()].
state_callers() ->
    lists:sort([{list_to_atom(Name), Calls}
                || {"Elixir." ++ Short = Name, File, _} <- code:all_available(),
                   not lists:prefix("PhoenixGenApi.", Short ++ "."), not lists:prefix("Mix.Tasks.", Short),
                   [_ | _] = Calls <- [state_calls(Name, File)]]).

%% Reading the imports makes their atoms, so that is done only for modules that name the library.
-spec state_calls(Name :: string(), File :: string() | atom()) -> [{module(), atom()}].
state_calls(Name, File) ->
    Stateful = ['Elixir.PhoenixGenApi', 'Elixir.PhoenixGenApi.StreamCall', ?DB, ?PULLER, ?RECEIVER, ?LIMITER, ?RELAY,
                ?RELAY_SERVER],
    try
        {ok, Beam} = file:read_file(if File =:= [] -> code:where_is_file(Name ++ ".beam"); true -> File end),
        {ok, {_, [{_, Atoms}]}} = beam_lib:chunks(Beam, ["AtU8"]),
        {_, _} = binary:match(Atoms, <<"Elixir.PhoenixGenApi">>),
        {ok, {_, [{imports, Imports}]}} = beam_lib:chunks(Beam, [imports]),
        lists:usort([{M, F} || {M, F, _} <- Imports, lists:member(M, Stateful)])
    catch error:_ -> []
    end.

-spec state_notes([caller()]) -> [entry()].
state_notes(Callers) ->
    [{note, [quoted(name(Module)), " calls ", lists:join(", ", [function_name(M, F) || {M, F} <- Calls]), ". That "
             "reaches only the old gateway's state. Unless another note covers a call, make it an rpc to beamgate; "
             "see docs/rpc.md."]}
     || {Module, Calls} <- Callers]
    ++ [{note, Text} || {_, Calls} <- Callers, {_, Function} <- Calls, Text <- rpc_advice(Function)].

%% Returns what else one must know to turn a call of that function into an rpc.
-spec rpc_advice(atom()) -> [iodata()].
rpc_advice(F) when F =:= add_global_limit; F =:= remove_global_limit; F =:= set_global_limits; F =:= update_config;
                   F =:= update_rate_limit_config; F =:= rl_global; F =:= reset_rate_limit ->
    ["An rpc that changes or resets rate limits needs update_rate_limit_config in security.admin_actions."];
rpc_advice(F) when F =:= add; F =:= batch_add ->
    ["Keep a ConfigDb.add at the application's start as it is, if the file pulls that service from the old gateway."];
rpc_advice(create_group) ->
    ["Relay groups are not copied, and beamgate forgets them when it stops. Create them by rpc after each of its "
     "starts, with nil for the pid, or give the channel's `relay` a `create`; see docs/messages.md."];
rpc_advice(handle_relay) ->
    ["Clients can send relay messages without handle_relay: add relay_msg to relay_groups.client_functions, and put "
     "the service that they name into relay_groups.service. Your channel's own checks of a message then do not run."];
rpc_advice(_) ->
    [].

%% A join function runs in a process of its own, whose membership would end at once. Neither the group's name nor its
%% type can be read from the code, and a wrong guess would let strangers in, so the line is only proposed.
-spec relay_proposal(Channel :: module(), [caller()]) -> [entry()].
relay_proposal(Channel, Callers) ->
    Line = "relay: {group: \"{topic_rest}\"}",
    Joiners = [Module || {Module, Calls} <- Callers, lists:keymember(join_group, 2, Calls)],
    Called = [M || Joiners =/= [], Code <- maps:values(bytecode(Channel)), I <- Code, tuple_size(I) >= 3,
                   {extfunc, M, _, _} <- [element(3, I)]],
    [E || Joiners -- [Channel | Called] =/= Joiners,
          E <- [{comment, Line},
                {note, [quoted(name(Channel)), " may put its clients into a relay group, which a join function cannot "
                        "do, not even by rpc. If the topic's `*` is the group's id, uncomment this line of the "
                        "channel: ", Line]}]].

%% The built-in relay functions would pass by the application's own, and show members to each other.
-spec relay_functions([caller()], Configs :: [map()]) -> [entry()].
relay_functions(Callers, Configs) ->
    Own = [E || [M || {_, Calls} <- Callers, {M, _} <- Calls, M =:= ?RELAY orelse M =:= ?RELAY_SERVER] =/= [],
                E <- [{comment, "Your code calls Relay itself, and its checks do not run here, so clients may only "
                                "leave."},
                      {comment, "To let them send, add relay_msg, and set `service` to the service that they name."}]],
    Offered = [{comment, "Clients send by your FunConfig for handle_relay, whose checks relay_msg would go round."}
               || [Config || #{mfa := {?RELAY, handle_relay, _}} = Config <- Configs] =/= []],
    case {Offered, Own} of
        {[], []} -> [];
        {[], _} -> Own ++ [{client_functions, [<<"leave_group">>]}];
        _ -> Offered ++ [{client_functions, [<<"leave_group">>]}]
    end.
