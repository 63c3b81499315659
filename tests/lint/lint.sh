#!/usr/bin/env bash
# Runs the usual linter of each language on the files that tests/lint/skipped.txt does not name, or formats them.
# Usage: lint.sh check|format [FILE...]. LINT_CFLAGS holds the compiler's flags for clang-tidy; `make lint-new` and
# `make format` set it. PLT_APPS names the applications whose types dialyzer knows.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
mode=$1
shift
skipped=tests/lint/skipped.txt
baseline=8d92644
failed=0

if [ $# -gt 0 ]; then
    files=$(printf '%s\n' "$@")
else
    files=$(git ls-files --cached --others --exclude-standard -- . ':!tests/data' | grep -vxFf "$skipped")
fi

# Prints the files whose names match the extended regular expression.
named() { grep -E "$1" <<<"$files"; }

# Prints the files that are shell scripts by their name or by their first line.
shell_scripts() {
    local file
    while read -r file; do
        [ -f "$file" ] || continue
        if [[ $file =~ \.(sh|bash)$ ]] || head -n 1 "$file" | grep -qaE '^#!.*[/ ](ba)?sh$'; then
            echo "$file"
        fi
    done <<<"$files"
}

# Runs the command with the files on standard input as its last arguments, unless there are none.
run() { xargs -r "$@"; }

# Applies clang-tidy to C files and to headers, each header as a file of its own.
tidy() {
    local flags file status=0
    read -ra flags <<<"${LINT_CFLAGS:-}"
    while read -r file; do
        clang-tidy --quiet --warnings-as-errors='*' --header-filter='^$' "$file" -- -x c "${flags[@]}" 2>&1 |
            { grep -v 'warnings\? generated\.$' || true; } || status=1
    done
    return $status
}

# Checks the types of Erlang and Elixir source. The table of OTP's types is built once, when it is first needed.
dialyze() {
    local apps plt out elixir_ebin sources status
    sources=$(cat)
    [ -n "$sources" ] || return 0
    elixir_ebin=$(elixir -e 'IO.write(:code.lib_dir(:elixir))')/ebin
    read -ra apps <<<"${PLT_APPS:-erts kernel stdlib elixir mix}"
    plt=build/lint/$(tr ' ' - <<<"${apps[*]}").plt
    mkdir -p build/lint
    # Exit code 2 means that OTP's own code has warnings.
    [ -f "$plt" ] || dialyzer -pa "$elixir_ebin" -pa "$elixir_ebin/../../mix/ebin" --build_plt --output_plt "$plt" --apps "${apps[@]}" >"$plt.log" ||
        [ $? = 2 ] || return 1
    out=$(mktemp -d)
    { grep '\.erl$' <<<"$sources" || true; } | run erlc -Werror +debug_info +warn_missing_spec -o "$out" &&
        { grep '\.ex$' <<<"$sources" || true; } | run elixirc --warnings-as-errors -pa build/erl -o "$out" &&
        dialyzer -pa "$elixir_ebin" -pa "$elixir_ebin/../../mix/ebin" --quiet --no_check_plt --plt "$plt" "$out"
    status=$?
    rm -rf "$out"
    return $status
}

# The list follows moves and never grows: each entry exists, and has the base name of a file of the baseline commit.
check_list() {
    local file added
    while read -r file; do
        [ -e "$file" ] || { echo "$skipped: $file does not exist; follow its move, or remove the line" && return 1; }
    done <"$skipped"
    if ! git cat-file -e "$baseline^{commit}" 2>/dev/null; then
        echo "$skipped is not compared with commit $baseline, which this clone lacks"
        return 0
    fi
    added=$(comm -23 <(sed 's|.*/||' "$skipped" | sort) <(git ls-tree -r --name-only $baseline | sed 's|.*/||' | sort))
    [ -z "$added" ] || { echo "$skipped names files that are newer than commit $baseline: $added" && return 1; }
}

c=$(named '\.[ch]$')
js=$(named '\.[cm]?js$')
elixir=$(named '\.exs?$')
if [ "$mode" = format ]; then
    run clang-format -i <<<"$c" || failed=1
    run node_modules/.bin/eslint --fix <<<"$js" || failed=1
    run mix format --dot-formatter .formatter.exs <<<"$elixir" || failed=1
    exit $failed
fi

check_list || failed=1
run clang-format --dry-run --Werror <<<"$c" || failed=1
[ -z "$c" ] || tidy <<<"$c" || failed=1
run node_modules/.bin/eslint --max-warnings 0 <<<"$js" || failed=1
shell_scripts | run shellcheck --external-sources || failed=1
run mix format --check-formatted --dot-formatter .formatter.exs <<<"$elixir" || failed=1
{ named '\.(erl|ex)$' | grep -v '^tests/' || true; } | dialyze || failed=1
exit $failed
