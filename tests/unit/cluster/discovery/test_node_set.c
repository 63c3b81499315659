/* Sets of nodes: who stays connected, who hears of a node, and which node is chosen. */
#include <stdlib.h>

#include "base/buf.h"
#include "cluster/discovery/node_set.h"
#include "unit.h"

static struct node_registry registry;
static struct buf seen;

static int on_connect(void *ctx, struct slice address)
{
    (void)ctx;
    buf_printf(&seen, "+%.*s ", (int)address.len, address.ptr);
    return slice_is(address, "far@h") ? BG_EINVAL : BG_OK;
}

static void on_release(void *ctx, struct slice node)
{
    (void)ctx;
    buf_printf(&seen, "-%.*s ", (int)node.len, node.ptr);
}

static void on_event(void *owner, uint32_t index, bool up, struct dist_link *link)
{
    const struct node_set *set = owner;
    (void)link;
    buf_printf(&seen, "%s:%s:%s ", set->name, set->nodes[index].ptr, up ? "up" : "down");
}

static void expect_seen(const char *text)
{
    assert_slice_is(buf_slice(&seen), text);
    buf_reset(&seen);
}

static struct node_set *start(const char *name, const char *first, const char *second)
{
    struct node_set *set = node_set_new(slice_str(name));
    assert_int_equal(node_set_add(set, slice_str(first)), BG_OK);
    assert_int_equal(node_set_add(set, slice_str(second)), BG_OK);
    node_set_watch(set, on_event, set);
    assert_int_equal(node_set_start(set, &registry, NULL), BG_OK);
    return set;
}

