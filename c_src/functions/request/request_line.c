/*
 * request_line.c: requests in order go on after their channel has ended, as they do in the library, where they are in
 * the mailbox of the channel's process by then (E-012). They move to a list that the gateway owns, and request_order.c
 * treats that list like any other. Their frames go to the channel's handle, which finds nobody.
 *
 * They keep their asker, so they count against the same limits as before. The line's own memory counts too.
 */
#include <stdlib.h>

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
    /* The topic and the traceparent are read only when a request arrives. */
    line->who = (struct session){
        .roles = line->roles, .roles_count = who->roles_count, .client = who->client, .conn = who->conn};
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

/* The last request of the list, if it has not had its reply. Such requests are the end of the list. */
static struct request *last_in_order(const struct request_list *waiting)
{
    if (list_empty(&waiting->head)) {
        return NULL;
    }
    struct request *r = container_of(waiting->head.prev, struct request, in_channel);
    return r->order == ORDER_NONE ? NULL : r;
}

uint32_t gateway_channel_left(struct gateway *gw, struct request_list *waiting, const struct line_owner *owner)
{
    struct request *r = gw->o.keep_lines ? last_in_order(waiting) : NULL;
    const struct session *who = r ? gw->o.client.session(gw->o.client.ctx, r->channel) : NULL;
    struct line *line = who ? line_new(who) : NULL;
    if (!line) {
        return 0;
    }
    line->owner = *owner;
    line->owner.asker = waiting->asker;
    line->waiting.asker = r->asker;
    for (; r; r = last_in_order(waiting)) {
        list_remove(&r->in_channel);
        list_append(line->waiting.head.next, &r->in_channel); /* before the first */
        r->waiting = &line->waiting;
        line->waiting.count++;
        waiting->count--;
    }
    line->owner.count = line->unfinished = line->waiting.count;
    list_append(&gw->lines, &line->all);
    order_line_begins(gw, line, owner->topic);
    line->owner.topic = SLICE_NONE;
    asker_take(line->waiting.asker, &gw->kept, line->bytes);
    gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = gw->kept.used;
    return line->unfinished;
}

void line_release(struct gateway *gw, struct line *line)
{
    if (--line->unfinished > 0) {
        return;
    }
    asker_give(line->waiting.asker, &gw->kept, line->bytes);
    gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = gw->kept.used;
    list_remove(&line->all);
    line->owner.ended(&line->owner);
    free(line);
}

bool gateway_has_lines(const struct gateway *gw)
{
    return !list_empty(&gw->lines);
}
