/* page_head.c: writes a request's head for a node. beamgate_pages.erl reads the header that describes the client. */
#include "page_head.h"

#include <openssl/evp.h>

#include "base/text.h"
#include "codec/http/http_reply.h"
#include "codec/json/json.h"
#include "net/forwarding.h"

#define CLIENT_HEADER "beamgate-client"

static bool list_names(struct slice list, struct slice name)
{
    while (list.len)
        if (slice_eq_nocase(http_trim(slice_split(&list, ',')), name))
            return true;
    return false;
}

/* Joins only the beginning of the Connection lines, so that long ones cost little. */
static struct slice join_hops(const struct http_head *h, char *room, size_t size)
{
    struct slice line;
    size_t len = 0;
    for (uint32_t pos = 0; len < size && http_header_next(h, "connection", &pos, &line);) {
        size_t n = line.len < size - len - 1 ? line.len : size - len - 1;
        memcpy(room + len, line.ptr, n);
        len += n;
        room[len++] = ',';
    }
    return slice_make(room, len);
}

static void put_header(struct buf *out, const struct http_header *header)
{
    buf_add_slice(out, header->name);
    buf_puts(out, ": ");
    buf_add_slice(out, header->value);
    buf_puts(out, "\r\n");
}

static void put_forwarding(struct buf *out, const struct http_head *h, const struct client_source *from)
{
    struct http_header made[FORWARDING_HEADERS];
    for (uint32_t i = 0, count = forwarding_make(h, from, made); i < count; i++)
        put_header(out, &made[i]);
}

/* The host and the length are never dropped, whatever Connection names. Nor is a proxy's header that would be missed.
 */
static void put_headers(struct buf *out, const struct http_head *h, const struct client_source *from,
                        const char *address_header, bool adds_forwarding)
{
    char room[256];
    struct slice hops = join_hops(h, room, sizeof(room));
    if (h->authority.len)
        buf_printf(out, "host: %.*s\r\n", (int)h->authority.len, h->authority.ptr);
    for (const struct http_header *it = h->headers; it < h->headers + h->headers_count; it++) {
        bool is_host = slice_eq_nocase(it->name, SLICE_LIT("host"));
        bool needed = is_host || slice_eq_nocase(it->name, SLICE_LIT("content-length"));
        bool is_promised =
            adds_forwarding && list_names(SLICE_LIT("x-forwarded-for,x-forwarded-proto,x-forwarded-host"), it->name);
        if (needed ? is_host && h->authority.len
                   : http_is_hop_header(it->name) || (list_names(hops, it->name) && !is_promised) ||
                         slice_eq_nocase(it->name, SLICE_LIT(CLIENT_HEADER)) ||
                         forwarding_is_untrusted(it->name, from, address_header))
            continue;
        put_header(out, it);
    }
}

static void put_client(struct buf *out, const struct client_source *from)
{
    struct slice der = from->certificate;
    buf_putc(out, ' ');
    buf_puts(out, from->text);
    buf_putc(out, ' ');
    json_put_int(out, from->port);
    buf_puts(out, from->tls ? " https " : " http ");
    json_put_int(out, from->local_port);
    buf_puts(out, from->http2 ? " 2" : " 1");
    uint8_t *room = der.len ? buf_reserve(out, der.len / 3 * 4 + 6) : NULL;
    if (room) {
        room[0] = ' ';
        out->len += 1 + (size_t)EVP_EncodeBlock(room + 1, (const unsigned char *)der.ptr, (int)der.len);
    }
    buf_puts(out, "\r\n");
}

/* A node is asked by HTTP/1.1 wherever possible, since only chunks show that a stream is complete (U-2401). That
 * version demands a host. */
static bool names_host(const struct http_head *h)
{
    struct slice host;
    uint32_t pos = 0;
    return h->authority.len || http_header_next(h, "host", &pos, &host);
}

