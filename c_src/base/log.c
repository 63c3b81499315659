/*
 * log.c: see log.h. The level and the descriptor are the process's, not a server's: two servers in
 * one test process share one stderr anyway.
 *
 * Invariant: no write waits. Standard error may be a pipe or a terminal that nobody reads; what finds no room there is
 * lost, and counted.
 */
#include "base/log.h"

#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
    LOG_BURST = 5,
    LOG_WINDOW_US = 10 * 1000 * 1000,
    LOG_REPEAT_US = 60 * 1000 * 1000,
    LOG_TEXT_MAX = 120,
    LOG_LINE_MAX = 2048, /* below PIPE_BUF: a pipe that has any room takes a line whole */
    LOG_FORM_MAX = 4000, /* the same in another form; below PIPE_BUF, too */
    LOG_TEXTS = 8,
    LOG_LONG_MAX = 800
};

static enum log_level level_now = LOG_INFO;
static int log_fd = 2;
static int own_fd = -1; /* log_fd, when it was opened here */
static bool to_journal;
static bool to_socket;
static log_form_fn *form_now;
static char origin[32]; /* with a blank before it */
uint64_t log_requests_from_us = UINT64_MAX;
static atomic_ulong lost; /* lines, since the last that was written; the thread pool logs, too */
static const char *const level_name[] = {"debug", "info", "warning", "error"};

void log_set_level(enum log_level level)
{
    level_now = level;
}

enum log_level log_level_now(void)
{
    return level_now;
}

const char *log_level_name(enum log_level level)
{
    return level_name[level];
}

int log_level_parse(struct slice name, enum log_level *level)
{
    for (size_t i = 0; i < ARRAY_SIZE(level_name); i++) {
        if (slice_is(name, level_name[i])) {
            *level = (enum log_level)i;
            return BG_OK;
        }
    }
    return BG_EINVAL;
}

void log_set_form(log_form_fn *form)
{
    form_now = form;
}

void log_set_origin(const char *field)
{
    snprintf(origin, sizeof(origin), " %s", field);
}

void log_set_requests(bool all, uint32_t slow_ms)
{
    log_requests_from_us = all ? 0 : slow_ms ? (uint64_t)slow_ms * 1000 : UINT64_MAX;
}

static size_t put_time(char *dst, size_t size)
{
    struct timespec ts;
    struct tm tm;
    clock_gettime(CLOCK_REALTIME, &ts);
    gmtime_r(&ts.tv_sec, &tm);
    size_t n = strftime(dst, size, "%Y-%m-%dT%H:%M:%S", &tm);
    return n + (size_t)snprintf(dst + n, size - n, ".%03ldZ", ts.tv_nsec / 1000000);
}

/* A descriptor of our own for what others have open, too: to make theirs non-blocking would surprise them, and where
 * several write, the room that poll() saw may be gone. Sockets cannot be opened a second time, and files need not. */
