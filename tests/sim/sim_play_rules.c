/* sim_play_rules.c: the invariants of S-200, judged from outside by what each gateway was told. See sim_plays.h. */
#include "sim_plays.h"

#include <stdio.h>

#include "functions/routes/unknown_nodes.h"

/* A turn of round robin over the longest list. */
enum { PROBES = 4, TOLD_TO_RETRY_US = 30 * SECOND_US };

PRINTF_LIKE(3, 4) static void require(struct play *p, bool holds, const char *fmt, ...)
{
    va_list ap;
    if (holds || p->violation[0])
        return;
    va_start(ap, fmt);
    (void)vsnprintf(p->violation, sizeof(p->violation), fmt, ap);
    va_end(ap);
}

static enum offer_mode mode_of(const struct play *p, uint32_t gateway)
{
    return p->w.members[gateway].mode;
}

static bool is_valid(const struct content *c, uint32_t function)
{
    return c->has[function] && !c->is_invalid[function];
}

static bool is_refused_whole(const struct content *c)
{
    return !is_valid(c, 0) && !is_valid(c, 1);
}

/* ---- what a gateway was told ---- */

/* Returns the last offer of the node's present start, or NULL. */
static const struct delivery_note *offer_of_start(const struct play *p, uint32_t gateway, uint32_t node)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    for (uint32_t i = notes->count; i-- > 0;) {
        const struct delivery_note *d = &notes->deliveries[i];
        if (d->sender == node && d->creation == p->w.shops[node].creation && !d->is_for_others)
            return d;
    }
    return NULL;
}

/* Returns whether something came after the offer that may be a loan for its node. A number of 0 stands for any. */
static bool may_be_lent(const struct play *p, uint32_t gateway, const struct delivery_note *offer, uint32_t number)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    if (mode_of(p, gateway) == OFFERS_OWN)
        return false;
    for (const struct delivery_note *d = notes->deliveries; d < notes->deliveries + notes->count; d++) {
        /* A node whose pulls fail may follow an answer that another had given before. */
        bool is_later = d > offer || (d->is_pulled && p->supporter_fails[offer->sender]);
        bool is_foreign = d->sender != offer->sender || d->is_for_others;
        bool fits =
            number ? d->content.number == number : d->is_for_others || d->content.number != offer->content.number;
        if (is_later && is_foreign && fits)
            return true;
    }
    return false;
}

/* S-203: of two pushes for others, the second may leave the node without a list. */
static bool may_be_ended_loan(const struct play *p, uint32_t gateway, const struct delivery_note *offer)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    uint32_t scripts = 0;
    for (const struct delivery_note *d = offer + 1; d < notes->deliveries + notes->count; d++)
        scripts += d->is_for_others;
    return scripts > 1;
}

/* S-209: a later loan lacks the function, and the FunConfig of a node that its own list leaves out is meant for others.
 */
static bool may_borrow_beside_loan(const struct play *p, uint32_t gateway, const struct delivery_note *offer,
                                   uint32_t function)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    for (const struct delivery_note *d = offer + 1; d < notes->deliveries + notes->count; d++)
        if (p->setup.naming == ALL_OTHERS && d->sender != offer->sender && !d->content.has[function])
            return true;
    return false;
}

static bool has_one_content(const struct gateway_notes *notes)
{
    for (uint32_t i = 1; i < notes->count; i++)
        if (notes->deliveries[i].content.number != notes->deliveries[0].content.number)
            return false;
    return true;
}

void rules_note_delivery(struct play *p, uint32_t gateway, struct delivery_note note)
{
    struct gateway_notes *notes = &p->notes[gateway];
    const struct delivery_note *last = offer_of_start(p, gateway, note.sender);
    if (mode_of(p, gateway) == OFFERS_OWN || is_refused_whole(&note.content))
        note.is_for_others = false;
    if (note.content.number != notes->binding_change)
        notes->binding_change = 0;
    if (note.is_pulled && last && last->is_pulled && last->content.number == note.content.number)
        return;
    if (!note.is_pulled)
        notes->pushed_us = p->w.s->timers.now_us;
    if (!notes->first_offer_us && !is_refused_whole(&note.content))
        notes->first_offer_us = p->w.s->timers.now_us;
    assert_always(notes->count < DELIVERIES_MAX);
    notes->deliveries[notes->count++] = note;
}

