%% Keeps a gateway that has died or frozen from stalling the node (D-27). link_timeout.h has the reasons.
-module(beamgate_link).

-export([protect/1, is_dialling/1]).
-scripts([protect/1]).

-include("beamgate_sys.hrl").

-define(IPPROTO_TCP, 6).
-define(TCP_INFO, 11).
-define(TCP_USER_TIMEOUT, 18).
-define(TCP_RTO_MAX_MS, 44).
-define(BYTES_ACKED_AT, 120). % in struct tcp_info
-define(STALL_MS, 5000).
-define(LOOK_MS, 500).
-define(RETRANSMIT_MS, 1000).
%% Ticks end a link that is not full. This ends a full one if its guard has been killed.
-define(UNGUARDED_MS, 75000).

%% Sets a timeout on the node's side of the link, and starts the link's guard.
-spec protect(node()) -> ok | ignored | {error, term()}.
protect(Gateway) ->
    Socket = socket_of(Gateway, os:type()),
    case net_kernel:setopts(Gateway, options(os:type(), Socket)) of
        ok ->
            _ = retransmit_each_second(Gateway, os:type()),
            spawn(fun() -> guard(Gateway, Socket) end),
            ok;
        Refusal ->
            Refusal
    end.

%% The gateway does the same on its side (D-3000). Linux before 6.15 refuses this.
retransmit_each_second(Gateway, {unix, linux}) ->
    net_kernel:setopts(Gateway, [{raw, ?IPPROTO_TCP, ?TCP_RTO_MAX_MS, <<?RETRANSMIT_MS:32/native>>}]);
retransmit_each_second(_, _) ->
    ignored.

%% Where the guard cannot watch the socket, a timeout does its work. Linux ends the connection when data stays
%% unacknowledged, or the window closed, for that time. Elsewhere the BEAM closes the socket when one write waits for
%% 4 s, which OTP 25 doubles on a TLS link.
options({unix, linux}, none) -> [{raw, ?IPPROTO_TCP, ?TCP_USER_TIMEOUT, <<?STALL_MS:32/native>>}];
options({unix, linux}, _) -> [{raw, ?IPPROTO_TCP, ?TCP_USER_TIMEOUT, <<?UNGUARDED_MS:32/native>>}];
options(_, _) -> [{send_timeout, 4000}, {send_timeout_close, true}].

%% With TLS a process controls the link, so its socket is known only by the peer's address.
socket_of(Gateway, {unix, linux}) ->
    case {lists:keyfind(Gateway, 1, erlang:system_info(dist_ctrl)), net_kernel:node_info(Gateway, address)} of
        {{_, Port}, _} when is_port(Port) -> Port;
        {_, {ok, {net_address, Peer, _, _, _}}} ->
            case [Port || Port <- erlang:ports(), erlang:port_info(Port, name) =:= {name, "tcp_inet"},
                          inet:peername(Port) =:= {ok, Peer}] of
                [Port] -> Port;
                _ -> none
            end;
        _ -> none
    end;
socket_of(_, _) ->
    none.

guard(Gateway, Socket) ->
    put('$process_label', {beamgate, link_guard, Gateway}),
    monitor_node(Gateway, true),
    await_loss(Gateway, Socket, flowing, 0).

%% Cuts the link when it has made no progress for STALL_MS and suspends its senders. A slow gateway keeps its link, and
%% so does one whose packets are lost while the buffers have room.
await_loss(Gateway, Socket, Before, StalledMs) ->
    receive
        {nodedown, Gateway} ->
            watch(Gateway, 0);
        Message ->
            [answer_sys(Message, #{gateway => Gateway}) || {system, {_, _}, _} <- [Message]],
            await_loss(Gateway, Socket, Before, StalledMs)
    after case Socket of none -> infinity; _ -> ?LOOK_MS end ->
        Now = progress(Socket),
        Ms = case Now =:= Before andalso Now =/= flowing of true -> StalledMs + ?LOOK_MS; false -> 0 end,
        _ = Ms >= ?STALL_MS - ?LOOK_MS andalso suspends_senders(Gateway) andalso cut(Socket),
        await_loss(Gateway, Socket, Now, Ms)
    end.

%% Returns `flowing` while the kernel takes all that is sent. Otherwise the result changes with any progress.
progress(Socket) ->
    case inet:getstat(Socket, [send_pend]) of
        {ok, [{send_pend, Pending}]} when Pending > 0 ->
            case inet:getopts(Socket, [{raw, ?IPPROTO_TCP, ?TCP_INFO, ?BYTES_ACKED_AT + 8}]) of
                {ok, [{raw, _, _, <<_:?BYTES_ACKED_AT/binary, Acked:8/binary>>}]} -> {Pending, Acked};
                _ -> Pending
            end;
        _ ->
            flowing
    end.

suspends_senders(Gateway) -> erlang:send({beamgate_guard, Gateway}, probe, [nosuspend, noconnect]) =:= nosuspend.

%% The port takes this for the peer's close, and so releases a sender that waits for it. Killing the port would not.
cut(Socket) ->
    _ = inet:setopts(Socket, [{linger, {true, 0}}]),
    gen_tcp:shutdown(Socket, read).

%% The guard ends when the link is back, or after 1,000 looks that found nothing to do.
watch(Gateway, Idle) ->
    receive {system, {_, _}, _} = Message -> answer_sys(Message, #{gateway => Gateway}) after 10 -> ok end,
    Idle >= 1000 orelse lists:member(Gateway, nodes(connected))
        orelse watch(Gateway, try abort(Gateway) of _ -> 0 catch error:_ -> Idle + 1 end).

%% Ends the node's own attempt to reach the gateway if that suspends a sender.
abort(Gateway) ->
    {ok, pending} = net_kernel:node_info(Gateway, state),
    true = suspends_senders(Gateway),
    {ok, Owner} = net_kernel:node_info(Gateway, owner),
    true = is_dialling(Owner),
    exit(Owner, shutdown).

%% Only its stack tells such an attempt from the handshake of a gateway that comes back. These are the names of private
%% functions, so tests/node/link_test.exs checks them on each release of OTP.
-spec is_dialling(pid()) -> boolean().
is_dialling(Owner) ->
    {backtrace, Stack} = process_info(Owner, backtrace),
    binary:match(Stack, [<<":do_setup">>, <<":handshake_we_started">>]) =/= nomatch.
