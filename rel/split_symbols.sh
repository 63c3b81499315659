#!/bin/sh
# Moves a program's symbols into a file of their own. addr2line resolves the stack of a crash report with that file.
# OBJCOPY names the tool of a cross build.
# Usage: split_symbols.sh PROGRAM SYMBOLS
set -eu
program=$1 symbols=$2
"${OBJCOPY:-objcopy}" --only-keep-debug --compress-debug-sections "$program" "$symbols"
chmod 644 "$symbols"
"${OBJCOPY:-objcopy}" --strip-all "$program"