void rules_note_link(struct play *p, uint32_t node, bool up)
{
    for (struct gateway_notes *notes = p->notes; notes < p->notes + PLAY_GATEWAYS; notes++)
        for (struct delivery_note *d = notes->deliveries; d < notes->deliveries + notes->count; d++)
            if (d->sender == node && d->creation == p->w.shops[node].creation && (up || !d->gone_us))
                d->gone_us = up ? 0 : p->w.s->timers.now_us;
}

/* S-202: returns whether the first gateway can know that the sender runs the release that all have. */
static bool is_known_sender(const struct play *p, uint32_t sender)
{
    if (sender == SCRIPT)
        return p->setup.naming != SENDER;
    return offer_of_start(p, 0, sender) || (p->has_matched[sender] && !p->notes[0].has_forgotten);
}

void rules_note_change(struct play *p, uint32_t sender, uint32_t number)
{
    bool is_only_pushed =
        p->setup.source != PULL_ALL && p->setup.source != PULL_ONE && p->setup.source != PUSH_AND_PULL;
    bool binds = is_only_pushed && p->setup.listing == LISTS_ALL && mode_of(p, 0) != OFFERS_OWN &&
                 !p->notes[0].has_forgotten && has_one_content(&p->notes[0]) && is_known_sender(p, sender);
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
        p->notes[g].binding_change = binds ? number : 0;
}

/* A push that is refused whole leaves a snapshot without the earlier offers of its sender. */
static bool is_saved(const struct gateway_notes *notes, const struct delivery_note *push)
{
    for (const struct delivery_note *d = push; d < notes->deliveries + notes->count; d++)
        if (d->sender == push->sender && is_refused_whole(&d->content))
            return false;
    return true;
}

/* A snapshot has only pushes. */
void rules_note_restart(struct play *p, bool has_snapshot)
{
    struct gateway_notes *notes = &p->notes[0];
    uint32_t kept = 0;
    for (uint32_t i = 0; has_snapshot && i < notes->count; i++)
        if (!notes->deliveries[i].is_pulled)
            notes->deliveries[kept++] = notes->deliveries[i];
    notes->count = kept;
    notes->has_restarted = true;
    notes->first_offer_us = 0;
    for (uint32_t i = 0; i < kept; i++)
        if (is_saved(notes, &notes->deliveries[i]))
            notes->first_offer_us = p->w.s->timers.now_us;
    notes->has_forgotten = notes->has_forgotten || !has_snapshot;
    if (!has_snapshot || mode_of(p, 0) == OFFERS_OWN)
        notes->binding_change = 0;
}

void rules_note_match(struct play *p, uint32_t node)
{
    const struct delivery_note *offer = offer_of_start(p, 0, node);
    if (mode_of(p, 0) == OFFERS_OWN)
        require(p, offer && offer->content.number == p->contents[node].number,
                "invariant 4: verify keeps s%u from pushing", node);
}

/* ---- calls ---- */

static bool has_pulled_node(const struct play *p, uint32_t gateway)
{
    for (uint32_t node = 0; node < PLAY_NODES; node++) {
        const struct delivery_note *offer = offer_of_start(p, gateway, node);
        if (offer && offer->is_pulled && !offer->gone_us)
            return true;
    }
    return false;
}

static bool names(const struct play *p, uint32_t gateway, const struct delivery_note *d, uint32_t node, uint32_t f)
{
    if (p->setup.naming == A_FUNCTION)
        return node < PLAY_NODES;
    if (p->setup.naming != NODE_LIST)
        return d->content.has[f] && (play_listed_by(&p->setup, d->sender, f) & (1U << node));
    /* S-209: with borrowing, a pusher may have been a script, and other nodes stand in for a pulled one. */
    bool may_borrow = mode_of(p, gateway) == OFFERS_BORROWED && (!d->is_pulled || !has_pulled_node(p, gateway));
    return d->sender == node || may_borrow;
}

static bool is_named(const struct play *p, uint32_t gateway, uint32_t node, uint32_t function)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    for (const struct delivery_note *d = notes->deliveries; d < notes->deliveries + notes->count; d++)
        if (names(p, gateway, d, node, function))
            return true;
    return false;
}

