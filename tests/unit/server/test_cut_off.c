/* test_cut_off.c: when a gateway that hears no node sends its clients away (N-2900), with a held clock. */
#include "unit.h"

#include "c_src/server/fleet/cut_off.h"
#include "c_src/server/server_state.h"
#include "c_src/server/workers/worker.h"

#define SECOND_US UINT64_C(1000000)
#define REACHED SLICE_LIT("w\5svc@h")
#define QUESTION(node) SLICE_LIT("l\0\0\0\1w\5" node "j")

enum { NODE, OTHER, LINKS, NEVER = 60 };

static struct dist_link {
    const char *name;
    bool is_up;
    struct dist_link_stats stats;
} links[LINKS];

static struct server server;
static void (*hear)(void *ctx, struct slice node, struct slice msg);
static call_done_fn *on_ping;
static bool is_sibling, has_left_in_order, refuses_clients, has_shed, has_answered;

/* ---- in the place of the gateway's other parts ---- */

struct dist_link *cluster_next_link(const struct cluster *c, uint32_t *pos)
{
    (void)c;
    while (*pos < LINKS)
        if (links[(*pos)++].is_up)
            return &links[*pos - 1];
    return NULL;
}

struct dist_link *cluster_link(const struct cluster *c, struct slice node)
{
    (void)c;
    for (size_t i = 0; i < LINKS; i++)
        if (links[i].is_up && slice_is(node, links[i].name))
            return &links[i];
    return NULL;
}

struct dist_link *cluster_link_by_handle(const struct cluster *c, handle_t h)
{
    (void)c;
    return &links[h];
}

bool cluster_knows(const struct cluster *c, struct slice node)
{
    return cluster_link(c, node) != NULL;
}

bool cluster_want(struct cluster *c, struct slice node, bool now)
{
    (void)now;
    return cluster_knows(c, node);
}

struct slice dist_link_node(const struct dist_link *l)
{
    return slice_str(l->name);
}

handle_t dist_link_handle(const struct dist_link *l)
{
    return (handle_t)(l - links);
}

bool dist_link_is_gateway(const struct dist_link *l)
{
    return l == &links[OTHER];
}

bool dist_link_is_hidden(const struct dist_link *l)
{
    return dist_link_is_gateway(l);
}

void dist_link_stats(const struct dist_link *l, struct dist_link_stats *stats)
{
    *stats = l->stats;
}

bool node_registry_is_visitor(const struct node_registry *r, struct slice node)
{
    (void)r, (void)node;
    return false;
}

bool worker_is_sibling(const struct worker *w, struct slice node)
{
    (void)w, (void)node;
    return is_sibling;
}

int gateways_listen(struct gateways *g, const char *name,
                    void (*message)(void *ctx, struct slice node, struct slice msg),
                    void (*met)(void *ctx, struct slice node, bool up), void *ctx)
{
    (void)g, (void)name, (void)met, (void)ctx;
    hear = message;
    return BG_OK;
}

bool gateways_has(const struct gateways *g, struct slice node, const char *name)
{
    (void)g, (void)node, (void)name;
    return !has_left_in_order;
}

uint32_t gateways_send(struct gateways *g, const char *name, struct slice msg)
{
    (void)g, (void)name, (void)msg;
    return 1;
}

bool gateways_send_to(struct gateways *g, struct slice node, const char *name, struct slice msg)
{
    (void)g, (void)node, (void)name;
    has_answered = slice_eq(msg, REACHED);
    return true;
}

handle_t remote_call(struct remote_calls *rc, struct slice node, enum call_way way, const char *module,
                     const char *function, struct slice args, uint64_t timeout_us, call_done_fn *fn, void *owner,
                     uint64_t tag)
{
    (void)rc, (void)node, (void)way, (void)module, (void)function, (void)args, (void)timeout_us, (void)owner, (void)tag;
    on_ping = fn;
    return 1;
}

void remote_calls_forget(struct remote_calls *rc, const void *owner)
{
    (void)rc, (void)owner;
}

void edge_refuse_clients(struct edge *ed, bool on)
{
    (void)ed;
    refuses_clients = on;
}

void edge_send_away(struct edge *ed, bool on)
{
    (void)ed, (void)on;
}

void edge_shed(struct edge *ed, uint32_t batch)
{
    (void)ed, (void)batch;
    has_shed = true;
}

bool server_fleet_is_ready(const struct server *s)
{
    (void)s;
    return true;
}

const char *facts_stands_aside(const struct facts *f)
{
    return f->is_cut_off ? "cut off" : NULL;
}

/* ---- cases ---- */

