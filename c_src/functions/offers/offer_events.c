/*
 * offer_events.c: see offer_events.h. The push with the later timestamp always wins, so it does not matter in which
 * order pushes arrive, or whether one arrives twice.
 */
#include "offer_internal.h"

#include <stdlib.h>

/* How long the store remembers that a nodes function has returned a node. Each request that sees the node renews this,
 * so an occasional request is enough. */
enum { NAMED_US = 120 * 1000 * 1000 };

static bool have_one_version(const struct offer_list *a, const struct offer_list *b)
{
    return a && b && slice_eq(a->version, b->version);
}

/* ---- pushes ---- */

bool offer_has_push_since(const struct offer_node *n, uint64_t stamp)
{
    const struct offer *current = offer_current(n, CONFIG_PUSH);
    return (current->list || current->lender) && current->stamp >= stamp;
}

static void lift_refusal(struct offer_node *n, const struct push_event *e)
{
    bool is_later = n->refusal.kind == REFUSAL_OF_PUSH || e->stamp > n->refusal.stamp;
    if (is_later && n->refusal.creation == e->creation)
        offer_refusal_clear(n);
}

void offer_put_push(struct offer_service *s, struct offer_node *n, struct offer with, const struct push_event *e)
{
    struct offer_pair *pair = &n->sources[CONFIG_PUSH];
    struct offer *o = with.lender ? &pair->loan : &pair->own;
    uint64_t now_us = s->store->timers->now_us;
    if (have_one_version(o->list, with.list) && o->pushed_us > with.pushed_us)
        with.pushed_us = o->pushed_us;
    with.stamp = e->stamp;
    with.taken_us = e->is_late ? 0 : now_us;
    with.is_repeated = e->is_late;
    offer_replace(o, with);
    if (!with.lender && pair->loan.stamp <= e->stamp)
        offer_replace(&pair->loan, (struct offer){0});
    n->latest = e->is_late ? CONFIG_PULL : CONFIG_PUSH;
    n->push_taken_us = with.taken_us;
    if (e->grace_us && !n->state.is_connected)
        n->state.since_us = now_us;
    if (!with.lender)
        lift_refusal(n, e);
}

void offer_push_begins(struct offer_service *s, const struct offer_list *list, const struct push_event *e)
{
    const struct offer *lead = s->lead[CONFIG_PUSH] ? offer_current(s->lead[CONFIG_PUSH], CONFIG_PUSH) : NULL;
    bool is_news = e->is_accepted && !e->is_late;
    if (is_news && lead && e->stamp > lead->pushed_us && !have_one_version(lead->list, list))
        offer_outlive_gone(s);
}

/* Returns whether the push can be ignored: it was skipped and not accepted, and the node has already offered the same
 * version since it started. */
static bool is_repetition(const struct offer_node *n, const struct offer_list *list, const struct push_event *e)
{
    const struct offer *current = offer_current(n, CONFIG_PUSH);
    bool is_same_start = !current->lender && current->start == START_TOLD && current->creation == e->creation;
    bool was_ended = n->refusal.kind == REFUSAL_OF_CONFIGS;
    return !e->is_accepted && is_same_start && !was_ended && have_one_version(current->list, list);
}

bool offer_pushed(struct offer_service *s, struct offer_list *list, const struct push_event *e, uint32_t position,
                  bool is_change)
{
    struct offer_node *n = offer_node_get(s, e->node);
    const struct offer *own = n ? &n->sources[CONFIG_PUSH].own : NULL;
    if (!n || (own->list && own->stamp >= e->stamp) || is_repetition(n, list, e))
        return false;
    const struct offer offer = {.list = list,
                                .until_us = s->store->timers->now_us + e->grace_us,
                                .creation = e->creation,
                                .position = position,
                                .start = e->creation ? START_TOLD : START_UNKNOWN,
                                .is_change = is_change};
    offer_put_push(s, n, offer, e);
    n->is_outlived = false;
    return true;
}

/* Sets pushed_us of all offers and loans with the list's config_version to the time of that version's latest push, so
 * that they rank equally. The result is at least the argument pushed_us. */
static void rank_version(struct offer_service *s, const struct offer_list *list, uint64_t pushed_us)
{
    enum { FIND_THE_LAST, GIVE_IT_TO_ALL, PASSES };
    for (unsigned pass = 0; pass < PASSES; pass++) {
        list_each (n, struct offer_node, link, &s->nodes) {
            struct offer *both[] = {&n->sources[CONFIG_PUSH].own, &n->sources[CONFIG_PUSH].loan};
            for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
                if (!have_one_version(both[i]->list, list))
                    continue;
                if (pass == GIVE_IT_TO_ALL)
                    both[i]->pushed_us = pushed_us;
                else if (both[i]->pushed_us > pushed_us)
                    pushed_us = both[i]->pushed_us;
            }
        }
    }
}