static int setup(void **state)
{
    (void)state;
    buf_init(&seen, 0);
    node_registry_init(&registry, on_connect, on_release, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_registry_fini(&registry);
    buf_fini(&seen);
    return 0;
}

static void a_node_is_released_by_the_last_set_that_has_it(void **state)
{
    (void)state;
    struct node_set *users = start("users", "a@h:9100", "b@h"), *chat = start("chat", "a@h", "c@h");
    expect_seen("+a@h:9100 +b@h +a@h +c@h ");
    node_set_free(users);
    expect_seen("-b@h ");
    assert_int_equal(node_set_add(chat, SLICE_LIT("d@h")), BG_OK);
    assert_int_equal(node_set_add(chat, SLICE_LIT("c@h:1")), BG_OK);
    node_set_remove(chat, 0);
    expect_seen("+d@h -a@h ");
    assert_int_equal(chat->count, 2);
    assert_int_equal(node_set_find(chat, SLICE_LIT("d@h")), 1);
}

static void only_sets_that_have_a_node_hear_of_it(void **state)
{
    (void)state;
    start("users", "a@h:9100", "b@h");
    start("chat", "c@h", "a@h");
    buf_reset(&seen);
    node_registry_notify(&registry, SLICE_LIT("a@h"), true, NULL);
    node_registry_notify(&registry, SLICE_LIT("b@h"), false, NULL);
    node_registry_notify(&registry, SLICE_LIT("x@h"), true, NULL);
    expect_seen("users:a@h:up chat:a@h:up users:b@h:down ");
}

static void a_refused_node_is_named_with_its_option(void **state)
{
    (void)state;
    char near[] = "a@h", far[] = "far@h", *addresses[] = {near, far};
    struct err e;
    assert_null(node_set_of(&registry, "pubsub.nodes", addresses, 2, &e));
    assert_string_equal(e.text, "pubsub.nodes: cannot stay connected to the node far@h");
    expect_seen("+a@h +far@h -a@h -far@h ");
}

static void on_member(void *owner, uint32_t index, bool added)
{
    const struct node_set *set = owner;
    buf_printf(&seen, "%s(%s%s) ", added ? "add" : "remove", set->nodes[index].ptr,
               node_set_by_pattern(set, index) ? "*" : "");
}

static void replace(struct node_set *set, const char *first, const char *second)
{
    char *entries[] = {strdup(first), strdup(second)};
    assert_int_equal(node_set_replace(set, entries, 2), BG_OK);
    free(entries[0]);
    free(entries[1]);
}

static struct node_set *start_with_entries(const char *first, const char *second)
{
    struct node_set *set = node_set_of(&registry, "s", NULL, 0, NULL);
    node_set_watch(set, on_event, set);
    node_set_watch_members(set, on_member);
    replace(set, first, second);
    return set;
}

static void tell(const char *node, bool up)
{
    node_registry_notify(&registry, slice_str(node), up, NULL);
}

/* N-040, N-045, N-054 */
static void a_node_that_fits_is_a_member_while_it_is_connected(void **state)
{
    (void)state;
    tell("app1@h", true);
    start_with_entries("*app*@*", "web@*");
    expect_seen("add(app1@h*) s:app1@h:up ");
    assert_int_equal(node_registry_unmatched(&registry, NULL, NULL), 1);
    tell("other@h", true);
    tell("rem-0aF3-app1@h", true);
    tell("rpc-app@h", true);
    tell("app1@h", false);
    expect_seen("add(rpc-app@h*) s:rpc-app@h:up s:app1@h:down remove(app1@h*) ");
    tell("rpc-app@h", false);
    assert_int_equal(node_registry_unmatched(&registry, NULL, NULL), 2);
    assert_true(node_registry_fits_alive(&registry, SLICE_LIT("web")));
    assert_false(node_registry_fits_alive(&registry, SLICE_LIT("web2")));
}

/* N-053 */
static void replacing_the_entries_keeps_the_members_that_stay(void **state)
{
    (void)state;
    struct node_set *set = start_with_entries("a@h", "b@h");
    tell("a@h", true);
    tell("c@h", true);
    expect_seen("+a@h add(a@h) +b@h add(b@h) s:a@h:up ");
    replace(set, "a@*", "c@h");
    expect_seen("remove(b@h) -b@h -a@h +c@h add(c@h) s:c@h:up ");
    assert_true(node_set_by_pattern(set, 0));
    replace(set, "a@h:1", "x@*");
    expect_seen("remove(c@h) -c@h +a@h:1 ");
    assert_int_equal(node_set_add(set, SLICE_LIT("*@*")), BG_OK);
    assert_false(node_registry_fits(&registry, SLICE_LIT("c@h")));
}

static uint64_t cost_in(void *costs, uint32_t index)
{
    buf_printf(&seen, "%u ", index);
    return ((const uint64_t *)costs)[index];
}

static void the_cheapest_node_is_chosen_and_a_free_one_at_once(void **state)
{
    (void)state;
    const struct node_set set = {.count = 4};
    uint64_t loads[] = {2, NODE_UNUSABLE, 5, 2}, willing[] = {0, 0, NODE_UNUSABLE, NODE_UNUSABLE};
    struct node_search search = {.first = 2};
    assert_true(node_set_choose(&set, &search, cost_in, loads));
    assert_int_equal(node_search_index(&set, &search), 3);
    expect_seen("2 3 0 1 ");
    search = (struct node_search){.first = 2};
    for (uint32_t expected = 0; expected < 2; expected++, search.passed++) {
        assert_true(node_set_choose(&set, &search, cost_in, willing));
        assert_int_equal(node_search_index(&set, &search), expected);
    }
    assert_false(node_set_choose(&set, &search, cost_in, willing));
    expect_seen("2 3 0 1 ");
}

/* A link is a flag here. */
static bool is_uninvited(void *ctx, const struct dist_link *link)
{
    (void)ctx;
    return link && *(const bool *)link;
}

static struct node_set *start_with_visitor(bool *uninvited)
{
    char pattern[] = "app*@h", *entries[] = {pattern};
    struct node_set *set = node_set_of(&registry, "app", entries, 1, NULL);
    node_set_watch(set, on_event, set);
    registry.is_uninvited = is_uninvited;
    node_registry_notify(&registry, SLICE_LIT("app_debug@h"), true, (struct dist_link *)uninvited);
    return set;
}

static void expect_visitor(const struct node_set *set, bool is_visitor)
{
    struct slice node = SLICE_LIT("app_debug@h");
    assert_int_equal(node_registry_is_visitor(&registry, node), is_visitor);
    assert_int_equal(node_registry_lists(&registry, node), !is_visitor);
    assert_int_equal(node_set_find(set, node) == set->count, is_visitor);
}

/* N-059 */
static void a_visitor_fits_no_pattern_until_it_is_named_or_found(void **state)
{
    (void)state;
    bool uninvited = true;
    struct node_set *set = start_with_visitor(&uninvited);
    expect_visitor(set, true);
    assert_int_equal(node_registry_unmatched(&registry, NULL, NULL), 1);
    struct node_set *pushers = start("pushed", "app_debug@h", "b@h");
    node_registry_review_visitors(&registry);
    expect_visitor(set, false);
    expect_seen("+app_debug@h +b@h app:app_debug@h:up ");
    node_set_free(pushers);
    node_registry_review_visitors(&registry);
    expect_visitor(set, true);
    uninvited = false;
    node_registry_review_visitors(&registry);
    expect_visitor(set, false);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_is_released_by_the_last_set_that_has_it),
        TEST(only_sets_that_have_a_node_hear_of_it),
        TEST(a_refused_node_is_named_with_its_option),
        TEST(a_node_that_fits_is_a_member_while_it_is_connected),
        TEST(replacing_the_entries_keeps_the_members_that_stay),
        TEST(a_visitor_fits_no_pattern_until_it_is_named_or_found),
        TEST(the_cheapest_node_is_chosen_and_a_free_one_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
