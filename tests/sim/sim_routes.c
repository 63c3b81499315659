/*
 * sim_routes.c: a service that keeps carts by a hash, a sticky value or [node()], behind two workers (E-167, E-171).
 *
 * The oracle judges what the client sees. A get finds the last put that was acknowledged, unless a node went or came
 * between them. A node goes from its announced stop to its end, and comes from its start until some worker can call it.
 * A worker that has cached an earlier answer of a nodes function may use that until it expires (E-160).
 * With sticky records, a cart is found until its own node goes, within one life of the gateway. No call waits for its
 * route beyond its timeout, and none fails while its worker has a node and none comes or goes (E-170). None waits for a
 * node that is silent for good, except after a restart of the gateway (E-171). sim_writes.c has acknowledged calls.
 */
#include "sim_offers.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "functions/routes/unknown_nodes.h"
#include "term_text.h"

enum { WORKERS = 2, CARTS = 6, EVENTS = 10, CANARY = 2 /* its release */ };
enum {
    STEP_US = 20000,
    HANDSHAKE_US = 400000,
    BACKOFF_US = 4 * SECOND_US,
    CACHE_US = 7 * SECOND_US, /* the default of requests.nodes_cache_ms */
    SILENT_DIAL_US = 3500000,
    BRIEF_WAIT_US = 2500000,     /* the longest that a new worker waits for nodes that run */
    RESTART_US = 10 * SECOND_US, /* the time after a start in which nodes may be met for the first time */
    TIMEOUT_US = 5 * SECOND_US,
    CALL_US = 200000 /* the longest that a call takes once it has its route */
};
#define ALL_NODES "[:\"s0@h\", :\"s1@h\", :\"s2@h\", :\"s3@h\"]"

struct cart {
    const struct shop *shop; /* that has the last put; NULL: none is known */
    uint32_t creation;
    uint64_t changes; /* value of store.changes when that put was sent */
    bool was_stale;   /* whether its worker had an outdated answer of the nodes function */
    bool was_used;    /* in this life of the gateway */
    bool is_recorded; /* whether its record is sure to name that node */
};

struct store {
    struct shop_world w;
    struct shared_memory memory[WORKERS];
    bool is_sticky;
    bool has_come[SHOPS];
    uint64_t push_us[SHOPS];               /* when each node pushes next; 0: never */
    uint64_t changes;                      /* grows while a node comes or goes */
    uint64_t stale_until_us;               /* end of the cached answers from before a node's last start or end */
    uint32_t answers[WORKERS][CANARY + 1]; /* each release's last answer of the nodes function, as a set; 0: none */
    struct cart carts[CARTS];
    bool has_rare_links;       /* whether links end in the middle of a turn, and by silence */
    struct shop_link *closing; /* the link that ends in the turn of its worker's next call; NULL: none */
    uint64_t restarted_us;     /* the gateway's last start */
};

static struct {
    uint64_t calls;
    uint64_t waited;
    uint64_t refused;
} price;

void routes_count_call(uint64_t took_us, bool is_refused)
{
    price.calls++;
    price.waited += took_us > CALL_US;
    price.refused += is_refused;
}

void sim_routes_print_price(const char *world)
{
    printf("sim: %s: of %llu calls, %llu have waited and %llu have failed\n", world, (unsigned long long)price.calls,
           (unsigned long long)price.waited, (unsigned long long)price.refused);
    price.calls = price.waited = price.refused = 0;
}

static uint64_t now_us(const struct store *st)
{
    return st->w.s->timers.now_us;
}

static uint32_t draw(const struct store *st, uint32_t below)
{
    return sim_random(st->w.s, below);
}

/* ---- the nodes ---- */

