/* hosted.c: starts and ends the applications, and takes the requests that the edge has for them. */
#include "frames.h"
#include "move.h"
#include "polling.h"

#include <stdio.h>
#include <stdlib.h>

enum { EXCHANGES_MAX = 1 << 22, TOPICS_MAX = 1 << 23 };

/* An application with paths in the file has no others. */
static bool may_be_ours(void *ctx)
{
    struct hosted *h = ctx;
    bool unknown = false;
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        if (h->apps[i].described || h->apps[i].set->paths_count > 0)
            continue;
        app_hasten(&h->apps[i]);
        unknown = true;
    }
    return unknown;
}

static bool may_be_shared(void *ctx)
{
    const struct hosted *h = ctx;
    for (const struct app *app = h->apps; app < h->apps + h->o.applications_count; app++) {
        if (app->described || app->set->paths_count > 0)
            continue;
        log_limited(LOG_INFO, "hosted", "sockets admit nobody until an application has named its own", "hint=\"%s\"",
                    "to admit clients on other paths meanwhile, list its sockets in applications[].paths");
        return true;
    }
    return false;
}

static bool expects_node(void *ctx, const struct hosted_path *host)
{
    struct hosted *h = ctx;
    bool any = false;
    for (struct app *app = h->apps; app < h->apps + h->o.applications_count; app++) {
        if ((host ? host->app != app : app->described) || !app_expects_node(app))
            continue;
        app->delays = any = true;
        app_hasten(app);
    }
    return any;
}

static bool lacks_certificate(const struct app_request *req)
{
    const struct app *app = req->host->app;
    for (uint32_t i = 0; !req->from->certificate.len && i < app->nodes_count; i++)
        if (app->nodes[i]->learnt && app->nodes[i]->learnt->demands_certificate)
            return true;
    return false;
}

/* A session goes on with its node also when that takes no new clients. */
static bool is_of_session(struct hosted *h, const struct app_request *req)
{
    return req->wish == APP_FORWARD && forward_polls(h, req->head) != APP_POLL_NONE;
}

static handle_t on_request(void *ctx, const struct app_request *req, bool *waits)
{
    struct hosted *h = ctx;
    handle_t asked = HANDLE_NONE;
    if (lacks_certificate(req)) /* */
        log_limited(LOG_WARNING, "hosted", "the endpoint demands a client certificate, refusing",
                    "path=%s hint=\"set listen.tls_client_ca\"", req->host->path);
    else if (!app_is_available(req->host->app) && !is_of_session(h, req))
        app_hasten(req->host->app);
    else
        asked = req->wish == APP_FORWARD ? forward_request(h, req, waits) : admit_request(h, req);
    if (asked == HANDLE_NONE)
        admit_note_refusal(&(struct exchange){.host = req->host, .address = request_address(req)}, NULL, 503, NULL);
    return asked;
}

static void on_forget(void *ctx, handle_t asked)
{
    struct hosted *h = ctx;
    struct exchange *x = slots_get(&h->asked, asked);
    if (x)
        exchange_abandon(x);
}

static bool has_pubsub(const struct hosted_client *c)
{
    return c->x.host->app->has_pubsub;
}

void hosted_watch(struct hosted *h, const struct hosted_watcher *watcher)
{
    h->watcher = watcher ? *watcher : (struct hosted_watcher){0};
}

void hosted_hasten(struct hosted *h, uint32_t application)
{
    app_hasten(&h->apps[application]);
}

bool hosted_is_available(const struct hosted *h, uint32_t index)
{
    return h && app_is_available(&h->apps[index]);
}

uint32_t hosted_unavailable(const struct hosted *h)
{
    uint32_t count = 0;
    for (uint32_t i = 0; h && i < h->o.applications_count; i++)
        count += !app_is_available(&h->apps[i]);
    return count;
}

