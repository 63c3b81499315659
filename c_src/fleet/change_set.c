/*
 * change_set.c: merges and orders the changes of a fleet.
 *
 * The result of merging is independent of the order for two reasons: of each subject and role the newest few are kept,
 * and a change that is lifted anywhere is lifted.
 */
#include "fleet/change_set.h"

#include <stdlib.h>

#include "base/map.h"
#include "codec/term/term.h"

/* The head of a change on the wire. Its first byte is its length, so that a later release can add to it. */
enum { AT_ROLE = 1, AT_DEPTH, AT_ID, AT_SUBJECT = AT_ID + CHANGE_ID_BYTES, AT_DETAIL = AT_SUBJECT + 8 };
enum { AT_PATH = AT_DETAIL + 8, HEAD_BYTES = AT_PATH + 8 * CHANGE_PATH_MAX, BINARY_EXT = 109 };
#define STAMP_MAX (UINT64_C(1) << 62)
#define REPEAT_US UINT64_C(500000)

/* Earlier pushes serve when the nodes of the last one are lost (N-048). Each side of a split may delete or disable. */
static const uint32_t kept_of[ROLE_COUNT] = {
    [ROLE_SET] = 1,     [ROLE_PUSH] = 4,     [ROLE_JOIN] = 20,      [ROLE_ENABLE] = 1,
    [ROLE_DELETE] = 16, [ROLE_DISABLE] = 16, [ROLE_JOIN_APART] = 32};

uint64_t change_hash(uint64_t seed, struct slice bytes)
{
    return hash_keyed((const uint64_t[]){seed, 0}, bytes.len ? bytes.ptr : "", bytes.len);
}

uint64_t change_detail(struct slice node, struct slice version)
{
    return change_hash(0, version) << 32 | change_hash(0, node) >> 32;
}

/* ---- order --------------------------------------------------------------------------------------------- */

static bool is_skip(const struct change *c)
{
    return c->topic.role == ROLE_JOIN || c->topic.role == ROLE_JOIN_APART;
}

static bool have_one_node(const struct change_topic *a, const struct change_topic *b)
{
    return (uint32_t)a->detail == (uint32_t)b->detail;
}

static bool closes(const struct change *c)
{
    return c->topic.role == ROLE_DELETE || c->topic.role == ROLE_DISABLE;
}

static bool stands_last(const struct change *c)
{
    return closes(c) && !c->lifted;
}

static bool is_older(const struct change *a, const struct change *b)
{
    return a->stamp != b->stamp ? a->stamp < b->stamp : a->origin < b->origin;
}

/* A deletion makes a gateway forget what was disabled, so the disablings run after it. */
static unsigned tier_of(const struct change *c)
{
    return stands_last(c) ? 1 + (c->topic.role == ROLE_DISABLE) : 0;
}

static bool stands_before(const struct change *a, const struct change *b)
{
    return tier_of(a) != tier_of(b) ? tier_of(a) < tier_of(b) : is_older(a, b);
}

static bool overlap(const struct change_topic *a, const struct change_topic *b)
{
    for (unsigned i = 0; i < a->depth && i < b->depth; i++)
        if (a->path[i] != b->path[i])
            return false;
    return true;
}

