%% Keeps a gateway that has died or frozen from stalling the node (D-27). link_timeout.h has the reasons.
-module(beamgate_link).

-export([protect/1, is_dialling/1]).
-scripts([protect/1]).

-include("beamgate_sys.hrl").

-define(IPPROTO_TCP, 6).
-define(TCP_USER_TIMEOUT, 18).

%% Sets a timeout on the node's side of the link, and starts the link's guard.
-spec protect(node()) -> ok | ignored | {error, term()}.
protect(Gateway) ->
    case net_kernel:setopts(Gateway, options(os:type())) of
        ok -> spawn(fun() -> guard(Gateway) end), ok;
        Refusal -> Refusal
    end.

%% Linux ends the connection when data stays unacknowledged, or the window closed, for 5 s. Any progress restarts that
%% time, so a slow gateway keeps its link. Elsewhere the BEAM closes the socket when one write waits for 4 s, which
%% OTP 25 doubles on a TLS link.
options({unix, linux}) -> [{raw, ?IPPROTO_TCP, ?TCP_USER_TIMEOUT, <<5000:32/native>>}];
options(_) -> [{send_timeout, 4000}, {send_timeout_close, true}].

guard(Gateway) ->
    put('$process_label', {beamgate, link_guard, Gateway}),
    monitor_node(Gateway, true),
    await_loss(Gateway).

await_loss(Gateway) ->
    receive
        {nodedown, Gateway} -> watch(Gateway, 0);
        {system, {_, _}, _} = Message -> answer_sys(Message, #{gateway => Gateway}), await_loss(Gateway);
        _ -> await_loss(Gateway)
    end.

%% The guard ends when the link is back, or after 1,000 looks that found nothing to do.
watch(Gateway, Idle) ->
    receive {system, {_, _}, _} = Message -> answer_sys(Message, #{gateway => Gateway}) after 10 -> ok end,
    Idle >= 1000 orelse lists:member(Gateway, nodes(connected))
        orelse watch(Gateway, try abort(Gateway) of _ -> 0 catch error:_ -> Idle + 1 end).

%% Ends the node's own attempt to reach the gateway if that suspends a sender, which a send with nosuspend reveals.
abort(Gateway) ->
    {ok, pending} = net_kernel:node_info(Gateway, state),
    nosuspend = erlang:send({beamgate_guard, Gateway}, probe, [nosuspend, noconnect]),
    {ok, Owner} = net_kernel:node_info(Gateway, owner),
    true = is_dialling(Owner),
    exit(Owner, shutdown).

%% Only its stack tells such an attempt from the handshake of a gateway that comes back. These are the names of private
%% functions, so tests/node/link_test.exs checks them on each release of OTP.
-spec is_dialling(pid()) -> boolean().
is_dialling(Owner) ->
    {backtrace, Stack} = process_info(Owner, backtrace),
    binary:match(Stack, [<<":do_setup">>, <<":handshake_we_started">>]) =/= nomatch.
