/* test_print.c: what PhoenixGenApi's print functions make of terms, and pages that wait for a screen (O-110..O-118). */
#include "dist_world.h"

#include "ops/diagnostics/diagnostics.h"
#include "ops/rpc/rpc_api.h"
#include "term_text.h"
#include "c_src/ops/rpc/page_text.h"

#define DATA \
    "%{name: :gw, none: nil, empty: [], size: 3, tuple: {7, \"b\"}, up: {3723000, 1}, at_ms: 86400123, " \
    "status: :degraded, list: [%{n: 1, of: [:x, :y]}, %{n: 2, of: []}], map: %{\"k\" => %{n: 5}}}"

static void a_template_shows_parts_of_a_term(void **state)
{
    static const char *const cases[][2] = {
        {"no tags", "no tags"},
        {"{name} {name:i} {none}|{none:i}|{nothing}", "gw :gw |nil|nil"},
        {"{map.k}", "nil"}, /* keys of a path are atoms */
        {"{tuple.0} {tuple.1} {tuple.2}", "7 b nil"},
        {"{name:i6}|{name:4}|{size:1}", ":gw   |gw  |3"},
        {"{size:b} {at_ms:b} {name:b}", "3 B 82.4 MB ?"},
        {"{at_ms:t} {up:u} {size:d}", "1970-01-02 00:00:00.123Z 1h 2m 3s 3ms"},
        {"{status:s} {nothing:m}", "⚠️  degraded ❌"},
        {"{list:n} {map:n} {size:n}", "2 1 0"},
        {"{?size}yes{/}{?none}no{/}{?empty}no{/}{?nothing}no{/}{^empty} none{/}", "yes none"},
        {"{#list}{,}{+}={n}{#of}{;}{.}{/}{/}", "1=1x; y, 2=2"},
        {"{#map}{@:i}: {n}{/}", "\"k\": 5"},
        {"{>tuple}{.:i}{/}{?none}{#list}no{/}{/}.", "{7, \"b\"}."},
    };
    struct buf term, out;
    (void)state;
    buf_init(&term, 0);
    buf_init(&out, 0);
    struct slice data = term_of(&term, DATA);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        buf_reset(&out);
        page_text(&out, cases[i][0], data, NULL);
        assert_slice_is(buf_slice(&out), cases[i][1]);
    }
    buf_fini(&term);
    buf_fini(&out);
}

/* Nobody here asks other nodes: in place of diagnostics.c, which needs a cluster that is none of the test's. */
struct cluster_view *cluster_view_new(struct diagnostics *d, cluster_view_fn *done)
{
    (void)d;
    (void)done;
    return NULL;
}

void cluster_view_ask(struct cluster_view *v, void *owner)
{
    (void)v;
    (void)owner;
}

void cluster_view_cancel(struct cluster_view *v)
{
    (void)v;
}

static enum rpc_outcome store_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    term_of(out, "%{count: 3, services: [\"s\"]}");
    return RPC_RETURN;
}

/* What is left of the page at the end would be LeakSanitizer's to tell. */
static void a_page_goes_to_the_group_leader_and_waits_for_it(void **state)
{
    static const struct rpc_entry store[] = {{"Elixir.PhoenixGenApi.ConfigDb", "status", 0, store_status}};
    struct rpc_table table = {.entries = NULL};
    struct print_api api = {.table = &table,
                            .self = &fake_self,
                            .cluster = &fake_cluster,
                            .processes = world.pt,
                            .timers = &world.timers,
                            .later = world.later};
    const struct rpc_group groups[] = {rpc_print(&api), {store, ARRAY_SIZE(store), NULL}};
    struct buf leader, out;
    (void)state;
    assert_int_equal(rpc_table_join(&table, groups, ARRAY_SIZE(groups)), BG_OK);
    buf_init(&leader, 0);
    buf_init(&out, 0);
    term_put_pid(&leader, &(struct term_pid){SLICE_LIT("svc@h"), 5, 1, 1});
    const struct rpc_call call = {.module = SLICE_LIT("Elixir.PhoenixGenApi"),
                                  .function = SLICE_LIT("cache_status"),
                                  .shape = RPC_SHAPE_CAST,
                                  .group_leader = buf_slice(&leader)};
    assert_int_equal(rpc_ask(&table, &call, &out), RPC_LATER);
    assert_int_equal(rpc_later_count(world.later), 1);
    assert_int_equal(world.l->count, 2); /* a monitor and the text */
    assert_non_null(strstr(world.l->sent[world.l->first + 1], "Total cached configs: 3\nServices: [\"s\"]\n"));
    rpc_print_end(&api);
    rpc_table_fini(&table);
    buf_fini(&leader);
    buf_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_template_shows_parts_of_a_term),
        cmocka_unit_test_setup_teardown(a_page_goes_to_the_group_leader_and_waits_for_it, world_setup, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
