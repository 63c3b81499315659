/*
 * config_push.c: how a push is taken: read, checked, stored. A large one is taken some functions at a time, in later
 * turns of the loop, one push after the other in the order in which they came; a small one at once unless one is under
 * way.
 *
 * Invariants: a push ends in one of three answers, whatever came (S-012), and has exactly one; until it is accepted,
 * all that is asked about its service is answered as before it, and if it is not accepted nothing has changed. Between,
 * the store holds a mixture of old and new functions, each whole; requests go on meanwhile. The one who pushes may go:
 * what it has sent is taken all the same, as by a process that had read the message.
 */
#include "config_receiver_internal.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/conditions.h"
#include "base/log.h"
#include "cluster/discovery/node_pattern.h"
#include "cluster/dist/dist_link.h"
#include "functions/rules/telemetry.h"

enum {
    INVALID_SHOWN_MAX = 100,
    AT_ONCE_BYTES = 32 * 1024,  /* of a push that is taken without waiting: some 0.5 ms */
    NODES_TIMEOUT_US = 5000000,
    SETTLE_US = 1000000,        /* what the node of a push that was restored or passed on may take to connect */
    DIAL_US = 10000000,         /* time for which the node of another member's push is not forgotten */
    NODE_ATOM_MAX = 256,
    COUNTER_DIGITS_MAX = 5,     /* A longer number may be a hash. */
    JOBS_MAX = 64,              /* pushes that wait */
    JOBS_BYTES_MAX = 128 * 1024 * 1024
};

/* ---- who may push ---- */

static bool node_fits(const struct push_rule *rule, struct slice node)
{
    for (uint32_t i = 0; i < rule->nodes_count; i++)
        if (node_glob(rule->nodes[i], node))
            return true;
    return false;
}

static bool nodes_fit(const struct push_rule *rule, const struct pushed *p)
{
    for (uint32_t i = 0; i < p->nodes->count; i++)
        if (!node_fits(rule, p->nodes->nodes[i]))
            return false;
    return true;
}

/* Several rows may name one service: one that allows is enough. */
static bool is_allowed(const struct config_receiver *r, const struct pushed *p)
{
    for (uint32_t i = 0; i < r->o.allow_count; i++)
        if (node_glob(r->o.allow[i].service, p->config.service) && nodes_fit(&r->o.allow[i], p))
            return true;
    return !r->o.allow;
}

/* S-022. */
static bool token_is_good(const struct config_receiver *r, struct slice token)
{
    struct term_reader reader = term_reader(token);
    struct slice bytes;
    bool binary = term_read_binary(&reader, &bytes) == BG_OK;
    if (!r->token)
        return binary || term_is_nil(token);
    return binary && slice_eq_secret(bytes, r->o.token);
}

/* ---- answers ---- */

static void put_skipped(struct buf *out)
{
    term_put_tuple(out, 3);
    term_put_atom(out, "ok");
    term_put_atom(out, "skipped");
    term_put_atom(out, "version_matches");
}

/* {error, {Tag, ...: the list follows. */
static void put_error_list(struct buf *out, const char *tag, uint32_t n)
{
    term_put_tuple(out, 2);
    term_put_atom(out, "error");
    term_put_tuple(out, 2);
    term_put_atom(out, tag);
    term_put_list(out, n);
}

static void put_problems(struct buf *out, const char *const *problems, uint32_t n)
{
    put_error_list(out, "validation_failed", n);
    for (uint32_t i = 0; i < n; i++)
        term_put_text(out, problems[i]);
    term_put_nil(out);
}

/* Every config is invalid, or this would not be the answer. */
static void put_all_invalid(struct buf *out, struct slice list)
{
    struct term_reader r = term_reader(list);
    struct slice item;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK)
        n = 0;
    n = n < INVALID_SHOWN_MAX ? n : INVALID_SHOWN_MAX;
    put_error_list(out, "all_invalid", n);
    for (uint32_t i = 0; i < n && term_skip(&r, &item) == BG_OK; i++)
        push_config_put_invalid(item, out);
    if (n > 0)
        term_put_nil(out);
}

