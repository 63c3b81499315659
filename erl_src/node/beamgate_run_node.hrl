%% The part of `beamgate run`'s agent that gives a VM without distribution a name on loopback (N-2102).

-define(HOLD_MS, 4000). % Below the five seconds for which application:set_env/3 waits.

%% Returns messages for the supervisor. The front does the work, so that a Node.start/2 beside it waits for its turn.
name_node(Port) ->
    {Boot, Kernel} = {self(), whereis(kernel_sup)},
    Front = spawn(fun() ->
                          {Stable, {Ours, Messages}} = holding_applications(fun() -> first_name(Kernel, Port) end),
                          Boot ! {self(), Messages},
                          front(Kernel, Ours, fun() -> holding_applications(fun() -> take_name(Kernel, Stable) end) end)
                  end),
    Monitor = monitor(process, Front),
    receive
        {Front, Told} -> demonitor(Monitor, [flush]), Told;
        {'DOWN', Monitor, _, _, Reason} -> _ = (catch register(kernel_sup, Kernel)), [no_node(Reason)]
    end.

first_name(Kernel, Port) ->
    become_kernel_sup(),
    _ = os:cmd("\"$BINDIR/epmd\" -daemon"),
    Stable = stable_name(Port),
    {Ours, Messages} = take_name(Kernel, Stable),
    Late = <<"the command may have begun before its node had a name, and seen nonode@nohost: give iex --sname">>,
    {Stable, {Ours, Messages ++ [{notice, Late} || Ours =/= none, has_command_begun()]}}.

%% Mix starts itself before it reads the project, and no line of a script runs before Elixir has translated it (N-2172).
has_command_begun() ->
    case lists:dropwhile(fun(Word) -> Word =/= "-S" end, init:get_plain_arguments()) of
        ["-S", "mix" | _] -> ets:member(ac_tab, {application_master, mix});
        _ -> erlang:module_loaded(elixir_erl_pass)
    end.

%% Under IEx, the command runs beside the agent. Applications keep the node name that they see, so none may start
%% meanwhile, and nobody may change the kernel's environment. The timeout ends a deadlock: the distribution's own start
%% may need the controller, as when it loads crypto.
holding_applications(Work) ->
    Holder = spawn(fun() -> receive after ?HOLD_MS -> ok end end),
    Monitor = monitor(process, Holder),
    register(beamgate_run_naming, Holder),
    try Work() after exit(Holder, kill), receive {'DOWN', Monitor, _, _, _} -> ok end end.

%% Runs in the controller.
await_name(Event) ->
    [receive {'DOWN', Monitor, _, _, _} -> ok end
     || needs_name(Event), not is_of_distribution(Event), Monitor <- [monitor(process, beamgate_run_naming)]].

is_of_distribution({in, {'$gen_call', {Caller, _}, _}}) -> Caller =:= whereis(net_kernel);
is_of_distribution(_) -> false.

needs_name({in, {'$gen_call', _, {start_application, _, _}}}) -> true;
needs_name({in, {'$gen_cast', {application_started, _, _}}}) -> true;
needs_name({in, {'$gen_call', _, {set_env, kernel, _, _, _}}}) -> true;
needs_name({in, {'$gen_call', _, {unset_env, kernel, _, _}}}) -> true;
needs_name({in, {'$gen_call', _, {set_env, Config, _}}}) -> lists:keymember(kernel, 1, Config);
needs_name(_) -> false.

%% With one scheduler and the highest priority, no other process runs while the name is free.
become_kernel_sup() ->
    _ = erlang:system_flag(multi_scheduling, block_normal),
    Priority = process_flag(priority, max),
    unregister(kernel_sup),
    register(kernel_sup, self()),
    _ = process_flag(priority, Priority),
    erlang:system_flag(multi_scheduling, unblock_normal).

%% Returns the supervisor of our distribution or `none`, and messages. Another VM of the command may take the name
%% between the question and the start.
take_name(Kernel, Stable) ->
    Start = fun(Name) -> with_cookie(fun() -> start_distribution(Kernel, list_to_atom(Name ++ "@127.0.0.1")) end) end,
    case lists:keymember(Stable, 1, epmd_names(200)) orelse Start(Stable) of
        {ok, Ours} ->
            {Ours, []};
        _ ->
            case Start(Stable ++ "-" ++ os:getpid()) of
                {ok, Ours} -> {Ours, [{notice, text(["the node's name has a suffix, since ", Stable, " still runs"])}]};
                {error, {already_started, _}} -> {none, []};
                {error, Reason} -> {none, [no_node(Reason)]}
            end
    end.

