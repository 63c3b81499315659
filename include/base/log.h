/*
 * log.h: one line an event, logfmt on stderr:
 *   2026-11-21T03:00:00.123Z level=warning part=cluster msg="link down" node=svc@127.0.0.1 reason="closed by peer"
 *
 * Written for the person who reads it at night: msg says what happened, the fields say to whom, and
 * where there is something to do, a field `hint` says it. Bytes that come from outside go through
 * log_text(), which escapes and cuts them.
 */
#ifndef BEAMGATE_LOG_H
#define BEAMGATE_LOG_H

#include "base/base.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERROR };

/* Lines below level are not written. Default LOG_INFO. */
void log_set_level(enum log_level level);
enum log_level log_level_now(void);
/* While this is on, but for at most half a minute, lines of LOG_INFO count as LOG_DEBUG. */
void log_set_quiet(bool quiet);
const char *log_level_name(enum log_level level);
/* Parses debug|info|warning|error. Returns 0 or BG_EINVAL. */
int log_level_parse(struct slice name, enum log_level *level) MUST_CHECK;
/* Where lines go; fd 2, as it is, unless this says otherwise. A line that finds no room there is lost and counted: the
 * next one that does is told with how many there were. Where fd is systemd's journal (JOURNAL_STREAM), lines bear its
 * priorities in place of the time, which it has itself. */
void log_open(int fd);

enum { LOG_LINE_MAX = 2048, LOG_FIELDS_MAX = 32 }; /* A line is shorter than PIPE_BUF, so a pipe takes it whole. */

struct log_field {
    struct slice key, value; /* They lie in the line's text. */
    bool escaped;            /* The value is a result of log_text(). Any other stands as it was given. */
};

struct log_line {
    enum log_level level;
    bool stands_out;   /* whether a terminal shows it in bold */
    struct slice time; /* It is empty where the journal adds the time. */
    struct log_field fields[LOG_FIELDS_MAX];
    size_t count, len, room;
    char text[LOG_LINE_MAX];
};

/* Writes a line in another form than its text, without its end. Returns the length, or 0 if size bytes are too few. It
 * may be called from any thread. */
typedef size_t log_form_fn(const struct log_line *line, char *out, size_t size);
/* Has all lines written in this form; NULL stands for their text. */
void log_set_form(log_form_fn *form);
/* Ends every line with the field `worker`. It is called before there are threads. */
void log_set_worker(uint32_t number);
/* Requests that have a line of their own when they end: all of them, or those that took so long (0: none). */
void log_set_requests(bool all, uint32_t slow_ms);
extern uint64_t log_requests_from_us; /* set by the last: those that took at least so long; read only */
/* A priority of sd-daemon(3) for text that is no line of log_write(); "" where the log is not the journal. */
const char *log_priority(enum log_level level);

/* Writes a line. part is the module's word (cluster, edge, config, request…), and msg a constant sentence. fmt lists
 * further fields as key=value with blanks between them, and quotes around values that can hold blanks. It takes the
 * conversions s, d, u, x and f of printf, without flags or width. A field with NULL for a %s is left out. */
void log_write(enum log_level level, const char *part, const char *msg, const char *fmt, ...) PRINTF_LIKE(4, 5);
/* These three do the same in steps. What finds no room in the line is cut. suppressed is 0, or comes from
 * log_limit_pass(). */
void log_begin(struct log_line *line, enum log_level level, const char *part, const char *msg);
void log_add(struct log_line *line, const char *fmt, ...) PRINTF_LIKE(2, 3);
void log_end(struct log_line *line, uint64_t suppressed);

/* A quoted, escaped copy of outside bytes, cut at 120 bytes. Valid until the 8th call after it. */
const char *log_text(struct slice s);
/* The same with room for a long reason, cut at 800 bytes. Valid until the next call. */
const char *log_long_text(struct slice s);

/* Per call site: the first LOG_BURST lines in LOG_WINDOW_US pass, the rest is counted and reported
 * as suppressed=N on the next line that passes. */
struct log_limit {
    uint64_t window_start_us;
    uint64_t suppressed;
    unsigned passed;
};
/* Whether a line may be written now; then *suppressed is how many were not since the last. */
bool log_limit_pass(struct log_limit *l, uint64_t *suppressed);

/* For one cause that lasts, as a server that is away: told when it begins, when the reason changes, and once a minute.
 * All zero: not told yet; whoever sees the cause end makes it so again. */
struct log_repeat {
    uint64_t told_us;
    char reason[sizeof(((struct err *)0)->text)]; /* whole: a cut one would never equal the next */
};
bool log_repeat_pass(struct log_repeat *r, const char *reason);

#define log_enabled(level) ((level) >= log_level_now())
#define log_debug(part, msg, ...) (log_enabled(LOG_DEBUG) ? log_write(LOG_DEBUG, part, msg, __VA_ARGS__) : (void)0)
#define log_info(part, msg, ...) log_write(LOG_INFO, part, msg, __VA_ARGS__)
#define log_warning(part, msg, ...) log_write(LOG_WARNING, part, msg, __VA_ARGS__)
#define log_error(part, msg, ...) log_write(LOG_ERROR, part, msg, __VA_ARGS__)

/* Clients that come and go: at info where all requests have a line. */
#define log_client(part, msg, ...) \
    (log_requests_from_us == 0 ? log_info(part, msg, __VA_ARGS__) : log_debug(part, msg, __VA_ARGS__))

/* For whatever a client, a service or a stranger can cause at will. */
#define log_limited(level, part, msg, fmt, ...)                                                            \
    do {                                                                                                   \
        static struct log_limit limit_;                                                                    \
        uint64_t suppressed_;                                                                              \
        if (log_enabled(level) && log_limit_pass(&limit_, &suppressed_)) {                                 \
            if (suppressed_)                                                                               \
                log_write(level, part, msg, fmt " suppressed=%llu", ##__VA_ARGS__,                         \
                          (unsigned long long)suppressed_);                                                \
            else                                                                                           \
                log_write(level, part, msg, fmt, ##__VA_ARGS__);                                           \
        }                                                                                                  \
    } while (0)

#endif
