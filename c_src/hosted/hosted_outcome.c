/*
 * hosted_outcome.c: counts how connects, joins, events, polls and pages of applications end, and ranks their nodes.
 *
 * Invariant: a topic names a row only by its prefix, and only after the application has accepted a join of it. Routes
 * and LiveViews are named by the nodes.
 */
#include "outcome.h"

#include <stdio.h>

#include "base/recent_failures.h"
#include "base/text.h"
#include "cluster/discovery/unlisted_nodes.h"
#include "codec/json/json_skim.h"

enum { JOINS_WATCHED_MAX = 65536 };
enum { PIPELINED_US = 1000000 }; /* wait after which a further event may be a user who presses again */

static const struct outcomes *outcomes_of(const struct app *app)
{
    return app->h->o.metrics->outcomes;
}

static uint64_t now_of(const struct app *app)
{
    return app->h->o.timers->now_us;
}

/* ---- nodes ---- */

static struct slice name_of(const struct app_node *n)
{
    return n ? slice_str(n->at.name) : SLICE_NONE;
}

static struct slice failed_node(const struct attempt_end *end)
{
    return slice_optional(end->how == OUTCOME_FAILED ? end->node : NULL);
}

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
    const bool is_second_choice = n->slow || node_is_unlisted(n->app->h->o.nodes, name_of(n));
    return is_second_choice ? APP_NODE_RANKS - 2 : n->outlier.rank;
}

bool app_node_is_sound(const struct app_node *n)
{
    return n->outlier.rank != OUTLIER_AVOIDED && !n->slow;
}

void app_node_chosen(struct app_node *n)
{
    outlier_chosen(&n->app->outliers, &n->outlier, now_of(n->app));
}

static void tell_avoidance(struct app_node *n)
{
    if (n->outlier.avoided && !n->told_avoided)
        log_limited(LOG_WARNING, "hosted", "a node fails far more often than the others, and is avoided",
                    "node=%s failed_percent=%u hint=\"%s\"", n->at.name, (unsigned)n->outlier.percent,
                    "read that node's log");
    else if (!n->outlier.avoided && n->told_avoided)
        log_limited(LOG_INFO, "hosted", "a node is no longer avoided", "node=%s", n->at.name);
    n->told_avoided = n->outlier.avoided;
}

/* A client chooses when it leaves, so that says nothing about a node. */
static void judge_node(struct app_node *n, const struct attempt_end *end)
{
    struct outlier_attempt a = {OUTLIER_SUCCESS, end->client, end->begun_us};
    if (end->how == OUTCOME_FAILED)
        a.end = OUTLIER_FAILURE;
    else if (end->is_static || end->how == OUTCOME_ABANDONED)
        a.end = OUTLIER_NEUTRAL;
    outlier_ended(&n->app->outliers, &n->outlier, &a, now_of(n->app));
    tell_avoidance(n);
}

static void count_socket_on_node(struct app_node *n, const struct exchange *x, struct attempt_end end)
{
    const struct attempt a = {ATTEMPT_SOCKET_ON_NODE, name_of(n), slice_str(n->app->name), 0, x->address, SLICE_NONE};
    end.client = x->address;
    end.begun_us = x->sent_us;
    n->traffic.socket_attempts++;
    n->traffic.socket_failures += end.how == OUTCOME_FAILED;
    outcome_add(outcomes_of(n->app), &a, end.how, end.reason);
    judge_node(n, &end);
}

/* ---- pages ---- */

static void add_with_key(const struct app *app, struct attempt *a, uint64_t *key, const struct attempt_end *end)
{
    if (!*key)
        *key = attempt_key(a);
    a->key = *key;
    a->client = end->client;
    outcome_add(outcomes_of(app), a, end->how, end->reason);
}

