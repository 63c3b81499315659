#!/bin/sh
# Shows that lint.sh accepts a good new file of each language and refuses a bad one, for the right reason.
cd "$(dirname "$0")/../.." || exit 1
. tests/support/expect.sh
dir=build/lint/samples
mkdir -p $dir

# lint NAME EXIT_CODE PATTERN FILE TEXT: writes the file with printf's escapes, and checks it.
lint() {
    printf '%b' "$5" >"$dir/$4"
    expect "$1" "$2" "$3" bash tests/lint/lint.sh check "$dir/$4"
}

lint "good C passes" 0 '' good.c 'int one(void)\n{\n    return 1;\n}\n'
if { clang-format-14 --version || clang-format --version; } 2>/dev/null | grep -q 'version 14\.'; then
    lint "unformatted C fails" 1 'clang-format' bad.c 'int one(void) { return 1; }\n'
else
    lint "unchecked formatting of C is told" 0 '^skip the format of C' bad.c 'int one(void) { return 1; }\n'
fi
lint "a likely bug in a C header fails" 1 'bugprone-macro-parentheses' bad.h '#define TWICE(x) x * 2\n'
lint "good JavaScript passes" 0 '' good.js 'module.exports = 1;\n'
lint "an unknown name in JavaScript fails" 1 'no-undef' bad.js 'module.exports = unknown;\n'
lint "good shell passes" 0 '' good.sh '#!/bin/sh\necho one\n'
lint "careless shell fails" 1 'SC2164' bad.sh '#!/bin/sh\ncd somewhere\nls\n'
lint "unformatted Elixir fails" 1 'not formatted' bad.exs 'IO.puts( 1 )\n'
erlang='-module(sample).\n-export([one/0]).\n'
lint "good Erlang passes" 0 '' sample.erl "$erlang-spec one() -> integer().\none() -> 1.\n"
lint "Erlang without types fails" 1 'missing specification' sample.erl "${erlang}one() -> 1.\n"
lint "a wrong type in Erlang fails" 1 'Invalid type spec' sample.erl "$erlang-spec one() -> atom().\none() -> 1.\n"
lint "a wrong type in Elixir fails" 1 'Invalid type spec' bad.ex \
    'defmodule Sample do\n  @spec one() :: atom()\n  def one, do: 1\nend\n'
lint "a wrong call of a library fails" 1 'lists:seq' sample.erl \
    "$erlang-spec one() -> list().\none() -> lists:seq(a, 2).\n"

# A source archive has no repository.
for check in tests/checks/tidy.sh tests/checks/citations.sh "tests/lint/lint.sh check"; do
    expect "$check fails without git's list of files" 1 'needs a git clone' env GIT_DIR=$dir sh -c "bash $check"
done
checks_done
