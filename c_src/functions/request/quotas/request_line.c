/*
 * request_line.c: requests that go on after their channel has closed. Acknowledged calls go on, because their client
 * relies on them (E-216). So do the requests of an in_order channel, because in PhoenixGenApi they would already be in
 * the mailbox of the channel's process (E-012). These requests move to a "line": a list that the gateway owns, and that
 * request_order.c treats like a channel's list. Their answers go to the closed channel's handle, and are dropped.
 *
 * The requests still count against the quotas of their user or address. The line's own memory counts there too.
 */
#include <stdlib.h>

#include "../request_live.h"
#include "request_order.h"

static struct slice copy_text(char **at, struct slice text)
{
    if (text.len == 0) {
        return text.ptr ? SLICE_LIT("") : SLICE_NONE;
    }
    return slice_keep(at, text);
}

static struct line *line_new(const struct session *who)
{
    size_t bytes = sizeof(struct line) + who->user_id.len + who->ip_address.len + who->device_id.len + who->claims.len +
                   who->assigns.len;
    for (uint32_t i = 0; i < who->roles_count; i++) {
        bytes += sizeof(struct slice) + who->roles[i].len;
    }
    struct line *line = calloc(1, bytes);
    if (!line) {
        return NULL;
    }
    char *at = (char *)(line->roles + who->roles_count);
    for (uint32_t i = 0; i < who->roles_count; i++) {
        line->roles[i] = copy_text(&at, who->roles[i]);
    }
    /* The topic and the traceparent are not copied, because they are read only when a request arrives. */
    line->who = (struct session){
        .roles = line->roles, .roles_count = who->roles_count, .client = who->client, .conn = who->conn};
    line->who.is_from_application = who->is_from_application;
    line->who.user_id = copy_text(&at, who->user_id);
    line->who.ip_address = copy_text(&at, who->ip_address);
    line->who.device_id = copy_text(&at, who->device_id);
    line->who.claims = copy_text(&at, who->claims);
    line->who.assigns = copy_text(&at, who->assigns);
    line->bytes = bytes;
    request_list_init(&line->waiting);
    line->waiting.left = true;
    return line;
}

static bool outlives_channel(const struct request *r)
{
    bool owes_reply_in_order = r->order != ORDER_NONE && r->gw->o.calls_run_on;
    return owes_reply_in_order || request_is_promised(r);
}

static const struct request *first_to_outlive(const struct request_list *waiting)
{
    list_each (r, const struct request, in_channel, &waiting->head) {
        if (outlives_channel(r)) {
            return r;
        }
    }
    return NULL;
}

/* Moves the requests that outlive their channel to the line. Returns whether any of them is an in_order request that
 * has not had its reply. */
static bool take_over(struct line *line, struct request_list *waiting)
{
    struct list *it, *next;
    bool has_order = false;
    list_each_safe (it, next, &waiting->head) {
        struct request *r = container_of(it, struct request, in_channel);
        if (!outlives_channel(r)) {
            continue;
        }
        list_remove(&r->in_channel);
        list_append(&line->waiting.head, &r->in_channel);
        r->waiting = &line->waiting;
        line->waiting.count++;
        waiting->count--;
        has_order = has_order || r->order != ORDER_NONE;
    }
    return has_order;
}

uint32_t gateway_channel_left(struct gateway *gw, struct request_list *waiting, const struct line_owner *owner)
{
    gateway_note_unanswered(waiting, UNANSWERED_LEFT);
    const struct request *r = gw->is_ending ? NULL : first_to_outlive(waiting);
    const struct session *who = r ? gw->o.client.session(gw->o.client.ctx, r->channel) : NULL;
    struct line *line = who ? line_new(who) : NULL;
    if (!line) {
        return 0;
    }
    line->owner = *owner;
    line->owner.topic = SLICE_NONE;
    line->waiting.asker = r->asker;
    if (take_over(line, waiting)) {
        order_line_begins(gw, line, owner->topic);
    }
    line->unfinished = line->waiting.count;
    list_append(&gw->lines, &line->all);
    asker_hold(gw, line->waiting.asker);
    asker_take(line->waiting.asker, &gw->kept, line->bytes);
    gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = gw->kept.used;
    return line->unfinished;
}

void line_request_ended(struct gateway *gw, struct line *line)
{
    if (line->owner.ended) {
        line->owner.ended(&line->owner);
    }
    line_release(gw, line);
}

void line_release(struct gateway *gw, struct line *line)
{
    if (--line->unfinished > 0) {
        return;
    }
    asker_give(line->waiting.asker, &gw->kept, line->bytes);
    gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = gw->kept.used;
    list_remove(&line->all);
    asker_let_go(gw, line->waiting.asker);
    free(line);
}

bool gateway_has_lines(const struct gateway *gw)
{
    return !list_empty(&gw->lines);
}

bool gateway_owes_answer(const struct request_list *waiting)
{
    list_each (r, const struct request, in_channel, &waiting->head) {
        if (answer_is_heard(r) && !live_is_running_twin(r)) {
            return true;
        }
    }
    return false;
}
