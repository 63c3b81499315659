%% The transport of the listener for pages: Thousand Island's TCP, whose peer is the gateway's client (U-006).
-module(beamgate_pages_tcp).

-export([set_client/1]).
%% Thousand Island calls these: they are a ThousandIsland.Transport.
-export([listen/2, accept/1, handshake/1, upgrade/2, controlling_process/2, recv/3, send/2, sendfile/4, getopts/2,
         setopts/2, shutdown/2, close/1, sockname/1, peername/1, peercert/1, 'secure?'/0, getstat/1,
         negotiated_protocol/1, connection_information/1]).

-type socket() :: inet:socket().
%% The list holds the client's certificate in Base64, if there is one.
-type client() :: {inet:ip_address(), inet:port_number(), GatewayPort :: inet:port_number(), [binary()]}.

-define(TCP, 'Elixir.ThousandIsland.Transports.TCP').

-spec set_client(client()) -> term().
set_client(Client) -> put(beamgate_client, Client).

%% The gateway resets the connection when it has the whole response. To close before that could drop the response's end,
%% and to answer the gateway's FIN with another would leave it a port in TIME_WAIT (U-036).
-spec close(socket()) -> term().
close(Socket) ->
    _ = discard(Socket, 0) =:= timeout andalso ?TCP:shutdown(Socket, write) =:= ok andalso discard(Socket, infinity),
    _ = ?TCP:setopts(Socket, [{linger, {true, 0}}]),
    ?TCP:close(Socket).

discard(Socket, Timeout) ->
    case ?TCP:recv(Socket, 0, Timeout) of
        {ok, _} -> discard(Socket, Timeout);
        {error, Reason} -> Reason
    end.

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
-spec setopts(socket(), list()) -> term().
setopts(Socket, Options) -> ?TCP:setopts(Socket, Options).
-spec getstat(socket()) -> term().
getstat(Socket) -> ?TCP:getstat(Socket).
-spec negotiated_protocol(socket()) -> term().
negotiated_protocol(Socket) -> ?TCP:negotiated_protocol(Socket).
-spec connection_information(socket()) -> term().
connection_information(Socket) -> ?TCP:connection_information(Socket).
-spec 'secure?'() -> false.
'secure?'() -> false.
