#!/bin/sh
# Checks the layers. Every folder of c_src/ and include/ is a layer, and a file includes only headers of its own layer and
# of lower ones. Its object refers to no symbol of a higher layer, wherever that is declared. A pure source reaches neither
# libuv nor libwebsockets, also not through other headers.
# At most six files call each other in a cycle, and two in functions/request. The other folders in `most_of` have older
# cycles, which may not grow.
# Usage: layers.sh "LAYER..." "PURE_SOURCE..." BUILD_FOLDER (the lowest layer first; `make layers` gives both)
cd "$(dirname "$0")/../.." || exit 1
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
    # The server and its sub-folders are one layer, and include each other.
    if (own ~ /^server/ && header ~ /^(\.\.\/)?(workers|fleet|credentials|health)\/[^\/]*$/ || own ~ /^server\// && header ~ /^\.\.\/[^\/]*$/) next
    # functions/request and its sub-folders are layers that include each other by relative paths. A header named
    # *_internal.h is for its own folder alone.
    if (own ~ /^functions\/request/ && header ~ /^(\.\.\/|[a-z]+\/)/ && (header ~ /^\./ || (own "/" folder(header)) in rank)) {
        to[edges] = folder(FILENAME) "/" header
        sub(/[^\/]*\/\.\.\//, "", to[edges])
        other = folder(to[edges])
        sub(/^c_src\//, "", other)
        if (other !~ /^functions\/request/ || header ~ /_internal\.h$/) bad(FILENAME " includes " header ", which is private")
        else if (rank[other] > rank[own]) bad(FILENAME " includes " header " of a higher layer")
        next
    }
    # include/functions/request has what the rest of the program sees of all these layers.
    if (own ~ /^functions\/request/ && header ~ /^functions\/request\/[^\/]*$/) {
        to[edges] = "include/" header
        next
    }
    # The top of the edge lists the Phoenix sockets, and gives them to applications.
    if (own == "edge" && header == "channels/phoenix_internal.h") {
        to[edges] = "c_src/edge/" header
        next
    }
    to[edges] = (header ~ /\// ? "include" : folder(FILENAME)) "/" header
    # The settings in config.h are plain data, which every layer may read.
    if (header !~ /\// || header == "config/config.h") next
    # The sub-folders of the edge read its options and its table of functions for applications, but call nothing of it.
    if (own ~ /^edge\// && (header == "edge/edge.h" || header == "edge/app_clients.h")) next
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
}' || exit 1

# nm prints "FILE: SYMBOL TYPE ...", with the type U for a symbol that the file lacks.
find c_src -name '*.c' | sed 's|^c_src/||; s|\.c$|.o|' | (cd "$3" && xargs nm -A -P -g) | awk -v layers="$1" '
function rank_of(file) {
    sub(/\/[^\/]*$/, "", file)
    return rank[file ~ /^server\// ? "server" : file]
}
BEGIN {
    count = split(layers, name, " ")
    for (i = 1; i <= count; i++) rank[name[i]] = i
    count = split("net 9 edge/channels 7 pages 10 config 8 ops/ctl 9 server 8", word, " ")
    for (i = 1; i < count; i += 2) most_of[rank[word[i]]] = word[i + 1]
    for (layer in rank) if (layer ~ /^functions\/request/) most_of[rank[layer]] = 2
}
{ sub(/\.o:$/, ".c", $1) }
$3 == "U" { user[++uses] = $1; used[uses] = $2; next }
{ home[$2] = $1 }
END {
    if (!uses) { print "no objects were read"; failed = 1 }
    for (i = 1; i <= uses; i++)
        if (used[i] in home && rank_of(home[used[i]]) > rank_of(user[i])) {
            print "c_src/" user[i] " uses " used[i] " of c_src/" home[used[i]] ", which is in a higher layer"
            failed = 1
        }
    # A cycle stays within a layer, or the check above has failed.
    for (i = 1; i <= uses; i++)
        if (used[i] in home && rank_of(home[used[i]]) == rank_of(user[i])) {
            if (!(user[i] in is_listed)) files[rank_of(user[i]), ++files_count[rank_of(user[i])]] = user[i]
            is_listed[user[i]] = reaches[user[i], home[used[i]]] = 1
        }
    for (layer in files_count) check_cycles(layer, files_count[layer], layer in most_of ? most_of[layer] : 6)
    exit failed
}
function check_cycles(layer, count, most,    via, a, b, size) {
    for (via = 1; via <= count; via++)
        for (a = 1; a <= count; a++)
            if ((files[layer, a], files[layer, via]) in reaches)
                for (b = 1; b <= count; b++)
                    if ((files[layer, via], files[layer, b]) in reaches) reaches[files[layer, a], files[layer, b]] = 1
    for (a = 1; a <= count; a++) {
        size = 0
        for (b = 1; b <= count; b++)
            size += (files[layer, a], files[layer, b]) in reaches && (files[layer, b], files[layer, a]) in reaches
        if (size > most) { print "c_src/" files[layer, a] " is in a cycle of " size " files"; failed = 1 }
    }
}'
