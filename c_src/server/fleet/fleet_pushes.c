/*
 * fleet_pushes.c: gives a process that starts, or was out of reach, the pushed offers of a running one (W-2653).
 *
 * Only the newest changes are kept, and a node may outlast any number of them. A page is a row of terms {Service,
 * 0, Records}. Members of 3.0.0 demand the integer.
 */
#include "../workers/changes_internal.h"

enum { PAGE_BYTES = 1024 * 1024, PAGE_SERVICES = 50, RECORDS_BYTES_MAX = 16 * 1024 * 1024, TURNS_MAX = 100 };

static bool has_run_all(const struct worker_changes *c)
{
    return !c->pushing && worker_changes_caught_up(c);
}

static void put_service(const struct worker_changes *c, struct slice service, struct buf *rows)
{
    struct buf records;
    buf_init(&records, RECORDS_BYTES_MAX);
    config_receiver_put_records(c->s->receiver, service, &records);
    if (buf_ok(&records)) {
        term_put_tuple(rows, 3);
        term_put_binary(rows, service);
        term_put_int(rows, 0);
        term_put_raw(rows, buf_slice(&records));
    }
    if (!buf_ok(&records))
        log_limited(LOG_WARNING, "fleet", "the pushes of a service are too large to copy to a member that starts",
                    "service=%s hint=\"that member has only the last 4 accepted and 20 skipped ones\"",
                    log_text(service));
    buf_fini(&records);
}

/* A cursor is one more than a position. While changes are left to run, the same page is to be asked for again. */
uint32_t worker_changes_put_pushes(const struct worker_changes *c, uint32_t cursor, struct buf *rows)
{
    struct config_receiver_status status;
    size_t pos = cursor > 0 ? cursor - 1 : 0;
    for (unsigned n = 0; has_run_all(c) && n < PAGE_SERVICES && rows->len < PAGE_BYTES; n++) {
        if (!config_receiver_next(c->s->receiver, &pos, &status))
            return 0;
        put_service(c, status.service, rows);
    }
    return (uint32_t)pos + 1;
}

/* Pushes from before the fleet may have no order, and then each member keeps its own (W-2652). */
static void take_service(struct worker_changes *c, struct slice term)
{
    struct term_reader r = term_reader(term);
    struct slice service;
    struct slice records;
    uint32_t arity = 0;
    int64_t unused = 0;
    if (term_read_tuple(&r, &arity) != BG_OK || arity < 3 || term_read_binary(&r, &service) != BG_OK ||
        term_read_int(&r, &unused) != BG_OK || term_skip(&r, &records) != BG_OK)
        return;
    const struct change *last = change_set_last(&c->s->change_set, change_subject_of_service(service));
    if (last && last->topic.role == ROLE_PUSH &&
        (last->stamp != STAMP_ADOPTED || change_set_has_one_version(&c->s->change_set, last)))
        config_receiver_take_records(c->s->receiver, records);
}

void worker_changes_take_pushes(struct worker_changes *c, struct slice rows)
{
    size_t used = 0;
    for (unsigned turns = 0; !has_run_all(c) && turns < TURNS_MAX; turns++)
        worker_changes_turn(c);
    if (!has_run_all(c))
        return;
    for (size_t at = 0; at < rows.len && term_check(rows.ptr + at, rows.len - at, TERM_DEPTH_MAX, &used, NULL) == BG_OK;
         at += used)
        take_service(c, slice_make(rows.ptr + at, used));
}
