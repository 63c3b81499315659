%% Runs the calls that a gateway sends as a list, and returns the answers that wait as a list (08 §4.1 E). With erpc
%% alone the node writes to the link twice for each call, and those writes are most of what a small call costs.
%%
%% Each call has a process of its own, which runs erpc:execute_call/4 and is linked to nothing. The runner sends exactly
%% one answer() for each call, and the gateway bounds the unanswered calls, which bounds the mailbox.
-module(beamgate_runner).

-export([run/2]).
-export_type([to_runner/0, to_gateway/0]).

-type to_runner() :: {Runner :: tag(), [call()]}.
-type call() :: {tag(), module(), atom(), list()} | {tag(), module(), atom(), list(), TraceLabel :: binary()}.
-type to_gateway() :: {Runner :: tag(), [answer()]}
                    | {tag(), LargeExitReason :: term()}.
-type answer() :: {tag(), EncodedExitReason :: binary()}
                | {tag(), sent}           % The exit reason was large, and has come by itself.
                | {tag(), system_limit}.  % Nothing has run.
-type tag() :: non_neg_integer().

%% A list of answers stays below 64 KiB, the least node.max_packet_bytes.
-define(SMALL_BYTES, 16384).
-define(BATCH_BYTES, 32768).
-define(ANSWER_OVERHEAD, 24).
%% erlang:external_size/1 does not yield, so it is kept from a heap of more words than this.
-define(MEASURED_WORDS, 1000000).

-record(runner, {gateway :: pid(), tag :: tag()}).

