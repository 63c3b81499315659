%% Makes a Plug.Conn of the gateway's request, and is that conn's Plug.Conn.Adapter.
-module(beamgate_host_conn).

-export([adapter/0, default_options/0, conn/3, upgrade_of/1]).
%% Plug calls these.
-export([send_resp/4, send_file/6, send_chunked/3, chunk/2, read_req_body/2, inform/3, push/3, upgrade/3,
         get_peer_data/1, get_sock_data/1, get_ssl_data/1, get_http_protocol/1]).
-import(beamgate_host_endpoint, [option/3, segments/1]).
-include("beamgate_host.hrl").

-type headers() :: beamgate_host:headers().
-define(COWBOY_ADAPTER, 'Elixir.WebSockAdapter.CowboyAdapter').
-define(TEST, 'Elixir.Plug.Test').

-include("beamgate_lock.hrl").

%% Up to 0.7.0, WebSockAdapter accepts adapters only by name. There this module borrows the name that Bandit gave up in
%% 1.4 (A-079). Beside an older Bandit it takes Plug's test adapter, or Cowboy's name where WebSockAdapter is too old
%% for that one (A-005).
-spec adapter() -> atom().
adapter() ->
    Names = [?MODULE, 'Elixir.Bandit.HTTP2.Adapter', test, 'Elixir.Plug.Cowboy.Conn'],
    case code:ensure_loaded('Elixir.WebSockAdapter') of
        {module, _} -> hd(lists:dropwhile(fun(Name) -> not accepted(Name) end, Names) ++ [none]);
        {error, _} -> ?MODULE
    end.

%% Returns the options that WebSockAdapter adds to an upgrade.
-spec default_options() -> list().
default_options() ->
    try trial(adapter()) catch _:_ -> [] end.

accepted(Name) ->
    Exists = lists:member(Name, [?MODULE, test]),
    try (Exists orelse borrow(Name)) andalso is_list(trial(Name)) catch _:_ -> false end.

trial(Name) ->
    Headers = [{<<"host">>, <<"trial">>}, {<<"connection">>, <<"upgrade">>}, {<<"upgrade">>, <<"websocket">>},
               {<<"sec-websocket-key">>, <<"trial">>}, {<<"sec-websocket-version">>, <<"13">>}],
    Request = #{request_path => <<"/">>, req_headers => Headers, peer => #{address => {127, 0, 0, 1}}},
    Conn = conn(Name, Request, #client{}),
    {?MODULE, trial, Options} = upgrade_of('Elixir.WebSockAdapter':upgrade(Conn, ?MODULE, trial, [])),
    Options.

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
            Load = fun() -> code:atomic_load([{Name, "", element(3, compile:noenv_forms(Forms, [export_all]))}]) end,
            {_, Monitor} = spawn_monitor(fun() -> lock(), erlang:module_loaded(Name) orelse Load() end),
            receive {'DOWN', Monitor, _, _, _} -> ok end
    end,
    erlang:function_exported(Name, beamgate, 0).

-spec conn(atom(), map(), #client{}) -> map().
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

-spec upgrade_of(map()) -> {module(), term(), list() | map()}.
upgrade_of(#{adapter := {_, #{upgrade := {?COWBOY_ADAPTER, {Handler, Flags, State}, Cowboy}}}}) when is_map(Cowboy) ->
    Options = maps:merge(Flags, Cowboy#{timeout => maps:get(idle_timeout, Cowboy, 60000)}),
    {Handler, State, maps:to_list(Options)};
upgrade_of(#{adapter := {_, #{upgrade := Upgrade}}}) ->
    Upgrade;
upgrade_of(Conn) ->
    [{websocket, Upgrade}] = ?TEST:sent_upgrades(Conn),
    _ = ?TEST:sent_informs(Conn), % Informational responses must not reach the handler.
    Upgrade.

-spec send_resp(map(), 100..999, headers(), iodata()) -> {ok, nil, map()}.
send_resp(#{client := C} = Payload, Status, Headers, Body) ->
    beamgate_host_request:respond(Status, Headers, Body, C),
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
