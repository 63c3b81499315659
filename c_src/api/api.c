/* api.c: finds the socket and the channel of each endpoint, and owns what they share. */
#include "api_internal.h"

#include <stdlib.h>

/* The configuration has been checked, so both exist. A request has no payload in which it could name a user. */
static void endpoint_init(struct api_endpoint *ep, struct api *api, const char *socket, const char *topic)
{
    ep->api = api;
    ep->socket = api->o.sockets;
    while (socket && strcmp(ep->socket->path, socket) != 0)
        ep->socket++;
    ep->channel = socket_channel(ep->socket, topic);
    ep->rules = (struct channel_rules){.override_user_id = true,
                                       .require_verified_user_id = ep->channel->rules.require_verified_user_id,
                                       .functions = &ep->channel->functions};
    buf_puts(&ep->challenge, "www-authenticate: Bearer\r\n");
}

/* MCP comes first, since its path may lie below that of the HTTP API. */
struct api *api_new(const struct api_options *o, struct err *e)
{
    const struct server_config *c = o->config;
    struct api *api = calloc(1, sizeof(*api));
    if (!api) {
        err_set(e, BG_ENOMEM, 0, "no memory for the HTTP API");
        return NULL;
    }
    api->o = *o;
    api->keys.ttl_us = (uint64_t)c->http_api.idempotency_ttl_ms * 1000;
    api->keys.sharing = o->sharing;
    if (c->http_api.path)
        api->keys.table = shared_table_open(o->memory, SHARED_IDEMPOTENCY, c->http_api.idempotency_max_bytes, e);
    if (c->http_api.path && !api->keys.table) {
        free(api);
        return NULL;
    }
    api->gate = caller_gate(o->edge);
    random_bytes(&api->id_base, sizeof(api->id_base));
    identity_init(&api->who);
    list_init(&api->listeners);
    api_calls_init(api);
    api->mcp = (struct api_endpoint){.path = c->mcp.path, .calls = METRIC_API_MCP_CALLS};
    api->http = (struct api_endpoint){.path = c->http_api.path, .calls = METRIC_API_HTTP_CALLS};
    if (c->mcp.path) {
        endpoint_init(&api->mcp, api, c->mcp.socket, c->mcp.channel);
        api->mcp.rules.null_is_absent = true; /* Agents send null for what they leave unset. */
        mcp_start(api);
    }
    if (c->http_api.path) {
        endpoint_init(&api->http, api, c->http_api.socket, c->http_api.channel);
        http_api_start(api);
    }
    return api;
}

void api_drain(struct api *api)
{
    if (!api)
        return;
    api->draining = true;
    for (struct list *at = api->calls.next; at != &api->calls; at = at->next)
        if (container_of(at, struct api_call, all)->format->endless)
            api_call_end(container_of(at, struct api_call, all), API_OK, "null");
}

bool api_take_keys(const struct api *api, struct slice rows)
{
    return !api || !api->keys.table || idempotency_take(&api->keys, rows, api->o.timers->now_us);
}

uint32_t api_put_keys(const struct api *api, uint32_t cursor, struct buf *rows)
{
    return api && api->keys.table ? idempotency_page(&api->keys, cursor, api->o.timers->now_us, rows) : 0;
}

void api_free(struct api *api)
{
    if (!api)
        return;
    struct buf *const bufs[] = {&api->service,          &api->function,      &api->version,
                                &api->payload,          &api->scratch,       &api->response.body,
                                &api->response.headers, &api->mcp.challenge, &api->http.challenge};
    timer_disarm(api->o.timers, &api->tools_timer);
    api_calls_fini(api);
    buf_fini(&api->body);
    identity_fini(&api->who);
    for (size_t i = 0; i < ARRAY_SIZE(bufs); i++)
        buf_fini(bufs[i]);
    shared_table_close(api->keys.table);
    free(api);
}
