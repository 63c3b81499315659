%% Decides whether a stopping endpoint gives its clients notice (H-7200), and foretells that for the gateway (H-7207).
%%
%% During the notice the endpoint goes on confirming writes, and the application's save has to wait. Both are safe only
%% if the shutdown has done nothing yet. Any exemption from that rule loses confirmed writes in some application.
%%
%% A sentinel asks the gateways just before Phoenix's drainer runs, and again every 20 ms until none is busy. The oldest
%% sentinel of an endpoint asks, so the pages of all gateways have ended by then. In an endpoint without a web server,
%% each sentinel asks. A gateway without such clients answers at once.
-module(beamgate_host_notice).

-export([stop_endpoint/3, is_untouched/1, is_wanted/0, report_end/0, forecast/1]).

-define(LATE_MS, 3250). % A notice that began later could end after Fly.io's SIGKILL, which comes after 5 s.
-define(ASK_MS, 100). % A supervisor answers only when it has started all its children.
-define(SHARED, beamgate_drain_14329b06). % beamgate_drain's environment, which has this name in every release

-type obstacle() :: {children | applications | endpoints, Names :: [binary(), ...]}
                  | prep_stop | signal_handler | shutdown_func | no_signal | late | stopped | slow_drainer | unknown.

%%% The shutdown

%% Runs in each sentinel of an endpoint that is about to stop. Only the last one waits, and does so for all gateways.
-spec stop_endpoint(Endpoint :: pid(), beamgate_host_drainers:children(), IsLast :: boolean()) -> ok.
stop_endpoint(Endpoint, Siblings, IsLast) ->
    _ = is_untouched(Endpoint) andalso beamgate_host_drainers:run_slow(Endpoint, Siblings)
        andalso note_slow_drainer(),
    _ = IsLast andalso case is_wanted() andalso deeds(Endpoint) ++ signal_obstacles() of
                           false -> report_end();
                           [] -> tell_drain(await_clients);
                           [Obstacle | _] -> skip_notice(Endpoint, Obstacle)
                       end,
    ok.

%% A gateway asks for the notice only with drain.node_notice, and never that of `beamgate run`.
-spec is_wanted() -> boolean().
is_wanted() ->
    lists:any(fun(Gateway) -> persistent_term:get({?SHARED, holds_endpoints, Gateway}, false) end,
              beamgate_host_endpoint:waiting_gateways()).

%% A notice would come between that drainer's last clients and the application's save.
note_slow_drainer() ->
    report_end(),
    persistent_term:put({?SHARED, slow_drainer}, true).

%% Returns whether the node's shutdown has done nothing so far.
-spec is_untouched(Endpoint :: pid()) -> boolean().
is_untouched(Endpoint) -> deeds(Endpoint) =:= [].

-spec deeds(Endpoint :: pid()) -> [obstacle()].
deeds(Endpoint) ->
    try
        hooks(Endpoint) ++ other_endpoints(Endpoint)
            ++ [stopped || not lists:all(fun erlang:is_process_alive/1, persistent_term:get({?SHARED, witnesses}))]
            ++ [slow_drainer || persistent_term:get({?SHARED, slow_drainer}, false)]
    catch error:_ -> [unknown]
    end.

%% Code that calls System.stop/0, or handles the signal, may have saved already.
-spec signal_obstacles() -> [obstacle()].
signal_obstacles() ->
    case persistent_term:get({?SHARED, signalled}, never) of
        never -> [no_signal];
        Time -> [late || erlang:monotonic_time(millisecond) - Time > ?LATE_MS]
    end.

%% Another process logs, since a handler of the log may block.
-spec skip_notice(Endpoint :: pid(), obstacle()) -> term().
skip_notice(Endpoint, Obstacle) ->
    report_end(),
    Text = "beamgate: clients of channels get no notice, and reconnect as with Phoenix alone. reason=~ts",
    try has_channels(Endpoint) andalso spawn(logger, notice, [Text, [reason(Obstacle)]]) catch error:_ -> false end.

%% LiveViews never get a notice.
has_channels(Endpoint) ->
    {registered_name, Name} = process_info(Endpoint, registered_name),
    lists:any(fun({_, Socket, _}) -> beamgate_host_endpoint:has_channels(Socket) end, Name:'__sockets__'()).

%% Tells all gateways that an endpoint is about to close its sockets (H-7209). It waits for nothing.
-spec report_end() -> ok.
report_end() -> tell_drain(report_end).

%% The environment names beamgate_drain, if a gateway has asked the node to wait. Somebody may have removed that module.
-spec tell_drain(await_clients | report_end) -> ok.
tell_drain(Function) ->
    case application:get_env(?SHARED, notifier) of
        {ok, Drain} -> try Drain:Function() catch error:undef -> ok end;
        undefined -> ok
    end.

%%% What is known before the shutdown

%% Returns what will keep the endpoint from giving notice, and what to do about it. The texts may be empty.
-spec forecast(module()) -> #{why_no_notice := binary(), notice_hint := binary()}.
forecast(Name) ->
    Obstacles = try
                    Endpoint = whereis(Name),
                    named(children, later_children(Endpoint, supervisors(Endpoint))) ++ later_applications(Endpoint)
                        ++ hooks(Endpoint) ++ other_endpoints(Endpoint)
                        ++ [signal_handler || has_signal_handler()]
                catch _:_ -> [] % The gateway asks again in a few seconds.
                end,
    #{why_no_notice => join("; ", lists:map(fun reason/1, Obstacles)), notice_hint => advice(Obstacles)}.