%% The runner has high priority, since on a busy node it would get no more time than each of its calls.
-spec run(pid(), tag()) -> ok.
run(Gateway, Tag) ->
    put('$process_label', {beamgate, call_runner, node(Gateway)}),
    process_flag(priority, high),
    process_flag(message_queue_data, off_heap),
    process_flag(min_heap_size, 4096),
    monitor_node(node(Gateway), true),
    %% The gateway's monitor is gone if the link has been replaced since the spawn.
    {monitored_by, Watchers} = process_info(self(), monitored_by),
    case lists:member(Gateway, Watchers) of
        true -> loop(#runner{gateway = Gateway, tag = Tag}, 0, [], 0);
        false -> ok
    end.

%% The process dictionary has the monitor of each running call, by its tag.
-spec loop(#runner{}, Running :: non_neg_integer(), [answer()], Bytes :: non_neg_integer()) -> ok.
loop(R, Running, Answers, Bytes) when Bytes >= ?BATCH_BYTES ->
    flush(R, Running, Answers);
loop(#runner{gateway = Gateway, tag = Own} = R, Running, Answers, Bytes) ->
    receive
        {Tag, _, process, _, Reason} when is_integer(Tag) ->
            erase(Tag),
            _ = Answers =:= [] andalso Running > 1 andalso let_others_run(),
            add(R, Running - 1, Answers, Bytes, answer(R, Tag, Reason));
        {Own, Calls} ->
            start(R, Running, Answers, Bytes, Calls);
        {sent, Tag, Worker} when is_integer(Tag), is_pid(Worker) ->
            demonitor(erase(Tag), [flush]),
            Worker ! {released, Tag},
            add(R, Running - 1, Answers, Bytes, {Tag, sent});
        {nodedown, Node} when Node =:= node(Gateway) ->
            ok;
        _ ->
            loop(R, Running, Answers, Bytes)
    after case Answers of [] -> infinity; _ -> 0 end ->
        flush(R, Running, Answers)
    end.

%% Calls that are ready to run get one turn, so that their answers share the write.
-spec let_others_run() -> term().
let_others_run() ->
    process_flag(priority, normal),
    erlang:yield(),
    process_flag(priority, high).

-spec start(#runner{}, non_neg_integer(), [answer()], non_neg_integer(), [call()]) -> ok.
start(R, Running, Answers, Bytes, []) ->
    loop(R, Running, Answers, Bytes);
start(R, Running, Answers, Bytes, Calls) when Bytes >= ?BATCH_BYTES ->
    send(R, Answers),
    start(R, Running, [], 0, Calls);
start(#runner{gateway = Gateway} = R, Running, Answers, Bytes, [Call | Calls]) ->
    Tag = element(1, Call),
    %% A local fun still works after somebody has deleted the module.
    try spawn_opt(erlang, apply, [fun call/3, [Gateway, self(), Call]], [{monitor, [{tag, Tag}]}]) of
        {_, Monitor} ->
            put(Tag, Monitor),
            start(R, Running + 1, Answers, Bytes, Calls)
    catch error:system_limit ->
        start(R, Running, [{Tag, system_limit} | Answers], Bytes + ?ANSWER_OVERHEAD, Calls)
    end.

-spec answer(#runner{}, tag(), ExitReason :: term()) -> answer().
answer(_, Tag, {Tag, Encoded} = Answer) when is_binary(Encoded) ->
    Answer;
answer(#runner{gateway = Gateway}, Tag, Reason) ->
    case is_small(Reason) of
        true -> {Tag, encode(Reason)};
        false -> erlang:send(Gateway, {Tag, Reason}, [noconnect]), {Tag, sent}
    end.

-spec add(#runner{}, non_neg_integer(), [answer()], non_neg_integer(), answer()) -> ok.
add(R, Running, Answers, Bytes, {_, Encoded} = Answer) when is_binary(Encoded) ->
    loop(R, Running, [Answer | Answers], Bytes + byte_size(Encoded) + ?ANSWER_OVERHEAD);
add(R, Running, Answers, Bytes, Answer) ->
    loop(R, Running, [Answer | Answers], Bytes + ?ANSWER_OVERHEAD).

-spec flush(#runner{}, non_neg_integer(), [answer()]) -> ok.
flush(R, Running, Answers) ->
    send(R, Answers),
    loop(R, Running, [], 0).

%% Another process waits for a busy link, so that new calls still start.
-spec send(#runner{}, [answer()]) -> term().
send(#runner{gateway = Gateway, tag = Tag}, Answers) ->
    seq_trace:set_token([]),
    Message = {Tag, lists:reverse(Answers)},
    case erlang:send(Gateway, Message, [noconnect, nosuspend]) of
        nosuspend ->
            try spawn(erlang, send, [Gateway, Message, [noconnect]])
            catch error:system_limit -> erlang:send(Gateway, Message, [noconnect])
            end;
        Outcome ->
            Outcome
    end.

%% ---- the process of a call ----

-spec call(pid(), pid(), call()) -> no_return().
call(Gateway, Runner, {Tag, Module, Function, Args, Label}) ->
    seq_trace:set_token(label, Label),
    call(Gateway, Runner, {Tag, Module, Function, Args});
call(Gateway, Runner, {Tag, Module, Function, Args}) ->
    try erpc:execute_call(Tag, Module, Function, Args)
    catch exit:Report -> exit(exit_reason(Gateway, Runner, Tag, Report))
    end.

%% The call encodes its own answer, which spreads that work over the schedulers and keeps an answer that the gateway
%% cannot read from spoiling the others. Whoever else watches the process sees the reason that erpc gives.
-spec exit_reason(pid(), pid(), tag(), Report :: term()) -> term().
exit_reason(Gateway, Runner, Tag, Report) ->
    [{_, Words}, {_, Links}, {_, Watchers}] = process_info(self(), [total_heap_size, links, monitored_by]),
    case Words =< ?MEASURED_WORDS andalso is_small(Report) of
        true when Links =:= [], Watchers =:= [Runner] -> {Tag, encode(Report)};
        true -> Report;
        false -> send_large(Gateway, Runner, Tag, Report), Report
    end.

%% The runner drops its monitor before the process ends, or it would get a copy of the reason. The function has
%% returned, so a link that breaks during the wait must not take its answer.
-spec send_large(pid(), pid(), tag(), Report :: term()) -> ok.
send_large(Gateway, Runner, Tag, Report) ->
    process_flag(trap_exit, true),
    erlang:send(Gateway, {Tag, Report}, [noconnect]),
    Monitor = monitor(process, Runner),
    Runner ! {sent, Tag, self()},
    receive
        {released, Tag} -> ok;
        {'DOWN', Monitor, _, _, _} -> ok
    end.

-spec is_small(term()) -> boolean().
is_small(Term) -> erlang:external_size(Term) =< ?SMALL_BYTES.

-spec encode(term()) -> binary().
encode(Term) -> term_to_binary(Term, [{minor_version, 2}]).
