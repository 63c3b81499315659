/* rate_rows.c: a row is a key of 8 bytes, then window, age and number of calls with 4 bytes each, all big-endian. */
#include "functions/rules/rate_rows.h"

#include "functions/rules/rate_limiter.h"

enum { AT_WINDOW = 8, AT_AGE = 12, AT_CALLS = 16, ROW_BYTES = 20 };
enum { PAGE_STEPS = 8192, PAGE_CALLS = 65536, ROWS_OF_A_VALUE = 64, CALLS_AT_ONCE = 64 };
enum { TAKEN_CALLS_MAX = RATE_REQUESTS_MAX + PAGE_CALLS };

static void put_row(const struct rate_row *row, uint64_t now_ms, struct buf *rows)
{
    uint8_t bytes[ROW_BYTES];
    put_be64(bytes, row->key);
    put_be32(bytes + AT_WINDOW, row->window_ms);
    put_be32(bytes + AT_AGE, now_ms > row->at_ms ? (uint32_t)(now_ms - row->at_ms) : 0);
    put_be32(bytes + AT_CALLS, row->calls);
    buf_add(rows, bytes, sizeof(bytes));
}

/* ---- new calls ----------------------------------------------------------------------------------------- */

/* Two keys with the same low bits only cost further rows. */
void rate_batch_add(struct rate_batch *b, uint64_t key, uint32_t window_ms, uint64_t now_us)
{
    uint16_t *place = &b->place[key % ARRAY_SIZE(b->place)];
    if (*place < b->count && b->rows[*place].key == key) {
        b->rows[*place].calls++;
        return;
    }
    assert_always(b->count < RATE_BATCH_ROWS);
    *place = (uint16_t)b->count;
    b->rows[b->count++] = (struct rate_row){key, now_us / 1000, window_ms, 1};
}

void rate_batch_put(struct rate_batch *b, uint64_t now_us, struct buf *rows)
{
    for (uint32_t i = 0; i < b->count; i++)
        put_row(&b->rows[i], now_us / 1000, rows);
    b->count = 0;
}

/* ---- copies -------------------------------------------------------------------------------------------- */

/* A long log is sent in groups of calls, each with the time of its last one, so a copy lets no call pass early. */
static void put_log(const struct shared_table *t, const struct shared_record *r, uint64_t now_ms, struct buf *rows)
{
    struct buf log = {0};
    uint64_t newest_ms = 0;
    const uint64_t *times = (const void *)buf_reserve(&log, r->length * sizeof(uint64_t));
    if (!times)
        return;
    shared_table_read(t, r, 0, log.data, r->length * sizeof(uint64_t));
    for (uint32_t i = 0; i < r->length; i++)
        newest_ms = times[i] > newest_ms ? times[i] : newest_ms;
    uint32_t group = (r->length + ROWS_OF_A_VALUE - 1) / ROWS_OF_A_VALUE;
    for (uint32_t i = 0; i < r->length; i += group) {
        uint32_t calls = r->length - i < group ? r->length - i : group;
        uint32_t window_ms = (uint32_t)(r->expires_us / 1000 - newest_ms);
        put_row(&(struct rate_row){r->key, times[i + calls - 1], window_ms, calls}, now_ms, rows);
    }
    buf_fini(&log);
}

uint32_t rate_rows_page(struct shared_table *t, uint32_t cursor, uint64_t now_us, struct buf *rows)
{
    if (!shared_table_lock(t)) {
        rows->failed = true;
        return 0;
    }
    for (uint32_t steps = 0, calls = 0; steps == 0 || (cursor && steps < PAGE_STEPS && calls < PAGE_CALLS); steps++) {
        const struct shared_record *r = shared_table_walk(t, &cursor);
        if (r && r->length > 0 && r->expires_us > now_us) {
            put_log(t, r, now_us / 1000, rows);
            calls += r->length;
        }
    }
    shared_table_unlock(t);
    return cursor;
}

