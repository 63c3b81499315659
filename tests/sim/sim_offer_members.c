/*
 * sim_offer_members.c: the gateways of sim_offers.h. Pushes reach them as copies, late and in any order, and as
 * records. How a fleet carries those is the subject of sim_fleet.c.
 */
#include "sim_offers.h"

#include <stdio.h>

#include "functions/request/response.h"

#define SERVICE SLICE_LIT("shop")
enum { LATE_US = 2 * SECOND_US, REPLAYED_MAX = 4 };

/* ---- the client ---- */

static const struct session *session(void *member, handle_t channel)
{
    static const struct session ann = {.user_id = {"ann", 3}};
    (void)member, (void)channel;
    return &ann;
}

static int take_response(void *member, handle_t channel, struct slice id, const struct response *response,
                         struct term_structs *structs)
{
    struct shop_member *m = member;
    int64_t result = 0;
    (void)channel, (void)structs;
    assert_always(response->error.ptr || term_as_int(response->result_term, &result));
    m->answer_release = (uint32_t)result / 10;
    if (!slice_is(id, "\"f0\""))
        m->own_release = m->answer_release;
    m->answer_shop = (uint32_t)result % 10;
    slice_cstr(response->error, m->error, sizeof(m->error));
    if (!result && m->w->script)
        m->w->script->on_failure(m, (uint32_t)(id.ptr[2] - '0'));
    if (!result)
        sim_trace(m->w->s, "%s answers %.*s: %s", m->name, (int)id.len, id.ptr, m->error);
    sim_rule(m->w->s, result || !m->w->must_answer || !slice_is(id, "\"f0\""), "a deploy loses a call");
    return BG_OK;
}

static void reply(void *member, handle_t channel, struct slice ref, const char *status, struct slice response)
{
    (void)channel, (void)ref, (void)status, (void)response;
    ((struct shop_member *)member)->replies++;
}

void member_send(struct shop_member *m, const char *payload)
{
    static const struct channel_rules rules = {.override_user_id = true};
    gateway_request(m->gw, handle_make(1, 1), &m->waiting, session(m, 0), &rules, SLICE_LIT("\"1\""),
                    slice_str(payload), NULL);
}

void member_request(struct shop_member *m, uint32_t only_in)
{
    char payload[128];
    (void)snprintf(payload, sizeof(payload), "{\"service\":\"shop\",\"request_type\":\"f%u\",\"request_id\":\"f%u\"}",
                   only_in, only_in);
    member_send(m, payload);
}

/* ---- life ---- */

static bool is_uninvited(void *member, const struct dist_link *link)
{
    return (const void *)link == &((struct shop_member *)member)->links[VISITOR];
}

static void on_offers(void *member, struct slice service, bool has_other_functions)
{
    const struct shop_member *m = member;
    (void)has_other_functions;
    if (m->gw)
        gateway_offers_changed(m->gw, service);
}

static bool service_node(void *member, struct slice service, uint32_t i, struct slice *node)
{
    const struct shop_member *m = member;
    struct config_puller_status status;
    const struct node_set *set = config_puller_next(m->puller, &(size_t){0}, &status)
                                     ? status.nodes
                                     : config_receiver_nodes(m->receiver, service);
    *node = set && i < set->count ? set->nodes[i] : SLICE_NONE;
    return node->ptr != NULL;
}

static void start_requests(struct shop_member *m)
{
    struct gateway_options o;
    gateway_options_default(&o);
    o.db = m->store.db;
    o.offers = &m->store;
    o.timers = m->store.timers;
    o.metrics = m->store.metrics;
    o.exports = m->exports;
    o.call = m->store.call;
    o.client = (struct client_ops){.ctx = m, .session = session, .reply = reply, .take = take_response};
    o.service_node = service_node;
    o.service_ctx = m;
    o.dials = m->w->dials;
    o.workers = m->memory;
    if (m->w->has_no_records)
        o.set.max_sticky = 0;
    m->gw = gateway_new(&o);
    asker_init(&m->asker, 1, true);
    request_list_init(&m->waiting);
    m->waiting.asker = &m->asker;
}

