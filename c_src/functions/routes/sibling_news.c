/* sibling_news.c: see sibling_news.h. A record's queue has a struct told and the node's name. */
#include "functions/routes/sibling_news.h"

enum {
    TABLE_BYTES = 512 * 1024,
    NAME_BYTES = 256,
    NEWS_US = 60000000, /* longer than a worker takes to find a node by itself */
    COUNTER = 0         /* key of the record that numbers the news; it is never removed, and so never moves */
};

/* The words of a record's state. */
enum { STATE_NUMBER, STATE_MEMBER };
#define SEVERAL_MEMBERS UINT64_MAX

struct told {
    uint64_t service;
    uint64_t rank;
    uint64_t creation;
    uint64_t name_len;
    char name[NAME_BYTES];
};

int sibling_news_open(struct sibling_news *n, const struct shared_memory *workers, struct err *e)
{
    *n = (struct sibling_news){.table = shared_table_open(workers, SHARED_NODE_NEWS, TABLE_BYTES, e),
                               .member = workers->member};
    return n->table ? BG_OK : BG_ESYS;
}

void sibling_news_close(struct sibling_news *n)
{
    shared_table_close(n->table);
    *n = (struct sibling_news){0};
}

uint64_t sibling_news_service(const struct sibling_news *n, struct slice service)
{
    return n->table ? shared_table_hash(n->table, 0, service) | 1 : 1;
}

/* Takes the lock, and returns the number of the last news. NULL: no lock was taken. */
static uint64_t *lock(struct sibling_news *n)
{
    if (!n->table || !shared_table_lock(n->table))
        return NULL;
    struct shared_record *counter = shared_table_find(n->table, COUNTER);
    counter = counter ? counter : shared_table_add(n->table, COUNTER);
    assert_always(counter); /* It is the table's first record. */
    counter->expires_us = UINT64_MAX;
    n->told = &counter->state[0];
    return &counter->state[0];
}

/* Returns the record of these bytes, or NULL if the table is full. */
static struct shared_record *record_of(struct shared_table *t, struct slice told, uint64_t now_us)
{
    uint64_t key = shared_table_hash(t, 0, told) | 1;
    (void)shared_table_make_room(t, shared_table_cost(NULL, told.len), now_us, false);
    struct shared_record *r = shared_table_find(t, key);
    r = r ? r : shared_table_add(t, key);
    return r && (r->length > 0 || shared_table_append(t, r, told)) ? r : NULL;
}

static bool is_news(const struct sibling_news *n, const struct shared_record *r, uint64_t now_us)
{
    bool is_unread = r && r->length > 0 && r->state[STATE_NUMBER] > n->read;
    return is_unread && r->state[STATE_MEMBER] != n->member && r->expires_us > now_us;
}

/* To repeat what a sibling has told must not hide that from this worker. */
void sibling_news_tell(struct sibling_news *n, const struct node_news *news)
{
    uint64_t *number = news->node.len <= NAME_BYTES ? lock(n) : NULL;
    if (!number)
        return;
    struct told told = {news->service, news->rank, news->creation, .name_len = news->node.len};
    memcpy(told.name, news->node.ptr, news->node.len);
    struct slice bytes = slice_make(&told, offsetof(struct told, name) + news->node.len);
    struct shared_record *r = record_of(n->table, bytes, news->at_us);
    if (r) {
        r->state[STATE_MEMBER] = is_news(n, r, news->at_us) ? SEVERAL_MEMBERS : n->member;
        r->state[STATE_NUMBER] = __atomic_add_fetch(number, 1, __ATOMIC_RELEASE);
        r->expires_us = news->at_us + NEWS_US;
    }
    shared_table_unlock(n->table);
}

void sibling_news_read(struct sibling_news *n, uint64_t now_us, void (*fn)(void *ctx, const struct node_news *news),
                       void *ctx)
{
    const uint64_t *number = lock(n);
    uint32_t cursor = 0;
    if (!number)
        return;
    do {
        const struct shared_record *r = shared_table_walk(n->table, &cursor);
        struct told told = {0};
        if (!is_news(n, r, now_us))
            continue;
        shared_table_read(n->table, r, 0, &told, r->length * sizeof(uint64_t));
        fn(ctx, &(struct node_news){slice_make(told.name, told.name_len), told.service, (enum node_rank)told.rank,
                                    (uint32_t)told.creation, r->expires_us - NEWS_US});
    } while (cursor != 0);
    n->read = *number;
    shared_table_unlock(n->table);
}
