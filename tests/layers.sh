#!/bin/sh
# Checks the layers. Every folder of c_src/ and include/ is a layer, and a file includes only headers of its own layer and
# of lower ones. A pure source reaches neither libuv nor libwebsockets, also not through other headers.
# Usage: tests/layers.sh "LAYER..." "PURE_SOURCE..." (the lowest layer first; the Makefile has both lists)
cd "$(dirname "$0")/.." || exit 1
find c_src include -name '*.[ch]' -print0 | xargs -0 awk -v layers="$1" -v pure="$2" '
function bad(text) { print text; failed = 1 }
function folder(path) { sub(/\/[^\/]*$/, "", path); return path }
BEGIN {
    count = split(layers, name, " ")
    for (i = 1; i <= count; i++) rank[name[i]] = i
}
FNR == 1 {
    own = folder(FILENAME)
    sub(/^(c_src|include)\//, "", own)
    if (!(own in rank)) bad(FILENAME ": its folder is not in LAYERS")
}
/^#include <(uv|libwebsockets)\.h>/ { io[FILENAME] = 1 }
/^#include "/ {
    split($0, part, "\"")
    header = part[2]
    from[++edges] = FILENAME
    # The workers are a part of the server, so these two folders include each other.
    if (own == "server" && header ~ /^workers\// || own == "server/workers" && header ~ /^\.\.\/[^\/]*$/) next
    # The health checks read the state of the whole server.
    if (own == "health" && header ~ /^\.\.\/server\//) next
    to[edges] = (header ~ /\// ? "include" : folder(FILENAME)) "/" header
    # The settings in config.h are plain data, which every layer may read.
    if (header !~ /\// || header == "config/config.h") next
    if (!(folder(header) in rank)) bad(FILENAME " includes " header ", which is in no layer")
    else if (own in rank && rank[folder(header)] > rank[own]) bad(FILENAME " includes " header " of a higher layer")
}
END {
    do {
        grown = 0
        for (i = 1; i <= edges; i++)
            if (to[i] in io && !(from[i] in io)) grown = io[from[i]] = 1
    } while (grown)
    count = split(pure, name, " ")
    for (i = 1; i <= count; i++) if (name[i] in io) bad(name[i] " must do no I/O")
    exit failed
}'
