# For tests in shell: checks that are counted and printed as "ok   NAME" or "FAIL NAME: why". Each file that uses them ends
# with checks_done.
failed=0 count=0
patience=60 # seconds for each step, also on a busy machine

# expect NAME EXIT_CODE PATTERN COMMAND...: runs the command; its exit code must be the one, and its output
# (both streams) must match the extended regular expression.
expect() {
    name=$1 code=$2 pattern=$3
    shift 3
    out=$(timeout $patience "$@" 2>&1 </dev/null)
    got=$?
    count=$((count + 1))
    if [ "$got" -eq "$code" ] && printf '%s\n' "$out" | grep -Eq -- "$pattern"; then
        echo "ok   $name"
    else
        echo "FAIL $name: exit $got, want $code; output, want /$pattern/:"
        printf '%s\n' "$out" | sed 's/^/     /'
        failed=$((failed + 1))
    fi
}

# until_ok WHAT COMMAND...: waits for it, at most 10 s.
until_ok() {
    what=$1
    shift
    for _ in $(seq 200); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.05
    done
    echo "FAIL $what did not happen within 10 s"
    failed=$((failed + 1))
}

checks_done() {
    echo "$count checks, $failed failed"
    [ "$failed" -eq 0 ]
}