/* ---- one push ---- */

enum push_state { PUSH_CHECKING, PUSH_STORING, PUSH_DONE };

struct push {
    struct list all; /* in the receiver's jobs; unlinked while it is taken at once */
    struct config_receiver *r;
    enum push_state state;
    struct push_config config; /* what is shown in the log; of now->term once that is there */
    struct slice node; /* who pushes */
    char *node_text;
    bool force;
    bool token_good;
    bool accepted; /* or skipped */
    bool replaces; /* a standby, or a push of the known version after its first node has left (N-048) */
    bool restored; /* from the snapshot, while no node is connected yet */
    bool joins;    /* restored, and the term is that of another node */
    bool is_copy;  /* of another member's push */
    bool is_later; /* with is_standby: a later push than the one that serves */
    bool only_joins;       /* as in struct push_copy, like the next three */
    bool is_late;
    bool is_standby;
    bool only_upgrades;
    bool checks_downgrade; /* although it is forced */
    struct pushed *now; /* what stands for it once it is accepted */
    struct push_check check;
    struct config_offer offer;
    char source[PUSH_SOURCE_MAX];
    struct buf answer;
    config_push_done_fn *done; /* NULL: nobody waits, the caller reads answer */
    void *ctx;
    uint64_t tag;
    size_t bytes; /* as it came */
};

/* What is not the keyword list [{force, true}] forces nothing. */
static bool reads_force(struct slice options)
{
    struct term_reader r = term_reader(options);
    uint32_t n = 0, arity;
    struct slice item;
    if (term_read_list(&r, &n) != BG_OK)
        return false;
    for (uint32_t i = 0; i < n && term_skip(&r, &item) == BG_OK; i++) {
        struct term_reader pair = term_reader(item);
        if (term_read_tagged(&pair, "force", &arity) == BG_OK && arity == 2)
            return term_read_is_atom(&pair, "true");
    }
    return false;
}

/* The end of a push that the gateway makes itself, of a standby. */
static void answer_nobody(void *ctx, uint64_t tag, struct slice answer)
{
    (void)ctx;
    (void)tag;
    (void)answer;
}

static size_t kept_without(const struct push *p, const struct pushed *old)
{
    return p->r->kept_bytes - (old ? old->term.len : 0);
}

/* What the service pushed before, or NULL. */
static struct pushed *old_of(const struct push *p)
{
    struct pushed *old = map_get(&p->r->services, p->config.service);
    return old != p->now ? old : NULL;
}

static void log_accepted(const struct push *p)
{
    const struct config_offer *o = &p->offer;
    log_info("config", "functions pushed", "service=%s node=%s version=%s count=%u refused=%u removed=%u",
             log_text(p->config.service), log_text(p->node), log_text(p->config.version), o->stored, o->refused,
             o->removed);
    if (o->refused > 0)
        log_limited(LOG_WARNING, "config", "functions refused",
                    "service=%s node=%s refused=%u first=%s reason=%s hint=\"all of them and their reasons: "
                    "beamgate ctl failed; the service was told that its push is accepted\"",
                    log_text(p->config.service), log_text(p->node), o->refused, log_text(slice_str(o->first_type)),
                    log_text(slice_str(o->first_reason)));
}

/* O-024. */
static void tell_accepted(const struct push *p)
{
    struct telemetry *t = p->r->o.store->telemetry;
    struct buf *b = telemetry_begin(t, TELEMETRY_PUSH);
    if (!b)
        return;
    telemetry_put_number(b, "count", p->offer.stored);
    term_put_map(b, 2);
    telemetry_put_text(b, "service", p->config.service);
    telemetry_put_text(b, "version", p->config.version);
    telemetry_end(t);
}

