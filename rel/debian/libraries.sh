#!/bin/sh
# The Debian packages of this machine with the libraries that PROGRAM uses, one a line: libraries.sh PROGRAM
set -eu
readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | while read -r so; do
    file=$(ldd "$1" | awk -v so="$so" '$1 == so {print $3}')
    dpkg -S "*/$(basename "$(dirname "$file")")/$(basename "$(readlink -f "$file")")" 2>/dev/null | head -1 | cut -d: -f1
done | sort -u
