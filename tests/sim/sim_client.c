/*
 * sim_client.c: the clients' side of the pipeline: channels, their frames, and the ways to go: told at once, or found out
 * in the middle of a request's two frames and told later. A frame may be larger than a client has room for.
 */
#include <stdlib.h>

#include "base/text.h"
#include "sim.h"

static struct sim_client *client_of(struct sim *s, handle_t channel)
{
    uint32_t i = handle_index(channel);
    sim_rule(s, i < SIM_CLIENTS, "a frame for a channel that never was");
    struct sim_client *c = &s->client[i];
    return c->channel && c->handle == channel && !c->gone ? c : NULL;
}

/* As at the edge, a channel has its session until its end has been told. */
static const struct session *op_session(void *ctx, handle_t channel)
{
    struct sim_client *c = &((struct sim *)ctx)->client[handle_index(channel)];
    return c->channel && c->handle == channel ? &c->session : NULL;
}

static struct buf *op_push_begin(void *ctx, handle_t channel)
{
    struct sim *s = ctx;
    struct sim_client *c = client_of(s, channel);
    if (!c)
        return NULL;
    sim_rule(s, !c->pushing, "a push was begun inside another");
    c->pushing = true;
    buf_fini(&c->push);
    buf_init(&c->push, c->room);
    return &c->push;
}

/* Each frame may be the last that the client takes. */
static void frame_taken(struct sim *s, struct sim_client *c)
{
    if (c->frames_until_gone == 0 || --c->frames_until_gone > 0)
        return;
    sim_trace(s, "client %u has gone", (unsigned)(c - s->client));
    c->gone = true;
    oracle_client_gone(s, c);
}

static void op_push_end(void *ctx, handle_t channel, bool keep)
{
    struct sim *s = ctx;
    struct sim_client *c = client_of(s, channel);
    sim_rule(s, c && c->pushing, "a push was ended that was not begun");
    c->pushing = false;
    if (!keep && buf_ok(&c->push)) /* a value that JSON cannot carry */
        return;
    if (keep && !buf_ok(&c->push)) { /* not even room for an error or an acknowledgement: the edge closes such a client */
        sim_trace(s, "  (client %u is closed: no room for a frame)", (unsigned)(c - s->client));
        c->gone = true;
        oracle_client_gone(s, c);
        return;
    }
    bool is_result = slice_begins(buf_slice(&c->push), SLICE_LIT("{\"error\":null,\"async\":false"));
    sim_rule(s, !is_result || !c->full, "a result for a client that is full (E-013)");
    oracle_push(s, c, buf_slice(&c->push), !keep);
    frame_taken(s, c);
}

static void op_reply(void *ctx, handle_t channel, struct slice ref, const char *status, struct slice response)
{
    struct sim *s = ctx;
    struct sim_client *c = client_of(s, channel);
    if (!c) {
        const struct sim_client *gone = &s->client[handle_index(channel)];
        if (gone->channel && gone->handle == channel)
            oracle_reply_lost(s, gone, ref, status);
        return;
    }
    sim_rule(s, !c->pushing, "a reply inside a push");
    oracle_reply(s, c, ref, status, response);
    frame_taken(s, c);
}

static bool op_is_behind(void *ctx, handle_t channel)
{
    const struct sim_client *c = client_of(ctx, channel);
    return c && c->behind;
}

static bool op_is_full(void *ctx, handle_t channel)
{
    const struct sim_client *c = client_of(ctx, channel);
    return c && c->full;
}

static enum liveness op_liveness(void *ctx, handle_t channel)
{
    const struct sim_client *c = client_of(ctx, channel);
    if (!c)
        return LIVENESS_UNKNOWN;
    return c->silent ? LIVENESS_ASKED : LIVENESS_SHOWN;
}

static void op_hold(void *ctx, struct asker *a)
{
    (void)ctx;
    container_of(a, struct sim_client, asker)->holds++;
}

static void op_release(void *ctx, struct asker *a)
{
    struct sim_client *c = container_of(a, struct sim_client, asker);
    sim_rule(ctx, c->holds > 0, "an asker is let go that was not held");
    c->holds--;
}

static void *pack(const struct push_form *form, struct slice text)
{
    return form->limit && text.len > form->limit ? NULL : slice_dup(text);
}

static bool op_push_form(void *ctx, handle_t channel, struct push_form *form)
{
    const struct sim_client *c = client_of(ctx, channel);
    if (c)
        *form = (struct push_form){.limit = c->room, .pack = pack};
    return c != NULL;
}

static void op_push_packed(void *ctx, handle_t channel, void *frames)
{
    struct sim_client *c = client_of(ctx, channel);
    if (c) {
        oracle_push(ctx, c, slice_str(frames), false);
        frame_taken(ctx, c);
    }
    free(frames);
}

