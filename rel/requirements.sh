#!/bin/sh
# Checks that this machine can build the gateway. If not, it names the packages to install and exits with 1.
# Usage: requirements.sh COMPILER ERL_INTERFACE ESCRIPT
set -u
compiler=$1 erl_interface=$2 escript=$3

system=$(uname -s)
if [ "$system" != Linux ] && [ "$system" != Darwin ]; then
    echo "beamgate builds on Linux and macOS only. Elsewhere, use the container: see docs/install.md." >&2
    exit 1
fi

# The columns are what is needed, and its package for apt-get, dnf, apk, pacman and brew. Apple has the compiler.
packages='
compiler      gcc,libc6-dev        gcc                  build-base,linux-headers gcc           -
pkg-config    pkg-config           pkgconf              pkgconf                  pkgconf       pkgconf
ei.h          erlang-dev           erlang-erl_interface erlang-dev               erlang        erlang
escript       erlang-base          erlang-compiler      erlang                   erlang        erlang
libwebsockets libwebsockets-dev    libwebsockets-devel  libwebsockets-dev        libwebsockets libwebsockets
libuv         libuv1-dev           libuv-devel          libuv-dev                libuv         libuv
jansson       libjansson-dev       jansson-devel        jansson-dev              jansson       jansson
libcurl       libcurl4-openssl-dev libcurl-devel        curl-dev                 curl          curl
libnghttp2    libnghttp2-dev       libnghttp2-devel     nghttp2-dev              libnghttp2    libnghttp2
libssl        libssl-dev           openssl-devel        openssl-dev              openssl       openssl@3
zlib          zlib1g-dev           zlib-devel           zlib-dev                 zlib          zlib
yaml-0.1      libyaml-dev          libyaml-devel        yaml-dev                 libyaml       libyaml'

missing=
command -v "${compiler%% *}" >/dev/null || missing="$missing compiler"
command -v pkg-config >/dev/null || missing="$missing pkg-config"
[ -e "$erl_interface/include/ei.h" ] || missing="$missing ei.h"
command -v "$escript" >/dev/null || missing="$missing escript"
for library in libwebsockets libuv jansson zlib libcurl libnghttp2 libssl yaml-0.1; do
    pkg-config --exists "$library" 2>/dev/null || missing="$missing $library"
done
# Before 1.44.2, uv_backend_timeout() does not tell that a descriptor waits to be watched, and the loop would hang.
if pkg-config --exists 'libuv < 1.44.2' 2>/dev/null; then
    echo "This libuv is too old. Install 1.44.2 or later." >&2
    exit 1
fi
if pkg-config --exists 'libwebsockets >= 4.4' 2>/dev/null; then
    echo "With libwebsockets 4.4 or later, WebSockets are not compressed. Versions 4.1 to 4.3 compress them." >&2
fi
# Distributions add the guards against floods of resets and of CONTINUATION frames to old versions, so look for them.
if nghttp2=$(pkg-config --variable=includedir libnghttp2 2>/dev/null) && [ -e "$nghttp2/nghttp2/nghttp2.h" ]; then
    for guard in stream_reset_rate_limit max_continuations; do
        grep -q "nghttp2_option_set_$guard" "$nghttp2/nghttp2/nghttp2.h" && continue
        echo "This libnghttp2 lacks nghttp2_option_set_$guard. Install its security updates, or 1.61 or later." >&2
        exit 1
    done
fi
[ -n "$missing" ] || exit 0

# Prints the command $2 with the missing packages of column $1, if there are any.
suggest() {
    echo "$packages" | awk -v column="$1" -v command="$2" -v missing="$missing " '
        NF && $column != "-" && index(missing, " " $1 " ") && !seen[$column]++ { gsub(",", " ", $column); line = line " " $column }
        END { if (line) print "    " command line }'
}

{
    echo "beamgate cannot be built without:$missing"
    echo "Install them with the line for your system:"
    if [ "$system" = Darwin ]; then
        case $missing in *compiler*) echo "    xcode-select --install" ;; esac
        suggest 6 "brew install"
        case $missing in
        *libcurl* | *zlib*) echo "If curl or zlib is still missing then, set PKG_CONFIG_PATH as brew says." ;;
        esac
    else
        suggest 2 "apt-get install"
        suggest 3 "dnf install"
        suggest 4 "apk add"
        suggest 5 "pacman -S"
    fi
    case $missing in
    *ei.h*) echo "ei.h belongs to the Erlang whose erl is on the PATH. ERL_INTERFACE=FOLDER names another." ;;
    esac
} >&2
exit 1