static void refuse(struct push *p, const char *reason, bool answered)
{
    struct pushed *old = p->is_copy ? old_of(p) : NULL;
    if (old)
        old->has_refused = true;
    if (!answered)
        push_put_pair(&p->answer, "error", reason);
    metric_inc(p->r->o.store->metrics, METRIC_PUSHES_REFUSED);
    condition_set(CONDITION_PUSH, p->config.service, slice_str(reason));
    telemetry_tell_config_error(p->r->o.store->telemetry, TELEMETRY_PUSH_REJECTED, p->config.service, "invalid_request",
                                reason);
    log_limited(LOG_WARNING, "config", "push refused", "service=%s node=%s reason=%s first=%s first_reason=%s",
                log_text(p->config.service), log_text(p->node), reason, log_text(slice_str(p->offer.first_type)),
                log_text(slice_str(p->offer.first_reason)));
    p->state = PUSH_DONE;
}

/* ---- storing ---- */

/* The record takes its place, or has it: once the functions are in the store, nothing can fail. */
static bool reserve_place(struct push *p, const struct pushed *old)
{
    p->now->taking = true;
    return old || map_put(&p->r->services, p->now->config.service, p->now) == BG_OK;
}

static void give_up_place(struct push *p)
{
    if (map_get(&p->r->services, p->config.service) == p->now)
        map_del(&p->r->services, p->config.service);
}

/* S-024, S-025. */
static void begin_store(struct push *p)
{
    p->now->pulled = pushed_may_pull(p->now);
    p->offer = (struct config_offer){
        .service = p->config.service,
        .source_key = pushed_source_key(p->config.service, p->now->pulled, p->source),
        .source = CONFIG_PUSH,
        .origin = p->node,
        .replaces = !p->now->pulled, /* pulls ask the service's other nodes first */
    };
    p->state = PUSH_STORING;
    if (offer_store_begin(p->r->o.store, &p->offer, p->config.field[PUSH_FUN_CONFIGS]) != BG_OK) {
        give_up_place(p);
        refuse(p, "validation_failed", false);
    }
}

/* Nothing could be stored: as if there had been no push. */
static void none_stored(struct push *p)
{
    give_up_place(p);
    if (p->offer.denied > 0) {
        refuse(p, "batch_add_failed", false);
        return;
    }
    put_all_invalid(&p->answer, p->config.field[PUSH_FUN_CONFIGS]);
    refuse(p, "all_invalid", true);
}

/* A node that has pushed may connect after the gateway has restored its push. */
static void on_node(void *owner, uint32_t index, bool up, struct dist_link *link)
{
    struct pushed *p = owner;
    standbys_note_link(p, p->nodes->nodes[index], up, link ? dist_link_creation(link) : 0);
    if (!up)
        return;
    config_push_replace(p->r, p);
    config_push_ask_nodes(p);
}

static void on_settled(struct timer *t)
{
    struct pushed *p = container_of(t, struct pushed, settle);
    if (offer_store_node_serves(p->r->o.store, pushed_origin(p)))
        standbys_forget_old(p);
    config_push_replace(p->r, p);
}

static void on_dialled(struct timer *t)
{
    struct pushed *p = container_of(t, struct pushed, dialled);
    if (offer_store_node_serves(p->r->o.store, pushed_origin(p)))
        standbys_forget_old(p);
}

void config_push_settle(struct pushed *p)
{
    if (!p->r->o.timers)
        return;
    p->settle.fn = on_settled;
    p->dialled.fn = on_dialled;
    timer_arm_in(p->r->o.timers, &p->settle, SETTLE_US);
    if (standbys_are_dialled(p))
        timer_arm_in(p->r->o.timers, &p->dialled, DIAL_US);
}

static void take_over(const struct push *p, struct pushed *old)
{
    struct pushed *now = p->now;
    if (!p->replaces)
        now->rank = ++p->r->last_rank;
    pushed_take_over(now, old, p->restored && !now->pulled);
    if (!old)
        return;
    standbys_take_over(now, old);
    now->has_refused = p->replaces && old->has_refused;
    if (now->standbys && (now->standbys->rank < now->rank || p->is_standby || p->is_late))
        config_push_settle(now);
    if (now->rank < old->rank)
        log_warning("config", "an older push serves, since the functions of the last one have no node",
                    "service=%s version=%s node=%s lost_version=%s lost_node=%s", log_text(now->config.service),
                    log_text(now->config.version), log_text(p->node), log_text(old->config.version),
                    log_text(pushed_origin(old)));
}

