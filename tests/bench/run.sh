#!/bin/sh
# Measures the gateway on loopback, and prints tables. Starts an epmd, a service node and gateways of its own, and ends
# those and nothing else, by process id. Each case feeds a figure of a page, or a budget (docs/internals/benchmarks.md).
#
# Usage: run.sh BUILD_DIR      (make bench)
#   ONLY="idle tls"  chooses cases. Those in $usual below run by default, and these only when they are named:
#       costs          measures and rewrites each row under Costs in docs/performance.md
#       performance    does that, and then measures all else on that page
#       overload, notices, records, guide   need PostgreSQL; each one's script lists its settings
#       messages, grown   need hex or DEPS_DIR
#       wide           needs a git clone
#       instructions   needs valgrind
#       large, costly_address, soak_memory, scale   take long
#   QUICK=1      one window a case, and the widest cases only
#   WINDOW=3     seconds of each measured window
#   ROUNDS=5     of the cases that take turns
#   BASELINE=path/to/beamgate   another program, which the cases edge, gen_api and overload measure beside this one
#   ELIXIR_BIN=folder   another Elixir and OTP for the nodes
#   KEEP=1       leave the temporary directory (results.jsonl, logs)
set -u
build=$(cd "${1:?usage: run.sh BUILD_DIR}" && pwd) || exit 1
here=$(cd "$(dirname "$0")" && pwd)
loadgen=$build/bench/loadgen
program=$build/beamgate
[ -z "${BASELINE:-}" ] || [ -x "$BASELINE" ] || { echo "bench: BASELINE=$BASELINE is not a program" >&2; exit 1; }
quick=${QUICK:-}
window=${WINDOW:-${quick:+1.5}}
window=${window:-3}
warmup=${quick:+0.5}
warmup=${warmup:-1}
rounds=${quick:+1}
rounds=${rounds:-${ROUNDS:-5}}
usual="budget functions discovery rpc idle hosted lost_node auth start broadcast tls crowds edge workers wake_ups http
    batch exposed compile_time dashboard gen_api deploys phoenix pages"
only=$(echo ${ONLY:-$usual})
if [ "$only" = costs ] || [ "$only" = performance ]; then
    export PUBLISH=1 MAIN_ROWS=1 PART="^a (small )?page( with TLS)?$|LiveViews" BROWSERS="${BROWSERS:-2000}"
    [ "$only" = costs ] || only="deploys overload"
    only="$only gen_api records messages guide grown pages"
fi
[ -z "${ELIXIR_BIN:-}" ] || PATH=$ELIXIR_BIN:$PATH
service_nodes=bench_service@127.0.0.1
idle_connections=10000
starts=${quick:+3}
starts=${starts:-5}

dir=$(mktemp -d "${TMPDIR:-/tmp}/beamgate-bench-XXXXXX") || exit 1
results=$dir/results.jsonl
base=$((12000 + $$ % 2000 * 10)) # below the ephemeral ports
port=$base
echo_port=$((base + 1))
home=$HOME
export ERL_EPMD_PORT=$((base + 2)) HOME="$dir"
export OPENSSL_CONF=/dev/null # A system may prefer P-384, whose handshake costs several times what browsers choose.
: > "$results"
pids=
gateway=
node=

stop() { # PID SIGNAL: ends one process of ours and waits for it
    kill "-$2" "$1" 2>/dev/null
    wait "$1" 2>/dev/null
    left=
    for p in $pids; do [ "$p" = "$1" ] || left="$left $p"; done
    pids=$left
}

cleanup() {
    trap - EXIT INT TERM
    for p in $pids; do kill -KILL "$p" 2>/dev/null; done
    if [ -n "${KEEP:-}" ]; then echo "kept: $dir"; else rm -rf "$dir"; fi
}
trap cleanup EXIT
trap 'exit 130' INT TERM

