%% Runs the calls that a gateway sends as a list, and returns the answers that wait as a list (08 §4.1 E). With erpc
%% alone the node writes to the link twice for each call, and those writes are most of what a small call costs.
%%
%% Each call has a process of its own, which runs erpc:execute_call/4 and is linked to nothing. The runner sends exactly
%% one answer() for each call, after its process has ended. The gateway bounds the unanswered calls, and so the mailbox.
-module(beamgate_runner).

-export([run/2]).
-export_type([to_runner/0, to_gateway/0]).

-include("beamgate_sys.hrl").

-type to_runner() :: {Runner :: tag(), [call()]}.
-type call() :: {tag(), module(), atom(), list()} | {tag(), module(), atom(), list(), TraceLabel :: binary()}.
-type to_gateway() :: {Runner :: tag(), [answer()]}
                    | {tag(), LargeEncodedExitReason :: binary()}.
-type answer() :: {tag(), EncodedExitReason :: binary()}
                | {tag(), sent}           % The exit reason was large, and comes by itself.
                | {tag(), system_limit}.  % Nothing has run.
-type tag() :: non_neg_integer().

%% A list of answers stays below 64 KiB, the least node.max_packet_bytes.
-define(SMALL_BYTES, 16384).
-define(BATCH_BYTES, 32768).
-define(ANSWER_OVERHEAD, 24).
-define(ONE_BY_ONE_US, 250).
-define(TURNS, 4).
-define(LONG_QUEUE, 256).

-record(runner, {gateway :: pid(), tag :: tag()}).

