/*
 * hosted_outcome.c: counts how connects, joins, events, polls and pages of applications end, and ranks their nodes.
 *
 * Invariant: a topic names a row only by its prefix, and only after the application has accepted a join of it.
 */
#include "outcome.h"

#include <stdio.h>

#include "base/recent_failures.h"
#include "codec/json_skim.h"

enum { JOINS_WATCHED_MAX = 65536 };

static const struct outcomes *outcomes_of(const struct app *app)
{
    return app->h->o.metrics->outcomes;
}

static uint64_t now_of(const struct app *app)
{
    return app->h->o.timers->now_us;
}

/* ---- nodes ---- */

static void mark_ready(struct app *app)
{
    for (uint32_t i = 0; i < app->nodes_count; i++)
        app->nodes[i]->outlier.ready = app_node_takes_clients(app->nodes[i]);
}

void hosted_rank_nodes(struct hosted *h, uint32_t application)
{
    struct app *app = &h->apps[application];
    mark_ready(app);
    outliers_rank(&app->outliers, now_of(app), random_u64());
}

uint32_t app_node_rank(const struct app_node *n)
{
    if (n->outlier.rank == OUTLIER_AVOIDED)
        return APP_NODE_RANKS - 1;
    return n->slow ? APP_NODE_RANKS - 2 : n->outlier.rank;
}

void app_node_chosen(struct app_node *n)
{
    outlier_chosen(&n->app->outliers, &n->outlier, now_of(n->app));
}

static void tell_avoidance(struct app_node *n)
{
    if (n->outlier.avoided && !n->told_avoided)
        log_limited(LOG_WARNING, "hosted", "a node fails far more often than the others, and is avoided",
                    "node=%s failed_percent=%u", n->at.name, (unsigned)n->outlier.percent);
    else if (!n->outlier.avoided && n->told_avoided)
        log_limited(LOG_INFO, "hosted", "a node is no longer avoided", "node=%s", n->at.name);
    n->told_avoided = n->outlier.avoided;
}

static void count_on_node(struct app_node *n, enum attempt_kind kind, const struct attempt_end *end)
{
    struct app *app = n->app;
    const struct attempt a = {kind, slice_str(n->at.name), slice_str(app->name), 0, end->client};
    enum outlier_end how = end->how != OUTCOME_FAILED ? OUTLIER_SUCCESS : end->late ? OUTLIER_TIMEOUT : OUTLIER_FAILURE;
    outcome_add(outcomes_of(app), &a, end->how, end->reason);
    outlier_ended(&app->outliers, &n->outlier, how, now_of(app));
    tell_avoidance(n);
}

static void count_socket_on_node(struct app_node *n, const struct attempt_end *end)
{
    n->traffic.socket_attempts++;
    n->traffic.socket_failures += end->how == OUTCOME_FAILED;
    count_on_node(n, ATTEMPT_SOCKET_ON_NODE, end);
}

void hosted_count_page(struct hosted *h, uint32_t application, struct app_node *n, const struct attempt_end *end)
{
    const struct app *app = &h->apps[application];
    const struct attempt a = {.kind = ATTEMPT_PAGE, .name = slice_str(app->name), .client = end->client};
    outcome_add(outcomes_of(app), &a, end->how, end->reason);
    if (!n)
        return;
    histogram_add(&n->traffic.pages, end->took_us);
    n->traffic.page_failures += end->how == OUTCOME_FAILED;
    count_on_node(n, ATTEMPT_PAGE_ON_NODE, end);
}

/* ---- connects and polls ---- */

static void add_connect(struct exchange *x, struct app_node *n, const struct attempt_end *end)
{
    const char *path = x->host->path[0] ? x->host->path : "the router's WebSockets";
    const struct attempt a = {.kind = ATTEMPT_CONNECT, .name = slice_str(path), .client = x->address};
    if (x->counted || (!n && !x->host->path[0])) /* Without a node, it is not known which paths are sockets. */
        return;
    x->counted = true;
    outcome_add(outcomes_of(x->host->app), &a, end->how, end->reason);
    if (n)
        count_socket_on_node(n, end);
}

/* Scanners try any path, and the router gets all that are no socket's. */
void count_connect(struct exchange *x, struct app_node *n, unsigned status, const char *reason)
{
    enum outcome how = status == 101 ? OUTCOME_OK : status >= 500 ? OUTCOME_FAILED : OUTCOME_REFUSED;
    if (how != OUTCOME_REFUSED || (status != 404 && x->host != x->host->app->router))
        add_connect(x, n, &(struct attempt_end){.how = how, .reason = reason, .client = x->address});
}

