/* sim_play_events.c: the events of sim_plays.h, and what its nodes push and answer. */
#include "sim_plays.h"

#include <stdio.h>

#include "term_text.h"

enum { ANSWERS_US = 60000, TERMS_KEPT = 4096 };

static bool is_pulled(const struct play_setup *setup)
{
    return setup->source == PULL_ALL || setup->source == PULL_ONE;
}

static struct play *play_of(const struct shop_link *l)
{
    return container_of(l->member->w, struct play, w);
}

/* ---- terms ---- */

/* Reading a text takes longer than all else in a play, so the terms of the last texts are kept. */
static struct slice term_from(struct buf *text)
{
    static struct {
        uint64_t hash;
        struct buf term;
    } kept[TERMS_KEPT];
    buf_putc(text, '\0');
    uint64_t hash = hash_bytes(text->data, text->len);
    if (kept[hash % TERMS_KEPT].hash != hash)
        term_of(&kept[hash % TERMS_KEPT].term, (const char *)text->data);
    kept[hash % TERMS_KEPT].hash = hash;
    buf_fini(text);
    return buf_slice(&kept[hash % TERMS_KEPT].term);
}

static void put_nodes(uint32_t bits, struct buf *text)
{
    buf_putc(text, '[');
    for (uint32_t node = 0; node <= SCRIPT; node++)
        if (bits & (1U << node))
            buf_printf(text, ":\"s%u@h\", ", node);
    buf_putc(text, ']');
}

uint32_t play_listed_by(const struct play_setup *setup, uint32_t sender, uint32_t function)
{
    const uint32_t all = (1U << PLAY_NODES) - 1;
    const uint32_t bits[PLAY_NAMINGS] = {[SENDER] = 1U << sender,
                                         [ALL_NODES] = all,
                                         [ALL_OTHERS] = all & ~(1U << sender),
                                         [FIRST_TWO] = 3,
                                         [ONE_EACH] = 1U << function};
    return bits[setup->naming];
}

static uint32_t listed_by_push(const struct play_setup *setup, uint32_t sender)
{
    const uint32_t bits[PLAY_LISTINGS] = {1U << sender, (1U << PLAY_NODES) - 1, 1};
    return bits[setup->listing];
}

static void put_functions(const struct play_setup *setup, uint32_t sender, const struct content *c, struct buf *text)
{
    buf_putc(text, '[');
    for (uint32_t f = 0; f < PLAY_FUNCTIONS; f++) {
        if (!c->has[f])
            continue;
        buf_printf(text,
                   "%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: \"shop\", request_type: \"f%u\", "
                   "version: \"1.0.0\", mfa: {Shop, :work, [%u]}, choose_node_mode: :round_robin, timeout: 1000, "
                   "response_type: :sync, request_info: false, check_permission: %s, nodes: ",
                   f, c->number * PLAY_FUNCTIONS + f, c->is_invalid[f] ? "{:role, \"admin\"}" : "false");
        if (setup->naming == NODE_LIST || setup->naming == A_FUNCTION)
            buf_puts(text, setup->naming == NODE_LIST ? "{Node, :list, []}" : "{Shop, :nodes, []}");
        else
            put_nodes(play_listed_by(setup, sender, f), text);
        buf_puts(text, "}, ");
    }
    buf_putc(text, ']');
}

/* ---- what the nodes answer ---- */

static enum call_outcome answer(struct shop_link *l, const char *function, struct slice args, struct buf *out)
{
    struct play *p = play_of(l);
    uint32_t node = (uint32_t)(l->shop - p->w.shops);
    struct buf text = {0};
    bool is_pull = strcmp(function, "configs") == 0;
    (void)args;
    if (is_pull && (node >= PLAY_NODES || p->supporter_fails[node])) {
        term_put_atom(out, "no_database");
        return CALL_EXIT;
    }
    if (is_pull) {
        buf_puts(&text, "{:ok, ");
        put_functions(&p->setup, node, &p->contents[node], &text);
        buf_putc(&text, '}');
        rules_note_delivery(p, (uint32_t)(l->member - p->w.members),
                            (struct delivery_note){node, l->shop->creation, p->contents[node], .is_pulled = true});
    } else if (strcmp(function, "nodes") == 0) {
        uint32_t running = 0;
        for (uint32_t each = 0; each < PLAY_NODES; each++)
            running |= (uint32_t)(p->w.shops[each].phase != DOWN) << each;
        put_nodes(running, &text);
    } else if (strcmp(function, "module_info") == 0) {
        buf_puts(&text, "[configs: 0, nodes: 0, work: 1]");
    } else {
        buf_puts(&text, strcmp(function, "ensure_loaded") == 0 ? "{:module, Shop}" : "{:ok, 1}");
    }
    buf_add_slice(out, term_from(&text));
    return CALL_RETURN;
}