/* A push that is refused whole says that nothing earlier holds. */
static bool speaks_of(const struct delivery_note *d, uint32_t function)
{
    return d->content.has[function] || (!d->is_pulled && is_refused_whole(&d->content));
}

void rules_check_call(struct play *p, uint32_t gateway, uint32_t node, uint32_t function, uint32_t number)
{
    struct gateway_notes *notes = &p->notes[gateway];
    enum offer_mode mode = mode_of(p, gateway);
    const struct delivery_note *offer = offer_of_start(p, gateway, node);
    bool is_its_own = offer && offer->content.number == number && is_valid(&offer->content, function);
    notes->calls[function][node] = number;
    sim_trace(p->w.s, "g%u calls f%u on s%u by list %u", gateway, function, node, number);
    require(p, node != VISITOR, "invariant 7: the visitor is called");
    require(p, is_named(p, gateway, node, function), "invariant 1: f%u runs on s%u, which nothing has named", function,
            node);
    if (mode == OFFERS_OWN)
        require(p, is_its_own, "invariant 3: f%u of s%u is called by list %u", function, node, number);
    if (mode == OFFERS_BORROWED && offer && !is_its_own && speaks_of(offer, function))
        require(p,
                may_be_lent(p, gateway, offer, number) || may_be_ended_loan(p, gateway, offer) ||
                    may_borrow_beside_loan(p, gateway, offer, function),
                "invariant 5: f%u of s%u is called by list %u, not by %u", function, node, number,
                offer->content.number);
    if (notes->binding_change)
        require(p, number == notes->binding_change, "invariant 5: f%u of s%u is called by list %u after a change",
                function, node, number);
}

/* ---- answers ---- */

static bool is_linked(const struct play *p, uint32_t gateway, uint32_t node)
{
    return p->w.members[gateway].links[node].state.is_connected;
}

/* A push that is refused whole makes no offer, so a snapshot may know nothing of its node. */
static bool lacks_an_offer(const struct play *p, uint32_t gateway)
{
    for (uint32_t node = 0; node < PLAY_NODES; node++) {
        const struct delivery_note *offer = offer_of_start(p, gateway, node);
        if (is_linked(p, gateway, node) && (!offer || is_refused_whole(&offer->content)))
            return true;
    }
    return false;
}

/* E-171: after a gateway's first offer, [node()] waits for the other pushes, and for longer than the plays' timeout. */
static bool may_await_nodes(const struct play *p, uint32_t gateway)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    bool may_name_sender = p->setup.naming == SENDER || p->setup.naming == ONE_EACH;
    uint64_t now_us = p->w.s->timers.now_us;
    bool pushes_are_due = now_us < notes->first_offer_us + UNKNOWN_US && now_us < notes->pushed_us + UNKNOWN_US;
    return may_name_sender && pushes_are_due && lacks_an_offer(p, gateway);
}

static bool must_be_served(const struct play *p, uint32_t gateway, uint32_t function)
{
    for (uint32_t node = 0; node < PLAY_NODES; node++) {
        const struct delivery_note *offer = is_linked(p, gateway, node) ? offer_of_start(p, gateway, node) : NULL;
        if (offer && is_valid(&offer->content, function) && names(p, gateway, offer, node, function) &&
            !may_be_lent(p, gateway, offer, 0))
            return true;
    }
    return false;
}

static bool has_just_lost(const struct play *p, uint32_t gateway, uint32_t function)
{
    const struct gateway_notes *notes = &p->notes[gateway];
    if (notes->has_restarted)
        return false;
    for (const struct delivery_note *d = notes->deliveries; d < notes->deliveries + notes->count; d++) {
        bool is_last_of_start = true;
        for (const struct delivery_note *later = d + 1; later < notes->deliveries + notes->count; later++)
            is_last_of_start = is_last_of_start && (later->sender != d->sender || later->creation != d->creation);
        bool is_recent = d->gone_us && p->w.s->timers.now_us < d->gone_us + TOLD_TO_RETRY_US;
        if (is_recent && is_last_of_start && !d->is_for_others && is_valid(&d->content, function) &&
            !may_be_lent(p, gateway, d, 0))
            return true;
    }
    return false;
}