/* ---- taking -------------------------------------------------------------------------------------------- */

/* A call from before this machine has started counts as made then. */
static bool count_row(struct shared_table *t, const uint8_t *row, bool may_evict, uint64_t now_ms)
{
    uint32_t window_ms = get_be32(row + AT_WINDOW);
    uint32_t age_ms = get_be32(row + AT_AGE);
    uint32_t calls = get_be32(row + AT_CALLS);
    uint64_t times[CALLS_AT_ONCE];
    if (age_ms >= window_ms || window_ms > RATE_WINDOW_MAX_MS || calls == 0)
        return true;
    uint64_t at_ms = now_ms > age_ms ? now_ms - age_ms : 0;
    uint64_t expires_us = (at_ms + window_ms) * 1000;
    shared_table_make_room(t, shared_table_cost(NULL, calls * sizeof(*times)), now_ms * 1000, may_evict);
    struct shared_record *r = shared_table_find(t, get_be64(row));
    r = r ? r : shared_table_add(t, get_be64(row));
    if (!r)
        return false;
    for (uint32_t i = 0; i <= calls && r->length > 0 && *shared_table_word(t, r, 0) + window_ms <= now_ms; i++)
        shared_table_pop(t, r);
    r->expires_us = expires_us > r->expires_us ? expires_us : r->expires_us;
    for (uint32_t i = 0; i < calls && i < CALLS_AT_ONCE; i++)
        times[i] = at_ms;
    for (uint32_t n = 0; calls > 0; calls -= n) {
        n = calls < CALLS_AT_ONCE ? calls : CALLS_AT_ONCE;
        if (!shared_table_append(t, r, slice_make(times, n * sizeof(*times))))
            return false;
    }
    return true;
}

/* Returns the end of the rows that have the first one's key, and adds their calls to *calls. */
static const uint8_t *end_of_value(const uint8_t *row, const uint8_t *end, uint64_t *calls)
{
    for (uint64_t key = get_be64(row); row < end && get_be64(row) == key; row += ROW_BYTES)
        *calls += get_be32(row + AT_CALLS);
    return row;
}

static bool take_locked(struct shared_table *t, struct slice rows, bool is_page, bool may_evict, uint64_t now_us)
{
    const uint8_t *row = (const uint8_t *)rows.ptr;
    const uint8_t *end = row + rows.len - rows.len % ROW_BYTES;
    uint64_t all = 0;
    bool counted = true;
    while (row < end) {
        uint64_t calls = 0;
        const uint8_t *next = end_of_value(row, end, &calls);
        struct shared_record *r = is_page ? shared_table_find(t, get_be64(row)) : NULL;
        all += calls;
        if (all > TAKEN_CALLS_MAX)
            break;
        if (r && r->length >= calls && r->expires_us > now_us)
            row = next;
        else if (r)
            shared_table_remove(t, r);
        for (; row < next; row += ROW_BYTES)
            counted = count_row(t, row, may_evict, now_us / 1000) && counted;
    }
    return counted && row == end;
}

struct late_rows {
    bool is_page, may_evict;
    uint64_t came_us;
};

static void take_late(struct shared_table *t, const void *args, struct slice rows)
{
    const struct late_rows *late = args;
    (void)take_locked(t, rows, late->is_page, late->may_evict, late->came_us);
}

bool rate_rows_take(struct shared_table *t, struct slice rows, bool is_page, bool may_evict, uint64_t now_us)
{
    if (rows.len < ROW_BYTES)
        return true;
    if (!shared_table_lock(t)) {
        const struct late_rows late = {is_page, may_evict, now_us};
        shared_table_defer(t, take_late, slice_make(&late, sizeof(late)), rows);
        return true;
    }
    bool counted = take_locked(t, rows, is_page, may_evict, now_us);
    shared_table_unlock(t);
    return counted;
}
