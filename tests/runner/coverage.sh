#!/bin/sh
# Runs tests on a build with gcov's counters, and reports the lines of C that never ran. If both arguments are empty, it
# runs all unit tests and the gate's end-to-end files. A test that fails sets the exit code, but the report is still made.
# Usage: tests/runner/coverage.sh "UNIT_TEST..." "END_TO_END_FILE..."
set -eu
cd "$(dirname "$0")/../.."
units=$1 files=$2
build=build/coverage
report=$build/report
command -v gcovr >/dev/null || { echo "coverage: gcovr is missing; on Debian, run make deps" >&2 && exit 1; }

make_counted() {
    make --no-print-directory CC=gcc SANITIZE= BUILD=$build LDFLAGS=--coverage \
        CFLAGS="-O0 -g1 -U_FORTIFY_SOURCE --coverage -fprofile-update=atomic" "$@"
}

make_counted all
find $build -name '*.gcda' -delete
rm -rf $report
mkdir $report

# Tests read the gateway's standard error, where gcov would complain of counts that it cannot write.
export GCOV_ERROR_FILE=/dev/null
status=0
if [ -n "$units" ] || [ -z "$files" ]; then make_counted unit T="$units" || status=1; fi
if [ -n "$files" ] || [ -z "$units" ]; then make_counted e2e T="${files:-@quick @check}" || status=1; fi

gcovr --root . --filter c_src/ --filter include/ --print-summary \
    --txt $report/unrun.txt --html-details $report/index.html $build
echo "The lines that never ran are listed in $report/unrun.txt, and marked in $report/index.html."
exit $status