no_node(Reason) -> {error, text(io_lib:format("its VM cannot become a node: ~0tP", [Reason, 14]))}.

epmd_names(Tries) ->
    case erl_epmd:names({127, 0, 0, 1}) of
        {ok, Names} -> Names;
        _ when Tries =:= 0 -> [];
        _ -> receive after ?LOOK_MS -> epmd_names(Tries - 1) end
    end.

%% Containers differ in their host's name, and machines with one name in their id.
stable_name(Port) ->
    {ok, Folder} = file:get_cwd(),
    {ok, Host} = inet:gethostname(),
    Machine = case file:read_file("/etc/machine-id") of {ok, Id} -> Id; _ -> <<>> end,
    <<Hash:48, _/bits>> = erlang:md5(text([Host, 0, Machine, 0, Folder, 0, integer_to_list(Port)])),
    Project = case [C || C <- string:lowercase(filename:basename(Folder)), C >= $a andalso C =< $z orelse C =:= $_] of
                  [] -> "app";
                  Letters -> lists:sublist(Letters, 40)
              end,
    lists:flatten(io_lib:format("~s-~12.16.0b", [Project, Hash])).

%% This is what net_kernel:start/2 does, so Node.stop/0 works. That function would call front/3.
start_distribution(Kernel, Name) ->
    Options = #{name => Name, name_domain => longnames, clean_halt => false, supervisor => net_sup_dynamic},
    Interface = {env, kernel, inet_dist_use_interface},
    Before = ets:lookup(ac_tab, Interface),
    ets:insert(ac_tab, {Interface, {127, 0, 0, 1}}),
    Result = supervisor:start_child(Kernel, #{id => net_sup_dynamic, type => supervisor, shutdown => 1000,
                                              start => {erl_distribution, start_link, [Options]}}),
    _ = case Before of [] -> ets:delete(ac_tab, Interface); _ -> ets:insert(ac_tab, Before) end,
    Result.

%% Has the name kernel_sup, and passes all messages on. For the application's own Node.start/2, our distribution gives
%% way, and comes back if that call fails. A debug function could not remove the supervisor's child.
front(Kernel, Ours, Start) ->
    receive
        {'$gen_call', From, {start_child, #{id := net_sup_dynamic} = Child}} ->
            _ = whereis(net_sup) =:= Ours andalso supervisor:terminate_child(Kernel, net_sup_dynamic) =:= ok
                andalso supervisor:delete_child(Kernel, net_sup_dynamic),
            Result = supervisor:start_child(Kernel, Child),
            Next = case whereis(net_sup) of
                       undefined -> _ = (catch Start()), whereis(net_sup);
                       _ -> Ours
                   end,
            gen_server:reply(From, Result),
            front(Kernel, Next, Start);
        Message ->
            Kernel ! Message,
            front(Kernel, Ours, Start)
    end.

%% Erlang writes a cookie into HOME. Where it cannot, it gets one from the other folder in which it looks.
with_cookie(Start) ->
    File = filename:join(os:getenv("HOME", "/"), ".erlang.cookie"),
    Trial = File ++ "." ++ os:getpid(),
    Other = filename:join(filename:basedir(user_config, "erlang"), ".erlang.cookie"),
    case filelib:is_file(File) orelse filelib:is_file(Other) orelse file:write_file(Trial, <<>>) of
        true -> Start();
        ok -> _ = file:delete(Trial), Start();
        {error, _} -> with_temporary_cookie(Start, string:trim(os:cmd("mktemp -d 2>/dev/null")))
    end.

with_temporary_cookie(_, "") ->
    {error, 'neither HOME nor TMPDIR can take a cookie'};
with_temporary_cookie(Start, Folder) ->
    File = filename:join([Folder, "erlang", ".erlang.cookie"]),
    {ok, Random} = file:open("/dev/urandom", [read, raw, binary]),
    {ok, Bytes} = file:read(Random, 20),
    ok = file:close(Random),
    ok = filelib:ensure_dir(File),
    ok = file:write_file(File, binary:encode_hex(Bytes)),
    ok = file:change_mode(File, 8#400),
    Before = os:getenv("XDG_CONFIG_HOME"),
    os:putenv("XDG_CONFIG_HOME", Folder),
    Result = Start(),
    _ = case Before of false -> os:unsetenv("XDG_CONFIG_HOME"); _ -> os:putenv("XDG_CONFIG_HOME", Before) end,
    _ = file:del_dir_r(Folder),
    Result.
