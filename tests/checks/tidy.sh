#!/bin/sh
# Looks for what nobody needs: functions that only tests call, headers that nobody includes; and for lines that are
# too long. Usage: tests/checks/tidy.sh BUILD (the directory with the program's objects; `make tidy` gives it)
cd "$(dirname "$0")/../.." || exit 1
sh tests/checks/needs_clone.sh "make tidy" || exit 1
columns=128
failed=0
say() {
    printf '%s\n' "$1"
    failed=1
}

# These functions exist for tests alone, because a test has no other way to learn or set the same thing.
seams='
channel_config_default    gives the tests of the edge a channel without a configuration file
config_next_option        lets tests hold the manual and the limits against the table of options
node_selector_set_random  makes the random choice of a node repeatable
rpc_later_count           shows that no waiting caller is left behind
server_port               tells which port the kernel chose for port 0
'

# One file is searched in a tenth of the time that the tree takes.
program=$1/tidy.lines
git grep -h -e '' -- c_src include >"$program"

# Succeeds if a line of the program names the function, and neither declares it nor is a comment.
is_called() {
    grep -Fw -e "$1" "$program" | grep -qvE "^[a-zA-Z_][^(=]*[ *]$1\(|^ */?\*[ *]"
}

# Global functions that no other object of the program knows; libraries call those that begin with _.
for f in $(git ls-files 'c_src/*.c' | sed "s|^c_src/\(.*\)c$|$1/\1o|" | xargs nm | awk '
    $2 == "T" { defined[$3] = 1 }
    $1 == "U" { used[$2] = 1 }
    END { for (f in defined) if (!(f in used) && f !~ /^(_|main$)/) print f }' | sort); do
    if is_called "$f"; then
        git grep -qw -e "$f" -- tests || say "$f(): only its own file calls it; make it static"
    elif ! printf '%s' "$seams" | grep -q "^$f "; then
        say "$f(): the program does not call it"
    fi
done

# Inline functions of headers, which have no symbol of their own.
for f in $(git grep -h 'static inline ' -- 'include/*.h' 'c_src/*.h' | sed -n 's/^[^(]*[ *]\([a-z_0-9]*\)(.*/\1/p'); do
    is_called "$f" || say "$f(): the program does not call it"
done

for f in $(printf '%s' "$seams" | cut -d" " -f1); do
    ! is_called "$f" || say "$f(): the program calls it; take it off the list in $0"
done

for h in $(git ls-files 'include/*.h' 'c_src/*.h'); do
    grep -qE "^#include \"(.*/)?${h##*/}\"" "$program" || say "$h: the program does not include it"
done

long=$(git grep -nE "^.{$((columns + 1)),}" -- 'c_src/*.[ch]' 'include/*.h' | grep -v ': *"[0-9]*";*$' | cut -d: -f1,2)
[ -z "$long" ] || say "longer than $columns columns:
$long"
exit $failed