/* Returns whether this is the first push of one start of the node, and a push from the node's next start has arrived
 * before it. */
static bool is_overtaken(const struct offer_service *s, const struct push_event *e)
{
    const struct offer_node *n = offer_node_find(s, e->node);
    const struct offer *own = n ? &n->sources[CONFIG_PUSH].own : NULL;
    return e->is_first && own && own->list && own->stamp > e->stamp && own->creation != e->creation;
}

void offer_push_ends(struct offer_service *s, struct offer_list *list, const struct push_event *e, bool was_taken)
{
    const struct offer_node *lead = s->lead[CONFIG_PUSH];
    bool is_newest = !lead || e->stamp > offer_current(lead, CONFIG_PUSH)->pushed_us;
    /* An overtaken push is ranked too. Other gateways of the fleet may have got it in time and ranked it, and all must
     * agree. */
    if (was_taken || e->is_accepted || is_overtaken(s, e))
        rank_version(s, list, e->stamp);
    if (e->is_accepted && e->stamp > list->accepted)
        list->accepted = e->stamp;
    if (was_taken && e->is_accepted && is_newest)
        s->last_release[CONFIG_PUSH] = list->release;
    if (s->was_cleared && !e->is_late) {
        list_each (d, struct definition, link, &s->definitions)
            d->is_deleted = false;
        s->was_cleared = false;
        s->signature = 0;
    }
}

/* Returns or adds the record of a node that has no offer. Such nodes may fill only half of the table, so that they
 * cannot crowd out nodes with offers. */
static struct offer_node *get_without_offer(struct offer_service *s, struct slice node)
{
    bool has_room = s->node_by_name.count < OFFER_NODES_MAX / 2;
    return has_room ? offer_node_get(s, node) : map_get(&s->node_by_name, node);
}

void offer_refused(struct offer_service *s, struct slice node, struct offer_refusal refusal)
{
    struct offer_node *n = refusal.creation ? get_without_offer(s, node) : NULL;
    if (!n)
        return;
    const struct offer *own = &n->sources[CONFIG_PUSH].own;
    bool start_has_offer = own->list && own->creation == refusal.creation;
    bool ends_offer = refusal.kind == REFUSAL_OF_CONFIGS && refusal.stamp > own->stamp;
    bool has_later = n->refusal.creation == refusal.creation && n->refusal.stamp >= refusal.stamp;
    bool is_of_other_start = n->state.is_connected && n->state.creation != refusal.creation;
    if ((start_has_offer && !ends_offer) || (n->refusal.kind != REFUSAL_NONE && (has_later || is_of_other_start)))
        return;
    offer_refusal_clear(n);
    n->refusal = refusal;
    /* If the copy fails, the empty list means that the refusal applies to all functions. */
    n->refused_types = refusal.types.len ? slice_dup(refusal.types) : NULL;
    n->refusal.types = slice_make(n->refused_types, n->refused_types ? refusal.types.len : 0);
    n->refusal_taken_us = s->store->timers->now_us;
}

void offer_verified(struct offer_service *s, struct slice node, uint32_t creation)
{
    struct offer_node *n = creation ? get_without_offer(s, node) : NULL;
    if (n)
        n->verified_creation = creation;
}

void offer_withdrawn(struct offer_service *s, struct slice node)
{
    struct offer_node *n = map_get(&s->node_by_name, node);
    if (n)
        offer_pair_clear(&n->sources[CONFIG_PUSH]);
}

void offer_service_make_room(struct offer_service *s)
{
    offer_departed_clear(s, CONFIG_PUSH);
    list_each (n, struct offer_node, link, &s->nodes) {
        if (!offer_serves(offer_current(n, CONFIG_PUSH)))
            offer_pair_clear(&n->sources[CONFIG_PUSH]);
    }
}

/* ---- pulls ---- */

bool offer_answered(struct offer_service *s, struct slice node, const struct offer_answer *answer)
{
    struct offer_node *n = offer_node_get(s, node);
    if (!n)
        return false;
    struct offer_pair *pair = &n->sources[CONFIG_PULL];
    offer_replace(&pair->own, (struct offer){.list = answer->list,
                                             .former = answer->former,
                                             .stamp = answer->asked_us,
                                             .until_us = s->store->timers->now_us,
                                             .creation = answer->creation,
                                             .start = answer->creation ? START_TOLD : START_UNKNOWN,
                                             .former_origin = answer->former_origin});
    offer_replace(&pair->loan, (struct offer){0});
    if (n->push_taken_us <= answer->asked_us)
        n->latest = CONFIG_PULL;
    return true;
}

