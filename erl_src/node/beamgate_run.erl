%% What `beamgate run` has each VM of its command evaluate at boot. c_src/ops/run/run_child.c is the other side.
%%
%% The agent reports the node once an endpoint serves, and holds SIGTERM back until the gateway has drained. The end of
%% its input stops the VM, so the VM also stops when the supervisor is killed.
-module(beamgate_run).

-export([boot/0]).
-scripts([boot/0]).
-export_type([to_supervisor/0]).

%% The variables of `serves` become the gateway's environment.
-type to_supervisor() :: {started, OsPid :: integer()} | {serves, [{binary(), binary()}]} | {warning | error, binary()}
                         | sigterm.

-define(LOOK_MS, 25).

%% A VM that the application starts inherits the variables, but not the descriptor. A release's other commands, such
%% as a migration before the server, are left alone.
-spec boot() -> term().
boot() ->
    [Fd, Socket, Port, Links] = string:lexemes(os:getenv("BEAMGATE_RUN"), " "),
    {ok, Socket} = file:read_link("/proc/self/fd/" ++ Fd),
    Command = os:getenv("RELEASE_COMMAND"),
    false = lists:member(Command, ["eval", "rpc", "remote", "restart", "stop", "pid"]),
    undefined = whereis(beamgate_run),
    register(beamgate_run, spawn(fun() -> agent(list_to_integer(Fd), Port, Links) end)),
    is_alive() orelse Command =/= false orelse name_node().

%% Gives `mix phx.server` a name on loopback. The boot waits for it, because applications keep the name that they see.
name_node() ->
    _ = os:cmd("\"$BINDIR/epmd\" -daemon"),
    await_epmd(200),
    ok = application:set_env(kernel, inet_dist_use_interface, {127, 0, 0, 1}),
    net_kernel:start([list_to_atom("app" ++ os:getpid() ++ "@127.0.0.1"), longnames]).

await_epmd(Tries) ->
    Tries =:= 0 orelse element(1, erl_epmd:names({127, 0, 0, 1})) =:= ok
        orelse receive after ?LOOK_MS -> await_epmd(Tries - 1) end.

%%% Stopping

agent(Fd, Port, Links) ->
    Channel = open_port({fd, Fd, Fd}, [binary, eof]),
    Agent = self(),
    ok = sys:install(erl_signal_server, {fun(_, Event, _) -> hold_sigterm(Event, Agent) end, none}),
    tell(Channel, {started, list_to_integer(os:getpid())}),
    spawn(fun() -> watch(Channel, Port, Links, false) end),
    receive
        sigterm ->
            tell(Channel, sigterm),
            receive {Channel, eof} -> ok end;
        {Channel, eof} ->
            gen_event:notify(erl_signal_server, sigterm)
    end.

%% A debug function runs before the handlers, whichever the application has installed.
hold_sigterm({in, {notify, sigterm}}, Agent) ->
    Monitor = monitor(process, Agent),
    Agent ! sigterm,
    receive {'DOWN', Monitor, _, _, _} -> done end;
hold_sigterm(_, _) ->
    none.

-spec tell(port(), to_supervisor()) -> term().
tell(Channel, Message) -> catch port_command(Channel, term_to_binary(Message)).

%%% The report

watch(Channel, Port, Links, Warned) ->
    Endpoints = [Name || Name <- registered(), erlang:function_exported(Name, '__sockets__', 0), has_started(Name)],
    case [Endpoint || Endpoint <- Endpoints, serves(Endpoint:config(server))] of
        [] ->
            Warned orelse Endpoints =:= []
                orelse tell(Channel, {warning, <<"its endpoint has no server: run bin/server, or set PHX_SERVER=true">>}),
            receive after ?LOOK_MS -> watch(Channel, Port, Links, Warned orelse Endpoints =/= []) end;
        Serving ->
            tell(Channel, report(Serving, Port, Links))
    end.

%% A supervisor answers when all its children have started.
has_started(Endpoint) -> is_list(catch supervisor:which_children(Endpoint)).

serves(nil) -> application:get_env(phoenix, serve_endpoints, false) =:= true;
serves(Server) -> Server =:= true.

report(Serving, Port, Links) ->
    Protocols = lists:append(case init:get_argument(proto_dist) of {ok, Lists} -> Lists; error -> [] end),
    NeedsTls = Links =:= "plain" andalso lists:any(fun(Name) -> lists:suffix("_tls", Name) end, Protocols),
    TakesPort = lists:any(fun(Endpoint) -> port_of(Endpoint) =:= Port end, Serving),
    case {listeners(), [Endpoint || Endpoint <- Serving, port_of(Endpoint) =:= os:getenv("PORT")] ++ Serving} of
        _ when TakesPort ->
            {error, text(["its endpoint takes port ", Port, " whatever PORT says: in its http options, write port: "
                          "String.to_integer(System.get_env(\"PORT\", \"4000\")), or give the gateway another --port"])};
        {[], _} ->
            {error, <<"its node accepts no connections: set RELEASE_DISTRIBUTION to sname or name, not to none">>};
        _ when NeedsTls ->
            {error, <<"its node uses TLS for distribution: give --config a file with node.tls_certificate">>};
        {[Listener | _], [Endpoint | _]} ->
            {serves, [{text(["BEAMGATE_", Name]), text(Value)} || {Name, Value} <- variables(Listener, Endpoint)]}
    end.

%% The gateway's name is as unique as the node's, and fits no pattern of the application's nodes.
variables({Ip, Port}, Endpoint) ->
    [_, Host] = string:split(atom_to_list(node()), "@"),
    Loopback = maps:get(Ip, #{{0, 0, 0, 0} => {127, 0, 0, 1}, {0, 0, 0, 0, 0, 0, 0, 0} => {0, 0, 0, 0, 0, 0, 0, 1}}, Ip),
    IsPrivate = Endpoint:config(code_reloader) =:= true andalso http_option(ip, Endpoint) =:= {127, 0, 0, 1},
    [{"NODE", atom_to_list(node())}, {"COOKIE", atom_to_list(erlang:get_cookie())},
     {"RUN_NAME", io_lib:format("beamgate-~8.16.0b@~s", [erlang:phash2(node(), 1 bsl 32), Host])},
     {"RUN_NODE_IP", inet:ntoa(Loopback)}, {"RUN_NODE_PORT", integer_to_list(Port)},
     {"RUN_ENDPOINT", 'Elixir.Kernel':inspect(Endpoint)}]
    ++ [{"RUN_NODE_ADDRESS", inet:ntoa(Ip)} || Ip =:= Loopback] ++ [{"RUN_ADDRESS", "127.0.0.1"} || IsPrivate].

%% net_kernel owns the sockets on which the node accepts others.
listeners() ->
    [Address || Kernel <- [whereis(net_kernel)], is_pid(Kernel), {links, Links} <- [process_info(Kernel, links)],
                Socket <- Links, is_port(Socket), {ok, Address} <- [catch inet:sockname(Socket)]].

port_of(Endpoint) ->
    case http_option(port, Endpoint) of
        Port when is_integer(Port) -> integer_to_list(Port);
        Text when is_binary(Text) -> binary_to_list(Text);
        _ -> none
    end.

http_option(Key, Endpoint) ->
    Options = Endpoint:config(http),
    is_list(Options) andalso proplists:get_value(Key, Options).

text(Characters) -> unicode:characters_to_binary(Characters).