%% The runner has high priority, since on a busy node it would get no more time than each of its calls. It has no heap
%% limit, since it gets the reasons of crashes, and it traps exits, since a function may link itself to its parent.
-spec run(pid(), tag()) -> ok.
run(Gateway, Tag) ->
    put('$process_label', {beamgate, call_runner, node(Gateway)}),
    put(turns, 0),
    process_flag(max_heap_size, 0),
    process_flag(min_heap_size, 4096),
    process_flag(priority, high),
    process_flag(trap_exit, true),
    process_flag(message_queue_data, off_heap),
    monitor_node(node(Gateway), true),
    %% The gateway's monitor is gone if the link has been replaced since the spawn.
    {monitored_by, Watchers} = process_info(self(), monitored_by),
    case lists:member(Gateway, Watchers) of
        true -> loop(#runner{gateway = Gateway, tag = Tag}, [], 0);
        false -> ok
    end.

%% The process dictionary has the answers whose processes have not ended yet, by their tags.
-spec loop(#runner{}, [answer()], Bytes :: non_neg_integer()) -> ok.
loop(R, Answers, Bytes) when Bytes >= ?BATCH_BYTES ->
    flush(R, Answers);
loop(#runner{gateway = Gateway, tag = Own} = R, Answers, Bytes) ->
    receive
        {Tag, _, process, _, {Tag, Encoded}} when is_integer(Tag), is_binary(Encoded) ->
            add(R, Answers, Bytes, Tag, Encoded);
        {Tag, _, process, _, Reason} when is_integer(Tag) ->
            add(R, Answers, Bytes, Tag, case erase(Tag) of undefined -> encode(Reason); Encoded -> Encoded end);
        {answer, Tag, Encoded} when is_integer(Tag), is_binary(Encoded) ->
            put(Tag, Encoded),
            loop(R, Answers, Bytes);
        {Own, Calls} ->
            start_all(R, Calls, erlang:monotonic_time(microsecond) + ?ONE_BY_ONE_US),
            loop(R, Answers, Bytes);
        {nodedown, Node} when Node =:= node(Gateway) ->
            ok;
        {system, {_, _}, _} = Message ->
            answer_sys(Message, #{gateway => node(Gateway)}),
            loop(R, Answers, Bytes);
        _ ->
            garbage_collect(),
            loop(R, Answers, Bytes)
    after case Answers of [] -> infinity; _ -> 0 end ->
        flush(R, Answers)
    end.

%% On an idle node quick calls run one by one. A long run queue would wake more schedulers, which costs more.
-spec start_all(#runner{}, [call(), ...], UntilUs :: integer()) -> term().
start_all(R, [Call], _) ->
    start(R, Call);
start_all(R, [Call | Calls], Until) ->
    start(R, Call),
    _ = ready() =< 1 andalso erlang:monotonic_time(microsecond) < Until andalso yield(),
    start_all(R, Calls, Until).

%% A local fun still works after somebody has deleted the module.
-spec start(#runner{}, call()) -> term().
start(#runner{tag = Own} = R, Call) ->
    Tag = element(1, Call),
    try spawn_opt(erlang, apply, [fun call/2, [self(), Call]], [{monitor, [{tag, Tag}]}])
    catch error:system_limit -> send(R, {Own, [{Tag, system_limit}]})
    end.

%% After a large answer the runner collects its garbage, because an idle process would keep it.
-spec add(#runner{}, [answer()], non_neg_integer(), tag(), binary()) -> ok.
add(R, Answers, Bytes, Tag, Encoded) when byte_size(Encoded) =< ?SMALL_BYTES ->
    _ = Answers =:= [] andalso let_others_run(),
    loop(R, [{Tag, Encoded} | Answers], Bytes + byte_size(Encoded) + ?ANSWER_OVERHEAD);
add(R, Answers, Bytes, Tag, Encoded) ->
    send(R, {Tag, Encoded}),
    garbage_collect(),
    loop(R, [{Tag, sent} | Answers], Bytes + ?ANSWER_OVERHEAD).

%% Calls that are ready to run get one turn, so that their answers share the write. If the run queues are still long
%% after a few such turns, the node is busy, and nothing waits until they are short again.
-spec let_others_run() -> term().
let_others_run() ->
    Few = erlang:system_info(schedulers_online),
    _ = ready() > 0 andalso (ready() =< Few orelse get(turns) > 0) andalso give_way(ready()),
    put(turns, case ready() =< Few of true -> ?TURNS; false -> max(get(turns) - 1, 0) end).

%% A turn behind a long run queue can take seconds, in which the runner would start no call and send no answer.
-spec give_way(Ready :: non_neg_integer()) -> term().
give_way(Ready) when Ready > ?LONG_QUEUE -> receive after 1 -> ok end;
give_way(_) -> yield().

ready() -> statistics(total_run_queue_lengths).

yield() ->
    process_flag(priority, normal),
    erlang:yield(),
    process_flag(priority, high).

-spec flush(#runner{}, [answer()]) -> ok.
flush(R, Answers) ->
    send(R, {R#runner.tag, lists:reverse(Answers)}),
    loop(R, [], 0).

%% Another process waits for a busy link, so that new calls still start.
-spec send(#runner{}, to_gateway()) -> term().
send(#runner{gateway = Gateway}, Message) ->
    seq_trace:set_token([]),
    erlang:send(Gateway, Message, [noconnect, nosuspend]) =:= nosuspend andalso
        try spawn_opt(erlang, send, [Gateway, Message, [noconnect]], [{max_heap_size, 0}])
        catch error:system_limit -> erlang:send(Gateway, Message, [noconnect])
        end.

%% ---- the process of a call ----

-spec call(pid(), call()) -> no_return().
call(Runner, {Tag, Module, Function, Args, Label}) ->
    seq_trace:set_token(label, Label),
    call(Runner, {Tag, Module, Function, Args});
call(Runner, {Tag, Module, Function, Args}) ->
    try erpc:execute_call(Tag, Module, Function, Args)
    catch exit:Report -> exit(exit_reason(Runner, Tag, Report))
    end.

%% The call encodes its own answer, which spreads that work over the schedulers and keeps an answer that the gateway
%% cannot read from spoiling the others. The function has returned, so neither the heap limit nor a link that breaks
%% may take the answer meanwhile. Whoever else watches the process sees the reason that erpc gives.
-spec exit_reason(pid(), tag(), Report :: term()) -> term().
exit_reason(Runner, Tag, Report) ->
    process_flag(max_heap_size, 0),
    process_flag(trap_exit, true),
    Encoded = encode(Report),
    case process_info(self(), [links, monitored_by]) of
        [{_, []}, {_, [Runner]}] -> {Tag, Encoded};
        _ -> Runner ! {answer, Tag, Encoded}, Report
    end.

-spec encode(term()) -> binary().
encode(Term) -> term_to_binary(Term, [{minor_version, 2}]).
