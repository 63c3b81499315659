/*
 * hosted_show.c: applications as people see them: their nodes, what was learned from these, and the topics of clients.
 */
#include "topics.h"

#include "cluster/otp/process_state.h"

enum { STARTING_US = 60000000 }; /* A node may take so long to start its endpoint. */

/* ---- nodes ---- */

void node_put_paths(const struct app_node *n, struct buf *out)
{
    const char *before = "";
    for (const struct hosted_path *host = n->app->hosts; n->learnt && host; host = host->next) {
        if (host == n->app->router || !host_is_on(host, n))
            continue;
        buf_printf(out, "%s%s", before, host->path);
        before = " ";
    }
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
    const struct outcomes *outcomes = h->o.metrics->outcomes;
    uint64_t now_us = h->o.timers->now_us, window_us = OUTCOME_STEPS * (outcomes ? outcomes->step_us : OUTCOME_STEP_US);
    bool refuses = !n->admits_browsers && n->refused.at_us && now_us - n->refused.at_us < window_us;
    bool avoided = n->outlier.avoided && app_node_takes_clients(n);
    buf_reset(&h->text);
    node_put_paths(n, &h->text);
    *to = (struct hosted_node){.application = (uint32_t)(n->app - h->apps),
                               .trouble = node_is_linked(n) && n->trouble.reason[0] ? n->trouble.reason : NULL,
                               .refused = refuses ? &n->refused : NULL,
                               .name = slice_str(n->at.name),
                               .state = !n->member ? "removed" : n->cordoned ? "cordoned"
                                         : avoided  ? "avoided" : states[n->state],
                               .is_out = n->member && node_is_linked(n) && n->state != NODE_READY && !n->cordoned &&
                                         !n->stopping && !n->bystander && (n->learnt || now_us - n->up_us >= STARTING_US),
                               .avoided_percent = avoided ? n->outlier.percent : 0,
                               .fails_all = avoided && n->outlier.fails_all,
                               .traffic = &n->traffic,
                               .cordoned = n->cordoned,
                               .endpoint = n->learnt ? n->learnt->endpoint : SLICE_NONE,
                               .other_endpoints = node_other_endpoints(n),
                               .why_no_notice = node_why_no_notice(n),
                               .has_wrong_endpoint = n->member && !n->stopping && n->offer.is_refused,
                               .phoenix = n->learnt && n->learnt->phoenix.len ? n->learnt->phoenix : SLICE_NONE,
                               .plug = n->learnt && n->learnt->plug.len ? n->learnt->plug : SLICE_NONE,
                               .paths = buf_slice(&h->text),
                               .clients = n->clients_count,
                               .asked = n->busy};
    ++*pos;
    return true;
}

/* ---- their sockets ---- */

bool hosted_next_socket(struct hosted *h, size_t *node, size_t *pos, struct hosted_socket *to)
{
    for (const struct app_node *n; (n = node_at(h, *node)) != NULL; ++*node, *pos = 0) {
        while (n->learnt && *pos < n->learnt->sockets_count) {
            const struct node_socket *s = &n->learnt->sockets[(*pos)++];
            if (!s->host)
                continue;
            *to = (struct hosted_socket){
                .node = slice_str(n->at.name),
                .module = item_text(s->term, "module"),
                .path = s->path,
                .timeout_ms = item_number(s->term, "timeout", s->host->config.timeout_ms),
                .max_frame_bytes = item_number(s->term, "max_frame_size", s->host->config.max_frame_bytes),
                .origins = item_text(s->term, "origins"),
                .connect_info = item_text(s->term, "connect_info")};
            return true;
        }
    }
    return false;
}

/* ---- clients ---- */

void client_show(const struct hosted_client *c, struct edge_client *to)
{
    to->channels += c->channels_count;
    if (c->node)
        to->node = slice_str(c->node->at.name);
}

/* The topics are [{Topic, State}], the newest first. */
void client_put_state(const struct hosted_client *c, struct process_state *st)
{
    enum { TOPICS_SHOWN = 100 };
    const struct hosted_channel *shown[TOPICS_SHOWN];
    struct buf *text = &client_part(c)->text;
    uint32_t count = 0;
    process_state_text(st, "node", c->node ? slice_str(c->node->at.name) : SLICE_NONE);
    process_state_uint(st, "hosted_channels", c->channels_count);
    for (const struct hosted_channel *ch = c->channels; ch && count < TOPICS_SHOWN; ch = ch->next)
        shown[count++] = ch;
    struct buf *out = process_state_value(st, "hosted_topics");
    struct term_list_mark list = term_list_open(out);
    for (; count-- > 0; list.count++) {
        term_put_tuple(out, 2);
        term_put_binary(out, json_string_in(channel_topic(shown[count]), text));
        term_put_atom(out, channel_state(shown[count]));
    }
    term_list_close(out, &list);
}

/* ---- topics ---- */

bool hosted_next_topic(struct hosted *h, uint32_t *pos, struct hosted_topic *to)
{
    handle_t self;
    const struct hosted_channel *ch = slots_next(&h->topics, pos, &self);
    if (!ch)
        return false;
    const struct hosted_client *c = ch->client;
    buf_reset(&h->text);
    json_string_text(channel_topic(ch), &h->text);
    *to = (struct hosted_topic){c->transport->id, buf_slice(&h->text), channel_state(ch),
                                c->node ? slice_str(c->node->at.name) : SLICE_NONE, channel_view(ch)};
    return true;
}

uint32_t hosted_topics(const struct hosted *h)
{
    return h->topics.count;
}
