/*
 * pushed_loans.c: which other nodes a push reaches, with requests.borrow_configs (S-202, S-203).
 *
 * The process that is told of a push decides that once, before the push is judged, and passes the decision on with it:
 *
 *   {Role, [{Node, Creation, IsForAnyStart, LacksList}]}
 *
 * All but Node are numbers. A push that comes without a decision, as from an earlier release, gets one here.
 */
#include "config_receiver_internal.h"

#include "codec/term_pairs.h"
#include "functions/offers/offer_loans.h"

enum sender_role {
    ROLE_NODE,    /* a node of the service, at its first push */
    ROLE_CHANGER, /* one that changes its functions at run time */
    ROLE_SCRIPT   /* no node of the service */
};

struct decision {
    const struct config_receiver *r;
    const struct pushed *service; /* NULL: its first push */
    const struct push_config *config;
    const struct push_event *event;
    /* how the FunConfigs name their nodes, as far as they were read */
    struct buf lists;
    bool lists_sender;
    bool asks_for_nodes;
    /* the result */
    struct buf *out;
    struct term_list_mark borrowers;
};

/* ---- what the push names ---- */

static bool lists_node(const struct decision *d, struct slice node)
{
    return pushed_position(d->r, d->config, node) != UINT32_MAX;
}

static bool lists_only_others(const struct decision *d)
{
    struct slice first;
    return pushed_next_node(d->r, d->config, &(struct node_walk){.left = 0}, &first) && !lists_node(d, d->event->node);
}

static bool has_nodes_function(const struct decision *d)
{
    return term_kind(d->config->field[PUSH_NODES]) == TERM_TUPLE;
}

/* A push may have 10,000 FunConfigs, and the first of them usually shows that its sender is a node like any other. */
static void read_nodes(struct decision *d)
{
    struct term_reader r = term_reader(d->config->field[PUSH_FUN_CONFIGS]);
    struct slice last = SLICE_NONE;
    struct slice config;
    struct slice nodes;
    uint32_t left = 0;
    bool may_be_script = lists_only_others(d) || has_nodes_function(d);
    for (left = term_read_list(&r, &left) == BG_OK ? left : 0; left > 0 && term_skip(&r, &config) == BG_OK; left--) {
        if (!fun_config_field(config, "nodes", &nodes) || slice_eq(nodes, last))
            continue;
        last = nodes;
        if (term_kind(nodes) != TERM_LIST)
            d->asks_for_nodes = true;
        else if (!nodes_term_is(nodes, d->event->node))
            buf_add_slice(&d->lists, nodes);
        d->lists_sender = d->lists_sender || nodes_term_has(nodes, d->event->node);
        if (d->event->creation && (d->lists_sender || (d->asks_for_nodes && !may_be_script)))
            return;
    }
}

static bool configs_name(const struct decision *d, struct slice node)
{
    struct term_reader r = term_reader(buf_slice(&d->lists));
    for (struct slice nodes; d->lists.len > 0 && term_skip(&r, &nodes) == BG_OK;)
        if (nodes_term_has(nodes, node))
            return true;
    return d->asks_for_nodes;
}

/* ---- whether it is a change at run time ---- */

/* A release before 0.6.0 has kept no time. */
static bool was_running(const struct decision *d, const struct offer_node *n, uint64_t stamp)
{
    uint64_t at_us = stamp > UINT32_MAX ? stamp : d->service->added_us;
    return n->state.creation == d->event->creation && n->state.started_us && n->state.started_us < at_us;
}

/* A list that has not come from the node itself belongs to the start that was running by then. */
static bool has_run_with_list(const struct decision *d, const struct offer_node *n)
{
    const struct offer *o = offer_current(n, CONFIG_PUSH);
    bool is_of_start = o->start == START_ANY || o->creation == d->event->creation;
    return o->list && is_of_start && was_running(d, n, o->stamp);
}

static bool has_pushed_at_start(const struct offer_node *n)
{
    return n->sources[CONFIG_PUSH].own.list && !n->sources[CONFIG_PUSH].own.is_change;
}

/* Where nodes push for themselves, two may start at the same time, and the second push is no change. */
static bool may_one_push_for_all(const struct decision *d, const struct offer_node *sender)
{
    uint32_t pushers = 0;
    list_each (n, struct offer_node, link, &d->service->offers->nodes)
        pushers += has_pushed_at_start(n) && n->state.is_connected;
    return pushers <= 1 && !(sender && has_pushed_at_start(sender));
}