/* W-2654. The node of an old push may be gone for good. */
static void prefer_pusher(const struct push *p, const struct pushed *old)
{
    if (!p->now->pulled)
        return;
    config_puller_note_push(p->r->o.puller, p->config.service, p->node,
                            old && !slice_eq(old->config.version, p->config.version));
    if (p->replaces)
        config_puller_prefer_also(p->r->o.puller, p->config.service, p->node, false);
    else
        config_puller_prefer(p->r->o.puller, p->config.service, p->is_copy ? p->node : SLICE_NONE, SLICE_NONE,
                             p->is_late || p->restored ? SETTLE_US : PUSH_LINK_WAIT_US);
}

/* S-026, S-027. The functions are in the store; the new record stands in the place of the old one. */
static void accepted(struct push *p)
{
    struct config_receiver *r = p->r;
    struct pushed *old = old_of(p), *now = p->now;
    if (now->pulled != pushed_may_pull(now)) { /* an operator's pull has come or gone meanwhile */
        begin_store(p);
        return;
    }
    now->taking = false;
    now->is_stale = p->is_late || p->done == answer_nobody;
    if (old) { /* one goes before the other comes: takes no memory */
        map_del(&r->services, old->config.service);
        int rc = map_put(&r->services, now->config.service, now);
        assert_always(rc == BG_OK);
    }
    r->kept_bytes = kept_without(p, old) + now->term.len;
    take_over(p, old);
    if (old && old->pulled != now->pulled)
        p->offer.removed += pushed_remove_functions(r, now->config.service, old->pulled);
    pushed_follow_pull(r, now);
    prefer_pusher(p, old);
    now->nodes->is_pushed = true;
    node_set_start(now->nodes, r->o.nodes, NULL);
    node_set_watch(now->nodes, on_node, now);
    config_push_ask_nodes(now);
    pushed_changed(r);
    metric_inc(r->o.store->metrics, p->replaces ? METRIC_PUSHES_SKIPPED : METRIC_PUSHES);
    condition_clear(CONDITION_PUSH, p->config.service);
    log_accepted(p);
    offer_store_end(r->o.store, &p->offer, true);
    tell_accepted(p);
    if (p->replaces)
        put_skipped(&p->answer);
    else
        push_put_pair(&p->answer, "ok", "accepted");
    pushed_free(old);
    p->now = NULL;
    p->accepted = true;
    p->state = PUSH_DONE;
}

/* The node serves what is here, too: it can be asked when the others are away, and its FunConfigs can replace theirs. */
static void skip(struct push *p, struct pushed *old)
{
    pushed_join(p->r, old, p->node);
    if (!p->joins)
        config_puller_note_push(p->r->o.puller, p->config.service, p->node, false);
    if (old->pulled && !p->joins)
        config_puller_prefer_also(p->r->o.puller, p->config.service, p->node,
                                  p->is_copy && !offer_store_node_serves(p->r->o.store, p->node));
    if (!p->joins && !slice_eq(p->node, pushed_origin(old))) {
        standby_keep(old, p->node, p->now);
        pushed_changed(p->r);
    }
    metric_inc(p->r->o.store->metrics, METRIC_PUSHES_SKIPPED);
    condition_clear(CONDITION_PUSH, p->config.service);
    put_skipped(&p->answer);
    p->accepted = true;
    p->state = PUSH_DONE;
}

/* A function that names the nodes falls under the same rules as that of a FunConfig (S-083). */
static bool may_ask_nodes(const struct push *p)
{
    struct mfa mfa;
    struct arena memory;
    arena_init(&memory);
    bool allowed = !push_config_nodes_function(&p->config, &memory, &mfa) || mfa_rules_allow_nodes(p->r->o.store->rules, &mfa);
    arena_fini(&memory);
    return allowed;
}

/* Why the sender may not push this service; NULL: it may. The token comes first, so that whoever has none learns nothing of
 * what is here. */