die() {
    echo "bench: $*" >&2
    tail -n 20 "$dir"/*.log >&2 2>/dev/null
    exit 1
}

wait_for() { # TEXT FILE: until the file holds the text, at most 15 seconds
    n=0
    until grep -q "$1" "$2" 2>/dev/null; do
        n=$((n + 1))
        [ $n -gt 300 ] && die "no \"$1\" in $(basename "$2")"
        sleep 0.05
    done
}

wants() { case " $only " in *" $1 "*) return 0 ;; esac; return 1; }

load() { # LABEL ARG...: one window of the load generator, whose line is added to the results
    label=$1
    shift
    "$loadgen" --json --label "$label" --seconds "$window" --warmup "$warmup" --service bench_service "$@" \
        >> "$results" || die "case $label failed"
}

start_node() {
    (cd "$dir" && openssl rand -hex 16 > cookie && chmod 400 cookie) || die "no cookie"
    cp "$dir/cookie" "$dir/.erlang.cookie"
    epmd -port "$ERL_EPMD_PORT" > "$dir/epmd.log" 2>&1 &
    pids="$pids $!"
    sleep 0.2
    erlc -o "$dir" "$here/bench_service.erl" || die "erlc failed"
    elixir_ebin=$(dirname "$(readlink -f "$(command -v elixir)")")/../lib/elixir/ebin
    # No busy waiting: the node's idle schedulers would take the cores from what is measured.
    erl -noinput -name bench_service@127.0.0.1 -start_epmd false -pa "$dir" -pa "$elixir_ebin" \
        +sbwt none +sbwtdcpu none +sbwtdio none -s bench_service main > "$dir/node.log" 2>&1 &
    node=$!
    pids="$pids $node"
    wait_for ready "$dir/node.log"
}

write_config() { # CALL_WAY FUNCTIONS [LIMITS]: LIMITS are lines of YAML
    sed -e "s|@DIR@|$dir|; s|@PORT@|$port|; s|@CALL_WAY@|$1|; s|@FUNCTIONS@|$2|" \
        -e "s|@NODES@|$service_nodes|" "$here/beamgate-bench.yml" > "$dir/gateway.yml"
    printf '%s\n' "${3:-}" >> "$dir/gateway.yml"
}

start_gateway() { # CALL_WAY FUNCTIONS [LIMITS]: a fresh one, until it answers a request
    write_config "$@"
    "$program" --name "beamgate_$port@127.0.0.1" "$dir/gateway.yml" > "$dir/gateway.log" 2>&1 &
    gateway=$!
    pids="$pids $gateway"
    n=0
    until "$loadgen" --port "$port" --connections 1 --seconds 0.01 --warmup 0 --service bench_service \
        > /dev/null 2> "$dir/ready.log"; do
        n=$((n + 1))
        [ $n -gt 200 ] && die "the gateway does not answer"
        kill -0 "$gateway" 2>/dev/null || die "the gateway ended"
        sleep 0.05
    done
}

requests() { # LABEL CONNECTIONS ARG...
    what=$1
    numbers=$2
    shift 2
    for c in $numbers; do
        load "$what" --port "$port" --connections "$c" --pid "gateway=$gateway" --pid "node=$node" "$@"
    done
}

start_echo() {
    "$build/bench/lws_echo" "$echo_port" > "$dir/echo.log" 2> "$dir/echo-errors.log" &
    echo_pid=$!
    pids="$pids $echo_pid"
    wait_for listening "$dir/echo.log"
}

some() { if [ -n "$quick" ]; then echo "$1"; else echo "$2"; fi; }

# Five typed arguments and a permission; then also two rate limits, which hold and never refuse.
checked='{"service":"bench_service","request_type":"checked","request_id":"r$ID","args":{"msg":"m$ID","n":42,
    "tags":["red","green"],"at":"2026-01-02T03:04:05.678+07:00","id":"550e8400-e29b-41d4-a716-446655440000"}}'
limit="key: user_id, max_requests: 1000, window_ms: 1"
limits="rate_limiter: {global_limits: [{$limit}], api_limits: [{service: bench_service, request_type: checked, $limit}]}"

# CASE CONNECTIONS: one window of what the budgets of CPU time are about; the bare echo is one of them, the bare rex call another.
budget_window() {
    window=1 warmup=0.3
    case $1 in
    echo) load "budget_echo" --port "$echo_port" --connections "$2" --pid "gateway=$echo_pid" --mode echo ;;
    call) requests budget_call "$2" --mode request --payload-template echo ;;
    maps) requests budget_maps "$2" --mode request --payload-template list_users ;;
    rex) "$build/bench/rex_call" bench_service@127.0.0.1 "$(cat "$dir/cookie")" "$2" "$window" budget_rex >> "$results" || die "rex_call failed" ;;
    limited) port=$limited_port gateway=$limited_gateway requests budget_limited "$2" --mode request --payload-template "$checked" ;;
    esac
}

# All in turns, each of them once first, second and so on, with all that serves them up at the same time: the pace of a shared
# machine changes by the minute, so only windows that lie side by side can be compared.
budget_case() {
    start_echo
    start_gateway rex 3 "$limits"
    limited_port=$port limited_gateway=$gateway
    port=$((port + 3))
    start_gateway rex 3
    for turn in $(seq "$rounds"); do
        for c in 64 256; do
            for which in $(case $((turn % 5)) in
                0) echo echo rex call limited maps ;;
                1) echo rex call limited maps echo ;;
                2) echo call limited maps echo rex ;;
                3) echo limited maps echo rex call ;;
                4) echo maps echo rex call limited ;;
                esac); do
                (budget_window "$which" "$c") || exit 1
            done
        done
    done
    stop "$echo_pid" KILL
    stop "$gateway" TERM
    stop "$limited_gateway" TERM
    port=$limited_port
}

# A gateway for each size of the table, all up at a time and measured in turns: what else the machine does meets all.
function_cases() {
    first_port=$port
    gateways=
    for f in 10 10000; do
        start_gateway rex $f
        gateways="$gateways $gateway"
        port=$((port + 3))
    done
    for turn in $(some 1 "1 2 3 4 5"); do
        port=$first_port
        for gateway in $gateways; do
            case $port in $first_port) f=10 ;; *) f=10000 ;; esac
            requests "echo_of_$f" 64 --mode request --payload-template echo
            port=$((port + 3))
        done
    done
    for gateway in $gateways; do stop "$gateway" TERM; done
    port=$first_port
}

# One and two workers, without and with the rate limits, all up at a time and measured in turns.
workers_case() {
    first_port=$port gateways=
    set --
    for name in without_rate_limits with_shared_rate_limits; do
        for count in 1 2; do
            port=$((port + 1))
            [ "$port" != "$ERL_EPMD_PORT" ] || port=$((port + 1))
            start_gateway rex 3 "$(printf 'workers: %s\ncontrol: {socket: %s}\n%s' "$count" "$dir/$port.sock" \
                "$([ $name = without_rate_limits ] || echo "$limits")")"
            gateways="$gateways $gateway"
            set -- "$@" "$name:$port:$dir/$port.sock"
        done
    done
    BEAMGATE="$program" node "$here/workers.js" "$loadgen" "$rounds" "$checked" "$@" || die "case workers failed"
    for gateway in $gateways; do stop "$gateway" TERM; done
    port=$first_port
}

start_replicas() { # PREFIX COUNT: more nodes of the service; their pids are added to replicas
    for i in $(seq "$2"); do
        erl -noinput -name "$1_$i@127.0.0.1" -start_epmd false -pa "$dir" -pa "$elixir_ebin" +S 1 +SDcpu 1 +SDio 1 \
            +sbwt none +sbwtdcpu none +sbwtdio none -s bench_service main > "$dir/$1_$i.out" 2>&1 &
        pids="$pids $!" replicas="$replicas $!"
        wait_for ready "$dir/$1_$i.out"
    done
}

# One gateway lists two nodes, another finds 100 by DNS and a pattern, and a third lists those 100. echo runs on the node
# that delivered it, and echo_anywhere on all of them by lot. Calling 100 nodes costs more than calling two however they
# were found, so that pair has no limit.
discovery_case() {
    first_port=$port replicas=
    anywhere='{"service":"bench_service","request_type":"echo_anywhere","request_id":"r$ID","args":{"msg":"m$ID"}}'
    start_replicas listed 2
    start_replicas found 100
    service_nodes='listed_1@127.0.0.1, listed_2@127.0.0.1'
    start_gateway erpc 3
    set -- "listed:$port:$gateway"
    port=$((port + 3)) service_nodes='"found_*@*"'
    start_gateway erpc 3 'discovery: {dns: [localhost]}'
    set -- "$@" "found:$port:$gateway"
    port=$((port + 1)) service_nodes=$(seq -s ', ' -f 'found_%g@127.0.0.1' 100)
    start_gateway erpc 3
    set -- "$@" "named:$port:$gateway"
    sleep 10 # Each node that comes up is pulled from.
    for turn in $(seq "$rounds"); do
        for one in "$@"; do
            gateway=${one##*:} port=${one#*:}
            port=${port%:*}
            requests "budget_${one%%:*}_one" 64 --mode request --payload-template echo
            requests "budget_${one%%:*}_all" 64 --mode request --payload-template "$anywhere"
        done
        set -- "$2" "$3" "$1"
    done
    for one in "$@"; do stop "${one##*:}" TERM; done
    for one in $replicas; do stop "$one" KILL; done
    port=$first_port service_nodes=bench_service@127.0.0.1
}

caller() { # LABEL CALLERS RATE SECONDS NODE PID MODULE: calls into a node by rpc; the line goes to calls.jsonl
    erl -noinput -name "bench_caller_$1@127.0.0.1" -start_epmd false -pa "$dir" +sbwt none +sbwtdcpu none +sbwtdio none \
        -s bench_caller main -extra "$1" "$5@127.0.0.1" "$6" "$2" "$3" "$4" "$7" >> "$dir/calls.jsonl" 2> "$dir/caller.log"
}

into_gateway() { # LABEL CALLERS RATE SECONDS
    caller "$@" "beamgate_$port" "$gateway" Elixir.PhoenixGenApi.ConfigDb
}

into_service() { # the same calls of the same caller, of which the gateway sees nothing
    caller "$@" bench_service "$node" bench_service
}

# WHAT LABEL: clients at 64 connections beside 5,000 calls a second, made by WHAT; by nobody when that is "none".
beside_calls() {
    calls=
    if [ "$1" != none ]; then
        "$1" "$2_$turn" 64 5000 "$((${window%.*} + ${warmup%.*} + 1))" &
        calls=$!
        pids="$pids $calls"
        sleep 1.2
    fi
    requests "$2" 64 --mode request --payload-template echo
    [ -z "$calls" ] || wait "$calls" || die "case rpc failed"
}

# What an incoming call costs. Then what 5,000 of them a second do to clients: the caller takes the processors from all others,
# so beside windows without calls there are such with the same calls into the service node. All three in turns, and
# each once first, second and last.
rpc_case() {
    erlc -o "$dir" "$here/bench_caller.erl" || die "erlc failed"
    start_gateway rex 3
    for n in 1 64; do into_gateway "rpc_count_$n" "$n" 0 "${window%.*}" || die "case rpc failed"; done
    for turn in $(some 1 "1 2 3 4 5 6 7 8 9"); do
        for which in $(case $((turn % 3)) in 0) echo alone service gateway ;; 1) echo service gateway alone ;; 2) echo gateway alone service ;; esac); do
            case $which in
            alone) beside_calls none echo_alone ;;
            service) beside_calls into_service echo_rpc_service ;;
            gateway) beside_calls into_gateway echo_rpc_gateway ;;
            esac
        done
    done
    stop "$gateway" TERM
    cat "$dir/calls.jsonl"
}

idle() { # LABEL ARG...
    label=$1
    shift
    "$loadgen" --json --label "$label" --mode idle --port "$port" --connections "$idle_connections" --seconds "$window" \
        --warmup 1 --pid "gateway=$gateway" "$@" >> "$results" || die "case $label failed"
}

idle_case() {
    start_gateway rex 3
    idle idle
    stop "$gateway" TERM
}

# Clients of a Phoenix application beside those of functions, on one gateway and in turns, at the same rate: the more answers come
# together, the less each costs. The stand-in of the tests is the application's node: what that costs is not looked at.
hosted_case() {
    elixir --name bench_app@127.0.0.1 --erl "-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none" \
        -r "$here/../hosted/standin.exs" --no-halt > "$dir/app.log" 2>&1 &
    app=$!
    pids="$pids $app"
    # With its path known, the gateway answers nobody there before the application is ready.
    application='applications: [{nodes: ["bench_app@127.0.0.1"], paths: [/socket]}]'
    start_gateway rex 3 "$application"
    payload='{"service":"bench_service","request_type":"echo","request_id":"r$ID","args":{"msg":"m$ID"}}'
    for turn in $(some 1 "1 2 3 4 5"); do
        for which in $([ $((turn % 2)) = 0 ] && echo hosted function || echo function hosted); do
            case $which in
            hosted) requests budget_hosted 64 --rate 8000 --mode reply --topic room:bench --event echo --payload-template "$payload" ;;
            function) requests budget_function 64 --rate 8000 --mode request --payload-template "$payload" ;;
            esac
        done
    done
    stop "$gateway" TERM
    start_gateway rex 3 "$application"
    idle idle_hosted --topic room:idle
    stop "$gateway" TERM
    stop "$app" KILL
}

number_in() { # NAME JSON
    printf '%s' "$2" | sed 's/.*"'"$1"'":\([0-9.]*\).*/\1/'
}