static void put_functions(const struct store *st, const struct shop *shop, struct buf *text)
{
    static const char *const types[] = {"put", "get", "further"};
    static const char *const nodes[NAMINGS] = {NULL, ALL_NODES, "{Node, :list, []}", "{Shop, :nodes, []}"};
    buf_putc(text, '[');
    for (uint32_t i = 0; i < (shop->release == CANARY ? 3 : 2); i++) {
        buf_printf(text,
                   "%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: \"shop\", request_type: \"%s\", "
                   "mfa: {Shop, :work, []}, choose_node_mode: {:%s, \"k\"}, timeout: %d, response_type: :sync, "
                   "arg_types: %%{\"k\" => :num}, arg_orders: [\"k\"], request_info: false, check_permission: false, ",
                   types[i], st->is_sticky ? "sticky" : "hash", TIMEOUT_US / 1000);
        if (st->w.naming == NAMES_ITSELF)
            buf_printf(text, "nodes: [:\"%s\"]}, ", shop->name);
        else
            buf_printf(text, "nodes: %s}, ", nodes[st->w.naming]);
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

static uint32_t live_nodes(const struct store *st)
{
    uint32_t set = 0;
    for (uint32_t node = 0; node < SHOPS; node++)
        if (st->w.shops[node].phase != DOWN)
            set |= 1U << node;
    return set;
}

static enum call_outcome answer(struct shop_link *l, const char *function, struct slice args, struct buf *out)
{
    struct store *st = container_of(l->member->w, struct store, w);
    struct buf text = {0};
    (void)args;
    if (strcmp(function, "configs") == 0) {
        buf_puts(&text, "{:ok, ");
        put_functions(st, l->shop, &text);
    } else if (strcmp(function, "nodes") == 0) {
        st->answers[l->member - st->w.members][l->shop->release] = live_nodes(st);
        buf_putc(&text, '[');
        for (const struct shop *each = st->w.shops; each < st->w.shops + SHOPS; each++)
            if (each->phase != DOWN)
                buf_printf(&text, ":\"%s\", ", each->name);
        buf_putc(&text, ']');
    } else if (strcmp(function, "work") == 0) {
        buf_printf(&text, "{:ok, 1%u}", (unsigned)(l->shop - st->w.shops));
    } else {
        buf_puts(&text, strcmp(function, "module_info") == 0 ? "[configs: 0, nodes: 0, work: 1]" : "{:module, Shop}");
    }
    (void)take_term(&text, out);
    return CALL_RETURN;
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

/* A node connects to the worker that it pushes to. */
static void push(struct store *st, uint32_t node)
{
    struct shop *shop = &st->w.shops[node];
    uint32_t worker = draw(st, WORKERS);
    struct buf text = {0};
    struct buf term = {0};
    buf_printf(&text,
               "%%{__struct__: PhoenixGenApi.Structs.PushConfig, service: \"shop\", nodes: " ALL_NODES ", "
               "config_version: \"%u.0.0\", fun_configs: ",
               shop->release);
    put_functions(st, shop, &text);
    sim_trace(st->w.s, "%s pushes", shop->name);
    shop_link_set(&st->w.members[worker].links[node], true);
    member_share_push(&st->w.members[worker], &st->w.members[1 - worker], shop, take_term(&text, &term));
    buf_fini(&term);
    st->push_us[node] = 0;
}

/* ---- links ---- */

static void hasten(void *member, struct slice node)
{
    struct shop_member *m = member;
    struct shop_link *l = &m->links[node.ptr[1] - '0'];
    uint64_t until_us = m->w->s->timers.now_us + sim_random(m->w->s, HANDSHAKE_US);
    l->is_wanted = true;
    l->dial_us = until_us < l->dial_us ? until_us : l->dial_us;
}

static void dial(void *member, struct slice node)
{
    ((struct shop_member *)member)->links[node.ptr[1] - '0'].is_unreachable = false;
    hasten(member, node);
}

static void add_missing(void *member, struct slice service, struct node_join *join)
{
    const struct shop_member *m = member;
    (void)service;
    for (const struct shop_link *l = m->links; m->w->delivery == PULLED && l < m->links + SHOPS; l++)
        if (!l->state.is_connected)
            node_join_add(join, slice_str(l->shop->name));
}

/* A dial that is under way keeps its time. */
static void cut(struct store *st, struct shop_link *l)
{
    uint64_t backoff_us = draw(st, BACKOFF_US);
    if (l->state.is_connected || l->is_unreachable)
        l->dial_us = now_us(st) + backoff_us;
    shop_link_set(l, false);
}

static bool has_offer(const struct shop_link *l)
{
    const struct offer_service *s = map_get(&l->member->store.services, SLICE_LIT("shop"));
    const struct offer_node *n = s ? offer_node_find(s, slice_str(l->shop->name)) : NULL;
    return n && offer_node_counts(n);
}

static bool can_call(const struct shop_link *l)
{
    return l->state.has_started && has_offer(l);
}

/* ---- time ---- */

static void outdate_answers(struct store *st)
{
    if (st->w.naming == NAMES_BY_FUNCTION)
        st->stale_until_us = now_us(st) + CACHE_US;
}

static void end_node(struct store *st, uint32_t node)
{
    sim_trace(st->w.s, "%s ends", st->w.shops[node].name);
    st->w.shops[node].phase = DOWN;
    st->push_us[node] = 0;
    st->changes++;
    outdate_answers(st);
    for (uint32_t worker = 0; worker < WORKERS; worker++)
        cut(st, &st->w.members[worker].links[node]);
}

/* A worker dials a node that somebody has named again and again. */
static void step_silent_link(struct store *st, struct shop_link *l)
{
    if (!l->dial_began_us && l->is_wanted && now_us(st) >= l->dial_us)
        l->dial_began_us = now_us(st);
    if (!l->dial_began_us || now_us(st) < l->dial_began_us + SILENT_DIAL_US)
        return;
    l->is_unreachable = true;
    l->dial_us = now_us(st) + draw(st, BACKOFF_US);
    gateway_dial_failed(l->member->gw, slice_str(l->shop->name), l->dial_began_us);
    l->dial_began_us = 0;
}

/* Each worker hears of a node's status at its own time. */
static void step_node(struct store *st, uint32_t node)
{
    struct shop *shop = &st->w.shops[node];
    if (shop->phase == STOPPING || (shop->phase != DOWN && !st->has_come[node]))
        st->changes++;
    if (shop->phase == STOPPING && now_us(st) >= shop->phase_ends_us)
        end_node(st, node);
    if (shop->phase == BOOTING && now_us(st) >= shop->phase_ends_us)
        shop->phase = RUNNING;
    if (st->push_us[node] && !st->w.members[0].links[node].is_cut && now_us(st) >= st->push_us[node])
        push(st, node);
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        struct shop_link *l = &st->w.members[worker].links[node];
        if (shop->is_silent) {
            step_silent_link(st, l);
            continue;
        }
        bool is_due = l->state.is_connected ? sim_chance(st->w.s, 20) : now_us(st) >= l->dial_us;
        if (is_due)
            shop_link_tick(l);
        if (is_due && l->is_unreachable)
            l->dial_us = now_us(st) + draw(st, BACKOFF_US);
        if (!st->has_come[node] && can_call(l)) {
            sim_trace(st->w.s, "%s has come, for %s", shop->name, l->member->name);
            st->has_come[node] = true;
        }
    }
}

static void step(struct store *st)
{
    shops_run_timers(&st->w, STEP_US);
    for (uint32_t node = 0; node < SHOPS; node++)
        step_node(st, node);
}

static void pass(struct store *st, uint64_t us)
{
    for (uint64_t until_us = now_us(st) + us; now_us(st) < until_us;)
        step(st);
}

/* ---- the client, and the oracle ---- */

static uint32_t count_running(const struct store *st)
{
    uint32_t count = 0;
    for (uint32_t node = 0; node < SHOPS; node++)
        count += st->w.shops[node].phase == RUNNING && st->has_come[node];
    return count;
}

static bool has_stale_answer(const struct store *st, uint32_t worker, uint64_t sent_us)
{
    for (uint32_t release = 1; release <= CANARY; release++)
        if (st->answers[worker][release] && st->answers[worker][release] != live_nodes(st))
            return sent_us < st->stale_until_us;
    return false;
}

/* A link that is closed takes no call at once, but the parts hear of its end only when the turn is over. */
static void send_in_turn(struct store *st, struct shop_member *m, const char *payload)
{
    struct shop_link *l = st->closing;
    if (!l || l->member != m || !l->state.is_connected) {
        member_send(m, payload);
        return;
    }
    const struct node_state state = l->state;
    sim_trace(st->w.s, "the link of %s and %s is closed", m->name, l->shop->name);
    l->state = (struct node_state){0};
    gateway_link_closed(m->gw, slice_str(l->shop->name), false);
    member_send(m, payload);
    l->state = state;
    cut(st, l);
    st->closing = NULL;
}

static bool has_silent_node(const struct store *st)
{
    for (const struct shop *shop = st->w.shops; shop < st->w.shops + SHOPS; shop++)
        if (shop->is_silent)
            return true;
    return false;
}

/* Returns the node that has answered, or NULL. */
static const struct shop *call(struct store *st, uint32_t worker, const char *type, uint32_t cart)
{
    struct shop_member *m = &st->w.members[worker];
    uint64_t sent_us = now_us(st);
    uint64_t changes = st->changes;
    bool has_node = false;
    char payload[128];
    for (uint32_t node = 0; node < SHOPS; node++)
        has_node = has_node || (can_call(&m->links[node]) && &m->links[node] != st->closing);
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"shop\",\"request_type\":\"%s\",\"request_id\":\"k0\",\"args\":{\"k\":%u}}", type,
                   cart);
    sim_trace(st->w.s, "%s gets a %s of cart %u at %.2f s", m->name, type, cart, (double)sent_us / SECOND_US);
    send_in_turn(st, m, payload);
    do {
        sim_rule(st->w.s, now_us(st) <= sent_us + TIMEOUT_US + CALL_US, "a call waits beyond its timeout");
        step(st);
    } while (m->waiting.count > 0);
    bool must_succeed = has_node && changes == st->changes && strcmp(type, "further") != 0;
    sim_rule(st->w.s, m->answer_release || !must_succeed, "a call fails although no node comes or goes");
    bool may_wait_long = changes != st->changes || sent_us < st->restarted_us + RESTART_US || !has_silent_node(st);
    sim_rule(st->w.s, may_wait_long || now_us(st) <= sent_us + BRIEF_WAIT_US, "a call waits for a silent node");
    routes_count_call(now_us(st) - sent_us, !m->answer_release && strcmp(type, "further") != 0);
    return m->answer_release ? &st->w.shops[m->answer_shop] : NULL;
}

static bool has_its_node(const struct cart *cart)
{
    return cart->shop && cart->shop->phase == RUNNING && cart->shop->creation == cart->creation;
}

static bool knows_service(const struct shop_member *m)
{
    struct fun_config *fc = NULL;
    return config_db_find(m->store.db, SLICE_LIT("shop"), SLICE_LIT("get"), SLICE_NONE, &fc) == CONFIG_FOUND;
}

static void use_cart(struct store *st)
{
    uint32_t number = draw(st, CARTS);
    struct cart *cart = &st->carts[number];
    uint64_t changes = st->changes;
    uint64_t sent_us = now_us(st);
    bool is_put = !cart->shop || sim_chance(st->w.s, 40);
    bool has_records = st->is_sticky && !st->w.has_no_records && st->w.naming != NAMES_ITSELF;
    if (!knows_service(&st->w.members[0]) || !knows_service(&st->w.members[1]))
        return;
    if (cart->was_used && sim_chance(st->w.s, 20))
        (void)call(st, draw(st, WORKERS), "further", number);
    uint32_t worker = draw(st, WORKERS);
    const struct shop *shop = call(st, worker, is_put ? "put" : "get", number);
    bool is_stale = has_stale_answer(st, worker, sent_us);
    bool is_calm = changes == st->changes;
    cart->is_recorded = cart->is_recorded && has_its_node(cart);
    bool has_same_nodes = cart->changes == st->changes && !cart->was_stale && !is_stale;
    bool must_be_found = cart->shop && (has_same_nodes || cart->is_recorded);
    if (shop && must_be_found)
        sim_rule(st->w.s, shop == cart->shop, "cart %u is on %s, and its call goes to %s", number, cart->shop->name,
                 shop->name);
    bool makes_record = has_records && !cart->was_used && is_calm;
    if (shop && is_put)
        *cart =
            (struct cart){shop, shop->creation, changes, is_stale, .is_recorded = cart->is_recorded || makes_record};
    cart->was_used = true;
}

/* ---- events ---- */

static void start_node(struct store *st, uint32_t node, uint32_t release)
{
    struct shop *shop = &st->w.shops[node];
    sim_trace(st->w.s, "%s starts with release %u", shop->name, release);
    shop->phase = BOOTING;
    shop->phase_ends_us = now_us(st) + draw(st, SECOND_US);
    shop->release = release;
    shop->creation++;
    shop->started_us = (uint64_t)clock_wall_us() + node;
    st->has_come[node] = false;
    st->push_us[node] = st->w.delivery == PUSHED ? shop->phase_ends_us : 0;
    st->changes++;
    outdate_answers(st);
}

static void join_memory(struct store *st, uint32_t worker, int fd)
{
    assert_always(shared_memory_open(&st->memory[worker], fd, &st->w.s->metrics, NULL) == BG_OK);
    st->w.members[worker].memory = &st->memory[worker];
}

static void new_memory(struct store *st)
{
    int fd = memfd_create("workers", MFD_CLOEXEC);
    for (uint32_t worker = 0; worker < WORKERS; worker++)
        join_memory(st, worker, fd);
}

static void delay_links(struct store *st, struct shop_member *m)
{
    for (uint32_t node = 0; node < SHOPS; node++)
        m->links[node].dial_us = now_us(st) + draw(st, SECOND_US);
}

static void restart_worker(struct store *st, uint32_t worker)
{
    sim_trace(st->w.s, "%s restarts", st->w.members[worker].name);
    join_memory(st, worker, st->memory[worker].fd);
    member_restart(&st->w.members[worker], &st->w.members[worker]);
    delay_links(st, &st->w.members[worker]);
}

/* It has no snapshot, and the nodes push again in any order. Of two releases, the last to push has [node()] (S-205). */
static void restart_gateway(struct store *st)
{
    bool loses_records = st->is_sticky && !st->w.has_no_records && st->w.naming != NAMES_ITSELF;
    sim_trace(st->w.s, "the gateway restarts");
    st->restarted_us = now_us(st);
    for (uint32_t worker = 0; worker < WORKERS; worker++)
        member_stop(&st->w.members[worker]);
    close(st->memory[0].fd);
    new_memory(st);
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        member_start(&st->w.members[worker]);
        delay_links(st, &st->w.members[worker]);
    }
    for (uint32_t node = 0; st->w.delivery == PUSHED && node < SHOPS; node++) {
        if (st->w.shops[node].phase == RUNNING)
            st->push_us[node] = now_us(st) + 1 + draw(st, 2 * SECOND_US);
        if (st->w.naming == NAMES_ITSELF && st->w.shops[node].release == CANARY)
            st->changes++;
    }
    if (loses_records)
        memset(st->carts, 0, sizeof(st->carts));
}

