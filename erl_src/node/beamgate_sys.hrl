%% Answers a system message, such as that of sys:get_state/1, for a process that is no behaviour and may be a script.
%% Since a script has no module, sys gets one without callbacks: it answers, stays while the process is suspended, and
%% then fails to call system_continue/3.
-spec answer_sys({system, {pid(), term()}, term()}, State :: term()) -> ok.
answer_sys({system, From, Request}, State) ->
    try sys:handle_system_msg(Request, From, self(), erlang, [], State) catch _:_ -> ok end,
    case Request of
        {terminate, Reason} -> exit(Reason);
        _ -> ok
    end.