auth_case() { # as many clients at once as connect after a restart, each with a token that is verified
    token=$(awk 'NR == 1 { print $5 }' "$here/../data/tokens/phoenix.txt")
    start_gateway rex 3
    i=0
    while [ $i -lt 3 ]; do
        line=$("$loadgen" --json --label auth --mode idle --port "$port" --connections "$idle_connections" --sources 20 \
            --path "/verified/websocket?vsn=2.0.0&token=$token" --seconds 0.01 --warmup 0 --pid "gateway=$gateway") ||
            die "case auth failed"
        printf 'auth: %s clients with a Phoenix.Token connected and joined in %s s (budget 2), %s us of the gateway each\n' \
            "$idle_connections" "$(number_in seconds_to_join_all "$line")" "$(number_in us_per_join "$line")"
        i=$((i + 1))
        sleep 1
    done
    stop "$gateway" TERM
}

start_case() {
    write_config rex 3
    i=0
    while [ $i -lt "$starts" ]; do
        "$loadgen" --json --label start --mode start --port "$port" --service bench_service \
            -- "$build/beamgate" "$dir/gateway.yml" >> "$results" 2> "$dir/start.log" || die "case start failed"
        i=$((i + 1))
    done
}

# On loopback, write() also does the receiver's work. In a network of its own, which takes root, the clients' processor does it.
phoenix_case() {
    own_network='mount -t sysfs none /sys && ip link set lo up && echo 1 > /sys/class/net/lo/queues/rx-0/rps_cpus && exec "$@"'
    ulimit -n "$(ulimit -Hn)"
    set -- env BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/phoenix.js"
    if unshare --net --mount sh -c "$own_network" sh true 2>/dev/null; then
        set -- unshare --net --mount sh -c "$own_network" sh "$@"
    fi
    "$@"
}

