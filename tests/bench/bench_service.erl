%% The service node of the benchmarks: echo and list_users as the demo service offers them, and as many further
%% functions as the gateway's configuration asks for, to see whether their number costs anything per request.
%%
%% The gateway pulls configs/1; its argument is how many functions to return in all. list_users answers 50 maps, built
%% once, because it is the gateway that is measured. Runs until it is killed; prints "ready" when it can be called.
-module(bench_service).
-export([main/0, configs/1, echo/1, checked/5, list_users/0, count/0, served/1, lasting/0, spin/0]).
-export([spread_configs/1, none_configs/1, padded_configs/1, padded/2, init/1, handle_call/3]).
-export([hooked_configs/1, before_execute/2, result_encoder/1, after_execute/3]).

main() ->
    persistent_term:put(?MODULE, [user(N) || N <- lists:seq(1, 50)]),
    {module, _} = 'Elixir.Code':ensure_loaded(?MODULE),
    _ = gen_server:start({local, ?MODULE}, ?MODULE, none, []),
    io:format("ready~n"),
    receive stop -> ok end.

echo(Msg) -> {ok, Msg}.

padded(Bytes, Msg) -> {ok, <<Msg/binary, (binary:copy(<<".">>, Bytes - byte_size(Msg)))/binary>>}.

%% An echo whose result is filled up to so many bytes.
padded_configs(Bytes) ->
    {ok, [Echo | Others]} = configs(5),
    {ok, [Echo#{mfa => {?MODULE, padded, [Bytes]}} | Others]}.

%% An echo with the one hook of this name, which changes nothing.
hooked_configs(Hook) ->
    {ok, [Echo | Others]} = configs(5),
    {ok, [Echo#{binary_to_atom(Hook) := {?MODULE, binary_to_atom(Hook)}} | Others]}.

before_execute(Request, Config) -> {ok, Request, Config}.
result_encoder(Result) -> Result.
after_execute(_Request, _Config, Response) -> Response.

%% An echo by way of a GenServer, as most functions ask some process.
served(Msg) -> gen_server:call(?MODULE, Msg).

init(State) -> {ok, State}.

handle_call(Msg, _From, State) -> {reply, {ok, Msg}, State}.

lasting() -> timer:sleep(infinity).

%% Keeps the node busy.
spin() -> spin().

-spec checked(nonempty_binary(), 1..100, [binary(), ...], map(), binary()) -> {ok, binary()}.
checked(Msg, _N, _Tags, _At, _Id) -> {ok, Msg}.

list_users() -> {ok, persistent_term:get(?MODULE)}.

%% What bench_caller asks the gateway, asked of a BEAM.
count() -> 3.

configs(Count) ->
    Echo = fun_config(<<"echo">>, echo, #{<<"msg">> => string}, [<<"msg">>]),
    List = fun_config(<<"list_users">>, list_users, nil, nil),
    More = [fun_config(name(N), echo, #{<<"msg">> => string}, [<<"msg">>]) || N <- lists:seq(6, max(Count, 5))],
    Served = fun_config(<<"served">>, served, #{<<"msg">> => string}, [<<"msg">>]),
    Lasting = (fun_config(<<"lasting">>, lasting, nil, nil))#{timeout => 300000},
    Spread = [C || node() =:= 'spread_1@127.0.0.1', N <- [1, 3, 10, 30], C <- element(2, spread_configs(N))],
    {ok, lists:sublist([Echo, List, checked_config(), Served, Lasting], max(Count, 3)) ++ More ++ anywhere_configs(Echo) ++ Spread}.

%% The echoes echo_COUNT_a to echo_COUNT_t, which run on the first Count nodes of many_nodes.js.
-spec spread_configs(pos_integer()) -> {ok, [map()]}.
spread_configs(Count) ->
    Nodes = [list_to_atom(lists:concat([spread_, N, "@127.0.0.1"])) || N <- lists:seq(1, Count)],
    Names = [<<"echo_", (integer_to_binary(Count))/binary, "_", Letter>> || Letter <- lists:seq($a, $t)],
    {ok, [(fun_config(Name, echo, #{<<"msg">> => string}, [<<"msg">>]))#{nodes => Nodes} || Name <- Names]}.

%% Count echoes of the type none, called none_1 and so on, and the sync echo.
-spec none_configs(pos_integer()) -> {ok, [map()]}.
none_configs(Count) ->
    Echo = fun_config(<<"echo">>, echo, #{<<"msg">> => string}, [<<"msg">>]),
    Names = [<<"none_", (integer_to_binary(N))/binary>> || N <- lists:seq(1, Count)],
    {ok, [Echo | [Echo#{request_type => Name, response_type => none} || Name <- Names]]}.

%% Replicas are called PREFIX_N, and offer an echo that runs on any node with the same prefix.
anywhere_configs(Echo) ->
    [Prefix | _] = string:split(atom_to_list(node()), "_"),
    {ok, Names} = erl_epmd:names({127, 0, 0, 1}),
    Nodes = [list_to_atom(Name ++ "@127.0.0.1") || {Name, _} <- Names, lists:prefix(Prefix ++ "_", Name)],
    [Echo#{request_type => <<"echo_anywhere">>, nodes => lists:sort(Nodes)} || Prefix =/= "bench"].

%% Five arguments of as many types, and a permission.
checked_config() ->
    Types = #{<<"msg">> => {string, 100}, <<"n">> => num, <<"tags">> => {list_string, 10}, <<"at">> => datetime, <<"id">> => uuid},
    Order = [<<"msg">>, <<"n">>, <<"tags">>, <<"at">>, <<"id">>],
    (fun_config(<<"checked">>, checked, Types, Order))#{check_permission => any_authenticated}.

name(N) -> list_to_binary(io_lib:format("function_~5..0b", [N])).

user(N) ->
    I = integer_to_binary(N),
    #{id => I, name => <<"User Number ", I/binary>>, email => <<"user", I/binary, "@example.com">>}.

fun_config(RequestType, Function, ArgTypes, ArgOrders) ->
    #{'__struct__' => 'Elixir.PhoenixGenApi.Structs.FunConfig',
      request_type => RequestType,
      service => <<"bench_service">>,
      nodes => [node()],
      choose_node_mode => random,
      timeout => 5000,
      mfa => {?MODULE, Function, []},
      arg_types => ArgTypes,
      arg_orders => ArgOrders,
      response_type => sync,
      request_info => false,
      check_permission => false,
      permission_callback => nil,
      version => nil,
      disabled => false,
      retry => nil,
      before_execute => nil,
      after_execute => nil,
      hook_timeout => 5000,
      result_encoder => nil}.
