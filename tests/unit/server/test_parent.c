/* test_parent.c: the times and keys of the workers' parent, with a held clock. No process is started or signalled. */
#include "c_src/server/workers/parent.c" /* NOLINT(bugprone-suspicious-include) */

#include "linux_only.h"
#include "ops/admin/metrics_sum.h"

#define SECOND_US UINT64_C(1000000)

enum { WORKERS = 2, SPARE = WORKERS, PORTS = 2 };

static struct parent parent;
static struct worker_board board;
static pid_t last_pid, ended_pid;
static char notice[64];

/* The worker in a slot, as the test plays it. */
static struct player {
    int channel;
    int signal; /* the last that it has got */
    bool hangs;
} players[WORKERS + 1];

pid_t __wrap_fork(void)
{
    for (uint32_t i = 0; i <= WORKERS; i++)
        if (board.entries[i].generation == parent.generations)
            players[i] = (struct player){.channel = dup(board.entries[i].channel_fd)};
    return ++last_pid;
}

int __wrap_kill(pid_t pid, int number)
{
    for (uint32_t i = 0; i <= WORKERS; i++)
        if (parent.children[i].pid == pid)
            players[i].signal = number;
    return 0;
}

pid_t __wrap_waitpid(pid_t any, int *status, int options)
{
    const pid_t pid = ended_pid;
    (void)any, (void)options;
    *status = SIGKILL;
    ended_pid = 0;
    return pid;
}

bool __wrap_server_notify(const char *text)
{
    slice_cstr(slice_str(text), notice, sizeof(notice));
    return true;
}

/* One turn of the parent's loop, after that time. */
static void turn(uint64_t us)
{
    for (uint32_t i = 0; i <= WORKERS; i++)
        if (board.entries[i].state >= WORKER_UNREADY && !players[i].hangs)
            board.entries[i].beat_us = parent.timers.now_us + us;
    uv_run(&parent.loop, UV_RUN_NOWAIT);
    timers_run(&parent.timers, parent.timers.now_us + us, 0);
    upgrade_go_on(&parent);
    children_fill(&parent);
    watch_start(&parent);
}

static void pass_ms(uint64_t ms)
{
    for (uint64_t us = 0; us < ms * 1000; us += WORKER_BEAT_US)
        turn(WORKER_BEAT_US);
}

static void enter(uint32_t slot, enum worker_state state)
{
    board.entries[slot].state = state;
    board.entries[slot].has_name = true;
    assert_true(worker_send(players[slot].channel, WORKER_CHANGED, -1));
    turn(0);
}

static void reap(uint32_t slot)
{
    close(players[slot].channel);
    ended_pid = parent.children[slot].pid;
    children_reap(&parent);
}

static void end_worker(uint32_t slot)
{
    reap(slot);
    turn(0);
}

static void hand_over(uint32_t slot, enum worker_message message, const char *files)
{
    assert_true(worker_send_text(players[slot].channel, message, slice_str(files)));
    turn(0);
}

static bool is_told_to_retire(uint32_t slot)
{
    bool is_told = false;
    int message, fd;
    while ((message = worker_receive(players[slot].channel, &fd)) >= 0) {
        is_told = is_told || message == WORKER_RETIRE;
        if (fd >= 0)
            close(fd);
    }
    return is_told;
}

static void begin(void)
{
    struct err e;
    skip_unless_linux("workers need Linux");
    board = (struct worker_board){.count = WORKERS, .sockets_count = PORTS, .log_level = LOG_ERROR};
    parent = (struct parent){.board = &board, .program = "/dev/null", .tick.fn = on_tick};
    log_set_level(LOG_ERROR);
    for (uint32_t i = 0; i <= WORKERS; i++)
        parent.children[i] = (struct child){.parent = &parent, .slot = i};
    parent.metrics = metrics_sum_new(WORKERS + 2);
    timers_init(&parent.timers, 1000 * SECOND_US);
    assert_int_equal(uv_loop_init(&parent.loop), 0);
    assert_int_equal(timer_arm_in(&parent.timers, &parent.tick, 0), BG_OK);
    assert_int_equal(release_open(&parent, &parent.release, parent.program, &e), BG_OK);
    parent_renew_tickets(&parent);
    turn(0);
    for (uint32_t i = 0; i < WORKERS; i++)
        enter(i, WORKER_READY);
}

