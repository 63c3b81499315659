/*
 * offer_choice.c: the rankings of offers (S-204, S-205). Each is a list of reasons, of which the first that sees a
 * difference decides. Nothing else is looked at, so gateways that see the same offers and states choose alike.
 */
#include "functions/offers/offer_choice.h"

/* The result of one reason. */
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

/* A node that has not told its start is taken for the youngest. */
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

/* ---- the newest ---- */

/* An answer of a node that still starts may be incomplete. */
static bool is_premature(const struct offer_candidate *c)
{
    return c->is_pulled && c->is_starting && !c->pushed_us;
}

/* An answer is as new as its node's start, or as a later push. */
static uint64_t new_since_us(const struct offer_candidate *c)
{
    return c->is_pulled && c->started_us > c->pushed_us ? c->started_us : c->pushed_us;
}

/* A node that has made a change answers with it, while the others may not. */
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
        avoid(is_premature(a), is_premature(b)),
        higher(new_since_us(a), new_since_us(b)),
        higher(content_since_us(a), content_since_us(b)),
        prefer(a->is_pulled, b->is_pulled),
        longer_running(a, b),
    };
    return first_wins(reasons, ARRAY_SIZE(reasons), a, b);
}

/* ---- the one node of [node()] ---- */

/* With per-node configs, a pulled service's state stays where it is when a canary starts. */
static bool is_superseded(const struct offer_candidate *c, const struct offer_candidate *newest, bool per_node)
{
    if (c->is_pulled)
        return !per_node && c->release != newest->release;
    return c->release != newest->release || c->pushed_us != newest->pushed_us;
}

/* No reason looks at a function's version, so the functions of a service find the same node. */
static bool is_sounder(const struct offer_candidate *a, const struct offer_candidate *b,
                       const struct offer_candidate *newest, bool per_node)
{
    const int reasons[] = {
        avoid(a->is_disabled, b->is_disabled),
        avoid(a->rank == NODE_RANK_AWAY, b->rank == NODE_RANK_AWAY),
        prefer(a->counts, b->counts),
        avoid(a->is_misfit, b->is_misfit),
        lower(a->rank, b->rank),
        avoid(is_superseded(a, newest, per_node), is_superseded(b, newest, per_node)),
        higher(a->changed_us, b->changed_us),
        lower(a->position, b->position),
        longer_running(a, b),
    };
    return first_wins(reasons, ARRAY_SIZE(reasons), a, b);
}

/* A lent [node()] may go on naming its lender (S-202). It says nothing where a node has offered that FunConfig itself.
 */
static bool is_mere_copy(const struct offer_candidate *c, const struct offer_candidate *original)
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

struct offer_choice offer_choose(const struct offer_candidate *all, uint32_t count, bool per_node)
{
    const struct offer_candidate *newest = NULL;
    const struct offer_candidate *soundest = NULL;
    for (uint32_t i = 0; i < count; i++)
        if (!newest || is_newer(&all[i], newest))
            newest = &all[i];
    const struct offer_candidate *original = newest ? find_original(all, count, newest->definition) : NULL;
    bool is_single = count > 0;
    for (uint32_t i = 0; i < count; i++)
        is_single = is_single && (all[i].names_itself || is_mere_copy(&all[i], original));
    for (uint32_t i = 0; i < count; i++) {
        bool competes = is_single ? all[i].names_itself : all[i].definition == newest->definition;
        if (competes && (!soundest || is_sounder(&all[i], soundest, newest, is_single && per_node)))
            soundest = &all[i];
    }
    return (struct offer_choice){is_single ? soundest : newest, soundest, is_single};
}

/* ---- the longest running ---- */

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
