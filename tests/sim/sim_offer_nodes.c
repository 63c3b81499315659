/* sim_offer_nodes.c: the nodes of sim_offers.h. A link answers in order, and tells a status as call_status.c does. */
#include "sim_offers.h"

#include "base/text.h"
#include "term_text.h"

enum { LATENCY_US = 5000, SILENT_US = 5 * SECOND_US };

struct shop_call {
    struct list item;
    struct timer timeout;
    struct shop_link *link;
    handle_t handle;
    call_done_fn *done;
    void *owner;
    uint64_t tag;
    uint64_t due_us; /* the earliest time of its answer */
    char function[32];
    struct buf args;
};

/* ---- what a node answers ---- */

static void put_function(const struct shop_world *w, const struct shop *shop, uint32_t only_in, struct buf *text)
{
    static const char *const nodes[NAMINGS] = {NULL, "[:\"s0@h\", :\"s1@h\", :\"s2@h\", :\"s3@h\"]",
                                               "{Node, :list, []}", "{Shop, :nodes, []}"};
    buf_printf(text,
               "%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: \"shop\", request_type: \"f%u\", "
               "mfa: {Shop, :work, [%u]}, choose_node_mode: :random, timeout: 1000, response_type: :sync, "
               "request_info: false, check_permission: false, retry: %s, ",
               only_in, shop->release, w->retries ? "{:all_nodes, 2}" : "nil");
    if (shop->release == 2)
        buf_puts(text, "permission_callback: {Shop, :permit, [2]}, ");
    if (w->naming == NAMES_ITSELF)
        buf_printf(text, "nodes: [:\"%s\"]}, ", shop->name);
    else
        buf_printf(text, "nodes: %s}, ", nodes[w->naming]);
}

/* Ends a tuple or map with the list of FunConfigs. */
static void put_functions(const struct shop_world *w, const struct shop *shop, struct buf *text)
{
    buf_putc(text, '[');
    put_function(w, shop, 0, text);
    put_function(w, shop, shop->release, text);
    buf_puts(text, "]}");
}

static struct slice take_text(struct buf *text, struct buf *out)
{
    buf_putc(text, '\0');
    struct slice term = term_of(out, (const char *)text->data);
    buf_fini(text);
    return term;
}

struct slice shop_push_config(const struct shop_world *w, const struct shop *shop, struct buf *out)
{
    struct buf text = {0};
    buf_puts(&text, "%{__struct__: PhoenixGenApi.Structs.PushConfig, service: \"shop\", nodes: [");
    for (const struct shop *each = w->shops; each < w->shops + SHOPS; each++)
        if (w->is_changing ? each->phase == RUNNING : each == shop)
            buf_printf(&text, ":\"%s\", ", each->name);
    buf_printf(&text, "], config_version: \"%u.0.0\", %s fun_configs: ", shop->release,
               w->delivery == PUSHED ? "" : "module: Shop, function: :configs, args: [],");
    put_functions(w, shop, &text);
    return take_text(&text, out);
}

static bool calls(const struct shop_call *c, const char *function)
{
    return strcmp(c->function, function) == 0;
}

/* The release is the last argument. */
static uint32_t release_in(const struct shop_call *c)
{
    return c->args.data[c->args.len - 1];
}

bool shop_has_joined(const struct shop_world *w, const struct shop *shop)
{
    bool is_new = shop->phase == BOOTING ||
                  (shop->phase == RUNNING && w->s->timers.now_us < shop->phase_ends_us + w->nodes_lag_us);
    return shop->phase != DOWN && !(is_new && w->nodes_lag_us);
}

static bool sees(const struct shop_world *w, const struct shop *shop, const struct shop *other)
{
    return shop == other || (shop_has_joined(w, shop) && shop_has_joined(w, other));
}