static void ask(struct play *p, uint32_t times)
{
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++) {
        memset(p->notes[g].calls, 0, sizeof(p->notes[g].calls));
        for (uint32_t i = 0; i < PLAY_FUNCTIONS * times; i++)
            member_request(&p->w.members[g], i / times);
    }
    play_wait(p, 0);
    if (p->w.members[0].waiting.count + p->w.members[1].waiting.count > 0)
        play_wait(p, 3ULL * SECOND_US);
}

static bool has_offering_node(const struct play *p, uint32_t gateway)
{
    for (uint32_t node = 0; node < PLAY_NODES; node++) {
        const struct delivery_note *offer = is_linked(p, gateway, node) ? offer_of_start(p, gateway, node) : NULL;
        for (uint32_t f = 0; offer && f < PLAY_FUNCTIONS; f++)
            if (offer->content.has[f] && !offer->content.is_invalid[f])
                return true;
    }
    return false;
}

/* S-202: whether a node whose pulls fail follows a change depends on the order of each gateway's pulls. */
static bool may_differ_in_loan(const struct play *p)
{
    bool has_changed = p->last_number > 2;
    for (uint32_t node = 0; node < PLAY_NODES; node++)
        if (p->supporter_fails[node] && has_changed && mode_of(p, 0) != OFFERS_OWN)
            return true;
    return false;
}

/* S-201: an offer from a snapshot counts for some seconds, and so may be the last that has counted. */
static bool may_differ_in_last_release(const struct play *p)
{
    bool has_changed = p->last_number > 2;
    return p->notes[0].has_restarted && mode_of(p, 0) != OFFERS_OWN && has_changed && !has_offering_node(p, 0);
}

/* A snapshot does not have the answers of nodes. */
static bool hold_the_same(const struct play *p)
{
    bool is_pulled = p->setup.source == PULL_ALL || p->setup.source == PULL_ONE || p->setup.source == PUSH_AND_PULL;
    bool has_lost_some = p->notes[0].has_forgotten || (p->notes[0].has_restarted && is_pulled);
    return mode_of(p, 0) == mode_of(p, 1) && !has_lost_some && !may_differ_in_last_release(p) &&
           !(is_pulled && may_differ_in_loan(p));
}

static bool have_chosen_alike(const struct play *p)
{
    return memcmp(p->notes[0].calls, p->notes[1].calls, sizeof(p->notes[0].calls)) == 0;
}

/* A pull may be answered meanwhile, so a function must be served only if that was so before too. */
static void check_service(struct play *p, uint32_t times)
{
    bool was_due[PLAY_GATEWAYS][PLAY_FUNCTIONS];
    const bool may_time_out[PLAY_GATEWAYS] = {may_await_nodes(p, 0), may_await_nodes(p, 1)};
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++)
        for (uint32_t f = 0; f < PLAY_FUNCTIONS; f++) {
            was_due[g][f] = must_be_served(p, g, f);
            p->notes[g].failures[f] = p->notes[g].unknowns[f] = 0;
        }
    ask(p, times);
    for (uint32_t g = 0; g < PLAY_GATEWAYS; g++) {
        require(p, p->w.members[g].waiting.count == 0, "a request has no answer");
        for (uint32_t f = 0; f < PLAY_FUNCTIONS; f++) {
            bool is_due = was_due[g][f] && must_be_served(p, g, f);
            uint32_t wrong = may_time_out[g] ? p->notes[g].unknowns[f] : p->notes[g].failures[f];
            require(p, !wrong || !is_due, "invariant 4: f%u is not served", f);
            require(p, !p->notes[g].unknowns[f] || !has_just_lost(p, g, f), "invariant 4: f%u is unknown at once", f);
        }
    }
}

void rules_check_end(struct play *p)
{
    if (may_await_nodes(p, 0)) {
        check_service(p, 1);
        play_wait(p, UNKNOWN_US);
    }
    check_service(p, 1); /* The first request goes to whichever node first says that it has the module. */
    check_service(p, PROBES);
    if (!hold_the_same(p) || (have_chosen_alike(p) && !p->notes[0].has_restarted))
        return;
    /* One of them may still have waited for a node's first offer, or for its word about a module. */
    play_wait(p, 6ULL * SECOND_US);
    ask(p, PROBES);
    ask(p, PROBES);
    require(p, have_chosen_alike(p), "invariant 6: the gateways choose differently");
}
