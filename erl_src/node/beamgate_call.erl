%% Says for remote_call.c what a SPAWN_REQUEST of erpc:execute_call/4 cannot say alone (D-1401 D). These expressions
%% go with every such call, so they are short and call no local function, which would cost erl_eval a fun.
-module(beamgate_call).

-export([run/1, run_and_send/2]).
-scripts([run/1, run_and_send/2]).

%% For a node whose user process the gateway does not know.
-spec run(Arguments :: list()) -> term().
run(Arguments) ->
    catch group_leader(whereis(user), self()),
    apply(erpc, execute_call, Arguments).

%% The worker sends its result and ends normally, so the processes that are linked to it live on.
-spec run_and_send(pid(), Arguments :: list()) -> term().
run_and_send(Gateway, Arguments) ->
    catch group_leader(whereis(user), self()),
    try apply(erpc, execute_call, Arguments)
    catch exit:{T, return, V} -> Gateway ! {T, V};
          exit:{T, throw, V} -> Gateway ! {T, V}
    end.