static const char *sender_refusal(struct push *p)
{
    if (p->r->o.disabled)
        return "push_disabled";
    if (!p->token_good)
        return "invalid_push_token";
    if (!may_ask_nodes(p))
        return "mfa_not_allowed";
    if (!pushed_find_nodes(p->r, p->now, p->node))
        return "out_of_memory";
    return is_allowed(p->r, p->now) ? NULL : "push_not_allowed";
}

/* Why there is no room for it; NULL: there is, and it is kept free. */
static const char *room_refusal(struct push *p, struct pushed *old)
{
    if (!old && p->r->services.count >= p->r->o.max_services)
        return "too_many_services";
    if (kept_without(p, old) + p->now->term.len > PUSH_KEPT_BYTES_MAX)
        return "too_many_pushed_bytes";
    return reserve_place(p, old) ? NULL : "out_of_memory";
}

/* S-034. */
static bool is_downgrade(const struct push *p, const struct pushed *old)
{
    return p->r->o.rejects_downgrades && old && (!p->force || p->checks_downgrade) && !p->restored &&
           (!p->replaces || (p->is_standby && p->checks_downgrade)) &&
           version_is_downgrade(old->config.version, p->config.version);
}

static bool may_be_hash(struct slice version)
{
    for (size_t i = 0; i < version.len; i++)
        if (!isxdigit((unsigned char)version.ptr[i]))
            return false;
    return version.len > COUNTER_DIGITS_MAX;
}

/* W-2652. */
static bool is_upgrade(const struct push *p, const struct pushed *old)
{
    return !may_be_hash(old->config.version) && !may_be_hash(p->config.version) &&
           version_is_upgrade(old->config.version, p->config.version);
}

/* W-2651. The push takes the place of its own node's last one, and of no other. */
static void judge_standby(struct push *p, struct pushed *old)
{
    p->now->rank = standby_rank(old, p->config.version);
    if (p->is_later && p->now->rank < old->rank)
        p->now->rank = ++p->r->last_rank;
    p->replaces = slice_eq(p->node, pushed_origin(old));
    const char *why = sender_refusal(p);
    if (!why && p->replaces)
        why = is_downgrade(p, old) ? "version_downgrade" : room_refusal(p, old);
    if (why)
        refuse(p, why, false);
    else if (p->replaces)
        begin_store(p);
    else
        skip(p, old);
}

static void judge(struct push *p)
{
    struct pushed *old = old_of(p);
    const struct offer_store *store = p->r->o.store;
    const struct standby *standby = old && p->done == answer_nobody ? standby_needed(old) : NULL;
    if (p->is_copy && p->r->o.timers)
        p->now->dial_until_us = p->r->o.timers->now_us + DIAL_US;
    if (p->only_upgrades && old && !is_upgrade(p, old)) {
        p->only_joins = true;
        p->force = false;
    }
    bool is_same = old && !p->force && slice_eq(old->config.version, p->config.version);
    if (p->done == answer_nobody && !(standby && slice_eq(standby->node, p->node) &&
                                      slice_eq(standby->version, p->config.version))) {
        p->state = PUSH_DONE; /* another push or a delete came first */
        return;
    }
    if (p->is_standby && old && !old->pulled && !is_same) {
        judge_standby(p, old);
        return;
    }
    if (p->only_joins && !is_same) {
        p->state = PUSH_DONE;
        return;
    }
    p->replaces = standby || (is_same && !p->restored && !offer_store_node_serves(store, pushed_origin(old)) &&
                              offer_store_node_serves(store, p->node));
    if (p->replaces)
        p->now->rank = standby ? standby->rank : old->rank;
    is_same = is_same && !p->replaces;
    const char *why = sender_refusal(p);
    if (!why && is_downgrade(p, old))
        why = "version_downgrade";
    if (!why && !is_same)
        why = room_refusal(p, old);
    if (why)
        refuse(p, why, false);
    else if (is_same)
        skip(p, old);
    else
        begin_store(p);
}

/* F-091. */
static void check_done(struct push *p)
{
    if (p->check.count == 0) {
        judge(p);
        return;
    }
    put_problems(&p->answer, p->check.problems, p->check.count);
    slice_cstr(slice_str(p->check.problems[0]), p->offer.first_reason, sizeof(p->offer.first_reason));
    refuse(p, "validation_failed", true);
}