static bool has_unlisted_node_verified(const struct decision *d)
{
    list_each (n, struct offer_node, link, &d->service->offers->nodes)
        if (n->verified_creation && !lists_node(d, n->name))
            return true;
    return false;
}

/* Compiled FunConfigs have their keys in one order. A definition has the nodes that it last served on. */
static bool is_same_or_closed(const struct fun_config *had, const struct fun_config *now)
{
    struct term_reader a = term_reader(had->term);
    struct term_reader b = term_reader(now->term);
    uint32_t count = 0;
    uint32_t other_count = 0;
    bool was_open = had->permission == PERMIT_ALL && !had->permission_callback.present;
    if (term_read_map(&a, &count) != BG_OK || term_read_map(&b, &other_count) != BG_OK || count != other_count)
        return false;
    for (; count > 0; count--) {
        struct slice key[2];
        struct slice value[2];
        struct slice name;
        if (term_skip(&a, &key[0]) != BG_OK || term_skip(&a, &value[0]) != BG_OK || term_skip(&b, &key[1]) != BG_OK ||
            term_skip(&b, &value[1]) != BG_OK || !term_equal(key[0], key[1]) || !term_text(key[0], &name))
            return false;
        bool is_permission = slice_is(name, "check_permission") || slice_is(name, "permission_callback");
        bool may_differ = slice_is(name, "nodes") || (is_permission && was_open);
        if (!may_differ && !term_equal(value[0], value[1]))
            return false;
    }
    return true;
}

static bool list_has_like(const struct offer_list *list, struct slice config)
{
    struct fun_config_reasons why = {0};
    struct fun_config *now = fun_config_from_term(config, list->service->name, &why);
    if (!now)
        return false;
    uint32_t count = 0;
    bool has_it = false;
    const struct offer_item *items = offer_list_find(list, now->request_type, &count);
    for (uint32_t i = 0; i < count && !has_it; i++)
        has_it = items[i].definition->fc && is_same_or_closed(items[i].definition->fc, now);
    fun_config_unref(now);
    return has_it;
}

static bool only_adds_permissions_to(const struct decision *d, const struct offer_list *list)
{
    struct term_reader r = term_reader(d->config->field[PUSH_FUN_CONFIGS]);
    struct slice config;
    uint32_t left = 0;
    if (term_read_list(&r, &left) != BG_OK || left != list->count)
        return false;
    for (; left > 0; left--)
        if (term_skip(&r, &config) != BG_OK || !list_has_like(list, config))
            return false;
    return true;
}

static bool only_adds_permissions(const struct decision *d)
{
    list_each (n, struct offer_node, link, &d->service->offers->nodes) {
        const struct offer_list *in_use = offer_current(n, CONFIG_PUSH)->list;
        if (!in_use || slice_eq(n->name, d->event->node) || only_adds_permissions_to(d, in_use))
            continue;
        log_limited(LOG_WARNING, "config", "a node's first push does not replace another node's FunConfigs",
                    "service=%s node=%s hint=\"if that is meant, push a new config_version\"",
                    log_text(d->service->offers->name), log_text(n->name));
        return false;
    }
    return true;
}

/* A listed node has pushed for the sender, which now pushes another version for that node. That may also be the start
 * of an older release, so it may only give permissions to open functions. sender may be NULL. */
static bool answers_push_for_all(const struct decision *d, const struct offer_node *sender)
{
    struct slice version;
    if (!d->service || !lists_only_others(d) || !may_one_push_for_all(d, sender) || has_unlisted_node_verified(d) ||
        !term_text(d->config->field[PUSH_CONFIG_VERSION], &version))
        return false;
    list_each (other, struct offer_node, link, &d->service->offers->nodes) {
        const struct offer_list *list = other->sources[CONFIG_PUSH].own.list;
        bool has_pushed_for_sender = list && lists_node(d, other->name) && offer_list_names(list, d->event->node);
        if (has_pushed_for_sender && !slice_eq(list->version, version))
            return only_adds_permissions(d);
    }
    return false;
}

