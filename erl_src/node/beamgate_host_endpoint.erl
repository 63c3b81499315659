%% Reads an endpoint's configuration, and describes it to the gateway.
-module(beamgate_host_endpoint).

-export([describe/1, await_reload/1, stopping/0, drainer/2, has_channels/1, waiting_gateways/0]).
-export([listeners/1, minor_version/1, option/3, is_on/1, segments/1]).

-include("beamgate_endpoints.hrl").
-include("beamgate_mix.hrl").
-include("beamgate_tested.hrl").

%% While beamgate_drain waits for calls, no application has begun to stop (E-2251).
-spec stopping() -> boolean().
stopping() -> element(1, init:get_status()) =:= stopping andalso whereis(beamgate_awaits_calls) =:= undefined.

%% Describes this endpoint, or the only one that runs when the boot has ended (N-2103).
-spec describe(module() | undefined) -> {ok, map()} | {error | several | configured, binary()} | booting.
describe(undefined) ->
    case element(1, init:get_status()) =:= stopping orelse has_booted() andalso endpoints() of
        true -> {error, <<"it is stopping">>};
        false -> booting;
        [] -> case mix_is_starting() of true -> booting; false -> {error, <<"no endpoint runs there">>} end;
        All ->
            case choose(All, running, true) of
                {ok, #{app := nil}} -> booting; % Its options cannot be read yet.
                {ok, #{name := Endpoint}} -> describe(Endpoint);
                {several, Several} -> {several, text(names(Several))};
                wait -> {configured, text(names(All))}
            end
    end;
describe(Endpoint) ->
    case describe_now(Endpoint) of
        {error, _} = Error -> case await_reload(Endpoint) of true -> describe_now(Endpoint); false -> Error end;
        Description -> Description
    end.

%% An endpoint runs on while the code reloader has removed its module (A-076). Returns false if there is no reloader.
-spec await_reload(module()) -> boolean().
await_reload(Endpoint) ->
    try
        [{code_reloader, true}] = ets:lookup(Endpoint, code_reloader),
        _ = 'Elixir.Phoenix.CodeReloader':sync(),
        true
    catch _:_ -> false
    end.

describe_now(Endpoint) ->
    IsOther = code:ensure_loaded(Endpoint) =:= {module, Endpoint}
              andalso not erlang:function_exported(Endpoint, '__sockets__', 0),
    Runs = is_pid(whereis(Endpoint)) andalso running_option(Endpoint, otp_app) =/= nil,
    try not IsOther andalso Runs andalso not stopping() andalso description(Endpoint) of
        false when IsOther ->
            {error, text([inspect(Endpoint), " is not a Phoenix endpoint; name a module that uses Phoenix.Endpoint"])};
        false -> {error, <<"its endpoint does not run">>};
        Description -> {ok, Description}
    catch Kind:Reason -> {error, text("its endpoint cannot be described: ~0tP", [{Kind, Reason}, 12])}
    end.

description(Endpoint) ->
    Listeners = listeners(Endpoint),
    Enabled = [option([websocket_options, enabled], Listener, true) || Listener <- Listeners],
    Untested = [[atom_to_binary(Name), $\s, version(Name)] || {Name, _} <- ?NEWEST_TESTED, is_untested(Name)],
    Forecast = beamgate_host_notice:forecast(Endpoint),
    Forecast#{
      endpoint => Endpoint, phoenix => version(phoenix), plug => version(plug),
      server => has_server(Endpoint:config(server)),
      private => is_private(endpoint(Endpoint, Endpoint:config(otp_app), true, fun Endpoint:config/1)),
      others => words([inspect(Other) || Other <- lists:sort(running()), Other =/= Endpoint]),
      flame => os:getenv("FLAME_PARENT") =/= false,
      websockets => Enabled =:= [] orelse lists:member(true, Enabled),
      client_cert => lists:any(fun demands_certificate/1, Listeners),
      pubsub => Endpoint:config(pubsub_server), host => Endpoint:host(),
      url_path => url_path(option([path], Endpoint:config(url), nil)),
      untested => iolist_to_binary(lists:join(", ", Untested)),
      warnings => adapter_warning(beamgate_host_conn:adapter()) ++ dispatch_warning(Listeners)
                  ++ connections_warning(Listeners),
      sockets => [socket(Socket, Endpoint) || Socket <- lists:reverse(Endpoint:'__sockets__'())]}.

url_path(Path) when is_binary(Path) -> iolist_to_binary([[$/, Segment] || Segment <- segments(Path)]);
url_path(_) -> <<>>.

socket({Path, Module, Options}, Endpoint) ->
    Transports = [{Name, Config} || {Name, Default} <- [{websocket, true}, {longpoll, false}],
                                    Config <- [option([Name], Options, Default)], Config =/= false, Config =/= nil],
    First = hd([Config || {_, Config} <- Transports] ++ [[]]),
    Routes = [segments(<<Path/binary, "/", (option([path], Config, atom_to_binary(Name)))/binary>>)
              || {Name, Config} <- Transports],
    Keys = [case Key of {Name, _} -> Name; Name -> Name end || Key <- option([connect_info], First, [])],
    #{path => Path, module => Module, routes => [iolist_to_binary([$/ | lists:join($/, Route)]) || Route <- Routes],
      timeout => option([timeout], First, 60000),
      max_frame_size => beamgate_host_socket:max_frame_size(Endpoint, First),
      origins => origins(option([check_origin], First, Endpoint:config(check_origin)), Endpoint),
      connect_info => words([atom_to_binary(Key) || Key <- Keys]),
      has_channels => has_channels(Module), drainer => drainer(Module, [{endpoint, Endpoint} | Options])}.

