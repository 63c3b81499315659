/* poll_request.c: checks a request of long polling. The sessions are in long_poll.c. */
#include "edge/auth/upgrade.h"

void http_poll_answer(struct http_response *res, unsigned status)
{
    res->keep = status == 0 || status == 200; /* A client that starts over may do so at another gateway. */
    res->cache_control = "no-store";
    if (!res->headers.len)
        buf_puts(&res->headers, "access-control-allow-origin: *\r\n");
    if (!status)
        return;
    res->status = 200;
    res->content_type = "application/json; charset=utf-8";
    buf_reset(&res->body);
    buf_printf(&res->body, "{\"status\":%u}", status);
}

/* Answers the preflight request of a page of another origin (L-070). */
static void answer_preflight(const struct http_head *h, struct http_response *res)
{
    uint32_t pos = 0;
    struct slice wanted = SLICE_NONE;
    http_header_next(h, "access-control-request-headers", &pos, &wanted);
    buf_puts(&res->headers, "access-control-allow-origin: *\r\naccess-control-allow-methods: get, post, options\r\n"
                            "access-control-max-age: 3600\r\naccess-control-allow-headers: ");
    buf_add_slice(&res->headers, wanted);
    buf_puts(&res->headers, "\r\n");
    http_poll_answer(res, 0);
    res->status = 200;
}

/* The Origin is checked for each request, the rest only for one that opens a session (L-004, L-054). */
bool poll_check(const struct socket_paths *r, const struct http_head *h, struct http_response *res, struct upgrade *up)
{
    bool get = slice_is(h->method, "GET"), post = slice_is(h->method, "POST"), asks = slice_is(h->method, "OPTIONS");
    if (!get && !post && !asks) {
        http_poll_answer(res, 0);
        res->status = 400;
        return false;
    }
    int rc = upgrade_check_origin(r, h, up);
    bool named = rc == BG_OK && !asks && poll_token_of(h, &up->session);
    if (named)
        up->host = NULL; /* The application decided when the session was opened. */
    if (named)
        up->wish = get ? POLL_FETCH : POLL_SEND;
    else if (rc == BG_OK && asks)
        answer_preflight(h, res);
    else if (rc == BG_OK && post)
        http_poll_answer(res, 410);
    else if (rc == BG_OK && upgrade_check_client(r, h, up))
        up->wish = POLL_OPEN;
    else if (rc != BG_EMORE)
        http_poll_answer(res, upgrade_refusal_status(up));
    return up->wish != POLL_NOTHING || rc == BG_EMORE;
}

const struct socket_config *poll_socket(const struct socket_paths *r, struct slice path)
{
    for (uint32_t i = 0; i < r->options->sockets_count; i++)
        if (http_path_is(path, r->options->sockets[i].path, "longpoll"))
            return r->options->sockets[i].poll_ms ? &r->options->sockets[i] : NULL;
    return NULL;
}
