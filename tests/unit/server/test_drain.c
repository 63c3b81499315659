/* test_drain.c: how long a worker that an upgrade replaces stays for its acknowledged calls (E-9517). */
#include "unit.h"

#include "c_src/server/server_state.h"
#include "c_src/server/workers/worker.h"

enum { SECOND_US = 1000000, TIMEOUT_S = 20, STAY_S = 600 };

static const char settings[] = "node: {name: r@127.0.0.1, listen_address: 127.0.0.1, epmd: false}\n"
                               "listen: {address: 127.0.0.1, port: 0}\n"
                               "sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]\n"
                               "drain: {timeout_ms: 20000}\nlog: {level: error}\n";
static struct worker_board board;
static uint32_t waiting_calls;

uint32_t __wrap_gateway_calls_to_stay_for(const struct gateway *gw)
{
    (void)gw;
    return waiting_calls;
}

/* Returns the seconds after which the worker gives up. Its calls end, and the whole gateway stops, at those seconds.
 * Only the drain's own timer runs. */
static uint64_t seconds_of_retirement(uint64_t calls_end_s, uint64_t all_stop_s)
{
    static struct worker worker = {.board = &board};
    struct config_report report;
    struct err e = {0};
    log_set_level(LOG_ERROR);
    config_report_init(&report);
    struct server_config *config = config_parse("FILE", slice_str(settings), &report);
    struct server *s = server_new(config, "cookie", false, &e);
    assert_non_null(s);
    const uint64_t began_us = s->timers.now_us;
    uint64_t seconds = 0;
    s->worker = &worker;
    waiting_calls = 1;
    board.stopping = false;
    server_retire(s);
    while (seconds <= TIMEOUT_S + STAY_S && !s->cut_short) {
        assert_true(timer_armed(&s->drain_timer));
        s->timers.now_us = s->drain_timer.deadline_us;
        seconds = (s->timers.now_us - began_us) / SECOND_US;
        waiting_calls = seconds < calls_end_s;
        board.stopping = seconds >= all_stop_s;
        timer_disarm(&s->timers, &s->drain_timer);
        s->drain_timer.fn(&s->drain_timer);
    }
    s->worker = NULL;
    server_free(s);
    config_free(config);
    config_report_fini(&report);
    return seconds;
}

static void a_worker_stays_for_as_long_as_its_calls_but_at_most_ten_minutes(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_retirement(TIMEOUT_S, UINT64_MAX), TIMEOUT_S);
    assert_int_equal(seconds_of_retirement(TIMEOUT_S + STAY_S - 1, UINT64_MAX), TIMEOUT_S + STAY_S - 1);
    assert_int_equal(seconds_of_retirement(UINT64_MAX, UINT64_MAX), TIMEOUT_S + STAY_S);
}

static void it_stays_no_longer_once_the_whole_gateway_stops(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_retirement(UINT64_MAX, 1), TIMEOUT_S);
    assert_int_equal(seconds_of_retirement(UINT64_MAX, 100), 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_worker_stays_for_as_long_as_its_calls_but_at_most_ten_minutes),
        cmocka_unit_test(it_stays_no_longer_once_the_whole_gateway_stops),
    };
    return cmocka_run_group_tests_name("drain", tests, NULL, NULL);
}
