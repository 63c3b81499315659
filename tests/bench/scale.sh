#!/bin/sh
# Runs scale.js in a network namespace with room for its connections. Linux sizes the machine's table of connections by
# its memory, and with both ends of a million in it, each packet would search a long chain. Since Linux 6.1, a
# namespace can choose the size for those that it makes.
set -eu
cd "$(dirname "$0")/../.."
PATH=$PATH:/usr/sbin:/sbin
enlarge='echo 4194304 >/proc/sys/net/ipv4/tcp_child_ehash_entries'

if unshare --map-root-user --net sh -c "$enlarge && ip link set lo up" 2>/dev/null; then
    exec unshare --map-root-user --net sh -c "$enlarge && exec unshare --net sh -c 'ip link set lo up && exec node tests/bench/scale.js'"
fi
echo "bench-scale: no network namespace can be made, so the clients share the machine's table of connections"
exec node tests/bench/scale.js
