#!/bin/sh
# Puts beside the portable program what must travel with it: the licences and an SBOM of what is linked in. SYSROOT is
# the tree of a cross build.
# Usage: portable.sh VERSION PROGRAM ERL_INTERFACE PACKAGE...
set -eu
version=$1 program=$2 erl_interface=$3
shift 3
dir=$(dirname "$program")

case $erl_interface in
"${SYSROOT:-}"/usr/lib/erlang/*) set -- "$@" erlang-dev ;;
*) echo "portable: the SBOM lacks $erl_interface/lib/libei.a, which is not Debian's" >&2 ;;
esac

cp LICENSE "$dir/"
mkdir "$dir/licenses"
for package in "$@"; do cp "/usr/share/doc/$package/copyright" "$dir/licenses/${package%-dev}.txt"; done
sh rel/sbom.sh "$version" "$program" "$@" >"$dir/beamgate.cdx.json"
