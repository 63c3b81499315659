/*
 * config_push.c: how a push is taken: read, checked, stored. A large one is taken some functions at a time, in later
 * turns of the loop, one push after the other in the order in which they came; a small one at once unless one is under
 * way.
 *
 * Invariants: a push ends in one of three answers, whatever came (S-012), and has exactly one; until it is accepted,
 * all that is asked about its service is answered as before it, and if it is not accepted nothing has changed. It is
 * answered when its functions serve; requests go on meanwhile. The one who pushes may go:
 * what it has sent is taken all the same, as by a process that had read the message.
 */
#include "config_receiver_internal.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/conditions.h"
#include "base/log.h"
#include "base/text.h"
#include "functions/rules/telemetry.h"

enum {
    INVALID_SHOWN_MAX = 100,
    AT_ONCE_BYTES = 32 * 1024,  /* of a push that is taken without waiting: some 0.5 ms */
    SETTLE_US = 1000000,        /* what the node of a push that is repeated at a start may take to connect */
    COUNTER_DIGITS_MAX = 5,     /* A longer number may be a hash. */
    JOBS_MAX = 64,              /* pushes that wait */
    JOBS_BYTES_MAX = 128 * 1024 * 1024
};

/* ---- who may push ---- */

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

enum push_state { PUSH_CHECKING, PUSH_READING, PUSH_STORING, PUSH_DONE };

