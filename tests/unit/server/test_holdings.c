/* test_holdings.c: which copies a new worker takes from the others, and what it waits for (W-056). */
#include "shared_rig.h"

#include "c_src/server/server_state.h"
#include "c_src/server/workers/holdings.h"
#include "c_src/server/workers/worker.h"

#define SECOND_US UINT64_C(1000000)

enum { WORKERS = 3, NEW = WORKERS - 1, THINGS = 3 };

static struct worker_board board;
static uint64_t now_us;

static struct player {
    struct server server;
    struct worker worker;
    struct holdings *holdings;
    char text[THINGS][16]; /* empty while it lacks that thing */
    uint64_t obtained_us[THINGS];
} players[WORKERS];

uint64_t __wrap_clock_now_us(void)
{
    return now_us;
}

static void save(struct server *s, size_t index, struct buf *out)
{
    buf_puts(out, players[s->worker->slot].text[index]);
}

static void restore(struct server *s, size_t index, struct slice saved, uint64_t obtained_us)
{
    (void)obtained_us;
    slice_cstr(saved, players[s->worker->slot].text[index], sizeof(players->text[index]));
}

static struct holding_kind keys, functions;

/* Stands in for holding_list.c. Each thing differs from the first in one part of its name. */
void holdings_each(struct server *s, holding_fn *fn, struct holdings *h)
{
    static const struct holding things[THINGS] = {
        {&keys, SLICE_LIT("shop"), .index = 0},
        {&keys, SLICE_LIT("shop2"), .index = 1},
        {&functions, SLICE_LIT("shop"), .index = 2},
    };
    const struct player *p = &players[s->worker->slot];
    for (size_t i = 0; i < THINGS; i++) {
        struct holding it = things[i];
        it.held = p->text[i][0] != '\0';
        it.obtained_us = p->obtained_us[i];
        fn(h, &it);
    }
}

static void pass(uint64_t us)
{
    now_us += us;
    for (uint32_t i = 0; i < WORKERS; i++) {
        players[i].server.timers.now_us = now_us;
        board.entries[i].beat_us = now_us;
    }
}

static void start(uint32_t slot, bool is_ready)
{
    struct player *p = &players[slot];
    holdings_free(p->holdings);
    *p = (struct player){.worker = {.slot = slot, .generation = WORKERS + 1, .board = &board, .was_ready = is_ready}};
    p->server.worker = &p->worker;
    p->server.counters.memory = memory;
    p->server.facts.started_us = now_us;
    p->holdings = holdings_new(&p->server, NULL);
    assert_non_null(p->holdings);
    board.entries[slot].state = is_ready ? WORKER_READY : WORKER_UNREADY;
    pass(WORKER_BEAT_US);
}

static void obtain(uint32_t slot, size_t thing, const char *text)
{
    struct player *p = &players[slot];
    pass(1);
    slice_cstr(slice_str(text), p->text[thing], sizeof(p->text[thing]));
    p->obtained_us[thing] = now_us;
    holdings_publish(p->holdings);
}

static bool catches_up(void)
{
    holdings_publish(players[NEW].holdings);
    return holdings_catch_up(players[NEW].holdings);
}

static const char *copy_of_successor(size_t thing)
{
    start(NEW, false);
    (void)catches_up();
    return players[NEW].text[thing];
}

static int setup(void **state)
{
    keys = (struct holding_kind){"the keys of", save, restore};
    functions = (struct holding_kind){"the functions of", save, restore};
    board = (struct worker_board){.count = WORKERS};
    now_us = 1000 * SECOND_US;
    assert_int_equal(shared_setup(state), 0);
    for (uint32_t i = 0; i < WORKERS; i++)
        start(i, true);
    return 0;
}

static int teardown(void **state)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        holdings_free(players[i].holdings);
        players[i].holdings = NULL;
    }
    return shared_teardown(state);
}

static void each_thing_has_its_own_copy(void **state)
{
    static const char *const texts[THINGS] = {"first", "second", "third"};
    (void)state;
    for (size_t i = 0; i < THINGS; i++)
        obtain(0, i, texts[i]);
    for (size_t i = 0; i < THINGS; i++)
        assert_string_equal(copy_of_successor(i), texts[i]);
}

static void a_worker_with_older_keys_does_not_bring_them_back(void **state)
{
    (void)state;
    obtain(0, 0, "revoked");
    obtain(1, 0, "new");
    holdings_publish(players[0].holdings);
    assert_string_equal(copy_of_successor(0), "new");
}

static void what_the_source_has_taken_back_is_not_copied(void **state)
{
    (void)state;
    obtain(0, 0, "revoked");
    obtain(0, 1, "kept");
    obtain(0, 0, "");
    assert_string_equal(copy_of_successor(0), "");
    assert_string_equal(copy_of_successor(1), "kept");
}

static void a_copy_does_not_replace_what_the_source_has_answered(void **state)
{
    (void)state;
    obtain(0, 0, "revoked");
    start(NEW, false);
    obtain(NEW, 0, "");
    (void)catches_up();
    assert_string_equal(players[NEW].text[0], "");
}

static void a_copy_outlasts_its_last_holder_by_a_minute(void **state)
{
    (void)state;
    for (uint64_t age_s = 59; age_s <= 60; age_s++) {
        obtain(0, 0, "keys");
        pass(30 * SECOND_US);
        holdings_publish(players[0].holdings);
        pass(age_s * SECOND_US);
        assert_string_equal(copy_of_successor(0), age_s < 60 ? "keys" : "");
    }
}

static void a_new_worker_waits_as_in_the_table(void **state)
{
    enum { FIRST = 1, SECOND = 2, PREDECESSOR = 4, ALL = 7 };
    static const struct {
        unsigned holders;
        bool is_alone, waits_at_first, waits_after_ten_seconds;
    } rows[] = {
        {ALL, false, true, true},
        {FIRST | SECOND, false, true, false},
        {FIRST | PREDECESSOR, false, false, false},
        {SECOND | PREDECESSOR, false, false, false},
        {ALL, true, true, false},
        {FIRST | SECOND, true, false, false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        keys = (struct holding_kind){.what = "a node of"};
        for (uint32_t slot = 0; slot < WORKERS; slot++) {
            players[slot].text[0][0] = rows[i].holders >> slot & 1 ? 'x' : '\0';
            holdings_publish(players[slot].holdings);
            board.entries[slot].state = rows[i].is_alone ? WORKER_ABSENT : WORKER_READY;
        }
        start(NEW, false);
        pass(9 * SECOND_US);
        const bool waits_at_first = !catches_up();
        pass(SECOND_US);
        if (waits_at_first != rows[i].waits_at_first || catches_up() == rows[i].waits_after_ten_seconds)
            fail_msg("row %zu", i);
        teardown(state);
        setup(state);
    }
}

static void it_waits_for_each_other_worker_to_note_what_it_has(void **state)
{
    (void)state;
    start(NEW, false);
    board.entries[1].beat_us--;
    assert_false(catches_up());
    pass(0);
    assert_true(catches_up());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_thing_has_its_own_copy),
        TEST(a_worker_with_older_keys_does_not_bring_them_back),
        TEST(what_the_source_has_taken_back_is_not_copied),
        TEST(a_copy_does_not_replace_what_the_source_has_answered),
        TEST(a_copy_outlasts_its_last_holder_by_a_minute),
        TEST(a_new_worker_waits_as_in_the_table),
        TEST(it_waits_for_each_other_worker_to_note_what_it_has),
    };
    return cmocka_run_group_tests_name("holdings", tests, NULL, NULL);
}
