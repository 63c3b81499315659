#!/bin/sh
# Installs from Debian and npm what is missing, after printing it; quick when nothing is. It starts and enables no service.
# Usage: rel/setup.sh build|run|test|check|more
#   build what building needs
#   run   the same, and what the demo needs
#   test  the same, and what `make test` needs; without a browser or Observer, some of its cases skip
#   check the same, those two, and the linters of `make check`
#   more  the same, and the tools of `make test-more`; its servers are only unpacked, into build/servers
# Needs root or sudo only to install; without, prints the exact line to run and exits 1.
set -u
cd "$(dirname "$0")/.." || exit 1
what=${1:-test}
PATH=$PATH:/usr/sbin:/sbin:$PWD/build/servers/usr/sbin:$PWD/build/servers/usr/bin

# Commands that may come from elsewhere than Debian (command:package), then packages.
commands="gcc:gcc make:make pkg-config:pkg-config epmd:erlang-base"
packages="libc6-dev libwebsockets-dev libuv1-dev libjansson-dev libssl-dev
    libyaml-dev zlib1g-dev libcurl4-openssl-dev libnghttp2-dev ca-certificates"
erlang="erlang-base erlang-dev"
servers=""
[ "$what" = build ] || commands="$commands elixirc:elixir node:nodejs"
if [ "$what" != build ] && [ "$what" != run ]; then
    commands="$commands npm:npm openssl:openssl git:git ip:iproute2 curl:curl script:bsdutils ps:procps"
    packages="$packages libcmocka-dev libfaketime lld"
    erlang="$erlang erlang-ssl erlang-runtime-tools"
fi
# Debian's npm brings over 300 packages, so the demo does without it: see rel/demo/client.js.
if [ "$what" = run ] && ! command -v npm >/dev/null 2>&1 && [ ! -d node_modules/ws ]; then
    if command -v dpkg-query >/dev/null 2>&1; then packages="$packages node-ws"; else commands="$commands npm:npm"; fi
fi
if [ "$what" = check ] || [ "$what" = more ]; then
    commands="$commands clang-tidy:clang-tidy clang-format:clang-format shellcheck:shellcheck"
    commands="$commands dialyzer:erlang-dialyzer jq:jq"
    [ -n "${CHROMIUM:-}" ] || commands="$commands chromium:chromium"
    packages="$packages libclang-rt-dev" # The sanitizers' headers, for clang-tidy.
    erlang="$erlang erlang-observer"
fi
if [ "$what" = more ]; then
    commands="$commands cppcheck:cppcheck clang:clang valgrind:valgrind gcovr:gcovr certbot:certbot buildah:buildah debootstrap:debootstrap"
    commands="$commands Xvfb:xvfb xdotool:xdotool import:imagemagick systemd-nspawn:systemd-container"
    commands="$commands aarch64-linux-gnu-gcc:gcc-aarch64-linux-gnu qemu-aarch64:qemu-user javac:default-jdk-headless"
    packages="$packages libc6-dev-arm64-cross musl-dev"
    for pair in nginx:nginx haproxy:haproxy prometheus:prometheus promtool:promtool pebble:pebble; do
        command -v "${pair%%:*}" >/dev/null 2>&1 || servers="$servers ${pair#*:}"
    done
fi
# An Erlang from asdf, mise or conda brings its own headers and applications.
case $(command -v erl) in
"" | /usr/bin/erl | /bin/erl) packages="$packages $erlang" ;;
esac

missing=""
for pair in $commands; do
    command -v "${pair%%:*}" >/dev/null 2>&1 || missing="$missing ${pair#*:}"
done
if ! command -v dpkg-query >/dev/null 2>&1; then
    # The build names the libraries that it lacks.
    [ -z "$missing$servers" ] || { echo "setup: install these, by their names in Debian:$missing$servers" >&2 && exit 1; }
    packages=""
fi
for p in $packages; do
    state=$(dpkg-query -W -f '${db:Status-Abbrev}' "$p" 2>/dev/null)
    [ "$state" = "ii " ] || missing="$missing $p"
done
missing=$(printf '%s\n' $missing | sort -u | xargs)

# Runs "$@" as root; returns 77 when that cannot be.
as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null 2>&1 && { [ -t 0 ] || sudo -n true 2>/dev/null; }; then
        sudo "$@"
    else
        return 77
    fi
}

