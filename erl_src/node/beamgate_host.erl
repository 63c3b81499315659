%% The part of beamgate that runs on an application's node: a web server whose connections are held elsewhere.
%%
%% Each gateway has one collector here, and each request has one process. That process calls the endpoint's call/2 as
%% any web server does. After an upgrade it stays, and drives the socket by the callbacks of WebSock. Only the collector
%% sends to the gateway, so a slow link suspends no process of the application. All processes end with the gateway.
%%
%% The gateway appends a hash of this text to the module's name, so that versions live side by side (A-003). Its loader
%% knows only macros without arguments. The types below are the whole protocol; docs/internals/spec/hosted-node.md has
%% the reasons.
-module(beamgate_host).
-requires('Elixir.Phoenix.Endpoint').

%% The gateway calls these.
-export([start/2, describe/1]).
%% OTP calls these.
-export([collect/2, serve/3, start_warden/1, handle_info/2, terminate/2]).
%% Plug calls these: they are a Plug.Conn.Adapter.
-export([send_resp/4, send_file/6, send_chunked/3, chunk/2, read_req_body/2, inform/3, push/3, upgrade/3,
         get_peer_data/1, get_sock_data/1, get_ssl_data/1, get_http_protocol/1]).
-export_type([to_collector/0, to_client/0, to_gateway/0]).

%% The gateway chooses a new Id for each request. Header names are in lower case (A-072).
-type to_collector() :: {request, id(), Endpoint :: module(), request()}
                      | {probe, Endpoint :: module()}.          % One `ready` or `not_ready` follows (H-014).
-type request() :: #{method := binary(), scheme := http | https, host := binary(), port := inet:port_number(),
                     request_path := binary(), query_string := binary(), req_headers := headers(), body => binary(),
                     peer := #{address := inet:ip_address(), port := inet:port_number(), ssl_cert := binary() | nil},
                     sock => #{address := inet:ip_address(), port := inet:port_number()}, ssl => list() | nil}.

%% These go to the pid of `upgraded`.
-type to_client() :: {beamgate, opcode(), binary()}             % A frame from the client.
                   | {beamgate, written, pos_integer()}         % Credit for frames to the client (A-083).
                   | {beamgate, idle, Ms :: pos_integer()}      % The client has sent nothing for so long (A-088).
                   | {beamgate, gone, remote | timeout | {error, term()}}. % The connection has ended.

-type to_gateway() :: {beamgate, Collector :: pid(), [item()]}. % Each client's items are in order.
-type item() :: {id(), {upgraded, pid(), headers(), options()}}
              | {id(), {session, pid(), binary() | nil}}        % The response opens long polling for this socket id.
              | {id(), opcode(), binary()}                      % A frame. All frames are numbered, from 0.
              | {id(), non_neg_integer()}                       % The frame with this number, once more.
              | forget                                          % The numbers begin at 0 again.
              | ready | not_ready                               % The answer to a probe.
              | {id(), {credit, pos_integer()}}                 % Credit for frames from the client (A-081).
              | {id(), idle}                                    % The process has handled no frame for that time either.
              | {id(), last()}.                                 % Nothing follows for this Id.
-type last() :: {response, 100..999, headers(), binary()}
              | unavailable                                     % Nothing has run, so another node may be asked.
              | {close, 1000..4999, binary()}                   % 1006: no close frame, or status 500 before `upgraded`.
              | leaving.                                        % The endpoint stops.
-type options() :: #{handler := module(), timeout => timeout(), timeout_code := 1000 | 1002, compress := boolean(),
                     validate_text := boolean(), max_frame_size => limit(), max_fragmented_message_size => limit(),
                     max_inflate_ratio => pos_integer(), id => binary(), serializer => module()}.
-type limit() :: pos_integer() | infinity.
-type id() :: term().
-type opcode() :: text | binary | ping | pong.
-type headers() :: [{binary(), binary()}].

-define(NEWEST_TESTED, [{phoenix, [1, 8]}, {plug, [1, 19]}]).
-define(BATCH_ITEMS, 1024).
-define(BATCH_BYTES, 4194304).
-define(KNOWN_FRAMES, 256).
-define(KNOWN_BYTES, 4194304).
-define(IN_WINDOW, 65536).
-define(IN_FRAME_COST, 2048).
-define(OUT_WINDOW, 1048576).
-define(OUT_FRAME_COST, 64).
-define(STALL_MS, 5000).
-define(IDLE_MS, 5000).
-define(SHUTDOWN_MS, 15000).
-define(CLOSE_REASON_BYTES, 123).
-define(EMPTY_PING, <<"beamgate:empty">>).
-define(TEST, 'Elixir.Plug.Test').

