%% Tests whether a version of Bandit that nobody has tested lets requests share a connection (U-2500).
%%
%% It starts a listener like that for pages, with this module in place of the endpoint, and asks it for each form of
%% response on one connection. Each must come whole behind its notice, from a process that then ends.
-module(beamgate_pages_check).

-export([passes/1]).
%% beamgate_pages calls this: it is a plug.
-export([call/2]).

-define(PATIENCE_MS, 10000).
-define(LARGE_PIECES, 2048).
-define(FILE_BYTES, 1000).
-define(CONN, 'Elixir.Plug.Conn').

%% Listen starts the listener, linked to its caller, with the given options for call/2. Any failure gives `false`.
-spec passes(Listen :: fun((Tester :: pid()) -> {pid(), inet:port_number(), Secret :: binary()})) -> boolean().
passes(Listen) ->
    Caller = self(),
    {Tester, Monitor} = spawn_monitor(fun() -> Caller ! {self(), passed_by(Listen)} end),
    receive
        {Tester, Passed} -> demonitor(Monitor, [flush]), Passed;
        {'DOWN', Monitor, _, _, _} -> false
    end.

%% The listener ends with this process, which is its parent. That also closes the socket.
passed_by(Listen) ->
    process_flag(trap_exit, true),
    try
        {_, Port, Secret} = Listen(self()),
        {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}], ?PATIENCE_MS),
        lists:foreach(fun(Case) -> check(Socket, Secret, Case) end, cases()),
        true
    catch _:_ -> false
    end.

%% Each is the method, the path's last part, further headers, the request's body, and the response's body. The last one
%% shows that nothing has followed the others.
cases() ->
    {ok, File} = file:read_file(any_file()),
    [{"GET", "small", "", <<>>, <<"small">>},
     {"GET", "large", "", <<>>, iolist_to_binary(large())},
     {"GET", "large", "accept-encoding: gzip\r\n", <<>>, iolist_to_binary(large())},
     {"HEAD", "small", "", <<>>, <<>>},
     {"GET", "empty", "", <<>>, <<>>},
     {"GET", "unchanged", "", <<>>, <<>>},
     {"GET", "file", "", <<>>, binary:part(File, 0, ?FILE_BYTES)},
     {"POST", "echo", "content-length: 4\r\n", <<"body">>, <<"body">>},
     {"GET", "small", "", <<>>, <<"small">>}].

check(Socket, Secret, {Method, Name, Headers, Body, Expected}) ->
    ok = gen_tcp:send(Socket, [Method, " /beamgate-check/", Name, " HTTP/1.1\r\nhost: localhost\r\nbeamgate-client: ",
                               Secret, " 127.0.0.1 1 http 80 1\r\n", Headers, "\r\n", Body]),
    {ok, <<0, Size:64>>} = gen_tcp:recv(Socket, 9, ?PATIENCE_MS),
    {ok, Response} = gen_tcp:recv(Socket, Size, ?PATIENCE_MS),
    [Head, Got] = binary:split(Response, <<"\r\n\r\n">>),
    Lines = binary:split(string:lowercase(Head), <<"\r\n">>, [global]),
    true = Got =:= <<>> orelse lists:member(<<"content-length: ", (integer_to_binary(byte_size(Got)))/binary>>, Lines),
    Expected = case lists:member(<<"content-encoding: gzip">>, Lines) of true -> zlib:gunzip(Got); false -> Got end,
    Monitor = receive {serves, Pid} -> monitor(process, Pid) after ?PATIENCE_MS -> error(not_called) end,
    receive {'DOWN', Monitor, _, _, _} -> ok after ?PATIENCE_MS -> error(lives_on) end.

-spec call(map(), Tester :: pid()) -> map().
call(#{path_info := [_, Name]} = Conn, Tester) ->
    Tester ! {serves, self()},
    answer(Name, Conn).

answer(<<"small">>, Conn) -> ?CONN:send_resp(Conn, 200, <<"small">>);
answer(<<"large">>, Conn) -> ?CONN:send_resp(Conn, 200, large());
answer(<<"empty">>, Conn) -> ?CONN:send_resp(Conn, 200, <<>>);
answer(<<"unchanged">>, Conn) -> ?CONN:send_resp(Conn, 304, <<>>);
answer(<<"file">>, Conn) -> ?CONN:send_file(Conn, 200, any_file(), 0, ?FILE_BYTES);
answer(<<"echo">>, Conn) ->
    {ok, Body, Read} = ?CONN:read_body(Conn, []),
    ?CONN:send_resp(Read, 200, Body).

large() -> lists:duplicate(?LARGE_PIECES, binary:copy(<<"x">>, 1024)).

%% A release may have no folder that it can write to.
any_file() -> unicode:characters_to_binary(code:which(lists)).