/* Some functions further. */
static void step(struct push *p, uint32_t max)
{
    if (p->state == PUSH_CHECKING && push_check_step(&p->check, max))
        check_done(p);
    else if (p->state == PUSH_STORING && config_offer_step(&p->offer, max)) {
        if (p->offer.stored > 0)
            accepted(p);
        else
            none_stored(p);
    }
}

/* ---- life of a push ---- */

static void push_free(struct push *p)
{
    pushed_free(p->now);
    buf_fini(&p->answer);
    free(p->node_text);
    free(p);
}

/* Everything that it needs later is copied. NULL without memory. */
static struct push *push_new(struct config_receiver *r, const struct push_config *from, struct slice node)
{
    struct push *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    p->r = r;
    list_init(&p->all);
    buf_init(&p->answer, 0);
    p->now = calloc(1, sizeof(*p->now));
    p->node_text = slice_dup(node);
    if (p->now) {
        p->now->r = r;
        buf_init(&p->now->term, 0);
        push_config_put(from, &p->now->term, &p->now->config);
    }
    if (!p->now || !p->node_text || !buf_ok(&p->now->term)) {
        push_free(p);
        return NULL;
    }
    p->node = slice_make(p->node_text, node.len);
    return p;
}

/* NULL when the answer is in out already. */
static struct push *begin(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                          struct buf *out)
{
    struct push refused = {.r = r, .node = node};
    struct push_config from;
    const char *reason = "invalid_push_config_data";
    struct push *p = NULL;
    if (push_config_read(&from, config)) {
        reason = "out_of_memory";
        p = push_new(r, &from, node);
    }
    if (!p) {
        push_put_pair(out, "error", reason);
        refuse(&refused, reason, true);
        return NULL;
    }
    p->force = reads_force(options);
    p->token_good = token_is_good(r, from.field[PUSH_PUSH_TOKEN]);
    push_check_begin(&p->check, &p->now->config);
    p->config = p->now->config;
    return p;
}

static void run_to_end(struct push *p)
{
    while (p->state != PUSH_DONE)
        step(p, UINT32_MAX);
}

/* ---- several ---- */

static void take_off(struct push *p)
{
    list_remove(&p->all);
    p->r->jobs_count--;
    p->r->jobs_bytes -= p->bytes;
}

static struct push *first_job(const struct config_receiver *r)
{
    return list_empty(&r->jobs) ? NULL : container_of(r->jobs.next, struct push, all);
}

/* The answer goes out when the push is off the list: whoever hears it may push again. */
static void job_done(struct push *p)
{
    take_off(p);
    p->done(p->ctx, p->tag, buf_slice(&p->answer));
    push_free(p);
}

static void next_step(struct config_receiver *r)
{
    /* Without memory for a timer the pushes would wait for ever: then they are taken now. */
    if (first_job(r) && timer_arm_in(r->o.timers, &r->step, 0) != BG_OK)
        config_push_finish(r);
}

static void on_step(struct timer *t)
{
    struct config_receiver *r = container_of(t, struct config_receiver, step);
    struct push *p = first_job(r); /* NULL when all have been finished meanwhile */
    if (p)
        step(p, OFFER_SLICE);
    if (p && p->state == PUSH_DONE)
        job_done(p);
    next_step(r);
}

void config_push_finish(struct config_receiver *r)
{
    for (struct push *p; (p = first_job(r));) {
        run_to_end(p);
        job_done(p);
    }
}

void config_push_drop(struct config_receiver *r)
{
    for (struct push *p; (p = first_job(r));) {
        if (p->state == PUSH_STORING)
            give_up_place(p);
        take_off(p);
        push_free(p);
    }
    if (r->o.timers)
        timer_disarm(r->o.timers, &r->step);
}

void config_receiver_push(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                          struct buf *out)
{
    config_push_finish(r);
    struct push *p = begin(r, config, options, node, out);
    if (!p)
        return;
    run_to_end(p);
    buf_add_slice(out, buf_slice(&p->answer));
    push_free(p);
}

