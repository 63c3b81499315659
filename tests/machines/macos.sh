#!/bin/sh
# Compiles the sources for Apple silicon against the headers of macOS, which zig brings. Of /usr/include the compiler sees
# only the libraries' headers. zig comes from conda-forge, unless ZIG names one. The objects are in build/macos.
# Usage: tests/machines/macos.sh FLAG... -- SOURCE...
set -eu
cd "$(dirname "$0")/../.."
flags=
while [ "$1" != -- ]; do
    [ "$1" = "-I/usr/include/$(gcc -print-multiarch)" ] || flags="$flags $1"
    shift
done
shift

zig=${ZIG:-$PWD/build/zig/bin/zig}
if [ ! -x "$zig" ]; then
    command -v micromamba >/dev/null 2>&1 || { echo "skip macOS: needs micromamba, or zig in ZIG" && exit 0; }
    micromamba create -q -y -p "$PWD/build/zig" -c conda-forge zig=0.15
fi

out=build/macos
rm -rf $out
mkdir -p $out/include $out/objects
for name in openssl curl nghttp2 uv uv.h jansson.h jansson_config.h yaml.h zlib.h zconf.h libwebsockets libwebsockets.h; do
    for folder in /usr/include "/usr/include/$(gcc -print-multiarch)"; do
        [ ! -e "$folder/$name" ] || cp -rsf "$folder/$name" $out/include
    done
done
# Debian's libwebsockets is configured for Linux's capabilities, and Debian may leave out libuv's header for macOS.
grep -v 'CAPABILITY_H\|LIBCAP' /usr/include/lws_config.h >$out/include/lws_config.h
[ -e $out/include/uv/darwin.h ] || { echo "macos: libuv's headers lack uv/darwin.h" >&2 && exit 1; }

export ZIG_GLOBAL_CACHE_DIR="$PWD/$out/cache" ZIG_LOCAL_CACHE_DIR="$PWD/$out/cache"
# shellcheck disable=SC2016,SC2086 # the inner shell expands them; a list of words
printf '%s\n' "$@" | xargs -P "$(nproc)" -I {} sh -c '"$@" -c "$0" -o "build/macos/objects/$(echo "$0" | tr / -).o"' {} \
    "$zig" cc -target aarch64-macos -O0 -g0 -fno-sanitize=undefined -Werror -isystem $out/include $flags
rm -rf $out/cache
echo "ok   macos: $# sources compile"
