%% This part of beamgate_import.erl turns the library's application environment into options. Each setting is carried
%% over, means nothing here, or shuts the file (N-3512).

%% Returns the value at the path as a list of one, or [].
-spec env([atom()]) -> [term()].
env(Path) -> find(Path, application:get_all_env(phoenix_gen_api)).

-spec is_set([atom()]) -> boolean().
is_set(Path) -> [Value || Value <- env(Path), Value =/= false, Value =/= #{}] =/= [].

%% Returns the settings that become an option of the section as they are.
-spec plain_settings() -> [{Section :: atom(), Option :: atom(), Path :: [atom()]}].
plain_settings() ->
    [{pull, timeout_ms, [gen_api, pull_timeout]}, {pull, interval_ms, [gen_api, pull_interval]},
     {push, reject_downgrades, [reject_config_downgrades]},
     {rate_limiter, enabled, [rate_limiter, enabled]}, {rate_limiter, fail_open, [rate_limiter, fail_open]},
     {requests, detail_error, [detail_error]}, {requests, allow_client_version, [allow_client_version]},
     {requests, max_payload_bytes, [request, max_payload_bytes]},
     {requests, async_limit, [worker_pool, async_pool_size]}, {requests, async_queue, [worker_pool, max_queue_size]}]
    ++ [{requests, Key, [argument_handler, Key]} || Key <- [string_max_bytes, list_max_items, map_max_items]]
    %% The library ignores relay_limits that are not a map.
    ++ [{relay_groups, Key, [relay_limits, Key]}
        || #{} <- env([relay_limits]), Key <- [max_group_size, max_message_bytes, max_recipients]].

-spec options(Section :: atom()) -> [entry()].
options(Section) ->
    [{Option, Value} || {Its, Option, Path} <- plain_settings(), Its =:= Section, Value <- env(Path), is_plain(Value)].

-spec is_plain(term()) -> boolean().
is_plain(Value) -> is_integer(Value) orelse is_boolean(Value).

%% Returns why the file must be shut: the settings that may restrict something, and that no other function here reads.
-spec lost_settings() -> [Why :: iodata()].
lost_settings() ->
    Read = [[push_token], [admin_actions], [protect_config_puller], [config_source_binding], [service_owners],
            [mfa_allowlist], [pull_node_allowlist], [relay_trust_mode], [relay_limits], [max_configs_per_service],
            [gen_api, service_configs]
            | [[rate_limiter, Key] || Key <- [global_limits, api_limits, ip_address_source]]],
    %% These tune processes, tables and logs that beamgate does not have.
    Meaningless = [[client_mode], [protect_internal_tables], [config_failed_cleanup_interval], [tracer],
                   [trace_capture_args], [log_verbose_payloads]]
        ++ [[worker_pool, Key] || Key <- [stream_pool_size, circuit_breaker_threshold, circuit_breaker_cooldown]]
        ++ [[rate_limiter, Key] || Key <- [instance_count, routing_strategy, timeout, cleanup_interval,
                                           max_rate_limit_keys, max_rate_limit_key_bytes]],
    Known = Read ++ Meaningless ++ [Path || {_, _, Path} <- plain_settings()],
    Named = fun(Path) -> ["The setting ", lists:join(" ", lists:map(fun quoted/1, Path))] end,
    [[Named(Path), " is unknown to this import. If it restricts something, set its option of docs/configuration.md."]
     || Path <- setting_paths(), is_set(Path), not lists:any(fun(Start) -> lists:prefix(Start, Path) end, Known)]
    ++ [[Named(Path), " is neither an integer nor a boolean. Write its value as ",
         text(Section), ".", text(Option), "."]
        || {Section, Option, Path} <- plain_settings(), Value <- env(Path), not is_plain(Value)].

-spec setting_paths() -> [[atom()]].
setting_paths() ->
    lists:append([case if is_map(Value) -> maps:to_list(Value); true -> Value end of
                      [{_, _} | _] = Pairs -> [[Key, Inner] || {Inner, _} <- Pairs];
                      [] -> [];
                      _ -> [[Key]]
                  end || {Key, Value} <- lists:sort(application:get_all_env(phoenix_gen_api))]).

%% The library applies its allowlist to lists of nodes, and beamgate also to the answers of nodes functions (S-065).
-spec pull([pull()]) -> [entry()].
pull(Pulls) ->
    Found = [text(Node) || {#{nodes := {_, _, _} = Function}, _} <- Pulls, Node <- resolve(Function)],
    HasFunctions = [S || {#{nodes := {_, _, _}} = S, _} <- Pulls] =/= [],
    Allowlist = fun([]) ->
                        shut("pull_node_allowlist is empty, and an empty node_allowlist would allow every node. Write "
                             "node_allowlist: [NODE, ...] here, with the nodes that beamgate may pull from.");
                   (Nodes) ->
                        [{node_allowlist, Nodes}
                         | [{note, "pull.node_allowlist also holds for the answers of nodes functions, and has "
                                   "today's. If deploys rename those nodes, add a pattern to it."} || HasFunctions]]
                end,
    options(pull) ++ [E || Listed <- env([pull_node_allowlist]), is_list(Listed),
                           E <- Allowlist(lists:usort(lists:map(fun text/1, Listed) ++ Found))].

-spec push([term()], flags()) -> [entry()].
push(Pushed, Flags) ->
    IsRefused = not lists:member(push_config, first(env([admin_actions]), [push_config])),
    Names = lists:join(", ", [quoted(S) || S <- lists:sort(Pushed)]),
    [E || IsRefused, E <- [{comment, "This also refuses ConfigPuller.add and force_pull by rpc."}, {enabled, false}]]
    ++ shut_for([["admin_actions lacks push_config, although these services have pushed: ", Names, ". If they shall go "
                  "on, delete `enabled: false`."] || IsRefused, Pushed =/= []]
                ++ [[quoted(Key), " limits who may push. If no service pushes, write `enabled: false` here. Otherwise "
                     "list all that do, with their nodes, as in `allow: [", allow_rows(Pushed), "]`."]
                    || not IsRefused, Key <- [config_source_binding, service_owners], is_set([Key])])
    ++ options(push)
    ++ [E || _ <- env([push_token]), E <- [{token, {verbatim, "${BEAMGATE_PUSH_TOKEN}"}},
                                           {note, "Set BEAMGATE_PUSH_TOKEN to the gateway's push_token."}]]
    ++ [E || Pushed =/= [],
             E <- [{comment, "This keeps pushes across restarts. Under systemd, use /var/lib/beamgate/pushed."},
                   {snapshot_file, filename:join(first(flag(directory, Flags), <<"/var/lib/beamgate">>), "pushed")},
                   {note, ["These services push: ", Names, ". Give beamgate the name ", quoted(node()), " at the "
                           "switch."]}]].

%% Returns rows for push.allow: the owners, and the nodes of today's other pushes. They are only proposed, since the
%% library compares them with the node that runs the rpc, which is its own, and so refuses even an owner's ConfigPusher.
-spec allow_rows(Pushed :: [term()]) -> iodata().
allow_rows(Pushed) ->
    Today = [{text(S), resolve(map_get(nodes, ?RECEIVER:get_pushed_config(S)))} || S <- Pushed],
    Owned = [{text(S), [Owner]} || #{} = Owners <- env([service_owners]), {S, Owner} <- maps:to_list(Owners)],
    Rows = [["{service: ", value(S), ", nodes: ", value(lists:map(fun text/1, Nodes)), "}"]
            || {S, Nodes} <- lists:ukeysort(1, Owned ++ Today)],
    lists:join(", ", Rows ++ ["{service: NAME, nodes: [NODE]}" || Rows =:= []]).

%% The library's allowlist may leave out hooks, the supporters of pushes and the sockets' functions. Ours covers them.
-spec security([map()], Pushed :: [term()], Sockets :: [entry()]) -> [entry()].
security(Configs, Pushed, Sockets) ->
    Functions = [{M, F} || {M, F, _} <- helpers(Configs ++ maps:values(?PULLER:get_services()))]
        ++ [{M, maps:get(Function, Push)}
            || Service <- Pushed, Push <- [?RECEIVER:get_pushed_config(Service)],
               {Module, Function} <- [{module, function}, {version_module, version_function}],
               M <- find([Module], Push)],
    Called = [<<M/binary, ":", F/binary>> || {{Key, M}, {_, F}} <- lists:zip([none | Sockets], Sockets ++ [none]),
                                             lists:member(Key, [module, join_module, origin_module]), M =/= blank],
    Actions = [push_config, change_detail_error, update_rate_limit_config, enable_tracing, disable_tracing],
    [{mfa_allowlist, first([Rules || Rules =/= []], blank)}
     || List <- env([mfa_allowlist]), Rules <- [lists:usort(lists:map(fun rule/1, List ++ Functions) ++ Called)]]
    ++ [{admin_actions, [text(A) || A <- Given, lists:member(A, Actions)]} || Given <- env([admin_actions])]
    ++ [{note, ["beamgate never calls ", function_name(M, F), ", whatever the allowlist says. Call it from a function "
                "of the service."]}
        || #{mfa := {M, F, _}} <- Configs, lists:member(M, [os, file, code, erlang, net, rpc, global, inet])].

-spec rule(module() | {module(), atom()}) -> binary().
rule({Module, Function}) -> <<(name(Module))/binary, ":", (text(Function))/binary>>;
rule(Module) -> name(Module).

-spec rate_limiter() -> [entry()].
rate_limiter() ->
    #{global := Global, api := Api} = ?LIMITER:get_configured_limits(),
    {Usable, Others} = lists:partition(fun(Field) -> lists:member(Field, [user_id, device_id, ip_address]) end,
                                       env([rate_limiter, ip_address_source])),
    Source = first(Usable, ip_address),
    Limit = fun(#{key := ip_address} = L) -> limit(L#{key := Source}); (L) -> limit(L) end,
    options(rate_limiter)
    ++ shut_for([["ip_address_source is ", quoted(Field), ", by which beamgate cannot count. Choose a `key` for the "
                  "limits by ip_address, and remove their `dry_run`."]
                 || [L || #{key := ip_address} = L <- Global ++ Api] =/= [], Field <- Others])
    ++ [{global_limits, {maps, lists:map(Limit, Global)}}, {api_limits, {maps, lists:map(Limit, Api)}}].

-spec limit(map()) -> [entry()].
limit(#{key := Key} = Limit) when Key =:= user_id; Key =:= device_id; Key =:= ip_address; is_binary(Key) ->
    [{Name, text(Value)} || Name <- [service, request_type], Value <- find([Name], Limit)]
    ++ [{key, if is_binary(Key) -> <<"args.", Key/binary>>; true -> text(Key) end},
        {max_requests, map_get(max_requests, Limit)}, {window_ms, map_get(window_ms, Limit)}]
    ++ [E || Key =:= ip_address,
             E <- [{dry_run, true},
                   {note, "The library does not enforce limits by ip_address. To do so, remove `dry_run`."}]];
limit(#{key := Key}) ->
    [{note, ["The rate limit by ", quoted(Key), " has no effect in the library, and is left out."]}].

-spec relay_groups() -> [entry()].
relay_groups() -> [{trust_mode, <<"strict">>} || strict <- env([relay_trust_mode])] ++ options(relay_groups).

-spec requests() -> [entry()].
requests() ->
    [{comment, "These make beamgate behave as the library does."},
     {fallback_on_exit, true}, {retry_on_error, true}, {before_hook_ok, true}, {report_exceptions, true},
     {typed_errors, false}, {spec_arguments, false}, {borrow_configs, true}, {sort_nodes, false}]
    ++ [{max_function_versions, min(Most, 127)} || Most <- env([max_configs_per_service]), is_integer(Most)]
    ++ options(requests).

-spec order_notes([map()]) -> [entry()].
order_notes(Configs) ->
    [{note, "Keys are hashed over the answer of a nodes function, whose order may depend on the node that is asked. "
            "After the switch, set requests.sort_nodes to true, on all gateways together. Keys then move once."}
     || #{nodes := {_, _, _}, choose_node_mode := {_, _}} <- Configs].
