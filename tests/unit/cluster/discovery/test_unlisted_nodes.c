/* Which nodes are the second choice because DNS does not list them (N-7600). A node is a letter here: a@h, b@h ... */
#include <stdio.h>

#include "cluster/discovery/unlisted_nodes.h"
#include "unit.h"

static struct node_registry registry;
static const char *in_dns;
static const char *unusable;
static unsigned questions;

static struct slice name_of(char letter)
{
    static char names[26][4];
    (void)snprintf(names[letter - 'a'], sizeof(names[0]), "%c@h", letter);
    return slice_str(names[letter - 'a']);
}

static bool is_in_dns(void *ctx, struct slice node)
{
    (void)ctx;
    questions++;
    return strchr(in_dns, node.ptr[0]) != NULL;
}

static bool is_usable(void *ctx, struct slice node)
{
    (void)ctx;
    questions++;
    return strchr(unusable, node.ptr[0]) == NULL;
}

/* The owner of a set is the letters of the nodes that serve it. */
static bool next_serving(void *letters, uint32_t *pos, struct slice *node)
{
    const char letter = ((const char *)letters)[(*pos)++];
    if (letter)
        *node = name_of(letter);
    return letter != '\0';
}

static struct node_set *set_of(const char *entry)
{
    struct node_set *set = node_set_of(&registry, "a set", (char *[]){(char *)(uintptr_t)entry}, 1, NULL);
    assert_non_null(set);
    return set;
}

static struct node_set *service_on(const char *letters)
{
    struct node_set *set = set_of("*@h");
    node_set_watch(set, NULL, (void *)(uintptr_t)letters);
    set->next_serving = next_serving;
    return set;
}

static void connect_nodes(const char *letters)
{
    for (; *letters; letters++)
        node_registry_notify(&registry, name_of(*letters), true, NULL);
}

static void expect_unlisted(const char *listed, const char *wanted)
{
    char found[27] = "";
    size_t count = 0;
    in_dns = listed;
    unlisted_nodes_review(&registry, &(struct listing_facts){is_in_dns, is_usable, NULL});
    for (int letter = 'a'; letter <= 'z'; letter++)
        if (node_is_unlisted(&registry, name_of((char)letter)))
            found[count++] = (char)letter;
    assert_string_equal(found, wanted);
}

static int setup(void **state)
{
    (void)state;
    node_registry_init(&registry, NULL, NULL, NULL);
    unusable = "";
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_registry_fini(&registry);
    return 0;
}

static void dns_must_list_half_of_a_set(void **state)
{
    (void)state;
    const struct node_set *set = service_on("abcd");
    connect_nodes("abcd");
    expect_unlisted("abcd", "");
    expect_unlisted("abc", "d");
    expect_unlisted("ab", "cd");
    assert_false(node_set_is_mostly_unlisted(set));
    expect_unlisted("a", "");
    assert_true(node_set_is_mostly_unlisted(set));
    expect_unlisted("", "");
    assert_true(node_set_is_mostly_unlisted(set));
}

static void only_usable_nodes_that_serve_the_set_count(void **state)
{
    (void)state;
    service_on("abcd");
    connect_nodes("abcdefg");
    expect_unlisted("ab", "cdefg");
    unusable = "a";
    expect_unlisted("ab", "efg");
    unusable = "acd";
    expect_unlisted("ab", "cdefg");
}

/* Otherwise a pod that is not ready would get all kinds of work as soon as its release has a new service. */
static void a_service_that_only_unlisted_nodes_have_frees_them_for_no_other(void **state)
{
    (void)state;
    service_on("abc");
    const struct node_set *jobs = service_on("c");
    connect_nodes("abc");
    expect_unlisted("ab", "c");
    assert_true(node_set_is_mostly_unlisted(jobs));
}

static void a_set_that_needs_a_node_outweighs_one_that_does_not(void **state)
{
    (void)state;
    service_on("abcde");
    service_on("cde");
    connect_nodes("abcde");
    expect_unlisted("abc", "");
}

static void a_name_in_the_configuration_exempts_a_node_and_a_push_does_not(void **state)
{
    (void)state;
    service_on("abcd");
    set_of("c@h");
    struct node_set *pushed = set_of("d@h");
    pushed->is_pushed = true;
    connect_nodes("abcd");
    expect_unlisted("a", "bd");
    assert_true(node_set_is_mostly_unlisted(pushed));
}

static void a_set_that_gives_no_work_frees_no_node(void **state)
{
    (void)state;
    service_on("ab");
    const struct node_set *pubsub = set_of("*@h");
    connect_nodes("abxyz");
    expect_unlisted("a", "bxyz");
    assert_false(node_set_is_mostly_unlisted(pubsub));
}

static void verdicts_end_with_the_link_or_the_option(void **state)
{
    (void)state;
    const struct node_set *set = service_on("abc");
    connect_nodes("abc");
    expect_unlisted("ab", "c");
    node_registry_notify(&registry, name_of('c'), false, NULL);
    assert_false(node_is_unlisted(&registry, name_of('c')));
    expect_unlisted("a", "b");
    unlisted_nodes_clear(&registry);
    assert_false(node_is_unlisted(&registry, name_of('b')));
    assert_int_equal(set->coverage.unlisted, 0);
}

static void a_review_asks_twice_about_each_node_of_a_set(void **state)
{
    (void)state;
    const char *all = "abcdefghijklmnopqrstuvwxyz";
    service_on(all);
    connect_nodes(all);
    questions = 0;
    expect_unlisted(all + 2, "ab");
    assert_int_equal(questions, 2 * strlen(all));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(dns_must_list_half_of_a_set),
        TEST(only_usable_nodes_that_serve_the_set_count),
        TEST(a_service_that_only_unlisted_nodes_have_frees_them_for_no_other),
        TEST(a_set_that_needs_a_node_outweighs_one_that_does_not),
        TEST(a_name_in_the_configuration_exempts_a_node_and_a_push_does_not),
        TEST(a_set_that_gives_no_work_frees_no_node),
        TEST(verdicts_end_with_the_link_or_the_option),
        TEST(a_review_asks_twice_about_each_node_of_a_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
