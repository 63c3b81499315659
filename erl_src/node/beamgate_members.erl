%% Tells member_watch.c at once when another node joins a group of a pg scope (B-110).
-module(beamgate_members).

-export([watch/2]).
-scripts([watch/2]).

-include("beamgate_sys.hrl").

%% Reports the members that there are, and then each one that joins, until the gateway's process ends.
-spec watch(pid(), Scope :: atom()) -> no_return().
watch(Gateway, Scope) ->
    put('$process_label', {beamgate, pubsub_watcher, node(Gateway)}),
    monitor(process, Gateway),
    look(Gateway, Scope, []).

%% While it cannot subscribe, because the scope is not running or OTP 25.0 lacks the function, it looks every 100 ms.
look(Gateway, Scope, Known) ->
    Monitor = monitor(process, Scope),
    Subscribed = try pg:monitor_scope(Scope) of _ -> true catch _:_ -> false end,
    Now = try [{G, Pid} || G <- pg:which_groups(Scope), Pid <- pg:get_members(Scope, G)] catch error:_ -> [] end,
    tell(Gateway, Now -- Known),
    _ = Subscribed andalso listen(Gateway),
    demonitor(Monitor, [flush]),
    receive
        {'DOWN', _, _, Gateway, _} -> exit(normal);
        {system, {_, _}, _} = Message -> answer_sys(Message, #{gateway => node(Gateway)})
    after 100 -> ok
    end,
    look(Gateway, Scope, Now).

listen(Gateway) ->
    receive
        {'DOWN', _, _, Gateway, _} -> exit(normal);
        {'DOWN', _, _, _, _} -> ok;
        {_, join, Group, Pids} -> tell(Gateway, [{Group, Pid} || Pid <- Pids]), listen(Gateway);
        {system, {_, _}, _} = Message -> answer_sys(Message, #{gateway => node(Gateway)}), listen(Gateway);
        _ -> listen(Gateway)
    end.

%% Hidden members are gateways.
tell(Gateway, Members) ->
    Skipped = [node() | nodes(hidden)],
    _ = [erlang:send(Gateway, {member, Group, node(Pid)}, [noconnect])
         || {Group, Pid} <- Members, not lists:member(node(Pid), Skipped)],
    ok.