start_node
wants budget && budget_case
wants functions && function_cases
wants discovery && discovery_case
wants rpc && rpc_case
wants idle && idle_case
wants hosted && hosted_case
wants auth && auth_case
wants start && start_case
awk -f "$here/report.awk" "$results"
if wants lost_node; then
    echo
    BEAMGATE="$build/beamgate" CLIENTS=${quick:+2000} node "$here/lost_node.js" || die "case lost_node failed"
fi
if wants broadcast; then echo && "$build/bench/fan_out"; fi
if wants tls; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS=$rounds node "$here/tls.js" || die "case tls failed"
fi
if wants crowds && { [ -z "$quick" ] || [ -n "${ONLY:-}" ]; }; then
    echo
    BEAMGATE="$build/beamgate" node "$here/crowds.js" || die "case crowds failed"
fi
if wants edge && { [ -z "$quick" ] || [ -n "${ONLY:-}" ]; }; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/edge.js" || die "case edge failed"
fi
if wants large; then
    echo
    BEAMGATE="$build/beamgate" node "$here/large.js" || die "case large failed"
fi
if wants workers; then echo && workers_case; fi
if wants wake_ups; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/wake_ups.js" || die "case wake_ups failed"
fi
if wants costly_address; then
    (ulimit -n "$(ulimit -Hn)" && BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/costly_address.js") ||
        die "case costly_address failed"
fi
if wants instructions; then
    echo
    BEAMGATE="$build/beamgate" node "$here/instructions.js" || die "case instructions failed"
fi
if wants http; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/http.js" || die "case http failed"
fi
if wants batch; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/batch.js" || die "case batch failed"
fi
if wants dashboard; then
    echo
    (ulimit -n "$(ulimit -Hn)" && BEAMGATE="$build/beamgate" node "$here/dashboard.js") || die "case dashboard failed"
fi
if wants exposed; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/exposed.js" "$checked" || die "case exposed failed"
fi
if wants compile_time; then
    echo
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/compile_time.js" || die "case compile_time failed"
fi
if wants grown; then
    echo
    HOME="$home" BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/grown.js" || die "case grown failed"
fi
if wants soak_memory; then
    echo
    BEAMGATE="$build/beamgate" node "$here/soak_memory.js" || die "case soak_memory failed"
fi
# The release takes its packages from hex, or from DEPS_DIR.
gen_api_release() (
    export MIX_ENV=prod MIX_BUILD_PATH="$gen_api/app" MIX_DEPS_PATH="$gen_api/deps" HOME="$home"
    cd "$here/../gen_api" || exit 1
    { [ -n "${DEPS_DIR:-}" ] || mix deps.get </dev/null; } && mix release --overwrite --path "$gen_api/release"
)
for each in gen_api deploys overload; do
    wants $each || continue
    echo
    gen_api=$(dirname "$build")/phoenix-gen-api
    if gen_api_release > "$dir/release.txt" 2>&1; then
        (ulimit -n "$(ulimit -Hn)" &&
            BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/$each.js" "$gen_api/release/bin/compatibility") ||
            die "case $each failed"
    else
        echo "$each: not measured, since the release cannot be built; it needs Elixir 1.18, and hex or DEPS_DIR:"
        tail -n 3 "$dir/release.txt"
    fi
done
release_of() ( # PROJECT
    folder=$(dirname "$build")/$1
    export MIX_ENV=prod MIX_BUILD_PATH="$folder/app" MIX_DEPS_PATH="$folder/deps" HOME="$home"
    cd "$here/$1" || exit 1
    { [ -n "${DEPS_DIR:-}" ] || mix deps.get </dev/null; } && mix release --overwrite --path "$folder/release"
)
if wants notices; then
    release_of rooms > "$dir/release.txt" 2>&1 || die "tests/bench/rooms cannot be built: $(tail -n 3 "$dir/release.txt")"
    (ulimit -n "$(ulimit -Hn)" &&
        BEAMGATE="$build/beamgate" node "$here/notices.js" "$(dirname "$build")/rooms/release/bin/rooms") ||
        die "case notices failed"
fi
if wants overload; then
    shop=$(dirname "$build")/shop
    release_of shop > "$dir/release.txt" 2>&1 || die "tests/bench/shop cannot be built: $(tail -n 3 "$dir/release.txt")"
    BEAMGATE="$build/beamgate" node "$here/database.js" "$shop/release/bin/shop" || die "case database failed"
fi
blog_release() ( # NAME
    export MIX_ENV=prod MIX_BUILD_PATH="$blog/$1/app" MIX_DEPS_PATH="$blog/deps" HOME="$home"
    [ "$1" != nestru ] || export BLOG_NESTRU=1
    cd "$here/blog" || exit 1
    { [ -n "${DEPS_DIR:-}" ] || mix deps.get </dev/null; } && mix release --overwrite --path "$blog/$1/release"
)
if wants records; then
    blog=$(dirname "$build")/blog gen_api=$(dirname "$build")/phoenix-gen-api
    { gen_api_release && blog_release plain && blog_release nestru; } > "$dir/release.txt" 2>&1 ||
        die "the releases need Elixir 1.18, and hex or DEPS_DIR: $(tail -n 20 "$dir/release.txt")"
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/records.js" "$gen_api/release/bin/compatibility" \
        "$blog/plain/release/bin/blog" "$blog/nestru/release/bin/blog" || die "case records failed"
fi
if wants messages; then
    blog=$(dirname "$build")/blog
    blog_release plain > "$dir/release.txt" 2>&1 || die "the release needs hex or DEPS_DIR: $(tail -n 20 "$dir/release.txt")"
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/messages.js" "$blog/plain/release/bin/blog" || die "case messages failed"
fi
guide_release() ( # NAME [PACKAGE]
    export MIX_ENV=prod MIX_BUILD_PATH="$guide/app" MIX_DEPS_PATH="$guide/deps" HOME="$home"
    [ -z "${2:-}" ] || export GUIDE_PACKAGE="$2"
    cd "$here/guide" || exit 1
    rm -rf "$guide/app/lib/guide" "$guide/$1"
    { [ -n "${DEPS_DIR:-}" ] || mix deps.get </dev/null; } && mix release --path "$guide/$1"
)
last_release=$(dirname "$build")/package-3.0.0
unpack_last_release() {
    mkdir -p "$last_release" && git -C "$here/../.." archive b15ceb6b Makefile mix.exs erl_src | tar -x -C "$last_release"
}
if wants wide; then
    unpack_last_release || die "case wide needs a git clone"
    BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/wide.js" "$last_release" || die "case wide failed"
fi
if wants guide; then
    guide=$(dirname "$build")/guide
    { unpack_last_release && guide_release last "$last_release/erl_src/lib/beamgate" && guide_release now; } > "$dir/release.txt" 2>&1 ||
        die "the releases need a git clone, Elixir 1.18, and hex or DEPS_DIR: $(tail -n 20 "$dir/release.txt")"
    (ulimit -n "$(ulimit -Hn)" && BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/guide.js" \
        "$guide/now/bin/guide" "$guide/last/bin/guide") || die "case guide failed"
fi
if wants phoenix && [ -d "$MIX_BUILD_PATH" ]; then
    echo
    phoenix_case || die "case phoenix failed"
elif wants phoenix; then
    echo "phoenix: not measured, since \`make phoenix\` has not built the application"
fi
if wants pages && [ -d "$MIX_BUILD_PATH" ] && command -v h2load >/dev/null &&
    node -e 'process.exit(+!require(process.argv[1]).server("nginx"))' "$here/../e2e/support/servers"; then
    echo
    (ulimit -n "$(ulimit -Hn)" && BEAMGATE="$build/beamgate" ROUNDS="$rounds" node "$here/pages.js") || die "case pages failed"
elif wants pages; then
    echo "pages: not measured; it needs \`make phoenix\`, nginx, and h2load (nghttp2-client)"
fi
if wants scale; then
    CLIENTS=500000 BEAMGATE="$build/beamgate" sh "$here/scale.sh" || die "case scale failed"
fi