-record(link, {gateway, max_bytes, clients = #{}, servers = #{}, items = [], count = 0, bytes = 0,
               known = #{}, known_bytes = 0, newest}).
-record(server, {warden, sentinel, adapter}).
-record(client, {collector, id, pid, max_bytes, server, warden, sentinel, handler, state, handled_at, taken = 0,
                 unwritten = 0}).

%%% What the gateway asks

%% Starts the collector. No frame or response above max_frame_bytes is sent, and a batch has at most 4 MB more.
-spec start(pid(), #{max_frame_bytes := pos_integer()}) -> pid().
start(Gateway, #{max_frame_bytes := MaxBytes}) ->
    proc_lib:spawn_opt(?MODULE, collect, [Gateway, MaxBytes], [{message_queue_data, off_heap}]).

stopping() -> element(1, init:get_status()) =:= stopping.

%% Describes this endpoint, or the only one that runs. An endpoint is registered under the name of its module.
-spec describe(module() | undefined) -> {ok, map()} | {error | several, binary()}.
describe(undefined) ->
    case [Name || Name <- registered(), erlang:function_exported(Name, '__sockets__', 0)] of
        [] -> {error, <<"no endpoint runs there">>};
        [Endpoint] -> describe(Endpoint);
        Several -> {several, words([inspect(Name) || Name <- lists:sort(Several)])}
    end;
describe(Endpoint) ->
    try is_pid(whereis(Endpoint)) andalso not stopping() andalso description(Endpoint) of
        false -> {error, <<"its endpoint does not run">>};
        Description -> {ok, Description}
    catch Kind:Reason -> {error, text("its endpoint cannot be described: ~0tP", [{Kind, Reason}, 12])}
    end.

description(Endpoint) ->
    Listeners = listeners(Endpoint),
    Enabled = [option([websocket_options, enabled], Listener, true) || Listener <- Listeners],
    #{endpoint => Endpoint, phoenix => version(phoenix), plug => version(plug),
      server => serves(Endpoint:config(server)),
      flame => os:getenv("FLAME_PARENT") =/= false,
      websockets => Enabled =:= [] orelse lists:member(true, Enabled),
      client_cert => lists:any(fun demands_certificate/1, Listeners),
      pubsub => Endpoint:config(pubsub_server), host => Endpoint:host(),
      warnings => lists:flatmap(fun version_warning/1, ?NEWEST_TESTED) ++ adapter_warning(adapter()),
      sockets => [socket(Socket, Endpoint) || Socket <- lists:reverse(Endpoint:'__sockets__'())]}.

%% Phoenix.Endpoint.server?/2 does not see the options that the endpoint gets from its supervisor.
serves(nil) -> is_on(application:get_env(phoenix, serve_endpoints, false));
serves(Server) -> is_on(Server).

socket({Path, Module, Options}, Endpoint) ->
    Transports = [{Name, Config} || {Name, Default} <- [{websocket, true}, {longpoll, false}],
                                    Config <- [option([Name], Options, Default)], Config =/= false, Config =/= nil],
    First = hd([Config || {_, Config} <- Transports] ++ [[]]),
    Routes = [segments(<<Path/binary, "/", (option([path], Config, atom_to_binary(Name)))/binary>>)
              || {Name, Config} <- Transports],
    Keys = [case Key of {Name, _} -> Name; Name -> Name end || Key <- option([connect_info], First, [])],
    #{path => Path, module => Module, routes => [iolist_to_binary([$/ | lists:join($/, Route)]) || Route <- Routes],
      timeout => option([timeout], First, 60000), max_frame_size => option([max_frame_size], First, infinity),
      origins => origins(option([check_origin], First, Endpoint:config(check_origin)), Endpoint),
      connect_info => words([atom_to_binary(Key) || Key <- Keys])}.

origins(false, _) -> <<"any">>;
origins(true, Endpoint) -> Endpoint:host();
origins(conn, _) -> <<"that of the request">>;
origins({Module, Function, _}, _) -> text("~ts.~ts", [inspect(Module), Function]);
origins(Origins, _) when is_list(Origins) -> words(Origins);
origins(Other, _) -> inspect(Other).

listeners(Endpoint) -> [Options || Scheme <- [http, https], Options <- [Endpoint:config(Scheme)], is_list(Options)].

%% Bandit and Cowboy keep the options of TLS at different depths.
demands_certificate({fail_if_no_peer_cert, Value}) -> Value =:= true;
demands_certificate({_, Options}) -> demands_certificate(Options);
demands_certificate(Options) when is_map(Options) -> demands_certificate(maps:to_list(Options));
demands_certificate(Options) -> is_list(Options) andalso lists:any(fun demands_certificate/1, Options).

version(Application) ->
    case application:get_key(Application, vsn) of
        {ok, Version} -> list_to_binary(Version);
        undefined -> <<>>
    end.

version_warning({Application, [Major, Minor] = Tested}) ->
    [text("~s ~s is newer than ~b.~b, the newest that beamgate was tested with",
          [Application, version(Application), Major, Minor]) || minor_version(Application) > Tested].

minor_version(Application) ->
    Parts = binary:split(version(Application), <<".">>, [global, trim_all]),
    [element(1, string:to_integer(Part)) || Part <- lists:sublist(Parts, 2)].

adapter_warning(test) ->
    [<<"Plug's test adapter serves its requests, so validate_header_keys_during_test of :plug is set to false">>];
adapter_warning(none) -> [<<"its WebSockAdapter refuses every upgrade: run mix deps.update websock_adapter">>];
adapter_warning(_) -> [].

%%% The collector

-spec collect(pid(), pos_integer()) -> no_return().
collect(Gateway, MaxBytes) ->
    process_flag(trap_exit, true),
    group_leader(hd([Pid || Pid <- [whereis(user), whereis(init)], is_pid(Pid)]), self()),
    monitor(process, Gateway),
    loop(#link{gateway = Gateway, max_bytes = MaxBytes}).

%% The collector waits at normal priority and works at high priority, or it would starve on a busy node (A-084).
loop(#link{count = 0, known = Known} = L) ->
    process_flag(priority, normal),
    receive Message ->
        _ = is_probe(Message) orelse erlang:yield(), % Those who are about to send get into this batch.
        process_flag(priority, high),
        loop(take(Message, L))
    after case map_size(Known) of 0 -> infinity; _ -> ?IDLE_MS end ->
        Next = forget(L),
        garbage_collect(),
        loop(Next)
    end;
loop(#link{count = Count, bytes = Bytes} = L) when Count >= ?BATCH_ITEMS; Bytes >= ?BATCH_BYTES ->
    loop(flush(L));
loop(L) ->
    receive Message -> loop(take(Message, L))
    after 0 -> loop(flush(L))
    end.

is_probe({probe, _}) -> true;
is_probe(_) -> false.

%% A broadcast crosses the link once, and is then named by its number (A-031).
take({frame, Id, Frame}, #link{newest = Frame, known = Known} = L) -> % Comparing is cheaper than hashing.
    add({Id, map_size(Known) - 1}, 0, L);
take({frame, Id, {Opcode, Data} = Frame}, #link{known = Known, known_bytes = Bytes} = L) ->
    case Known of
        #{Frame := Number} ->
            add({Id, Number}, 0, L);
        _ when map_size(Known) >= ?KNOWN_FRAMES; Bytes >= ?KNOWN_BYTES ->
            take({frame, Id, Frame}, forget(L));
        _ ->
            Flat = iolist_to_binary(Data),
            Next = L#link{newest = Frame, known = Known#{Frame => map_size(Known)}},
            add({Id, Opcode, Flat}, byte_size(Flat), Next#link{known_bytes = Bytes + byte_size(Flat)})
    end;
take({request, Id, Endpoint, Request}, #link{clients = Clients, servers = Servers} = L) ->
    Client = #client{collector = self(), id = Id, max_bytes = L#link.max_bytes},
    Pid = proc_lib:spawn_link(?MODULE, serve, [Client, {Endpoint, maps:get(Endpoint, Servers, none)}, Request]),
    L#link{clients = Clients#{Pid => Id}};
take({probe, Endpoint}, #link{servers = Servers} = L) -> % The collector waits for no other process (A-086).
    case Servers of
        #{Endpoint := #server{sentinel = Sentinel}} ->
            case is_process_alive(Sentinel) of
                true -> add(ready, 0, L);
                false -> add(not_ready, 0, L#link{servers = Servers#{Endpoint := none}})
            end;
        _ ->
            Collector = self(),
            spawn_link(fun() -> Collector ! {probed, first_probe(Endpoint, Collector)} end),
            L
    end;
take({probed, Answer}, L) ->
    add(Answer, 0, L);
take({server, Endpoint, Server}, #link{servers = Servers} = L) ->
    L#link{servers = Servers#{Endpoint => Server}};
take({tell, Id, What}, L) ->
    add({Id, What}, erlang:external_size(What), L);
take({last, Pid, What}, #link{clients = Clients} = L) ->
    case maps:take(Pid, Clients) of
        {_, Rest} when What =:= nothing -> L#link{clients = Rest};
        {Id, Rest} -> take({tell, Id, What}, L#link{clients = Rest});
        error -> L
    end;
take({'EXIT', Pid, _}, L) ->
    take({last, Pid, {close, 1006, <<>>}}, L);
take({'DOWN', _, process, _, _}, _) ->
    dismiss({shutdown, peer_closed}, []);
take(_, L) ->
    L.

forget(L) -> add(forget, 0, L#link{known = #{}, known_bytes = 0, newest = undefined}).

add(Item, Size, #link{items = Items, count = Count, bytes = Bytes} = L) ->
    L#link{items = [Item | Items], count = Count + 1, bytes = Bytes + Size + 64}.

flush(#link{gateway = Gateway, items = Items} = L) ->
    send(Gateway, {beamgate, self(), lists:reverse(Items)}, 0),
    L#link{items = [], count = 0, bytes = 0}.

%% While the link is busy, the clients' credit bounds the mailbox. Cutting the link frees all who wait for it (A-033).
send(Gateway, Batch, Waited) ->
    case erlang:send(Gateway, Batch, [nosuspend, noconnect]) of
        ok ->
            ok;
        nosuspend when Waited < ?STALL_MS ->
            timer:sleep(1 + Waited div 8),
            send(Gateway, Batch, Waited + 1 + Waited div 8);
        nosuspend ->
            logger:warning("beamgate ~s does not read, so its link is cut", [node(Gateway)]),
            spawn(erlang, disconnect_node, [node(Gateway)]),
            dismiss({shutdown, peer_closed}, []);
        noconnect ->
            dismiss({shutdown, peer_closed}, [])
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

%%% The warden is a temporary child beside the web server's connections, so the endpoint outlives its sockets (A-075).
%%% The sentinel is a warden without clients. As the endpoint's youngest child, it is the first to be stopped (A-086).

%% A supervisor answers neither while it starts its children nor while it stops them.
first_probe(Endpoint, Collector) ->
    try
        false = stopping(),
        _ = gen_server:call(Endpoint, count_children, 2000),
        server(Endpoint, none, Collector)
    of _ -> ready
    catch _:_ -> not_ready
    end.

%% Returns the endpoint's two children and the adapter for its requests, which the collector remembers.
server(Endpoint, #server{warden = Warden, sentinel = Sentinel} = Known, Collector) ->
    case {is_process_alive(Warden), is_process_alive(Sentinel)} of
        {true, true} -> Known;
        {true, false} -> error(stopping);
        {false, _} -> server(Endpoint, none, Collector)
    end;
server(Endpoint, none, Collector) ->
    Servers = [Pid || {{Tag, _}, Pid, supervisor, _} <- supervisor:which_children(Endpoint), is_pid(Pid),
                      lists:member(Tag, [Endpoint, ranch_listener_sup, ranch_embedded_sup])],
    Warden = add_warden(hd(Servers ++ [Endpoint]), warden, Collector),
    Sentinel = add_warden(Endpoint, sentinel, Collector),
    Adapter = adapter(),
    _ = Adapter =:= test andalso application:set_env(plug, validate_header_keys_during_test, false),
    Server = #server{warden = Warden, sentinel = Sentinel, adapter = Adapter},
    Collector ! {server, Endpoint, Server},
    Server.

add_warden(Supervisor, Role, Collector) ->
    Child = #{id => {?MODULE, {Role, Collector}}, start => {?MODULE, start_warden, [Collector]}, restart => temporary,
              shutdown => ?SHUTDOWN_MS + 1000},
    case supervisor:start_child(Supervisor, Child) of
        {ok, Pid} -> Pid;
        {error, {already_started, Pid}} -> Pid
    end.

-spec start_warden(pid()) -> {ok, pid()}.
start_warden(Collector) ->
    Parent = self(),
    {ok, proc_lib:spawn_link(fun() -> process_flag(trap_exit, true), watch(Parent, monitor(process, Collector)) end)}.

watch(Parent, Monitor) ->
    receive
        {'EXIT', Parent, _} -> dismiss(shutdown, [Parent]);
        {'DOWN', Monitor, _, _, _} -> ok;
        _ -> watch(Parent, Monitor)
    end.

%%% A request

-spec serve(#client{}, {module(), #server{} | none}, request()) -> term().
serve(Client, {Endpoint, Known}, Request) ->
    process_flag(trap_exit, true),
    C = Client#client{pid = self()},
    try
        false = stopping(),
        Server = server(Endpoint, Known, C#client.collector),
        {group_leader, Leader} = process_info(Server#server.warden, group_leader),
        group_leader(Leader, self()), % What the request spawns belongs to the endpoint's application.
        Server
    of #server{warden = Warden, sentinel = Sentinel, adapter = Adapter} ->
        case answer(Endpoint, conn(Adapter, Request, C), C) of
            {upgrade, Headers, Upgrade} ->
                websocket(Endpoint, Request, Headers, Upgrade, C#client{warden = Warden, sentinel = Sentinel});
            _ ->
                ok
        end
    catch _:_ ->
        C#client.collector ! {server, Endpoint, none},
        last(unavailable, C)
    end.

answer(Endpoint, Conn, C) ->
    try outcome(call(Endpoint, Conn), C)
    catch Kind:Reason:Stack -> failed(Kind, Reason, Stack, Conn, C)
    end.

%% Phoenix 1.5 and 1.6 choose the socket before call/2, by two private functions that will not change again (A-006).
call(Endpoint, Conn) ->
    _ = not erlang:module_loaded(Endpoint) andalso ets:lookup(Endpoint, code_reloader) =:= [{code_reloader, true}]
        andalso 'Elixir.Phoenix.CodeReloader':sync(),
    Init = Endpoint:init([]),
    case erlang:function_exported(Endpoint, '__handler__', 2) andalso Endpoint:'__handler__'(Conn, Init) of
        false -> Endpoint:call(Conn, Init);
        {plug, Routed, Plug, Options} -> Plug:call(Routed, Options);
        {websocket, Routed, Handler, Options} ->
            case 'Elixir.Phoenix.Transports.WebSocket':connect(Routed, Endpoint, Handler, Options) of
                {ok, #{resp_headers := Headers}, State} -> {upgrade, Headers, {Handler, State, Options}};
                {error, Refused} -> Refused
            end
    end.

outcome({upgrade, Headers, {Handler, _, _} = Upgrade}, _) when is_atom(Handler) -> {upgrade, headers(Headers), Upgrade};
outcome(#{state := upgraded, resp_headers := Headers} = Conn, C) -> outcome({upgrade, Headers, upgrade_of(Conn)}, C);
outcome(#{state := unset}, _) -> error('Elixir.Plug.Conn.NotSentError':exception([]));
outcome(#{state := set} = Conn, C) -> outcome('Elixir.Plug.Conn':send_resp(Conn), C);
outcome(#{adapter := {_, #{chunked := Body}}, status := Status, resp_headers := Headers}, C) ->
    respond(Status, Headers, Body, C);
outcome(#{adapter := {_, #{client := _}}}, _) -> sent;
outcome(#{status := Status, resp_headers := Headers, resp_body := Body}, C) -> respond(Status, Headers, Body, C).

%% Phoenix sends its error page and raises again. The collector ignores all but a request's first response.
failed(error, #{'__struct__' := 'Elixir.Plug.Conn.WrapperError', kind := K, reason := R, stack := S}, _, Conn, C) ->
    failed(K, R, S, Conn, C);
failed(Kind, Reason, Stack, Conn, C) ->
    Exception = 'Elixir.Exception':normalize(Kind, Reason, Stack),
    Code = 'Elixir.Plug.Conn.Status':code('Elixir.Plug.Exception':status(Exception)),
    _ = Code >= 500 andalso log(Kind, Reason, Stack, #{conn => Conn, domain => [elixir, bandit]}),
    receive {Ref, {Status, Headers, Body}} when Ref =:= map_get(ref, element(2, map_get(adapter, Conn))) ->
        respond(Status, Headers, Body, C) % The test adapter has kept the page.
    after 0 -> respond(Code, [], <<>>, C)
    end.

log(Kind, Reason, Stack, Metadata) ->
    Cause = {'Elixir.Exception':normalize(Kind, Reason, Stack), Stack},
    logger:error("~ts", ['Elixir.Exception':format(Kind, Reason, Stack)], Metadata#{crash_reason => Cause}).

headers(Headers) -> lists:map(fun({Name, Value}) -> {iolist_to_binary(Name), iolist_to_binary(Value)} end, Headers).

respond(Status, Headers, Body, #client{max_bytes = Max} = C) when is_integer(Status), Status >= 100, Status =< 999 ->
    Response = {response, Status, headers(Headers), iolist_to_binary(Body)},
    case erlang:external_size(Response) of
        Size when Size > Max ->
            logger:error("a response of ~b bytes is too large for beamgate, which takes ~b", [Size, Max]),
            last({response, 500, [], <<>>}, C);
        _ ->
            report_session(element(4, Response), C),
            last(Response, C)
    end.

%% The token of a new long-polling session names its process. Where it does not, the session has no id for the gateway.
report_session(Body, C) when byte_size(Body) < 1024 ->
    try
        {_, _} = binary:match(Body, <<"\"status\":410">>),
        [_, Signed | _] = binary:split(Body, <<".">>, [global]),
        {{v1, _, Pid, _}, _, _} = binary_to_term('Elixir.Base':'url_decode64!'(Signed, [{padding, false}]), [safe]),
        true = is_pid(Pid),
        #{handler := {_, State}} = sys:get_state(Pid, 5000),
        tell({session, Pid, maps:get(id, identity(State), nil)}, C)
    catch _:_ -> ok
    end;
report_session(_, _) ->
    ok.

%% An item that is too large would have its whole batch dropped.
tell(What, #client{collector = Collector, id = Id, max_bytes = Max}) ->
    case erlang:external_size(What) of
        Size when Size > Max -> error({too_large_for_beamgate, Size, Max});
        _ -> Collector ! {tell, Id, What}
    end.

last(What, #client{collector = Collector, pid = Pid}) ->
    Collector ! {last, Pid, What},
    ok.

%%% The Plug adapter

%% WebSockAdapter accepts adapters by name. This module borrows the name that Bandit gave up in 1.4 (A-079). Beside an
%% older Bandit it takes Plug's test adapter, or Cowboy's name where WebSockAdapter is too old for that one (A-005).
adapter() ->
    Names = ['Elixir.Bandit.HTTP2.Adapter', test, 'Elixir.Plug.Cowboy.Conn'],
    case code:ensure_loaded('Elixir.WebSockAdapter') of
        {module, _} -> hd(lists:dropwhile(fun(Name) -> not accepted(Name) end, Names) ++ [none]);
        {error, _} -> ?MODULE
    end.

accepted(Name) ->
    Headers = [{<<"host">>, <<"trial">>}, {<<"connection">>, <<"upgrade">>}, {<<"upgrade">>, <<"websocket">>},
               {<<"sec-websocket-key">>, <<"trial">>}, {<<"sec-websocket-version">>, <<"13">>}],
    Request = #{request_path => <<"/">>, req_headers => Headers, peer => #{address => {127, 0, 0, 1}}},
    try
        true = Name =:= test orelse borrow(Name),
        Conn = conn(Name, Request, #client{}),
        {?MODULE, trial, _} = upgrade_of('Elixir.WebSockAdapter':upgrade(Conn, ?MODULE, trial, [])),
        true
    catch _:_ -> false
    end.

%% A borrowed name cannot carry a hash, so its module only forwards each call to the module that the payload names.
borrow(Name) ->
    Forward = fun(Function, Arity) ->
        Args = lists:sublist(["P", ",A", ",B", ",C", ",D", ",E"], Arity),
        io_lib:format("~s(~s) -> (map_get(module, P)):~s(~s).", [Function, Args, Function, Args])
    end,
    case code:ensure_loaded(Name) of
        {module, _} ->
            ok;
        {error, _} ->
            Callbacks = 'Elixir.Plug.Conn.Adapter':behaviour_info(callbacks),
            Source = [io_lib:format("-module(~w).", [Name]), "beamgate() -> true."
                      | [Forward(Function, Arity) || {Function, Arity} <- Callbacks]],
            Forms = [element(2, erl_parse:parse_form(element(2, erl_scan:string(lists:flatten(F))))) || F <- Source],
            {ok, Name, Code} = compile:forms(Forms, [export_all]),
            _ = code:atomic_load([{Name, "beamgate", Code}]), % Another request may have loaded it meanwhile.
            ok
    end,
    erlang:function_exported(Name, beamgate, 0).

conn(Adapter, #{request_path := Path, peer := #{address := Address}} = Request, C) ->
    Conn = blank_conn(Adapter, maps:merge(#{body => <<>>, sock => #{address => {0, 0, 0, 0}, port => 0}, ssl => nil},
                                          Request), C),
    maps:merge(Conn#{remote_ip := Address, path_info := segments(Path)},
               maps:with([method, scheme, host, port, request_path, query_string, req_headers], Request)).

%% The test adapter does not get the client's path, since it would make an atom of a scheme in it (A-071).
blank_conn(test, #{body := Body, peer := Peer, sock := Sock, ssl := Ssl}, _) ->
    Conn = ?TEST:put_peer_data(?TEST:conn(<<"GET">>, <<"/">>, Body), Peer),
    case erlang:function_exported(?TEST, put_sock_data, 2) of
        true -> ?TEST:put_ssl_data(?TEST:put_sock_data(Conn, Sock), Ssl);
        false -> Conn
    end;
blank_conn(none, Request, C) ->
    blank_conn(?MODULE, Request, C);
blank_conn(Name, Request, C) ->
    Payload = maps:with([body, peer, sock, ssl], Request),
    'Elixir.Kernel':struct('Elixir.Plug.Conn',
                           [{adapter, {Name, Payload#{module => ?MODULE, client => C}}}, {owner, self()}]).

upgrade_of(#{adapter := {_, #{upgrade := {_, {Handler, Flags, State}, Cowboy}}}}) when is_map(Cowboy) ->
    Options = maps:merge(Flags, Cowboy#{timeout => maps:get(idle_timeout, Cowboy, 60000)}),
    {Handler, State, maps:to_list(Options)};
upgrade_of(#{adapter := {_, #{upgrade := Upgrade}}}) ->
    Upgrade;
upgrade_of(Conn) ->
    [{websocket, Upgrade}] = ?TEST:sent_upgrades(Conn),
    _ = ?TEST:sent_informs(Conn), % They must not reach the handler.
    Upgrade.

-spec send_resp(map(), 100..999, headers(), iodata()) -> {ok, nil, map()}.
send_resp(#{client := C} = Payload, Status, Headers, Body) ->
    respond(Status, Headers, Body, C),
    C#client.pid ! {plug_conn, sent},
    {ok, nil, Payload}.

-spec send_file(map(), 100..999, headers(), binary(), non_neg_integer(), non_neg_integer() | all) -> {ok, nil, map()}.
send_file(#{client := #client{max_bytes = Max}} = Payload, Status, Headers, Path, Offset, Length) ->
    {ok, File} = file:open(Path, [read, raw, binary]),
    Read = file:pread(File, Offset, lists:min([Length, filelib:file_size(Path), Max + 1])),
    ok = file:close(File),
    send_resp(Payload, Status, Headers, case Read of {ok, Bytes} -> Bytes; eof -> <<>> end).

%% The chunks leave as one response when call/2 returns.
-spec send_chunked(map(), 100..999, headers()) -> {ok, nil, map()}.
send_chunked(#{client := C} = Payload, _Status, _Headers) ->
    C#client.pid ! {plug_conn, sent},
    {ok, nil, Payload#{chunked => <<>>}}.

-spec chunk(map(), iodata()) -> {ok, nil, map()} | {error, closed}.
chunk(#{chunked := Body, client := #client{max_bytes = Max}}, _) when byte_size(Body) > Max -> {error, closed};
chunk(#{chunked := Body} = Payload, More) ->
    {ok, nil, Payload#{chunked := <<Body/binary, (iolist_to_binary(More))/binary>>}}.

-spec read_req_body(map(), list()) -> {ok | more, binary(), map()}.
read_req_body(#{body := Body} = Payload, Options) ->
    case split_binary(Body, min(byte_size(Body), option([length], Options, 8000000))) of
        {All, <<>>} -> {ok, All, Payload#{body := <<>>}};
        {Part, Rest} -> {more, Part, Payload#{body := Rest}}
    end.

-spec upgrade(map(), atom(), term()) -> {ok, map()} | {error, not_supported}.
upgrade(Payload, websocket, Upgrade) -> {ok, Payload#{upgrade => Upgrade}};
upgrade(_, _, _) -> {error, not_supported}.

-spec inform(map(), 100..199, headers()) -> {error, not_supported}.
inform(_, _, _) -> {error, not_supported}.
-spec push(map(), binary(), headers()) -> {error, not_supported}.
push(_, _, _) -> {error, not_supported}.
-spec get_peer_data(map()) -> map().
get_peer_data(#{peer := Peer}) -> Peer.
-spec get_sock_data(map()) -> map().
get_sock_data(#{sock := Sock}) -> Sock.
-spec get_ssl_data(map()) -> list() | nil.
get_ssl_data(#{ssl := Ssl}) -> Ssl.
-spec get_http_protocol(map()) -> 'HTTP/1.1'.
get_http_protocol(_) -> 'HTTP/1.1'.

%%% A WebSocket. Close codes and exit reasons are those of the endpoint's own web server (A-074).

websocket(Endpoint, #{scheme := Scheme}, Headers, {Handler, State, Options}, Client) ->
    C = Client#client{server = web_server(Endpoint), handler = Handler, state = State},
    link(C#client.warden),
    [process_flag(Flag, Value) || {Flag, Value} <- Options, Flag =:= fullsweep_after orelse Flag =:= max_heap_size],
    try
        Told = options(C#client.server, Options, listener_options(Endpoint, Scheme)),
        tell({upgraded, self(), Headers, maps:merge(Told#{handler => Handler}, identity(State))}, C),
        result(Handler:init(State), C)
    of
        {noreply, Next} -> gen_server:enter_loop(?MODULE, [{hibernate_after, ?IDLE_MS}], handled(Next));
        {stop, Reason, _} -> exit(Reason)
    catch Kind:Reason:Stack ->
        log(Kind, Reason, Stack, #{}),
        exit({shutdown, Reason})
    end.

%% Phoenix 1.5 and 1.6 have a handler of their own for Cowboy.
web_server(Endpoint) ->
    case {Endpoint:config(adapter), erlang:function_exported(Endpoint, '__handler__', 2)} of
        {'Elixir.Bandit.PhoenixAdapter', _} -> bandit;
        {_, false} -> cowboy;
        {_, true} -> phoenix_cowboy
    end.

%% The listener of the request's scheme would have served it. Behind a proxy, the endpoint may have only the other one.
listener_options(Endpoint, Scheme) ->
    Listeners = [Endpoint:config(Scheme) | listeners(Endpoint)],
    option([websocket_options], hd([Options || Options <- Listeners, is_list(Options)] ++ [[]]), []).

%% The socket's options come before those of the endpoint's listener (A-087).
options(Server, Options, Listener) ->
    Get = fun(Key, Default) -> option([Key], Options, option([Key], Listener, Default)) end,
    Limits = case Server =:= bandit andalso (minor_version(bandit) =:= [] orelse minor_version(bandit) >= [1, 11]) of
                 true -> [{max_fragmented_message_size, Get(max_fragmented_message_size, 8000000)},
                          {max_inflate_ratio, option([max_inflate_ratio], Listener, 25)}];
                 false -> []
             end,
    Numbers = [{timeout, option([timeout], Options, 60000)}, {max_frame_size, Get(max_frame_size, nil)} | Limits],
    Validate = Get(case Server of bandit -> validate_text_frames; _ -> validate_utf8 end, true),
    maps:from_list([{timeout_code, case Server of bandit -> 1002; _ -> 1000 end}, {validate_text, is_on(Validate)},
                    {compress, option([compress], Options, false) =:= true
                               andalso is_on(option([compress], Listener, true))}
                    | [{Key, case N of 0 -> infinity; _ -> N end}
                       || {Key, N} <- Numbers, is_integer(N) orelse N =:= infinity]]).

identity({_, #{'__struct__' := 'Elixir.Phoenix.Socket'} = Socket}) ->
    maps:from_list([{id, Id} || #{id := Id} <- [Socket], is_binary(Id)] ++
                   [{serializer, Name} || #{serializer := Name} <- [Socket], is_atom(Name), Name =/= nil]);
identity(_) ->
    #{}.

-spec handle_info(to_client() | term(), #client{}) -> {noreply, #client{}} | {stop, term(), finished}.
handle_info({beamgate, written, _}, #client{unwritten = closed} = C) ->
    {noreply, C};
handle_info({beamgate, written, Bytes}, #client{unwritten = Unwritten} = C) ->
    {noreply, C#client{unwritten = Unwritten - Bytes}};
handle_info({beamgate, gone, Why}, C) ->
    finish(Why, nothing, C);
handle_info({beamgate, idle, Ms}, #client{handled_at = At} = C) ->
    erlang:send_after(max(0, At + Ms - erlang:monotonic_time(millisecond)), self(), {beamgate, idle_since, At}),
    {noreply, C};
handle_info({beamgate, idle_since, At}, C) ->
    _ = At =:= C#client.handled_at andalso tell(idle, C),
    {noreply, C};
handle_info({beamgate, Opcode, Data}, #client{handler = H, state = S} = C) when Opcode =:= text; Opcode =:= binary ->
    Credited = taken(Data, C),
    Result = H:handle_in({Data, [{opcode, Opcode}]}, S),
    result(Result, handled(Credited));
handle_info({beamgate, Opcode, Data}, #client{handler = H, state = S} = C) when Opcode =:= ping; Opcode =:= pong ->
    case erlang:function_exported(H, handle_control, 2) of
        true ->
            Result = H:handle_control({case Data of ?EMPTY_PING -> <<>>; _ -> Data end, [{opcode, Opcode}]}, S),
            result(Result, handled(taken(Data, C)));
        false ->
            {noreply, taken(Data, C)}
    end;
handle_info({'EXIT', Warden, _}, #client{warden = Warden} = C) ->
    finish(shutdown, leaving, C);
handle_info({plug_conn, sent}, C) ->
    {noreply, C};
handle_info(Message, #client{handler = H, state = S} = C) ->
    result(H:handle_info(Message, S), C).

%% gen_server calls this with a client when the collector has ended, or a callback has raised.
-spec terminate(term(), #client{} | finished) -> term().
terminate(_, finished) -> ok;
terminate({shutdown, _}, C) -> finish({error, closed}, close(1006), C);
terminate(Reason, C) -> finish({error, Reason}, close(1011), C).

result({ok, S}, C) -> {noreply, C#client{state = S}};
result({push, Frames, S}, C) -> {noreply, send_frames(Frames, C#client{state = S})};
result({reply, _, Frames, S}, C) -> result({push, Frames, S}, C);
result({stop, _, S}, #client{server = phoenix_cowboy} = C) -> result({stop, normal, 1000, S}, C);
result({stop, {shutdown, restart}, S}, #client{sentinel = Sentinel} = C) -> % One client is drained, or all are.
    Alone = is_process_alive(Sentinel) andalso not stopping(),
    finish(normal, case Alone of true -> close(1012); false -> leaving end, C#client{state = S});
result({stop, {shutdown, disconnected}, S}, C) -> result({stop, normal, S}, C);
result({stop, normal, S}, C) -> result({stop, normal, 1000, S}, C);
result({stop, Reason, S}, C) -> result({stop, Reason, 1011, S}, C);
result({stop, normal, Code, S}, C) -> finish(normal, close(Code), C#client{state = S});
result({stop, Reason, Code, S}, C) -> setelement(2, finish({error, Reason}, close(Code), C#client{state = S}), Reason);
result({stop, Reason, Code, Frames, S}, C) -> result({stop, Reason, Code, S}, send_frames(Frames, C)).

%% A wrong detail raises here, since an item that the gateway cannot read would cost all clients their node (A-085).
close({Code, nil}) ->
    close(Code);
close({Code, Text}) when is_integer(Code), Code >= 1000, Code =< 4999 ->
    Reason = iolist_to_binary(Text),
    {close, Code, binary:part(Reason, 0, min(byte_size(Reason), ?CLOSE_REASON_BYTES))};
close(Code) when is_integer(Code) ->
    close({Code, <<>>});
close(Detail) ->
    error({bad_close_detail, Detail}).

%% Without credit the process waits, as it would for a full TCP buffer (A-083). Bad frames raise, and end it alone.
send_frames(Frames, C) when is_list(Frames) ->
    lists:foldl(fun send_frames/2, C, Frames);
send_frames(_, #client{unwritten = closed} = C) ->
    C;
send_frames(Frame, #client{collector = Collector, warden = Warden, unwritten = U} = C) when U >= ?OUT_WINDOW ->
    receive
        {beamgate, written, Bytes} -> send_frames(Frame, C#client{unwritten = U - Bytes});
        {beamgate, gone, _} = End -> self() ! End, C#client{unwritten = closed};
        {'EXIT', Pid, _} = End when Pid =:= Collector; Pid =:= Warden -> self() ! End, C#client{unwritten = closed}
    end;
send_frames({Opcode, Data}, #client{collector = Collector, id = Id, max_bytes = Max, unwritten = U} = C)
  when Opcode =:= text; Opcode =:= binary; Opcode =:= ping; Opcode =:= pong ->
    Size = iolist_size(Data),
    Parts = if Size < 4096 -> iolist_to_binary(Data);
               Size =< Max -> erlang:iolist_to_iovec(Data); % Large parts stay shared among the clients.
               true -> error({frame_too_large_for_beamgate, Size, Max})
            end,
    case Opcode =:= ping andalso Size =:= 0 andalso erlang:function_exported(C#client.handler, handle_control, 2) of
        true -> % The gateway cannot see an empty pong, and the handler may wait for it (A-089).
            send_frames({ping, ?EMPTY_PING}, C);
        false ->
            Collector ! {frame, Id, {Opcode, Parts}},
            C#client{unwritten = U + Size + ?OUT_FRAME_COST}
    end.

handled(C) -> C#client{handled_at = erlang:monotonic_time(millisecond)}.

taken(Data, #client{collector = Collector, id = Id, taken = Before} = C) ->
    case Before + byte_size(Data) + ?IN_FRAME_COST of
        Sum when Sum >= ?IN_WINDOW div 2 -> Collector ! {tell, Id, {credit, Sum}}, C#client{taken = 0};
        Sum -> C#client{taken = Sum}
    end.

%% The client learns of the end only after terminate/2 has run.
finish(Why, Last, #client{server = phoenix_cowboy} = C) when Why =:= remote; Why =:= {error, closed} ->
    finish(closed, Last, C);
finish(Why, Last, #client{server = Server, handler = H, state = S} = C) ->
    _ = try erlang:function_exported(H, terminate, 2) andalso H:terminate(Why, S)
        catch Kind:Reason:Stack -> log(Kind, Reason, Stack, #{})
        end,
    last(Last, C),
    {stop, exit_reason(Why, Server), finished}.

exit_reason(shutdown, _) -> shutdown;
exit_reason(timeout, bandit) -> {shutdown, read_timeout};
exit_reason({error, closed}, bandit) -> {shutdown, peer_closed};
exit_reason(_, bandit) -> {shutdown, local_closed};
exit_reason(_, _) -> normal.

%%% Small things

%% Looks a path of keys up in nested keyword lists. `true` in the place of a list means the defaults.
option([], Value, _) -> Value;
option([Key | Keys], Options, Default) ->
    case is_list(Options) andalso lists:keyfind(Key, 1, Options) of
        {_, Value} -> option(Keys, Value, Default);
        _ -> Default
    end.

is_on(Value) -> Value =/= false andalso Value =/= nil.
segments(Path) -> binary:split(Path, <<"/">>, [global, trim_all]).
words(Words) -> iolist_to_binary(lists:join($\s, Words)).
inspect(Term) -> 'Elixir.Kernel':inspect(Term).
text(Format, Arguments) -> unicode:characters_to_binary(io_lib:format(Format, Arguments)).
