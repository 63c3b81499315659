/*
 * fleet_catch_up.c: fetches what this process lacks, and answers such questions (W-2603).
 *
 * Each status has a digest of its sender's changes. Where that is neither ours nor one that was fetched, we say which
 * changes we have, and get the others. So a lost message is made up for in the same way as a restart or a split. One
 * question is under way at a time, so that a new member does not get everything from everybody.
 */
#include "fleet_internal.h"

#include <stdlib.h>

#include "base/log.h"

enum { ANSWER_US = 2000000, ANSWER_BYTES = 1024 * 1024, ANSWER_CHANGES = 200 };
#define MEET_WITHIN_US UINT64_C(5000000)
#define FETCH_WITHIN_US UINT64_C(30000000)

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, CHANGE_ID_BYTES);
}

/* ---- asking -------------------------------------------------------------------------------------------- */

static uint64_t begin_question(struct fleet *f, struct peer *p, bool is_copy)
{
    f->question.peer = p;
    f->question.is_copy = is_copy;
    p->asked_us = f->o.timers->now_us;
    return ++f->question.tag;
}

static void ask_for_changes(struct fleet *f, struct peer *p)
{
    const struct change_set *s = f->o.changes;
    uint8_t *ids = calloc(s->count + 1, CHANGE_ID_BYTES);
    if (!ids)
        return;
    for (size_t i = 0; i < s->count; i++)
        change_id(s->at[i], ids + i * CHANGE_ID_BYTES);
    qsort(ids, s->count, CHANGE_ID_BYTES, compare_ids);
    f->question.digest = p->digest;
    f->question.own_digest = own_digest(f);
    struct slice text = slice_make(ids, (size_t)s->count * CHANGE_ID_BYTES);
    peer_send(f, p, &(struct message){MESSAGE_HAVE, {begin_question(f, p, false)}, {text}});
    free(ids);
}

static void ask_for_page(struct fleet *f, struct peer *p, enum fleet_table table, uint64_t cursor)
{
    f->question.table = table;
    peer_send(f, p, &(struct message){MESSAGE_COPY, .number = {begin_question(f, p, true), table, cursor}});
}

static bool has_unknown_changes(const struct fleet *f, const struct peer *p)
{
    return p->digest != own_digest(f) && !(p->was_fetched && p->fetched == p->digest);
}

/* A member that is starting itself may not have the tables yet. */
static bool has_unknown_rows(const struct fleet *f, const struct peer *p)
{
    bool is_source = p->report.state != FLEET_STARTING && strcmp(p->member, f->o.member) != 0;
    return f->o.copies && is_source && (p->has_new_keys || (!f->has_tables && !f->has_caught_up));
}

/* Workers share no pushes, so each process copies them, also from a sibling. */
static bool has_unknown_pushes(const struct fleet *f, const struct peer *p)
{
    return p->report.state != FLEET_STARTING && (p->has_new_pushes || (!f->has_pushes && !f->has_caught_up));
}

/* The peer that was asked longest ago, so that one that does not answer holds up no other. */
static struct peer *next_to_ask(const struct fleet *f, bool (*has_more)(const struct fleet *f, const struct peer *p))
{
    struct peer *best = NULL;
    for (uint32_t i = 1; i < f->count; i++) {
        struct peer *p = f->peers[i];
        if (peer_is_heard(f, p) && has_more(f, p) && (!best || p->asked_us < best->asked_us))
            best = p;
    }
    return best;
}

static bool has_heard_all(const struct fleet *f)
{
    for (uint32_t i = 1; i < f->count; i++)
        if (f->peers[i]->is_up && !f->peers[i]->member[0])
            return false;
    return f->o.ops->has_met_all(f->o.ctx);
}

/* A worker that does not copy is ready only after a sibling is, so the first ready one has copied. */
static bool waits_for_sibling(const struct fleet *f)
{
    for (uint32_t i = 1; i < f->count; i++) {
        const struct peer *p = f->peers[i];
        if (p->is_up && p->report.state != FLEET_STARTING && strcmp(p->member, f->o.member) == 0)
            return false;
    }
    return !f->o.copies;
}

static void finish(struct fleet *f, bool is_whole)
{
    f->has_caught_up = true;
    if (is_whole)
        log_info("fleet", "caught up with the other members", "changes=%u", f->o.changes->count);
    else
        log_warning("fleet", "starting without an answer of all other gateways", "changes=%u hint=\"%s\"",
                    f->o.changes->count, "their state is copied when they answer");
}

/* Gateways are found through the nodes, so the wait for them begins when nodes are there. The tables are copied when
 * all members know this one, and so send it their new rows. */