%% The clients of Phoenix's own sockets are not moved.
-spec has_channels(module()) -> boolean().
has_channels('Elixir.Phoenix.LiveView.Socket') -> false;
has_channels('Elixir.Phoenix.LiveReloader.Socket') -> false;
has_channels(Module) ->
    code:ensure_loaded(Module) =:= {module, Module} andalso erlang:function_exported(Module, '__channel__', 1).

%% The socket is asked as its endpoint asks it, since the option may be a function, or stand in `use Phoenix.Socket`.
%% Early releases of Phoenix 1.7 give the drainer's options alone. What is left out has Phoenix's default.
-spec drainer(module(), list()) -> #{batch_size := term(), batch_interval := term()} | nil.
drainer(Module, Options) ->
    try Module:drainer_spec(Options) of
        {'Elixir.Phoenix.Socket.PoolDrainer', {_, _, All}} ->
            case option([drainer], All, All) of
                [] -> nil;
                Own -> #{batch_size => option([batch_size], Own, 10000),
                         batch_interval => option([batch_interval], Own, 2000)}
            end;
        _ -> nil
    catch _:_ -> nil % The callback is optional.
    end.

%% Returns the gateways and workers that this node waits for when it stops. The table is beamgate_drain's, which
%% has this name and form in every release.
-spec waiting_gateways() -> [pid()].
waiting_gateways() ->
    [Pid || {_, {Pid, _, _, _}} <- application:get_all_env(beamgate_drain_14329b06),
            lists:member(node(Pid), nodes(connected))].

origins(false, _) -> <<"any">>;
origins(true, Endpoint) -> Endpoint:host();
origins(conn, _) -> <<"that of the request">>;
origins({Module, Function, _}, _) -> text("~ts.~ts", [inspect(Module), Function]);
origins(Origins, _) when is_list(Origins) -> words(Origins);
origins(Other, _) -> inspect(Other).

-spec listeners(module()) -> [list()].
listeners(Endpoint) -> [Options || Scheme <- [http, https], Options <- [Endpoint:config(Scheme)], is_list(Options)].

%% Bandit and Cowboy keep the options of TLS at different depths.
demands_certificate({fail_if_no_peer_cert, Value}) -> Value =:= true;
demands_certificate({_, Options}) -> demands_certificate(Options);
demands_certificate(Options) when is_map(Options) -> demands_certificate(maps:to_list(Options));
demands_certificate(Options) -> is_list(Options) andalso lists:any(fun demands_certificate/1, Options).

version(Application) ->
    case application:get_key(Application, vsn) of
        {ok, Version} -> list_to_binary(Version);
        undefined -> <<>>
    end.

connections_warning(Listeners) ->
    Limits = [option([thousand_island_options, num_connections], Listener, infinity) || Listener <- Listeners],
    [<<"its listener's num_connections does not apply to the gateway's clients: set limits.max_connections">>
     || lists:any(fun is_integer/1, Limits)].

dispatch_warning(Listeners) ->
    [<<"its listener has Cowboy's dispatch: WebSockets of the handlers there are not served, and get 404">>
     || lists:any(fun(Listener) -> is_on(option([dispatch], Listener, nil)) end, Listeners)].

adapter_warning(test) ->
    [<<"Plug's test adapter serves its requests, so validate_header_keys_during_test of :plug is set to false">>];
adapter_warning(none) -> [<<"its WebSockAdapter refuses every upgrade: run mix deps.update websock_adapter">>];
adapter_warning(_) -> [].

-spec segments(binary()) -> [binary()].
segments(Path) -> binary:split(Path, <<"/">>, [global, trim_all]).

words(Words) -> iolist_to_binary(lists:join($\s, Words)).
inspect(Term) -> 'Elixir.Kernel':inspect(Term).
text(Format, Arguments) -> unicode:characters_to_binary(io_lib:format(Format, Arguments)).
