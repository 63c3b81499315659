#!/bin/sh
# Runs unit test programs, one on each core, and prints the output of each when it has ended. With TIMED=1 they run one
# at a time. TEST_WRAP names a command that runs each program, such as valgrind.
# Usage: run.sh FOLDER NAME...
set -u
folder=$1
shift
jobs=$(nproc)
[ -z "${TIMED:-}" ] || jobs=1
seconds=600
[ -z "${TEST_WRAP:-}" ] || seconds=3600

# Prints "STATUS NAME" for each program as it ends.
run_programs() {
    command="timeout --foreground -k 10 $seconds ${TEST_WRAP:-} '$folder/{}' >'$folder/{}.log' 2>&1"
    printf '%s\n' "$@" | xargs -P "$jobs" -I {} sh -c "$command; echo \$? {}"
}

# COUNT: reads those lines, and prints the programs' output. Fails unless that many programs have passed.
print_results() {
    passed=0
    while read -r status name; do
        echo "== $name"
        cat "$folder/$name.log"
        if [ "$status" = 0 ]; then passed=$((passed + 1)); else echo "== failed"; fi
    done
    [ "$passed" = "$1" ]
}

run_programs "$@" | print_results $#
