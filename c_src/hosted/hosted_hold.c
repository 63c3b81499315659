/*
 * hosted_hold.c: holds a WebSocket's first join back while a node stops without a notice (H-7209). The clients of that
 * node are closed and come back at once, through any gateway. Their joins would load what the node has yet to save.
 *
 * Joins are held, and not upgrades. Browsers queue their handshakes, so a LiveView would wait too.
 * Absinthe's channel is never held, since a later reply to its join would have more mutations run twice.
 */
#include "move.h"

/* Returns when the last of the application's nodes has had its time to save. */
static uint64_t saves_end_us(const struct app *app)
{
    uint64_t end_us = 0;
    for (uint32_t i = 0; i < app->nodes_count; i++)
        if (app->nodes[i]->saves_until_us > end_us)
            end_us = app->nodes[i]->saves_until_us;
    return end_us;
}

void node_has_saved(struct app_node *n)
{
    if (!n->saves_until_us)
        return;
    n->saves_until_us = 0;
    const uint64_t end_us = saves_end_us(n->app);
    for (uint32_t i = 0; i < n->app->nodes_count; i++)
        list_each (c, struct hosted_client, of_node, &n->app->nodes[i]->clients)
            if (c->awaits_save && end_us < c->x.timer.deadline_us)
                timer_arm(n->app->h->o.timers, &c->x.timer, end_us);
}

void hold_take_shutdown_step(struct app_node *n, enum shutdown_step step)
{
    const struct hosted_options *o = &n->app->h->o;
    if (step == SHUTDOWN_APPLICATIONS_ENDED)
        node_has_saved(n);
    else if (n->learnt && o->awaits_saves)
        n->saves_until_us = o->timers->now_us + MOVE_SHUTDOWN_US;
}

/* A client whose timer is in use is being sent much, and so is not new. */
static bool is_first_join(const struct hosted_client *c, const struct channel_frame *f)
{
    struct slice topic = f->topic;
    const bool is_new = !c->channels && !c->has_joined && !c->move && !timer_armed(&c->x.timer);
    return is_new && c->state == CLIENT_SETTLED && !c->bridge && topics_kind_of(f) == SENT_JOIN &&
           !slice_take(&topic, SLICE_LIT("\"lv:"));
}

/* A client's time is set once, so the stops of several nodes do not add up. Later messages stay behind the join. */
bool hold_applies(struct hosted_client *c, const struct channel_frame *f, timer_fn *release)
{
    if (slice_eq(f->topic, ABSINTHE_TOPIC))
        return false;
    struct timers *timers = client_part(c)->o.timers;
    const uint64_t end_us = is_first_join(c, f) ? saves_end_us(c->x.host->app) : 0;
    if (end_us > timers->now_us) {
        c->awaits_save = true;
        c->x.timer.fn = release;
        timer_arm(timers, &c->x.timer, end_us);
    }
    return c->awaits_save && topics_kind_of(f) != SENT_HEARTBEAT;
}
