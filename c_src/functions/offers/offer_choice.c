/*
 * offer_choice.c: the rules that rank offers (S-204, S-205). Each ranking is a list of criteria, and the first
 * criterion in which two offers differ decides. Nothing else has any influence, so all gateways that see the same
 * offers and node states make the same choice.
 */
#include "functions/offers/offer_choice.h"

/* The result of comparing two offers by one criterion: which of them is better. */
enum { FIRST = -1, EQUAL = 0, SECOND = 1 };

static int lower(uint64_t a, uint64_t b)
{
    if (a == b)
        return EQUAL;
    return a < b ? FIRST : SECOND;
}

static int higher(uint64_t a, uint64_t b)
{
    return lower(b, a);
}

static int prefer(bool a, bool b)
{
    return higher(a, b);
}

static int avoid(bool a, bool b)
{
    return lower(a, b);
}

/* Prefers the node that started earlier. A node that has not reported its start time counts as the youngest. */
static int longer_running(const struct offer_candidate *a, const struct offer_candidate *b)
{
    return lower(a->started_us ? a->started_us : UINT64_MAX, b->started_us ? b->started_us : UINT64_MAX);
}

static bool first_wins(const int *reasons, size_t count, const struct offer_candidate *a,
                       const struct offer_candidate *b)
{
    for (size_t i = 0; i < count; i++)
        if (reasons[i] != EQUAL)
            return reasons[i] == FIRST;
    return slice_compare(a->node, b->node) < 0;
}

/* ---- which offer is the newest ---- */

/* Returns whether the offer was pulled from a node that is still starting, so that its list of functions may be
 * incomplete. */
static bool may_be_incomplete(const struct offer_candidate *c)
{
    return c->is_pulled && c->is_starting && !c->pushed_us;
}

/* Returns the time by which offers are ranked as newer. A pulled offer is as new as its node's start, or as a later
 * push of that node. */
static uint64_t new_since_us(const struct offer_candidate *c)
{
    return c->is_pulled && c->started_us > c->pushed_us ? c->started_us : c->pushed_us;
}

/* Returns when the offer's content came into being. For a pulled offer that is the node's start, or a later change that
 * the node has pushed: that node then has the new content, while the others may still have the old. */
static uint64_t content_since_us(const struct offer_candidate *c)
{
    if (!c->is_pulled)
        return c->accepted;
    return c->changed_us > c->started_us ? c->changed_us : c->started_us;
}

static bool is_newer(const struct offer_candidate *a, const struct offer_candidate *b)
{
    const int reasons[] = {
        prefer(a->counts, b->counts),
        avoid(a->is_disabled, b->is_disabled),
        avoid(may_be_incomplete(a), may_be_incomplete(b)),
        higher(new_since_us(a), new_since_us(b)),
        higher(content_since_us(a), content_since_us(b)),
        prefer(a->is_pulled, b->is_pulled),
        longer_running(a, b),
    };
    return first_wins(reasons, ARRAY_SIZE(reasons), a, b);
}

/* ---- which node takes all calls of a `nodes: [node()]` function ---- */

/* Returns whether a newer release has replaced this offer. With keeps_pulled that never holds for a pulled service, so
 * that its calls and their state do not move when a canary node starts. */
static bool is_superseded(const struct offer_candidate *c, const struct offer_candidate *newest, bool keeps_pulled)
{
    if (c->is_pulled)
        return !keeps_pulled && c->release != newest->release;
    return c->release != newest->release || c->pushed_us != newest->pushed_us;
}

/* Returns whether a's node is a better choice than b's. No criterion depends on the function's version, so all
 * functions of a service pick the same node. */
static bool is_better_node(const struct offer_candidate *a, const struct offer_candidate *b,
                           const struct offer_candidate *newest, bool keeps_pulled)
{
    const int reasons[] = {
        avoid(a->is_disabled, b->is_disabled),
        avoid(a->rank == NODE_RANK_AWAY, b->rank == NODE_RANK_AWAY),
        prefer(a->counts, b->counts),
        avoid(a->is_misfit, b->is_misfit),
        lower(a->rank, b->rank),
        avoid(is_superseded(a, newest, keeps_pulled), is_superseded(b, newest, keeps_pulled)),
        higher(a->changed_us, b->changed_us),
        lower(a->position, b->position),
        longer_running(a, b),
    };
    return first_wins(reasons, ARRAY_SIZE(reasons), a, b);
}

/* Returns whether the offer is only a borrowed copy of `original`. A borrowed `nodes: [node()]` may still name the node
 * that lent it (S-202). Such a copy must not make the function look as if it ran on several nodes. */
static bool is_borrowed_copy(const struct offer_candidate *c, const struct offer_candidate *original)
{
    bool names_lender = c->sender.len > 0 && !c->names_itself;
    return names_lender && original && c->definition == original->definition;
}

static const struct offer_candidate *find_original(const struct offer_candidate *all, uint32_t count,
                                                   const struct definition *definition)
{
    for (uint32_t i = 0; i < count; i++)
        if (all[i].definition == definition && all[i].names_itself && all[i].counts)
            return &all[i];
    return NULL;
}

static struct offer_choice choose(const struct offer_candidate *all, uint32_t count, bool keeps_pulled)
{
    const struct offer_candidate *newest = NULL;
    const struct offer_candidate *soundest = NULL;
    for (uint32_t i = 0; i < count; i++)
        if (!newest || is_newer(&all[i], newest))
            newest = &all[i];
    const struct offer_candidate *original = newest ? find_original(all, count, newest->definition) : NULL;
    bool is_single = count > 0;
    for (uint32_t i = 0; i < count; i++)
        is_single = is_single && (all[i].names_itself || is_borrowed_copy(&all[i], original));
    for (uint32_t i = 0; i < count; i++) {
        bool competes = is_single ? all[i].names_itself : all[i].definition == newest->definition;
        if (competes && (!soundest || is_better_node(&all[i], soundest, newest, is_single && keeps_pulled)))
            soundest = &all[i];
    }
    return (struct offer_choice){is_single ? soundest : newest, soundest, is_single};
}

struct offer_choice offer_choose(const struct offer_candidate *all, uint32_t count)
{
    return choose(all, count, true);
}

const struct offer_candidate *offer_choose_lead(const struct offer_candidate *all, uint32_t count)
{
    return choose(all, count, false).serving;
}

/* ---- which node has run longest ---- */

bool offer_is_senior(const struct offer_candidate *a, const struct offer_candidate *b)
{
    const int reasons[] = {
        avoid(a->rank == NODE_RANK_AWAY, b->rank == NODE_RANK_AWAY),
        prefer(a->counts, b->counts),
        avoid(a->is_misfit, b->is_misfit),
        lower(a->rank, b->rank),
        longer_running(a, b),
    };
    return first_wins(reasons, ARRAY_SIZE(reasons), a, b);
}
