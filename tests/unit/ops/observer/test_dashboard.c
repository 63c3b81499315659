/* test_dashboard.c: the lists that LiveDashboard is given (O-2802, O-2803, O-2806): their order, their pieces, their
 * bounds, and the work since a page's last refresh. */
#include "unit.h"

#include "dashboard_rig.h"
#include "term_text.h"

enum { CROWD = 100000 };

/* A process of the tests. */
static struct actor {
    handle_t process;
    uint32_t waiting;
    uint32_t work;
    const char *about;
} actors[CROWD];
static unsigned rows_read;
static struct buf args, state, text;

static void put_row(void *owner, handle_t self, struct process_row *row)
{
    const struct actor *a = owner;
    (void)self;
    rows_read++;
    row->waiting = a->waiting;
    row->work = a->work;
    process_row_about(row, slice_str(a->about));
}

static void start(unsigned index, const char *about)
{
    static const struct process_ops ops = {.kind = "channel", .row = put_row};
    actors[index] = (struct actor){.about = about};
    actors[index].process = process_start(rig.facts.processes, &ops, &actors[index]);
    assert_true(actors[index].process != HANDLE_NONE);
}

static int setup(void **unused)
{
    (void)unused;
    rig_begin();
    term_put_atom(&state, "nil");
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    rig_end();
    buf_fini(&args);
    buf_fini(&state);
    buf_fini(&text);
    return 0;
}

static enum rpc_outcome ask(const char *search, const char *column, const char *direction, uint32_t limit)
{
    buf_reset(&args);
    term_put_list(&args, 5);
    term_put_text(&args, search);
    term_put_atom(&args, column);
    term_put_atom(&args, direction);
    term_put_uint(&args, limit);
    term_put_raw(&args, buf_slice(&state));
    term_put_nil(&args);
    return rig_call(DASHBOARD_MODULE, "processes_callback", buf_slice(&args));
}

struct listed {
    uint32_t rows;
    int64_t count;
    int64_t cells[DASHBOARD_ROWS_MAX]; /* of the column by which it is sorted */
};

/* Refreshes a page, which keeps its state in `state`. */
static const struct listed *refresh(const char *search, const char *column, const char *direction, uint32_t limit)
{
    static struct listed l;
    struct slice row, cell;
    assert_int_equal(ask(search, column, direction, limit), RPC_LATER);
    rig_finish_lists();
    assert_int_equal(rig.outcome, RPC_RETURN);
    struct term_reader r = term_reader(buf_slice(&rig.answer));
    assert_true(term_read_tuple_of(&r, 3) && term_read_list(&r, &l.rows) == BG_OK);
    assert_in_range(l.rows, 0, DASHBOARD_ROWS_MAX);
    for (uint32_t i = 0; i < l.rows; i++)
        assert_true(term_skip(&r, &row) == BG_OK && rpc_option(row, column, &cell) && term_as_int(cell, &l.cells[i]));
    assert_true(l.rows == 0 || term_read_tail(&r) == BG_OK);
    assert_true(term_read_int(&r, &l.count) == BG_OK && term_read_last(&r, &cell) == BG_OK);
    buf_reset(&state);
    buf_add_slice(&state, cell);
    return &l;
}