static int open_again(int fd, const struct stat *st)
{
    char path[32];
    if (!S_ISFIFO(st->st_mode) && !S_ISCHR(st->st_mode))
        return -1;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

/* systemd.exec(5): device and inode of the journal's socket, so that nobody who inherits the variable is misled. */
static bool is_journal(const struct stat *st)
{
    char id[64];
    const char *stream = getenv("JOURNAL_STREAM");
    snprintf(id, sizeof(id), "%llu:%llu", (unsigned long long)st->st_dev, (unsigned long long)st->st_ino);
    return stream && strcmp(stream, id) == 0;
}

void log_open(int fd)
{
    struct stat st;
    if (own_fd >= 0)
        close(own_fd);
    own_fd = -1;
    to_journal = to_socket = false;
    if (fstat(fd, &st) == 0) {
        to_journal = is_journal(&st);
        to_socket = S_ISSOCK(st.st_mode);
        own_fd = open_again(fd, &st);
    }
    log_fd = own_fd >= 0 ? own_fd : fd;
}

const char *log_priority(enum log_level level)
{
    static const char *const priority[] = {"<7>", "<6>", "<4>", "<3>"};
    return to_journal ? priority[level] : "";
}

static size_t put_head(char *line, size_t room, enum log_level level, const char *part, const char *msg)
{
    size_t n = to_journal ? 0 : put_time(line, room);
    n += (size_t)snprintf(line + n, room - n, "%slevel=%s part=%s msg=\"%s\"", to_journal ? log_priority(level) : " ",
                          level_name[level], part, msg);
    return n < room ? n : room - 1;
}

/* The line of n bytes with its end, in the form that is wanted. False when it would have to wait, or nobody will ever read
 * it. */
static bool put_now(const char *line, size_t n)
{
    char other[LOG_FORM_MAX + 1];
    size_t m = form_now ? form_now(line, n - 1, other, LOG_FORM_MAX) : 0;
    if (m) {
        other[m] = '\n';
        line = other;
        n = m + 1;
    }
    if (to_socket) /* poll() would call a Unix socket full at a quarter of its buffer. */
        return send(log_fd, line, n, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)n;
    struct pollfd out = {.fd = log_fd, .events = POLLOUT};
    return poll(&out, 1, 0) == 1 && (out.revents & POLLOUT) && write(log_fd, line, n) == (ssize_t)n;
}

/* Before the next line that finds room: how many did not. */
static bool tell_lost(void)
{
    char line[256];
    unsigned long lines = atomic_exchange(&lost, 0);
    if (lines == 0)
        return true;
    size_t n = put_head(line, sizeof(line), LOG_WARNING, "log", "lines lost");
    n += (size_t)snprintf(line + n, sizeof(line) - n, " lines=%lu hint=\"%s\"\n", lines,
                          "who reads the log was too slow");
    if (put_now(line, n))
        return true;
    atomic_fetch_add(&lost, lines);
    return false;
}

static void put_line(const char *line, size_t n)
{
    if (!tell_lost() || !put_now(line, n))
        atomic_fetch_add(&lost, 1);
}

void log_write(enum log_level level, const char *part, const char *msg, const char *fmt, ...)
{
    if (!log_enabled(level))
        return;
    char line[LOG_LINE_MAX];
    size_t origin_len = strlen(origin), room = sizeof(line) - 1 - origin_len, n = put_head(line, room, level, part, msg);
    if (fmt[0] != '\0' && n + 1 < room) {
        line[n++] = ' ';
        va_list ap;
        va_start(ap, fmt);
        int more = vsnprintf(line + n, room - n, fmt, ap);
        va_end(ap);
        n += more < 0 ? 0 : (size_t)more < room - n ? (size_t)more : room - n - 1;
    }
    memcpy(line + n, origin, origin_len + 1);
    n += origin_len;
    line[n++] = '\n';
    put_line(line, n);
}

/* Outside bytes as one quoted word: no line break, no terminal escape and no quote of a stranger reaches the log. out has
 * room for 4 * max + 8 bytes. */
static const char *quote(struct slice s, size_t max, char *out)
{
    char *p = out;
    *p++ = '"';
    for (size_t i = 0; i < s.len; i++) {
        if (i == max) {
            memcpy(p, "...", 3);
            p += 3;
            break;
        }
        unsigned char c = (unsigned char)s.ptr[i];
        if (c == '"' || c == '\\') {
            *p++ = '\\';
            *p++ = (char)c;
        } else if (c < 0x20 || c >= 0x7f) {
            p += snprintf(p, 5, "\\x%02x", c);
        } else {
            *p++ = (char)c;
        }
    }
    *p++ = '"';
    *p = '\0';
    return out;
}

/* The eight texts are used in turn, enough for the fields of one line. */
const char *log_text(struct slice s)
{
    static char texts[LOG_TEXTS][LOG_TEXT_MAX * 4 + 8];
    static unsigned next;
    return quote(s, LOG_TEXT_MAX, texts[next++ % LOG_TEXTS]);
}

const char *log_long_text(struct slice s)
{
    static char text[LOG_LONG_MAX * 4 + 8];
    return quote(s, LOG_LONG_MAX, text);
}

/* Five lines of a kind in ten seconds, then silence; the first of the next window says how many were not written. */
bool log_limit_pass(struct log_limit *l, uint64_t *suppressed)
{
    uint64_t now = clock_now_us();
    if (l->window_start_us == 0 || now - l->window_start_us >= LOG_WINDOW_US) {
        l->window_start_us = now;
        l->passed = 0;
    }
    if (l->passed >= LOG_BURST) {
        l->suppressed++;
        return false;
    }
    l->passed++;
    *suppressed = l->suppressed;
    l->suppressed = 0;
    return true;
}

bool log_repeat_pass(struct log_repeat *r, const char *reason)
{
    uint64_t now = clock_now_us();
    if (r->told_us && now - r->told_us < LOG_REPEAT_US && strcmp(reason, r->reason) == 0)
        return false;
    r->told_us = now;
    slice_cstr(slice_str(reason), r->reason, sizeof(r->reason));
    return true;
}