static struct slice answer_of(const struct shop_world *w, const struct shop_call *c, struct buf *out)
{
    const struct shop *shop = c->link->shop;
    struct buf text = {0};
    if (calls(c, "configs")) {
        buf_puts(&text, "{:ok, ");
        put_functions(w, shop, &text);
    } else if (calls(c, "nodes")) {
        buf_putc(&text, '[');
        for (const struct shop *each = w->shops; each < w->shops + SHOPS; each++)
            if (sees(w, shop, each))
                buf_printf(&text, ":\"%s\", ", each->name);
        buf_putc(&text, ']');
    } else if (calls(c, "work")) {
        buf_printf(&text, "{:ok, %u%u}", release_in(c), (unsigned)(shop - w->shops));
    } else if (calls(c, "version")) {
        buf_printf(&text, "%u", shop->release);
    } else if (calls(c, "module_info")) {
        buf_puts(&text, "[configs: 0, nodes: 0, permit: 2, version: 0, work: 1]");
    } else {
        buf_puts(&text, calls(c, "ensure_loaded") ? "{:module, Shop}" : "true");
    }
    return take_text(&text, out);
}

/* Where nothing fails, a node is not even called before it has an offer. */
static void check_call(const struct shop_world *w, const struct shop_call *c)
{
    const struct shop_link *l = c->link;
    bool is_work = calls(c, "work") || calls(c, "permit");
    if (is_work)
        sim_trace(w->s, "%s calls %s on %s by release %u", l->member->name, c->function, l->shop->name, release_in(c));
    sim_rule(w->s, l->shop != &w->shops[VISITOR], "%s calls %s on the visitor", l->member->name, c->function);
    bool has_offer = l->is_pulled || (l->member->pushes & l->shop->push);
    sim_rule(w->s, !is_work || !(has_offer || w->is_calm || w->mode == OFFERS_OWN) || release_in(c) == l->shop->release,
             "%s runs release %u, and is called by another's FunConfig", l->shop->name, l->shop->release);
}

/* ---- calls ---- */

static void call_free(struct shop_call *c)
{
    struct shop_world *w = c->link->member->w;
    list_remove(&c->item);
    timer_disarm(&w->s->timers, &c->timeout);
    slots_remove(&w->calls, c->handle);
    buf_fini(&c->args);
    free(c);
}

static void call_end(struct shop_call *c, enum call_outcome outcome, struct slice value)
{
    const struct shop_call ended = *c;
    call_free(c);
    ended.done(ended.owner, ended.tag, outcome, value);
}

static void on_timeout(struct timer *t)
{
    struct shop_call *c = container_of(t, struct shop_call, timeout);
    c->link->has_sent_list = false;
    call_end(c, CALL_TIMEOUT, SLICE_NONE);
}

static void answer_soon(struct shop_link *l)
{
    struct sim *s = l->member->w->s;
    if (!timer_armed(&l->answers))
        assert_always(timer_arm_in(&s->timers, &l->answers, 1 + sim_random(s, LATENCY_US)) == BG_OK);
}

static struct shop_link *link_of(void *member, struct slice node)
{
    struct shop_member *m = member;
    for (struct shop_link *l = m->links; l <= m->links + VISITOR; l++)
        if (slice_is(node, l->shop->name))
            return l;
    sim_violation(m->w->s, "%s asks for the unknown node %.*s", m->name, (int)node.len, node.ptr);
}

static bool is_dialled(const struct shop_link *l)
{
    const struct node_registry *r = &l->member->registry;
    struct slice node = slice_str(l->shop->name);
    return l != &l->member->links[VISITOR] &&
           (l->is_wanted || node_registry_names(r, node) || (l->shop->phase != DOWN && node_registry_fits(r, node)));
}

static enum node_rank rank_of(const struct shop_link *l)
{
    if (!l->state.is_connected || l->state.is_stopping)
        return NODE_RANK_AWAY;
    if (!l->state.is_known)
        return NODE_RANK_UNSURE;
    if (l->shop->is_cordoned)
        return NODE_RANK_AVOIDED;
    return l->state.has_started ? NODE_RANK_READY : NODE_RANK_BOOTING;
}

static enum node_rank op_rank(void *member, struct slice node)
{
    struct shop_link *l = link_of(member, node);
    l->is_wanted = true;
    return rank_of(l);
}

static bool op_up(void *member, struct slice node)
{
    return op_rank(member, node) != NODE_RANK_AWAY;
}

static bool op_ready(void *member, struct slice node)
{
    return op_rank(member, node) == NODE_RANK_READY;
}

