/* test_fleet_membership.c: what keeps one fleet apart from another, and what shows that two members differ. */
#include "unit.h"

#include "c_src/server/fleet/membership.h"
#include "functions/services/snapshot_file.h"
#include "term_text.h"

struct gateway_in_fleet {
    struct server_config *config;
    struct server *server;
};

static struct gateway_in_fleet start(const char *fleet, const char *cookie)
{
    struct config_report report;
    struct buf text = {0};
    struct err e = {0};
    log_set_level(LOG_ERROR);
    config_report_init(&report);
    buf_printf(&text,
               "node: {name: r@127.0.0.1, listen_address: 127.0.0.1, epmd: false}\n"
               "listen: {address: 127.0.0.1, port: 0}\nlog: {level: error}\n"
               "sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]\nfleet: %s\n",
               fleet);
    struct gateway_in_fleet g = {.config = config_parse("FILE", buf_slice(&text), &report)};
    assert_non_null(g.config);
    g.server = server_new(g.config, cookie, false, &e);
    if (!g.server)
        fail_msg("%s", e.text);
    config_report_fini(&report);
    buf_fini(&text);
    return g;
}

static void stop(struct gateway_in_fleet g)
{
    server_free(g.server);
    config_free(g.config);
}

static uint64_t key_of_user(const char *fleet, const char *cookie)
{
    const struct gateway_in_fleet g = start(fleet, cookie);
    const uint64_t key = shared_table_hash(g.server->counters.rates, 0, SLICE_LIT("ann"));
    stop(g);
    return key;
}

/* A client that could predict these keys could choose names that share the counter of another user. */
static void the_keys_of_counters_depend_on_the_cookie_and_the_fleet(void **state)
{
    (void)state;
    const uint64_t key = key_of_user("shop", "cookie");
    assert_int_equal(key_of_user("shop", "cookie"), key);
    assert_int_not_equal(key_of_user("shop2", "cookie"), key);
    assert_int_not_equal(key_of_user("shop", "cookie2"), key);
}

static void a_snapshot_gives_a_member_only_the_changes_of_its_own_fleet(void **state)
{
    static const char *const fleets[] = {SNAPSHOT_FLEET_PREFIX "sho", SNAPSHOT_FLEET_PREFIX "shop2",
                                         SNAPSHOT_FLEET_PREFIX "shop"};
    const struct change change = {.stamp = 5, .topic = {ROLE_SET, 1, .path = {1}, .depth = 1}, .entry = SLICE_LIT("j")};
    const struct gateway_in_fleet g = start("shop", "cookie");
    struct snapshot_file_options o;
    struct buf term = {0};
    (void)state;
    change_put(&change, &term);
    server_fleet_snapshot(g.server, &o);
    for (size_t i = 0; i < ARRAY_SIZE(fleets); i++) {
        o.fleet.restore(o.fleet.ctx, slice_str(fleets[i]), buf_slice(&term));
        assert_int_equal(g.server->change_set.count, i + 1 == ARRAY_SIZE(fleets));
    }
    buf_fini(&term);
    stop(g);
}

/* Returns the digest of a service whose only function has these fields. */
static uint64_t digest_of(struct server *s, const char *fields)
{
    struct fun_config_reasons why = {0};
    struct fleet_report report = {0};
    struct buf term = {0};
    char text[300];
    (void)snprintf(text, sizeof(text), "%%{service: \"shop\", request_type: \"f\", %s}", fields);
    struct fun_config *fc = fun_config_from_term(term_of(&term, text), SLICE_NONE, &why);
    if (!fc)
        fail_msg("%s: %s", fields, why.text[0]);
    assert_int_equal(config_db_put(s->db, fc, SLICE_LIT("shop")), BG_OK);
    fleet_report_fill(s->membership, &report);
    fun_config_unref(fc);
    buf_fini(&term);
    return strtoull(slice_cstr(slice_make(report.functions.ptr, 16), text, sizeof(text)), NULL, 16);
}

#define PLAIN "nodes: [:a@h], mfa: {M, :f, []}"
#define WITH_IDS PLAIN ", arg_types: %{\"id\" => :string, \"id2\" => :string}, arg_orders: [\"id\", \"id2\"]"

static void members_differ_by_each_part_of_a_permission_but_not_by_nodes(void **state)
{
    static const char *const rows[] = {
        PLAIN,
        "nodes: [:a@h], mfa: {M2, :f, []}",
        "nodes: [:a@h], mfa: {M, :f2, []}",
        PLAIN ", check_permission: :any_authenticated",
        PLAIN ", check_permission: {:role, [\"admin\"]}",
        PLAIN ", check_permission: {:role, [\"admin2\"]}",
        PLAIN ", check_permission: {:role, [\"admin\", \"guest\"]}",
        PLAIN ", permission_callback: {M, :may, []}",
        PLAIN ", before_execute: {M, :may}",
        WITH_IDS,
        WITH_IDS ", check_permission: {:arg, \"id\"}",
        WITH_IDS ", check_permission: {:arg, \"id2\"}",
    };
    uint64_t digests[ARRAY_SIZE(rows)];
    const struct gateway_in_fleet g = start("shop", "cookie");
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        digests[i] = digest_of(g.server, rows[i]);
        for (size_t k = 0; k < i; k++)
            if (digests[k] == digests[i])
                fail_msg("rows %zu and %zu", k, i);
    }
    assert_int_equal(digest_of(g.server, "nodes: [:b@h], mfa: {M, :f, []}"), digests[0]);
    stop(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_keys_of_counters_depend_on_the_cookie_and_the_fleet),
        cmocka_unit_test(a_snapshot_gives_a_member_only_the_changes_of_its_own_fleet),
        cmocka_unit_test(members_differ_by_each_part_of_a_permission_but_not_by_nodes),
    };
    return cmocka_run_group_tests_name("fleet_membership", tests, NULL, NULL);
}