/* The first name of a text of names with blanks between, which is taken off it. */
static struct slice take_name(struct slice *names)
{
    const char *blank = names->len ? memchr(names->ptr, ' ', names->len) : NULL;
    struct slice name = slice_make(names->ptr, blank ? (size_t)(blank - names->ptr) : names->len);
    size_t used = name.len + (blank != NULL);
    *names = slice_make(names->ptr + used, names->len - used);
    return name;
}

/* Its token was good when it was accepted; what else is asked of a push is asked again. */
static bool restore(struct config_receiver *r, struct slice config, struct slice node, bool joins, bool force, struct buf *out)
{
    struct push *p = begin(r, config, SLICE_NONE, node, out);
    if (!p)
        return false;
    p->token_good = p->restored = true;
    p->joins = joins;
    p->force = force;
    run_to_end(p);
    bool taken = p->accepted;
    push_free(p);
    return taken;
}

/* Those that pushed the same after the first only join it. */
bool config_receiver_restore(struct config_receiver *r, struct slice config, struct slice nodes, bool force)
{
    struct buf out;
    buf_init(&out, 0);
    bool taken = restore(r, config, take_name(&nodes), false, force, &out);
    while (taken && nodes.len > 0)
        restore(r, config, take_name(&nodes), true, false, &out);
    buf_fini(&out);
    return taken;
}

bool config_receiver_waits(const struct config_receiver *r, struct slice config)
{
    return r->o.timers && (config.len > AT_ONCE_BYTES || r->jobs_count > 0);
}

static void take_later(struct push *p, size_t bytes, config_push_done_fn *done, void *ctx, uint64_t tag)
{
    struct config_receiver *r = p->r;
    p->done = done;
    p->ctx = ctx;
    p->tag = tag;
    p->bytes = bytes;
    list_append(&r->jobs, &p->all);
    r->jobs_count++;
    r->jobs_bytes += p->bytes;
    r->step.fn = on_step;
    next_step(r);
}

bool config_receiver_push_later(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                                struct buf *out, config_push_done_fn *done, void *ctx, uint64_t tag)
{
    struct push refused = {.r = r, .node = node};
    if ((r->jobs_count >= JOBS_MAX && done != answer_nobody) || r->jobs_bytes + config.len > JOBS_BYTES_MAX) {
        push_put_pair(out, "error", "too_many_pushes");
        refuse(&refused, "too_many_pushes", true);
        return false;
    }
    struct push *p = begin(r, config, options, node, out);
    if (!p)
        return false;
    p->token_good = p->token_good || done == answer_nobody; /* it was good when the push was skipped */
    take_later(p, config.len, done, ctx, tag);
    return true;
}

/* ---- pushes of a fleet ---- */

void config_receiver_put_copy(const struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                              struct buf *out)
{
    config_receiver_put_shared(r, config, node, out);
    term_put_atom(out, r->o.rejects_downgrades || reads_force(options) ? "true" : "false");
}

void config_push_restore_record(struct config_receiver *r, struct slice config, struct slice nodes, uint32_t creation,
                                bool is_later)
{
    struct buf refusal = {0}; /* it is in the log */
    struct push *p = begin(r, config, SLICE_NONE, take_name(&nodes), &refusal);
    if (p) {
        p->token_good = p->restored = p->is_copy = p->is_late = true;
        p->is_standby = p->is_later = is_later;
        p->now->creation = creation;
        run_to_end(p);
        while (p->accepted && nodes.len > 0)
            restore(r, config, take_name(&nodes), true, false, &refusal);
        push_free(p);
    }
    buf_fini(&refusal);
}

