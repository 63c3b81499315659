#!/bin/sh
# Every number of the contract that code, tests or documents cite must have an entry in docs/internals/spec. An entry is
# the number in bold, in a heading, at the start of a table row, or inside a range such as C-42..C-44 there.
# Every metric must have a row in docs/reference/counters.md, docs/reference/metrics.md or docs/reference/limits.md.
# Every promise of tests/data/promises.txt must name tests that exist.
# pages.js checks links, and the pages for users. fixed_limits.js checks the numbers of the fixed limits.
# log_causes.js checks that each error in the log has a reason or a hint.
# Every E- and F- entry must be cited by a test, by its own number (a range tells nothing), or stand
# in tests/checks/citations.untested with the reason why no test can state it.
cd "$(dirname "$0")/../.." || exit 1
sh tests/checks/needs_clone.sh "make citations" || exit 1
bad=0
letter='(HC|[ABCDEFGHKLNOPRSTUVW])'
curves='^P-(256|384|521)$' # of NIST, not of the contract
cited=$(git grep -hoIE "\b$letter-[0-9]{2,4}\b" -- c_src include erl_src rel README.md CONTRIBUTING.md CHANGELOG.md docs tests \
    ':!docs/internals/spec' ':!tests/data/fuzz' | sort -u | grep -vE "$curves")
entries=$(grep -hoE '(^\||^## |\*\*)[^|]*' docs/internals/spec/*.md | grep -oE "\b$letter-[0-9]{2,4}(\.\.$letter?-?[0-9]{2,4})?" |
    awk -F'\\.\\.' '{ split($1, a, "-"); print $1
        if (NF > 1) { last = $2; sub(/^[A-Z]+-/, "", last); w = length(a[2])
            for (i = a[2] + 1; i <= last + 0; i++) printf "%s-%0*d\n", a[1], w, i } }' | sort -u)
# The words of the first list that are not in the second.
missing() { printf '%s\n' "$1" | grep -vxF -e "$2"; }
for n in $(missing "$cited" "$entries"); do
    echo "$n is cited but not in docs/internals/spec: $(git grep -lI -w -e "$n" -- c_src include erl_src rel docs tests | head -3 | tr '\n' ' ')"
    bad=1
done
for m in $(sed -n 's/^ *X([A-Z_]*, "\([a-z_]*\)".*/\1/p' include/base/metrics.h); do
    grep -q "^|.*\`$m\`" docs/reference/counters.md docs/reference/metrics.md docs/reference/limits.md && continue
    echo "the metric $m has no row in docs/reference/counters.md"
    bad=1
done
awk '/^#|^$/ { next } /^ / { bare = ""; next } { if (bare) exit; bare = $0 }
    END { if (bare || !NR) { print "no test for the promise: " bare; exit 1 } }' tests/data/promises.txt || bad=1
while IFS= read -r t; do
    file=${t%%: *} name=${t#*: }
    case $file in
    fuzz_*) [ -f "tests/fuzz/$file.c" ] && continue ;;
    test_*) grep -qrF --include="$file.c" "void $name(" tests/unit && continue ;;
    *) sed 's/[$]{[^}]*}/…/g' tests/e2e/*/"$file.test.js" | grep -qF -- "$(printf %s "$name" | sed 's/[$]{[^}]*}/…/g')" && continue ;;
    esac
    echo "the test of a promise does not exist: $t"
    bad=1
done <<EOT
$(sed -n 's/^  *//p' tests/data/promises.txt)
EOT
tested=$(git grep -hoIE '\b[EF][-_][0-9]{3,4}\b' -- tests erl_src ':!tests/checks/citations.*' ':!tests/data' | tr _ - | sort -u)
untested=$(grep -oE '^[EF]-[0-9]{3,4} .' tests/checks/citations.untested | cut -d' ' -f1 | sort)
stated=$(grep -hoE '\*\*[EF]-[0-9]{3,4}\*\*' docs/internals/spec/*.md | tr -d '*' | sort -u)
for n in $(missing "$stated" "$tested
$untested"); do
    echo "$n: no test cites it, and tests/checks/citations.untested gives no reason"
    bad=1
done
for n in $(printf '%s\n' "$tested" "$untested" | sort | uniq -d); do
    echo "$n: stands in tests/checks/citations.untested, more than once or although a test cites it"
    bad=1
done
for n in $(missing "$untested" "$stated"); do
    echo "$n stands in tests/checks/citations.untested but not in docs/internals/spec"
    bad=1
done
node tests/checks/pages.js || bad=1
node tests/checks/fixed_limits.js || bad=1
node tests/checks/log_causes.js || bad=1
exit $bad