void count_late_connect(struct exchange *x)
{
    const char *reason = x->node ? "the application's connect does not return" : "no node has taken the client";
    add_connect(x, x->node,
                &(struct attempt_end){.how = OUTCOME_FAILED, .reason = reason, .client = x->address, .late = true});
}

void count_poll(const struct exchange *x, unsigned status)
{
    const struct attempt a = {.kind = ATTEMPT_POLL, .name = slice_str(x->host->path), .client = x->address};
    char reason[64];
    enum outcome how = status < 400 ? OUTCOME_OK : status < 500 ? OUTCOME_REFUSED : OUTCOME_FAILED;
    if (how != OUTCOME_OK)
        (void)snprintf(reason, sizeof(reason), "status %u%s", status, status == 410 ? ", the session is unknown" : "");
    outcome_add(outcomes_of(x->host->app), &a, how, how == OUTCOME_OK ? NULL : reason);
}

/* ---- joins and events ---- */

/* Writes "room:*" for the topic room:17. A topic without a colon stands for itself. */
static void put_pattern(const struct hosted_channel *ch, char *to, size_t size)
{
    struct slice topic = json_unquoted(channel_topic(ch));
    size_t len = topic.len;
    struct slice prefix = slice_split(&topic, ':');
    (void)snprintf(to, size, "%.*s%s", (int)prefix.len, prefix.ptr, prefix.len < len ? ":*" : "");
}

/* Returns the place of the channel's pattern plus one, or 0. */
static uint8_t find_pattern(const struct hosted_channel *ch, bool accepted)
{
    char(*all)[TOPIC_PATTERN_BYTES] = ch->client->x.host->patterns;
    char text[TOPIC_PATTERN_BYTES] = "";
    put_pattern(ch, text, sizeof(text));
    for (int i = 0; i < TOPIC_PATTERNS_MAX; i++) {
        if (!all[i][0] && (accepted || channel_is_live_view(ch)))
            memcpy(all[i], text, sizeof(text));
        if (text[0] && strcmp(all[i], text) == 0)
            return (uint8_t)(i + 1);
    }
    return 0;
}

static uint64_t client_of(const struct hosted_client *c)
{
    return c->transport && c->transport->asker ? c->transport->asker->id : c->x.address;
}

static void add_of_channel(const struct hosted_channel *ch, enum attempt_kind kind, enum outcome how,
                           const char *reason)
{
    const struct hosted_path *host = ch->client->x.host;
    const char *pattern = ch->pattern ? host->patterns[ch->pattern - 1] : "other topics";
    const struct attempt a = {kind, slice_str(pattern), slice_str(host->path), 0, client_of(ch->client)};
    outcome_add(outcomes_of(host->app), &a, how, reason);
}

static void list_for_console(const struct hosted_channel *ch, const char *class, enum outcome how, const char *reason)
{
    const struct hosted_client *c = ch->client;
    const struct failure_texts texts = {.class = slice_str(class),
                                        .function = json_unquoted(channel_topic(ch)),
                                        .node = slice_str(c->node ? c->node->at.name : ""),
                                        .reason = slice_str(reason)};
    (how == OUTCOME_FAILED ? recent_failure_add : recent_refusal_add)(client_part(c)->o.metrics->failures, &texts);
}

/* Only a client's first join says something about its node, or one client could have a node avoided. */
static void add_join(struct hosted_channel *ch, struct attempt_end end)
{
    struct hosted_client *c = ch->client;
    ch->pattern = find_pattern(ch, end.how == OUTCOME_OK && !end.reason);
    if (ch->is_late)
        return;
    ch->is_late = end.late;
    add_of_channel(ch, ATTEMPT_JOIN, end.how, end.reason);
    if (end.how != OUTCOME_OK)
        list_for_console(ch, "join", end.how, end.reason);
    end.client = c->x.address;
    if (c->node && !c->has_joined)
        count_socket_on_node(c->node, &end);
    c->has_joined = true;
}

