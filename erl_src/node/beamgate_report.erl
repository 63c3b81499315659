%% With requests.report_exceptions, the gateway evaluates this on the node where a function has crashed. It logs the
%% crash as Elixir logs that of a process, so that error trackers see it (E-209).
-module(beamgate_report).

-export([crash/5]).
-scripts([crash/5]).

%% Suppressed counts the function's crashes that were not reported since the last report.
-spec crash(term(), RequestId :: binary(), Service :: binary(), RequestType :: binary(), non_neg_integer()) -> ok.
crash(Exit, RequestId, Service, RequestType, Suppressed) ->
    %% Logger would forward the event to the node of the group leader, which is the gateway.
    group_leader(hd([Pid || Name <- [user, init], Pid <- [whereis(Name)], is_pid(Pid)]), self()),
    {Kind, Reason, Stack} = classify(Exit),
    Metadata = #{crash_reason => {Reason, Stack}, request_id => printable(RequestId), service => Service,
                 request_type => RequestType},
    More = [io_lib:format(" (and ~b times unreported)", [Suppressed]) || Suppressed > 0],
    logger:error("~ts/~ts crashed in a call from beamgate~ts~n~ts",
                 [printable(Service), printable(RequestType), More, format(Kind, Reason, Stack)], Metadata).

-spec classify(term()) -> {error | exit, term(), list()}.
classify({'$unencodable', Why}) ->
    Message = <<"the function has run, but its result cannot be sent: ", Why/binary>>,
    {error, #{'__struct__' => 'Elixir.RuntimeError', '__exception__' => true, message => Message}, []};
classify({Error, [{_, _, _, _} | _] = Stack}) ->
    Frames = [{M, F, if is_list(Args) -> length(Args); true -> Args end, lists:keydelete(error_info, 1, Place)}
              || {M, F, Args, Place} <- Stack, is_list(Place)],
    {error, elixir(normalize, [error, Error, Stack], Error), Frames};
classify({Reason, {M, F, Args}}) when is_atom(M), is_atom(F), is_list(Args) ->
    {exit, Reason, [{M, F, length(Args), []}]};
classify(Reason) ->
    {exit, Reason, []}.

-spec format(error | exit, term(), list()) -> unicode:chardata().
format(Kind, Reason, Stack) ->
    elixir(format, [Kind, Reason, Stack], io_lib:format("~tP", [{Reason, Stack}, 40])).

%% A node may run Erlang alone.
-spec elixir(atom(), list(), Otherwise :: term()) -> term().
elixir(Function, Args, Otherwise) ->
    try apply('Elixir.Exception', Function, Args) catch _:_ -> Otherwise end.

%% A client chooses the request's id, and must not write lines of its own into the log.
-spec printable(binary()) -> binary().
printable(Text) ->
    Start = binary:part(Text, 0, min(byte_size(Text), 200)),
    << <<(if C < 32; C > 126 -> $?; true -> C end)>> || <<C>> <= Start >>.
