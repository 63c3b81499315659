# Joins the sources of the TypeScript client into the one file that `ctl types --client` prints. It drops the imports,
# and each `export` of a name that index.ts does not list.
# Usage: awk -f rel/client/join.awk rel/client/index.ts

/^\/\// { next }

{
    if (match($0, /"\.\/[a-z_]+\.js"/)) {
        files[++file_count] = substr($0, RSTART + 3, RLENGTH - 7) ".ts"
        $0 = substr($0, 1, RSTART)
    }
    count = split($0, words, /[^A-Za-z0-9_]+/)
    for (i = 1; i <= count; i++)
        is_public[words[i]] = 1
}

function declared_name(line) {
    sub(/^export (declare )?(async )?[a-z]+\*? /, "", line)
    sub(/[^A-Za-z0-9_].*/, "", line)
    return line
}

function append(path,    line, status, is_in_import) {
    print ""
    while ((status = (getline line < path)) > 0) {
        if (is_in_import || line ~ /^import /) {
            is_in_import = line !~ /;$/
            continue
        }
        if (line ~ /^export / && !(declared_name(line) in is_public))
            sub(/^export /, "", line)
        print line
    }
    if (status < 0) {
        print "join.awk: cannot read " path > "/dev/stderr"
        exit 1
    }
}

END {
    print "// This is a typed client: `createClient<Functions>(channel)` for phoenix.js, or `createHttpClient<Functions>(url)`."
    print "// For TanStack Query, pass either one to `createQueryAdapter`."
    print "import type { Channel, Push, Socket } from \"phoenix\";"
    folder = FILENAME
    sub(/index\.ts$/, "", folder)
    for (i = 1; i <= file_count; i++)
        append(folder files[i])
}
