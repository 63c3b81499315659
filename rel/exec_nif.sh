#!/bin/sh
# Builds the NIF by which `mix beamgate run` hands over the terminal. Later releases of OTP load it too.
# Usage: exec_nif.sh COMPILER FILE [OPTION...]
set -eu
compiler=$1 file=$2
shift 2
erlang=$(erl -noinput -boot no_dot_erlang -eval 'io:put_chars(code:root_dir()), halt().')
exec "$compiler" "$@" -O2 -s -shared -fPIC -isystem "$erlang/usr/include" -o "$file" erl_src/lib/mix/tasks/beamgate_exec.c