/* For longer than its offer lasts. It then comes again, as the same start, and for one worker first. */
static void cut_off(struct store *st, uint32_t node)
{
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        st->w.members[worker].links[node].is_cut = true;
        cut(st, &st->w.members[worker].links[node]);
    }
    for (struct cart *cart = st->carts; cart < st->carts + CARTS; cart++)
        if (cart->shop == &st->w.shops[node])
            cart->shop = NULL;
    st->has_come[node] = false;
    pass(st, OFFER_GRACE_US + SECOND_US);
    sim_trace(st->w.s, "the outage of %s ends", st->w.shops[node].name);
    for (uint32_t worker = 0; worker < WORKERS; worker++)
        st->w.members[worker].links[node].is_cut = false;
}

/* Its links end by their ticks. Later each worker is replaced, as by an upgrade or after a kill. */
static void fall_silent(struct store *st, uint32_t node)
{
    sim_trace(st->w.s, "%s falls silent", st->w.shops[node].name);
    st->w.shops[node].is_silent = true;
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        struct shop_link *l = &st->w.members[worker].links[node];
        l->is_wanted = true;
        gateway_link_closed(l->member->gw, slice_str(l->shop->name), true);
    }
    end_node(st, node);
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        use_cart(st);
        pass(st, BACKOFF_US + SILENT_DIAL_US + SECOND_US);
        restart_worker(st, worker);
        pass(st, SECOND_US);
    }
}