static void on_call(struct shop_link *l, const char *function, struct slice args)
{
    struct play *p = play_of(l);
    if (strcmp(function, "work") != 0)
        return;
    uint32_t argument = (uint8_t)args.ptr[args.len - 1];
    rules_check_call(p, (uint32_t)(l->member - p->w.members), (uint32_t)(l->shop - p->w.shops),
                     argument % PLAY_FUNCTIONS, argument / PLAY_FUNCTIONS);
}

static void on_failure(struct shop_member *m, uint32_t function)
{
    struct gateway_notes *notes = &container_of(m->w, struct play, w)->notes[m - m->w->members];
    notes->failures[function]++;
    notes->unknowns[function] += strstr(m->error, "unsupported") != NULL;
}

/* ---- time and links ---- */

static void tick_links(struct play *p)
{
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
        for (uint32_t node = 0; node <= VISITOR; node++)
            shop_link_tick(&p->w.members[g].links[node]);
}

static void settle(struct play *p)
{
    for (uint32_t round = 0; round < 2; round++) {
        tick_links(p);
        shops_run_timers(&p->w, ANSWERS_US);
    }
}

/* Time goes by in leaps that grow, since the gateways look at their nodes ten times a second. */
void play_wait(struct play *p, uint64_t us)
{
    for (uint64_t leap = SECOND_US; us > 0; leap *= 3) {
        leap = leap < us ? leap : us;
        us -= leap;
        p->w.s->timers.now_us += leap;
        settle(p);
    }
    settle(p);
}

static void set_links(struct play *p, uint32_t node, bool up)
{
    rules_note_link(p, node, up);
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++) {
        p->w.members[g].links[node].is_cut = !up;
        shop_link_set(&p->w.members[g].links[node], up);
    }
}

/* ---- nodes ---- */

static struct content content_of_release(uint32_t release)
{
    return (struct content){release, .has = {true, release == 1}};
}

static void end_node(struct play *p, uint32_t node)
{
    p->w.shops[node].phase = DOWN;
    set_links(p, node, false);
}

static void start_node(struct play *p, uint32_t node, uint32_t release)
{
    struct shop *shop = &p->w.shops[node];
    if (shop->phase != DOWN)
        end_node(p, node);
    shop->phase = RUNNING;
    shop->release = release;
    shop->creation++;
    shop->started_us = ++p->w.s->timers.now_us;
    if (node < PLAY_NODES) {
        p->contents[node] = content_of_release(release);
        p->has_matched[node] = false;
    }
    set_links(p, node, true);
}

static void stop_node(struct play *p, uint32_t node)
{
    p->w.shops[node].phase = STOPPING;
    settle(p);
    end_node(p, node);
}

static bool is_for_others(const struct play_setup *setup, uint32_t sender, const struct content *c)
{
    uint32_t named = listed_by_push(setup, sender);
    for (uint32_t f = 0; f < PLAY_FUNCTIONS; f++)
        named |= c->has[f] ? play_listed_by(setup, sender, f) : 0;
    return !(named & (1U << sender));
}

static void push(struct play *p, uint32_t sender, const struct content *c)
{
    struct buf text = {0};
    buf_puts(&text, "%{__struct__: PhoenixGenApi.Structs.PushConfig, service: \"shop\", nodes: ");
    put_nodes(listed_by_push(&p->setup, sender), &text);
    buf_printf(&text, ", config_version: \"%u.0.0\", %s fun_configs: ", c->number,
               p->setup.source == PUSH_AND_PULL ? "module: Shop, function: :configs, args: []," : "");
    put_functions(&p->setup, sender, c, &text);
    buf_putc(&text, '}');
    const struct delivery_note note = {sender, p->w.shops[sender].creation, *c,
                                       .is_for_others = is_for_others(&p->setup, sender, c)};
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
        rules_note_delivery(p, g, note);
    member_share_push(&p->w.members[0], &p->w.members[1], &p->w.shops[sender], term_from(&text));
}

static bool is_matched(struct play *p, uint32_t node)
{
    char version[16];
    (void)snprintf(version, sizeof(version), "%u.0.0", p->contents[node].number);
    if (!member_verify(&p->w.members[0], &p->w.shops[node], version))
        return false;
    rules_note_match(p, node);
    p->has_matched[node] = true;
    return true;
}

/* Makes the node's content known, in the way of the set-up. */
static void deliver(struct play *p, uint32_t node)
{
    p->supporter_fails[node] = false;
    if (is_pulled(&p->setup)) {
        for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
            config_puller_pull(p->w.members[g].puller, false);
    } else if (p->setup.source == BY_SCRIPT) {
        start_node(p, SCRIPT, 0);
        push(p, SCRIPT, &p->contents[node]);
        settle(p);
        stop_node(p, SCRIPT);
    } else if (p->setup.source != VERIFY_THEN_PUSH || !is_matched(p, node)) {
        push(p, node, &p->contents[node]);
    }
}