/* Where the newest list serves all, a node that a push has listed has been called by that push since. */
static bool was_listed_while_it_ran(const struct decision *d, const struct offer_node *n)
{
    if (!may_one_push_for_all(d, n) || n->state.rank == NODE_RANK_BOOTING)
        return false;
    list_each (other, struct offer_node, link, &d->service->offers->nodes) {
        const struct offer_list *list = offer_current(other, CONFIG_PUSH)->list;
        bool lists_it = list && (nodes_term_has(list->push_nodes, n->name) || offer_list_names(list, n->name));
        if (lists_it && list->accepted && was_running(d, n, list->accepted))
            return true;
    }
    return false;
}

static bool is_change(const struct decision *d, const struct offer_node *n)
{
    const struct push_event *e = d->event;
    if (!n || !e->creation)
        return false;
    if (pushed_start_has_offered(n, e))
        return true;
    if (e->is_late)
        return false;
    bool has_list = offer_counts(offer_current(n, CONFIG_PUSH));
    bool per_node = offers_are_per_node(d->r->o.store);
    if (n->verified_creation == e->creation && (has_list || !per_node))
        return true;
    return has_run_with_list(d, n) || (!per_node && was_listed_while_it_ran(d, n));
}

/* ---- whom it reaches ---- */

static void put_borrower(struct decision *d, struct slice node, const struct offer *its)
{
    term_put_tuple(d->out, 4);
    term_put_binary(d->out, node);
    term_put_uint(d->out, its ? its->creation : 0);
    term_put_uint(d->out, its && its->start == START_ANY);
    term_put_uint(d->out, !its || !offer_counts(its));
    d->borrowers.count++;
}

static void put_listed_nodes(struct decision *d)
{
    struct node_walk w = {.left = 0};
    for (struct slice node; pushed_next_node(d->r, d->config, &w, &node);) {
        const struct offer_node *n = d->service ? offer_node_find(d->service->offers, node) : NULL;
        put_borrower(d, node, n ? offer_current(n, CONFIG_PUSH) : NULL);
    }
}

/* A sender without a list of its own start has run by whichever served. A change that lists only other nodes is meant
 * for them, whatever they have now. */
static bool is_fellow(const struct decision *d, const struct offer_node *sender, const struct offer_node *n)
{
    const struct offer *had = offer_current(sender, CONFIG_PUSH);
    bool had_list = had->list && (had->start == START_ANY || had->creation == d->event->creation);
    bool has_same_release = !had_list || had->list->release == offer_current(n, CONFIG_PUSH)->list->release;
    bool names_all = !offers_are_per_node(d->r->o.store) || has_nodes_function(d);
    if (lists_node(d, n->name))
        return has_same_release || lists_only_others(d);
    return has_same_release && names_all;
}

/* A sender that its own FunConfigs leave out gets no calls, so it speaks for the nodes that they name. A push that a
 * release before 0.6.0 has taken tells no creation, and holds on all its nodes as it did there. */
static bool is_spoken_for(const struct decision *d, const struct offer_node *n)
{
    bool may_be_called = d->lists_sender || d->asks_for_nodes;
    return (!may_be_called || !d->event->creation) && configs_name(d, n->name);
}

/* A script whose nodes are a function replaces an earlier one that has listed them. */
static bool follows_script(const struct decision *d, const struct offer_node *sender, const struct offer_node *n)
{
    bool is_known_node = d->lists_sender || (sender && offer_current(sender, CONFIG_PUSH)->start == START_ANY);
    return has_nodes_function(d) && !is_known_node && offer_current(n, CONFIG_PUSH)->start == START_ANY;
}

static void put_reached_nodes(struct decision *d, const struct offer_node *sender, enum sender_role role)
{
    list_each (n, struct offer_node, link, &d->service->offers->nodes) {
        const struct offer *its = offer_current(n, CONFIG_PUSH);
        if (n == sender || !its->list)
            continue;
        if ((role == ROLE_CHANGER && is_fellow(d, sender, n)) || is_spoken_for(d, n) || follows_script(d, sender, n))
            put_borrower(d, n->name, its);
    }
}