static bool is_linked_to_all(const struct store *st, uint32_t node)
{
    return st->w.members[0].links[node].state.is_connected && st->w.members[1].links[node].state.is_connected;
}

static void event(struct store *st)
{
    enum { RESET, OUTAGE, NODE_STOPS, NODE_IS_KILLED, WORKER_STARTS, GATEWAY_STARTS, KINDS };
    uint32_t node = draw(st, SHOPS);
    uint32_t kind = draw(st, KINDS);
    struct shop *shop = &st->w.shops[node];
    bool may_go = shop->phase == RUNNING && count_running(st) > 1;
    bool is_rare = st->has_rare_links && sim_chance(st->w.s, 50);
    if (shop->is_silent)
        return;
    if (shop->phase == DOWN) {
        start_node(st, node, sim_chance(st->w.s, 25) ? CANARY : 1);
    } else if (kind == WORKER_STARTS) {
        restart_worker(st, draw(st, WORKERS));
    } else if (kind == GATEWAY_STARTS) {
        restart_gateway(st);
    } else if (kind == OUTAGE && may_go) {
        cut_off(st, node);
    } else if (kind == NODE_IS_KILLED && may_go && is_rare && is_linked_to_all(st, node)) {
        fall_silent(st, node);
    } else if (kind == NODE_IS_KILLED && may_go) {
        end_node(st, node);
    } else if (kind == NODE_STOPS && may_go) {
        sim_trace(st->w.s, "%s stops", shop->name);
        shop->phase = STOPPING;
        shop->phase_ends_us = now_us(st) + draw(st, SECOND_US);
    } else {
        struct shop_link *l = &st->w.members[draw(st, WORKERS)].links[node];
        if (is_rare)
            st->closing = l;
        else if (l->state.is_connected)
            cut(st, l);
    }
}

