%% A web server on an application's node, whose connections are held by a gateway. This module is its collector.
%%
%% Each gateway has one collector here, and each request has one process. That process calls the endpoint's call/2 as
%% any web server does. After an upgrade it stays, and drives the socket by the callbacks of WebSock. Only the collector
%% sends to the gateway, so a slow link suspends no process of the application. All processes end with the gateway.
%%
%% The types below are the whole protocol; docs/internals/spec/hosted-node.md has the reasons.
-module(beamgate_host).
-requires('Elixir.Phoenix.Endpoint').

-export([start/2, describe/1, collect/2]).
%% sys calls these.
-export([system_continue/3, system_terminate/4, system_code_change/4, format_status/2]).
-export_type([to_collector/0, to_client/0, to_gateway/0, request/0, last/0, headers/0, caller/0]).
-import(beamgate_host_owner, [conceal/0, dismiss/2]).
-include("beamgate_host.hrl").

%% The gateway chooses a new Id for each request. Header names are in lower case (A-072).
-type to_collector() :: {request, id(), Endpoint :: module(), request()}
                      | {probe, Endpoint :: module()}.          % One `ready` or `not_ready` follows (H-014).
-type request() :: #{method := binary(), scheme := http | https, host := binary(), port := inet:port_number(),
                     request_path := binary(), query_string := binary(), req_headers := headers(), body => binary(),
                     peer := #{address := inet:ip_address(), port := inet:port_number(), ssl_cert := binary() | nil},
                     sock => #{address := inet:ip_address(), port := inet:port_number()}, ssl => list() | nil,
                     wants_caller => true}.

%% Messages to the pid of `upgraded`.
-type to_client() :: {beamgate, opcode(), binary()}             % A frame from the client.
                   | {beamgate, written, pos_integer()}         % Credit for frames to the client (A-083).
                   | {beamgate, idle, Ms :: pos_integer()}      % The client has sent nothing for so long (A-088).
                   | {beamgate, view, {Tag :: integer(), Session :: binary(), Url :: binary()}} % See O-2701.
                   | {beamgate, leave, 0}                       % End behind the frames so far, with `left` (A-5320).
                   | {beamgate, gone, remote | timeout | draining | {error, term()}}. % The connection has ended.

-type to_gateway() :: {beamgate, Collector :: pid(), [item()]}. % Each client's items are in order.
-type item() :: {id(), {upgraded, pid(), headers(), options()}}
              | {id(), {session, pid(), binary() | nil}}        % The response opens long polling for this socket id.
              | {id(), {session, pid(), binary() | nil, caller()}} % The same, with wants_caller.
              | {id(), opcode(), binary()}                      % A frame. All frames are numbered, from 0.
              | {id(), non_neg_integer()}                       % The frame with this number, once more.
              | forget                                          % The numbers begin at 0 again.
              | ready | not_ready                               % The answer to a probe.
              | {id(), {credit, pos_integer()}}                 % Credit for frames from the client (A-081).
              | {id(), idle}                                    % The process has handled no frame for that time either.
              | {id(), {view, Tag :: integer(), binary()}}      % The module of the LiveView that is joined next.
              | {id(), too_large}                               % A frame or response exceeds max_frame_bytes.
              | {id(), last()}.                                 % Nothing follows for this Id.
-type last() :: {response, 100..999, headers(), binary()}
              | unavailable                                     % Nothing has run, so another node may be asked.
              | {close, 1000..4999, binary()}                   % 1006: no close frame, or status 500 before `upgraded`.
              | crashed                                         % As a close with 1011, but the handler has raised.
              | left                                            % The socket and its channels have ended, as asked.
              | leaving.                                        % The endpoint stops.
-type options() :: #{handler := module(), timeout => timeout(), timeout_code := 1000 | 1002, compress := boolean(),
                     validate_text := boolean(), max_frame_size => limit(), max_fragmented_message_size => limit(),
                     max_inflate_ratio => pos_integer(), id => binary(), serializer => module(), caller => caller()}.
-type caller() :: #{user_id := term(), term() => term()} | nil | invalid. % The assign `caller` (H-201).
-type limit() :: pos_integer() | infinity.
-type id() :: term().
-type opcode() :: text | binary | ping | pong.
-type headers() :: [{binary(), binary()}].

-define(BATCH_ITEMS, 1024).
-define(BATCH_BYTES, 4194304).
-define(KNOWN_FRAMES, 256).
-define(KNOWN_BYTES, 4194304).
-define(STALL_MS, 5000).
-define(IDLE_MS, 5000).

