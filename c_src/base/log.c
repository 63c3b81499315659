/*
 * log.c: builds log lines from their fields, and writes them. The level and the descriptor are the process's, not a
 * server's: two servers in one test process share one stderr anyway.
 *
 * Invariant: no write waits. Standard error may be a pipe or a terminal that nobody reads; what finds no room there is
 * lost, and counted.
 */
#include "base/log.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "system/system.h"

enum {
    LOG_BURST = 5,
    LOG_WINDOW_US = 10 * 1000 * 1000,
    LOG_REPEAT_US = 60 * 1000 * 1000,
    LOG_QUIET_US = 30 * 1000 * 1000,
    LOG_TEXT_MAX = 120,
    LOG_FORM_MAX = 4000, /* of a line in another form; below PIPE_BUF, too */
    LOG_WORKER_ROOM = 24,
    LOG_TEXTS = 8,
    LOG_LONG_MAX = 800
};

static enum log_level level_now = LOG_INFO;
static int log_fd = 2;
static int own_fd = -1; /* log_fd, when it was opened here */
static bool to_journal;
static bool to_socket;
static bool to_file;
static bool to_terminal;
static _Atomic uint64_t quiet_until_us;
static log_form_fn *form_now;
static uint32_t worker; /* 0: this process is none */
static char texts[LOG_TEXTS][LOG_TEXT_MAX * 4 + 8], long_text[LOG_LONG_MAX * 4 + 8];
uint64_t log_requests_from_us = UINT64_MAX;
static atomic_ulong lost; /* lines, since the last that was written; the thread pool logs, too */
static const char *const level_name[] = {"debug", "info", "warning", "error"};

void log_set_level(enum log_level level)
{
    level_now = level;
}

