/*
 * sim_writes.c: a client writes to a database by `none` and `sync` calls, while the one node of its service restarts
 * and its link breaks (E-174, E-175). The node needs time to boot, and must get no call meanwhile. Calls that run
 * together end in any order.
 *
 * The client waits for each reply, and then for longer than a call takes. So with the gateway alone in its way, a get
 * finds the last put that was acknowledged, and each such put runs once. No call is running when a node or link ends.
 */
#include "sim_offers.h"

#include <stdio.h>

#include "term_text.h"

enum { STEP_US = 20000, WORK_US = 30000, PAUSE_US = 160000, EVENTS = 3, QUIET_US = 6 * SECOND_US };
enum { DOWN_MAX_US = 3 * SECOND_US, BOOT_MAX_US = 8 * SECOND_US, REPLY_MAX_US = 12 * SECOND_US };

struct database {
    struct shop_world w;
    struct shop *shop; /* the node that runs, or is the next to start */
    uint64_t starts_us;
    uint32_t stored;  /* the value that the last put has left */
    uint32_t written; /* that of the last acknowledged one */
    uint32_t puts_run;
    uint32_t puts_acknowledged;
};

static uint64_t now_us(const struct database *db)
{
    return db->w.s->timers.now_us;
}

static struct shop_link *link_of(struct database *db)
{
    return &db->w.members[0].links[db->shop - db->w.shops];
}

/* ---- the node ---- */

static void put_functions(const struct database *db, struct buf *text)
{
    static const char *const types[] = {"none", "sync"};
    static const char *const nodes[NAMINGS] = {NULL, "[:\"s0@h\", :\"s1@h\"]", "{Node, :list, []}",
                                               "{Shop, :nodes, []}"};
    buf_putc(text, '[');
    for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
        buf_printf(text,
                   "%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: \"shop\", request_type: \"%s\", "
                   "mfa: {Shop, :work, []}, choose_node_mode: :random, timeout: 5000, response_type: :%s, "
                   "arg_types: %%{\"k\" => :num}, arg_orders: [\"k\"], request_info: false, check_permission: false, ",
                   types[i], types[i]);
        if (db->w.naming == NAMES_ITSELF)
            buf_printf(text, "nodes: [:\"%s\"]}, ", db->shop->name);
        else
            buf_printf(text, "nodes: %s}, ", nodes[db->w.naming]);
    }
    buf_puts(text, "]}");
}

static struct slice take_term(struct buf *text, struct buf *out)
{
    buf_putc(text, '\0');
    struct slice term = term_of(out, (const char *)text->data);
    buf_fini(text);
    return term;
}

/* The argument is the value to put, or 0 for a get. The member takes a tenth of the result for its answer. */
static enum call_outcome work(struct database *db, struct slice args, struct buf *text)
{
    int64_t value = 0;
    sim_rule(db->w.s, db->shop->phase != BOOTING, "a call reaches %s during its short boot", db->shop->name);
    assert_always(term_as_int(args, &value));
    sim_trace(db->w.s, "%s runs %lld", db->shop->name, (long long)value);
    db->stored = value ? (uint32_t)value : db->stored;
    db->puts_run += value != 0;
    buf_printf(text, "{:ok, %u}", 10 * db->stored);
    return CALL_RETURN;
}

static enum call_outcome answer(struct shop_link *l, const char *function, struct slice args, struct buf *out)
{
    struct database *db = container_of(l->member->w, struct database, w);
    enum call_outcome outcome = CALL_RETURN;
    struct buf text = {0};
    if (strcmp(function, "configs") == 0) {
        buf_puts(&text, "{:ok, ");
        put_functions(db, &text);
    } else if (strcmp(function, "nodes") == 0) {
        buf_printf(&text, "[:\"%s\"]", l->shop->name);
    } else if (strcmp(function, "work") == 0) {
        outcome = work(db, args, &text);
    } else {
        buf_puts(&text, strcmp(function, "module_info") == 0 ? "[configs: 0, nodes: 0, work: 1]" : "{:module, Shop}");
    }
    (void)take_term(&text, out);
    return outcome;
}

static void on_call(struct shop_link *l, const char *function, struct slice args)
{
    (void)args;
    sim_trace(l->member->w->s, "%s calls %s on %s", l->member->name, function, l->shop->name);
}

static void on_failure(struct shop_member *m, uint32_t function)
{
    (void)function;
    assert_always(m->error[0]);
}

static void push(struct database *db)
{
    struct shop_member *m = &db->w.members[0];
    struct buf text = {0};
    struct buf term = {0};
    buf_printf(&text,
               "%%{__struct__: PhoenixGenApi.Structs.PushConfig, service: \"shop\", nodes: [:\"%s\"], "
               "config_version: \"1.0.0\", fun_configs: ",
               db->shop->name);
    put_functions(db, &text);
    shop_link_set(link_of(db), true);
    member_share_push(m, &db->w.members[1], db->shop, take_term(&text, &term));
    buf_fini(&term);
}

/* ---- time ---- */