static int teardown(void **state)
{
    (void)state;
    if (!parent.metrics) /* The test was skipped. */
        return 0;
    parent_quit(&parent, EXIT_STOPPED);
    for (uint32_t i = 0; i <= WORKERS; i++)
        if (parent.children[i].pid)
            reap(i);
    uv_run(&parent.loop, UV_RUN_DEFAULT);
    release_close(&parent.release);
    metrics_sum_free(parent.metrics);
    timer_disarm(&parent.timers, &parent.tick);
    timers_fini(&parent.timers);
    return uv_loop_close(&parent.loop);
}

static void begin_upgrade(void)
{
    struct err e;
    assert_int_equal(upgrade_begin(&parent, &e), BG_OK);
}

/* ---- keys of TLS tickets ---- */

/* Tells whether the keys have changed since the last call. Then each port must have new ones of its own, and the
 * workers must be able to see that. */
static bool has_new_keys(void)
{
    static struct worker_socket seen[PORTS];
    static uint32_t seen_epoch;
    const bool is_new = board.ticket_epoch != seen_epoch;
    for (size_t i = 0; i < PORTS; i++)
        assert_int_equal(memcmp(seen[i].ticket_keys, board.sockets[i].ticket_keys, WORKER_TICKET_BYTES) != 0, is_new);
    assert_memory_not_equal(board.sockets[0].ticket_keys, board.sockets[1].ticket_keys, WORKER_TICKET_BYTES);
    memcpy(seen, board.sockets, sizeof(seen));
    seen_epoch = board.ticket_epoch;
    return is_new;
}

static void ticket_keys_are_renewed_by_age_a_reload_and_an_upgrade(void **state)
{
    (void)state;
    begin();
    assert_true(has_new_keys());
    for (int period = 0; period < 2; period++) {
        turn((TLS_TICKET_KEYS_S - 61) * SECOND_US);
        assert_false(has_new_keys());
        turn(SECOND_US);
        assert_true(has_new_keys());
    }
    hand_over(0, WORKER_LIVE_CONFIG, "reloaded");
    assert_true(has_new_keys());

    begin_upgrade();
    enter(SPARE, WORKER_READY);
    for (uint32_t i = 0; i < WORKERS; i++) {
        end_worker(i);
        enter(i, WORKER_READY);
    }
    assert_false(has_new_keys());
    end_worker(SPARE);
    assert_true(has_new_keys());
}

/* ---- the files in force ---- */

static void expect_files(int fd, const char *files)
{
    struct buf text = {0};
    assert_true(worker_read_text(fd, &text));
    assert_slice_is(buf_slice(&text), files);
    buf_fini(&text);
}

/* W-055: it would otherwise keep the secrets that the reload has taken away. */
static void a_worker_that_starts_during_a_reload_is_told_to_reload(void **state)
{
    (void)state;
    begin();
    end_worker(1);
    hand_over(0, WORKER_LIVE_CONFIG, "reloaded");
    enter(1, WORKER_READY);
    assert_int_equal(players[1].signal, SIGHUP);

    pass_ms(10000);
    end_worker(1);
    expect_files(board.entries[1].live_config_fd, "reloaded");
    enter(1, WORKER_READY);
    assert_int_equal(players[1].signal, 0);
}

/* W-055 */
static void the_files_of_a_failed_upgrade_reach_no_later_worker(void **state)
{
    (void)state;
    begin();
    hand_over(0, WORKER_START_CONFIG, "old");
    begin_upgrade();
    hand_over(SPARE, WORKER_START_CONFIG, "new");
    enter(SPARE, WORKER_READY);
    end_worker(0);
    expect_files(board.entries[0].start_config_fd, "new");
    enter(0, WORKER_READY);

    upgrade_fail(&parent, "a test");
    hand_over(0, WORKER_LIVE_CONFIG, "new, and reloaded");
    end_worker(1);
    expect_files(board.entries[1].start_config_fd, "old");
    assert_int_equal(board.entries[1].live_config_fd, -1);
}

/* ---- times ---- */

static void systemd_is_asked_for_the_longest_drain_and_ten_seconds_more(void **state)
{
    (void)state;
    for (uint32_t longest = 0; longest <= WORKERS; longest++) {
        begin();
        for (uint32_t i = 0; i <= WORKERS; i++) {
            board.entries[i].drain_delay_ms = i == longest ? 5000 : 6000;
            board.entries[i].drain_timeout_ms = i == longest ? 90000 : 20000;
        }
        parent_stop(&parent);
        assert_string_equal(notice, "EXTEND_TIMEOUT_USEC=105000000");
        if (longest < WORKERS)
            teardown(state);
    }
}