void offer_expected(struct offer_service *s, struct slice node)
{
    (void)offer_node_get(s, node);
}

void offer_missed(struct offer_service *s, struct slice node)
{
    uint64_t now_us = s->store->timers->now_us;
    bool was_reviewed = s->changed_us != 0;
    struct offer_node *n = was_reviewed ? get_without_offer(s, node) : NULL;
    if (!n)
        return;
    if (n->named_until_us <= now_us) {
        n->lost_us = 0;
        timer_arm(s->store->timers, &s->timer, now_us);
    }
    n->named_until_us = now_us + NAMED_US;
}

/* ---- records for snapshots and other processes ---- */

struct offer_record offer_record_of(const struct offer_node *n, const struct offer *o)
{
    return (struct offer_record){.node = n->name,
                                 .lender = o->lender ? slice_str(o->lender) : SLICE_NONE,
                                 .stamp = o->stamp,
                                 .pushed_us = o->pushed_us,
                                 .accepted = o->list ? o->list->accepted : 0,
                                 .started_us = n->state.creation == o->creation ? n->state.started_us : 0,
                                 .creation = o->creation,
                                 .position = o->position,
                                 .start = o->start,
                                 .serves = offer_serves(o),
                                 .has_ended = !o->until_us && !offer_serves(o),
                                 .is_change = o->is_change,
                                 .is_outlived = n->is_outlived};
}

/* Returns whether the offer here is newer than the record. With equal timestamps the record wins if the offer was only
 * replayed here, because the record comes from a process that has seen what became of the node. */
static bool outdates(const struct offer *o, const struct offer_record *record)
{
    bool exists = o->list || o->lender;
    return exists && (o->stamp > record->stamp || (o->stamp == record->stamp && !o->is_repeated));
}

static uint32_t count_in_grace(const struct offer_service *s)
{
    uint32_t count = 0;
    list_each (n, struct offer_node, link, &s->nodes)
        count += offer_current(n, CONFIG_PUSH)->until_us > s->store->timers->now_us;
    return count;
}

bool offer_put_record(struct offer_service *s, struct offer_list *list, const struct offer_record *record, char *lender)
{
    struct offer_node *n = offer_node_get(s, record->node);
    if (!n || outdates(lender ? &n->sources[CONFIG_PUSH].loan : &n->sources[CONFIG_PUSH].own, record)) {
        free(lender);
        return false;
    }
    const struct push_event e = {record->node, record->creation, record->stamp,
                                 .grace_us = record->serves ? OFFER_GRACE_US : 0, .is_late = true};
    const struct offer offer = {.list = list,
                                .lender = lender,
                                .pushed_us = record->pushed_us,
                                .until_us = record->has_ended ? 0 : s->store->timers->now_us + e.grace_us,
                                .creation = record->creation,
                                .position = record->position,
                                .start = record->start,
                                .is_change = record->is_change};
    offer_put_push(s, n, offer, &e);
    n->is_outlived = record->is_outlived;
    if (!n->state.is_connected && offer_current(n, CONFIG_PUSH)->stamp == record->stamp) {
        n->state.creation = record->creation;
        n->state.started_us = record->started_us;
    }
    if (!list)
        return true;
    if (record->accepted > list->accepted)
        list->accepted = record->accepted;
    rank_version(s, list, 0);
    if (record->serves) {
        s->last_release[CONFIG_PUSH] = list->release;
        uint32_t running = count_in_grace(s);
        s->most_running = running > s->most_running ? running : s->most_running;
    }
    return true;
}

/* A snapshot may have each loan a second time, as its node's own offer. Such a copy has the same timestamp as the loan,
 * and is ignored. */
bool offer_restored(struct offer_service *s, struct offer_list *list, const struct offer_record *record)
{
    const struct offer_node *n = offer_node_find(s, record->node);
    const struct offer *loan = n ? &n->sources[CONFIG_PUSH].loan : NULL;
    bool is_copy_of_loan = loan && loan->lender && loan->stamp == record->stamp;
    return !is_copy_of_loan && offer_put_record(s, list, record, NULL);
}

void offer_restored_answer(struct offer_service *s, struct slice node, struct offer_list *list, uint32_t creation)
{
    struct offer_node *n = offer_node_get(s, node);
    if (!n || offer_current(n, CONFIG_PULL)->list)
        return;
    offer_replace(&n->sources[CONFIG_PULL].own, (struct offer){.list = list,
                                                               .until_us = s->store->timers->now_us + OFFER_GRACE_US,
                                                               .creation = creation,
                                                               .start = creation ? START_TOLD : START_UNKNOWN});
}
