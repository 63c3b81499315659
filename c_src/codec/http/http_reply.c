/* http_reply.c: parses the head of a node's HTTP response, and finds where its body ends. */
#include "codec/http/http_reply.h"

#include "base/text.h"
#include "codec/http/http_head.h"

enum { LENGTH_DIGITS_MAX = 18 };

bool http_is_hop_header(struct slice name)
{
    static const struct slice names[] = {SLICE_LIT("connection"),       SLICE_LIT("keep-alive"),
                                         SLICE_LIT("proxy-connection"), SLICE_LIT("te"),
                                         SLICE_LIT("upgrade"),          SLICE_LIT("transfer-encoding")};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (slice_eq_nocase(name, names[i]))
            return true;
    return false;
}

static int take_line(struct slice *in, struct slice *line)
{
    const char *lf = in->len ? memchr(in->ptr, '\n', in->len) : NULL;
    if (!lf)
        return BG_EMORE;
    if (lf == in->ptr || lf[-1] != '\r')
        return BG_EINVAL;
    *line = slice_make(in->ptr, (size_t)(lf - in->ptr) - 1);
    *in = slice_drop(*in, line->len + 2);
    return BG_OK;
}

static bool read_number(struct slice digits, int64_t *number)
{
    if (digits.len == 0 || digits.len > LENGTH_DIGITS_MAX)
        return false;
    *number = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.ptr[i] < '0' || digits.ptr[i] > '9')
            return false;
        *number = *number * 10 + (digits.ptr[i] - '0');
    }
    return true;
}

/* No request asks for an upgrade, so 101 is refused. */
static bool read_status_line(struct http_reply *r, struct slice line)
{
    struct slice version = slice_split(&line, ' '), code = slice_split(&line, ' ');
    int64_t status;
    bool is_known = slice_is(version, "HTTP/1.1") || slice_is(version, "HTTP/1.0");
    if (!is_known || code.len != 3 || !read_number(code, &status))
        return false;
    for (size_t i = 0; i < line.len; i++)
        if (((unsigned char)line.ptr[i] < ' ' && line.ptr[i] != '\t') || line.ptr[i] == 0x7f)
            return false;
    r->status = (unsigned)status;
    r->reason = line;
    return status >= 100 && status != 101;
}

static bool read_header(struct http_reply *r, struct slice line, struct buf *lines)
{
    struct http_header h;
    if (line.ptr[0] == 'b' && slice_take(&line, SLICE_LIT("beamgate-route: "))) {
        r->route = line;
        return true;
    }
    if (!http_header_parse(line, &h))
        return false;
    if (slice_eq_nocase(h.name, SLICE_LIT("content-length"))) {
        int64_t earlier = r->length; /* Bandit repeats the length if the application has set it in capitals. */
        return r->framing != HTTP_REPLY_CHUNKED && read_number(h.value, &r->length) &&
               (earlier < 0 || earlier == r->length);
    }
    if (slice_eq_nocase(h.name, SLICE_LIT("transfer-encoding"))) {
        r->framing = HTTP_REPLY_CHUNKED; /* Bandit repeats this line if the application has set it too. */
        return r->length < 0 && slice_eq_nocase(h.value, SLICE_LIT("chunked"));
    }
    if (slice_eq_nocase(h.name, SLICE_LIT("content-type")))
        r->is_event_stream = slice_begins(h.value, SLICE_LIT("text/event-stream"));
    if (!http_is_hop_header(h.name))
        buf_add(lines, line.ptr, line.len + 2);
    return true;
}

/* See RFC 9112 section 6.3. */
static void choose_framing(struct http_reply *r, bool to_head)
{
    if (to_head || r->status < 200 || r->status == 204 || r->status == 304)
        r->framing = HTTP_REPLY_COUNTED;
    else if (r->length >= 0)
        r->left = (uint64_t)r->length;
    else if (r->framing != HTTP_REPLY_CHUNKED)
        r->framing = HTTP_REPLY_UNTIL_CLOSE;
}

int http_reply_head(struct http_reply *r, struct slice *in, bool to_head, struct buf *lines)
{
    struct slice line, rest = slice_make(in->ptr, in->len < HTTP_REPLY_HEAD_MAX ? in->len : HTTP_REPLY_HEAD_MAX);
    *r = (struct http_reply){.length = -1};
    int rc = take_line(&rest, &line);
    if (rc == BG_OK && !read_status_line(r, line))
        return BG_EINVAL;
    while (rc == BG_OK && (rc = take_line(&rest, &line)) == BG_OK && line.len)
        if (!read_header(r, line, lines))
            return BG_EINVAL;
    if (rc != BG_OK)
        return rc == BG_EMORE && in->len >= HTTP_REPLY_HEAD_MAX ? BG_ELIMIT : rc;
    if (!buf_ok(lines))
        return BG_ENOMEM;
    choose_framing(r, to_head);
    *in = slice_drop(*in, (size_t)(rest.ptr - in->ptr));
    return BG_OK;
}

/* The data of a single chunk is not copied. */
static int take_chunks(struct http_reply *r, struct slice *in, struct buf *room, struct slice *data)
{
    int rc = BG_EMORE;
    buf_reset(room);
    while (rc == BG_EMORE && in->len) {
        struct slice run;
        rc = http_chunks_read(&r->chunks, in, &run);
        if (!data->len) {
            *data = run;
        } else if (run.len) {
            if (!room->len)
                buf_add_slice(room, *data);
            buf_add_slice(room, run);
            if (room->len)
                *data = buf_slice(room);
            rc = buf_ok(room) ? rc : BG_ENOMEM;
        }
    }
    return rc;
}

int http_reply_body(struct http_reply *r, struct slice *in, struct buf *room, struct slice *data)
{
    *data = SLICE_NONE;
    if (r->framing == HTTP_REPLY_CHUNKED)
        return take_chunks(r, in, room, data);
    bool counted = r->framing == HTTP_REPLY_COUNTED;
    *data = slice_make(in->ptr, counted && r->left < in->len ? (size_t)r->left : in->len);
    *in = slice_drop(*in, data->len);
    r->left -= counted ? data->len : 0;
    return counted && r->left == 0 ? BG_OK : BG_EMORE;
}