static void step(struct database *db)
{
    struct shop *shop = db->shop;
    shops_run_timers(&db->w, STEP_US);
    if (shop->phase == DOWN && now_us(db) >= db->starts_us) {
        sim_trace(db->w.s, "%s starts", shop->name);
        shop->phase = BOOTING;
        shop->phase_ends_us = now_us(db) + sim_random(db->w.s, BOOT_MAX_US);
        shop->release = 1;
        shop->creation++;
        shop->started_us = (uint64_t)clock_wall_us();
    }
    if (shop->phase == BOOTING && now_us(db) >= shop->phase_ends_us) {
        sim_trace(db->w.s, "%s has booted", shop->name);
        shop->phase = RUNNING;
        if (db->w.delivery == PUSHED)
            push(db);
    }
    for (uint32_t node = 0; node < SHOPS; node++)
        if (sim_chance(db->w.s, 10))
            shop_link_tick(&db->w.members[0].links[node]);
}

static void pass(struct database *db, uint64_t us)
{
    for (uint64_t until_us = now_us(db) + us; now_us(db) < until_us;)
        step(db);
}

/* ---- the client, and the oracle ---- */

/* Returns whether the call was acknowledged, or has succeeded. */
static bool call(struct database *db, const char *type, uint32_t value)
{
    struct shop_member *m = &db->w.members[0];
    uint64_t sent_us = now_us(db);
    uint32_t replies = m->replies;
    char payload[128];
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"shop\",\"request_type\":\"%s\",\"request_id\":\"k0\",\"args\":{\"k\":%u}}", type,
                   value);
    sim_trace(db->w.s, "the client sends %u by %s at %.2f s", value, type, (double)sent_us / SECOND_US);
    m->error[0] = '\0';
    member_send(m, payload);
    while (m->replies == replies) {
        sim_rule(db->w.s, now_us(db) < sent_us + REPLY_MAX_US, "a call has no reply");
        step(db);
    }
    routes_count_call(now_us(db) - sent_us, m->error[0]);
    return !m->error[0];
}

static void get(struct database *db)
{
    if (call(db, "sync", 0))
        sim_rule(db->w.s, db->w.members[0].answer_release == db->written, "a get finds %u, and the last put was %u",
                 db->w.members[0].answer_release, db->written);
}

static void put(struct database *db, const char *type)
{
    if (!call(db, type, db->written + 1))
        return;
    db->written++;
    db->puts_acknowledged++;
}

static void use_database(struct database *db, uint64_t us)
{
    for (uint64_t until_us = now_us(db) + us; now_us(db) < until_us; pass(db, PAUSE_US)) {
        if (sim_chance(db->w.s, 30))
            get(db);
        else
            put(db, sim_chance(db->w.s, 75) ? "none" : "sync");
    }
}

static void settle(struct database *db)
{
    pass(db, db->shop->phase == RUNNING ? 0 : DOWN_MAX_US + BOOT_MAX_US);
    for (uint64_t until_us = now_us(db) + QUIET_US; gateway_in_flight(db->w.members[0].gw) > 0; step(db))
        sim_rule(db->w.s, now_us(db) < until_us, "calls still wait although their node runs");
    sim_rule(db->w.s, db->puts_run == db->puts_acknowledged, "%u puts were acknowledged, and %u have run",
             db->puts_acknowledged, db->puts_run);
    sim_rule(db->w.s, db->stored == db->written, "the database has %u, and the last put was %u", db->stored,
             db->written);
}

/* ---- events ---- */

/* The link breaks, or the node restarts under its name or another. */
static void event(struct database *db)
{
    struct shop_link *l = link_of(db);
    bool is_reset = !sim_chance(db->w.s, 70);
    if (!is_reset) {
        sim_trace(db->w.s, "%s ends", db->shop->name);
        db->shop->phase = DOWN;
        db->shop = &db->w.shops[sim_random(db->w.s, 2)];
        db->starts_us = now_us(db) + sim_random(db->w.s, DOWN_MAX_US);
    }
    shop_link_set(l, false);
    if (is_reset) { /* Calls that only wait for a link start together (E-175), so the client sends one. */
        put(db, sim_chance(db->w.s, 75) ? "none" : "sync");
        settle(db);
    }
}

void sim_writes_run(struct sim *s)
{
    static const struct shop_script script = {answer, on_call, on_failure};
    struct database db = {.w = {.s = s, .script = &script, .work_us = WORK_US}, .stored = 1, .written = 1};
    struct shop_world *w = &db.w;
    w->delivery = sim_chance(s, 50) ? PULLED : PUSHED;
    w->naming = (enum naming)sim_random(s, NAMINGS);
    w->mode = w->delivery == PUSHED ? OFFERS_OWN : (enum offer_mode)sim_random(s, OFFER_MODES);
    w->by_pattern = sim_chance(s, 50);
    sim_trace(s, "writes: mode=%d delivery=%d naming=%d by_pattern=%d", w->mode, w->delivery, w->naming, w->by_pattern);
    shops_begin(w, 2, w->mode); /* The second gateway only takes the copies of pushes. */
    db.shop = &w->shops[0];
    pass(&db, BOOT_MAX_US + 2ULL * SECOND_US);
    for (uint32_t n = 0; n < EVENTS; n++) {
        event(&db);
        use_database(&db, sim_random(s, DOWN_MAX_US + BOOT_MAX_US));
        settle(&db);
    }
    shops_end(w, 2);
}