%% beamgate_drain also clears the first key when it has waited at SIGTERM.
has_signal_handler() ->
    not (application:get_env(?SHARED, stops_at_sigterm, true) orelse application:get_env(?SHARED, has_waited, false)).

%% Nobody can tell what these callbacks have done. Each release of beamgate_drain is a shutdown_func too.
-spec hooks(Endpoint :: pid()) -> [obstacle()].
hooks(Endpoint) ->
    {ok, App} = application:get_application(Endpoint),
    Module = case application:get_key(App, mod) of
                 {ok, {application_starter, [Started, _]}} -> Started;
                 {ok, {Started, _}} -> Started
             end,
    IsOurs = fun({Replaced, _}) -> lists:prefix("beamgate_drain", atom_to_list(Replaced)) end,
    [prep_stop || erlang:function_exported(Module, prep_stop, 1)]
        ++ [shutdown_func || not lists:all(IsOurs, application:get_env(?SHARED, replaced, []))].

%% A notice would also move the clients of the other endpoints that a gateway serves, perhaps long before they stop.
-spec other_endpoints(Endpoint :: pid()) -> [obstacle()].
other_endpoints(Endpoint) ->
    named(endpoints, [inspect(Name) || Name <- lists:sort(registered()),
                                       erlang:function_exported(Name, '__sockets__', 0), Pid <- [whereis(Name)],
                                       is_pid(Pid), Pid =/= Endpoint, beamgate_host_owner:has_sentinel(Pid)]).

%% The controller lists its applications in the order in which it will stop them. A remote console starts iex.
-spec later_applications(Endpoint :: pid()) -> [obstacle()].
later_applications(Endpoint) ->
    {ok, Own} = application:get_application(Endpoint),
    Running = [App || {App, _, _} <- application:which_applications(?ASK_MS)],
    {Later, [Own | _]} = lists:splitwith(fun(App) -> App =/= Own end, Running),
    named(applications, [atom_to_binary(App) || App <- lists:reverse(Later), App =/= iex,
                                                is_pid(application_controller:get_master(App))]).

-spec supervisors(pid()) -> [pid()].
supervisors(Child) ->
    {dictionary, Keys} = process_info(Child, dictionary),
    Names = proplists:get_value('$ancestors', Keys),
    Ancestors = [if is_atom(Name) -> whereis(Name); true -> Name end || Name <- Names],
    lists:takewhile(fun is_supervisor/1, Ancestors).

is_supervisor(Pid) ->
    is_pid(Pid) andalso node(Pid) =:= node() andalso element(1, proc_lib:translate_initial_call(Pid)) =:= supervisor.

%% Names the children that stop first, on each level of the tree. A supervisor lists its youngest child first.
-spec later_children(Child :: pid(), Supervisors :: [pid()]) -> [binary()].
later_children(_, []) ->
    [];
later_children(Child, [Supervisor | Above]) ->
    Children = gen_server:call(Supervisor, which_children, ?ASK_MS),
    {Later, [_ | _]} = lists:splitwith(fun({_, Pid, _, _}) -> Pid =/= Child end, Children),
    [child_name(Id, Modules) || {Id, Pid, _, Modules} <- lists:reverse(Later), Id =/= undefined, is_pid(Pid)]
        ++ later_children(Supervisor, Above).

%% Any other id can hold a reference or a secret.
child_name(Id, _) when is_atom(Id) -> inspect(Id);
child_name(_, [Module | _]) -> inspect(Module);
child_name(_, _) -> <<"an unnamed child">>.

named(_, []) -> [];
named(Kind, Names) -> [{Kind, Names}].

%%% Texts

-spec reason(obstacle()) -> unicode:chardata().
reason({children, Names}) -> ["children follow the endpoint: ", join(", ", Names)];
reason({applications, Names}) -> ["applications have started after the endpoint's: ", join(", ", Names)];
reason({endpoints, Names}) -> ["another endpoint is served: ", join(", ", Names)];
reason(prep_stop) -> "the application has a prep_stop/1";
reason(signal_handler) -> "the application has a signal handler";
reason(shutdown_func) -> "the kernel has a shutdown_func";
reason(no_signal) -> "the stop did not begin with SIGTERM, or the application has a signal handler";
reason(late) -> "calls or pages have delayed the stop for too long";
reason(stopped) -> "a later child or another application has already stopped";
reason(slow_drainer) -> "a slow drainer has run";
reason(unknown) -> "it is unknown what has already stopped".

%% An application that cannot remove one of its obstacles gains nothing by removing the others.
-spec advice([obstacle()]) -> binary().
advice(Obstacles) ->
    case [Name || {children, Names} <- Obstacles, Name <- Names,
                  string:prefix(Name, "Absinthe.Subscription") =/= nomatch] of
        [] -> join("; ", lists:map(fun remedy/1, Obstacles));
        _ -> <<"change nothing: Absinthe.Subscription cannot start before its endpoint">>
    end.

-spec remedy(obstacle()) -> string().
remedy({children, _}) -> "list the endpoint last, unless one of these children needs it to start";
remedy({applications, _}) -> "add these applications to extra_applications, unless they depend on the endpoint's";
remedy({endpoints, _}) -> "serve one endpoint through the gateways, and list it last";
remedy(_) -> "move that callback's work to terminate/2 of a child before the endpoint".

join(Separator, Texts) -> unicode:characters_to_binary(lists:join(Separator, lists:uniq(Texts))).
inspect(Term) -> 'Elixir.Kernel':inspect(Term).