/* The list goes against the order of the names. */
void member_pull_from(const struct shop_member *m, uint32_t count)
{
    struct slice pattern = SLICE_LIT("s*@h");
    struct slice names[SHOPS];
    struct err e;
    for (uint32_t i = 0; i < count; i++)
        names[i] = slice_str(m->w->shops[count - 1 - i].name);
    const struct service_config service = {.service = SERVICE,
                                           .nodes = m->w->by_pattern ? &pattern : names,
                                           .nodes_count = m->w->by_pattern ? 1 : count,
                                           .module = SLICE_LIT("Elixir.Shop"),
                                           .function = SLICE_LIT("configs"),
                                           .version_module = SLICE_LIT("Elixir.Shop"),
                                           .version_function = slice_str(m->w->has_version ? "version" : "")};
    assert_always(config_puller_add(m->puller, &service, &e) == BG_OK);
}

void member_start(struct shop_member *m)
{
    struct sim *s = m->w->s;
    node_registry_init(&m->registry, NULL, NULL, m);
    m->registry.is_uninvited = is_uninvited;
    m->store = (struct offer_store){.call = shops_attach(m),
                                    .db = config_db_new(&s->metrics, 100),
                                    .failed = config_failed_new(10),
                                    .metrics = &s->metrics,
                                    .timers = &s->timers,
                                    .mode = m->mode,
                                    .changed = on_offers,
                                    .ctx = m};
    m->exports = node_exports_new(&m->store.call, &s->timers);
    m->puller = config_puller_new(&(struct config_puller_options){.self = slice_str(m->name),
                                                                  .store = &m->store,
                                                                  .supporter_call = m->store.call,
                                                                  .exports = m->exports,
                                                                  .nodes = &m->registry,
                                                                  .timers = &s->timers});
    m->receiver = config_receiver_new(&(struct config_receiver_options){.self = slice_str(m->name),
                                                                        .nodes = &m->registry,
                                                                        .store = &m->store,
                                                                        .puller = m->puller,
                                                                        .timers = &s->timers});
    start_requests(m);
    if (m->w->delivery == PULLED)
        member_pull_from(m, SHOPS);
}

void member_stop(struct shop_member *m)
{
    gateway_channel_closed(m->gw, &m->waiting);
    for (struct shop_link *l = m->links; l <= m->links + VISITOR; l++)
        shop_link_set(l, false);
    gateway_free(m->gw);
    m->gw = NULL;
    config_receiver_free(m->receiver);
    config_puller_free(m->puller);
    offer_store_fini(&m->store);
    node_exports_free(m->exports);
    config_failed_free(m->store.failed);
    config_db_free(m->store.db);
    node_registry_fini(&m->registry);
}

/* ---- pushes ---- */

static uint64_t bit_of(uint32_t push)
{
    return UINT64_C(1) << push;
}

void member_take_push(struct shop_member *m, struct shop *shop)
{
    struct shared_push *push = &m->w->pushes[m->w->pushes_count];
    struct slice node = slice_str(shop->name);
    struct buf config = {0};
    struct buf stamped = {0};
    struct buf answer = {0};
    uint32_t arity = 0;
    sim_trace(m->w->s, "%s makes push %u to %s", shop->name, m->w->pushes_count, m->name);
    config_receiver_put_stamped(m->receiver, shop_push_config(m->w, shop, &config), node, &stamped);
    config_receiver_push(m->receiver, buf_slice(&stamped), SLICE_NONE, node, &answer);
    struct term_reader r = term_reader(buf_slice(&answer));
    sim_rule(m->w->s, term_read_tagged(&r, "ok", &arity) == BG_OK, "a push is refused");
    *push = (struct shared_push){.shop = shop, .at_us = m->w->s->timers.now_us, .was_skipped = arity == 3};
    config_receiver_put_shared(m->receiver, buf_slice(&stamped), node, &push->config);
    shop->push = bit_of(m->w->pushes_count++);
    m->pushes |= shop->push;
    buf_fini(&config);
    buf_fini(&stamped);
    buf_fini(&answer);
}