void hosted_count_page(struct hosted *h, uint32_t application, struct app_node *n, const struct attempt_end *end)
{
    struct app *app = &h->apps[application];
    const struct slice name = slice_str(app->name);
    struct attempt a = {.kind = end->is_static ? ATTEMPT_FILE : ATTEMPT_PAGE, .name = name, .node = failed_node(end)};
    add_with_key(app, &a, end->is_static ? &app->files_key : &app->pages_key, end);
    if (!n)
        return;
    histogram_add(&n->traffic.pages, end->took_us);
    n->traffic.page_failures += end->how == OUTCOME_FAILED;
    if (!end->is_static) {
        a = (struct attempt){.kind = ATTEMPT_PAGE_ON_NODE, .name = slice_str(n->at.name), .scope = name};
        add_with_key(app, &a, &n->pages_key, end);
    }
    judge_node(n, end);
}

void hosted_note_late_page(struct app_node *n, uint64_t client, uint64_t begun_us)
{
    const struct outlier_attempt a = {OUTLIER_TIMEOUT, client, begun_us};
    outlier_ended(&n->app->outliers, &n->outlier, &a, now_of(n->app));
    tell_avoidance(n);
}

bool hosted_pages_succeed(const struct hosted *h, uint32_t application)
{
    const struct app *app = &h->apps[application];
    const struct attempt a = {.kind = ATTEMPT_PAGE, .name = slice_str(app->name)};
    return !outcomes_of(app) || outcome_has_success(outcomes_of(app), &a);
}

/* The key is made of the application's index, which costs less than its name. */
void hosted_count_route(struct hosted *h, uint32_t application, struct slice route, const struct attempt_end *end)
{
    const struct app *app = &h->apps[application];
    struct attempt a = {.kind = ATTEMPT_ROUTE, .name = route, .client = end->client, .node = failed_node(end)};
    a.key = attempt_key(&a) ^ (uint64_t)application << 1;
    a.scope = slice_str(app->name);
    outcome_add_timed(outcomes_of(app), &a, end->how, end->reason, end->took_us);
}

/* ---- connects and polls ---- */

static void add_connect(struct exchange *x, struct app_node *n, const struct attempt_end *end)
{
    const char *path = x->host->path[0] ? x->host->path : "the router's WebSockets";
    const struct attempt a = {
        .kind = ATTEMPT_CONNECT, .name = slice_str(path), .client = x->address, .node = name_of(n)};
    if (x->counted || (!n && !x->host->path[0])) /* Without a node, it is not known which paths are sockets. */
        return;
    x->counted = true;
    outcome_add(outcomes_of(x->host->app), &a, end->how, end->reason);
    if (n)
        count_socket_on_node(n, x, *end);
}

/* Scanners try any path, and the router gets all that are no socket's. */
void count_connect(struct exchange *x, struct app_node *n, unsigned status, const char *reason)
{
    enum outcome how = status == 101 ? OUTCOME_OK : status >= 500 ? OUTCOME_FAILED : OUTCOME_REFUSED;
    if (how != OUTCOME_REFUSED || (status != 404 && x->host != x->host->app->router))
        add_connect(x, n, &(struct attempt_end){.how = how, .reason = reason, .client = x->address});
}