bool config_receiver_take_copy(struct config_receiver *r, const struct push_copy *copy, config_push_done_fn *done, void *ctx)
{
    struct buf refusal = {0}; /* it is in the log */
    struct push *p = begin(r, copy->config, SLICE_NONE, copy->node, &refusal);
    buf_fini(&refusal);
    if (!p)
        return false;
    p->token_good = p->is_copy = true;
    p->restored = copy->is_restored;
    p->is_late = copy->is_late;
    p->only_joins = copy->only_joins && !copy->may_be_accepted;
    p->is_standby = copy->is_standby;
    p->only_upgrades = copy->only_upgrades;
    p->force = !copy->only_joins;
    p->checks_downgrade = !copy->may_downgrade;
    if (!copy->is_restored && config_receiver_waits(r, copy->config)) {
        take_later(p, copy->config.len, done, ctx, 0);
        return r->jobs_count > 0;
    }
    config_push_finish(r);
    run_to_end(p);
    const struct pushed *now = copy->is_standby && p->accepted ? old_of(p) : NULL;
    if (now) { /* Another node may have the later version, or this one may be the only one that is connected. */
        config_push_replace(r, now);
        config_push_finish(r);
    }
    push_free(p);
    return false;
}

/* ---- following the nodes ---- */

bool config_receiver_replacing(const struct config_receiver *r, struct slice service)
{
    for (const struct list *it = r->jobs.next; it != &r->jobs; it = it->next) {
        const struct push *p = container_of(it, struct push, all);
        if (p->done == answer_nobody && (!service.ptr || slice_eq(p->config.service, service)))
            return true;
    }
    const struct pushed *p = service.ptr ? map_get(&r->services, service) : NULL;
    if (service.ptr)
        return p && timer_armed(&p->settle);
    for (size_t pos = 0; (p = map_next(&r->services, &pos, NULL));)
        if (timer_armed(&p->settle) && !offer_store_node_serves(r->o.store, pushed_origin(p)))
            return true;
    return false;
}

void config_push_replace(struct config_receiver *r, const struct pushed *p)
{
    const struct standby *s = r->o.timers ? standby_needed(p) : NULL;
    struct buf refusal; /* it is in the log */
    if (!s)
        return;
    buf_init(&refusal, 0);
    config_receiver_push_later(r, s->term, SLICE_NONE, s->node, &refusal, answer_nobody, NULL, 0);
    buf_fini(&refusal);
}

static bool may_serve(const struct config_receiver *r, const struct pushed *p, struct slice node)
{
    for (uint32_t i = 0; i < r->o.allow_count; i++)
        if (node_glob(r->o.allow[i].service, p->config.service) && node_fits(&r->o.allow[i], node))
            return true;
    return !r->o.allow;
}

/* The nodes of the answer join the service as later pushers do. */
static void on_nodes(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pushed *p = owner;
    struct term_reader list = term_reader(value);
    struct slice item, node;
    uint32_t n = 0;
    (void)tag;
    p->question = HANDLE_NONE;
    if (outcome != CALL_RETURN || term_read_list(&list, &n) != BG_OK) {
        log_limited(LOG_WARNING, "config", "the function that names the nodes of a pushed service gave no list", "service=%s",
                    log_text(p->config.service));
        return;
    }
    for (n = n < PUSHERS_MAX ? n : PUSHERS_MAX; n > 0 && term_skip(&list, &item) == BG_OK; n--)
        if (!term_is_nil(item) && term_text(item, &node) && node.len < NODE_ATOM_MAX && memchr(node.ptr, '@', node.len) &&
            !slice_eq(node, p->r->o.self) && may_serve(p->r, p, node))
            pushed_join(p->r, p, node);
}

void config_push_ask_nodes(struct pushed *p)
{
    const struct call_ops *call = &p->r->o.store->call;
    struct mfa mfa;
    struct arena memory;
    enum call_outcome why;
    arena_init(&memory);
    bool wanted = call->ask && push_config_nodes_function(&p->config, &memory, &mfa);
    for (uint32_t i = 0; wanted && p->question == HANDLE_NONE && i < p->nodes->count; i++) {
        struct slice node = p->nodes->nodes[i];
        struct buf *out =
            call->node_up(call->ctx, node) ? call->ask(call->ctx, node, mfa.module, mfa.function, mfa.args_count, &why) : NULL;
        if (!out)
            continue;
        buf_add_slice(out, mfa.args);
        p->question = call->commit(call->ctx, NODES_TIMEOUT_US, on_nodes, p, 0);
    }
    arena_fini(&memory);
}