void catch_up_look(struct fleet *f)
{
    uint64_t now_us = f->o.timers->now_us;
    if (!f->serves_since_us && f->o.ops->can_serve(f->o.ctx))
        f->serves_since_us = now_us;
    uint64_t waited_us = f->serves_since_us ? now_us - f->serves_since_us : 0;
    bool knows_all = f->has_caught_up || (f->serves_since_us && has_heard_all(f));
    bool waits_to_meet = !knows_all && waited_us < MEET_WITHIN_US;
    if (f->question.peer && now_us - f->question.peer->asked_us > ANSWER_US)
        f->question.peer = NULL;
    struct peer *p = f->question.peer ? NULL : next_to_ask(f, has_unknown_changes);
    if (p)
        ask_for_changes(f, p);
    p = f->question.peer || waits_to_meet ? NULL : next_to_ask(f, has_unknown_rows);
    if (p)
        ask_for_page(f, p, FLEET_KEYS, 0);
    p = f->question.peer || waits_to_meet ? NULL : next_to_ask(f, has_unknown_pushes);
    if (p)
        ask_for_page(f, p, FLEET_PUSHES, 0);
    bool has_all = !f->question.peer && !waits_for_sibling(f);
    if (!f->has_caught_up && !waits_to_meet && (has_all || waited_us > FETCH_WITHIN_US))
        finish(f, knows_all && has_all);
}

bool fleet_has_caught_up(const struct fleet *f)
{
    return !f || f->has_caught_up;
}

/* Changes that this process cannot keep would come again and again, so only an answer with news is followed up. After a
 * split only the keys are copied: each side has counted its calls for itself. */
static void hear_answer(struct fleet *f, struct peer *p, const struct message *m)
{
    struct question *q = &f->question;
    bool has_more = m->number[1] != 0;
    if (q->peer != p || q->tag != m->number[0] || q->is_copy != (m->kind == MESSAGE_PAGE))
        return;
    q->peer = NULL;
    if (q->is_copy)
        f->o.ops->take(f->o.ctx, q->table, m->text[0], true);
    if (!q->is_copy && has_more && q->own_digest != own_digest(f)) {
        ask_for_changes(f, p);
    } else if (!q->is_copy) {
        p->was_fetched = true;
        p->fetched = q->digest;
    } else if (q->table == FLEET_PUSHES && !has_more) {
        f->has_pushes = true;
        p->has_new_pushes = false;
    } else if (has_more) {
        ask_for_page(f, p, q->table, m->number[1]);
    } else if (q->table == FLEET_KEYS && !f->has_caught_up) {
        ask_for_page(f, p, FLEET_RATES, 0);
    } else {
        f->has_tables = true;
        p->has_new_keys = false;
    }
    catch_up_look(f);
}

/* ---- answering ----------------------------------------------------------------------------------------- */

static bool is_listed(struct slice ids, const uint8_t *id)
{
    return ids.len && bsearch(id, ids.ptr, ids.len / CHANGE_ID_BYTES, CHANGE_ID_BYTES, compare_ids);
}

static bool is_lacking(struct slice ids, const struct change *c)
{
    uint8_t id[CHANGE_ID_BYTES];
    change_id(c, id);
    if (is_listed(ids, id))
        return false;
    id[CHANGE_ID_BYTES - 1] = true; /* lifted */
    return !is_listed(ids, id);
}

/* The last change goes first, so that no part of an answer opens what a later change has closed. */
static void send_changes(struct fleet *f, const struct peer *p, const struct message *m)
{
    const struct change_set *s = f->o.changes;
    uint32_t left = s->count;
    size_t bytes = 0;
    for (unsigned sent = 0; left > 0 && bytes < ANSWER_BYTES && sent < ANSWER_CHANGES;) {
        const struct change *c = s->at[--left];
        if (is_lacking(m->text[0], c)) {
            peer_send_change(f, p, c);
            bytes += c->entry.len;
            sent++;
        }
    }
    peer_send(f, p, &(struct message){MESSAGE_SENT, .number = {m->number[0], left > 0}});
}

static void send_page(struct fleet *f, const struct peer *p, const struct message *m)
{
    struct buf rows = {0};
    bool is_known = m->number[1] < FLEET_TABLES && m->number[2] <= UINT32_MAX;
    uint32_t next =
        is_known ? f->o.ops->page(f->o.ctx, (enum fleet_table)m->number[1], (uint32_t)m->number[2], &rows) : 0;
    if (buf_ok(&rows))
        peer_send(f, p, &(struct message){MESSAGE_PAGE, {m->number[0], next}, {buf_slice(&rows)}});
    buf_fini(&rows);
}

void catch_up_hear(struct fleet *f, struct peer *p, const struct message *m)
{
    if (m->kind == MESSAGE_HAVE)
        send_changes(f, p, m);
    else if (m->kind == MESSAGE_COPY)
        send_page(f, p, m);
    else if (m->kind == MESSAGE_SENT || m->kind == MESSAGE_PAGE)
        hear_answer(f, p, m);
}