-record(link, {gateway, max_bytes, clients = #{}, servers = #{}, items = [], count = 0, bytes = 0,
               known = #{}, known_bytes = 0, newest}).

%% Starts the collector. No frame or response above max_frame_bytes is sent, and a batch has at most 4 MB more.
-spec start(pid(), #{max_frame_bytes := pos_integer()}) -> pid().
start(Gateway, #{max_frame_bytes := MaxBytes}) ->
    proc_lib:spawn_opt(?MODULE, collect, [Gateway, MaxBytes], [{message_queue_data, off_heap}]).

-spec describe(module() | undefined) -> {ok, map()} | {error | several | configured, binary()} | booting.
describe(Endpoint) -> beamgate_host_endpoint:describe(Endpoint).

-spec collect(pid(), pos_integer()) -> no_return().
collect(Gateway, MaxBytes) ->
    process_flag(trap_exit, true),
    group_leader(hd([Pid || Pid <- [whereis(user), whereis(init)], is_pid(Pid)]), self()),
    monitor(process, Gateway),
    put('$process_label', {beamgate, collector, node(Gateway)}),
    try loop(#link{gateway = Gateway, max_bytes = MaxBytes})
    catch error:Reason:Stack -> % The state and the arguments hold clients' requests and frames (A-2500).
        conceal(),
        Calls = [{M, F, if is_list(A) -> length(A); true -> A end, Place} || {M, F, A, Place} <- Stack],
        erlang:raise(error, if tuple_size(Reason) > 0 -> element(1, Reason); true -> Reason end, Calls)
    end.

-spec system_continue(pid(), term(), #link{}) -> no_return().
system_continue(_, _, L) -> loop(L).

-spec system_terminate(term(), pid(), term(), #link{}) -> no_return().
system_terminate(Reason, _, _, _) -> conceal(), dismiss(Reason, []).

-spec system_code_change(#link{}, module(), term(), term()) -> {ok, #link{}}.
system_code_change(L, _, _, _) -> {ok, L}.

-spec format_status(term(), list()) -> list().
format_status(_, [_, _, _, _, #link{gateway = Gateway, clients = Clients}]) ->
    [{data, [{"Gateway", node(Gateway)}, {"Clients", map_size(Clients)}]}].

%% The collector waits at normal priority and works at high priority, or it would starve on a busy node (A-084).
loop(#link{count = 0, known = Known} = L) ->
    process_flag(priority, normal),
    receive Message ->
        _ = is_probe(Message) orelse erlang:yield(), % Lets processes that are about to send get into this batch.
        process_flag(priority, high),
        work(take(Message, L))
    after case map_size(Known) of 0 -> infinity; _ -> ?IDLE_MS end ->
        Next = forget(L),
        garbage_collect(),
        loop(Next)
    end;
loop(L) ->
    work(L).

%% It waits again only with an empty mailbox or a full batch, since each wait costs turns of the run queue.
work(#link{count = Count, bytes = Bytes} = L) when Count >= ?BATCH_ITEMS; Bytes >= ?BATCH_BYTES ->
    loop(flush(L));
work(#link{count = Count} = L) ->
    receive Message -> work(take(Message, L))
    after 0 -> loop(case Count of 0 -> L; _ -> flush(L) end)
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
    check_code(),
    Client = #client{collector = self(), id = Id, max_bytes = L#link.max_bytes},
    Pid = proc_lib:spawn_link(beamgate_host_request, serve,
                              [Client, {Endpoint, maps:get(Endpoint, Servers, none)}, Request]),
    L#link{clients = Clients#{Pid => Id}};
take({probe, Endpoint}, #link{servers = Servers} = L) -> % The collector waits for no other process (A-086).
    check_code(),
    case Servers of
        #{Endpoint := #server{sentinel = Sentinel}} ->
            case is_process_alive(Sentinel) of
                true -> add(ready, 0, L);
                false -> add(not_ready, 0, L#link{servers = Servers#{Endpoint := none}})
            end;
        _ ->
            Collector = self(),
            spawn_link(fun() -> Collector ! {probed, beamgate_host_owner:first_probe(Endpoint, Collector)} end),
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
take({system, From, Request}, #link{count = Count} = L) -> % This does not return. The collector has no parent.
    Flushed = case Count of 0 -> L; _ -> flush(L) end,
    process_flag(priority, normal),
    sys:handle_system_msg(Request, From, self(), ?MODULE, [], Flushed);
take({'EXIT', Pid, _}, L) ->
    take({last, Pid, {close, 1006, <<>>}}, L);
take({'DOWN', _, process, _, _}, _) ->
    dismiss({shutdown, peer_closed}, []);
take(_, L) ->
    L.

%% The gateway loads its code again when the collector ends, so the collector ends if somebody has removed a module.
check_code() ->
    Modules = [?MODULE, beamgate_host_conn, beamgate_host_drainers, beamgate_host_endpoint, beamgate_host_notice,
               beamgate_host_request, beamgate_host_socket, beamgate_host_owner],
    lists:all(fun erlang:module_loaded/1, Modules) orelse exit({shutdown, code_removed}).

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
