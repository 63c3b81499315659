%% Keeps the answers of beamgate_docs.erl, since any client can cause its questions (S-8101).
%%
%% An answer is kept with the facts from which it was made, and is given again while all of them hold. A fact is the
%% stamp of a module, or what an encoder writes for one struct. The stamps alone are not enough, because an encoder may
%% call any module, read a setting, or fail while the application starts.
%%
%% The services of an application lead to the same structs, and the workers of a gateway ask for the same services. So a
%% look at a fact serves each round of questions that has begun before it, and all questions share what has been decoded
%% from a file. A table holds both for a few seconds.
-module(beamgate_docs_cache).

-export([answer/3, observe/1, decoded/3, once/2]).

-define(TABLE, ?MODULE).
-define(TABLE_MS, 10000).
%% An encoder may hang, so a question holds up those about other modules only for a turn. Those about its own module
%% wait for its end, and a question is killed when its life is over.
-define(TURN_MS, 1000).
-define(LIFE_MS, 300000).
-define(RENEWAL_S, 60).

-type fact() :: {stamp, module()} | {written, term()}.
%% The gateway's number for questions that may all be answered as of the first of them, or `none`.
-type round() :: integer() | none.

%% Returns the kept answer to the question, or else what Describe returns.
-spec answer(Question :: term(), round(), Describe :: fun(() -> binary())) -> binary().
answer(Question, Round, Describe) ->
    put(is_in_round, Round =/= none),
    put(round_began, shared({round, Round}, fun() -> {true, now_mark()} end)),
    Answer = fun() -> kept_or_new({beamgate_answer, ?MODULE, Question}, Describe) end,
    %% The workers of all gateways ask the same at the same time, and only the first one does the work.
    Name = list_to_atom("beamgate_describes_" ++ integer_to_list(erlang:phash2(Question))),
    with_lock(Name, fun hold_for_life/1, fun() ->
        case Round of
            none -> Answer();
            _ -> with_lock(beamgate_describes_any, fun hold_for_a_turn/1, Answer)
        end
    end).

-spec kept_or_new(Key :: term(), fun(() -> binary())) -> binary().
kept_or_new(Key, Describe) ->
    {Json, Stamps, Probes, KeptAt} = persistent_term:get(Key, {none, [], [], 0}),
    Holds = fun({Fact, Value}) -> current(Fact) =:= Value end,
    case Json =/= none andalso lists:all(Holds, Stamps) andalso lists:all(Holds, Probes) of
        true -> Json;
        false ->
            New = Describe(),
            Facts = [{Fact, Value} || {{fact, Fact}, Value} <- get()],
            {NewStamps, NewProbes} = lists:partition(fun({{Kind, _}, _}) -> Kind =:= stamp end, Facts),
            Now = erlang:monotonic_time(second),
            %% Replacing a term costs a scan of all processes, and an encoder that signs a URL never writes the same.
            IsFutile = New =:= Json andalso NewStamps -- Stamps =:= [] andalso Now < KeptAt + ?RENEWAL_S,
            _ = IsFutile orelse persistent_term:put(Key, {New, NewStamps, NewProbes, Now}),
            New
    end.

%% Returns the value of a fact, and notes that the answer depends on it.
-spec observe(fact()) -> term().
observe(Fact) -> once({fact, Fact}, fun() -> current(Fact) end).

-spec current(fact()) -> term().
current(Fact) ->
    Began = get(round_began),
    case lookup(Fact) of
        [{_, {At, Value}}] when At > Began -> Value;
        _ ->
            At = now_mark(),
            Value = look_at(Fact),
            insert(Fact, {At, Value}),
            Value
    end.

-spec now_mark() -> integer().
now_mark() -> erlang:unique_integer([monotonic]).

-spec look_at(fact()) -> term().
look_at({stamp, Module}) -> element(1, beamgate_docs_code:read(Module));
look_at({written, Struct}) -> try {ok, beamgate_json:written(Struct)} catch _:_ -> error end.

%% Returns what Decode makes of a module's file, which is empty if there is none. What names that result. The stamp is
%% taken first, so that a file which changes meanwhile is read again the next time.
-spec decoded(What :: atom(), module(), Decode :: fun((binary()) -> Value)) -> Value.
decoded(What, Module, Decode) ->
    once({What, Module}, fun() ->
        Stamp = observe({stamp, Module}),
        shared({What, Module, Stamp}, fun() ->
            {Now, Beam} = beamgate_docs_code:read(Module),
            {Now =:= Stamp, Decode(Beam)}
        end)
    end).

%% Computes a value once for this question.
-spec once(Key :: term(), fun(() -> Value)) -> Value.
once(Key, Compute) ->
    case get(Key) of
        undefined ->
            Value = Compute(),
            put(Key, Value),
            Value;
        Value -> Value
    end.

%%% What the questions of rounds share. The table may end at any moment.

-spec shared(Key :: term(), fun(() -> {MayShare :: boolean(), Value})) -> Value.
shared(Key, Find) ->
    case lookup(Key) of
        [{_, Value}] -> Value;
        _ ->
            {MayShare, Value} = Find(),
            _ = MayShare andalso insert(Key, Value),
            Value
    end.

-spec lookup(Key :: term()) -> [{term(), term()}] | boolean().
lookup(Key) -> is_in_round() andalso try ets:lookup(?TABLE, Key) catch error:badarg -> open_table() end.

-spec insert(Key :: term(), term()) -> boolean().
insert(Key, Value) -> is_in_round() andalso try ets:insert(?TABLE, {Key, Value}) catch error:badarg -> false end.

-spec is_in_round() -> boolean().
is_in_round() -> get(is_in_round) =:= true.

-spec open_table() -> boolean().
open_table() ->
    try ets:give_away(ets:new(?TABLE, [named_table, public]), spawn(timer, sleep, [?TABLE_MS]), none)
    catch error:badarg -> false % Another question has just opened it.
    end.

%%% Locks. A lock is the name of a process, which ends at the latest with the work or with its caller.

-spec with_lock(atom(), Hold :: fun((Caller :: pid()) -> term()), fun(() -> Value)) -> Value.
with_lock(Name, Hold, Work) ->
    Caller = self(),
    Holder = spawn(fun() -> monitor(process, Caller), Hold(Caller) end),
    acquire(Name, Holder),
    Holder ! acquired,
    try Work() after Holder ! done end.

-spec hold_for_a_turn(Caller :: pid()) -> ok.
hold_for_a_turn(Caller) ->
    receive
        acquired -> receive _ -> ok after ?TURN_MS -> ok end;
        {'DOWN', _, _, Caller, _} -> ok
    end.

%% The life includes the wait for the lock, so that questions do not pile up behind an encoder that always hangs.
-spec hold_for_life(Caller :: pid()) -> true.
hold_for_life(Caller) ->
    _ = erlang:send_after(?LIFE_MS, self(), overdue),
    receive
        overdue -> exit(Caller, kill);
        done -> true;
        {'DOWN', _, _, Caller, _} -> true
    end.

-spec acquire(atom(), pid()) -> true.
acquire(Name, Holder) ->
    try register(Name, Holder)
    catch error:badarg ->
        Monitor = monitor(process, Name),
        receive {'DOWN', Monitor, _, _, _} -> acquire(Name, Holder) end
    end.
