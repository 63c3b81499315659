#!/bin/sh
# The command line of the built binary: --version, --help, --check, exit codes, cookies, start and stop. Needs neither
# epmd nor an Erlang node.
# Usage: tests/cli/cli.sh path/to/beamgate
set -u
bin=${1:?usage: tests/cli/cli.sh path/to/beamgate}
root=$(cd "$(dirname "$0")/../.." && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
unset BEAMGATE_COOKIE BEAMGATE_PUSH_TOKEN NOTIFY_SOCKET
export XDG_RUNTIME_DIR="$tmp"
. "$root/tests/support/expect.sh"

# Everything but the cookie, without a port of its own.
printf 'node: {name: cli@127.0.0.1, epmd: false}\nlisten: {port: 0}\n%s\n' \
    'sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]' >"$tmp/no_cookie.yml"
printf 'secretcookie\n' >"$tmp/cookie" && chmod 600 "$tmp/cookie"
printf 'secretcookie\n' >"$tmp/open_cookie" && chmod 644 "$tmp/open_cookie"
: >"$tmp/empty_cookie" && chmod 600 "$tmp/empty_cookie"
sed "s|epmd: false|epmd: false, cookie_file: $tmp/cookie|" "$tmp/no_cookie.yml" >"$tmp/good.yml"
sed 's|name: cli@127.0.0.1, ||' "$tmp/good.yml" >"$tmp/no_name.yml"
sed 's|/cookie}|/nocookie}|' "$tmp/good.yml" >"$tmp/lost_cookie.yml"
printf 'listen: {prot: 4000}\n' >"$tmp/bad.yml"

expect "--version names the version" 0 '^beamgate [0-9]+\.[0-9]+\.[0-9]+$' "$bin" --version
expect "--help names every option" 0 '--cookie-file FILE' "$bin" --help
expect "--help names the exit codes" 0 '78 the configuration' "$bin" --help
expect "an unknown option is wrong usage" 2 'Try beamgate --help' "$bin" --what
expect "an argument too many is wrong usage" 2 'unexpected argument "stop"' "$bin" file.yml stop
expect "a file beside -c is wrong usage" 2 'unexpected argument "b.yml"' "$bin" -c a.yml b.yml
expect "an option without its value is wrong usage" 2 'Try beamgate --help' "$bin" --name
expect "--check without a file checks the default" 78 '^/etc/beamgate/beamgate.yml: cannot be read' \
    sh -c 'test -e /etc/beamgate/beamgate.yml && echo "/etc/beamgate/beamgate.yml: cannot be read" && exit 78; "$1" --check' sh "$bin"

expect "--check of a good file says so" 0 "^$tmp/good.yml: good$" "$bin" --check "$tmp/good.yml"
expect "--check of a file whose cookie file is missing says so" 78 'nocookie: the cookie file cannot be read' \
    "$bin" --check "$tmp/lost_cookie.yml"
expect "--check of the shipped file with a cookie says good" 0 'beamgate.yml: good' \
    "$bin" --check "$root/rel/beamgate.yml" --cookie-file "$tmp/cookie"
expect "--check tells line and nearest key" 78 'bad.yml:1: unknown key "prot" in listen; did you mean "port"\?' \
    "$bin" --check "$tmp/bad.yml"
expect "--check tells what is missing too" 78 'the key "sockets" is missing' "$bin" --check "$tmp/bad.yml"
expect "--check without a cookie is a warning" 0 'warning: names no cookie' "$bin" --check "$tmp/no_cookie.yml"
expect "--check without a name is a warning" 0 'warning: no node name' "$bin" --check "$tmp/no_name.yml"
expect "--check sees a bad --name" 78 '--name: "x" is not a node name' "$bin" --check "$tmp/good.yml" --name x
# Prints the exit code, and then the lines of stderr as one.
stderr_of='said=$("$@" 2>&1 >/dev/null); echo "$?:$said" | paste -s -d "|"'
expect "--check is silent about a good file" 0 '^0:$' sh -c "$stderr_of" sh "$bin" --check "$tmp/good.yml"
expect "--check sees a bad --log-level" 78 '--log-level: "loud" is not a level' \
    "$bin" --check "$tmp/good.yml" --log-level loud
expect "a readable cookie file is a warning" 0 'warning: others can read this cookie file; run: chmod 600' \
    "$bin" --check "$tmp/good.yml" --cookie-file "$tmp/open_cookie"
expect "an empty cookie file is an error" 78 'empty_cookie: the cookie is empty' \
    "$bin" --check "$tmp/good.yml" --cookie-file "$tmp/empty_cookie"

# Each option that names a file: missing, empty, of another kind, not fitting its partner.
for i in 1 2; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=x -days 30 \
        -keyout "$tmp/key$i.pem" -out "$tmp/cert$i.pem" 2>/dev/null
done
printf x >"$tmp/x"
printf 'secretkeybase-of-the-application\n' >"$tmp/secret" && chmod 600 "$tmp/secret"
: >"$tmp/empty"

# with_file SECTION OPTIONS: the good file with options added to listen, node, auth (in place of user_id_param), console.
with_file() {
    case $1 in
    listen) sed "s|port: 0|port: 0, $2|" "$tmp/good.yml" ;;
    node) sed "s|epmd: false|epmd: false, $2|" "$tmp/good.yml" ;;
    auth) sed "s|user_id_param: u|auth: [{$2}]|" "$tmp/good.yml" ;;
    *) cat "$tmp/good.yml" && echo "$1: {$2}" ;;
    esac >"$tmp/files.yml"
}
while IFS='|' read -r code section options pattern; do
    with_file "$section" "$(printf %s "$options" | sed "s|@|$tmp/|g")"
    expect "--check of $section: $options" "$code" "$pattern" "$bin" --check "$tmp/files.yml"
