/* app_clients.c: holds the clients whose request is with an application, and passes the application's answer on. */
#include "edge_internal.h"

#include <stdlib.h>

#include "channels/phoenix_internal.h"

enum { WAITING_MAX = 1 << 20, RESUMED_AT_ONCE = 256 };

struct app_waiting {
    struct upgrade up;
    char key[64]; /* storage for up.key, because the request head is not kept */
    handle_t client;
    handle_t asked;
    bool is_poll; /* whether it only waits for messages */
};

static void resume_delayed(struct timer *t)
{
    struct edge *ed = container_of(t, struct edge, app_clients.resume);
    struct app_clients *clients = &ed->app_clients;
    size_t at = 0;
    for (handle_t client; at < clients->due && at < RESUMED_AT_ONCE * sizeof(client); at += sizeof(client)) {
        memcpy(&client, clients->delayed.data + at, sizeof(client));
        ed->origin = ORIGIN_NOT_ASKED;
        http_exchange_resume(ed->http, client); /* may delay the client again */
    }
    buf_consume(&clients->delayed, at);
    clients->due -= at;
    if (clients->due)
        timer_arm_in(ed->o.timers, t, 0);
    else if (!clients->delayed.len)
        buf_fini(&clients->delayed);
}

void app_clients_resume(struct edge *ed)
{
    ed->app_clients.due = ed->app_clients.delayed.len;
    if (ed->app_clients.due)
        timer_arm_in(ed->o.timers, &ed->app_clients.resume, 0);
}

/* The request is routed again afterwards, because only a node can say which paths are sockets. */
bool app_clients_delay(struct edge *ed, const struct http_head *h, const struct hosted_path *host)
{
    struct app_clients *clients = &ed->app_clients;
    if (ed->drain.fn || !slice_is(h->method, "GET") || !clients->ops->expects_node(clients->ops->ctx, host) ||
        clients->ops->polls(clients->ops->ctx, h) != APP_POLL_NONE ||
        clients->delayed.len >= WAITING_MAX * sizeof(handle_t) || !buf_reserve(&clients->delayed, sizeof(handle_t)))
        return false;
    handle_t client = http_exchange_open(ed->http, NULL, NULL, 0);
    buf_add(&clients->delayed, &client, sizeof(client));
    return client != HANDLE_NONE;
}

void app_clients_init(struct app_clients *clients)
{
    clients->resume.fn = resume_delayed;
    slots_init(&clients->waiting, WAITING_MAX);
}

static void waiting_free(struct app_waiting *w)
{
    if (w)
        identity_fini(&w->up.who);
    free(w);
}

void app_clients_fini(struct edge *ed)
{
    struct app_clients *clients = &ed->app_clients;
    uint32_t pos = 0;
    struct app_waiting *w;
    while ((w = slots_next(&clients->waiting, &pos, NULL)) != NULL)
        waiting_free(w);
    slots_fini(&clients->waiting);
    timer_disarm(ed->o.timers, &clients->resume);
    buf_fini(&clients->delayed);
}

void edge_set_app_ops(struct edge *ed, const struct app_ops *ops)
{
    ed->app_clients.ops = ed->paths.app_ops = ed->phoenix.guests = ops;
}

static void on_gone(void *ctx, uint64_t ticket, struct slice unsent)
{
    struct app_clients *clients = ctx;
    struct app_waiting *w = slots_remove(&clients->waiting, ticket);
    (void)unsent;
    if (w)
        clients->ops->forget(clients->ops->ctx, w->asked);
    waiting_free(w);
}

static const struct http_exchange_events exchange_events = {.gone = on_gone};

static enum app_request_kind wish_of(const struct upgrade *up)
{
    if (up->polls)
        return APP_POLLING;
    return up->key.len ? APP_WEBSOCKET : APP_FORWARD;
}

/* A client that numbers its messages takes a 503 for a lost answer, and asks again. So it is told that its session has
 * ended, in Phoenix's way. */
static void refuse_ended_session(const struct app_clients *clients, const struct http_head *h,
                                 struct http_response *res)
{
    struct poll_number number;
    bool is_numbered =
        poll_number_read(h->query, slice_is(h->method, "GET") ? POLL_GET : POLL_POST, &number) && number.is_given;
    if (is_numbered && clients->ops->polls(clients->ops->ctx, h) == APP_POLL_ENDED)
        http_poll_answer(res, 410);
}

