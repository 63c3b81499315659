#!/bin/sh
# Shows that an argument type with a missing or empty column does not compile. The arguments are the compiler and its flags.
cd "$(dirname "$0")/../.." || exit 1
. tests/support/expect.sh
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
table=functions/rules/arg_types.def
mkdir -p "$dir/$(dirname $table)"
grep -rl "#include \"$table\"" c_src >"$dir/readers"
refused=123 # what xargs returns when its command has failed

# try NAME EXIT_CODE PATTERN ROW COMPILER...: compiles the table's readers with one more row.
try() {
    printf 'ARG_TYPE(%s)\n' "$4" | cat include/$table - >"$dir/$table"
    title=$1 exit_code=$2 wanted=$3
    shift 4
    expect "$title" "$exit_code" "$wanted" xargs -a "$dir/readers" "$@" -iquote "$dir" -fsyntax-only
}

row='ARG_NEW,"new",0,check_num,QUERY_LITERAL,number,"number",""'
try "a complete type compiles" 0 '' "$row" "$@"
try "a type without its last column does not compile" $refused 'ARG_TYPE' "${row%,*}" "$@"
for column in 1 2 3 4 5 6 7 8; do
    emptied=$(echo "$row" | awk -F, -v OFS=, -v n=$column '{ $n = ""; print }')
    try "a type with an empty column $column does not compile" $refused 'arg_types.def' "$emptied" "$@"
done
checks_done
