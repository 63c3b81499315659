#!/bin/sh
# Checks that only c_src/system/ and include/system/ use what macOS lacks: a function of the C library, a constant, a
# header, a file of /proc or /sys, or a conditional on the system. `make macos` is the full check, and needs zig.
# Usage: tests/checks/system_calls.sh BUILD (the directory with the program's objects; `make layers` gives it)
cd "$(dirname "$0")/../.." || exit 1
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
export LC_ALL=C

# Functions beyond POSIX that macOS has too, or that c_src/system/macos.h gives it. The optimiser calls some by itself.
also_on_macos='asprintf bcmp explicit_bzero flock freeifaddrs getifaddrs getopt_long ioctl madvise memmem memrchr
    mkostemp sincos strcasestr strsep timegm vasprintf'
# What POSIX has and macOS lacks.
not_on_macos='clock_nanosleep|fdatasync|fexecve|mq_.*|posix_fadvise|posix_fallocate|pthread_barrier.*|pthread_spin.*'
not_on_macos="$not_on_macos|pthread_(condattr_setclock|mutex_timedlock|mutex_consistent|mutexattr_setrobust)"
not_on_macos="$not_on_macos|sem_(init|destroy|timedwait)|sig(timedwait|waitinfo|queue)|timer_(create|delete|[gs]ettime)"
# The constants of these families that both systems have.
families='AF|CLOCK|F|IP|IPV6|MADV|MAP|MSG|O|RLIMIT|RUSAGE|SI|SO|SOCK|SOL|TCP'
constants='AF_INET AF_INET6 AF_UNIX AF_UNSPEC CLOCK_MONOTONIC CLOCK_PROCESS_CPUTIME_ID CLOCK_REALTIME
    CLOCK_THREAD_CPUTIME_ID F_DUPFD F_DUPFD_CLOEXEC F_GETFD F_GETFL F_GETLK F_OK F_RDLCK F_SETFD F_SETFL F_SETLK F_SETLKW
    F_UNLCK F_WRLCK IPV6_V6ONLY MADV_DONTNEED MAP_ANONYMOUS MAP_FAILED MAP_NORESERVE MAP_PRIVATE MAP_SHARED MSG_DONTWAIT
    MSG_NOSIGNAL MSG_PEEK O_APPEND O_CLOEXEC O_CREAT O_DIRECTORY O_EXCL O_NOCTTY O_NOFOLLOW O_NONBLOCK O_RDONLY O_RDWR
    O_TRUNC O_WRONLY RLIMIT_AS RLIMIT_NOFILE RUSAGE_SELF SOCK_DGRAM SOCK_SEQPACKET SOCK_STREAM SOL_SOCKET SO_ACCEPTCONN
    SO_ERROR SO_KEEPALIVE SO_LINGER SO_RCVBUF SO_RCVTIMEO SO_REUSEADDR SO_REUSEPORT SO_SNDBUF SO_SNDTIMEO TCP_KEEPCNT
    TCP_KEEPIDLE TCP_KEEPINTVL TCP_NODELAY TCP_NOTSENT_LOWAT'
posix_headers='arpa/inet assert ctype dirent dlfcn errno fcntl fnmatch glob grp inttypes libgen locale math netdb
    netinet/in netinet/tcp poll pthread pwd regex signal stdio stdlib string strings sys/mman sys/resource sys/select
    sys/socket sys/stat sys/time sys/uio sys/un sys/utsname sys/wait termios time unistd wchar wctype'
other_headers='sys/file|sys/ioctl|sys/types'

words() { tr -cs 'A-Za-z0-9_' '\n' | sort -u; }
# shellcheck disable=SC2086 # a list of words
includes() { printf '#include <%s.h>\n' $posix_headers; }
sources() { grep -rnE --include='*.[ch]' --exclude-dir=system "$@" c_src include; }

functions() {
    { includes | cc -E -P -std=c11 -D_XOPEN_SOURCE=700 - && echo "$also_on_macos"; } | words |
        grep -vxE "$not_on_macos" >"$work/allowed"
    # Names that begin with _ are the compiler's and the headers' own.
    nm -D -u "$1/beamgate" | sed -n 's/.* \([a-z][^ @]*\)@GLIBC.*/\1/p' | sort -u | comm -23 - "$work/allowed" >"$work/calls"
    [ -s "$work/calls" ] || echo "no function of Linux was found in $1/beamgate, so the check is broken"
    find c_src -name '*.c' ! -path 'c_src/system/*' | sed 's|^c_src/||; s|\.c$|.o|' | (cd "$1" && xargs nm -A -P -u) |
        awk 'NR == FNR { linux[$1]; next } $2 in linux { sub(/o:$/, "c", $1); print "c_src/" $1 " calls " $2 }' \
            "$work/calls" -
}

constants() {
    echo "$constants" | words >"$work/allowed"
    includes | cc -E -dM -D_GNU_SOURCE - | cut -d' ' -f2 | grep -E "^(($families)_|POLLRDHUP)" | sort -u |
        comm -23 - "$work/allowed" >"$work/constants"
    grep -rnwFf "$work/constants" --include='*.[ch]' --exclude-dir=system c_src include | grep -vE '^[^:]*:[0-9]*: */?\* '
}

headers() {
    sources '^#include <((sys|linux|asm|gnu)/|(byteswap|endian|error|features|malloc)\.h)' |
        grep -vE "<($(echo "$posix_headers" | xargs | tr ' ' '|')|$other_headers)\\.h>"
}

# Workers run only on Linux.
{
    functions "$1"
    constants
    headers
    sources '"/(proc|sys)/' | grep -v '^c_src/server/workers/'
    sources '__(linux|APPLE|GLIBC|MACH)|\.pushsection'
} >"$work/found" 2>&1
[ -s "$work/found" ] || exit 0
cat "$work/found"
echo "These belong behind include/system/. If macOS has the same, add the name to $0."
exit 1