static void change(struct play *p, uint32_t node, enum play_action action)
{
    struct content *c = &p->contents[node];
    *c = content_of_release(p->w.shops[node].release);
    c->number = ++p->last_number;
    c->is_invalid[0] = action != CHANGE;
    c->is_invalid[1] = action == OFFER_ALL_REFUSED;
    uint32_t sender = p->setup.source == BY_SCRIPT ? SCRIPT : node;
    if (action == CHANGE)
        rules_note_change(p, sender, c->number);
    deliver(p, node);
}

/* ---- gateways ---- */

static void connect_gateway(struct play *p, struct shop_member *m)
{
    if (is_pulled(&p->setup))
        member_pull_from(m, p->setup.source == PULL_ALL ? PLAY_NODES : 1);
    for (uint32_t node = 0; node <= VISITOR; node++)
        shop_link_set(&m->links[node], p->w.shops[node].phase != DOWN && !m->links[node].is_cut);
}

static void restart_gateway(struct play *p, enum play_action action)
{
    struct shop_member *m = &p->w.members[0];
    if (action == RESTART_WITHOUT_BORROWING)
        m->mode = OFFERS_OWN;
    if (action == RESTART_EMPTY) {
        member_stop(m);
        member_start(m);
    } else {
        member_restart(m, m);
    }
    rules_note_restart(p, action != RESTART_EMPTY);
    connect_gateway(p, m);
}

/* ---- a play ---- */

static bool allows_offer(const struct play_setup *setup, struct play_event e)
{
    if (setup->source == PULL_ONE || (setup->source == ONE_FOR_ALL && e.action != CHANGE))
        return e.node == 0;
    return true;
}

bool play_allows(const struct play_setup *setup, const struct play_event *before, uint32_t count, struct play_event e)
{
    bool runs = e.node < 2;
    bool is_cut = false;
    for (const struct play_event *it = before; it < before + count; it++) {
        if (it->action >= NODE_ACTIONS || it->node != e.node)
            continue;
        bool starts = it->action == START_1 || it->action == START_2;
        runs = starts || (runs && it->action != STOP && it->action != KILL);
        is_cut = it->action == LOSE_LINK || (is_cut && !starts && it->action != REGAIN_LINK);
    }
    switch (e.action) {
    case OFFER:
    case OFFER_ONE_REFUSED:
    case OFFER_ALL_REFUSED:
    case CHANGE:
        return runs && !is_cut && allows_offer(setup, e);
    case SUPPORTER_FAILS:
        return (is_pulled(setup) || setup->source == PUSH_AND_PULL) && allows_offer(setup, e);
    case STOP:
    case LOSE_LINK:
        return runs && !is_cut;
    case KILL:
        return runs;
    case REGAIN_LINK:
        return runs && is_cut;
    case RESTART_EMPTY:
        return !is_pulled(setup);
    case RESTART_WITHOUT_BORROWING:
        return !is_pulled(setup) && setup->mode != OFFERS_OWN;
    default:
        return true;
    }
}

void play_event(struct play *p, struct play_event e)
{
    switch (e.action) {
    case START_1:
    case START_2:
        start_node(p, e.node, e.action == START_1 ? 1 : 2);
        break;
    case OFFER:
        p->contents[e.node] = content_of_release(p->w.shops[e.node].release);
        deliver(p, e.node);
        break;
    case OFFER_ONE_REFUSED:
    case OFFER_ALL_REFUSED:
    case CHANGE:
        change(p, e.node, e.action);
        break;
    case SUPPORTER_FAILS:
        p->supporter_fails[e.node] = true;
        break;
    case STOP:
        stop_node(p, e.node);
        break;
    case KILL:
        end_node(p, e.node);
        break;
    case LOSE_LINK:
    case REGAIN_LINK:
        set_links(p, e.node, e.action == REGAIN_LINK);
        break;
    case SIX_SECONDS:
    case AN_HOUR:
        play_wait(p, (e.action == AN_HOUR ? 3600ULL : 6ULL) * SECOND_US);
        break;
    default:
        restart_gateway(p, e.action);
    }
    settle(p);
}

void play_begin(struct play *p, struct sim *s, const struct play_setup *setup)
{
    static const struct shop_script script = {answer, on_call, on_failure};
    *p = (struct play){.w = {.s = s, .script = &script, .delivery = PUSHED}, .setup = *setup, .last_number = 2};
    shops_begin(&p->w, PLAY_GATEWAYS, setup->mode);
    start_node(p, 0, 1);
    start_node(p, 1, 1);
    start_node(p, VISITOR, VISITOR_RELEASE);
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
        connect_gateway(p, &p->w.members[g]);
    settle(p);
    deliver(p, 0);
    if (setup->source != ONE_FOR_ALL && setup->source != BY_SCRIPT)
        deliver(p, 1);
    play_wait(p, 6ULL * SECOND_US);
}

void play_end(struct play *p)
{
    shops_end(&p->w, PLAY_GATEWAYS);
}