void count_anonymous_refusal(struct exchange *x)
{
    if (!x->counted && x->host != x->host->app->router)
        outcome_add_anonymous(outcomes_of(x->host->app));
    x->counted = true;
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

static uint64_t idle_us(const struct hosted_channel *ch)
{
    return (uint64_t)((uint32_t)(now_of(ch->client->x.host->app) / 1000) - ch->push_ms) * 1000;
}

static struct attempt attempt_of(const struct hosted_channel *ch, enum attempt_kind kind)
{
    const struct hosted_path *host = ch->client->x.host;
    const char *name = ch->view ? channel_view(ch) : ch->pattern ? host->patterns[ch->pattern - 1] : "other topics";
    return (struct attempt){kind, slice_str(name),       slice_str(host->path),
                            0,    client_of(ch->client), name_of(ch->client->node)};
}

static const struct outcomes *outcomes_of_channel(const struct hosted_channel *ch)
{
    return outcomes_of(ch->client->x.host->app);
}

static void list_for_console(const struct hosted_channel *ch, const char *class, enum outcome how, const char *reason)
{
    const struct hosted_client *c = ch->client;
    const struct failure_texts texts = {.class = slice_str(class),
                                        .function =
                                            ch->view ? slice_str(channel_view(ch)) : json_unquoted(channel_topic(ch)),
                                        .node = slice_str(c->node ? c->node->at.name : ""),
                                        .reason = slice_str(reason)};
    (how == OUTCOME_FAILED ? recent_failure_add : recent_refusal_add)(client_part(c)->o.metrics->failures, &texts);
}

static void count_alive(struct hosted_channel *ch)
{
    if (!ch->is_running)
        return;
    const struct attempt a = attempt_of(ch, ATTEMPT_CHANNEL);
    outcome_renew(outcomes_of_channel(ch), &a, OUTCOME_OK, NULL, &ch->mark);
}

/* Only a client's first join says something about its node, or one client could have a node avoided. */
static void add_join(struct hosted_channel *ch, struct attempt_end end)
{
    struct hosted_client *c = ch->client;
    ch->pattern = find_pattern(ch, end.how == OUTCOME_OK && !end.reason);
    ch->is_running = end.how == OUTCOME_OK && !end.reason;
    if (ch->is_running && c->rejoins_due) {
        c->rejoins_due--;
        ch->mark = ch->use_mark = c->crash_mark;
    }
    count_alive(ch);
    if (ch->is_late)
        return;
    ch->is_late = end.late;
    const struct attempt a = attempt_of(ch, ATTEMPT_JOIN);
    if (ch->state == TOPIC_JOINING && !end.late)
        outcome_add_timed(outcomes_of_channel(ch), &a, end.how, end.reason, idle_us(ch));
    else
        outcome_add(outcomes_of_channel(ch), &a, end.how, end.reason);
    if (end.how != OUTCOME_OK)
        list_for_console(ch, "join", end.how, end.reason);
    if (c->node && !c->has_joined)
        count_socket_on_node(c->node, &c->x, end);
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

/* A stale session names no module, so it is measured against the joins of all LiveViews. Returns whether it is one. */
static bool count_session(const struct hosted_channel *ch, struct slice reason)
{
    const struct hosted_client *c = ch->client;
    const char *stale = c->x.lacks_cookie ? "the client sends no cookie" : "LiveView finds the page stale";
    const enum outcome bad = c->x.lacks_cookie ? OUTCOME_REFUSED : OUTCOME_FAILED;
    const struct attempt a = {ATTEMPT_SESSION, slice_str(c->x.host->path), SLICE_NONE, 0, client_of(c),
                              name_of(c->node)};
    bool is_stale = slice_is(reason, "stale");
    outcome_add(outcomes_of_channel(ch), &a, is_stale ? bad : OUTCOME_OK, stale);
    if (is_stale)
        list_for_console(ch, "join", OUTCOME_REFUSED, stale);
    return is_stale;
}

void count_join(struct hosted_channel *ch, bool ok, struct slice response)
{
    static const char unmatched[] = "unmatched topic";
    static const struct attempt_end joined = {.how = OUTCOME_OK};
    const struct hosted_path *host = ch->client->x.host;
    const struct attempt a = {.kind = ATTEMPT_TOPIC, .name = slice_str(host->path), .client = client_of(ch->client)};
    response = response.len ? response : SLICE_LIT("{}");
    const struct slice reason = ok ? SLICE_NONE : json_unquoted(json_skim(response, SLICE_LIT("reason")));
    bool is_known = !slice_is(reason, unmatched);
    outcome_add(outcomes_of(host->app), &a, is_known ? OUTCOME_OK : OUTCOME_REFUSED, unmatched);
    if (!is_known)
        list_for_console(ch, "join", OUTCOME_REFUSED, unmatched);
    else if (ch->navigates && slice_is(reason, "unauthorized")) /* The client then loads the page by HTTP. */
        add_join(ch, (struct attempt_end){.how = OUTCOME_OK, .reason = "a redirect"});
    else if (!channel_is_live_view(ch) || !count_session(ch, reason))
        add_join(ch, ok ? joined : end_of_join(response));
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

/* An event need not have a reply, so its duration is known only once its ref has been cleared. */
static void add_event(struct hosted_channel *ch, enum outcome how, const char *reason)
{
    if (!ch->has_event)
        return;
    struct attempt a = attempt_of(ch, ATTEMPT_EVENT);
    if (how == OUTCOME_REFUSED) /* An error reply is the application's own answer, as to a form with a mistake. */
        a.client = 0;
    ch->has_event = false;
    if (ch->push_ref)
        outcome_add(outcomes_of_channel(ch), &a, how, reason);
    else
        outcome_add_timed(outcomes_of_channel(ch), &a, how, reason, idle_us(ch));
}

static bool is_in_use(const struct hosted_channel *ch)
{
    return outcomes_of_channel(ch) && idle_us(ch) < OUTCOME_STEPS * outcomes_of_channel(ch)->step_us;
}

static void count_use(struct hosted_channel *ch, enum outcome how, const char *reason)
{
    const struct attempt a = attempt_of(ch, ATTEMPT_CHANNEL_IN_USE);
    if (!is_in_use(ch)) /* Marks wrap around. */
        ch->use_mark = 0;
    outcome_renew(outcomes_of_channel(ch), &a, how, reason, &ch->use_mark);
}

void count_event_begun(struct hosted_channel *ch)
{
    ch->has_event = true;
    count_use(ch, OUTCOME_OK, NULL);
}

/* A LiveView replies to every event, which a channel need not. */
static bool awaits_live_view(const struct hosted_channel *ch)
{
    return ch->has_event && ch->push_ref && channel_is_live_view(ch);
}

void count_event_survived(struct hosted_channel *ch)
{
    if (!awaits_live_view(ch) || idle_us(ch) < PIPELINED_US)
        add_event(ch, OUTCOME_OK, NULL);
}

void count_event_refused(struct hosted_channel *ch)
{
    add_event(ch, OUTCOME_REFUSED, "the channel replies with an error");
}

void count_channel_ended(struct hosted_channel *ch)
{
    if (awaits_live_view(ch) && idle_us(ch) >= outcome_patience_us(outcomes_of_channel(ch)))
        add_event(ch, OUTCOME_ABANDONED, "the LiveView has not replied");
    count_event_survived(ch);
    count_alive(ch);
}

void count_crash(struct hosted_channel *ch)
{
    struct hosted_client *c = ch->client;
    const struct attempt a = attempt_of(ch, ATTEMPT_CHANNEL);
    const bool is_after_event = awaits_live_view(ch) || (ch->has_event && is_in_use(ch));
    const char *reason =
        is_after_event ? "it crashes after an event of the client" : "it crashes without an event of the client";
    if (is_after_event)
        count_use(ch, OUTCOME_FAILED, reason);
    outcome_renew(outcomes_of_channel(ch), &a, OUTCOME_FAILED, reason, &ch->mark);
    ch->has_event = ch->is_running = false;
    c->crash_mark = ch->mark;
    if (c->rejoins_due < UINT8_MAX)
        c->rejoins_due++;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_CRASHES);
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

static void count_open_channels(struct hosted *h)
{
    for (uint32_t due = outcome_walk_due(h->o.metrics->outcomes, &h->walk, h->topics.count + 1); due; due--) {
        struct hosted_channel *ch = slots_next(&h->topics, &h->walk.pos, NULL);
        if (ch)
            count_alive(ch);
        else
            h->walk.pos = 0;
    }
}

void hosted_review(struct hosted *h)
{
    size_t kept = 0;
    if (!h)
        return;
    count_open_channels(h);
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