static struct node_state op_state(void *member, struct slice node)
{
    const struct shop_link *l = link_of(member, node);
    const struct shop_world *w = l->member->w;
    struct node_state state = l->state;
    sim_rule(w->s, !w->open, "a state is read while a call is open");
    state.rank = rank_of(l);
    if (state.rank != NODE_RANK_AWAY && w->s->timers.now_us > l->heard_us + SILENT_US)
        state.rank = NODE_RANK_AVOIDED;
    state.is_dialled = !state.is_connected && !l->is_unreachable && is_dialled(l);
    state.is_booting = state.is_connected && !state.has_started;
    return state;
}

static struct buf *op_begin(void *member, struct slice node, struct slice module, struct slice function, uint32_t nargs,
                            enum call_outcome *why)
{
    struct shop_link *l = link_of(member, node);
    (void)nargs;
    *why = CALL_BUSY;
    if (slice_begins(module, SLICE_LIT("beamgate_docs_")))
        return NULL;
    l->is_wanted = true;
    *why = l->is_unreachable ? CALL_NODEDOWN : CALL_CONNECTING;
    if (!l->state.is_connected)
        return NULL;
    struct shop_call *c = malloc(sizeof(*c));
    assert_always(c);
    *c = (struct shop_call){.timeout.fn = on_timeout, .link = l, .handle = slots_add(&l->member->w->calls, c)};
    slice_cstr(function, c->function, sizeof(c->function));
    list_append(&l->calls, &c->item);
    l->member->w->open = c;
    *why = CALL_RETURN;
    return &c->args;
}

static handle_t op_commit(void *member, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct shop_world *w = ((struct shop_member *)member)->w;
    struct shop_call *c = w->open;
    w->open = NULL;
    c->done = done;
    c->owner = owner;
    c->tag = tag;
    if (calls(c, "nodes") && w->nodes_delay_us)
        c->due_us = w->s->timers.now_us + sim_random(w->s, (uint32_t)w->nodes_delay_us);
    if (calls(c, "work") && w->work_us)
        c->due_us = w->s->timers.now_us + sim_random(w->s, w->work_us);
    if (w->script)
        w->script->on_call(c->link, c->function, buf_slice(&c->args));
    else
        check_call(w, c);
    assert_always(timer_arm_in(&w->s->timers, &c->timeout, timeout_us) == BG_OK);
    answer_soon(c->link);
    return c->handle;
}

static void op_abort(void *member)
{
    struct shop_world *w = ((struct shop_member *)member)->w;
    call_free(w->open);
    w->open = NULL;
}

static void op_cancel(void *member, handle_t call)
{
    struct shop_call *c = slots_get(&((struct shop_member *)member)->w->calls, call);
    if (c)
        call_free(c);
}

static uint32_t op_nodes(void *member, struct buf *out)
{
    const struct shop_member *m = member;
    uint32_t count = 0;
    for (const struct shop_link *l = m->links; l <= m->links + VISITOR; l++) {
        if (l->state.is_connected && node_registry_lists(&m->registry, slice_str(l->shop->name))) {
            term_put_atom(out, l->shop->name);
            count++;
        }
    }
    return count;
}

/* ---- links ---- */

static void note_node(const struct shop_link *l)
{
    struct slice node = slice_str(l->shop->name);
    struct shop_member *m = l->member;
    offer_store_note(&m->store, node, l->state.is_connected && !node_registry_is_visitor(&m->registry, node));
}

static void tell_status(struct shop_link *l)
{
    const struct node_state old = l->state;
    l->heard_us = l->member->w->s->timers.now_us;
    l->state.is_known = true;
    l->state.started_us = l->shop->started_us;
    l->state.has_started = l->shop->phase != BOOTING;
    l->state.is_stopping = l->shop->phase == STOPPING;
    l->state.was_starting = old.was_starting || !l->state.has_started;
    l->state.since_us = l->state.has_started ? old.since_us : l->heard_us;
    if (old.is_known && old.has_started == l->state.has_started && old.is_stopping == l->state.is_stopping)
        return;
    if (l->state.is_stopping)
        gateway_node_stops(l->member->gw, slice_str(l->shop->name));
    note_node(l);
    if (l->state.is_stopping)
        gateway_node_leaves(l->member->gw);
    gateway_links_changed(l->member->gw);
}

/* A slow function holds up no other call. */
static struct shop_call *next_due(const struct shop_link *l)
{
    list_each (c, struct shop_call, item, &l->calls)
        if (c->due_us <= l->member->w->s->timers.now_us)
            return c;
    return NULL;
}