static int app_init(struct app *app, struct hosted *h, const struct application_settings *set, struct err *e)
{
    *app = (struct app){.h = h, .set = set, .give = {.fn = app_give_places}, .moves = {.fn = app_pace_moves}};
    (void)snprintf(app->name, sizeof(app->name), "applications[%u]", (unsigned)(app - h->apps));
    list_init(&app->outliers.nodes);
    list_init(&app->waiting);
    move_pace_init(&app->pace);
    list_init(&app->closing);
    int rc = app_members_init(app, e);
    if (rc != BG_OK)
        return rc;
    for (uint32_t i = 0; i < set->paths_count; i++) {
        struct hosted_path *host = host_need(app, slice_str(set->paths[i]));
        if (!host)
            return BG_ENOMEM;
        host->listed = true;
    }
    if (!is_on(set->pages))
        return BG_OK;
    app->router = host_need(app, SLICE_LIT(""));
    if (app->router)
        app->router->listed = true;
    return app->router ? BG_OK : BG_ENOMEM;
}

static void app_fini(struct app *app)
{
    app_members_fini(app);
    buf_fini(&app->views);
    timer_disarm(app->h->o.timers, &app->moves);
    timer_disarm(app->h->o.timers, &app->give);
    for (struct hosted_path *host = app->hosts, *next; host; host = next) {
        next = host->next;
        free(host);
    }
    for (uint32_t i = 0; i < PUBSUBS_MAX; i++)
        free(app->joined[i]);
}

static bool awaits_reply(const struct hosted_client *c)
{
    return c->session ? session_awaits_reply(c->session) : topics_await_reply(c) || move_has_pushes(c);
}

struct hosted *hosted_new(const struct hosted_options *o, struct err *e)
{
    struct hosted *h = calloc(1, sizeof(*h));
    if (!h) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    h->o = *o;
    slots_init(&h->exchanges, EXCHANGES_MAX);
    slots_init(&h->asked, EXCHANGES_MAX);
    slots_init(&h->topics, TOPICS_MAX);
    map_init(&h->sessions);
    h->ops = (struct app_ops){.ctx = h,
                              .find = host_find,
                              .find_router = host_find_router,
                              .find_base = host_find_base,
                              .may_be_ours = may_be_ours,
                              .may_be_shared = may_be_shared,
                              .expects_node = expects_node,
                              .polls = forward_polls,
                              .request = on_request,
                              .forget = on_forget,
                              .poll_awaits_reply = forward_awaits_reply,
                              .begin = client_begin,
                              .message = inbound_message,
                              .idle = inbound_idle,
                              .show = client_show,
                              .state = client_put_state,
                              .end = client_end,
                              .take_turn = drain_take_turn,
                              .channels = drain_channels_of,
                              .release = session_release,
                              .awaits_reply = awaits_reply,
                              .announce_restart = topics_announce_restart,
                              .has_pubsub = has_pubsub};
    h->apps = calloc(o->applications_count, sizeof(*h->apps));
    int rc = h->apps ? replies_due_init(&h->replies, o->workers, o->metrics, e) : BG_ENOMEM;
    for (uint32_t i = 0; h->apps && i < o->applications_count; i++) {
        int made = app_init(&h->apps[i], h, &o->applications[i], e);
        rc = rc == BG_OK ? made : rc;
    }
    if (rc == BG_ENOMEM)
        err_set(e, rc, 0, "no memory for the applications");
    if (rc != BG_OK) {
        hosted_free(h);
        return NULL;
    }
    edge_set_app_ops(o->edge, &h->ops);
    return h;
}

void hosted_free(struct hosted *h)
{
    if (!h)
        return;
    sessions_fini(h);
    for (uint32_t i = 0; h->apps && i < h->o.applications_count; i++)
        app_fini(&h->apps[i]);
    replies_due_fini(&h->replies);
    slots_fini(&h->exchanges);
    slots_fini(&h->asked);
    slots_fini(&h->topics);
    buf_fini(&h->joining);
    buf_fini(&h->text);
    buf_fini(&h->names);
    free(h->apps);
    free(h);
}
