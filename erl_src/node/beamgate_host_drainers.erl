%% Runs the slow drainers of a stopping node ahead of their turn (H-7206).
%%
%% The clients of a separate gateway wait for the application's end, but only briefly. So the pauses of a drainer must
%% come before those clients leave, and not between that and the end.
-module(beamgate_host_drainers).

-export([run_slow/2]).
-export_type([children/0]).

%% As supervisor:which_children/1 gives them.
-type children() :: [{Id :: term(), pid() | restarting | undefined, worker | supervisor, [module()] | dynamic}].

-define(SLOW_MS, 1000). % Shorter pauses fit into the clients' wait. SLOW_DRAINER_US of hosted_drain.c
-define(POOL_MS, 5000).

%% An endpoint that has begun to stop answers nobody, so the caller has to know its children.
-spec run_slow(Endpoint :: pid(), children() | running) -> ok.
run_slow(Endpoint, Children) ->
    lists:foreach(fun(Drainer) -> run(Drainer, Endpoint, Children) end, slow_drainers(Endpoint)).

%% A drainer does its work when it is stopped. One that outlasts its `shutdown` is killed, as by its supervisor.
run(#{id := Id}, Endpoint, running) ->
    try supervisor:terminate_child(Endpoint, Id) catch exit:_ -> ok end;
run(#{id := Id, shutdown := Shutdown}, _, Children) ->
    [try gen_server:stop(Pid, shutdown, Shutdown) catch _:_ -> exit(Pid, kill) end
     || {Child, Pid, _, _} <- Children, Child =:= Id, is_pid(Pid)].

%% Returns them in the order in which Phoenix would stop them. Of several paths of a socket, the last gives the options.
-spec slow_drainers(Endpoint :: pid()) -> [supervisor:child_spec()].
slow_drainers(Pid) ->
    try
        {registered_name, Endpoint} = process_info(Pid, registered_name),
        Sockets = lists:uniq(fun({_, Socket, _}) -> Socket end, Endpoint:'__sockets__'()),
        [Drainer:child_spec(Argument)
         || {_, Socket, Own} <- lists:reverse(Sockets), Options <- [[{endpoint, Endpoint} | Own]],
            is_slow(Endpoint, Socket, Options), {Drainer, Argument} <- [Socket:drainer_spec(Options)]]
    catch Kind:Reason ->
        Text = "beamgate: cannot tell whether a socket's drainer is slow, so its clients may move at rejoin_rate, or "
               "before the application has saved its state. reason=~ts",
        logger:warning(Text, [io_lib:format("~0tP", [{Kind, Reason}, 12])]),
        []
    end.

%% Phoenix's default drainer is never slow: the channels that it would count are the ones to be moved.
is_slow(Endpoint, Socket, Options) ->
    case beamgate_host_endpoint:drainer(Socket, Options) of
        #{batch_size := Size, batch_interval := PauseMs} ->
            count_channels(Endpoint, Socket) div Size * PauseMs >= ?SLOW_MS;
        nil ->
            false
    end.

%% Only Phoenix's pools know the channels of all gateways, and those of the endpoint's own port.
count_channels(Endpoint, Socket) ->
    Pools = gen_server:call('Elixir.Module':concat(Endpoint, Socket), which_children, ?POOL_MS),
    lists:sum([proplists:get_value(active, gen_server:call(Pool, count_children, ?POOL_MS))
               || {_, Pool, _, _} <- Pools]).