/* W-7501 */
static void a_worker_may_be_silent_for_ten_seconds_and_at_its_start_for_a_minute(void **state)
{
    (void)state;
    begin();
    pass_ms(100);
    players[0].hangs = true;
    pass_ms(9900);
    players[0].hangs = false;
    pass_ms(100);
    players[0].hangs = true;
    pass_ms(9900);
    assert_int_equal(players[0].signal, 0);
    pass_ms(500);
    assert_int_equal(players[0].signal, SIGABRT);
    pass_ms(100);
    assert_int_equal(players[0].signal, SIGKILL);

    end_worker(0);
    pass_ms(59900);
    assert_int_equal(players[0].signal, 0);
    pass_ms(100);
    assert_int_equal(players[0].signal, SIGABRT);
    assert_int_equal(players[1].signal, 0);
}

/* Returns how long the slot stays empty after its worker has crashed at that age. */
static uint64_t pause_after_crash_ms(uint64_t age_ms)
{
    uint64_t ms = 0;
    pass_ms(age_ms);
    for (end_worker(0); !parent.children[0].pid; ms += 100)
        pass_ms(100);
    return ms;
}

static void pauses_grow_to_ten_seconds_until_a_worker_has_lived_that_long(void **state)
{
    static const uint64_t pauses_ms[] = {0, 100, 200, 400, 800, 1600, 3200, 6400, 10000, 10000};
    (void)state;
    begin();
    for (size_t i = 0; i < ARRAY_SIZE(pauses_ms); i++)
        assert_int_equal(pause_after_crash_ms(9900), pauses_ms[i]);
    assert_int_equal(pause_after_crash_ms(10000), 0);
}

/* W-8120 */
static void crashes_are_one_series_while_each_is_within_ten_minutes(void **state)
{
    (void)state;
    begin();
    for (uint32_t count = 1; count <= 3; count++) {
        turn(599 * SECOND_US);
        end_worker(0);
        assert_int_equal(parent.crashes.count, count);
    }
    turn(600 * SECOND_US);
    end_worker(0);
    assert_int_equal(parent.crashes.count, 1);
}

static void a_spare_has_a_minute_to_get_ready_and_no_worker_leaves_before(void **state)
{
    (void)state;
    begin();
    begin_upgrade();
    enter(SPARE, WORKER_UNREADY);
    pass_ms(60000);
    assert_int_equal(parent.upgrade.step, UPGRADE_SPARE);
    pass_ms(100);
    assert_int_equal(parent.upgrade.step, UPGRADE_NONE);
    for (uint32_t i = 0; i <= WORKERS; i++)
        assert_int_equal(is_told_to_retire(i), i == SPARE);
}

static void a_successor_has_a_minute_from_the_end_of_the_drain_and_the_next_worker_stays(void **state)
{
    (void)state;
    begin();
    begin_upgrade();
    enter(SPARE, WORKER_READY);
    assert_true(is_told_to_retire(0));
    pass_ms(120000);
    end_worker(0);
    enter(0, WORKER_UNREADY);
    pass_ms(60000);
    assert_int_equal(parent.upgrade.step, UPGRADE_WORKERS);
    pass_ms(100);
    assert_int_equal(parent.upgrade.step, UPGRADE_NONE);
    for (uint32_t i = 0; i <= WORKERS; i++)
        assert_int_equal(is_told_to_retire(i), i != 1);
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(ticket_keys_are_renewed_by_age_a_reload_and_an_upgrade),
        TEST(a_worker_that_starts_during_a_reload_is_told_to_reload),
        TEST(the_files_of_a_failed_upgrade_reach_no_later_worker),
        TEST(systemd_is_asked_for_the_longest_drain_and_ten_seconds_more),
        TEST(a_worker_may_be_silent_for_ten_seconds_and_at_its_start_for_a_minute),
        TEST(pauses_grow_to_ten_seconds_until_a_worker_has_lived_that_long),
        TEST(crashes_are_one_series_while_each_is_within_ten_minutes),
        TEST(a_spare_has_a_minute_to_get_ready_and_no_worker_leaves_before),
        TEST(a_successor_has_a_minute_from_the_end_of_the_drain_and_the_next_worker_stays),
    };
    return cmocka_run_group_tests_name("parent", tests, NULL, NULL);
}
