/*
 * sibling_news.h: the nodes that have come up for other workers of this gateway (E-171). The news lie in shared memory,
 * so that a worker has them before its sibling calls such a node.
 */
#ifndef BEAMGATE_SIBLING_NEWS_H
#define BEAMGATE_SIBLING_NEWS_H

#include "base/call.h"
#include "base/shared_table.h"

struct node_news {
    struct slice node;
    uint64_t service; /* as from sibling_news_service(): the one that it offers; 0: its link has come up */
    enum node_rank rank;
    uint32_t creation;
    uint64_t at_us;
};

/* All zero in a gateway without workers, for which the functions do nothing. */
struct sibling_news {
    struct shared_table *table;
    const uint64_t *told; /* number of the news that all have told, in the table */
    uint64_t read;        /* its value at the last reading */
    uint32_t member;
};

/* workers is borrowed. Returns BG_OK, or BG_ESYS and sets e. */
int sibling_news_open(struct sibling_news *n, const struct shared_memory *workers, struct err *e) MUST_CHECK;
void sibling_news_close(struct sibling_news *n);
/* Returns the hash by which news name a service. It is never 0. */
uint64_t sibling_news_service(const struct sibling_news *n, struct slice service);
/* Tells the others, unless the table is full. */
void sibling_news_tell(struct sibling_news *n, const struct node_news *news);

/* Returns whether there may be news. It takes no lock. */
static inline bool sibling_news_are_due(const struct sibling_news *n)
{
    return n->table && (!n->told || __atomic_load_n(n->told, __ATOMIC_ACQUIRE) != n->read);
}

/* Calls fn for what others have told since the last reading, and in the last minute. fn must tell nothing. */
void sibling_news_read(struct sibling_news *n, uint64_t now_us, void (*fn)(void *ctx, const struct node_news *news),
                       void *ctx);

#endif