struct client_ops sim_client_ops(struct sim *s)
{
    return (struct client_ops){.ctx = s, .session = op_session, .push_begin = op_push_begin, .push_end = op_push_end,
                               .reply = op_reply, .is_behind = op_is_behind, .push_form = op_push_form,
                               .push_packed = op_push_packed, .is_full = op_is_full, .hold = op_hold,
                               .release = op_release, .liveness = op_liveness};
}

void sim_job_end(struct sim *s)
{
    struct offloaded *job = s->job;
    timer_disarm(&s->timers, &s->job_timer);
    s->job = NULL;
    if (!job)
        return;
    sim_trace(s, "a conversion ends");
    job->run(job);
    job->done(job);
}

static void on_job_done(struct timer *t)
{
    sim_job_end(container_of(t, struct sim, job_timer));
}

static void op_offload(void *ctx, struct offloaded *job)
{
    struct sim *s = ctx;
    sim_rule(s, !s->job, "two conversions at a time");
    s->job = job;
    s->job_timer.fn = on_job_done;
    sim_rule(s, timer_arm_in(&s->timers, &s->job_timer, sim_random(s, 2000)) == BG_OK, "no timer");
}

struct large_ops sim_large_ops(struct sim *s)
{
    return (struct large_ops){.ctx = s, .from_bytes = 1 + sim_random(s, 16), .offload = op_offload};
}

void sim_client_join(struct sim *s, uint32_t client)
{
    static const size_t rooms[] = {0, 0, 0, 0, 160, 400, 2000};
    struct sim_client *c = &s->client[client];
    if (c->channel)
        return;
    c->channel = calloc(1, sizeof(*c->channel));
    request_list_init(&c->channel->waiting);
    c->channel->waiting.asker = &c->asker;
    c->channel->waiting.of_socket = &c->of_socket;
    c->handle = handle_make(client, ++c->generation);
    c->gone = c->behind = c->full = c->silent = false;
    c->frames_until_gone = sim_chance(s, 15) ? 1 + sim_random(s, 12) : 0;
    c->room = rooms[sim_random(s, ARRAY_SIZE(rooms))];
    c->roles[0] = SLICE_LIT("admin");
    c->session = (struct session){.user_id = sim_chance(s, 80) ? SLICE_LIT("u1") : SLICE_NONE,
                                  .roles = c->roles,
                                  .roles_count = sim_random(s, SIM_ROLES + 1),
                                  .ip_address = SLICE_LIT("127.0.0.1"),
                                  .device_id = sim_chance(s, 30) ? SLICE_LIT("\"phone\"") : SLICE_NONE,
                                  .topic = SLICE_LIT("\"api:lobby\"")};
    c->rules = (struct channel_rules){.override_user_id = sim_chance(s, 80), .require_verified_user_id = sim_chance(s, 30)};
    c->rules.in_order = sim_chance(s, 40);
    c->rules.orders_only_writes = c->rules.in_order && client % 2 == 0;
    sim_trace(s, "client %u joins: user=%.*s override=%d verified=%d in_order=%d room=%zu goes_after=%u", client,
              (int)c->session.user_id.len, c->session.user_id.ptr ? c->session.user_id.ptr : "", c->rules.override_user_id,
              c->rules.require_verified_user_id, c->rules.in_order, c->room, c->frames_until_gone);
}

/* As the edge does it: from then on the channel's handle finds nothing. */
void sim_client_leave(struct sim *s, uint32_t client)
{
    struct sim_client *c = &s->client[client];
    if (!c->channel)
        return;
    sim_trace(s, "client %u leaves", client);
    const struct line_owner owner = {0};
    uint32_t owed = s->o.calls_run_on && !c->gone ? oracle_unreplied_in_order(s, c) : 0;
    uint32_t kept = gateway_channel_left(s->gw, &c->channel->waiting, &owner);
    sim_rule(s, kept >= owed, "%u requests outlive their channel, and %u in order should (E-9500)", kept, owed);
    c->of_socket -= kept;
    c->gone = c->closing = true;
    oracle_client_gone(s, c);
    gateway_channel_closed(s->gw, &c->channel->waiting);
    sim_rule(s, list_empty(&c->channel->waiting.head) && c->channel->waiting.count == 0,
             "requests wait on a channel that has ended");
    sim_rule(s, c->of_socket == 0, "%u requests of a client that has left are counted", c->of_socket);
    free(c->channel);
    c->channel = NULL;
    c->closing = false;
}

struct sim_client *sim_client_pick(struct sim *s)
{
    struct sim_client *c = &s->client[sim_random(s, SIM_CLIENTS)];
    return c->channel && !c->gone ? c : NULL;
}

void sim_clients_fini(struct sim *s)
{
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        sim_rule(s, s->client[i].holds == 0, "the asker of client %u is still held", i);
        free(s->client[i].channel);
        s->client[i].channel = NULL;
        buf_fini(&s->client[i].push);
    }
}