void member_share_push(struct shop_member *m, struct shop_member *peer, const struct shop *shop, struct slice config)
{
    struct slice node = slice_str(shop->name);
    struct buf stamped = {0};
    struct buf shared = {0};
    struct buf answer = {0};
    uint32_t arity = 0;
    config_receiver_put_stamped(m->receiver, config, node, &stamped);
    config_receiver_push(m->receiver, buf_slice(&stamped), SLICE_NONE, node, &answer);
    struct term_reader r = term_reader(buf_slice(&answer));
    if (term_read_tagged(&r, "ok", &arity) == BG_OK) {
        config_receiver_put_shared(m->receiver, buf_slice(&stamped), node, &shared);
        const struct push_copy copy = {buf_slice(&shared), node, m->w->s->timers.now_us, .was_skipped = arity == 3};
        assert_always(!config_receiver_take_copy(peer->receiver, &copy, NULL, NULL));
    } else {
        config_receiver_put_refusal(m->receiver, SERVICE, node, &shared);
        config_receiver_take_refusal(peer->receiver, SERVICE, node, shop->creation, buf_slice(&shared));
    }
    buf_fini(&stamped);
    buf_fini(&shared);
    buf_fini(&answer);
}

bool member_verify(struct shop_member *m, const struct shop *shop, const char *version)
{
    struct buf service = {0};
    struct buf term = {0};
    struct buf answer = {0};
    struct slice second;
    term_put_binary(&service, SERVICE);
    term_put_text(&term, version);
    config_receiver_verify(m->receiver, buf_slice(&service), buf_slice(&term), slice_str(shop->name), &answer);
    bool is_matched = term_as_pair(buf_slice(&answer), "ok", &second);
    buf_fini(&service);
    buf_fini(&term);
    buf_fini(&answer);
    return is_matched;
}

static void take_copy(struct shop_member *m, uint32_t number, bool is_starting)
{
    const struct shop_world *w = m->w;
    const struct shared_push *push = &w->pushes[number];
    struct push_copy copy = {.config = buf_slice(&push->config),
                             .node = slice_str(push->shop->name),
                             .stamp = push->at_us,
                             .was_skipped = push->was_skipped,
                             .is_restored = is_starting,
                             .is_late = is_starting || push->at_us + LATE_US < w->s->timers.now_us};
    for (uint32_t i = number + 1; !is_starting && i < w->pushes_count; i++)
        copy.is_replaced = copy.is_replaced || ((m->pushes & bit_of(i)) && !w->pushes[i].was_skipped);
    sim_trace(w->s, "%s hears of push %u%s", m->name, number, push->was_skipped ? ", which was skipped" : "");
    assert_always(!config_receiver_take_copy(m->receiver, &copy, NULL, NULL));
    m->pushes |= bit_of(number);
}

static void take_records(struct shop_member *m, const struct shop_member *peer)
{
    struct buf records = {0};
    sim_trace(m->w->s, "%s copies the records of %s", m->name, peer->name);
    config_receiver_put_records(peer->receiver, SERVICE, &records);
    config_receiver_take_records(m->receiver, buf_slice(&records));
    buf_fini(&records);
}

void member_catch_up(struct shop_member *m, const struct shop_member *peer)
{
    if (m == peer || m->is_split || peer->is_split)
        return;
    for (uint32_t i = 0; i < m->w->pushes_count; i++)
        if ((peer->pushes & ~m->pushes & bit_of(i)) && sim_chance(m->w->s, 70))
            take_copy(m, i, false);
    if (m->was_split && !(peer->pushes & ~m->pushes)) {
        m->was_split = false;
        take_records(m, peer);
    }
}

static void restore(void *member, struct slice nodes, struct slice config)
{
    const struct shop_member *m = member;
    sim_rule(m->w->s, config_receiver_restore(m->receiver, config, nodes, false), "a snapshot is refused");
}

/* A fleet keeps only its last pushes as changes (W-2601), so the records have to bring the rest. */
void member_restart(struct shop_member *m, const struct shop_member *peer)
{
    struct buf snapshot = {0};
    bool copies = m != peer && !(m->pushes & ~peer->pushes);
    sim_trace(m->w->s, "%s restarts%s", m->name, copies ? "" : " from its snapshot");
    config_receiver_put_records(m->receiver, SERVICE, &snapshot);
    member_stop(m);
    member_start(m);
    if (copies) {
        for (uint32_t i = 0; i < m->w->pushes_count; i++)
            if ((peer->pushes & bit_of(i)) && __builtin_popcountll(peer->pushes >> i) <= REPLAYED_MAX)
                take_copy(m, i, true);
        take_records(m, peer);
        m->pushes = peer->pushes;
    } else {
        push_records_each(buf_slice(&snapshot), restore, m);
    }
    buf_fini(&snapshot);
}