static void pass_second(bool node_speaks, bool other_speaks)
{
    links[NODE].stats.bytes_in += node_speaks;
    links[OTHER].stats.bytes_in += other_speaks;
    timers_run(&server.timers, server.timers.now_us + SECOND_US, 0);
    assert_int_equal(refuses_clients, server.facts.is_cut_off);
}

static void begin(void)
{
    static struct server_config config = {.drain.interval_ms = 1000};
    log_set_level(LOG_ERROR);
    server = (struct server){.live = &config};
    timers_init(&server.timers, 1000 * SECOND_US);
    links[NODE] = (struct dist_link){"svc@h", true, {.up_since_us = server.timers.now_us}};
    links[OTHER] = (struct dist_link){"gw2@h", true, {0}};
    is_sibling = has_left_in_order = has_shed = has_answered = false;
    assert_int_equal(server_start_cut_off(&server, NULL), BG_OK);
    pass_second(true, true);
}

static void end(void)
{
    server_stop_cut_off(&server);
    timers_fini(&server.timers);
}

enum other { IS_SILENT, SPEAKS, IS_SIBLING, IS_LOST, HAS_STOPPED };

/* Returns the seconds of silence after which the clients are sent away. */
static unsigned seconds_until_cut_off(enum other other, unsigned reaches_node_at_s)
{
    is_sibling = other == IS_SIBLING;
    has_left_in_order = other == HAS_STOPPED;
    links[OTHER].is_up = other != IS_LOST && other != HAS_STOPPED;
    if (!links[OTHER].is_up)
        cut_off_link_down(server.cut_off, &links[OTHER]);
    unsigned seconds = 0;
    for (; seconds < NEVER && !has_shed; seconds++) {
        if (seconds == reaches_node_at_s)
            hear(server.cut_off, SLICE_LIT("gw2@h"), REACHED);
        pass_second(false, other == SPEAKS);
    }
    return seconds;
}

static void clients_are_sent_away_only_if_another_gateway_may_serve_them_better(void **state)
{
    static const struct {
        enum other other;
        unsigned reaches_node_at_s, cut_off_at_s;
    } rows[] = {
        {IS_SILENT, NEVER, 10}, {IS_LOST, NEVER, 10},   {HAS_STOPPED, NEVER, NEVER},
        {SPEAKS, NEVER, NEVER}, {IS_SIBLING, 5, NEVER}, {SPEAKS, 2, NEVER},
        {SPEAKS, 3, 10},        {SPEAKS, 20, 23},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        begin();
        const unsigned seconds = seconds_until_cut_off(rows[i].other, rows[i].reaches_node_at_s);
        if (seconds != rows[i].cut_off_at_s)
            fail_msg("row %zu: after %u s", i, seconds);
        pass_second(true, false);
        assert_false(refuses_clients);
        end();
    }
}

/* The other gateway's word holds for ten seconds, and the verdict for ten more. */
static void the_verdict_ends_when_the_node_is_lost_for_all(void **state)
{
    (void)state;
    begin();
    for (unsigned seconds = seconds_until_cut_off(SPEAKS, 5); seconds < 25; seconds++)
        pass_second(false, true);
    assert_true(refuses_clients);
    pass_second(false, true);
    assert_false(refuses_clients);
    end();
}

static bool vouches(struct slice question, enum call_outcome outcome)
{
    on_ping = NULL;
    has_answered = false;
    hear(server.cut_off, SLICE_LIT("gw2@h"), question);
    if (on_ping)
        on_ping(server.cut_off, OTHER, outcome, REACHED);
    return has_answered;
}

static void a_gateway_vouches_only_for_a_node_that_answers_and_has_been_there_for_ten_seconds(void **state)
{
    (void)state;
    begin();
    for (unsigned seconds = 1; seconds < 10; seconds++) {
        assert_false(vouches(QUESTION("svc@h"), CALL_RETURN));
        pass_second(true, true);
    }
    assert_true(vouches(QUESTION("svc@h"), CALL_RETURN));
    assert_false(vouches(QUESTION("svc@h"), CALL_TIMEOUT));
    assert_false(vouches(QUESTION("svd@h"), CALL_RETURN));
    assert_false(vouches(QUESTION("gw2@h"), CALL_RETURN));
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clients_are_sent_away_only_if_another_gateway_may_serve_them_better),
        cmocka_unit_test(the_verdict_ends_when_the_node_is_lost_for_all),
        cmocka_unit_test(a_gateway_vouches_only_for_a_node_that_answers_and_has_been_there_for_ten_seconds),
    };
    return cmocka_run_group_tests_name("cut_off", tests, NULL, NULL);
}
