/* pull_store.c: stores a pulled list, and removes what no node of the service offers any longer (S-058). */
#include "config_pull.h"

#include "base/log.h"

static void look_for_missing(struct pulled_service *s);

static bool module_good(void *ctx, struct slice module, struct fun_config_reasons *why)
{
    const struct pulled_service *s = ctx;
    const struct pull_module *m = map_get(&s->module_by_name, module);
    if (m && m->loaded)
        return true;
    fun_config_reason(why, "%s", m && m->reason ? m->reason : "the module was not verified");
    return false;
}

/* Otherwise a module that is loaded later would wait for the next version. */
static bool all_loaded(const struct pulled_service *s)
{
    for (uint32_t i = 0; i < s->modules_count; i++)
        if (!s->modules[i].loaded)
            return false;
    return true;
}

static void log_pulled(struct pulled_service *s, bool changed)
{
    const struct config_offer *o = &s->offer;
    enum log_level level = changed ? LOG_INFO : LOG_DEBUG;
    log_write(level, "config", "functions pulled", "service=%s node=%s count=%u refused=%u removed=%u",
              log_text(s->config.service), log_text(pull_node(s)), o->stored, o->refused, o->removed);
    if (o->refused == 0 || o->refused_hash == s->refused_hash)
        return;
    /* Once per change: a service offers the same again at every pull. */
    log_warning("config", "functions refused", "service=%s node=%s refused=%u first=%s reason=%s hint=\"%s\"",
                log_text(s->config.service), log_text(pull_node(s)), o->refused, log_text(slice_str(o->first_type)),
                log_text(slice_str(o->first_reason)),
                "all of them and their reasons: beamgate ctl failed; the last good config of each goes on working");
}

/* Whether the same version, or the same list, means that nothing need be done next time. What is refused for its module
 * alone may be good then, and what other nodes alone still offer goes when they have gone. */
static bool is_settled(const struct pulled_service *s)
{
    return all_loaded(s) && s->offer.stored > 0 && s->others_asked == 0 && !s->doubt;
}

static void offer_done(struct pulled_service *s)
{
    const struct config_offer *o = &s->offer;
    bool changed = !s->delivered_by[0] || pull_source_has_left(s) || s->stored != o->stored ||
                   s->refused != o->refused || o->removed > 0 || (s->list_hash != 0 && s->list_hash != s->new_hash);
    log_pulled(s, changed);
    s->settled = is_settled(s);
    s->list_hash = s->settled && o->refused == 0 ? s->new_hash : 0;
    /* A node that has just come up may tell the version of a list that it is still filling. */
    if (slice_is(pull_node(s), s->newcomer))
        s->settled = false;
    s->refused_hash = o->refused_hash;
    s->stored = o->stored;
    s->stored_at_us = s->o->timers->now_us;
    s->refused = o->refused;
    if (o->stored > 0 && all_loaded(s))
        pull_delivered(s);
    else if (!s->delivered_by[0])
        slice_cstr(pull_node(s), s->delivered_by, sizeof(s->delivered_by));
    if (o->stored > 0)
        slice_cstr(pull_node(s), s->source, sizeof(s->source));
    pull_keep_version(s);
    offer_store_end(s->o->store, o, changed || s->forced);
    pull_succeed(s, o->stored);
}

/* ---- what is missing ---- */

/* Goes on until it is done. What nobody offers goes if an earlier round, some seconds ago, has missed it, too. */
static void remove_missing(struct pulled_service *s)
{
    struct config_offer *o = &s->offer;
    uint64_t now = s->o->timers->now_us;
    s->state = PULL_REMOVING;
    if (s->doubt && now - s->doubt_us >= pull_second_look_ms(s) * 1000) {
        size_t removed = config_db_sweep_some(o->db, o->source_key, s->doubt, OFFER_SLICE);
        o->removed += (uint32_t)removed;
        if (removed == OFFER_SLICE) {
            pull_step_in(s, 0);
            return;
        }
        s->doubt = 0;
    }
    if (!config_db_misses(o->db, o->source_key, o->mark)) {
        s->doubt = 0;
    } else if (!s->doubt) {
        s->doubt = o->mark;
        s->doubt_us = now;
    }
    offer_done(s);
}

/* Takes a slice of this node's list, or of another one's. */
static void store_some(struct pulled_service *s)
{
    if (config_offer_step(s->state == PULL_KEEPING ? &s->other : &s->offer, OFFER_SLICE))
        look_for_missing(s);
    else
        pull_step_in(s, 0);
}

/* An answer that is no list says nothing. */
static void on_other(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->other = (struct config_offer){
        .db = s->o->store->db, .service = s->config.service, .source_key = s->config.service, .keeps = true};
    if (outcome != CALL_RETURN || !pull_accept_list(s, value) ||
        config_offer_begin(&s->other, buf_slice(&s->list)) != BG_OK) {
        look_for_missing(s);
        return;
    }
    s->state = PULL_KEEPING;
    store_some(s);
}

/* The other nodes are asked in turn, until what was missing has been found with them. */
static void look_for_missing(struct pulled_service *s)
{
    enum call_outcome why;
    s->state = PULL_OTHERS;
    while (config_db_misses(s->o->store->db, s->config.service, s->offer.mark) &&
           s->others_asked + 1 < s->asked->count) {
        uint32_t i = (pull_node_index(s) + ++s->others_asked) % s->asked->count;
        s->call = pull_send(s, s->asked->nodes[i], s->config.module, s->config.function, &s->args, on_other, &why);
        if (s->call != HANDLE_NONE)
            return;
    }
    remove_missing(s);
}

void pull_store_begin(struct pulled_service *s)
{
    s->offer = (struct config_offer){
        .service = s->config.service,
        .source_key = s->config.service,
        .source = CONFIG_PULL,
        .origin = pull_node(s),
        .node = pull_node(s),
        .module_good = module_good,
        .ctx = s,
    };
    s->losses = config_db_losses(s->o->store->db);
    if (offer_store_begin(s->o->store, &s->offer, buf_slice(&s->list)) != BG_OK) {
        pull_set_error(s, "more than 65536 configs", CALL_RETURN, SLICE_NONE);
        pull_fail(s);
        return;
    }
    s->state = PULL_STORING;
    store_some(s);
}

void pull_store_go_on(struct pulled_service *s)
{
    if (s->state == PULL_REMOVING)
        remove_missing(s);
    else
        store_some(s);
}
