/* test_key_watch.c: files with keys change while the gateway runs (N-2801). */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"
#include "config/key_watch.h"

static uv_loop_t loop;
static struct metrics metrics;
static struct key_watches watches = {.loop = &loop, .metrics = &metrics};
static struct key_watch *watch;
static char path[32], taken[256];
static bool takes_odd;

static void write_file(const char *text)
{
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static void *load(const void *ctx, struct err *e)
{
    struct buf text = {0};
    bool is_good = file_read(ctx, 100, &text, NULL, e) == BG_OK && !slice_is(buf_slice(&text), "broken");
    char *key = is_good ? slice_dup(buf_slice(&text)) : NULL;
    err_set(e, BG_EINVAL, 0, "no key");
    buf_fini(&text);
    return key;
}

static bool may_take(const void *ctx, const void *key, struct err *e)
{
    (void)ctx;
    err_set(e, BG_EINVAL, 0, "doubtful");
    return takes_odd || strcmp(key, "odd") != 0;
}

static void take(void *ctx, void *key)
{
    (void)ctx;
    size_t at = strlen(taken);
    snprintf(taken + at, sizeof(taken) - at, "%s;", (char *)key);
    free(key);
}

static void make_due(uv_handle_t *handle, void *arg)
{
    uv_timer_t *timer = (uv_timer_t *)handle;
    (void)arg;
    assert_true(uv_is_active(handle));
    uv_timer_start(timer, timer->timer_cb, 0, 0);
}

/* The interval never ends by itself, so the test counts the reads. */
static void look(unsigned times)
{
    while (times-- > 0) {
        uv_walk(&loop, make_due, NULL);
        uv_run(&loop, UV_RUN_NOWAIT);
        while (loop.active_reqs.count > 0)
            uv_run(&loop, UV_RUN_ONCE);
    }
}

static int begin(void **state)
{
    static const struct key_kind kind = {"key", "taken", "rejected", load, may_take, take, free};
    const char *paths[] = {NULL, path};
    (void)state;
    snprintf(path, sizeof(path), "/tmp/beamgate-keys-XXXXXX");
    close(mkstemp(path));
    write_file("first");
    taken[0] = '\0';
    takes_odd = false;
    metrics.value[METRIC_KEY_FILE_FAILURES] = 0;
    log_set_level(LOG_ERROR);
    assert_int_equal(uv_loop_init(&loop), 0);
    list_init(&watches.all);
    watch = key_watch_new(&watches, &(struct key_watch_options){&kind, path, paths, 2});
    look(1);
    return 0;
}

static int end(void **state)
{
    (void)state;
    key_watch_free(watch);
    uv_run(&loop, UV_RUN_DEFAULT);
    unlink(path);
    return uv_loop_close(&loop);
}

static void a_change_counts_after_two_equal_reads(void **state)
{
    static const char *const growing[] = {"", "sec", "second"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(growing); i++) {
        write_file(growing[i]);
        look(1);
    }
    assert_string_equal(taken, "");
    look(4);
    assert_string_equal(taken, "second;");
}

static void an_unusable_file_is_told_once_and_changes_nothing(void **state)
{
    (void)state;
    write_file("broken");
    look(5);
    assert_string_equal(key_watch_status(watch).problem, "no key");
    assert_int_equal(unlink(path), 0);
    look(5);
    assert_non_null(strstr(key_watch_status(watch).problem, "cannot be read"));
    assert_int_equal(metrics.value[METRIC_KEY_FILE_FAILURES], 2);
    write_file("first");
    look(2);
    assert_null(key_watch_status(watch).problem);
    assert_string_equal(taken, "");
}

static void a_reload_takes_what_the_watch_doubts(void **state)
{
    struct err e;
    (void)state;
    write_file("odd");
    look(3);
    assert_non_null(key_watch_prepare(watch, &e));
    key_watch_drop(watch);
    key_watch_apply(watch);
    assert_string_equal(key_watch_status(watch).problem, "doubtful");
    assert_non_null(key_watch_prepare(watch, &e));
    key_watch_apply(watch);
    look(3);
    assert_null(key_watch_status(watch).problem);
    assert_string_equal(taken, "odd;");
}

static void a_doubt_is_told_once_and_may_pass(void **state)
{
    (void)state;
    write_file("odd");
    look(5);
    assert_int_equal(metrics.value[METRIC_KEY_FILE_FAILURES], 1);
    takes_odd = true;
    look(1);
    assert_string_equal(taken, "odd;");
}

static void a_read_under_way_is_dropped_with_its_watch(void **state)
{
    (void)state;
    write_file("second");
    key_watch_now(watch);
    look(1);
    assert_string_equal(taken, "second;");
    write_file("third");
    key_watch_now(watch);
    uv_run(&loop, UV_RUN_NOWAIT);
    key_watch_free(watch);
    watch = NULL;
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_string_equal(taken, "second;");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_change_counts_after_two_equal_reads, begin, end),
        cmocka_unit_test_setup_teardown(an_unusable_file_is_told_once_and_changes_nothing, begin, end),
        cmocka_unit_test_setup_teardown(a_reload_takes_what_the_watch_doubts, begin, end),
        cmocka_unit_test_setup_teardown(a_doubt_is_told_once_and_may_pass, begin, end),
        cmocka_unit_test_setup_teardown(a_read_under_way_is_dropped_with_its_watch, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
