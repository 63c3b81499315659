/*
 * test_log.c: the log never holds the program back, whatever standard error is, and says what was lost.
 */
#define _GNU_SOURCE
#include "unit.h"

#include "linux_only.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include <jansson.h>

#include "base/text.h"
#include "codec/json/log_json.h"

enum { LINES = 3000, LINE = 400 }; /* more than pipes, sockets and terminals hold */

/* What is read from fd within a moment. */
static size_t read_all(int fd, char *to, size_t size)
{
    size_t have = 0;
    for (ssize_t n = 1; n > 0 && have < size - 1; have += n > 0 ? (size_t)n : 0)
        n = read(fd, to + have, size - 1 - have);
    to[have] = '\0';
    return have;
}

static int count(const char *text, const char *what, int *sum)
{
    int n = 0;
    for (const char *p = text; (p = strstr(p, what)) != NULL; n++) {
        p += strlen(what);
        *sum += atoi(p);
    }
    return n;
}

/* Lines until the other end is full and more; then it is read. Every line is there, or among those that are told to be
 * lost; a terminal may have the beginning of one of these. */
static void logs_without_a_reader(int writer, int reader)
{
    static char said[4 * 1024 * 1024];
    char text[LINE + 1];
    int lost = 0, ignored = 0;
    memset(text, 'x', LINE);
    text[LINE] = '\0';
    log_open(writer);
    alarm(20); /* a write that waits ends the test */
    for (int i = 0; i < LINES; i++)
        log_info("test", "line", "n=%d text=%s", i, text);
    assert_int_equal(fcntl(reader, F_SETFL, O_NONBLOCK), 0);
    size_t have = read_all(reader, said, sizeof(said));
    log_info("test", "after", "");
    alarm(0);
    read_all(reader, said + have, sizeof(said) - have);
    assert_non_null(strstr(said, "msg=\"after\""));
    assert_true(count(said, "level=warning part=log msg=\"lines lost\" lines=", &lost) > 0);
    int whole = count(said, "msg=\"line\"", &ignored);
    assert_in_range(whole, 1, LINES - 1);
    assert_in_range(lost, LINES - whole, LINES);
    log_open(2);
    close(writer);
    close(reader);
}

static void a_pipe_that_nobody_reads_stops_nothing(void **state)
{
    int end[2];
    (void)state;
    assert_int_equal(pipe(end), 0);
    logs_without_a_reader(end[1], end[0]);
}

static void a_socket_that_nobody_reads_stops_nothing(void **state)
{
    int end[2];
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, end), 0);
    logs_without_a_reader(end[1], end[0]);
}

/* poll() calls a Unix socket full at a quarter of its buffer. */
static void a_socket_is_filled_before_a_line_is_lost(void **state)
{
    char said[4096];
    int end[2];
    (void)state;
    skip_unless_linux("the portable form asks select(), which calls a socket full earlier");
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, end), 0);
    log_open(end[1]);
    for (int i = 0; i < LINES; i++)
        log_info("test", "line", "n=%d", i);
    assert_int_equal(send(end[1], "x", 1, MSG_DONTWAIT), -1);
    while (recv(end[0], said, sizeof(said), MSG_DONTWAIT) > 0)
        continue;
    log_info("test", "after", ""); /* It reports the lost lines, so the next test starts without any. */
    log_open(2);
    close(end[0]);
    close(end[1]);
}

static void a_terminal_that_nobody_reads_stops_nothing(void **state)
{
    (void)state;
    int master = posix_openpt(O_RDWR | O_NOCTTY);
    assert_true(master >= 0 && grantpt(master) == 0 && unlockpt(master) == 0);
    int terminal = open(ptsname(master), O_RDWR | O_NOCTTY);
    assert_true(terminal >= 0);
    logs_without_a_reader(terminal, master);
}

/* What others write to the same pipe must go on waiting for room, as they expect it to. */
static void the_descriptor_of_others_stays_as_it_is(void **state)
{
    int end[2];
    (void)state;
    assert_int_equal(pipe(end), 0);
    log_open(end[1]);
    assert_false(fcntl(end[1], F_GETFL) & O_NONBLOCK);
    log_open(2);
    close(end[0]);
    close(end[1]);
}

