#!/bin/sh
# What an operator does with the Debian package, from the installation to the purge, as docs/deploy.md tells it. Runs as
# root in a machine of its own: see run.sh.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
deb=$1
. "$root/tests/support/expect.sh"
config=/etc/beamgate/beamgate.yml

unit() { systemctl show beamgate --value --property "$1"; }
# What the unit has logged since its last start.
journal() { journalctl --quiet --output cat "_SYSTEMD_INVOCATION_ID=$(unit InvocationID)" "$@"; }
status_says() { unit StatusText | grep -q "$1"; }
is_state() { [ "$(unit ActiveState)/$(unit SubState)" = "$1" ]; }
# option NAME VALUE: sets the first option of that name in the shipped file, whether or not it is commented out.
option() { sed -i "0,/^\( *\)\(# \)\?$1: .*/s||\1$1: $2|" "$config"; }
# What Erlang code gives on the demo's service node.
service_node() {
    printf '%s\n' "$1." | "$(echo /usr/lib/erlang/lib/erl_interface*/bin/erl_call)" -name demo_service@127.0.0.1 -c secretcookie -e
}
# Every file and folder that is there since the machine runs and tells of the package; run.sh shows them in /changes.
traces() { find /changes /run -name '*beamgate*' ! -name '*beamgate-checks*'; }

rm -f /var/lib/man-db/auto-update # an index of all manual pages takes ten seconds

# Packages with libraries that the running gateway has loaded, but which beamgate does not depend on.
not_depended_on() {
    apt-cache depends --recurse --important beamgate 2>/dev/null | grep -v '^ ' >/tmp/depends
    sed -n 's|.*/\([^/]*/[^/]*\.so[^/]*\)$|\1|p' "/proc/$(unit MainPID)/maps" | sort -u | while read -r so; do
        dpkg -S "*/$so" | head -1 | cut -d: -f1
    done | sort -u | grep -vxFf /tmp/depends
}

# ---- installing ------------------------------------------------------------------------------------------------
expect "the package installs and says what to do next" 0 'edit /etc/beamgate/beamgate.yml' dpkg --install "$deb"
expect "it does not enable the unit, which needs a cookie" 1 '^disabled$' systemctl is-enabled beamgate
expect "a start without the cookie fails" 1 'failed' systemctl start beamgate
expect "and the journal says why, as an error" 0 '/etc/beamgate/cookie: .*No such file' echo "$(journal --priority err)"
expect "and it is not tried again and again" 0 '^failed/failed 78 0$' \
    echo "$(unit ActiveState)/$(unit SubState) $(unit ExecMainStatus) $(unit NRestarts)"

# ---- starting --------------------------------------------------------------------------------------------------
echo secretcookie >/etc/beamgate/cookie
chown root:beamgate /etc/beamgate/cookie
chmod 640 /etc/beamgate/cookie
systemctl start epmd
option snapshot_file /var/lib/beamgate/pushed
expect "a start waits for no service" 0 '' systemctl enable --now beamgate
until_ok "a status that names the missing service" status_says 'missing: demo'
expect "the gateway runs as its own user" 0 '^beamgate$' stat -c %U "/proc/$(unit MainPID)"
expect "the package depends on all that the gateway loads" 0 '^$' echo "$(not_depended_on)"
expect "a warning has the priority of one" 0 'level=warning' echo "$(journal --priority warning)"
expect "and what is none has not" 1 '^$' sh -c 'journalctl -q -o cat -u beamgate -p warning | grep level=info'

elixir --name demo_service@127.0.0.1 --cookie secretcookie -pa "$root/build/erl" --erl "-start_epmd false" --no-halt &
until_ok "a status that says ready" status_says '^ready$'

