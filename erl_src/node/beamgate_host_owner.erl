%% Ties the clients' processes to the endpoint's supervision tree.
%%
%% The owner is a temporary child beside the web server's connections, so the endpoint outlives its sockets (A-075).
%% The sentinel is an owner without clients. As the endpoint's youngest child, it is the first to be stopped (A-086).
%% When the node stops, it holds up the endpoint until the gateways have drained their clients' channels (H-7200).
-module(beamgate_host_owner).

-export([first_probe/2, server/3, start_owner/2, dismiss/2, conceal/0]).
%% proc_lib and sys call these.
-export([own/3, system_continue/3, system_terminate/4, system_code_change/4]).
-include("beamgate_host.hrl").

-define(SHUTDOWN_MS, 15000).

%% A supervisor answers neither while it starts its children nor while it stops them.
-spec first_probe(module(), pid()) -> ready | not_ready.
first_probe(Endpoint, Collector) ->
    try
        false = beamgate_host_endpoint:stopping(),
        _ = gen_server:call(Endpoint, count_children, 2000),
        server(Endpoint, none, Collector)
    of _ -> ready
    catch _:_ -> not_ready
    end.

%% Returns the endpoint's two children and the adapter for its requests, which the collector remembers.
-spec server(module(), #server{} | none, pid()) -> #server{}.
server(Endpoint, #server{owner = Owner, sentinel = Sentinel} = Known, Collector) ->
    case {is_process_alive(Owner), is_process_alive(Sentinel)} of
        {true, true} -> Known;
        {true, false} -> error(stopping);
        {false, _} -> server(Endpoint, none, Collector)
    end;
server(Endpoint, none, Collector) ->
    Servers = [Pid || {{Tag, _}, Pid, supervisor, _} <- supervisor:which_children(Endpoint), is_pid(Pid),
                      lists:member(Tag, [Endpoint, ranch_listener_sup, ranch_embedded_sup])],
    Owner = add_owner(hd(Servers ++ [Endpoint]), owner, Collector),
    Sentinel = add_owner(Endpoint, sentinel, Collector),
    Adapter = beamgate_host_conn:adapter(),
    _ = Adapter =:= test andalso application:set_env(plug, validate_header_keys_during_test, false),
    Server = #server{owner = Owner, sentinel = Sentinel, adapter = Adapter},
    Collector ! {server, Endpoint, Server},
    Server.

add_owner(Supervisor, Role, Collector) ->
    Child = #{id => {?MODULE, {Role, Collector}}, start => {?MODULE, start_owner, [Role, Collector]},
              restart => temporary, shutdown => ?SHUTDOWN_MS + 1000},
    case supervisor:start_child(Supervisor, Child) of
        {ok, Pid} -> Pid;
        {error, {already_started, Pid}} -> Pid
    end.

%% Returns once the owner traps exits. Before that, the crash of one client would end the owner and all other clients.
-spec start_owner(owner | sentinel, pid()) -> {ok, pid()} | {error, term()}.
start_owner(Role, Collector) -> proc_lib:start_link(?MODULE, own, [self(), Role, Collector]).

-spec own(pid(), owner | sentinel, pid()) -> ok.
own(Parent, Role, Collector) ->
    process_flag(trap_exit, true),
    put('$process_label', {beamgate, case Role of owner -> socket_owner; sentinel -> sentinel end, Collector}),
    put(beamgate_role, Role),
    Monitor = monitor(process, Collector),
    proc_lib:init_ack({ok, self()}),
    watch(Parent, Monitor).

watch(Parent, Monitor) ->
    receive
        {'EXIT', Parent, _} -> await_clients(Parent), dismiss(shutdown, [Parent]);
        {'DOWN', Monitor, _, _, _} -> ok;
        {system, From, Request} -> sys:handle_system_msg(Request, From, Parent, ?MODULE, [], Monitor);
        _ -> watch(Parent, Monitor)
    end.

%% The environment names beamgate_drain, if a gateway has asked the node to wait. It has this name in every release.
-spec await_clients(Supervisor :: pid()) -> ok.
await_clients(Supervisor) ->
    Waits = get(beamgate_role) =:= sentinel andalso beamgate_host_endpoint:stopping()
        andalso not can_wait_later(Supervisor),
    case Waits andalso application:get_env(beamgate_drain_14329b06, at_endpoint) of
        {ok, Drain} ->
            IsLast = is_last_endpoint(Supervisor),
            try Drain:await_clients(IsLast) catch error:undef -> ok end; % Somebody may have removed the module.
        _ ->
            ok
    end.

%% Each gateway has a sentinel, and the oldest waits for all of them: by then, all gateways' pages have ended. But in an
%% endpoint without a web server, the owners stand between the sentinels, and would end their sockets first.
-spec can_wait_later(Endpoint :: pid()) -> boolean().
can_wait_later(Endpoint) -> lists:usort(other_roles(Endpoint)) =:= [sentinel].

%% The first endpoint moves the clients of all others too, which Phoenix would have served until their own stop.
-spec is_last_endpoint(Endpoint :: pid()) -> boolean().
is_last_endpoint(Endpoint) ->
    Others = [Pid || Name <- registered(), erlang:function_exported(Name, '__sockets__', 0),
                     Pid <- [whereis(Name)], is_pid(Pid), Pid =/= Endpoint],
    not lists:member(sentinel, lists:flatmap(fun other_roles/1, Others)).

%% Returns the roles of the endpoint's children, without that of this process.
-spec other_roles(Endpoint :: pid()) -> [owner | sentinel].
other_roles(Endpoint) ->
    [Role || {links, Children} <- [process_info(Endpoint, links)],
             Child <- Children, is_pid(Child), node(Child) =:= node(), Child =/= self(),
             {dictionary, Entries} <- [process_info(Child, dictionary)], {beamgate_role, Role} <- Entries].

-spec system_continue(pid(), term(), reference()) -> ok.
system_continue(Parent, _, Monitor) -> watch(Parent, Monitor).

-spec system_terminate(term(), pid(), term(), reference()) -> no_return().
system_terminate(_, Parent, _, _) -> dismiss(shutdown, [Parent]).

-spec system_code_change(reference(), module(), term(), term()) -> {ok, reference()}.
system_code_change(Monitor, _, _, _) -> {ok, Monitor}.

%% Keeps clients' messages out of the report of a process that is about to crash (A-2500). proc_lib reads the mailbox by
%% process_info/2, which the flag blinds, or with a limit on depth by receiving.
-spec conceal() -> ok.
conceal() ->
    process_flag(sensitive, true),
    drop_messages().

drop_messages() ->
    receive
        {beamgate, _, _} -> drop_messages();
        {request, _, _, #{req_headers := _}} -> drop_messages()
    after 0 -> ok
    end.

%% Ends the linked clients and then this process. Like a web server, it kills those that take too long.
-spec dismiss(term(), [pid()]) -> no_return().
dismiss(Reason, Except) ->
    process_flag(priority, normal),
    {links, Links} = process_info(self(), links),
    Clients = maps:from_keys(Links -- Except, []),
    [exit(Pid, Reason) || Pid <- maps:keys(Clients)],
    [exit(Pid, kill) || Pid <- await(Clients, erlang:start_timer(?SHUTDOWN_MS, self(), []))],
    exit(Reason).

await(Clients, _) when map_size(Clients) =:= 0 -> [];
await(Clients, Timer) ->
    receive
        {'EXIT', Pid, _} -> await(maps:remove(Pid, Clients), Timer);
        {timeout, Timer, _} -> maps:keys(Clients);
        _ -> await(Clients, Timer)
    end.
