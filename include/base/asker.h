/*
 * asker.h: who asks, and what he holds of the things that all share. An asker is a user who has been verified, else the
 * address that a client comes from. One rule gives out everything: an asker may hold at most as much of a thing as is
 * still free. So one alone gets half, two get a third each, and who comes new always finds room.
 *
 * Whoever keeps a thing has a struct common for it, asks asker_fits() before he gives, and says what he does about a no.
 */
#ifndef BEAMGATE_ASKER_H
#define BEAMGATE_ASKER_H

#include "base/list.h"
#include "base/map.h"

enum common_kind {
    COMMON_REQUESTS,      /* requests in flight */
    COMMON_REQUEST_BYTES, /* the memory that they keep */
    COMMON_PLACES,        /* places for async and none requests, which run beside their channel */
    COMMON_QUEUE,         /* requests that wait for such a place */
    COMMON_STREAM_PLACES, /* the same two for streams */
    COMMON_STREAM_QUEUE,
    COMMON_MESSAGE_BYTES, /* unfinished messages */
    COMMON_KINDS
};

struct common {
    enum common_kind kind;
    size_t total;
    size_t used;
};

struct waiting;

/* Embedded in what stands for the user or the address; outlives whatever he holds. */
struct asker {
    uint64_t id;             /* who he is, the same when he comes again */
    struct waiting *waiting; /* his requests in each queue that has some; NULL: there are none */
    uint32_t held[COMMON_KINDS];
    bool is_user;
    bool published; /* the other workers know of its requests in flight */
    uint16_t network; /* short hash of the network that it last came from; 0 for a verified user */
};

_Static_assert(sizeof(struct asker) <= 48, "there may be one per connection, which may take 3 KB in all");

/* One who holds nothing. id: the hash of his name or address, 0 for all who have none. is_user: he has been verified,
 * and is no address. */
void asker_init(struct asker *a, uint64_t id, bool is_user);

/* Returns what tells this client from others for health (O-162): a verified user's id, or else the network. */
static inline uint64_t asker_client(const struct asker *a)
{
    return a->network ? a->network : a->id;
}

/* How much of it is free. */
static inline size_t common_free(const struct common *c)
{
    return c->total > c->used ? c->total - c->used : 0;
}

/* May the asker have n more? */
static inline bool asker_fits(const struct asker *a, const struct common *c, size_t n)
{
    return a->held[c->kind] + n <= common_free(c);
}

/* Whether it fits or not: a dry run goes beyond. */
static inline void asker_take(struct asker *a, struct common *c, size_t n)
{
    a->held[c->kind] += (uint32_t)n;
    c->used += n;
}

/* n of what he holds come back. */
static inline void asker_give(struct asker *a, struct common *c, size_t n)
{
    a->held[c->kind] -= (uint32_t)n;
    c->used -= n;
}

/* A common thing of which an asker may hold something after he has left: held by his id, so that he has no second share
 * when he comes again. The same rule. */
struct lasting {
    size_t total;
    size_t used;
    struct map holders;
};

void lasting_init(struct lasting *l, size_t total);
void lasting_fini(struct lasting *l);
/* n more for him. False: he has his share, or there is no memory to count it. */
bool lasting_take(struct lasting *l, uint64_t id, size_t n) MUST_CHECK;
void lasting_give(struct lasting *l, uint64_t id, size_t n);
size_t lasting_held(const struct lasting *l, uint64_t id);

#endif
