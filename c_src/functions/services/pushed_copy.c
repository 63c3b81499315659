/*
 * pushed_copy.c: the copy of a push that is forwarded to other workers, and to the other gateways of a fleet (W-2651).
 * The process that received the push adds these keys to the PushConfig, which older versions of beamgate ignore:
 *
 *   beamgate_stamp => {Creation, Stamp}
 *   beamgate_first => true, if the node had offered nothing since it started
 *   beamgate_loans => the other nodes that the push applies to, see pushed_loans.c
 *   beamgate_start => Creation, in a push that was made before the fleet existed, and so has no stamp (W-2652)
 */
#include "config_receiver_internal.h"

#include "codec/term/term_pairs.h"
#include "functions/offers/offer_loans.h"

#define STAMP_KEY "beamgate_stamp"
#define FIRST_KEY "beamgate_first"
#define LOANS_KEY "beamgate_loans"
#define START_KEY "beamgate_start"
#define STAMP_MAX (INT64_C(1) << 62)

void pushed_put_key(struct buf *out, size_t map_at, const char *key)
{
    if (buf_ok(out))
        put_be32(out->data + map_at + 1, get_be32(out->data + map_at + 1) + 1);
    term_put_atom(out, key);
}

bool pushed_read_numbers(struct term_reader *r, uint64_t *numbers, unsigned count)
{
    for (int64_t number = 0; count > 0 && term_read_int(r, &number) == BG_OK && number >= 0 && number < STAMP_MAX;
         count--)
        *numbers++ = (uint64_t)number;
    return count == 0;
}

static bool is_first_of_start(const struct config_receiver *r, const struct push_config *pc, const struct push_event *e)
{
    struct slice name;
    const struct pushed *p = term_text(pc->field[PUSH_SERVICE], &name) ? map_get(&r->services, name) : NULL;
    return !p || !pushed_start_has_offered(offer_node_find(p->offers, e->node), e);
}

void config_receiver_put_stamped(struct config_receiver *r, struct slice config, struct slice node, struct buf *out)
{
    size_t at = out->len;
    term_put_raw(out, config);
    if (term_kind(config) != TERM_MAP)
        return;
    const struct push_event e = {node, call_node_state(&r->o.store->call, node).creation,
                                 .stamp = config_push_stamp(r)};
    pushed_put_key(out, at, STAMP_KEY);
    term_put_tuple(out, 2);
    term_put_uint(out, e.creation);
    term_put_uint(out, e.stamp);
    struct push_config pc;
    if (!push_config_read(&pc, config))
        return;
    if (is_first_of_start(r, &pc, &e)) {
        pushed_put_key(out, at, FIRST_KEY);
        term_put_atom(out, "true");
    }
    if (offers_may_be_lent(r->o.store)) {
        pushed_put_key(out, at, LOANS_KEY);
        pushed_put_loans(r, &pc, &e, out);
    }
}

uint32_t pushed_read_start(struct slice config)
{
    struct slice value;
    int64_t creation = 0;
    return term_map_get(config, START_KEY, &value) && term_as_int(value, &creation) ? (uint32_t)creation : 0;
}

struct slice pushed_read_loans(struct slice config)
{
    struct slice loans;
    return term_map_get(config, LOANS_KEY, &loans) ? loans : SLICE_NONE;
}

bool pushed_read_stamp(struct slice config, struct push_event *e)
{
    struct slice value;
    uint64_t numbers[2];
    uint32_t arity = 0;
    if (!term_map_get(config, STAMP_KEY, &value))
        return false;
    struct term_reader r = term_reader(value);
    if (term_read_tuple(&r, &arity) != BG_OK || !pushed_read_numbers(&r, numbers, 2))
        return false;
    e->creation = (uint32_t)numbers[0];
    e->stamp = numbers[1];
    e->is_first = term_map_get(config, FIRST_KEY, &value);
    return true;
}

void config_receiver_put_shared(const struct config_receiver *r, struct slice config, struct slice node,
                                struct buf *out)
{
    static const char *const added[] = {STAMP_KEY, FIRST_KEY, LOANS_KEY, START_KEY};
    struct push_config from;
    struct push_config copy;
    struct buf nodes = {0};
    size_t at = out->len;
    if (!push_config_read(&from, config)) {
        out->failed = true;
        return;
    }
    nodes_term_put(node, &nodes);
    if (pushed_names_gateway(r, &from))
        from.field[PUSH_NODES] = buf_slice(&nodes);
    out->failed = out->failed || !buf_ok(&nodes);
    push_config_put(&from, out, &copy);
    buf_fini(&nodes);
    for (size_t i = 0; i < ARRAY_SIZE(added); i++) {
        struct slice value;
        if (term_map_get(config, added[i], &value)) {
            pushed_put_key(out, at, added[i]);
            term_put_raw(out, value);
        }
    }
    if (pushed_is_record(config)) {
        pushed_put_key(out, at, START_KEY);
        term_put_uint(out, pushed_record_creation(config, node));
    }
}

struct slice pushed_sender(const struct offer_node *n, const struct offer *o)
{
    return o->lender ? offer_loan_sender(n) : n->name;
}

static void put_configs(const struct kept_push *push, struct slice self, struct buf *out)
{
    struct term_reader r = term_reader(push->config.field[PUSH_FUN_CONFIGS]);
    struct term_list_mark configs = term_list_open(out);
    struct slice config;
    struct slice nodes;
    uint32_t n = 0;
    for (n = term_read_list(&r, &n) == BG_OK ? n : 0; configs.count < n && term_skip(&r, &config) == BG_OK;
         configs.count++) {
        if (fun_config_field(config, "nodes", &nodes) && nodes_term_is(nodes, push->sender))
            config_term_put_with_nodes(config, self, out);
        else
            term_put_raw(out, config);
    }
    term_list_close(out, &configs);
}

void pushed_put_config(const struct config_receiver *r, const struct offer_node *n, const struct offer *o,
                       bool is_shared, struct buf *out)
{
    const struct kept_push *push = o->list->push;
    struct slice sender = pushed_sender(n, o);
    struct push_config config = push->config;
    struct push_config copy;
    struct buf self = {0};
    struct buf configs = {0};
    bool is_anothers = !slice_eq(sender, push->sender);
    nodes_term_put(sender, &self);
    if ((is_anothers && nodes_term_is(config.field[PUSH_NODES], push->sender)) ||
        (is_shared && pushed_names_gateway(r, &config)))
        config.field[PUSH_NODES] = buf_slice(&self);
    if (is_anothers) {
        put_configs(push, buf_slice(&self), &configs);
        config.field[PUSH_FUN_CONFIGS] = buf_slice(&configs);
    }
    out->failed = out->failed || !buf_ok(&self) || !buf_ok(&configs);
    push_config_put(&config, out, &copy);
    buf_fini(&self);
    buf_fini(&configs);
}