bool page_head_make(struct page_head *out, const struct http_head *h, const struct client_source *from,
                    const char *address_header, bool adds_forwarding)
{
    enum { USUAL_BYTES = 1024 };
    struct buf *text = &out->text;
    size_t length;
    *out = (struct page_head){.method_len = (uint32_t)h->method.len, .path_len = (uint32_t)h->path.len};
    out->chunked = http_body_length(h, &length) == BG_EMORE;
    out->has_body = out->chunked || length > 0;
    out->is_below_base = h->base.len > 0;
    out->is_secure = from->tls;
    out->has_certificate = from->certificate.len > 0;
    if (!buf_reserve(text, USUAL_BYTES))
        return false;
    buf_add_slice(text, h->method);
    buf_putc(text, ' ');
    buf_add_slice(text, h->path);
    buf_puts(text, h->query.len ? "?" : "");
    buf_add_slice(text, h->query);
    out->target_len = (uint32_t)text->len - out->method_len - 1;
    buf_puts(text, names_host(h) ? " HTTP/1.1\r\n" : " HTTP/1.0\r\n");
    out->lines_at = (uint32_t)text->len;
    put_headers(text, h, from, address_header, adds_forwarding);
    if (adds_forwarding)
        put_forwarding(text, h, from);
    buf_puts(text, out->chunked ? "transfer-encoding: chunked\r\n" : "");
    out->client_at = (uint32_t)text->len;
    put_client(text, from);
    out->forwarded_at = (uint32_t)text->len;
    if (!from->forwarded && !adds_forwarding) {
        buf_puts(text, "x-forwarded-for: ");
        buf_puts(text, from->text);
        buf_puts(text, from->tls ? "\r\nx-forwarded-proto: https\r\n" : "\r\nx-forwarded-proto: http\r\n");
    }
    return buf_ok(text);
}

void page_head_strip(struct page_head *head, uint32_t len)
{
    uint8_t *path = head->text.data + head->method_len + 1;
    len -= len == head->path_len;
    memmove(path, path + len, head->text.len - head->method_len - 1 - len);
    path[0] = '/';
    head->text.len -= len;
    head->path_len -= len;
    head->target_len -= len;
    head->lines_at -= len;
    head->client_at -= len;
    head->forwarded_at -= len;
    head->is_below_base = true;
}

static struct slice without_port(struct slice host)
{
    size_t len = host.len;
    while (len && host.ptr[len - 1] >= '0' && host.ptr[len - 1] <= '9')
        len--;
    return len && host.ptr[len - 1] == ':' ? slice_make(host.ptr, len - 1) : host;
}

/* Plug.SSL repeats the path that it has got. Any other redirect may mean another application of the host. */
void page_head_mend_redirect(const struct page_head *head, struct slice base, struct buf *lines)
{
    struct slice url = http_line_value(buf_slice(lines), SLICE_LIT("location")), target = page_head_target(head);
    struct slice host = without_port(http_line_value(page_head_lines(head), SLICE_LIT("host")));
    if (head->is_secure || !slice_take(&url, SLICE_LIT("https://")) || url.len <= target.len)
        return;
    struct slice path = slice_drop(url, url.len - target.len);
    if (!slice_eq(path, target) || !slice_eq_nocase(without_port(slice_make(url.ptr, url.len - target.len)), host))
        return;
    size_t at = (size_t)(path.ptr - (const char *)lines->data);
    if (!buf_reserve(lines, base.len))
        return;
    memmove(lines->data + at + base.len, lines->data + at, lines->len - at);
    memcpy(lines->data + at, base.ptr, base.len);
    lines->len += base.len;
}

void page_head_put(const struct page_head *head, const char *secret, struct buf *out)
{
    const uint8_t *text = head->text.data;
    buf_add(out, text, head->client_at);
    if (secret[0]) {
        buf_puts(out, CLIENT_HEADER ": ");
        buf_puts(out, secret);
        buf_add(out, text + head->client_at, head->forwarded_at - head->client_at);
    } else {
        buf_add(out, text + head->forwarded_at, head->text.len - head->forwarded_at);
        buf_puts(out, "connection: close\r\n");
    }
    buf_puts(out, "\r\n");
}

void page_head_put_check(const char *secret, struct buf *out)
{
    buf_printf(out, "GET / HTTP/1.1\r\nhost: beamgate\r\n" CLIENT_HEADER ": %s\r\n\r\n", secret);
}
