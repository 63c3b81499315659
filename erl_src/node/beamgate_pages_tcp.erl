%% The transport of the listener for pages: Thousand Island's TCP, whose peer is the gateway's client for as long as
%% the endpoint handles a request (U-006).
-module(beamgate_pages_tcp).

-export([set_client/1, announce_idle/0]).
%% Thousand Island calls these: they are a ThousandIsland.Transport.
-export([listen/2, accept/1, handshake/1, upgrade/2, controlling_process/2, recv/3, send/2, sendfile/4, getopts/2,
         setopts/2, shutdown/2, close/1, sockname/1, peername/1, peercert/1, 'secure?'/0, getstat/1,
         negotiated_protocol/1, connection_information/1]).

-type socket() :: inet:socket().
%% The list holds the client's certificate in Base64, if there is one.
-type client() :: {inet:ip_address(), inet:port_number(), GatewayPort :: inet:port_number(), [binary()]}.

-define(TCP, 'Elixir.ThousandIsland.Transports.TCP').

-spec set_client(client() | undefined) -> term().
set_client(Client) -> put(beamgate_client, Client).

%% Has a line feed sent when this process next waits for a request (U-031). Bandit clears the process dictionary before.
-spec announce_idle() -> term().
announce_idle() -> self() ! beamgate_announce_idle.

-spec setopts(socket(), list()) -> ok | {error, term()}.
setopts(Socket, Options) ->
    _ = receive beamgate_announce_idle -> ?TCP:send(Socket, <<"\n">>) after 0 -> ok end,
    ?TCP:setopts(Socket, Options).

%% Takes the first free port from Port to beamgate_last_port.
-spec listen(inet:port_number(), list()) -> {ok, socket()} | {error, term()}.
listen(Port, Options) ->
    {value, {_, Last}, Others} = lists:keytake(beamgate_last_port, 1, Options),
    case ?TCP:listen(Port, Others) of
        {error, eaddrinuse} when Port < Last -> listen(Port + 1, Options);
        Result -> Result
    end.

-spec peername(socket()) -> {ok, tuple()} | {error, term()}.
peername(Socket) ->
    case get(beamgate_client) of
        {Address, Port, _, _} -> {ok, {Address, Port}};
        undefined -> ?TCP:peername(Socket)
    end.

-spec sockname(socket()) -> {ok, tuple()} | {error, term()}.
sockname(Socket) ->
    case {get(beamgate_client), ?TCP:sockname(Socket)} of
        {{_, _, Port, _}, {ok, {Address, _}}} -> {ok, {Address, Port}};
        {_, Result} -> Result
    end.

-spec peercert(socket()) -> {ok, binary()} | {error, term()}.
peercert(Socket) ->
    case get(beamgate_client) of
        {_, _, _, [Certificate]} -> {ok, base64:decode(Certificate)};
        _ -> ?TCP:peercert(Socket)
    end.

-spec accept(socket()) -> term().
accept(Socket) -> ?TCP:accept(Socket).
-spec handshake(socket()) -> term().
handshake(Socket) -> ?TCP:handshake(Socket).
-spec upgrade(socket(), term()) -> term().
upgrade(Socket, Options) -> ?TCP:upgrade(Socket, Options).
-spec controlling_process(socket(), pid()) -> term().
controlling_process(Socket, Pid) -> ?TCP:controlling_process(Socket, Pid).
-spec recv(socket(), non_neg_integer(), timeout()) -> term().
recv(Socket, Length, Timeout) -> ?TCP:recv(Socket, Length, Timeout).
-spec send(socket(), iodata()) -> term().
send(Socket, Data) -> ?TCP:send(Socket, Data).
-spec sendfile(socket(), binary(), non_neg_integer(), non_neg_integer()) -> term().
sendfile(Socket, File, Offset, Length) -> ?TCP:sendfile(Socket, File, Offset, Length).
-spec getopts(socket(), list()) -> term().
getopts(Socket, Options) -> ?TCP:getopts(Socket, Options).
-spec shutdown(socket(), atom()) -> term().
shutdown(Socket, Way) -> ?TCP:shutdown(Socket, Way).
-spec close(socket()) -> term().
close(Socket) -> ?TCP:close(Socket).
-spec getstat(socket()) -> term().
getstat(Socket) -> ?TCP:getstat(Socket).
-spec negotiated_protocol(socket()) -> term().
negotiated_protocol(Socket) -> ?TCP:negotiated_protocol(Socket).
-spec connection_information(socket()) -> term().
connection_information(Socket) -> ?TCP:connection_information(Socket).
-spec 'secure?'() -> false.
'secure?'() -> false.