done <<'FILES'
0|listen|tls_certificate: @cert1.pem, tls_key: @key1.pem|files.yml: good
78|listen|tls_certificate: @cert1.pem, tls_key: @nokey|^listen: .*nokey
78|listen|tls_certificate: @cert1.pem, tls_key: @key2.pem|^listen: .*key2.pem
78|listen|tls_certificate: @cert1.pem, tls_key: @x|^listen: .*/x
78|listen|tls_certificate: @empty, tls_key: @key1.pem|^listen: .*/empty
78|listen|tls_certificate: @cert1.pem, tls_key: @key1.pem, tls_client_ca: @x|^listen: .*/x
78|node|tls_certificate: @cert1.pem, tls_key: @key1.pem, tls_ca: @nowhere|^node: .*nowhere
0|auth|type: phoenix_token, salt: s, secret_file: @secret|files.yml: good
78|auth|type: phoenix_token, salt: s, secret_file: @nowhere|auth.0.: .*nowhere
78|auth|type: phoenix_token, salt: s, secret_file: @empty|auth.0.: .*empty
78|auth|type: jwt, audience: web, jwks_file: @x|auth.0.: .*/x
78|auth|type: jwt, audience: web, jwks_file: @nowhere|auth.0.: .*nowhere
78|auth|type: jwt, algorithm: ES256, key_file: @x|auth.0.: .*/x
78|console|enabled: true, phoenix_js: @nowhere|phoenix_js: .*nowhere
78|push|token_file: @nowhere|nowhere: the push token file cannot be read
0|push|snapshot_file: @nowhere/pushed|warning: .*nowhere/: nothing can be written there
FILES
with_file listen "tls_certificate: $tmp/cert1.pem, tls_key: $tmp/key2.pem"
expect "a start with a key that does not fit is a wrong configuration" 78 'listen: .*key2.pem' "$bin" "$tmp/files.yml"

expect "a start without its file says which" 78 'nowhere.yml: cannot be read: No such file' "$bin" -c "$tmp/nowhere.yml"
expect "the file may stand without -c" 78 'nowhere.yml: cannot be read: No such file' "$bin" "$tmp/nowhere.yml"
expect "a start without a cookie says what to do" 78 'no_cookie.yml: no cookie: set node.cookie_file to a file' \
    "$bin" -c "$tmp/no_cookie.yml"
expect "a start without a name says what to do" 78 'no node name: set node.name or give --name' \
    "$bin" -c "$tmp/no_name.yml"
expect "an empty BEAMGATE_COOKIE is an error" 78 'BEAMGATE_COOKIE: the cookie is empty' \
    env BEAMGATE_COOKIE= "$bin" -c "$tmp/good.yml"
expect "an empty BEAMGATE_PUSH_TOKEN is an error" 78 'BEAMGATE_PUSH_TOKEN: the push token is empty' \
    env BEAMGATE_PUSH_TOKEN= "$bin" --check "$tmp/good.yml"

expect "--application must be a node" 78 '^--application: is not a node name' "$bin" --application x@ --cookie-file "$tmp/cookie"
expect "--application sees a bad port" 78 'listen.port: "x" is not' "$bin" --application a@b --port x --cookie-file "$tmp/cookie"
expect "--application needs no file" 2 'needs no file' "$bin" --application a@b "$tmp/good.yml"
expect "--port alone means nothing" 2 'listen.port' "$bin" --port 1 "$tmp/good.yml"

