/* http_routes.c: finds the route that answers an HTTP request. It knows no route itself. */
#include "edge/http/http_routes.h"

bool http_path_take(struct slice *path, const char *base)
{
    struct slice rest = slice_str(base), part;
    while ((part = http_path_part(&rest)).len)
        if (!slice_eq(http_path_part(path), part))
            return false;
    return true;
}

bool http_path_is(struct slice path, const char *base, const char *last)
{
    return http_path_take(&path, base) && http_path_take(&path, last) && http_path_part(&path).len == 0;
}

void http_routes_add(struct http_routes *r, struct http_route route, void *ctx, bool admin_only)
{
    assert_always(r->count < HTTP_ROUTES_MAX);
    r->entries[r->count++] = (struct http_route_entry){route, ctx, admin_only};
}

static bool may_get(const struct http_route_entry *e, const struct http_head *h)
{
    return !h->base.len || e->route.is_below_bases;
}

static enum route_result try_route(const struct http_route_entry *e, const struct http_request *req,
                                   struct http_response *res)
{
    if ((e->admin_only && !req->from->admin) || (req->too_long && !e->route.is_call) || !may_get(e, req->head))
        return ROUTE_NEXT;
    if (e->route.handle)
        return e->route.handle(e->ctx, req, res);
    if (!http_path_is(req->head->path, e->route.path, ""))
        return ROUTE_NEXT;
    res->status = slice_is(req->head->method, "GET") || slice_is(req->head->method, "HEAD") ? 200 : 405;
    if (res->status == 200)
        e->route.get(e->ctx, req, res);
    return ROUTE_ANSWERED;
}

bool http_routes_answer(const struct http_routes *r, const struct http_request *req, struct http_response *res)
{
    enum route_result result = ROUTE_NEXT;
    if (req->from->admin && r->admits_operator && !r->admits_operator(r->admits_ctx, req->head, res))
        return false;
    for (uint32_t i = 0; i < r->count && result == ROUTE_NEXT; i++)
        result = try_route(&r->entries[i], req, res);
    if (result == ROUTE_NEXT && req->too_long) {
        res->status = 413;
    } else if (result == ROUTE_NEXT) {
        res->status = 404;
        res->content_type = "text/plain; charset=utf-8";
        buf_puts(&res->body, "not found");
    }
    if (!buf_ok(&res->body)) {
        buf_reset(&res->body);
        res->status = 500;
    }
    return result == ROUTE_UPGRADE;
}

size_t http_routes_max_body(const struct http_routes *r, const struct http_head *h)
{
    size_t max = 0;
    for (uint32_t i = 0; i < r->count && max == 0; i++)
        if (r->entries[i].route.max_body && may_get(&r->entries[i], h))
            max = r->entries[i].route.max_body(r->entries[i].ctx, h);
    return max;
}

bool http_routes_is_call(const struct http_routes *r, const struct http_head *h)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->entries[i].route.is_call && may_get(&r->entries[i], h) &&
            r->entries[i].route.is_call(r->entries[i].ctx, h))
            return true;
    return false;
}

bool http_routes_keep(const struct http_routes *r, const struct http_head *h)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->entries[i].route.keeps && may_get(&r->entries[i], h) && r->entries[i].route.keeps(r->entries[i].ctx, h))
            return true;
    return http_routes_is_call(r, h);
}
