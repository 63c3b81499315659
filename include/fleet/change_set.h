/*
 * change_set.h: the changes that hold in a fleet, and the order in which a gateway runs them (W-2601). Sets that have
 * merged the same changes are equal, in whatever order and however often these came. Pure: the time is passed in, and
 * the caller runs the changes.
 *
 * Changes are ordered by their stamps, but a deletion or a disabling stands last until a change that has seen it lifts
 * it. A change that arrives late makes the later ones that it may undo due again.
 */
#ifndef BEAMGATE_CHANGE_SET_H
#define BEAMGATE_CHANGE_SET_H

#include "base/buf.h"

enum { CHANGE_PATH_MAX = 4, CHANGE_ID_BYTES = 17, CHANGES_MAX = 20000, CHANGES_BYTES_MAX = 128 * 1024 * 1024 };

/* The stamp of a push from before the fleet, which any change in the fleet beats. */
enum { STAMP_ADOPTED = 1 };

/* Members send these numbers to each other. */
enum change_role {
    ROLE_SET,
    ROLE_PUSH,    /* as ROLE_SET, but a few earlier ones are kept */
    ROLE_JOIN,    /* a push of a version that was known: it lifts and replaces nothing */
    ROLE_ENABLE,  /* as ROLE_SET, but it also lifts ROLE_DISABLE */
    ROLE_DELETE,  /* lifted by any of ROLE_SET, ROLE_PUSH and ROLE_ENABLE that overlaps it */
    ROLE_DISABLE, /* lifted by ROLE_ENABLE only */
    /* As ROLE_JOIN, but counted apart. It is only read: snapshots hold it, and members of 3.0.0 send it. */
    ROLE_JOIN_APART,
    ROLE_COUNT
};

/* What a change is about. The numbers are results of change_hash(). */
struct change_topic {
    enum change_role role;
    uint64_t subject;               /* the same for changes that replace each other */
    uint64_t detail;                /* of a push: the result of change_detail() */
    uint64_t path[CHANGE_PATH_MAX]; /* Two changes overlap if one path begins with the other. */
    uint8_t depth;                  /* length of the path */
};

struct change {
    uint64_t stamp;  /* microseconds since 1970, but above all stamps that its maker had seen */
    uint64_t origin; /* number of its maker, which decides between equal stamps */
    bool lifted;
    struct change_topic topic;
    struct slice entry; /* the call: a checked term */
    /* state of this process */
    uint64_t number; /* the caller's: its place in the journal, or 0 */
    bool due;
    bool waits;   /* for change_set_retry() */
    bool has_run; /* the caller's, but set for a change that is merged without being due */
};

/* All zero is an empty set. Pointers to changes are valid until the next merge. */
struct change_set {
    struct change **at; /* in their order */
    uint32_t count;
    uint32_t capacity;
    uint32_t first_due; /* position before which none is due */
    size_t bytes;
    uint64_t clock;  /* highest stamp seen */
    uint64_t digest; /* the same in equal sets */
    /* optional: hears of a change that is about to be freed, since later ones replace it */
    void (*dropped)(void *ctx, const struct change *c);
    void *ctx;
};

enum merge_result {
    MERGE_NEW,   /* unknown, or known and lifted by this merge */
    MERGE_KNOWN, /* no news */
    MERGE_STALE, /* replaced by later ones */
    MERGE_FULL   /* no room, or no memory */
};

/* A hash that is the same on all members and in all releases. */
uint64_t change_hash(uint64_t seed, struct slice bytes);
/* Returns the detail of a push. Its upper half stands for the version, and its lower half for the node. */
uint64_t change_detail(struct slice node, struct slice version);
/* Frees all changes, without calling dropped. */
void change_set_fini(struct change_set *s);
/* Merges a copy of *c, which is due if c->due. *kept becomes the set's own, or NULL. */
enum merge_result change_set_merge(struct change_set *s, const struct change *c, struct change **kept);

/* Is given each change that has become news to the other members. It must not merge. */
typedef void change_news_fn(void *ctx, struct change *c);
/* Adds a change that this process has just run, with c->origin, c->topic and c->entry, and lifts what it beats. A
 * ROLE_JOIN that says nothing new gives MERGE_KNOWN. */
enum merge_result change_set_make(struct change_set *s, const struct change *c, uint64_t wall_us, change_news_fn *news,
                                  void *ctx);

/* Returns the first change that is due, which then is not any more, or NULL. *is_replaced says that a later one
 * replaces it, so that it need not run. */
struct change *change_set_next(struct change_set *s, bool *is_replaced);
/* The change has run and taken effect, so the later ones that it may have undone become due. */
void change_set_ran(struct change_set *s, const struct change *c);
/* Makes the changes that wait due. */
void change_set_retry(struct change_set *s);
/* Returns whether any change has the subject and the detail of this topic. */
bool change_set_has(const struct change_set *s, const struct change_topic *t);
/* Returns the last change of this subject that is no skipped push, or NULL. */
const struct change *change_set_last(const struct change_set *s, uint64_t subject);
/* Returns the stamp of that change, or 0. */
uint64_t change_set_last_stamp(const struct change_set *s, uint64_t subject);
/* Returns whether all accepted pushes of this one's subject have its version. */
bool change_set_has_one_version(const struct change_set *s, const struct change *c);
/* Returns whether a deletion of its subject stands behind the change. */
bool change_set_is_deleted(const struct change_set *s, const struct change *c);

/* False if nothing is due. True says that change_set_next() has to look. */
static inline bool change_set_is_due(const struct change_set *s)
{
    return s->first_due < s->count;
}

/* Returns the change as a snapshot keeps it. A deletion that stands last becomes one that beats only the changes of its
 * subject that the set has, since a fleet that has started anew could never lift it. */
struct change change_for_snapshot(const struct change_set *s, const struct change *c);
/* Writes the bytes by which members tell each other that they have this change, as it is now. */
void change_id(const struct change *c, uint8_t id[CHANGE_ID_BYTES]);
/* Appends the change as a binary term. */
void change_put(const struct change *c, struct buf *out);
/* Reads the content of such a binary, which may be any bytes. c->entry points into them, and the change is due. Returns
 * false for what is malformed, or has a role of a later release. */
bool change_read(struct slice bytes, struct change *c) MUST_CHECK;

#endif
