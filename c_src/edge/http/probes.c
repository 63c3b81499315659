/* probes.c: answers /health and /ready. */
#include "edge/http/probes.h"

#include "codec/json/json.h"

enum { REASON_MAX = 160, EXPLAINED_MAX = 512 };

static void get_health(void *ctx, const struct http_request *req, struct http_response *res)
{
    (void)req;
    (void)ctx;
    res->content_type = "application/json; charset=utf-8";
    buf_puts(&res->body, "{\"status\":\"ok\"}");
}

/* A gateway that is ready can have a reason too, when it lacks something that it should have. */
static void get_ready(void *ctx, const struct http_request *req, struct http_response *res)
{
    char reason[EXPLAINED_MAX] = "";
    const struct probes *p = ctx;
    bool ready = !p->ready || p->ready(p->ctx, reason, REASON_MAX);
    if (p->explain && req->from->admin)
        p->explain(p->ctx, reason, sizeof(reason));
    res->content_type = "application/json; charset=utf-8";
    res->status = ready ? 200 : 503;
    buf_printf(&res->body, "{\"status\":\"%s\"", ready ? "ready" : "not ready");
    if (reason[0]) {
        buf_puts(&res->body, ",\"reason\":");
        json_put_text(&res->body, slice_str(reason));
    }
    buf_putc(&res->body, '}');
}

static bool is_ready_path(void *ctx, const struct http_head *h)
{
    const struct probes *p = ctx;
    return http_path_is(h->path, p->ready_path, "");
}

void probes_add_routes(struct probes *p, struct http_routes *routes)
{
    http_routes_add(routes, (struct http_route){.path = "/health", .get = get_health}, p, false);
    http_routes_add(routes, (struct http_route){.path = "/ready", .get = get_ready}, p, false);
    if (p->ready_path)
        http_routes_add(routes, (struct http_route){.path = p->ready_path, .get = get_ready, .keeps = is_ready_path}, p,
                        false);
}