static void use_carts(struct store *st)
{
    for (uint32_t n = draw(st, 5 * CARTS); n > 0; n--) {
        use_cart(st);
        pass(st, draw(st, 10 * STEP_US));
    }
}

static void run(struct sim *s, bool has_rare_links)
{
    static const struct shop_script script = {answer, on_call, on_failure};
    static const struct dial_ops dials = {dial, hasten, add_missing};
    struct store st = {.w = {.s = s, .script = &script, .dials = &dials}, .has_rare_links = has_rare_links};
    struct shop_world *w = &st.w;
    w->delivery = sim_chance(s, 50) ? PULLED : PUSHED;
    w->naming = (enum naming)draw(&st, NAMINGS);
    w->mode = w->delivery == PUSHED ? OFFERS_OWN : (enum offer_mode)draw(&st, OFFER_MODES);
    w->by_pattern = sim_chance(s, 50);
    w->has_no_records = sim_chance(s, 30);
    st.is_sticky = sim_chance(s, 60);
    sim_trace(s, "routes: mode=%d delivery=%d naming=%d by_pattern=%d sticky=%d no_records=%d", w->mode, w->delivery,
              w->naming, w->by_pattern, st.is_sticky, w->has_no_records);
    st.restarted_us = now_us(&st);
    new_memory(&st);
    shops_begin(w, WORKERS, w->mode);
    for (uint32_t node = 1; node < SHOPS; node++)
        start_node(&st, node, 1);
    pass(&st, 2ULL * SECOND_US);
    for (uint32_t n = 0; n < EVENTS; n++) {
        use_carts(&st);
        if (now_us(&st) < st.stale_until_us && sim_chance(s, 50)) {
            pass(&st, st.stale_until_us - now_us(&st));
            use_carts(&st);
        }
        event(&st);
    }
    use_carts(&st);
    shops_end(w, WORKERS);
    close(st.memory[0].fd);
}

void sim_routes_run(struct sim *s)
{
    run(s, true);
}

void sim_known_routes_run(struct sim *s)
{
    run(s, false);
}
