/*
 * hosted_views.c: learns the module of a LiveView from its node (O-2701). Its topic is only a random id.
 *
 * Invariant: every name has come from a node that has verified the page's signed session.
 */
#include "topics.h"

#include "codec/json/json.h"
#include "hosted/hosted_work.h"

enum { VIEWS_MAX = 1024, VIEW_NAME_BYTES = 96 };

/* The node takes this before the join, so its answer comes before the join's reply. */
void view_ask(const struct hosted_channel *ch, struct slice session, struct slice redirect)
{
    const struct hosted_client *c = ch->client;
    if (!client_has_socket(c) || !c->x.upgraded || !node_is_linked(c->node) || json_kind(session) != JSON_STRING)
        return;
    struct buf *out = node_begin_client(c->node, c->pid, "view", LINK_DATA);
    if (!out)
        return;
    term_put_tuple(out, 3);
    term_put_int(out, (int64_t)ch->self);
    term_put_binary(out, json_unquoted(session));
    term_put_binary(out, json_kind(redirect) == JSON_STRING ? json_unquoted(redirect) : SLICE_LIT(""));
    (void)node_commit(c->node); /* Without an answer, the LiveView is counted as lv:*. */
}

/* Returns the name's place plus one, or 0 if there is no room for it. */
static uint16_t place_of(struct buf *views, struct slice module)
{
    char name[VIEW_NAME_BYTES] = "";
    size_t count = views->len / sizeof(name);
    slice_cstr(module, name, sizeof(name));
    for (size_t i = 0; i < count; i++)
        if (strcmp((const char *)views->data + i * sizeof(name), name) == 0)
            return (uint16_t)(i + 1);
    if (count < VIEWS_MAX)
        buf_add(views, name, sizeof(name));
    return views->len / sizeof(name) > count ? (uint16_t)(count + 1) : 0;
}

void view_told(struct hosted_client *c, handle_t channel, struct slice module)
{
    struct hosted_channel *ch = slots_get(&client_part(c)->topics, channel);
    if (ch && ch->client == c && module.len)
        ch->view = place_of(&c->x.host->app->views, module);
}

const char *channel_view(const struct hosted_channel *ch)
{
    const struct buf *views = &ch->client->x.host->app->views;
    return ch->view ? (const char *)views->data + (size_t)(ch->view - 1) * VIEW_NAME_BYTES : NULL;
}

void hosted_each_work(const struct hosted *h, uint32_t max, work_fn *fn, void *ctx)
{
    const struct hosted_channel *ch;
    for (uint32_t pos = 0; h && max && (ch = slots_next(&h->topics, &pos, NULL)) != NULL; max--) {
        const struct hosted_client *c = ch->client;
        fn(ctx, &(struct work){.kind = WORK_CHANNEL,
                               .id = ch->self,
                               .parent = edge_client_process(c->transport),
                               .name = ch->view ? slice_str(channel_view(ch)) : json_unquoted(channel_topic(ch)),
                               .node = c->node ? slice_str(c->node->at.name) : SLICE_NONE});
    }
}
