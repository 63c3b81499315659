/*
 * hosted_show.c: applications as people see them: their nodes, what was learned from these, and the topics of clients.
 */
#include "hosted_internal.h"

/* ---- nodes ---- */

void node_put_paths(const struct app_node *n, struct buf *out)
{
    const char *before = "";
    for (const struct node_socket *s = n->learnt ? n->learnt->sockets : NULL; s; s = s->next, before = " ")
        buf_printf(out, "%s%s", before, s->host->path);
}

/* NULL: there are no more. */
static struct app_node *node_at(const struct hosted *h, size_t at)
{
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        if (at < h->apps[i].nodes_count)
            return h->apps[i].nodes[at];
        at -= h->apps[i].nodes_count;
    }
    return NULL;
}

bool hosted_next_node(struct hosted *h, size_t *pos, struct hosted_node *to)
{
    static const char *const states[] = {
        [NODE_AWAY] = "away", [NODE_CLOSED] = "closed", [NODE_READY] = "ready", [NODE_SILENT] = "silent"};
    const struct app_node *n = node_at(h, *pos);
    if (!n)
        return false;
    buf_reset(&h->text);
    node_put_paths(n, &h->text);
    *to = (struct hosted_node){.name = slice_str(n->at.name),
                               .state = n->member ? states[n->state] : "removed",
                               .endpoint = n->learnt ? slice_str(n->learnt->endpoint) : SLICE_NONE,
                               .paths = buf_slice(&h->text),
                               .clients = n->guests_count,
                               .asked = n->busy};
    ++*pos;
    return true;
}

/* ---- their sockets ---- */

/* The keys alone: a session comes with what signs it. */
static void put_info_keys(const struct node_socket *s, struct buf *out)
{
    struct slice list, element, key;
    const char *before = "";
    uint32_t n, arity;
    if (!option_get(buf_slice(&s->websocket.all), "connect_info", &list))
        return;
    struct term_reader r = term_reader(list);
    if (term_read_list(&r, &n) != BG_OK)
        return;
    while (n-- > 0 && term_skip(&r, &element) == BG_OK) {
        struct term_reader e = term_reader(element);
        if (term_peek(&e) == TERM_TUPLE && term_read_tuple(&e, &arity) != BG_OK)
            continue;
        if (term_read_atom(&e, &key) != BG_OK)
            continue;
        buf_puts(out, before);
        buf_add_slice(out, key);
        before = " ";
    }
}

static void put_origins(const struct socket_config *c, struct buf *out)
{
    switch (c->origin_check) {
    case ORIGIN_ANY: buf_puts(out, "any"); break;
    case ORIGIN_CONNECTION: buf_puts(out, "that of the request"); break;
    case ORIGIN_FUNCTION: buf_printf(out, "%s.%s", c->origin_function.module, c->origin_function.function); break;
    case ORIGIN_SAME_HOST: buf_puts(out, c->host ? c->host : "the request's host"); break;
    case ORIGIN_LIST:
        for (uint32_t i = 0; i < c->origins_count; i++)
            buf_printf(out, "%s%s", i ? " " : "", c->origins[i]);
        break;
    }
}

bool hosted_next_socket(struct hosted *h, size_t *node, size_t *pos, struct hosted_socket *to)
{
    const struct app_node *n;
    const struct node_socket *s = NULL;
    for (; (n = node_at(h, *node)) != NULL; ++*node, *pos = 0) {
        s = n->learnt ? n->learnt->sockets : NULL;
        for (size_t i = 0; s && i < *pos; i++)
            s = s->next;
        if (s)
            break;
    }
    if (!n)
        return false;
    buf_reset(&h->text);
    put_origins(&s->host->config, &h->text);
    buf_reset(&h->frame);
    put_info_keys(s, &h->frame);
    *to = (struct hosted_socket){.node = slice_str(n->at.name),
                                 .module = slice_str(s->module),
                                 .config = &s->host->config,
                                 .origins = buf_slice(&h->text),
                                 .connect_info = buf_slice(&h->frame)};
    ++*pos;
    return true;
}

/* ---- topics ---- */

bool hosted_next_topic(struct hosted *h, uint32_t *pos, struct hosted_topic *to)
{
    handle_t self;
    const struct hosted_channel *ch = slots_next(&h->channels, pos, &self);
    if (!ch)
        return false;
    const struct guest *g = ch->guest;
    buf_reset(&h->text);
    json_string_text(channel_topic(ch), &h->text);
    *to = (struct hosted_topic){g->transport->id, buf_slice(&h->text), channel_state(ch),
                                g->node ? slice_str(g->node->at.name) : SLICE_NONE};
    return true;
}

uint32_t hosted_topics(const struct hosted *h)
{
    return h->channels.count;
}