void app_clients_forward(struct edge *ed, const struct http_head *h, const struct client_source *from,
                         struct http_response *res)
{
    struct app_clients *clients = &ed->app_clients;
    struct upgrade *up = &ed->upgrade;
    if (app_clients_delay(ed, h, up->host))
        return;
    struct app_waiting *w = up->key.len <= sizeof(w->key) ? calloc(1, sizeof(*w)) : NULL;
    uint64_t ticket = w ? slots_add(&clients->waiting, w) : HANDLE_NONE;
    const bool wants_caller = socket_has_auth(up->config, AUTH_APPLICATION);
    const struct app_request req = {up->host, wish_of(up), h, from, http_server_body(ed->http), ticket, wants_caller};
    bool waits = false;
    res->status = up->key.len <= sizeof(w->key) ? 503 : 400;
    if (ticket != HANDLE_NONE)
        w->asked = clients->ops->request(clients->ops->ctx, &req, &waits);
    if (ticket == HANDLE_NONE || w->asked == HANDLE_NONE) {
        slots_remove(&clients->waiting, ticket);
        free(w);
        refuse_ended_session(clients, h, res);
        return;
    }
    char *at = w->key;
    w->up = *up;
    w->up.key = slice_keep(&at, up->key);
    identity_init(&up->who);
    w->is_poll = waits && slice_is(h->method, "GET");
    w->client = http_exchange_open(ed->http, &exchange_events, clients, ticket);
    if (w->client == HANDLE_NONE)
        on_gone(clients, ticket, SLICE_NONE);
    else if (waits)
        http_exchange_park(ed->http, w->client, w->is_poll ? HTTP_PARK_POLL : HTTP_PARK_WITH_BODY);
    else /* connect/3 may take longer than a handshake, and hosted/ has its own timeout for that (H-093). */
        http_exchange_park(ed->http, w->client, HTTP_PARK_COUNTED);
}

bool app_clients_await_reply(const struct edge *ed)
{
    const struct app_clients *clients = &ed->app_clients;
    const struct app_waiting *w;
    for (uint32_t pos = 0; (w = slots_next(&clients->waiting, &pos, NULL)) != NULL;)
        if (w->is_poll && clients->ops->poll_awaits_reply(clients->ops->ctx, w->asked))
            return true;
    return false;
}

void app_clients_end_polls(struct edge *ed)
{
    struct app_clients *clients = &ed->app_clients;
    const struct app_waiting *w;
    handle_t ticket;
    for (uint32_t pos = 0; (w = slots_next(&clients->waiting, &pos, &ticket)) != NULL;) {
        if (!w->is_poll)
            continue;
        clients->ops->forget(clients->ops->ctx, w->asked);
        app_clients_respond(ed, ticket, &(struct http_response){.status = 503});
    }
}

void app_clients_respond(struct edge *ed, uint64_t ticket, const struct http_response *res)
{
    struct app_waiting *w = slots_remove(&ed->app_clients.waiting, ticket);
    /* phoenix.js stops polling for ever at JSON without a status, such as Phoenix's error page (L-032). */
    const struct http_response bare = {.status = res->status};
    if (w)
        http_exchange_answer(ed->http, w->client, w->up.polls && res->status >= 400 ? &bare : res);
    waiting_free(w);
}

void app_clients_admit(struct edge *ed, uint64_t ticket, const struct app_admission *a)
{
    struct app_waiting *w = slots_remove(&ed->app_clients.waiting, ticket);
    struct app_admission rest = *a;
    if (w && socket_has_auth(w->up.config, AUTH_APPLICATION) && identity_take_caller(a->caller, &w->up.who) != NULL) {
        http_exchange_answer(ed->http, w->client, &(struct http_response){.status = 500});
    } else if (w) {
        ed->upgrade = w->up;
        ed->upgrade.admission = &rest;
        if (a->own_serializer)
            ed->upgrade.serializer = SERIALIZER_OWN;
        identity_init(&w->up.who);
        admission_let_in(ed, w->client);
        ed->upgrade.admission = NULL;
        identity_fini(&ed->upgrade.who);
    }
    if (rest.client)
        ed->app_clients.ops->end(rest.client); /* The client has left, or has found no room. */
    waiting_free(w);
}

struct transport *app_clients_admit_session(struct edge *ed, uint64_t ticket, const struct app_admission *a,
                                            const struct transport_ops *ops)
{
    const struct app_waiting *w = slots_get(&ed->app_clients.waiting, ticket);
    const struct client_source *from = w && !ed->drain.fn ? http_exchange_source(ed->http, w->client) : NULL;
    struct app_admission rest = *a;
    struct transport *t = NULL;
    if (from)
        t = calloc(1, sizeof(*t) + phoenix_socket_size(w->up.config, &w->up.who, slice_str(from->text)));
    if (t) {
        struct upgrade up = w->up;
        up.admission = &rest;
        transport_init(t, &ed->transports, ops);
        t->socket = (struct phoenix_socket *)(t + 1);
        if (admission_attach_session(ed, t, &up, from)) {
            transport_opened(t);
            return t;
        }
    }
    free(t);
    if (rest.client)
        ed->app_clients.ops->end(rest.client);
    return NULL;
}

void app_clients_answered(const struct transport *t)
{
    handover_answered(t->socket->extra->handover);
}

bool edge_is_draining(const struct edge *ed)
{
    return ed->drain.fn != NULL;
}

int edge_set_socket_id(struct transport *t, struct slice id)
{
    struct phoenix_socket *s = t->socket;
    if (id.len)
        return socket_id_set(s, id);
    socket_id_leave(s->px, s->extra);
    return socket_id_enter(s);
}

handle_t edge_client_process(const struct transport *t)
{
    return t->socket->process;
}