# Prints the links by which systemd or init start services at boot.
enabled_services() {
    find /etc/systemd/system /etc/rc?.d -type l 2>/dev/null | grep -E '\.wants/.*\.(service|socket|timer)$|/S[0-9]' | sort
}

# Reads the output of apt-get, and prints a line for every tenth package of each stage.
show_progress() {
    total=0 got=0 unpacked=0 ready=0
    while IFS= read -r said; do
        case $said in
        *" newly installed"*) new=${said%% newly*} && total=$((${said%% *} + ${new##* })) ;; # "5 upgraded, 15 newly"
        "After this operation"*) echo "setup: $total packages. $said" ;;
        Get:*) got=$((got + 1)) && [ $((got % 10)) = 0 ] && echo "setup: downloading [$got/$total]" ;;
        Unpacking*) unpacked=$((unpacked + 1)) && [ $((unpacked % 10)) = 0 ] && echo "setup: unpacking [$unpacked/$total]" ;;
        "Setting up"*) ready=$((ready + 1)) && [ $((ready % 10)) = 0 ] && echo "setup: setting up [$ready/$total]" ;;
        esac
    done
}

# Debian starts and enables the services of a new package, such as epmd. The packages' scripts therefore find commands
# that start nothing, and the links that they have made are removed.
install_without_services() {
    mkdir "$work/bin"
    for command in invoke-rc.d deb-systemd-invoke; do ln -s /bin/true "$work/bin/$command"; done
    enabled_services >"$work/before"
    {
        as_root env LC_ALL=C DEBIAN_FRONTEND=noninteractive "$@" -o "DPkg::Path=$work/bin:/usr/sbin:/usr/bin:/sbin:/bin" 2>&1
        echo $? >"$work/status"
    } | tee "$work/log" | show_progress
    status=$(cat "$work/status")
    for link in $(enabled_services | grep -vxFf "$work/before"); do as_root rm "$link"; done
    return "$status"
}

work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
[ -z "$missing" ] || echo "setup: installing from Debian, with what they depend on: $missing"
[ -z "$servers" ] || echo "setup: unpacking from Debian into build/servers:$servers"
if [ -n "$missing$servers" ]; then
    line="apt-get install -y --no-install-recommends $missing"
    as_root apt-get update -q >/dev/null
    if [ $? = 77 ] && [ -n "$missing" ]; then
        echo "setup: this user may not install them. Run this, then try again:" >&2
        echo "    sudo apt-get update && sudo $line" >&2
        exit 1
    fi
    # shellcheck disable=SC2086 # a list of words
    if [ -n "$missing" ] && ! install_without_services $line; then
        tail -n 20 "$work/log" >&2
        echo "setup: installing failed. The line was:" >&2
        echo "    sudo apt-get update && sudo $line" >&2
        exit 1
    fi
fi

# apt-get tells which packages the servers need on this machine. Debian 12 has promtool inside prometheus.
if [ -n "$servers" ]; then
    known=$(for p in $servers; do [ -z "$(apt-cache madison "$p")" ] || echo "$p"; done)
    needed=$(apt-get install -s --no-install-recommends $known | awk '$1 == "Inst" { print $2 }')
    mkdir -p build/servers
    (cd "$work" && apt-get download -qq $needed 2>log) || { cat "$work/log" >&2 && exit 1; }
    for package in "$work"/*.deb; do dpkg-deb -x "$package" build/servers || exit 1; done
fi

[ "$what" != build ] || exit 0

# The demo takes only phoenix.js and ws, unless the tests have already installed theirs.
omit=""
[ "$what" != run ] || [ -d node_modules/js-yaml ] || omit=--omit=dev
if [ "$what" = run ] && ! command -v npm >/dev/null 2>&1; then
    exit 0
elif [ ! -f node_modules/.package-lock.json ] || [ package-lock.json -nt node_modules/.package-lock.json ] ||
    { [ -z "$omit" ] && [ ! -d node_modules/js-yaml ]; }; then
    echo "setup: installing from npm into node_modules what package-lock.json names${omit:+ for the demo}"
    npm ci $omit --no-audit --no-fund --ignore-scripts --loglevel=error >/dev/null || {
        echo "setup: npm ci failed; run it by hand to see why" >&2
        exit 1
    }
    touch node_modules/.package-lock.json
fi
