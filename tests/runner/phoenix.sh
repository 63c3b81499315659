#!/bin/sh
# Runs the parts of `make phoenix`, which test the gateway with the real libraries. A part that fails does not stop the
# next one, and the last lines say how each has ended. docs/internals/testing.md describes the parts.
# make gives BEAMGATE, and GET_DEPS, which is the command that gets a Mix project's dependencies.
# Usage: phoenix.sh [PART...]
# shellcheck disable=SC2317 # run_part() calls the parts by name
set -u
cd "$(dirname "$0")/../.." || exit 1
all_parts="app gen-api dashboard libraries ecto api live teams grown"
phoenix=${PHOENIX:-1.8}

# compile PROJECT FOLDER: compiles a Mix project into build/FOLDER. The part ends if that fails.
compile() {
    export MIX_ENV=prod MIX_BUILD_PATH="$PWD/build/$2/app" MIX_DEPS_PATH="$PWD/build/$2/deps"
    (cd "$1" && sh -c "$GET_DEPS" && mix compile) || exit 1
}

# e2e FILE...: runs end-to-end files. If one fails, the part goes on, and fails at its end.
e2e() {
    node tests/e2e/run.js "$@" || failed=1
}

# The parts that follow a guide generate their application anew in one folder, and share its compiled dependencies.
use_guide_folder() {
    export GUIDE_DIR="${GUIDE_DIR:-$PWD/build/phoenix-api}" E2E_TIMEOUT=3600
}

test_app() {
    export PHOENIX="$phoenix"
    compile tests/hosted/phoenix_app "phoenix-$phoenix"
    export PHOENIX_APP=1
    e2e endpoint_table pages/ application_stop run_shutdown start_and_stop code_reloader outages sessions \
        hosted_bridge lost_packets host_module phoenix_app hosted_sockets hosted_nodes moves moves_drainers \
        moves_limits moves_notice moves_shutdown presence gaps presence_options manual mix_test exposed_project \
        phoenix_guide phoenix_functions files spans copied_rules
}

# It needs PHOENIX=main, so it is not among all_parts.
test_main() {
    export PHOENIX=main
    compile tests/hosted/phoenix_app phoenix-main
    e2e phoenix_main
}

test_gen_api() {
    export PHOENIX_GEN_API=compare
    [ -z "${RECORD:-}" ] || PHOENIX_GEN_API=record
    compile tests/gen_api phoenix-gen-api
    e2e drawn_calls
    [ -z "${SEED:-}" ] || return 0
    e2e gen_api gen_api_guide moving_guide import_guards import_pushes import_routes call_life overload lost_packets
}

test_dashboard() {
    compile tests/dashboard dashboard
    export DASHBOARD=release
    e2e dashboard_browser
    main=${DASHBOARD_MAIN:-${DEPS_DIR:+$DEPS_DIR/phoenix_live_dashboard_main}}
    if [ -z "${DASHBOARD_MAIN:-}" ] && [ ! -d "$main" ]; then
        echo "skip LiveDashboard's main branch: name a checkout in DASHBOARD_MAIN"
        return
    fi
    DASHBOARD_DIR=$(cd "$main" && pwd) || exit 1
    export DASHBOARD_DIR DASHBOARD=main
    compile tests/dashboard dashboard-main
    e2e dashboard_browser
}

test_libraries() {
    compile tests/libraries libraries
    export LIBRARIES="$MIX_BUILD_PATH/lib"
    e2e libraries
}

test_ecto() {
    compile tests/ecto ecto
    export ECTO_LIBRARIES="$MIX_BUILD_PATH/lib"
    e2e fields_values
}

test_api() {
    use_guide_folder
    e2e phoenix_upkeep
    for auth in --live --no-live; do
        export GUIDE_AUTH="$auth"
        e2e phoenix_api
    done
    unset GUIDE_AUTH
    e2e growing_api
}

test_live() {
    use_guide_folder
    export GUIDE_DATABASE="${GUIDE_DATABASE:-beamgate_guide_live}"
    e2e live_phoenix
    e2e single_page
}

test_teams() {
    use_guide_folder
    e2e phoenix_teams
}

test_grown() {
    export E2E_TIMEOUT=3600
    for size in 4 40; do
        export GROWN_SIZE="$size"
        e2e grown_project
    done
}

# Runs in a subshell, so that no part sees the variables of another.
run_part() (
    failed=0
    "test_$(echo "$1" | tr - _)"
    exit "$failed"
)

# Only the first part can use an older Phoenix.
case $phoenix in
1.8) parts=${*:-$all_parts} ;;
main)
    : "${DEPS_DIR:?must name the folder with the main branches}"
    parts=${*:-main app} all_parts="main $all_parts"
    ;;
*) parts=${*:-app} ;;
esac
for part in $parts; do
    case " $all_parts " in
    *" $part "*) ;;
    *) echo "make phoenix has no part $part. T can name: $all_parts" >&2 && exit 2 ;;
    esac
done

report="" status=0
for part in $parts; do
    echo "== make phoenix T=$part"
    if run_part "$part"; then result="ok  "; else result=FAIL status=1; fi
    report="$report
$result make phoenix T=$part"
done
echo "$report"
exit "$status"
