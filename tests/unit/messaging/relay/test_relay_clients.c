/* test_relay_clients.c: what clients may do with relay groups, by a request or by the join of a topic. */
#include "relay_rig.h"

#include "messaging/relay/relay_calls.h"

static struct edge gateway = {.self.name = "a@h"};

/* ---- another gateway, in the place of gateways.c ---- */

#define PEER SLICE_LIT("b@h")

static void (*hear)(void *ctx, struct slice node, struct slice msg);
static void (*meet)(void *ctx, struct slice node, bool up);

int __wrap_gateways_listen(struct gateways *g, const char *name,
                           void (*message)(void *ctx, struct slice node, struct slice msg),
                           void (*met)(void *ctx, struct slice node, bool up), void *ctx)
{
    (void)g, (void)name, (void)ctx;
    hear = message;
    meet = met;
    return BG_OK;
}

bool __wrap_gateways_send_to(struct gateways *g, struct slice node, const char *name, struct slice msg)
{
    (void)g, (void)node, (void)name, (void)msg;
    return true;
}

uint32_t __wrap_gateways_send(struct gateways *g, const char *name, struct slice msg)
{
    return __wrap_gateways_send_to(g, PEER, name, msg);
}

bool __wrap_gateways_all_met(const struct gateways *g, const char *name)
{
    (void)g, (void)name;
    return true;
}

uint32_t __wrap_gateways_creation(const struct gateways *g, struct slice node)
{
    (void)g, (void)node;
    return 1;
}

static int setup(void **state)
{
    (void)state;
    log_set_level(LOG_ERROR);
    gateway.gateways = (struct gateways *)&gateway;
    start(&gateway);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    stop(&gateway);
    return 0;
}

/* ---- requests ---- */

/* Checks which functions a client finds under that service, each with a space behind it. All need a user. */
static void expect_offered(const struct relay_groups_settings *set, const char *service, const char *names)
{
    struct relay_calls *calls = relay_calls_new(gateway.groups, set);
    struct config_db *db = config_db_new(&gateway.metrics, 1);
    const struct native_ops *ops = relay_calls_ops(calls);
    struct buf found = {0};
    for (unsigned f = 0; f < RELAY_FUNCTIONS; f++) {
        const struct slice name = slice_str(relay_functions[f]);
        const struct fun_config *fc = ops->find(ops->ctx, db, slice_str(service), name);
        assert_null(ops->find(ops->ctx, db, slice_str(service), slice_make(name.ptr, name.len - 1)));
        if (!fc)
            continue;
        assert_int_equal(fc->permission, PERMIT_AUTHENTICATED);
        buf_printf(&found, "%s ", relay_functions[f]);
    }
    assert_slice_is(buf_slice(&found), names);
    buf_fini(&found);
    config_db_free(db);
    relay_calls_free(calls);
}

/* */
static void clients_find_only_the_listed_functions_and_only_under_their_service(void **state)
{
    char service[] = "relay", name[32], line[34];
    char *names[] = {name};
    struct relay_groups_settings set = {.service = service, .client_functions = names};
    (void)state;
    expect_offered(&set, "relay", "relay_msg group_info leave_group ");
    expect_offered(&set, "relay2", "");
    expect_offered(&set, "rela", "");
    set.client_functions_count = 1;
    for (unsigned f = 0; f < RELAY_FUNCTIONS; f++) {
        (void)snprintf(name, sizeof(name), "%s", relay_functions[f]);
        (void)snprintf(line, sizeof(line), "%s ", name);
        expect_offered(&set, "relay", line);
    }
}

/* ---- topics ---- */

/* Joins the topic, and checks the reason of the refusal, which is empty if there is none. */
static void expect_join(const struct channel_config *config, const char *user, const char *topic, const char *reason)
{
    const struct session who = {.user_id = slice_str(user)};
    struct buf said = {0};
    const bool joins =
        gateway.watch->joining(gateway.watch->ctx, open_channel(&gateway), config, &who, slice_str(topic), &said);
    assert_slice_is(buf_slice(&said), reason);
    assert_int_equal(joins, !reason[0]);
    buf_fini(&said);
}

