/*
 * relay_losses.c: tells clients that they may have missed messages of a relay group, or that the group of their topic
 * was deleted (R-114..R-117). Their channel ends with phx_error, and phoenix.js joins again by itself.
 *
 * Channels are ended in a later turn of the loop and a few at a time, since a loss is found while records are changed,
 * and a group may be large. The connections of such a channel stay without getting messages until the user is back, or
 * for 30 s. Otherwise an admin would lose the role, and an accepted member would have to be accepted again.
 */
#include "relay_groups_internal.h"

/* ---- connections that wait for their user -------------------------------------------------------------- */

static struct relay_holder *oldest_kept(const struct relay_groups *rg)
{
    return list_empty(&rg->kept) ? NULL : container_of(rg->kept.next, struct relay_holder, kept);
}

static void on_kept_timeout(struct timer *t)
{
    enum { AT_ONCE = 200 };
    struct relay_groups *rg = container_of(t, struct relay_groups, kept_timeout);
    struct relay_holder *h = oldest_kept(rg);
    for (int i = 0; i < AT_ONCE && h && h->kept_until_us <= rg->o.timers->now_us; i++) {
        relay_holder_ended(rg, h);
        h = oldest_kept(rg);
    }
    if (h)
        (void)timer_arm(rg->o.timers, t, h->kept_until_us);
}

void relay_losses_keep(struct relay_groups *rg, struct relay_holder *h)
{
    h->kept_until_us = rg->o.timers->now_us + RELAY_RETURN_US;
    list_append(&rg->kept, &h->kept);
    if (!timer_armed(&rg->kept_timeout))
        (void)timer_arm(rg->o.timers, &rg->kept_timeout, h->kept_until_us);
}

static void end_channel(struct relay_groups *rg, handle_t channel, enum relay_loss loss)
{
    static const char *const reasons[] = {[RELAY_LOSS_MESSAGES] = "w\25relay_messages_missed",
                                          [RELAY_LOSS_GROUP] = "w\23relay_group_deleted",
                                          [RELAY_LOSS_MEMBERSHIP] = "w\26relay_membership_ended"};
    struct slice reason = slice_str(reasons[loss]);
    struct process_table *pt = rg->o.processes;
    struct relay_holder *h = map_get(&rg->holders, slice_make(&channel, sizeof(channel)));
    if (!relay_groups_is_channel(rg, channel))
        return;
    if (h)
        relay_losses_keep(rg, h);
    process_ops(pt, channel)->exit(process_owner(pt, channel), channel, SLICE_NONE, reason, false);
}

/* ---- whom to tell -------------------------------------------------------------------------------------- */

void relay_losses_missed(struct relay_groups *rg, struct relay_run *run, uint64_t sent_us)
{
    if (!run || run->channels.count == 0)
        return;
    if (sent_us > run->missed_us)
        run->missed_us = sent_us;
    if (!list_linked(&run->missed))
        list_append(&rg->missed, &run->missed);
    relay_groups_wake(rg);
}

struct orphan {
    handle_t channel;
    enum relay_loss loss;
};

void relay_losses_tell(struct relay_groups *rg, handle_t channel, enum relay_loss loss)
{
    buf_add(&rg->orphans, &(struct orphan){channel, loss}, sizeof(struct orphan));
    relay_groups_wake(rg);
}

/* An audience has its oldest member last, so those who were there for the message are at its end. */
static void tell_next_missed(struct relay_groups *rg)
{
    struct relay_run *run = container_of(rg->missed.next, struct relay_run, missed);
    struct relay_connection *c =
        run->channels.count ? container_of(run->channels.members.prev, struct relay_connection, place.node) : NULL;
    if (!c || c->since_us > run->missed_us) {
        list_remove(&run->missed);
        return;
    }
    handle_t channel = c->holder->channel;
    audience_catch_up(&c->place);
    audience_leave(&c->place);
    end_channel(rg, channel, RELAY_LOSS_MESSAGES);
}

static void tell_next_orphan(struct relay_groups *rg)
{
    struct orphan orphan;
    rg->orphans.len -= sizeof(orphan);
    memcpy(&orphan, rg->orphans.data + rg->orphans.len, sizeof(orphan));
    if (rg->orphans.len == 0)
        buf_fini(&rg->orphans);
    end_channel(rg, orphan.channel, orphan.loss);
}

bool relay_losses_work(struct relay_groups *rg, uint32_t max)
{
    for (; max > 0 && rg->orphans.len > 0; max--)
        tell_next_orphan(rg);
    for (; max > 0 && !list_empty(&rg->missed); max--)
        tell_next_missed(rg);
    return rg->orphans.len > 0 || !list_empty(&rg->missed);
}

void relay_losses_start(struct relay_groups *rg)
{
    list_init(&rg->missed);
    list_init(&rg->kept);
    buf_init(&rg->orphans, 0);
    rg->kept_timeout.fn = on_kept_timeout;
}

void relay_losses_end(struct relay_groups *rg)
{
    timer_disarm(rg->o.timers, &rg->kept_timeout);
    buf_fini(&rg->orphans);
}