static void the_journal_gets_priorities_and_no_time(void **state)
{
    static const char *const want[] = {"<6>level=info part=test msg=\"a\"\n", "<4>level=warning part=test msg=\"b\" k=1\n",
                                       "<3>level=error part=test msg=\"c\"\n"};
    char said[1024], id[64];
    int end[2];
    struct stat st;
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, end), 0);
    assert_int_equal(fstat(end[1], &st), 0);
    snprintf(id, sizeof(id), "%llu:%llu", (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
    assert_int_equal(setenv("JOURNAL_STREAM", id, 1), 0);
    log_open(end[1]);
    log_info("test", "a", "");
    log_warning("test", "b", "k=%d", 1);
    log_error("test", "c", "");
    assert_string_equal(log_priority(LOG_WARNING), "<4>");
    log_open(2); /* is another file, so the variable means nothing */
    assert_string_equal(log_priority(LOG_WARNING), "");
    unsetenv("JOURNAL_STREAM");
    fcntl(end[0], F_SETFL, O_NONBLOCK);
    read_all(end[0], said, sizeof(said));
    const char *p = said;
    for (size_t i = 0; i < ARRAY_SIZE(want); i++, p += strlen(p) ? strlen(want[i - 1]) : 0)
        assert_memory_equal(p, want[i], strlen(want[i]));
    close(end[0]);
    close(end[1]);
}

static void what_lasts_is_told_once_and_when_its_reason_changes(void **state)
{
    struct log_repeat r = {0};
    (void)state;
    assert_true(log_repeat_pass(&r, "refused"));
    for (int i = 0; i < 100; i++)
        assert_false(log_repeat_pass(&r, "refused"));
    assert_true(log_repeat_pass(&r, "no route"));
    r.told_us -= 61 * 1000 * 1000; /* a minute later */
    assert_true(log_repeat_pass(&r, "no route"));
    r = (struct log_repeat){0}; /* it was over in between */
    assert_true(log_repeat_pass(&r, "no route"));
}

/* The time is left out. */
static void assert_forms(const struct log_line *line, const char *text, const char *json)
{
    char out[4000];
    size_t head = strlen("level=info part=a msg=\"b c\" "), n = log_json(line, out, sizeof(out));
    assert_slice_is(slice_drop(slice_make(line->text, line->len), line->time.len + 1 + head), text);
    assert_memory_equal(out, "{\"time\":\"20", 11);
    head = strlen("{'time':'','level':'info','part':'a','msg':'b c',") + line->time.len;
    assert_slice_is(slice_drop(slice_make(out, n), head), json);
}

#define ASSERT_LINE(text, json, ...)            \
    do {                                        \
        struct log_line line;                   \
        log_begin(&line, LOG_INFO, "a", "b c"); \
        log_add(&line, __VA_ARGS__);            \
        assert_forms(&line, text, json);        \
    } while (0)

static void as_json_a_line_keeps_its_fields(void **state)
{
    (void)state;
    log_open(2);
    ASSERT_LINE("n=-17 ms=0.5 on=true node=svc@10.0.0.1 v=1.0",
                "\"n\":-17,\"ms\":0.5,\"on\":true,\"node\":\"svc@10.0.0.1\",\"v\":1.0}",
                "n=%d ms=%.1f on=true %s=%s@%.*s v=%.3s", -17, 0.5, "node", "svc", 8, "10.0.0.10", "1.0.2");
    ASSERT_LINE("a=18446744073709551615 b=7 c=0xff d=-5000000000 e=5%",
                "\"a\":18446744073709551615,\"b\":7,\"c\":\"0xff\",\"d\":-5000000000,\"e\":\"5%\"}",
                "a=%llu b=%zu c=0x%llx d=%lld e=%u%%", ~0ull, (size_t)7, 255ull, -5000000000ll, 5u);
    /* A user may have a number for a name, and a name of any kind. */
    ASSERT_LINE("user=\"42\" name=\"Jos\\xc3\\xa9 \\\"J\\\" \\x0a\\xff\"",
                "\"user\":\"42\",\"name\":\"Jos\xc3\xa9 \\\"J\\\" \\n\xef\xbf\xbd\"}", "user=%s name=%s",
                log_text(SLICE_LIT("42")), log_text(SLICE_LIT("Jos\xc3\xa9 \"J\" \n\xff")));
    const char *volatile nothing = NULL;
    ASSERT_LINE("a=1 b=\"\"", "\"a\":1,\"b\":\"\"}", "a=1 hint=\"%s\" b=\"%.*s\"", nothing, 0, nothing);
}

static void no_value_becomes_a_field_of_its_own(void **state)
{
    (void)state;
    ASSERT_LINE("reason=\"\"x\" level=error C:\\new\" file=a b=c",
                "\"reason\":\"\\\"x\\\" level=error C:\\\\new\",\"file\":\"a b=c\"}", "reason=\"%s\" file=%s",
                "\"x\" level=error C:\\new", "a b=c");
}

static void a_line_that_is_cut_is_still_json(void **state)
{
    (void)state;
    char text[LOG_LINE_MAX + 1], out[4000];
    for (size_t len = LOG_LINE_MAX - 160; len <= LOG_LINE_MAX; len++) {
        struct log_line line;
        memset(text, 'x', len);
        text[len] = '\0';
        log_begin(&line, LOG_INFO, "a", "b");
        log_add(&line, "first=\"%s\" second=%s third=%u", text, log_text(SLICE_LIT("\"\n\\")), 3u);
        json_t *object = json_loadb(out, log_json(&line, out, sizeof(out)), 0, NULL);
        assert_non_null(json_object_get(object, "first"));
        json_decref(object);
        assert_int_equal(log_json(&line, out, 100), 0);
    }
}

static void json_has_no_character_that_a_terminal_obeys(void **state)
{
    (void)state;
    ASSERT_LINE("path=\"\\xc2\\x9bm\\x7f\\x1b\\xc2\\xa0\"", "\"path\":\"\\u009bm\\u007f\\u001b\xc2\xa0\"}", "path=%s",
                log_text(SLICE_LIT("\xc2\x9bm\x7f\x1b\xc2\xa0")));
}

static void a_full_file_is_named_on_a_line_of_its_own(void **state)
{
    enum { ROOM = 30 };
    char text[1000] = "";
    struct rlimit before;
    FILE *file = tmpfile();
    (void)state;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    (void)signal(SIGXFSZ, SIG_IGN);
    log_open(fileno(file));
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){ROOM, before.rlim_max});
    log_error("a", "cut", "");
    log_error("a", "lost", "");
    setrlimit(RLIMIT_FSIZE, &before);
    log_error("a", "whole", "");
    log_open(2);
    assert_true(pread(fileno(file), text, sizeof(text) - 1, 0) > ROOM);
    fclose(file);
    assert_memory_equal(text + ROOM, "\n20", 3);
    assert_non_null(strstr(text, "lines=2 hint=\"the log's file could not grow"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(as_json_a_line_keeps_its_fields),
        cmocka_unit_test(no_value_becomes_a_field_of_its_own),
        cmocka_unit_test(a_line_that_is_cut_is_still_json),
        cmocka_unit_test(json_has_no_character_that_a_terminal_obeys),
        cmocka_unit_test(a_full_file_is_named_on_a_line_of_its_own),
        cmocka_unit_test(a_pipe_that_nobody_reads_stops_nothing),
        cmocka_unit_test(a_socket_that_nobody_reads_stops_nothing),
        cmocka_unit_test(a_socket_is_filled_before_a_line_is_lost),
        cmocka_unit_test(a_terminal_that_nobody_reads_stops_nothing),
        cmocka_unit_test(the_descriptor_of_others_stays_as_it_is),
        cmocka_unit_test(the_journal_gets_priorities_and_no_time),
        cmocka_unit_test(what_lasts_is_told_once_and_when_its_reason_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