/* Returns the position that the change has, or would get. */
static uint32_t position_of(const struct change_set *s, const struct change *c)
{
    uint32_t low = 0;
    for (uint32_t high = s->count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        if (stands_before(s->at[middle], c))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* ---- the array ----------------------------------------------------------------------------------------- */

static uint64_t digest_of(const struct change *c)
{
    uint8_t id[CHANGE_ID_BYTES];
    change_id(c, id);
    return change_hash(0, slice_make(id, sizeof(id)));
}

static void look_from(struct change_set *s, uint32_t position)
{
    s->first_due = position < s->first_due ? position : s->first_due;
}

static void insert(struct change_set *s, struct change *c)
{
    uint32_t at = position_of(s, c);
    memmove(s->at + at + 1, s->at + at, (s->count++ - at) * sizeof(struct change *));
    s->at[at] = c;
    s->bytes += c->entry.len;
    s->digest += digest_of(c);
    look_from(s, at);
}

static void take_out(struct change_set *s, const struct change *c)
{
    uint32_t at = position_of(s, c);
    memmove(s->at + at, s->at + at + 1, (--s->count - at) * sizeof(struct change *));
    s->bytes -= c->entry.len;
    s->digest -= digest_of(c);
    look_from(s, at);
}

static bool is_switch(const struct change *c)
{
    return c->topic.role == ROLE_ENABLE || c->topic.role == ROLE_DISABLE;
}

/* A push that runs again undoes the pulls and the fallbacks since, so nothing runs again without need. A disabling
 * outlasts pushes, and a service keeps its nodes when single functions change. */
static bool overrules(const struct change *c, const struct change *later)
{
    return overlap(&c->topic, &later->topic) && (!is_switch(c) || is_switch(later)) &&
           (!is_skip(later) || later->topic.subject == c->topic.subject);
}

void change_set_ran(struct change_set *s, const struct change *c)
{
    for (uint32_t i = position_of(s, c) + 1; !is_skip(c) && i < s->count; i++) {
        if (overrules(c, s->at[i])) {
            s->at[i]->due = true;
            look_from(s, i);
        }
    }
}

/* The change moves ahead of those that it has overruled so far, so these have to run again. */
static void lift(struct change_set *s, struct change *c)
{
    take_out(s, c);
    c->lifted = true;
    insert(s, c);
    change_set_ran(s, c);
}

static void drop(struct change_set *s, struct change *c)
{
    if (stands_last(c))
        lift(s, c);
    take_out(s, c);
    if (s->dropped)
        s->dropped(s->ctx, c);
    free(c);
}

static struct change *copy_of(struct change_set *s, const struct change *c)
{
    if (s->count == s->capacity) {
        uint32_t capacity = s->capacity ? 2 * s->capacity : 16;
        struct change **at = realloc(s->at, capacity * sizeof(struct change *));
        if (!at)
            return NULL;
        s->at = at;
        s->capacity = capacity;
    }
    struct change *copy = malloc(sizeof(*copy) + c->entry.len);
    if (!copy)
        return NULL;
    char *bytes = (char *)(copy + 1);
    *copy = *c;
    copy->has_run = !c->due;
    copy->entry = slice_keep(&bytes, c->entry);
    return copy;
}

void change_set_fini(struct change_set *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        free(s->at[i]);
    free(s->at);
    *s = (struct change_set){0};
}

/* ---- merging ------------------------------------------------------------------------------------------- */

enum merge_result change_set_merge(struct change_set *s, const struct change *c, struct change **kept)
{
    struct change *oldest = NULL;
    uint32_t alike = 0;
    s->clock = c->stamp > s->clock ? c->stamp : s->clock;
    for (uint32_t i = 0; i < s->count; i++) {
        struct change *other = s->at[i];
        if (other->stamp == c->stamp && other->origin == c->origin) {
            bool lifts = c->lifted && stands_last(other);
            if (lifts)
                lift(s, other);
            *kept = other;
            return lifts ? MERGE_NEW : MERGE_KNOWN;
        }
        if (other->topic.subject == c->topic.subject && other->topic.role == c->topic.role) {
            oldest = oldest && is_older(oldest, other) ? oldest : other;
            alike++;
        }
    }
    *kept = NULL;
    oldest = alike >= kept_of[c->topic.role] ? oldest : NULL;
    if (oldest && is_older(c, oldest))
        return MERGE_STALE;
    size_t bytes = s->bytes + c->entry.len - (oldest ? oldest->entry.len : 0);
    *kept = bytes <= CHANGES_BYTES_MAX && (oldest || s->count < CHANGES_MAX) ? copy_of(s, c) : NULL;
    if (!*kept)
        return MERGE_FULL;
    if (oldest)
        drop(s, oldest);
    insert(s, *kept);
    if (!c->due)
        change_set_ran(s, *kept);
    return MERGE_NEW;
}

static bool beats(const struct change_topic *t, const struct change *c)
{
    bool opens = t->role == ROLE_ENABLE || (c->topic.role == ROLE_DELETE && t->role <= ROLE_PUSH);
    return opens && stands_last(c) && overlap(t, &c->topic);
}

/* Returns whether a skipped push is no news: a node pushes to each member in turn. A later repeat is news, since the
 * members forget a node that has been away. */
static bool is_repeated_skip(const struct change_set *s, const struct change_topic *t, uint64_t wall_us)
{
    for (uint32_t i = s->count; i-- > 0;) {
        const struct change *c = s->at[i];
        if (c->topic.subject == t->subject && (!is_skip(c) || have_one_node(&c->topic, t)))
            return c->topic.detail == t->detail && c->stamp + REPEAT_US > wall_us && c->stamp < wall_us + REPEAT_US;
    }
    return false;
}

enum merge_result change_set_make(struct change_set *s, const struct change *c, uint64_t wall_us, change_news_fn *news,
                                  void *ctx)
{
    struct change made = {.origin = c->origin, .topic = c->topic, .entry = c->entry};
    struct change *kept = NULL;
    if (c->topic.role == ROLE_JOIN && is_repeated_skip(s, &c->topic, wall_us))
        return MERGE_KNOWN;
    made.stamp = wall_us > s->clock ? wall_us : s->clock + 1;
    for (uint32_t i = 0; i < s->count; i++) {
        struct change *beaten = s->at[i];
        if (beats(&c->topic, beaten)) {
            lift(s, beaten);
            news(ctx, beaten);
        }
    }
    enum merge_result result = change_set_merge(s, &made, &kept);
    if (result == MERGE_NEW)
        news(ctx, kept);
    return result;
}

/* ---- running ------------------------------------------------------------------------------------------- */

struct change *change_set_next(struct change_set *s, bool *is_replaced)
{
    while (s->first_due < s->count && !s->at[s->first_due]->due)
        s->first_due++;
    if (s->first_due >= s->count)
        return NULL;
    struct change *c = s->at[s->first_due++];
    c->due = c->waits = *is_replaced = false;
    for (uint32_t i = s->first_due; i < s->count && !*is_replaced; i++)
        *is_replaced = s->at[i]->topic.subject == c->topic.subject && !is_skip(s->at[i]);
    return c;
}

void change_set_retry(struct change_set *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->at[i]->waits) {
            s->at[i]->due = true;
            look_from(s, i);
        }
    }
}