static void on_answers(struct timer *t)
{
    struct shop_link *l = container_of(t, struct shop_link, answers);
    struct buf answer = {0};
    if (l->shop->hangs)
        return;
    if (!l->state.is_known)
        tell_status(l);
    if (list_empty(&l->calls)) {
        l->is_pulled = l->is_pulled || l->has_sent_list;
        return;
    }
    struct shop_call *c = next_due(l);
    if (!c) {
        answer_soon(l);
        return;
    }
    if (calls(c, "configs")) {
        sim_trace(l->member->w->s, "%s pulls from %s", l->member->name, l->shop->name);
        l->has_sent_list = true;
    }
    const struct shop_script *script = l->member->w->script;
    enum call_outcome outcome = script ? script->answer(l, c->function, buf_slice(&c->args), &answer) : CALL_RETURN;
    call_end(c, outcome, script ? buf_slice(&answer) : answer_of(l->member->w, c, &answer));
    buf_fini(&answer);
    answer_soon(l);
}

void shop_link_set(struct shop_link *l, bool up)
{
    struct shop_member *m = l->member;
    struct slice node = slice_str(l->shop->name);
    if (up == l->state.is_connected)
        return;
    sim_trace(m->w->s, "the link of %s and %s is %s", m->name, l->shop->name, up ? "up" : "down");
    l->heard_us = up ? m->w->s->timers.now_us : 0;
    l->state = (struct node_state){.creation = up ? l->shop->creation : 0, .since_us = l->heard_us, .is_connected = up};
    l->is_unreachable = l->has_sent_list = l->is_pulled = false;
    if (!up)
        gateway_link_lost(m->gw, node);
    node_registry_notify(&m->registry, node, up, (struct dist_link *)l);
    if (up) {
        node_exports_node_up(m->exports, node);
        note_node(l);
        gateway_node_up(m->gw, node);
        answer_soon(l);
        return;
    }
    timer_disarm(&m->w->s->timers, &l->answers);
    note_node(l);
    for (struct list *it = list_pop(&l->calls); it; it = list_pop(&l->calls))
        call_end(container_of(it, struct shop_call, item), CALL_NODEDOWN, SLICE_NONE);
    gateway_node_down(m->gw, node);
    gateway_node_leaves(m->gw);
    gateway_links_changed(m->gw);
}

void shop_link_tick(struct shop_link *l)
{
    bool may_be_slow = l->shop->phase != STOPPING && !l->member->w->script;
    if (l->shop->hangs || (may_be_slow && sim_chance(l->member->w->s, 30)))
        return;
    if (l->state.is_connected) {
        tell_status(l);
        if (!list_empty(&l->calls))
            answer_soon(l);
    } else if (is_dialled(l) && l->shop->phase != DOWN && !l->is_cut) {
        shop_link_set(l, true);
    } else if (is_dialled(l) && !l->is_unreachable) {
        l->is_unreachable = true;
        gateway_dial_failed(l->member->gw, slice_str(l->shop->name), l->member->w->s->timers.now_us);
    }
}

/* The shops do not take the module that reads @specs, so their functions are called unchecked. */
static handle_t op_load(void *member, struct slice node, const struct node_module *m, uint64_t timeout_us,
                        call_done_fn *done, void *owner, uint64_t tag)
{
    (void)member, (void)node, (void)m, (void)timeout_us, (void)done, (void)owner, (void)tag;
    return HANDLE_NONE;
}

struct call_ops shops_attach(struct shop_member *m)
{
    for (uint32_t i = 0; i <= VISITOR; i++) {
        m->links[i] = (struct shop_link){m, &m->w->shops[i], .answers.fn = on_answers, .is_cut = m->links[i].is_cut};
        list_init(&m->links[i].calls);
    }
    return (struct call_ops){.ctx = m,
                             .node_up = op_up,
                             .begin = op_begin,
                             .ask = op_begin,
                             .commit = op_commit,
                             .abort = op_abort,
                             .cancel = op_cancel,
                             .nodes = op_nodes,
                             .load = op_load,
                             .node_ready = op_ready,
                             .node_rank = op_rank,
                             .node_state = op_state};
}
