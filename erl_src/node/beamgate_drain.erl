%% Makes a node that stops in order wait for the gateways' calls, before its applications stop (E-2210).
%% call_drain.c is the other side.
%%
%% The wait is the kernel's shutdown_func, so it covers SIGTERM and init:stop/0 and needs no process. The environment of
%% an application with this module's name has an entry for each gateway, and the functions that this one has replaced.
-module(beamgate_drain).

-export([enlist/3, stop/1]).
-export_type([to_gateway/0, to_node/0]).

%% The gateway answers each question at once. During `finish` it still sends calls that no other node can take.
-type to_gateway() :: {tag(), {phase(), pid(), reference()}}.
-type to_node() :: {reference(), busy | done}.
-type phase() :: finish | close.
-type tag() :: non_neg_integer().
-type gateway() :: {pid(), tag(), TimeoutMs :: pos_integer()}.

-define(PAUSE_MS, 20).
-define(SILENT_MS, 2000).

-spec enlist(pid(), tag(), TimeoutMs :: pos_integer()) -> ok.
enlist(Gateway, Tag, TimeoutMs) ->
    _ = [application:unset_env(?MODULE, node(Pid))
         || {Pid, _, _} <- gateways(), not lists:member(node(Pid), nodes(connected))],
    application:set_env(?MODULE, node(Gateway), {Gateway, Tag, TimeoutMs}),
    case application:get_env(kernel, shutdown_func, none) of
        {?MODULE, stop} -> ok;
        {_, _} = Other -> install(lists:usort([Other | replaced()]));
        _ -> install(replaced())
    end.

install(Replaced) ->
    application:set_env(?MODULE, replaced, Replaced),
    application:set_env(kernel, shutdown_func, {?MODULE, stop}).

replaced() -> application:get_env(?MODULE, replaced, []).

-spec gateways() -> [gateway()].
gateways() -> [Gateway || {_, {_, _, _} = Gateway} <- application:get_all_env(?MODULE)].

%% Runs in the application controller. A replaced function may be this one of another release, and call this one back.
%% Any other reason than shutdown means that a permanent application has ended, which is no orderly stop.
-spec stop(Reason :: term()) -> ok.
stop(Reason) ->
    case put(?MODULE, has_run) of
        undefined ->
            _ = Reason =:= shutdown andalso drain(gateways()),
            lists:foreach(fun({M, F}) -> try M:F(Reason) catch _:_ -> ok end end, replaced());
        has_run ->
            ok
    end.

%% Each gateway keeps to its own timeout, so the deadline is only a safeguard.
-spec drain([gateway()]) -> [gateway()].
drain(Gateways) ->
    Deadline = now_ms() + lists:max([0 | [Ms || {_, _, Ms} <- Gateways]]) + 10 * ?PAUSE_MS,
    await(close, await(finish, Gateways, Deadline), Deadline).

%% Asks until no gateway is busy, and returns those that still answer.
-spec await(phase(), [gateway()], Deadline :: integer()) -> [gateway()].
await(Phase, Gateways, Deadline) ->
    Asked = [{Gateway, Ref} || Gateway <- Gateways, Ref <- [make_ref()], ask(Phase, Gateway, Ref)],
    Until = min(now_ms() + ?SILENT_MS, Deadline),
    Answers = [{Gateway, receive {Ref, Answer} -> Answer after max(Until - now_ms(), 0) -> silent end}
               || {Gateway, Ref} <- Asked],
    Left = [Gateway || {Gateway, Answer} <- Answers, Answer =/= silent],
    case lists:keymember(busy, 2, Answers) andalso now_ms() < Deadline of
        true -> receive after ?PAUSE_MS -> await(Phase, Left, Deadline) end;
        false -> Left
    end.

%% Another process waits for a busy link.
-spec ask(phase(), gateway(), reference()) -> boolean().
ask(Phase, {Pid, Tag, _}, Ref) ->
    Question = {Tag, {Phase, self(), Ref}},
    case erlang:send(Pid, Question, [noconnect, nosuspend]) of
        nosuspend ->
            try spawn(erlang, send, [Pid, Question, [noconnect]]) of _ -> true catch error:system_limit -> false end;
        Outcome ->
            Outcome =:= ok
    end.

now_ms() -> erlang:monotonic_time(millisecond).