/* The application's own reasons may hold values, so only those of Phoenix and LiveView are shown. */
static struct attempt_end end_of_join(struct slice response)
{
    static const struct {
        const char *reason, *text;
        enum outcome how;
    } known[] = {
        {"join crashed", "the join has crashed", OUTCOME_FAILED},
        {"stale", "LiveView finds the page stale; all nodes need the same secret_key_base", OUTCOME_REFUSED},
        {"unauthorized", "the application answers unauthorized", OUTCOME_REFUSED},
    };
    struct slice reason = json_unquoted(json_skim(response, SLICE_LIT("reason")));
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        if (slice_is(reason, known[i].reason))
            return (struct attempt_end){.how = known[i].how, .reason = known[i].text};
    if (json_skim(response, SLICE_LIT("redirect")).len || json_skim(response, SLICE_LIT("live_redirect")).len)
        return (struct attempt_end){.how = OUTCOME_OK, .reason = "a redirect"};
    return (struct attempt_end){.how = OUTCOME_REFUSED, .reason = "the application has refused it"};
}

void count_join(struct hosted_channel *ch, bool ok, struct slice response)
{
    static const char unmatched[] = "unmatched topic";
    static const struct attempt_end joined = {.how = OUTCOME_OK};
    const struct hosted_path *host = ch->client->x.host;
    const struct attempt a = {.kind = ATTEMPT_TOPIC, .name = slice_str(host->path), .client = client_of(ch->client)};
    response = response.len ? response : SLICE_LIT("{}");
    bool is_known = ok || !slice_is(json_unquoted(json_skim(response, SLICE_LIT("reason"))), unmatched);
    outcome_add(outcomes_of(host->app), &a, is_known ? OUTCOME_OK : OUTCOME_REFUSED, unmatched);
    if (is_known)
        add_join(ch, ok ? joined : end_of_join(response));
    else
        list_for_console(ch, "join", OUTCOME_REFUSED, unmatched);
}

void count_joins_failed(const struct hosted_client *c, const char *reason)
{
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if (ch->state == TOPIC_JOINING)
            add_join(ch, (struct attempt_end){.how = OUTCOME_FAILED, .reason = reason});
}

void count_join_begun(const struct hosted_channel *ch)
{
    struct hosted *h = client_part(ch->client);
    if (h->o.metrics->outcomes && h->joining.len < JOINS_WATCHED_MAX * sizeof(ch->self))
        buf_add(&h->joining, &ch->self, sizeof(ch->self));
}

void count_event_survived(struct hosted_channel *ch)
{
    if (ch->has_event)
        add_of_channel(ch, ATTEMPT_EVENT, OUTCOME_OK, NULL);
    ch->has_event = false;
}

void count_event_refused(struct hosted_channel *ch)
{
    if (ch->has_event)
        add_of_channel(ch, ATTEMPT_EVENT, OUTCOME_REFUSED, "the channel replies with an error");
    ch->has_event = false;
}

static uint64_t idle_us(const struct hosted_channel *ch)
{
    return (uint64_t)((uint32_t)(now_of(ch->client->x.host->app) / 1000) - ch->push_ms) * 1000;
}

/* A crash long after the client's last word is not that of an attempt. */
void count_crash(struct hosted_channel *ch)
{
    static const char reason[] = "the channel has crashed";
    if (idle_us(ch) < outcome_late_us(NULL))
        add_of_channel(ch, ATTEMPT_EVENT, OUTCOME_FAILED, reason);
    ch->has_event = false;
    list_for_console(ch, "channel", OUTCOME_FAILED, reason);
}

/* ---- each second ---- */

/* Returns false if the join need not be looked at again. */
static bool watch_join(struct hosted *h, handle_t channel)
{
    struct hosted_channel *ch = slots_get(&h->topics, channel);
    if (!ch || ch->state != TOPIC_JOINING)
        return false;
    if (idle_us(ch) < outcome_late_us(h->o.metrics->outcomes))
        return true;
    add_join(ch, (struct attempt_end){.how = OUTCOME_FAILED, .reason = "the join gets no reply", .late = true});
    return false;
}

void hosted_review(struct hosted *h)
{
    size_t kept = 0;
    if (!h)
        return;
    for (size_t at = 0; at < h->joining.len; at += sizeof(handle_t)) {
        handle_t channel;
        memcpy(&channel, h->joining.data + at, sizeof(channel));
        if (!watch_join(h, channel))
            continue;
        memcpy(h->joining.data + kept, &channel, sizeof(channel));
        kept += sizeof(channel);
    }
    buf_truncate(&h->joining, kept);
    if (!kept)
        buf_fini(&h->joining);
    for (struct app *app = h->apps; app < h->apps + h->o.applications_count; app++) {
        mark_ready(app);
        outliers_review(&app->outliers, now_of(app));
        for (uint32_t i = 0; i < app->nodes_count; i++)
            tell_avoidance(app->nodes[i]);
    }
}
