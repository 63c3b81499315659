%% Encodes the items of an exposed stream (E-2364), in a process beside its relay, since an encoder may hang. The time
%% for that is not the producer's, so it is reported to the gateway, which moves the stream's timeout.
-module(beamgate_json_stream).

-export([item/3]).
-export_type([state/0]).

-define(REPORT_MS, 10).
%% A wait that has lasted longer shows that the node stood still, which does not use up the encoder's time.
-define(COUNTED_WAIT_US, 100_000).
%% After so many items in a row that went as they were, only one in so many is looked at.
-define(PLAIN_RUN, 32).
%% An encoder without work ends, so that a quiet stream holds neither its heap nor this code.
-define(IDLE_MS, 100).

-record(stream, {timeout_ms :: pos_integer(), encoder = none :: pid() | none, plain = 0 :: non_neg_integer(),
                 unreported_us = 0 :: integer()}).

%% The gateway gives the first state, which is the time for one item in milliseconds.
-type state() :: pos_integer() | #stream{}.

%% Returns what to send to Client in place of the item, and the state for the next item.
-spec item(term(), Client :: pid(), state()) -> {term(), state()}.
item(Item, Client, TimeoutMs) when is_integer(TimeoutMs) ->
    case erlang:system_info(max_heap_size) of
        #{size := 0} -> item(Item, Client, #stream{timeout_ms = TimeoutMs});
        _ -> {Item, TimeoutMs} % The encoding of a whole item might pass the node's heap limit (E-2363).
    end;
item(Item, Client, #stream{plain = Plain} = Stream) ->
    IsLookedAt = Plain < ?PLAIN_RUN orelse Plain rem ?PLAIN_RUN =:= 0,
    case IsLookedAt andalso beamgate_json_result:has_structs(Item) andalso encode(Item, Client, Stream) of
        {{ok, Encoded}, Next} -> {Encoded, Next#stream{plain = 0}};
        {unchanged, Next} -> {Item, Next#stream{plain = Plain + 1}};
        false -> {Item, Stream#stream{plain = Plain + 1}}
    end.

%% An encoder may have ended since its last item, so only the end of a new one is a failure.
-spec encode(term(), pid(), #stream{}) -> {{ok, term()} | unchanged, #stream{}}.
encode(Item, Client, #stream{encoder = none} = Stream) ->
    Encoder = spawn(fun() -> serve(beamgate_json:encoder(), Stream#stream.timeout_ms) end),
    case ask(Item, Client, Stream#stream{encoder = Encoder}) of
        {ended, Next} -> {{ok, beamgate_json_result:failure("the encoding of its structs was cut off")}, Next};
        Answered -> Answered
    end;
encode(Item, Client, Stream) ->
    case ask(Item, Client, Stream) of
        {ended, Next} -> encode(Item, Client, Next#stream{encoder = none});
        Answered -> Answered
    end.

%% No item may grow, since any number of them can wait in the gateway's backlog.
-spec serve(Encode :: fun((map()) -> term()), WaitMs :: pos_integer()) -> ok.
serve(Encode, WaitMs) ->
    receive
        {?MODULE, Alias, Item} ->
            Alias ! {Alias, beamgate_json_result:encode(Item, 0, Encode)},
            serve(Encode, ?IDLE_MS)
    after WaitMs -> ok
    end.

-spec ask(term(), pid(), #stream{}) -> {{ok, term()} | unchanged | ended, #stream{}}.
ask(Item, Client, #stream{encoder = Pid} = Stream) ->
    Now = erlang:monotonic_time(microsecond),
    Monitor = monitor(process, Pid, [{alias, reply_demonitor}]),
    Pid ! {?MODULE, Monitor, Item},
    await({Pid, Monitor}, Client, Now, Stream#stream.timeout_ms * 1000, Stream).

-spec await({pid(), reference()}, pid(), SinceUs :: integer(), LeftUs :: integer(), #stream{}) ->
          {{ok, term()} | unchanged | ended, #stream{}}.
await({Pid, Monitor}, _, _, Left, Stream) when Left =< 0 ->
    demonitor(Monitor, [flush]),
    receive {Monitor, _} -> ok after 0 -> ok end,
    exit(Pid, kill),
    Reason = "its structs were not encoded within the function's timeout or hook_timeout",
    {{ok, beamgate_json_result:failure(Reason)}, Stream};
await({_, Monitor} = Encoder, Client, Since, Left, Stream) ->
    Outcome = receive
        {Monitor, Encoded} -> Encoded;
        {'DOWN', Monitor, _, _, _} -> ended
    after ?REPORT_MS -> running
    end,
    Now = erlang:monotonic_time(microsecond),
    Next = Stream#stream{unreported_us = report(Client, Stream#stream.unreported_us + Now - Since)},
    case Outcome of
        running -> await(Encoder, Client, Now, Left - min(Now - Since, ?COUNTED_WAIT_US), Next);
        _ -> {Outcome, Next}
    end.

%% Returns the time that is left to report.
-spec report(pid(), Us :: integer()) -> integer().
report(_, Us) when Us < ?REPORT_MS * 1000 -> Us;
report(Client, Us) -> Client ! {'$encoding_us', Us}, 0.