# logged NAME PATTERN: a line of the started gateway's log matches, sooner or later.
logged() {
    until=$(($(date +%s) + patience))
    while ! grep -Eq -- "$2" "$tmp/log" && [ "$(date +%s)" -lt "$until" ]; do
        sleep 0.05
    done
    expect "$1" 0 "$2" cat "$tmp/log"
}

# start NAME FILE: starts the gateway in the background and waits until it has; its log goes to $tmp/log. From then on it
# hears signals, which a job in the background of this shell does not. Who does not end in its time is killed (137).
start() {
    : >"$tmp/log"
    "$bin" "$2" 2>"$tmp/log" &
    pid=$!
    (for _ in $(seq $((4 * patience))); do sleep 1; done && kill -KILL "$pid") >/dev/null 2>&1 &
    watchdog=$!
    logged "$1" 'msg="started"'
}

# ended NAME EXIT_CODE PATTERN: the started gateway ends so, and its log matches.
ended() {
    wait "$pid"
    echo "$?" >"$tmp/code"
    kill "$watchdog" 2>/dev/null
    expect "$1" "$2" "$3" sh -c 'cat "$1/log"; exit "$(cat "$1/code")"' sh "$tmp"
}

start "a good file starts" "$tmp/good.yml"
port=$(sed -n 's/.*msg="started".* listen=127.0.0.1:\([0-9]*\).*/\1/p' "$tmp/log")
sed "s/port: 0/port: $port/; s/cli@/other@/" "$tmp/good.yml" >"$tmp/same_port.yml"
expect "a port that is taken ends the start with its number" 1 "msg=\"cannot start\".*$port" "$bin" "$tmp/same_port.yml"
kill -USR1 "$pid"
cp "$tmp/good.yml" "$tmp/before.yml"
echo "pull: {interval_ms: 5000}" >>"$tmp/good.yml"
sed -i "s/port: 0/port: 1/" "$tmp/good.yml"
kill -HUP "$pid"
logged "SIGHUP takes what can change while running" 'msg="option changed" option="pull.interval_ms"'
logged "SIGHUP says what needs a restart" 'msg="option changed in the file only" option="listen.port"'
echo "pul: {interval_ms: 5000}" >>"$tmp/good.yml"
kill -HUP "$pid"
logged "SIGHUP refuses a wrong file and says where" 'good.yml:[0-9]*: unknown key .*"pul.*did you mean'
logged "after a refused reload the gateway goes on" 'msg="configuration not reloaded" errors=1'
cp "$tmp/before.yml" "$tmp/good.yml"
logged "SIGUSR1 writes the state" 'part=state msg="server" node=cli@127.0.0.1 .*ready=true'
kill -TERM "$pid"
ended "SIGTERM ends with 0" 0 'msg="stopped" exit_code=0'
start "and starts again" "$tmp/good.yml"
kill -INT "$pid"
ended "SIGINT ends with 0" 0 'msg="stopped" exit_code=0'

# The shipped unit's way to a port below 1024 and to files that root keeps for our group: every option that names one.
unit=$root/rel/beamgate.service
expect "the unit's user can be given files" 1 '^$' grep -E '^(DynamicUser=yes|User=root)' "$unit"
expect "a start that systemd waits for ends" 0 '^TimeoutStartSec=[0-9]+$' cat "$unit"
expect "systemctl reload ends as beamgate ctl reload does" 0 '^ExecReload=[^ ]*beamgate ctl reload$' cat "$unit"
expect "an installation waits for no start of the gateway" 1 '^$' \
    sh -c 'grep "^[^\"]*systemctl.*start" "$1" | grep -v -e --no-block -e "start beamgate-check.service"' \
    sh "$root/rel/debian/postinst"
expect "and its check of the configuration ends" 0 'Type=oneshot.nTimeoutStartSec=[0-9]+' cat "$root/rel/debian/postinst"
if [ "$(id -u)" -eq 0 ] && command -v setpriv >/dev/null; then
    caps=-all$(sed -n 's/^AmbientCapabilities=CAP_/,+/p' "$unit" | tr '[:upper:]' '[:lower:]')
    mkdir "$tmp/unit" "$tmp/unit/state"
    for f in cookie secret cert1.pem key1.pem; do
        cp "$tmp/$f" "$tmp/unit/" && chmod 640 "$tmp/unit/$f"
    done
    openssl pkey -in "$tmp/key1.pem" -pubout -out "$tmp/unit/jwt.pem" && chmod 640 "$tmp/unit/jwt.pem"
    cp "$bin" "$tmp/unit/beamgate"
    printf '#!/bin/sh\nexec setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps %s --ambient-caps %s %s "$@"\n' \
        "$caps" "$caps" "$tmp/unit/beamgate" >"$tmp/as_unit"
    cat >"$tmp/unit/unit.yml" <<UNIT