# ---- the command line ------------------------------------------------------------------------------------------
expect "ctl finds the gateway by itself" 0 'get_user' beamgate ctl flows demo
expect "ctl calls a function" 0 'hello' beamgate ctl call demo echo '{"msg":"hello"}'
expect "the unit's user may use it" 0 'get_user' setpriv --reuid beamgate --regid beamgate --clear-groups beamgate ctl flows demo
expect "others may not" 4 '' setpriv --reuid nobody --regid nogroup --clear-groups beamgate ctl flows demo

# ---- reloading -------------------------------------------------------------------------------------------------
main=$(unit MainPID)
option level debug
expect "a reload takes what has changed" 0 '' systemctl reload beamgate
expect "and says so" 0 'option changed.*log.level' echo "$(journal)"
cp "$config" /tmp/good.yml
echo 'lisen: {port: 1}' >>"$config"
expect "a reload of a wrong file fails" 1 '' systemctl reload beamgate
expect "and says where it is wrong" 0 'beamgate.yml:[0-9]*: unknown key "lisen".*did you mean "listen"' echo "$(journal)"
expect "and changes nothing" 0 "^$main active\$" echo "$(unit MainPID) $(unit ActiveState)"

# ---- port 443, and keys as certbot leaves them -------------------------------------------------------------------
# The deploy hook is that of docs/https.md.
hook=/etc/letsencrypt/renewal-hooks/deploy/beamgate
live=/etc/letsencrypt/live/example.com
mkdir -p "${hook%/*}" "$live"
sed -n '/^#!\/bin\/sh/,/^systemctl/p' "$root/docs/https.md" >"$hook"
chmod 755 "$hook"
renew() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "/CN=$1" -days 30 \
        -keyout "$live/privkey.pem" -out "$live/fullchain.pem" 2>/dev/null
    chmod 600 "$live/privkey.pem"
    RENEWED_LINEAGE=$live "$hook"
}
served() { openssl s_client -connect 127.0.0.1:443 </dev/null 2>/dev/null | openssl x509 -noout -subject -nameopt RFC2253; }
cp /tmp/good.yml "$config"
renew first
expect "certbot's hook gives the gateway its key" 0 '^root:beamgate 640$' stat -c '%U:%G %a' /etc/beamgate/privkey.pem
sed -i 's|^  # \(tls_certificate: /etc/beamgate/fullchain\)|  \1|; s|^  # \(tls_key: /etc/beamgate/privkey\)|  \1|' "$config"
option port 443
expect "the gateway starts on port 443 with it" 0 '' systemctl restart beamgate
expect "and shows the certificate" 0 'CN=first$' echo "$(served)"
main=$(unit MainPID)
renew second
rm "$hook"
expect "a renewed one is shown at once" 0 "CN=second $main\$" echo "$(served) $(unit MainPID)"
echo 'lisen: {port: 1}' >>"$config"

# ---- stopping --------------------------------------------------------------------------------------------------
expect "a restart with a wrong file fails" 1 '' systemctl restart beamgate
expect "and says where" 0 'beamgate.yml:[0-9]*: unknown key "lisen"' echo "$(journal --priority err)"
cp /tmp/good.yml "$config"

systemctl start beamgate
function="'Elixir.TestPusher':'fun'(pushed, <<\"say\">>, echo, [{<<\"msg\">>, string}], [])"
push="'Elixir.TestPusher':push('beamgate@127.0.0.1', 'Elixir.TestPusher':config(pushed, <<\"1\">>, [$function], []), [])"
expect "a service pushes functions" 0 '\{ok, *accepted\}' echo "$(service_node "$push")"
expect "which are there after a restart" 0 'say' sh -c 'systemctl restart beamgate && beamgate ctl flows pushed'