void pushed_put_loans(const struct config_receiver *r, const struct push_config *pc, const struct push_event *e,
                      struct buf *out)
{
    struct decision d = {r, .config = pc, .event = e, .out = out};
    struct slice name;
    d.service = term_text(pc->field[PUSH_SERVICE], &name) ? map_get(&r->services, name) : NULL;
    const struct offer_node *sender = d.service ? offer_node_find(d.service->offers, e->node) : NULL;
    read_nodes(&d);
    enum sender_role role = is_change(&d, sender) || answers_push_for_all(&d, sender) ? ROLE_CHANGER : ROLE_NODE;
    if (lists_only_others(&d) && !d.lists_sender)
        role = ROLE_SCRIPT;
    term_put_tuple(out, 2);
    term_put_uint(out, role);
    d.borrowers = term_list_open(out);
    if (role == ROLE_SCRIPT)
        put_listed_nodes(&d);
    else if (d.service)
        put_reached_nodes(&d, sender, role);
    term_list_close(out, &d.borrowers);
    out->failed = out->failed || !buf_ok(&d.lists);
    buf_fini(&d.lists);
}

/* ---- carrying a decision out ---- */

struct decision_reader {
    struct term_reader r;
    enum sender_role role;
    uint32_t left;
};

static bool read_decision(struct slice term, struct decision_reader *d)
{
    int64_t role = 0;
    d->r = term_reader(term);
    if (term.len == 0 || !term_read_tuple_of(&d->r, 2) || term_read_int(&d->r, &role) != BG_OK || role < 0 ||
        role > ROLE_SCRIPT)
        return false;
    d->role = (enum sender_role)role;
    return term_read_list(&d->r, &d->left) == BG_OK;
}

static bool next_borrower(struct decision_reader *d, struct borrower *to, bool *lacks_list)
{
    int64_t creation = 0;
    int64_t is_for_any_start = 0;
    int64_t lacks = 0;
    if (d->left == 0 || !term_read_tuple_of(&d->r, 4) || term_read_binary(&d->r, &to->node) != BG_OK ||
        term_read_int(&d->r, &creation) != BG_OK || term_read_int(&d->r, &is_for_any_start) != BG_OK ||
        term_read_int(&d->r, &lacks) != BG_OK)
        return false;
    d->left--;
    to->creation = (uint32_t)creation;
    to->is_for_any_start = is_for_any_start != 0;
    *lacks_list = lacks != 0;
    return true;
}

/* An accepted push for others replaces the earlier ones whole, so that it can move a service to other nodes. A skipped
 * one only fills gaps. */
static bool take_of_script(struct pushed *p, const struct taken_push *push, struct decision_reader *d)
{
    const struct push_event *e = push->event;
    struct borrower to;
    bool lacks_list = false;
    bool was_taken = false;
    if (offer_has_later_script(p->offers, e->stamp))
        return false;
    while (next_borrower(d, &to, &lacks_list)) {
        uint32_t position = pushed_position(p->r, push->config, to.node);
        if (position == UINT32_MAX || (!e->is_accepted && !lacks_list) ||
            !offer_lent_by_script(p->offers, push->list, e, to.node, position))
            continue;
        was_taken = true;
        if (e->grace_us)
            pushed_dial(p, to.node);
    }
    if (e->is_accepted)
        offer_scripts_ended(p->offers, e);
    return was_taken;
}

/* A push that is older than its sender's offer has been replaced, or has been here before. */
static bool take_of_node(struct pushed *p, const struct taken_push *push, struct decision_reader *d)
{
    const struct push_event *e = push->event;
    bool has_offered = pushed_start_has_offered(offer_node_find(p->offers, e->node), e);
    bool is_change = d->role == ROLE_CHANGER && (e->is_accepted || has_offered);
    struct borrower to;
    bool lacks_list = false;
    bool was_taken = pushed_take_own(p, push, is_change);
    bool lends = e->is_accepted && (was_taken || push->loans.len > 0);
    while (lends && next_borrower(d, &to, &lacks_list))
        if (pushed_allows(p->r, p->offers->name, to.node, NULL))
            (void)offer_lent(p->offers, push->list, e, &to, is_change);
    return was_taken;
}

bool pushed_take_with_loans(struct pushed *p, const struct taken_push *push)
{
    struct decision_reader d;
    struct buf decided = {0};
    bool has_decision = read_decision(push->loans, &d);
    if (!has_decision) {
        pushed_put_loans(p->r, push->config, push->event, &decided);
        has_decision = buf_ok(&decided) && read_decision(buf_slice(&decided), &d);
    }
    bool was_taken = has_decision && (d.role == ROLE_SCRIPT ? take_of_script : take_of_node)(p, push, &d);
    buf_fini(&decided);
    return was_taken;
}