static int compare_numbers(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static void a_list_is_the_beginning_of_all_rows_in_order(void **unused)
{
    enum { ACTORS = 6000 };
    static const uint32_t limits[] = {0, 1, 2, 3, 50, 777, DASHBOARD_ROWS_MAX, UINT32_MAX};
    static int64_t sorted[ACTORS];
    (void)unused;
    for (unsigned i = 0; i < ACTORS; i++) {
        start(i, "crowd");
        sorted[i] = actors[i].waiting = (uint32_t)(unit_random() % 4000);
    }
    qsort(sorted, ACTORS, sizeof(*sorted), compare_numbers);
    for (size_t i = 0; i < 2 * ARRAY_SIZE(limits); i++) {
        const bool is_descending = i % 2;
        const uint32_t limit = limits[i / 2];
        const struct listed *l = refresh("crowd", "message_queue_len", is_descending ? "desc" : "asc", limit);
        assert_int_equal(l->count, ACTORS);
        assert_int_equal(l->rows, limit < DASHBOARD_ROWS_MAX ? limit : DASHBOARD_ROWS_MAX);
        for (uint32_t k = 0; k < l->rows; k++)
            assert_int_equal(l->cells[k], sorted[is_descending ? ACTORS - 1 - k : k]);
    }
}

static void a_crowd_is_read_in_pieces_while_it_changes(void **unused)
{
    (void)unused;
    for (unsigned i = 0; i < CROWD; i++)
        start(i, "crowd");
    assert_int_equal(ask("crowd", "memory", "desc", 50), RPC_LATER);
    assert_int_equal(ask("crowd", "memory", "desc", 50), RPC_LATER);
    for (unsigned turn = 0; rig.answers < 2; turn++) {
        rows_read = 0;
        rig_turn();
        assert_in_range(rows_read, 0, CROWD / 2);
        process_end_atom(rig.facts.processes, actors[turn].process, "normal");
        start(turn, "newcomer");
    }
    assert_int_equal(rig.outcome, RPC_RETURN);
}

static int64_t new_work(void)
{
    const struct listed *l = refresh("busy", "reductions_diff", "desc", 1);
    assert_int_equal(l->rows, 1);
    return l->cells[0];
}

static void reductions_are_those_since_the_pages_own_last_refresh(void **unused)
{
    struct buf other_page = {0}, first_page;
    (void)unused;
    start(0, "busy");
    actors[0].work = 10;
    assert_int_equal(new_work(), 10);
    actors[0].work = 13;
    first_page = state;
    term_put_atom(&other_page, "nil");
    state = other_page;
    assert_int_equal(new_work(), 13);
    buf_fini(&state);
    state = first_page;
    assert_int_equal(new_work(), 3);
    assert_int_equal(new_work(), 0);

    process_end_atom(rig.facts.processes, actors[0].process, "normal");
    start(0, "busy");
    actors[0].work = 2;
    assert_int_equal(new_work(), 2);
}

static void a_page_that_was_closed_is_forgotten(void **unused)
{
    (void)unused;
    start(0, "busy");
    actors[0].work = 10;
    assert_int_equal(new_work(), 10);
    timers_run(&rig.timers, rig.timers.now_us + 31000000, 0);
    assert_int_equal(new_work(), 0);
    timers_run(&rig.timers, rig.timers.now_us + 61000000, 0);
    for (unsigned i = 0; i < DASHBOARD_VIEWERS_MAX; i++)
        assert_int_equal(rig.dashboard->viewers[i].marks.cap, 0);
    assert_int_equal(new_work(), 10);
}

static void search_ignores_case_and_takes_any_bytes(void **unused)
{
    (void)unused;
    start(0, "ÉMILE Ωmega Дима \xf0\x90\x90\x80");
    assert_int_equal(refresh("émile ωmega дима \xf0\x90\x90\xa8", "memory", "desc", 50)->count, 1);
    assert_int_equal(refresh("Channel émile", "memory", "desc", 50)->count, 1);
    start(1, "İsmail");
    assert_int_equal(refresh("i\xcc\x87smail", "memory", "desc", 50)->count, 1);
    assert_int_equal(refresh("emile", "memory", "desc", 50)->count, 0);
    assert_int_equal(refresh("\xf0\x90\xff", "memory", "desc", 50)->count, 0);
    assert_int_equal(refresh("phoenixgenapi", "memory", "desc", 50)->count, 0);
    assert_int_equal(process_register(rig.facts.processes, actors[0].process, SLICE_LIT("Elixir.PhoenixGenApi.X")), 0);
    assert_int_equal(refresh("phoenixgenapi", "memory", "desc", 50)->count, 1);
}

static void lists_beyond_the_bound_are_refused_at_once(void **unused)
{
    (void)unused;
    for (unsigned i = 0; i < DASHBOARD_LISTS_MAX; i++)
        assert_int_equal(ask("", "memory", "desc", 50), RPC_LATER);
    assert_int_equal(ask("", "memory", "desc", 50), RPC_EXIT);
    assert_true(term_is_atom(buf_slice(&rig.answer), "system_limit"));
    rig_finish_lists();
    assert_int_equal(rig.answers, DASHBOARD_LISTS_MAX);
    assert_int_equal(ask("", "memory", "desc", 50), RPC_LATER);
}

static void a_list_ends_with_its_process(void **unused)
{
    (void)unused;
    start(0, "unread");
    rows_read = 0;
    assert_int_equal(ask("", "memory", "desc", 50), RPC_LATER);
    rig.waiter_ops->gone(rig.waiter_owner, rig.waiter);
    assert_int_equal(ask("", "memory", "desc", 50), RPC_LATER);
    process_end_atom(rig.facts.processes, rig.waiter, "shutdown");
    rig_finish_lists();
    assert_int_equal(rig.answers + rows_read, 0);
}

static void the_tree_says_how_many_it_leaves_out(void **unused)
{
    (void)unused;
    for (unsigned i = 0; i < 2000; i++)
        start(i, "leaf");
    assert_int_equal(rig_call(DASHBOARD_MODULE, "app_tree_callback", term_of(&args, "[:beamgate]")), RPC_RETURN);
    term_inspect(buf_slice(&rig.answer), &text, 1 << 20);
    buf_putc(&text, '\0');
    unsigned leaves = 0;
    for (const char *at = strstr((const char *)text.data, "leaf"); at; at = strstr(at + 1, "leaf"))
        leaves++;
    assert_int_equal(leaves, TREE_NODES - OBSERVER_PARTS);
    assert_non_null(strstr((const char *)text.data, "\"over 1500 processes more\""));
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_list_is_the_beginning_of_all_rows_in_order),
        TEST(a_crowd_is_read_in_pieces_while_it_changes),
        TEST(reductions_are_those_since_the_pages_own_last_refresh),
        TEST(a_page_that_was_closed_is_forgotten),
        TEST(search_ignores_case_and_takes_any_bytes),
        TEST(lists_beyond_the_bound_are_refused_at_once),
        TEST(a_list_ends_with_its_process),
        TEST(the_tree_says_how_many_it_leaves_out),
    };
    return cmocka_run_group_tests_name("dashboard", tests, NULL, NULL);
}