# ---- standing still --------------------------------------------------------------------------------------------
mkdir -p /run/systemd/system/beamgate.service.d
printf '[Service]\nWatchdogSec=2\nTimeoutAbortSec=1\nRestartSec=0\n' >/run/systemd/system/beamgate.service.d/watchdog.conf
systemctl daemon-reload
systemctl restart beamgate
main=$(unit MainPID)
sleep 3
expect "a gateway that works is left alone by the watchdog" 0 "^$main\$" echo "$(unit MainPID)"
kill -STOP "$main"
until_ok "a new start of a gateway that stands still" sh -c \
    "systemctl is-active beamgate && [ \$(systemctl show beamgate --value -p MainPID) != $main ]"
rm /run/systemd/system/beamgate.service.d/watchdog.conf

# ---- a port that outlives the gateway --------------------------------------------------------------------------
systemctl stop beamgate
expect "systemd holds the port" 0 '' systemctl enable --now beamgate.socket
systemctl start beamgate
(while [ ! -e /tmp/enough ]; do curl -sSf http://127.0.0.1:4000/health 2>&1 || echo refused; done) >/tmp/health.log &
asking=$!
for _ in 1 2 3; do systemctl restart beamgate; done
touch /tmp/enough
wait $asking
expect "three restarts refuse nobody" 0 '^0 refused of [1-9]' \
    echo "$(grep -c refused /tmp/health.log) refused of $(grep -c . /tmp/health.log)"
printf '[Socket]\nListenStream=127.0.0.1:4001\n' >/run/systemd/system/more.conf
mkdir -p /run/systemd/system/beamgate.socket.d
mv /run/systemd/system/more.conf /run/systemd/system/beamgate.socket.d/
systemctl daemon-reload
systemctl stop beamgate.socket beamgate
systemctl start beamgate.socket beamgate
expect "a port that is held for nobody is told" 0 'holds a port open.*port=4001' echo "$(journal --priority warning)"
rm -r /run/systemd/system/beamgate.socket.d
systemctl daemon-reload
systemctl stop beamgate.socket beamgate
systemctl disable beamgate.socket

# ---- a stop that takes long ------------------------------------------------------------------------------------
# The unit's TimeoutStopSec is shorter than this stop takes: the gateway asks for the time.
printf '[Service]\nTimeoutStopSec=1\n' >/run/systemd/system/beamgate.service.d/short.conf
option delay_ms 1500
systemctl daemon-reload
systemctl restart beamgate
until_ok "the service's functions" sh -c 'beamgate ctl flows demo | grep slow'
node "$root/tests/systemd/ask_slow.js" 2500 >/tmp/slow.log 2>&1 &
asker=$!
until_ok "the request" sh -c 'beamgate ctl --json stats | grep -q "in_flight.*1"'
expect "a stop takes the time that it needs" 0 '' systemctl stop beamgate
wait "$asker"
expect "the request that ran is answered" 0 '"slept":2500' cat /tmp/slow.log
expect "then its client is closed as at a restart" 0 '^closed with 1012$' cat /tmp/slow.log
expect "and systemd calls that a success" 0 '^success 0$' echo "$(unit Result) $(unit ExecMainStatus)"

# ---- workers ---------------------------------------------------------------------------------------------------
cp "$config" /tmp/single.yml
echo 'workers: 2' >>"$config"
systemctl start beamgate.socket
expect "workers start on the port that systemd holds" 0 '' systemctl start beamgate
until_ok "a status that counts the workers" status_says '^workers ready: 2 of 2$'
main=$(unit MainPID)
rm /tmp/enough
(while [ ! -e /tmp/enough ]; do curl -sSf http://127.0.0.1:4000/ready 2>&1 || echo refused; done) >/tmp/ready.log &
asking=$!
expect "the package upgrades the workers" 0 'workers are being upgraded' dpkg --install "$deb"
until_ok "the end of the upgrade" sh -c 'journalctl -q -o cat -u beamgate | grep "upgrade finished"'
touch /tmp/enough
wait $asking
expect "and refuses nobody" 0 "^0 refused of [1-9].* $main\$" \
    echo "$(grep -c refused /tmp/ready.log) refused of $(grep -c . /tmp/ready.log) $(unit MainPID)"
expect "a reload reaches the workers" 0 '' systemctl reload beamgate
expect "their stop takes the time that it needs" 0 '' systemctl stop beamgate.socket beamgate
expect "and is a success" 0 '^success 0$' echo "$(unit Result) $(unit ExecMainStatus)"
cp /tmp/single.yml "$config"

# ---- upgrading and removing ------------------------------------------------------------------------------------
service_node 'erlang:halt()' >/dev/null 2>&1
systemctl start beamgate
main=$(unit MainPID)
cp "$config" /tmp/last.yml
expect "an upgrade waits for no service" 0 '' dpkg --install "$deb"
expect "and keeps the configuration" 0 '' cmp /tmp/last.yml "$config"
restarted() {
    until_ok "a restart after the upgrade" sh -c \
        "systemctl is-active beamgate && [ \$(systemctl show beamgate --value -p MainPID) != $main ]"
}
restarted
main=$(unit MainPID)
echo 'lisen: {port: 1}' >>"$config"
dpkg --install "$deb" >/tmp/upgrade.log 2>&1
expect "an upgrade with a wrong file says where it is wrong" 0 'beamgate.yml:[0-9]*: unknown key "lisen"' cat /tmp/upgrade.log
expect "and that it does not restart" 0 'NOT restarted' cat /tmp/upgrade.log
expect "and the gateway runs on" 0 "^$main active/running no job\$" \
    echo "$(unit MainPID) $(unit ActiveState)/$(unit SubState) no job$(unit Job)"
cp /tmp/last.yml "$config"
option level "\${LEVEL}"
printf '[Service]\nEnvironment=LEVEL=info\n' >/run/systemd/system/beamgate.service.d/level.conf
expect "the check has the environment of the unit" 0 'beamgate.yml: good' dpkg --install "$deb"
restarted
expect "a removal stops the gateway" 0 '^inactive' sh -c 'dpkg --remove beamgate >&2; systemctl is-active beamgate; true'
expect "and keeps what is the operator's" 0 '' test -s /etc/beamgate/cookie -a -s /var/lib/beamgate/pushed
expect "a purge leaves nothing behind" 0 '' sh -c 'dpkg --purge beamgate && systemctl daemon-reload'
rm -r /run/systemd/system/beamgate.service.d
expect "nowhere" 0 '^$' echo "$(traces)"

# ---- upgrading from the last release ----------------------------------------------------------------------------
# A package of that version, with its unit and its example as the configuration. The program in it is today's.
record=$root/tests/compat/record
dpkg-deb --raw-extract "$deb" /tmp/old
sed -i "s/^Version: .*/Version: $(sed -n '1s/^# What release \([^ ]*\) .*/\1/p' "$record/offers.txt")/" /tmp/old/DEBIAN/control
expect "a package like the last release installs" 0 '' sh -c "cp '$record/beamgate.service' /tmp/old/lib/systemd/system/ &&
    dpkg-deb -Znone --build /tmp/old /tmp/old.deb && dpkg --install /tmp/old.deb && cp '$record/example.yml' $config"
rm -r /tmp/old
option snapshot_file /var/lib/beamgate/pushed
(umask 077 && echo secretcookie >/etc/beamgate/cookie)
chgrp beamgate /etc/beamgate/cookie && chmod 640 /etc/beamgate/cookie
expect "its unit starts with its example" 0 '' systemctl start beamgate
main=$(unit MainPID)
expect "the upgrade finds the file good" 0 'beamgate.yml: good' dpkg --install "$deb"
restarted
expect "and the gateway runs as its own user" 0 '^beamgate$' stat -c %U "/proc/$(unit MainPID)"
expect "who outlives a reboot" 0 '^beamgate:' grep beamgate /etc/passwd
dpkg --purge beamgate >/dev/null 2>&1
checks_done
