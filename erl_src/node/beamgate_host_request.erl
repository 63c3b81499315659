%% The process of one request. It calls the endpoint, and passes the response or the upgrade on.
-module(beamgate_host_request).

-export([serve/3, respond/4, tell/2, last/2, log/4, too_large/2]).
-import(beamgate_host_conn, [conn/3, upgrade_of/1]).
-include("beamgate_host.hrl").

-spec serve(#client{}, {module(), #server{} | none}, beamgate_host:request()) -> term().
serve(Client, {Endpoint, Known}, Request) ->
    process_flag(trap_exit, true),
    put('$process_label', {beamgate, request, Endpoint}),
    C = Client#client{pid = self(), wants_caller = maps:get(wants_caller, Request, false)},
    try
        false = beamgate_host_endpoint:stopping(),
        Server = beamgate_host_owner:server(Endpoint, Known, C#client.collector),
        {group_leader, Leader} = process_info(Server#server.owner, group_leader),
        group_leader(Leader, self()), % What the request spawns belongs to the endpoint's application.
        Server
    of #server{owner = Owner, sentinel = Sentinel, adapter = Adapter} ->
        case answer(Endpoint, conn(Adapter, Request, C), C) of
            {upgrade, Headers, Upgrade} ->
                beamgate_host_socket:run(Endpoint, Request, Headers, Upgrade,
                                         C#client{owner = Owner, sentinel = Sentinel});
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
    _ = erlang:module_loaded(Endpoint) orelse beamgate_host_endpoint:await_reload(Endpoint),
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

outcome({upgrade, _, {Handler, _, Options}}, C) when is_map(Options) ->
    logger:error("beamgate serves only WebSock handlers, and ~tw is one of Cowboy's own: refusing with 500", [Handler]),
    respond(500, [], <<>>, C);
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
    _ = Code >= 500 andalso log(Kind, Reason, Stack, #{conn => without_body(Conn), domain => [elixir, bandit]}),
    receive {Ref, {Status, Headers, Body}} when Ref =:= map_get(ref, element(2, map_get(adapter, Conn))) ->
        respond(Status, Headers, Body, C) % The test adapter has kept the page.
    after 0 -> respond(Code, [], <<>>, C)
    end.

%% The body of a poll is the client's message (A-2500).
without_body(#{adapter := {Adapter, Payload}} = Conn) ->
    Conn#{adapter := {Adapter, maps:without([body, req_body], Payload)}}.

-spec log(error | exit | throw, term(), list(), map()) -> ok.
log(Kind, Reason, Stack, Metadata) ->
    Cause = {'Elixir.Exception':normalize(Kind, Reason, Stack), Stack},
    logger:error("~ts", ['Elixir.Exception':format(Kind, Reason, Stack)], Metadata#{crash_reason => Cause}).

headers(Headers) -> lists:map(fun({Name, Value}) -> {iolist_to_binary(Name), iolist_to_binary(Value)} end, Headers).

-spec respond(100..999, [{iodata(), iodata()}], iodata(), #client{}) -> ok.
respond(Status, Headers, Body, #client{max_bytes = Max} = C) when is_integer(Status), Status >= 100, Status =< 999 ->
    Response = {response, Status, headers(Headers), iolist_to_binary(Body)},
    case erlang:external_size(Response) of
        Size when Size > Max ->
            logger:error("~ts", [too_large(Size, C)]),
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
        Identity = beamgate_host_socket:identity(State, C),
        Id = maps:get(id, Identity, nil),
        case Identity of
            #{caller := Caller} -> tell({session, Pid, Id, Caller}, C);
            _ -> tell({session, Pid, Id}, C)
        end
    catch _:_ -> ok
    end;
report_session(_, _) ->
    ok.

%% An item that is too large would have its whole batch dropped.
-spec tell(term(), #client{}) -> term().
tell(What, #client{collector = Collector, id = Id, max_bytes = Max} = C) ->
    case erlang:external_size(What) of
        Size when Size > Max -> error({too_large_for_beamgate, too_large(Size, C)});
        _ -> Collector ! {tell, Id, What}
    end.

%% Tells the gateway, which reports the limit, and returns a sentence for the node's log.
-spec too_large(pos_integer(), #client{}) -> binary().
too_large(Size, #client{collector = Collector, id = Id, max_bytes = Max}) ->
    Collector ! {tell, Id, too_large},
    iolist_to_binary(io_lib:format("a message of ~b bytes is too large for beamgate, whose node.max_packet_bytes "
                                   "allows ~b", [Size, Max])).

-spec last(beamgate_host:last() | nothing, #client{}) -> ok.
last(What, #client{collector = Collector, pid = Pid}) ->
    Collector ! {last, Pid, What},
    ok.
