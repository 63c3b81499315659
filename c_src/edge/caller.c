/* caller.c: see caller.h. Calls share the questions and the caches of the sockets. */
#include "edge_internal.h"

/* The checks run in order, so a request that comes back from its connect function has passed the Origin. */
enum caller_verdict caller_check_origin(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req)
{
    struct slice origin;
    uint64_t tag;
    if (req->again && (ed->decided || ed->origin == ORIGIN_ALLOWED))
        return CALLER_ACCEPTED;
    if (req->again)
        return ed->origin == ORIGIN_UNDECIDED ? CALLER_UNDECIDED : CALLER_REFUSED;
    int rc = edge_origin_check(config, req->head, req->from->tls, ed->o.metrics, &origin);
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : CALLER_REFUSED;
    rc = origin_checks_ask(ed->origins, config, origin, &tag);
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : CALLER_UNDECIDED;
    handle_t client = http_server_hold(ed->http, admission_origin_gone, ed, tag);
    origin_checks_hold(ed->origins, tag, client);
    return client == HANDLE_NONE ? CALLER_UNDECIDED : CALLER_WAITS;
}

static enum caller_verdict ask_function(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req, struct identity *who)
{
    struct upgrade up = {.calls = true, .tls = req->from->tls, .config = config, .who = *who};
    uint64_t tag;
    int rc = connects_ask(ed->connects, req->head, req->from, &up, &tag);
    *who = up.who;
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : CALLER_UNDECIDED;
    handle_t client = http_server_hold(ed->http, admission_connect_gone, ed, tag);
    connects_hold(ed->connects, tag, client);
    return client == HANDLE_NONE ? CALLER_UNDECIDED : CALLER_WAITS;
}

enum caller_verdict caller_authenticate(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req, struct identity *who,
                                        const struct refusal **refusal)
{
    struct upgrade *up = req->again ? ed->decided : NULL;
    *refusal = up ? up->refusal : NULL;
    if (up && !ed->accepted)
        return up->undecided ? CALLER_UNDECIDED : CALLER_REFUSED;
    if (up) {
        identity_fini(who);
        *who = up->who;
        identity_init(&up->who);
        return CALLER_ACCEPTED;
    }
    int rc = edge_authenticate(config, req->head, (uint64_t)clock_wall_ms(), ed->o.metrics, who);
    if (rc == BG_EMORE)
        return ask_function(ed, config, req, who);
    return rc == BG_OK ? CALLER_ACCEPTED : CALLER_REFUSED;
}

void caller_decided(struct edge *ed, handle_t client, struct upgrade *up, bool accepted)
{
    ed->decided = up;
    ed->accepted = accepted;
    http_server_resume(ed->http, client);
    ed->decided = NULL;
    if (accepted) /* The route has taken it, unless the client has gone. */
        identity_fini(&up->who);
}

void caller_set_watch(struct edge *ed, const struct caller_watch *w)
{
    ed->caller_watch = w;
}

uint32_t caller_disconnect(struct edge *ed, struct slice id, struct slice user)
{
    return ed->caller_watch ? ed->caller_watch->disconnect(ed->caller_watch->ctx, id, user) : 0;
}

struct gate *caller_gate(struct edge *ed)
{
    return ed->gate;
}
