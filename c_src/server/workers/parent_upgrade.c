/*
 * parent_upgrade.c: replaces all workers by ones of the program and the configuration that are on disk. A spare starts
 * first, then one worker after another drains and is succeeded, and the spare drains last. So as many workers as
 * configured accept at any time.
 */
#include <stdio.h>

#include "parent_state.h"

#define READY_US UINT64_C(60000000) /* time limit for a new worker */
enum { ATTEMPTS = 3 };

static struct child *spare_of(struct parent *p)
{
    return &p->children[p->board->count];
}

void upgrade_tell_failure(const struct child *c)
{
    const char *reason = c->parent->upgrade.outcome.text;
    if (c->pid && c != spare_of(c->parent) && reason[0])
        worker_send_text(c->channel, WORKER_NOT_UPGRADED, slice_str(reason));
}

static void keep_failure(struct parent *p, const char *reason)
{
    err_set(&p->upgrade.outcome, BG_EINVAL, 0, "%s", reason);
    for (const struct child *c = p->children; c < spare_of(p); c++)
        upgrade_tell_failure(c);
}

static int try_to_begin(struct parent *p, struct err *e)
{
    struct upgrade *u = &p->upgrade;
    if (p->board->stopping || !p->started_told)
        return err_set(e, BG_EINVAL, 0, "the gateway is %s", p->board->stopping ? "stopping" : "still starting");
    if (u->step != UPGRADE_NONE || spare_of(p)->pid)
        return err_set(e, BG_EEXIST, 0, "another upgrade is under way");
    if (release_open(p, &u->other, p->program, e) != BG_OK)
        return BG_ESYS;
    if (!child_start(spare_of(p), &u->other)) {
        release_close(&u->other);
        return err_set(e, BG_ESYS, 0, "cannot start the spare worker");
    }
    u->step = UPGRADE_SPARE;
    u->needs_ready = children_count(p, WORKER_READY, WORKER_READY) > 0;
    u->deadline_us = p->timers.now_us + READY_US;
    u->outcome = (struct err){0};
    u->needs_restart[0] = '\0';
    return BG_OK;
}

int upgrade_begin(struct parent *p, struct err *e)
{
    int rc = try_to_begin(p, e);
    if (rc == BG_OK)
        log_info("workers", "upgrade begun", "program=%s", log_text(slice_str(p->program)));
    else
        log_error("workers", "upgrade refused", "reason=\"%s\"", e->text);
    if (rc == BG_ESYS) /* The other refusals only say that this is the wrong moment. */
        keep_failure(p, e->text);
    return rc;
}

void upgrade_take_needs_restart(struct parent *p, int fd)
{
    struct buf text = {0};
    if (worker_read_text(fd, &text))
        slice_cstr(buf_slice(&text), p->upgrade.needs_restart, sizeof(p->upgrade.needs_restart));
    buf_fini(&text);
}

static bool is_serving(const struct child *c)
{
    const struct worker_entry *entry = child_entry(c);
    return entry->state == WORKER_READY ||
           (!c->parent->upgrade.needs_ready && entry->state == WORKER_UNREADY && entry->has_name);
}

static void swap_releases(struct parent *p)
{
    struct release other = p->upgrade.other;
    p->upgrade.other = p->release;
    p->release = other;
}

/* The workers that are upgraded already go on. Any that is started from here on is of the old release. */
void upgrade_fail(struct parent *p, const char *reason)
{
    struct upgrade *u = &p->upgrade;
    if (u->step == UPGRADE_NONE)
        return;
    if (u->step == UPGRADE_WORKERS)
        swap_releases(p);
    for (struct child *c = p->children; !p->board->stopping && c <= spare_of(p); c++) {
        if (c == spare_of(p) || (c->release == u->other.number && !is_serving(c)))
            child_retire(c);
        c->next_start_us = 0;
    }
    release_close(&u->other);
    u->step = UPGRADE_NONE;
    keep_failure(p, reason);
    log_error("workers", "upgrade failed", "reason=\"%s\"", reason);
}

void upgrade_take_objection(struct parent *p, int fd)
{
    struct buf text = {0};
    char reason[sizeof(p->upgrade.outcome.text)];
    if (worker_read_text(fd, &text))
        upgrade_fail(p, slice_cstr(buf_slice(&text), reason, sizeof(reason)));
    buf_fini(&text);
}

static void wait_for_spare(struct parent *p)
{
    struct upgrade *u = &p->upgrade;
    if (!spare_of(p)->pid) {
        upgrade_fail(p, "the spare worker could not start, as the log explains; the old workers go on");
    } else if (is_serving(spare_of(p))) {
        swap_releases(p);
        u->step = UPGRADE_WORKERS;
        u->deadline_us = p->timers.now_us + READY_US;
        for (struct child *c = p->children; c <= spare_of(p); c++)
            c->failures = 0;
    } else if (p->timers.now_us > u->deadline_us) {
        char reason[sizeof(u->outcome.text)];
        snprintf(reason, sizeof(reason),
                 "the spare worker was not ready within a minute; the old workers go on (%.120s)",
                 child_entry(spare_of(p))->reason);
        upgrade_fail(p, reason);
    }
}

static void replace_next(struct parent *p)
{
    struct upgrade *u = &p->upgrade;
    struct child *c = p->children;
    while (c < spare_of(p) && c->release == p->release.number && is_serving(c))
        c++;
    if (c == spare_of(p)) {
        release_close(&u->other);
        u->step = UPGRADE_LAST;
    } else if (c->pid && c->release != p->release.number) {
        u->deadline_us = p->timers.now_us + READY_US;
        bool has_sound_spare = is_serving(spare_of(p)) && spare_of(p)->failures == 0;
        if (c->retiring || has_sound_spare)
            child_retire(c);
        else
            upgrade_fail(p, "the spare worker has ended; the remaining old workers go on");
    } else if (c->failures >= ATTEMPTS || p->timers.now_us > u->deadline_us) {
        char reason[128];
        snprintf(reason, sizeof(reason), "the new worker %u did not become ready; the remaining old workers go on",
                 c->slot + 1);
        upgrade_fail(p, reason);
    }
}

void upgrade_go_on(struct parent *p)
{
    struct upgrade *u = &p->upgrade;
    if (u->step == UPGRADE_SPARE)
        wait_for_spare(p);
    if (u->step == UPGRADE_WORKERS)
        replace_next(p);
    if (u->step != UPGRADE_LAST)
        return;
    child_retire(spare_of(p));
    if (spare_of(p)->pid)
        return;
    u->step = UPGRADE_NONE;
    parent_renew_tickets(p);
    log_info("workers", "upgrade finished", "version=%.31s", p->board->entries[0].version);
}
