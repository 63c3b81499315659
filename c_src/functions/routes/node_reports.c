/*
 * node_reports.c: see node_reports.h. Each report is one record of a shared table. The record's data is a struct
 * stored_report, cut off after the node's name.
 */
#include "functions/routes/node_reports.h"

enum {
    TABLE_BYTES = 512 * 1024,
    NAME_BYTES = 256,
    REPORT_US = 60000000, /* how long a report is kept; longer than a worker takes to find a node by itself */
    COUNTER = 0 /* The key of the record that counts the reports. It is never removed, so its address is stable. */
};

/* Indices into shared_record.state: the report's sequence number, and the worker that published it. */
enum { STATE_NUMBER, STATE_MEMBER };
#define SEVERAL_MEMBERS UINT64_MAX

struct stored_report {
    uint64_t service;
    uint64_t rank;
    uint64_t creation;
    uint64_t name_len;
    char name[NAME_BYTES];
};

int node_reports_open(struct node_reports *n, const struct shared_memory *workers, enum shared_region region,
                      struct err *e)
{
    *n = (struct node_reports){.table = shared_table_open(workers, region, TABLE_BYTES, e), .member = workers->member};
    return n->table ? BG_OK : BG_ESYS;
}

void node_reports_close(struct node_reports *n)
{
    shared_table_close(n->table);
    *n = (struct node_reports){0};
}

uint64_t node_reports_service_id(const struct node_reports *n, struct slice service)
{
    return n->table ? shared_table_hash(n->table, 0, service) | 1 : 1;
}

/* Returns a pointer to the sequence number of the latest report. The caller must hold the table's lock. */
static uint64_t *last_number(struct node_reports *n)
{
    struct shared_record *counter = shared_table_find(n->table, COUNTER);
    counter = counter ? counter : shared_table_add(n->table, COUNTER);
    assert_always(counter); /* The counter is the first record to be added, so there is always room for it. */
    counter->expires_us = UINT64_MAX;
    n->published = &counter->state[0];
    return &counter->state[0];
}

/* Finds or adds the record that holds this report. Returns NULL if the table is full. */
static struct shared_record *record_of(struct shared_table *t, struct slice stored, uint64_t now_us)
{
    uint64_t key = shared_table_hash(t, 0, stored) | 1;
    (void)shared_table_make_room(t, shared_table_cost(NULL, stored.len), now_us, false);
    struct shared_record *r = shared_table_find(t, key);
    r = r ? r : shared_table_add(t, key);
    return r && (r->length > 0 || shared_table_append(t, r, stored)) ? r : NULL;
}

static bool is_unread_report(const struct node_reports *n, const struct shared_record *r, uint64_t now_us)
{
    bool is_unread = r && r->length > 0 && r->state[STATE_NUMBER] > n->read;
    return is_unread && r->state[STATE_MEMBER] != n->member && r->expires_us > now_us;
}

struct publication {
    struct node_reports *reports;
    uint64_t at_us;
};

/* Equal reports share one record. If another worker's report is still unread here when this worker publishes the same,
 * the record is marked as coming from several workers. Otherwise this worker would skip it as its own. */
static void publish(struct shared_table *t, const void *args, struct slice stored)
{
    const struct publication *p = args;
    uint64_t *number = last_number(p->reports);
    struct shared_record *r = record_of(t, stored, p->at_us);
    if (!r)
        return;
    r->state[STATE_MEMBER] = is_unread_report(p->reports, r, p->at_us) ? SEVERAL_MEMBERS : p->reports->member;
    r->state[STATE_NUMBER] = __atomic_add_fetch(number, 1, __ATOMIC_RELEASE);
    if (p->at_us + REPORT_US > r->expires_us)
        r->expires_us = p->at_us + REPORT_US;
}

void node_reports_publish(struct node_reports *n, const struct node_report *report)
{
    if (!n->table || report->node.len > NAME_BYTES)
        return;
    const struct publication p = {n, report->at_us};
    struct stored_report stored = {report->service, report->rank, report->creation, .name_len = report->node.len};
    memcpy(stored.name, report->node.ptr, report->node.len);
    struct slice bytes = slice_make(&stored, offsetof(struct stored_report, name) + report->node.len);
    shared_table_change(n->table, publish, slice_make(&p, sizeof(p)), bytes);
}

void node_reports_read(struct node_reports *n, uint64_t now_us, void (*fn)(void *ctx, const struct node_report *report),
                       void *ctx)
{
    uint32_t cursor = 0;
    if (!n->table || !shared_table_lock(n->table))
        return;
    const uint64_t *number = last_number(n);
    do {
        const struct shared_record *r = shared_table_walk(n->table, &cursor);
        struct stored_report stored = {0};
        if (!is_unread_report(n, r, now_us))
            continue;
        shared_table_read(n->table, r, 0, &stored, r->length * sizeof(uint64_t));
        fn(ctx,
           &(struct node_report){slice_make(stored.name, stored.name_len), stored.service, (enum node_rank)stored.rank,
                                 (uint32_t)stored.creation, r->expires_us - REPORT_US});
    } while (cursor != 0);
    n->read = *number;
    shared_table_unlock(n->table);
}