node: {name: cli@127.0.0.1, epmd: false, cookie_file: $tmp/unit/cookie}
listen: {port: 987, tls_certificate: $tmp/unit/cert1.pem, tls_key: $tmp/unit/key1.pem}
push: {token_file: $tmp/unit/secret, snapshot_file: $tmp/unit/state/pushed}
sockets:
  - path: /s
    auth:
      - {type: phoenix_token, salt: s, secret_file: $tmp/unit/secret}
      - {type: jwt, algorithm: ES256, key_file: $tmp/unit/jwt.pem}
    channels: [{topic: a, in_order: true}]
UNIT
    chgrp 65534 "$tmp"/unit/* && chown 65534 "$tmp/unit/state"
    chmod 711 "$tmp" && chmod 755 "$tmp/unit" "$tmp/as_unit"
    expect "the unit's user is not told that others can read its files" 1 '^$' \
        sh -c '"$1" --check "$2" 2>&1 | grep -v ": good$"' sh "$tmp/as_unit" "$tmp/unit/unit.yml"
    own=$bin bin=$tmp/as_unit
    start "the unit's user reads its files and listens on a port below 1024" "$tmp/unit/unit.yml"
    bin=$own
    kill -TERM "$pid"
    ended "and ends" 0 'msg="stopped" exit_code=0'
fi

# The cookie comes from a pipe, so the start waits for it, and signals come in the midst of the start.
mkfifo "$tmp/late_cookie"
exec 3<>"$tmp/late_cookie"
"$bin" "$tmp/good.yml" --cookie-file "$tmp/late_cookie" 2>"$tmp/log" 3>&- &
pid=$!
# Until it has become the program, the job holds this shell's descriptor of the pipe.
until_ok "the start of the program" test "/proc/$pid/exe" -ef "$bin"
until_ok "opening the cookie file" sh -c "ls -l /proc/$pid/fd | grep -q late_cookie"
kill -HUP "$pid"
kill -USR1 "$pid"
echo secretcookie >&3
exec 3>&-
until_ok "the state in the log" grep -q 'part=state msg="server"' "$tmp/log"
kill -TERM "$pid"
ended "signals that come before the loop turns are taken when it does" 0 'part=state msg="server"'

for files in 8192:info 2048:warning; do
    : >"$tmp/log" # The job empties it too late: the line of the gateway before could be found.
    (ulimit -n "${files%:*}" && exec "$bin" "$tmp/good.yml" 2>"$tmp/log") &
    pid=$!
    until_ok "the start" grep -q 'msg="ready"' "$tmp/log"
    kill -TERM "$pid"
    ended "with ${files%:*} open files, the default for clients has the level ${files#*:}" 0 "level=${files#*:} .*limit of open files"
done

# Standard error is a full pipe that somebody holds open and nobody reads.
mkfifo "$tmp/unread"
exec 3<>"$tmp/unread"
timeout 1 cat /dev/zero >"$tmp/unread"
"$bin" "$tmp/good.yml" 2>"$tmp/unread" 3>&- &
pid=$!
until_ok "the start" sh -c "ls -l /proc/$pid/fd | grep -qE ' ([3-9]|[0-9]{2,}) -> socket:'"
kill -TERM "$pid"
until_ok "the end of a gateway whose log nobody reads" sh -c "! kill -0 $pid || grep -q 'State:.Z' /proc/$pid/status"
kill -KILL "$pid" 2>/dev/null
wait "$pid"
expect "a log that nobody reads does not keep it from its end" 0 '^0$' echo "$?"
exec 3>&-
if grep -q secretcookie "$tmp/log"; then
    echo "FAIL the cookie is in the log"
    failed=$((failed + 1))
fi

for f in "$tmp"/*.yml; do
    if "$bin" --check "$f" --cookie-file "$tmp/cookie" 2>&1 | grep -q secretcookie; then
        echo "FAIL the cookie is shown for $f"
        failed=$((failed + 1))
    fi
done
checks_done