static const struct relay_group *group(const char *id)
{
    return relay_group(relay_groups_rules(gateway.groups), slice_str(id));
}

/* */
static void a_guest_joins_no_group_and_makes_none(void **state)
{
    const struct channel_config config = {.topic = "room:*", .relay_group = "{topic_rest}", .relay_create = "public"};
    (void)state;
    expect_join(&config, "", "room:1", "\"unauthorized\"");
    assert_null(group("1"));
    expect_join(&config, "ann", "room:1", "");
    expect_join(&config, "", "room:1", "\"unauthorized\"");
    assert_int_equal(group("1")->members, 1);
}

/* */
static void a_topic_leads_to_the_group_with_its_whole_name_and_of_the_configured_type(void **state)
{
    static const char *const patterns[] = {"{topic_rest}", "a/{topic_rest}", "{topic_rest}/a"};
    static const char *const ids[] = {"1", "a/1", "1/a"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
        const struct channel_config config = {
            .topic = "room:*", .relay_group = patterns[i], .relay_create = relay_type_names[i]};
        assert_null(group(ids[i]));
        expect_join(&config, "ann", "room:1", "");
        assert_non_null(group(ids[i]));
        assert_int_equal(group(ids[i])->type, i);
    }
}

/* such a group would take the place of one that the other gateway has yet to tell. */
static void no_client_makes_a_group_until_the_others_have_told_theirs_or_for_five_seconds(void **state)
{
    const struct channel_config config = {.topic = "room:*", .relay_group = "{topic_rest}", .relay_create = "public"};
    const struct relay_new by_request = {.type = RELAY_PUBLIC, .origin = RELAY_BY_REQUEST};
    for (int tells = 0; tells < 2; tells++) {
        meet(gateway.groups, PEER, true);
        pass_us(&gateway, 5 * SECOND_US);
        expect_join(&config, "eve", "room:1", "\":not_ready\"");
        assert_int_equal(relay_groups_create(gateway.groups, GROUP, &by_request, ADMIN, (struct relay_process){0}),
                         RELAY_NOT_READY);
        if (tells)
            hear(gateway.groups, PEER, SLICE_LIT("w\4ends"));
        else
            pass_us(&gateway, 1);
        expect_join(&config, "eve", "room:1", "");
        teardown(state);
        setup(state);
    }
}

/* */
static void the_clients_of_a_lost_gateway_are_members_for_30_seconds(void **state)
{
    static struct edge peer = {.self.name = "b@h"};
    const struct relay_new new = {.type = RELAY_PRIVATE};
    struct buf records = {0};
    (void)state;
    start(&peer);
    const struct relay_process channel = {.channel = open_channel(&peer)};
    assert_int_equal(relay_groups_create(peer.groups, GROUP, &new, ADMIN, channel), RELAY_OK);
    term_put_tagged(&records, "records", 2);
    assert_false(relay_report(relay_groups_rules(peer.groups), &(struct relay_report){0}, 10, &records));
    meet(gateway.groups, PEER, true);
    hear(gateway.groups, PEER, buf_slice(&records));
    meet(gateway.groups, PEER, false);
    for (unsigned tenths = 1; tenths <= 310; tenths++) {
        pass_us(&gateway, SECOND_US / 10);
        if (tenths == 290 || tenths == 310)
            assert_int_equal(group("team")->members, tenths == 290);
    }
    buf_fini(&records);
    stop(&peer);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(clients_find_only_the_listed_functions_and_only_under_their_service),
        TEST(a_guest_joins_no_group_and_makes_none),
        TEST(a_topic_leads_to_the_group_with_its_whole_name_and_of_the_configured_type),
        TEST(no_client_makes_a_group_until_the_others_have_told_theirs_or_for_five_seconds),
        TEST(the_clients_of_a_lost_gateway_are_members_for_30_seconds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
