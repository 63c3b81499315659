#!/bin/sh
# Shows that a column of a `ctl` table does not compile unless it says how the workers' values merge.
# The arguments are the compiler and its flags.
cd "$(dirname "$0")/../.." || exit 1
. tests/support/expect.sh
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# try NAME EXIT_CODE PATTERN COLUMN COMPILER...: compiles a table with that column.
try() {
    printf '#include "ops/facts/fact_tables.h"\nconst struct fact_column columns[] = {%s};\n' "$4" >"$dir/table.c"
    title=$1 exit_code=$2 wanted=$3
    shift 4
    expect "$title" "$exit_code" "$wanted" "$@" -fsyntax-only "$dir/table.c"
}

start='FACT_COLUMN("packets", NUMBER, "PACKETS"'
try "a column with a rule compiles" 0 '' "$start, SUM)" "$@"
try "a column without a rule does not compile" 1 'FACT_COLUMN' "$start)" "$@"
try "a column with an empty rule does not compile" 1 'FACT_MERGE_' "$start, )" "$@"
try "a column with an unknown rule does not compile" 1 'FACT_MERGE_ADD' "$start, ADD)" "$@"
try "a column without the macro does not compile" 1 'enum fact_merge' '{"packets", FACT_NUMBER, "PACKETS"}' "$@" -Werror
checks_done