bool change_set_has(const struct change_set *s, const struct change_topic *t)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (s->at[i]->topic.subject == t->subject && s->at[i]->topic.detail == t->detail)
            return true;
    return false;
}

const struct change *change_set_last(const struct change_set *s, uint64_t subject)
{
    for (uint32_t i = s->count; i-- > 0;)
        if (s->at[i]->topic.subject == subject && !is_skip(s->at[i]))
            return s->at[i];
    return NULL;
}

uint64_t change_set_last_stamp(const struct change_set *s, uint64_t subject)
{
    const struct change *last = change_set_last(s, subject);
    return last ? last->stamp : 0;
}

bool change_set_has_one_version(const struct change_set *s, const struct change *c)
{
    for (uint32_t i = 0; i < s->count; i++) {
        const struct change_topic *t = &s->at[i]->topic;
        if (t->subject == c->topic.subject && t->role == ROLE_PUSH && t->detail >> 32 != c->topic.detail >> 32)
            return false;
    }
    return true;
}

bool change_set_is_deleted(const struct change_set *s, const struct change *c)
{
    for (uint32_t i = position_of(s, c) + 1; i < s->count; i++)
        if (s->at[i]->topic.subject == c->topic.subject && s->at[i]->topic.role == ROLE_DELETE)
            return true;
    return false;
}

/* ---- as bytes ------------------------------------------------------------------------------------------ */

struct change change_for_snapshot(const struct change_set *s, const struct change *c)
{
    struct change saved = *c;
    if (!stands_last(c))
        return saved;
    saved.lifted = true;
    saved.origin = ~(c->origin & UINT32_MAX); /* high, to follow a change with the same stamp */
    for (uint32_t i = 0; i < s->count; i++)
        if (s->at[i]->topic.subject == c->topic.subject && s->at[i]->stamp > saved.stamp)
            saved.stamp = s->at[i]->stamp;
    return saved;
}

void change_id(const struct change *c, uint8_t id[CHANGE_ID_BYTES])
{
    put_be64(id, c->stamp);
    put_be64(id + 8, c->origin);
    id[CHANGE_ID_BYTES - 1] = c->lifted;
}

void change_put(const struct change *c, struct buf *out)
{
    uint8_t binary[5] = {BINARY_EXT};
    uint8_t head[HEAD_BYTES] = {HEAD_BYTES, (uint8_t)c->topic.role, c->topic.depth};
    put_be32(binary + 1, (uint32_t)(HEAD_BYTES + c->entry.len));
    change_id(c, head + AT_ID);
    put_be64(head + AT_SUBJECT, c->topic.subject);
    put_be64(head + AT_DETAIL, c->topic.detail);
    for (size_t i = 0; i < CHANGE_PATH_MAX; i++)
        put_be64(head + AT_PATH + 8 * i, c->topic.path[i]);
    buf_add(out, binary, sizeof(binary));
    buf_add(out, head, sizeof(head));
    buf_add_slice(out, c->entry);
}

bool change_read(struct slice bytes, struct change *c)
{
    const uint8_t *head = (const uint8_t *)bytes.ptr;
    size_t used = 0;
    if (bytes.len <= HEAD_BYTES || head[0] < HEAD_BYTES || head[0] >= bytes.len || head[AT_ROLE] >= ROLE_COUNT ||
        head[AT_DEPTH] > CHANGE_PATH_MAX)
        return false;
    *c = (struct change){.stamp = get_be64(head + AT_ID),
                         .origin = get_be64(head + AT_ID + 8),
                         .topic = {.role = (enum change_role)head[AT_ROLE],
                                   .subject = get_be64(head + AT_SUBJECT),
                                   .detail = get_be64(head + AT_DETAIL),
                                   .depth = head[AT_DEPTH]},
                         .entry = slice_make(head + head[0], bytes.len - head[0]),
                         .due = true};
    c->lifted = closes(c) && head[AT_ID + CHANGE_ID_BYTES - 1];
    for (size_t i = 0; i < CHANGE_PATH_MAX; i++)
        c->topic.path[i] = get_be64(head + AT_PATH + 8 * i);
    return c->stamp < STAMP_MAX && term_check(c->entry.ptr, c->entry.len, TERM_DEPTH_MAX, &used, NULL) == BG_OK &&
           used == c->entry.len;
}
