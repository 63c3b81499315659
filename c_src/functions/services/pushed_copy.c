/*
 * pushed_copy.c: pushes as other gateways get them.
 *
 * The records of a service are a list of {Nodes, Creation, PushConfig, IsLater}, in the order of a snapshot (W-2653).
 * IsLater is true for those after the one that serves. That one has two more fields: the node from which the service is
 * pulled, if any, and the nodes that may bring something new (W-2654).
 */
#include "config_receiver_internal.h"

#include "cluster/dist/dist_link.h"

void config_receiver_put_shared(const struct config_receiver *r, struct slice config, struct slice node,
                                struct buf *out)
{
    struct push_config from;
    struct push_config copy;
    struct buf nodes = {0};
    if (!push_config_read(&from, config)) {
        out->failed = true;
        return;
    }
    term_put_list(&nodes, 1);
    term_put_atom_slice(&nodes, node);
    term_put_nil(&nodes);
    if (pushed_names_gateway(r, &from))
        from.field[PUSH_NODES] = buf_slice(&nodes);
    push_config_put(&from, out, &copy);
    out->failed = out->failed || !buf_ok(&nodes);
    buf_fini(&nodes);
}

/* ---- giving records ------------------------------------------------------------------------------------ */

static void put_standby(const struct config_receiver *r, const struct standby *s, bool is_later, struct buf *out)
{
    term_put_tuple(out, 4);
    term_put_binary(out, s->node);
    term_put_uint(out, s->creation);
    config_receiver_put_shared(r, s->term, s->node, out);
    term_put_atom(out, is_later ? "true" : "false");
}

/* Until the first pull, the functions are those of the push. */
static struct slice pull_source(const struct pushed *p)
{
    struct slice node = p->pulled ? config_puller_source(p->r->o.puller, p->config.service) : SLICE_NONE;
    bool has_origin = p->pulled && offer_store_node_serves(p->r->o.store, pushed_origin(p));
    return node.len == 0 && has_origin ? pushed_origin(p) : node;
}

static void put_accepted(const struct pushed *p, struct buf *out)
{
    struct buf names = {0};
    struct buf away = {0};
    pushed_put_pushers(p, &names);
    if (p->pulled)
        config_puller_put_awaited(p->r->o.puller, p->config.service, &away);
    term_put_tuple(out, 6);
    term_put_binary(out, buf_slice(&names));
    term_put_uint(out, p->creation);
    config_receiver_put_shared(p->r, buf_slice(&p->term), pushed_origin(p), out);
    term_put_atom(out, "false");
    term_put_binary(out, pull_source(p));
    term_put_binary(out, buf_slice(&away));
    out->failed = out->failed || !buf_ok(&names) || !buf_ok(&away);
    buf_fini(&names);
    buf_fini(&away);
}

static bool has_node(const struct pushed *p)
{
    for (uint32_t i = 0; i < p->nodes->count; i++)
        if (offer_store_node_serves(p->r->o.store, p->nodes->nodes[i]))
            return true;
    return false;
}

/* A gateway that has refused a push lags, and one without a node of the service may know fewer than the other does. */
bool config_receiver_put_records(const struct config_receiver *r, struct slice service, struct buf *out)
{
    const struct pushed *p = map_get(&r->services, service);
    if (!p || p->taking || p->has_refused || !has_node(p))
        return false;
    uint32_t count = 1;
    for (const struct standby *s = p->standbys; s; s = s->next)
        count++;
    term_put_list(out, count);
    const struct standby *s = p->standbys;
    for (; s && s->rank < p->rank && buf_ok(out); s = s->next)
        put_standby(r, s, false, out);
    put_accepted(p, out);
    for (; s && buf_ok(out); s = s->next)
        put_standby(r, s, true, out);
    term_put_nil(out);
    return true;
}

/* ---- taking records ------------------------------------------------------------------------------------ */

struct record {
    struct slice nodes;
    int64_t creation;
    struct slice config;
    struct slice is_later;
    struct slice pull_source;
    struct slice away;
};

/* Further fields are for later releases. */
static bool read_record(struct term_reader *list, struct slice service, struct record *record)
{
    struct slice term;
    uint32_t arity = 0;
    if (term_skip(list, &term) != BG_OK)
        return false;
    struct term_reader t = term_reader(term);
    *record = (struct record){0};
    return term_read_tuple(&t, &arity) == BG_OK && arity >= 4 && term_read_binary(&t, &record->nodes) == BG_OK &&
           record->nodes.len > 0 && record->nodes.ptr[0] != ' ' && term_read_int(&t, &record->creation) == BG_OK &&
           term_skip(&t, &record->config) == BG_OK && term_skip(&t, &record->is_later) == BG_OK &&
           slice_eq(fun_config_field_text(record->config, "service"), service) &&
           (arity < 6 ||
            (term_read_binary(&t, &record->pull_source) == BG_OK && term_read_binary(&t, &record->away) == BG_OK));
}

/* A node that has restarted may have connected here before its record came. */
static void note_links(struct pushed *p)
{
    for (uint32_t i = 0; i < p->nodes->count; i++) {
        const struct dist_link *link = node_registry_link(p->r->o.nodes, p->nodes->nodes[i]);
        if (link)
            standbys_note_link(p, p->nodes->nodes[i], true, dist_link_creation(link));
    }
}

bool config_receiver_take_records(struct config_receiver *r, struct slice service, struct slice records,
                                  bool needs_own_version)
{
    struct term_reader list = term_reader(records);
    struct record record;
    uint32_t count = 0;
    config_push_finish(r);
    struct pushed *own = map_get(&r->services, service);
    if ((own && own->has_refused) || term_read_list(&list, &count) != BG_OK || count == 0)
        return false;
    bool may_take = !own || !needs_own_version;
    struct term_reader checked = list;
    for (uint32_t i = 0; i < count; i++) {
        if (!read_record(&checked, service, &record))
            return false;
        may_take = may_take || slice_eq(fun_config_field_text(record.config, "config_version"), own->config.version);
    }
    if (!may_take)
        return false;
    if (own)
        (void)pushed_remove(r, own);
    pushed_free(own);
    struct record serving = {0};
    for (; count > 0 && read_record(&list, service, &record); count--) {
        config_push_restore_record(r, record.config, record.nodes, (uint32_t)record.creation,
                                   term_is_atom(record.is_later, "true"));
        serving = record.pull_source.len > 0 ? record : serving;
    }
    struct pushed *now = map_get(&r->services, service);
    if (now && now->pulled && node_set_find(now->nodes, serving.pull_source) < now->nodes->count)
        config_puller_prefer(r->o.puller, service, serving.pull_source, serving.away, PUSH_LINK_WAIT_US);
    if (now && now->standbys) {
        note_links(now);
        now->is_peers_choice = true;
        config_push_settle(now);
        config_push_replace(r, now); /* The node of a later push may be connected here. */
    }
    config_push_finish(r);
    return true;
}
