#!/usr/bin/env bash
# Runs the usual linter of each language on the files that tests/lint/skipped.txt does not name, or formats them.
# Usage: lint.sh check|format [FILE...]. LINT_CFLAGS holds the compiler's flags for clang-tidy; `make lint-new` and
# `make format` set it.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
mode=$1
shift
skipped=tests/lint/skipped.txt
baseline=8d92644
failed=0
# Idle schedulers would spin, and take the CPU from the tests that run meanwhile.
export ERL_FLAGS="+sbwt none +sbwtdcpu none +sbwtdio none"

if [ $# -gt 0 ]; then
    files=$(printf '%s\n' "$@")
else
    sh tests/checks/needs_clone.sh "Without FILES, this" || exit 1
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

# Runs clang-format on the files on standard input. Its versions disagree with each other, so that of CI decides.
format_c() {
    local program
    for program in clang-format-14 clang-format; do
        if [[ $("$program" --version 2>/dev/null) == *"version 14."* ]]; then
            run "$program" "$@"
            return
        fi
    done
    echo "skip the format of C: not possible without clang-format 14"
}

# Applies clang-tidy to C files and to headers, each header as a file of its own.
tidy() {
    local flags files
    local stricter=bugprone-assignment-in-if-condition,bugprone-multi-level-implicit-pointer-conversion
    read -ra flags <<<"${LINT_CFLAGS:-}"
    mapfile -t files
    clang-tidy --quiet --warnings-as-errors='*' --header-filter='^$' --checks="$stricter" "${files[@]}" \
        -- -x c "${flags[@]}" 2>&1 | { grep -v 'warnings\? generated\.$' || true; }
}

# Prints the files of the modules that the compiled modules in a folder call or implement.
called_modules() {
    erl -noshell "${@:2}" -eval '
        [Dir] = init:get_plain_arguments(),
        Own = [beam_lib:chunks(File, [imports, attributes]) || File <- filelib:wildcard(Dir ++ "/*.beam")],
        Used = [[M || {M, _, _} <- Calls] ++ proplists:append_values(behaviour, Attributes)
                || {ok, {_, [{imports, Calls}, {attributes, Attributes}]}} <- Own],
        Called = lists:usort([erlang | lists:append(Used)]),
        [io:format("~s~n", [File]) || M <- Called, File <- [code:where_is_file(atom_to_list(M) ++ ".beam")], is_list(File)],
        halt().' -extra "$1"
}

# Checks the types of Erlang and Elixir source, against those of the modules that it calls. A table of all of OTP and
# Elixir would take five minutes to build.
dialyze() {
    local sources elixir_lib paths options out status
    # Dialyzer reads only the debug information, so optimised code would be wasted.
    local -x ERL_COMPILER_OPTIONS=no_ssa_opt
    sources=$(cat)
    [ -n "$sources" ] || return 0
    elixir_lib=$(elixir -e 'IO.write(Path.dirname(:code.lib_dir(:elixir)))')
    paths=(-pa "$elixir_lib/elixir/ebin" -pa "$elixir_lib/mix/ebin")
    options=(--quiet "${paths[@]}")
    # The table lacks what the called modules call in turn. From OTP 26 on, Dialyzer counts that as a failure.
    if [[ $(dialyzer --help) == *-Wno_unknown* ]]; then options+=(-Wno_unknown); fi
    out=$(mktemp -d)
    { grep '\.erl$' <<<"$sources" || true; } | run erlc -Werror +debug_info +warn_missing_spec -o "$out" &&
        { grep '\.ex$' <<<"$sources" || true; } |
        run elixirc --warnings-as-errors --ignore-module-conflict -pa build/erl -o "$out" &&
        called_modules "$out" "${paths[@]}" |
        run dialyzer "${options[@]}" --build_plt --output_plt "$out/called.plt" &&
        dialyzer "${options[@]}" --no_check_plt --plt "$out/called.plt" "$out"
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
js=$(named '\.[cm]?[jt]s$')
elixir=$(named '\.exs?$')
if [ "$mode" = format ]; then
    [ -z "$c" ] || format_c -i <<<"$c" || failed=1
    run node_modules/.bin/eslint --fix <<<"$js" || failed=1
    run mix format --dot-formatter .formatter.exs <<<"$elixir" || failed=1
    exit $failed
fi

check_list || failed=1
[ -z "$c" ] || format_c --dry-run --Werror <<<"$c" || failed=1
[ -z "$c" ] || tidy <<<"$c" || failed=1
run node_modules/.bin/eslint --max-warnings 0 <<<"$js" || failed=1
shell_scripts | run shellcheck --external-sources || failed=1
run mix format --check-formatted --dot-formatter .formatter.exs <<<"$elixir" || failed=1
{ named '\.(erl|ex)$' | grep -v '^tests/' || true; } | dialyze || failed=1
exit $failed
