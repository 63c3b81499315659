#!/bin/sh
# Compiles the sources against the headers of musl, the C library of Alpine, without making objects. Of /usr/include the
# compiler sees only the kernel's and the libraries' headers, so that none of glibc's fills a gap.
# Usage: tests/machines/musl.sh FLAG... -- SOURCE...
set -eu
cd "$(dirname "$0")/../.."
flags=
while [ "$1" != -- ]; do
    [ "$1" = "-I/usr/include/$(gcc -print-multiarch)" ] || flags="$flags $1"
    shift
done
shift
musl=/usr/include/$(uname -m)-linux-musl
[ -d "$musl" ] || { echo "musl: $musl is missing; on Debian, run make deps" >&2 && exit 1; }

others=build/musl/include
rm -rf $others
mkdir -p $others/sys
for name in linux asm asm-generic openssl curl nghttp2 uv uv.h jansson.h jansson_config.h yaml.h zlib.h zconf.h \
    libwebsockets libwebsockets.h lws_config.h sys/capability.h; do
    for folder in /usr/include "/usr/include/$(gcc -print-multiarch)"; do
        [ ! -e "$folder/$name" ] || cp -rsf "$folder/$name" "$others/$(dirname "$name")"
    done
done

# shellcheck disable=SC2086 # a list of words
printf '%s\n' "$@" | xargs -P "$(nproc)" -n 20 gcc -fsyntax-only -Werror -nostdinc -isystem "$musl" \
    -isystem "$(gcc -print-file-name=include)" -isystem $others $flags
echo "musl: $# sources compile"
