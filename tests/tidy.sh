#!/bin/sh
# Looks for what nobody needs: functions that no other file calls, headers that nobody includes; and for lines that are
# too long. Usage: tests/tidy.sh BUILD (the directory with the program's objects; `make tidy` gives it)
cd "$(dirname "$0")/.." || exit 1
columns=128
failed=0
say() {
    printf '%s\n' "$1"
    failed=1
}

# Global functions that no other object of the program knows; libraries call those that begin with _.
for f in $(git ls-files 'c_src/*.c' | sed "s|^c_src/\(.*\)c$|$1/\1o|" | xargs nm | awk '
    $2 == "T" { defined[$3] = 1 }
    $1 == "U" { used[$2] = 1 }
    END { for (f in defined) if (!(f in used) && f !~ /^(_|main$)/) print f }' | sort); do
    git grep -qw -e "$f" -- tests && continue
    if git grep -hw -e "$f" -- 'c_src/*.c' | grep -qv "^[a-z_].*[ *]$f("; then
        say "$f(): only its own file calls it; make it static"
    else
        say "$f(): nobody calls it"
    fi
done

for h in $(git ls-files 'include/*.h' 'c_src/*.h'); do
    git grep -qE "^#include \"(.*/)?${h##*/}\"" -- c_src include || say "$h: the program does not include it"
done

long=$(git grep -nE "^.{$((columns + 1)),}" -- 'c_src/*.[ch]' 'include/*.h' | grep -v ': *"[0-9]*";*$' | cut -d: -f1,2)
[ -z "$long" ] || say "longer than $columns columns:
$long"
exit $failed