struct push {
    struct list all; /* in the receiver's jobs; unlinked while it is taken at once */
    struct config_receiver *r;
    enum push_state state;
    struct kept_push *kept;    /* NULL once a list has it */
    struct push_config config; /* the fields, which point into kept */
    struct push_event event;
    struct push_copy copy; /* how it came; its config and node do not last */
    struct slice record;   /* the config of a record, which is taken at once; ptr NULL: a push */
    struct buf loans;      /* see struct taken_push */
    bool refuses_configs;  /* whether it is refused for its FunConfigs */
    bool force;
    bool token_good;
    struct pushed *service; /* NULL until it is let in, and after a refusal */
    struct push_check check;
    struct offer_reader offer;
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

static void log_accepted(const struct push *p)
{
    const struct offer_reader *o = &p->offer;
    log_info("config", "functions pushed", "service=%s node=%s version=%s count=%u refused=%u removed=%u",
             log_text(p->config.service), log_text(p->event.node), log_text(p->config.version), o->stored, o->refused,
             offer_service_take_removed(o->service));
    if (o->refused > 0)
        log_limited(LOG_WARNING, "config", "functions refused",
                    "service=%s node=%s refused=%u first=%s reason=%s hint=\"all of them and their reasons: "
                    "beamgate ctl failed; the service was told that its push is accepted\"",
                    log_text(p->config.service), log_text(p->event.node), o->refused, log_text(slice_str(o->first_type)),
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

/* S-201: a node that runs keeps the functions which its refused push repeats as they were. */
static void note_refusal(const struct push *p)
{
    enum { TYPES_BYTES_MAX = 16 * 1024 };
    struct offer_refusal refusal = {REFUSAL_OF_PUSH, .creation = p->event.creation};
    struct buf types = {.limit = TYPES_BYTES_MAX};
    const struct pushed *service = p->refuses_configs ? map_get(&p->r->services, p->config.service) : NULL;
    const struct offer_node *n = service ? offer_node_find(service->offers, p->event.node) : NULL;
    if (p->refuses_configs) {
        refusal.kind = REFUSAL_OF_CONFIGS;
        refusal.stamp = p->event.stamp;
    }
    if (p->check.count > 0 && pushed_start_has_offered(n, &p->event) && offer_current(n, CONFIG_PUSH)->list)
        offer_list_put_changed(offer_current(n, CONFIG_PUSH)->list, p->config.field[PUSH_FUN_CONFIGS], &types);
    if (buf_ok(&types))
        refusal.types = buf_slice(&types);
    pushed_note_refusal(p->r, p->config.service, p->event.node, refusal);
    buf_fini(&types);
}

static void refuse(struct push *p, const char *reason, bool answered)
{
    offer_list_unref(p->offer.list);
    p->offer.list = NULL;
    if (p->service && !pushed_serving(p->service) && !pushed_has_refusals(p->service))
        pushed_free(p->service);
    p->service = NULL;
    note_refusal(p);
    if (!answered)
        push_put_pair(&p->answer, "error", reason);
    metric_inc(p->r->o.store->metrics, METRIC_PUSHES_REFUSED);
    condition_set(CONDITION_PUSH, p->config.service, slice_str(reason));
    telemetry_tell_config_error(p->r->o.store->telemetry, TELEMETRY_PUSH_REJECTED, p->config.service, "invalid_request",
                                reason);
    log_limited(LOG_WARNING, "config", "push refused", "service=%s node=%s reason=%s first=%s first_reason=%s",
                log_text(p->config.service), log_text(p->event.node), reason, log_text(slice_str(p->offer.first_type)),
                log_text(slice_str(p->offer.first_reason)));
    p->state = PUSH_DONE;
}

/* ---- storing ---- */

/* S-026, S-027. */
static void stored(struct push *p)
{
    const struct offer_store *store = p->r->o.store;
    metric_inc(store->metrics, p->event.is_accepted ? METRIC_PUSHES : METRIC_PUSHES_SKIPPED);
    condition_clear(CONDITION_PUSH, p->config.service);
    p->state = PUSH_DONE;
    if (!p->event.is_accepted) {
        put_skipped(&p->answer);
        return;
    }
    log_accepted(p);
    telemetry_tell_stored(store->telemetry, p->offer.stored, p->config.service);
    tell_accepted(p);
    push_put_pair(&p->answer, "ok", "accepted");
}

/* The push that serves does not count, since an accepted one usually replaces it. */
static bool has_room(const struct push *p)
{
    const struct kept_push *serving = p->event.is_accepted ? pushed_serving(p->service) : NULL;
    size_t bytes = p->r->o.store->push_bytes - (serving ? serving->term.len : 0) + p->kept->term.len;
    return p->offer.list->push || bytes <= PUSH_KEPT_BYTES_MAX;
}

/* S-024, S-025. Nothing has changed so far, and nothing fails afterwards. */
static const char *list_refusal(struct push *p)
{
    if (!p->offer.list)
        return "out_of_memory";
    if (p->offer.stored == 0 && (p->event.is_accepted || !pushed_serving(p->service))) {
        p->refuses_configs = true;
        if (p->offer.denied == 0)
            put_all_invalid(&p->answer, p->config.field[PUSH_FUN_CONFIGS]);
        return p->offer.denied ? "batch_add_failed" : "all_invalid";
    }
    struct pushed *other;
    for (size_t pos = 0; !has_room(p) && (other = map_next(&p->r->services, &pos, NULL));)
        offer_service_make_room(other->offers);
    return has_room(p) ? NULL : "too_many_pushed_bytes";
}

static void take_list(struct push *p)
{
    struct offer_service *offers = p->service->offers;
    struct offer_list *list = p->offer.list;
    const char *why = list_refusal(p);
    if (why) {
        refuse(p, why, p->answer.len > 0);
        return;
    }
    if (!list->push) {
        struct slice nodes = p->config.field[PUSH_NODES];
        bool means_sender = nodes_term_is(nodes, p->event.node) || pushed_names_gateway(p->r, &p->config);
        offer_list_keep_push(list, p->kept, p->kept->term.len, p->config.version, means_sender ? SLICE_LIT("") : nodes);
        p->kept = NULL;
    }
    if (!pushed_serving(p->service) && pushed_may_pull(p->r, list->push))
        offer_service_set_pull_kind(offers, PULL_KIND_AFTER_PUSH);
    if (p->record.ptr)
        pushed_take_record(p->service, list, p->record);
    else
        pushed_take(p->service, &(struct taken_push){list, &p->config, &p->event, buf_slice(&p->loans)});
    p->state = PUSH_STORING;
    if (p->event.is_accepted)
        offer_service_recheck(offers);
    if (p->event.is_accepted && !p->copy.is_replaced)
        offer_service_overrule(offers, CONFIG_PUSH);
    else
        offer_service_review(offers);
    pushed_follow(p->service, p->event.is_accepted);
}

/* ---- judging ---- */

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
    return pushed_allows(p->r, p->config.service, p->event.node, &p->config) ? NULL : "push_not_allowed";
}

static bool may_be_hash(struct slice version)
{
    for (size_t i = 0; i < version.len; i++)
        if (!isxdigit((unsigned char)version.ptr[i]))
            return false;
    return version.len > COUNTER_DIGITS_MAX;
}

/* W-2652: pushes from before a fleet have no order but that of their versions. */
static void judge_adopted(struct push *p, const struct pushed *service)
{
    struct slice serving = pushed_serving(service)->config.version;
    bool is_upgrade =
        !may_be_hash(serving) && !may_be_hash(p->config.version) && version_is_upgrade(serving, p->config.version);
    const struct offer_node *n = offer_node_find(service->offers, p->event.node);
    /* Without borrowing, the node would get no calls by the push of another start. */
    bool is_of_other_start = !offers_may_be_lent(p->r->o.store) && n && offer_current(n, CONFIG_PUSH)->list &&
                             !pushed_start_has_offered(n, &p->event);
    p->event.is_accepted = is_upgrade && !p->copy.is_replaced && !is_of_other_start;
    p->event.stamp = p->event.is_accepted ? offer_current(service->offers->lead[CONFIG_PUSH], CONFIG_PUSH)->pushed_us + 1 : 0;
}

/* Digests all of a PushConfig but its FunConfigs and its sender's name. */
static uint64_t salt_of(const struct push *p)
{
    uint64_t salt = 1;
    for (unsigned i = 0; i < PUSH_FIELD_COUNT; i++)
        if (i != PUSH_FUN_CONFIGS && (i != PUSH_NODES || !nodes_term_is(p->config.field[i], p->event.node)))
            salt = salt * 31 + hash_bytes(p->config.field[i].ptr, p->config.field[i].len);
    return salt;
}

/* S-023, S-034. */
static void judge(struct push *p)
{
    struct config_receiver *r = p->r;
    const struct pushed *known = map_get(&r->services, p->config.service);
    const struct kept_push *serving = pushed_serving(known);
    const char *why = sender_refusal(p);
    bool differs = !serving || !slice_eq(serving->config.version, p->config.version);
    p->event.is_accepted = p->force || (differs && !p->copy.was_skipped);
    if (serving && p->copy.is_adopted)
        judge_adopted(p, known);
    else if (!why && serving && r->o.rejects_downgrades && !p->copy.may_downgrade &&
             version_is_downgrade(serving->config.version, p->config.version))
        why = "version_downgrade";
    if (!why && !known && r->services.count >= r->o.max_services)
        why = "too_many_services";
    p->service = why ? NULL : pushed_get(r, p->config.service);
    p->offer = (struct offer_reader){p->service ? p->service->offers : NULL, CONFIG_PUSH, p->event.node, .salt = salt_of(p)};
    p->state = PUSH_READING;
    if (!p->service || offer_reader_begin(&p->offer, p->config.field[PUSH_FUN_CONFIGS]) != BG_OK)
        refuse(p, why ? why : "out_of_memory", false);
    else if (p->event.stamp > r->clock)
        r->clock = p->event.stamp;
}

/* F-091. */
static void check_done(struct push *p)
{
    if (p->check.count == 0) {
        judge(p);
        return;
    }
    /* One invalid FunConfig without a version is enough for that, so its node is not called by an earlier one. */
    p->refuses_configs = (p->check.bad_version || p->check.other_service) && p->config.service.len > 0 &&
                         p->config.service.len <= FUN_CONFIG_NAME_MAX && !sender_refusal(p);
    put_problems(&p->answer, p->check.problems, p->check.count);
    slice_cstr(slice_str(p->check.problems[0]), p->offer.first_reason, sizeof(p->offer.first_reason));
    refuse(p, "validation_failed", true);
}

/* Some functions further, or with at_once to the end. */
static void step(struct push *p, bool at_once)
{
    if (p->state == PUSH_CHECKING && push_check_step(&p->check, at_once ? UINT32_MAX : OFFER_SLICE))
        check_done(p);
    if (p->state == PUSH_READING && offer_reader_step(&p->offer, at_once))
        take_list(p);
    if (p->state == PUSH_STORING && at_once)
        offer_service_finish(p->service->offers);
    if (p->state == PUSH_STORING && !p->service->offers->is_storing)
        stored(p);
}

/* ---- life of a push ---- */

uint64_t config_push_stamp(struct config_receiver *r)
{
    uint64_t now_us = (uint64_t)clock_wall_us();
    r->clock = now_us > r->clock ? now_us : r->clock + 1;
    return r->clock;
}

static void push_free(struct push *p)
{
    offer_list_unref(p->offer.list);
    buf_fini(&p->answer);
    buf_fini(&p->loans);
    free(p->kept);
    free(p);
}

/* Returns a copy in one block, or NULL without memory. */
static struct kept_push *keep(const struct push_config *from, struct slice node)
{
    struct buf term = {0};
    struct push_config copy;
    push_config_put(from, &term, &copy);
    struct kept_push *kept = buf_ok(&term) ? calloc(1, sizeof(*kept) + term.len + node.len) : NULL;
    if (kept) {
        char *bytes = (char *)(kept + 1);
        kept->term = slice_keep(&bytes, buf_slice(&term));
        kept->sender = slice_keep(&bytes, node);
        for (unsigned i = 0; i < PUSH_FIELD_COUNT; i++)
            kept->config.field[i] = slice_make(kept->term.ptr + (copy.field[i].ptr - (char *)term.data), copy.field[i].len);
    }
    buf_fini(&term);
    return kept;
}

/* NULL when the answer is in out already. */
static struct push *begin(struct config_receiver *r, const struct push_copy *copy, bool force, struct buf *out)
{
    struct push_config from;
    bool is_config = push_config_read(&from, copy->config);
    struct kept_push *kept = is_config ? keep(&from, copy->node) : NULL;
    struct push *p = kept ? malloc(sizeof(*p)) : NULL;
    if (!p) {
        const char *reason = is_config ? "out_of_memory" : "invalid_push_config_data";
        push_put_pair(out, "error", reason);
        refuse(&(struct push){.r = r, .event.node = copy->node}, reason, true);
        free(kept);
        return NULL;
    }
    *p = (struct push){.r = r, .kept = kept, .copy = *copy, .force = force};
    p->event = (struct push_event){kept->sender, .is_late = copy->is_late};
    p->event.grace_us = copy->is_restored ? SETTLE_US : copy->is_late ? 0 : OFFER_GRACE_US;
    if (!pushed_read_stamp(copy->config, &p->event)) {
        p->event.stamp = copy->stamp ? copy->stamp : config_push_stamp(r);
        p->event.creation = copy->stamp ? 0 : call_node_state(&r->o.store->call, copy->node).creation;
        if (copy->stamp && !offers_may_be_lent(r->o.store))
            p->event.creation = pushed_read_start(copy->config);
    }
    buf_add_slice(&p->loans, pushed_read_loans(copy->config));
    p->token_good = copy->stamp || token_is_good(r, from.field[PUSH_PUSH_TOKEN]);
    list_init(&p->all);
    push_check_begin(&p->check, &kept->config);
    p->config = kept->config;
    return p;
}

static struct push *begin_own(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                              struct buf *out)
{
    return begin(r, &(struct push_copy){config, node, .may_downgrade = reads_force(options)}, reads_force(options), out);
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
        step(p, false);
    if (p && p->state == PUSH_DONE)
        job_done(p);
    next_step(r);
}

void config_push_finish(struct config_receiver *r)
{
    for (struct push *p; (p = first_job(r));) {
        step(p, true);
        job_done(p);
    }
}

void config_push_drop(struct config_receiver *r)
{
    for (struct push *p; (p = first_job(r));) {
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
    struct push *p = begin_own(r, config, options, node, out);
    if (!p)
        return;
    step(p, true);
    buf_add_slice(out, buf_slice(&p->answer));
    push_free(p);
}

/* In a record without holders, the nodes behind the first serve the service too. */
bool config_receiver_restore(struct config_receiver *r, struct slice config, struct slice nodes, bool force)
{
    const struct push_copy copy = {config, slice_split(&nodes, ' '), r->replay_clock + 1, .may_downgrade = true,
                                   .is_replaced = !force, .is_late = true, .is_restored = true};
    struct buf refusal = {0}; /* unread, since the log has the reason */
    config_push_finish(r);
    struct push *p = begin(r, &copy, force, &refusal);
    buf_fini(&refusal);
    if (!p)
        return false;
    r->replay_clock = p->event.stamp;
    p->record = pushed_is_record(config) ? config : SLICE_NONE;
    step(p, true);
    struct pushed *service = p->service;
    push_free(p);
    while (service && nodes.len > 0) {
        struct slice node = slice_split(&nodes, ' ');
        if (pushed_allows(r, service->offers->name, node, NULL) && node_set_add(service->named, node) == BG_OK)
            pushed_follow(service, false);
    }
    return service != NULL;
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
    struct push refused = {.r = r, .event.node = node};
    if (r->jobs_count >= JOBS_MAX || r->jobs_bytes + config.len > JOBS_BYTES_MAX) {
        push_put_pair(out, "error", "too_many_pushes");
        refuse(&refused, "too_many_pushes", true);
        return false;
    }
    struct push *p = begin_own(r, config, options, node, out);
    if (!p)
        return false;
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

bool config_receiver_take_copy(struct config_receiver *r, const struct push_copy *copy, config_push_done_fn *done, void *ctx)
{
    struct buf refusal = {0}; /* unread, since the log has the reason */
    struct push *p = begin(r, copy, !copy->was_skipped, &refusal);
    buf_fini(&refusal);
    if (!p)
        return false;
    if (!copy->is_restored && config_receiver_waits(r, copy->config)) {
        take_later(p, copy->config.len, done, ctx, 0);
        return r->jobs_count > 0;
    }
    config_push_finish(r);
    step(p, true);
    push_free(p);
    return false;
}