void log_set_quiet(bool quiet)
{
    quiet_until_us = quiet ? clock_now_us() + LOG_QUIET_US : 0;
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

void log_set_worker(uint32_t number)
{
    worker = number;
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
    return S_ISFIFO(st->st_mode) || S_ISCHR(st->st_mode) ? system_open_again(fd) : -1;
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
    to_journal = to_socket = to_file = false;
    to_terminal = isatty(fd);
    if (fstat(fd, &st) == 0) {
        to_journal = is_journal(&st);
        to_socket = S_ISSOCK(st.st_mode);
        to_file = S_ISREG(st.st_mode);
        own_fd = open_again(fd, &st);
    }
    log_fd = own_fd >= 0 ? own_fd : fd;
}

const char *log_priority(enum log_level level)
{
    static const char *const priority[] = {"<7>", "<6>", "<4>", "<3>"};
    return to_journal ? priority[level] : "";
}

static void put(struct log_line *l, const char *text, size_t len)
{
    len = len < l->room - l->len ? len : l->room - l->len;
    memcpy(l->text + l->len, text, len);
    l->len += len;
}

/* Prints the next argument by the conversion behind a percent sign, and returns what follows that. *text is the
 * argument of a %s. */
static const char *convert(struct log_line *l, const char *at, va_list *ap, const char **text)
{
    char number[40];
    int precision = *at != '.' ? -1 : at[1] == '*' ? va_arg(*ap, int) : (int)strtol(at + 1, NULL, 10);
    at += strspn(at, ".*0123456789");
    size_t longs = strspn(at, "lz");
    char kind = at[longs];
    if (kind == 's') {
        *text = precision == 0 ? (va_arg(*ap, const char *), "") : va_arg(*ap, const char *);
        if (*text)
            put(l, *text, strnlen(*text, precision < 0 ? l->room : (size_t)precision));
        return at + 1;
    }
    if (kind == 'f')
        snprintf(number, sizeof(number), "%.*f", precision, va_arg(*ap, double));
    else if (kind == 'd')
        snprintf(number, sizeof(number), "%lld",
                 longs > 1 ? va_arg(*ap, long long) : longs ? va_arg(*ap, long) : (long)va_arg(*ap, int));
    else if (kind == 'u' || kind == 'x')
        snprintf(number, sizeof(number), kind == 'u' ? "%llu" : "%llx",
                 longs > 1 ? va_arg(*ap, unsigned long long) : longs ? va_arg(*ap, size_t) : va_arg(*ap, unsigned));
    else
        slice_cstr(slice_make(at - 1, kind == '%' ? 1 : strlen(at) + 1), number, sizeof(number));
    put(l, number, strlen(number));
    return strchr("fdux%", kind) && kind ? at + longs + 1 : ""; /* Behind an unknown conversion, no argument is read. */
}

/* Adds the first field of the format, and returns the rest. Only the format says where a key or a value ends. */
static const char *add_field(struct log_line *l, const char *fmt, va_list *ap)
{
    size_t before = l->len, equals = 0;
    const char *text = "";
    bool quoted = false, has_null = false;
    put(l, " ", l->count || l->time.len);
    size_t key = l->len;
    while (*fmt && (*fmt != ' ' || quoted)) {
        size_t plain = 1 + strcspn(fmt + 1, "%= \"");
        if (*fmt == '%') {
            fmt = convert(l, fmt + 1, ap, &text);
            has_null |= !text;
            continue;
        }
        quoted ^= *fmt == '"';
        equals = *fmt == '=' && !equals ? l->len : equals;
        put(l, fmt, plain);
        fmt += plain;
    }
    if (has_null || equals == l->len || l->count == LOG_FIELDS_MAX) {
        l->len = before;
    } else {
        size_t value = equals ? equals + 1 : key;
        bool escaped = (uintptr_t)text - (uintptr_t)texts < sizeof(texts) || text == long_text;
        l->fields[l->count++] = (struct log_field){equals ? slice_make(l->text + key, equals - key) : SLICE_LIT("text"),
                                                   slice_make(l->text + value, l->len - value), escaped};
    }
    return fmt;
}

static void add_fields(struct log_line *l, const char *fmt, va_list *ap)
{
    while (*(fmt += strspn(fmt, " ")) && l->len < l->room)
        fmt = add_field(l, fmt, ap);
}

void log_add(struct log_line *line, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    add_fields(line, fmt, &ap);
    va_end(ap);
}

void log_begin(struct log_line *line, enum log_level level, const char *part, const char *msg)
{
    if (level == LOG_INFO && quiet_until_us && clock_now_us() < quiet_until_us)
        level = LOG_DEBUG;
    line->level = level;
    line->stands_out = false;
    line->count = 0;
    line->room = sizeof(line->text) - LOG_WORKER_ROOM;
    line->len = to_journal ? 0 : put_time(line->text, line->room);
    line->time = slice_make(line->text, line->len);
    put(line, log_priority(level), strlen(log_priority(level)));
    log_add(line, "level=%s part=%s msg=\"%s\"", level_name[level], part, msg);
}

/* A program that shares the terminal, such as IEx, may have turned the carriage return off. */
static size_t put_for_terminal(const struct log_line *l, struct slice line, char *out, size_t size)
{
    struct termios mode;
    bool is_raw = tcgetattr(log_fd, &mode) == 0 && (!(mode.c_oflag & OPOST) || !(mode.c_oflag & ONLCR));
    bool is_bold = l->stands_out && !form_now;
    return (size_t)snprintf(out, size, "%s%s%.*s%s%s\n", is_raw ? "\r" : "", is_bold ? "\033[1m" : "", (int)line.len,
                            line.ptr, is_bold ? "\033[0m" : "", is_raw ? "\r" : "");
}

/* Returns false when the line would have to wait, or nobody will ever read it. */
static bool send_line(struct log_line *l)
{
    char other[LOG_FORM_MAX + 1], shown[LOG_FORM_MAX + 16];
    size_t n = form_now ? form_now(l, other, LOG_FORM_MAX) : 0;
    char *line = n ? other : l->text;
    n = n ? n : l->len;
    if (to_terminal) {
        n = put_for_terminal(l, slice_make(line, n), shown, sizeof(shown));
        line = shown;
    } else {
        line[n++] = '\n';
    }
    return system_write_now(log_fd, to_socket, line, n);
}

/* Before the next line that finds room: how many did not. A full disk has cut the last line of a file. */
static bool tell_lost(void)
{
    struct log_line line;
    unsigned long lines = atomic_exchange(&lost, 0);
    if (lines == 0)
        return true;
    log_begin(&line, LOG_WARNING, "log", "lines lost");
    log_add(&line, "lines=%lu hint=\"%s\"", lines,
            to_file ? "the log's file could not grow: check the free disk space" : "who reads the log was too slow");
    bool is_at_line_start = !to_file || system_write_now(log_fd, false, "\n", 1);
    if (is_at_line_start && send_line(&line))
        return true;
    atomic_fetch_add(&lost, lines);
    return false;
}

void log_end(struct log_line *line, uint64_t suppressed)
{
    if (suppressed)
        log_add(line, "suppressed=%llu", (unsigned long long)suppressed);
    line->room = sizeof(line->text) - 1;
    if (worker)
        log_add(line, "worker=%u", worker);
    if (log_enabled(line->level) && (!tell_lost() || !send_line(line)))
        atomic_fetch_add(&lost, 1);
}

void log_write(enum log_level level, const char *part, const char *msg, const char *fmt, ...)
{
    struct log_line line;
    va_list ap;
    if (!log_enabled(level))
        return;
    log_begin(&line, level, part, msg);
    va_start(ap, fmt);
    add_fields(&line, fmt, &ap);
    va_end(ap);
    log_end(&line, 0);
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
    static unsigned next;
    return quote(s, LOG_TEXT_MAX, texts[next++ % LOG_TEXTS]);
}

const char *log_long_text(struct slice s)
{
    return quote(s, LOG_LONG_MAX, long_text);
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
