/*
 * http_head.c: see http_head.h. Lines end in CRLF, names are tokens, there is no folding and no control character;
 * anything else is BG_EINVAL. So no two readers of the same bytes can disagree about what they say.
 *
 * It does not decode the path: routes are compared as sent, and no file name is ever made of one.
 */
#include "codec/http/http_head.h"

#include <strings.h>

#include "base/hex.h"
#include "base/text.h"
#include "codec/text/utf8.h"

enum { METHOD_MAX = 16 };

bool http_is_token_char(unsigned char c)
{
    if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-' || (c >= '0' && c <= '9'))
        return true;
    return c != '\0' && strchr("!#$%&'*+-.^_`|~", c) != NULL;
}

static bool is_token(struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (!http_is_token_char((unsigned char)s.ptr[i]))
            return false;
    }
    return s.len > 0;
}

struct slice http_trim(struct slice s)
{
    while (s.len && (s.ptr[0] == ' ' || s.ptr[0] == '\t'))
        s.ptr++, s.len--;
    while (s.len && (s.ptr[s.len - 1] == ' ' || s.ptr[s.len - 1] == '\t'))
        s.len--;
    return s;
}

struct slice http_line_value(struct slice lines, struct slice name)
{
    while (lines.len) {
        struct slice line = slice_split(&lines, '\n');
        if (line.len > name.len && line.ptr[name.len] == ':' && slice_eq_nocase(slice_make(line.ptr, name.len), name)) {
            line = slice_drop(line, name.len + 1);
            return http_trim(slice_split(&line, '\r'));
        }
    }
    return SLICE_NONE;
}

struct slice http_path_part(struct slice *path)
{
    while (path->len && path->ptr[0] == '/')
        *path = slice_make(path->ptr + 1, path->len - 1);
    const char *slash = path->len ? memchr(path->ptr, '/', path->len) : NULL;
    struct slice part = slice_make(path->ptr, slash ? (size_t)(slash - path->ptr) : path->len);
    *path = slice_make(path->ptr + part.len, path->len - part.len);
    return part;
}

/* Cuts s at the first c: returns what is before and leaves what is behind in *rest. False when there is none. */
static bool cut(struct slice s, char c, struct slice *before, struct slice *rest)
{
    const char *at = s.len ? memchr(s.ptr, c, s.len) : NULL;
    if (!at)
        return false;
    *before = slice_make(s.ptr, (size_t)(at - s.ptr));
    *rest = slice_make(at + 1, s.len - before->len - 1);
    return true;
}

/* http://host/path as sent to proxies is the same as /path, and so is https:// (RFC 9112 section 3.2.2). */
static struct slice origin_form(struct slice target, struct slice *authority)
{
    size_t n = target.len > 8 && strncasecmp(target.ptr, "https://", 8) == 0  ? 8
               : target.len > 7 && strncasecmp(target.ptr, "http://", 7) == 0 ? 7
                                                                               : 0;
    *authority = SLICE_NONE;
    if (!n)
        return target;
    const char *slash = memchr(target.ptr + n, '/', target.len - n);
    *authority = slice_make(target.ptr + n, (slash ? (size_t)(slash - target.ptr) : target.len) - n);
    return slash ? slice_make(slash, (size_t)(target.ptr + target.len - slash)) : SLICE_LIT("/");
}

static bool target_parse(struct slice target, struct http_head *h)
{
    struct slice fragment;
    for (size_t i = 0; i < target.len; i++) {
        unsigned char c = (unsigned char)target.ptr[i];
        if (c <= ' ' || c == 0x7f)
            return false;
    }
    h->target = target;
    h->base = SLICE_NONE;
    target = origin_form(target, &h->authority);
    h->odd_target = slice_is(target, "*") && slice_is(h->method, "OPTIONS");
    if (!h->odd_target && (target.len == 0 || target.ptr[0] != '/'))
        return false;
    if (cut(target, '#', &target, &fragment))
        h->odd_target = true;
    h->query = SLICE_NONE;
    if (!cut(target, '?', &h->path, &h->query))
        h->path = target;
    return true;
}

static bool request_line_parse(struct slice line, struct http_head *h)
{
    struct slice target, version, rest;
    if (!cut(line, ' ', &h->method, &rest) || !cut(rest, ' ', &target, &version))
        return false;
    if (!is_token(h->method) || h->method.len > METHOD_MAX || !target_parse(target, h))
        return false;
    h->minor = slice_is(version, "HTTP/1.1");
    return h->minor || slice_is(version, "HTTP/1.0");
}

bool http_header_parse(struct slice line, struct http_header *out)
{
    if (!cut(line, ':', &out->name, &out->value) || !is_token(out->name))
        return false;
    out->value = http_trim(out->value);
    for (size_t i = 0; i < out->value.len; i++) {
        unsigned char c = (unsigned char)out->value.ptr[i];
        if ((c < ' ' && c != '\t') || c == 0x7f)
            return false;
    }
    return true;
}

/* The line that begins at pos, without its CRLF; *next is where the one after it begins. */
static bool line_at(struct slice bytes, size_t pos, struct slice *line, size_t *next)
{
    const char *lf = pos < bytes.len ? memchr(bytes.ptr + pos, '\n', bytes.len - pos) : NULL;
    if (!lf)
        return false;
    *next = (size_t)(lf - bytes.ptr) + 1;
    *line = slice_make(bytes.ptr + pos, *next - pos - 1);
    return true;
}

static bool chop_cr(struct slice *line)
{
    if (line->len == 0 || line->ptr[line->len - 1] != '\r')
        return false;
    line->len--;
    return true;
}

/* Takes off the front what RFC 3986 calls a reg-name, which may be empty. */
static void skip_host_name(struct slice *s)
{
    while (s->len) {
        const char c = s->ptr[0];
        const bool is_alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (is_alphanumeric || (c && strchr(".-_~!$&'()*+,;=", c)))
            *s = slice_drop(*s, 1);
        else if (c == '%' && s->len >= 3 && hex_byte(s->ptr + 1) >= 0)
            *s = slice_drop(*s, 3);
        else
            return;
    }
}

/* Takes an IPv6 address off the front, with its zone and its closing bracket. */
static bool take_address(struct slice *s)
{
    size_t n = 0;
    while (n < s->len && (hex_digit(s->ptr[n]) >= 0 || s->ptr[n] == ':' || s->ptr[n] == '.'))
        n++;
    const bool has_colon = n && memchr(s->ptr, ':', n);
    *s = slice_drop(*s, n);
    if (slice_take(s, SLICE_LIT("%")))
        skip_host_name(s);
    return has_colon && slice_take(s, SLICE_LIT("]"));
}

/* RFC 9110 section 7.2: host[:port], where either may be empty. A proxy in front could take anything else for another
 * site's name. */
static bool is_authority(struct slice s)
{
    if (!slice_take(&s, SLICE_LIT("[")))
        skip_host_name(&s);
    else if (!take_address(&s))
        return false;
    if (s.len && !slice_take(&s, SLICE_LIT(":")))
        return false;
    uint32_t port = 0;
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] < '0' || s.ptr[i] > '9')
            return false;
        port = port * 10 + (uint32_t)(s.ptr[i] - '0');
        if (port > UINT16_MAX)
            return false;
    }
    return true;
}

/* RFC 9112 section 3.2: a 1.1 request has one Host, an older one at most one. */
static bool host_is_right(const struct http_head *h)
{
    uint32_t pos = 0, hosts = 0;
    struct slice value;
    for (; http_header_next(h, "host", &pos, &value); hosts++)
        if (!is_authority(value))
            return false;
    return is_authority(h->authority) && (hosts == 1 || (hosts == 0 && h->minor == 0));
}

/* Looked at before the line is judged, and before it is complete, so that an address that is too long is called that. */
static bool target_is_too_long(struct slice line)
{
    struct slice method, target, version;
    if (!cut(line, ' ', &method, &target) || !is_token(method) || method.len > METHOD_MAX)
        return false;
    return (cut(target, ' ', &target, &version) ? target.len : line.len - method.len - 1) > HTTP_TARGET_MAX;
}

/* Short of input: more may come, unless there is too much already. */
static int need_more(struct slice bytes, struct err *e)
{
    return bytes.len < HTTP_HEAD_MAX ? BG_EMORE : err_set(e, BG_ELIMIT, bytes.len, "head too long");
}

int http_head_parse(struct slice bytes, struct http_head *h, size_t *used, struct err *e)
{
    struct slice line;
    size_t pos = 0, next = 0;
    h->headers_count = 0;
    if (bytes.len > HTTP_HEAD_MAX)
        bytes.len = HTTP_HEAD_MAX;
    while (bytes.len - pos >= 2 && memcmp(bytes.ptr + pos, "\r\n", 2) == 0)
        pos += 2;
    bool complete = line_at(bytes, pos, &line, &next);
    h->target_too_long = target_is_too_long(complete ? line : slice_make(bytes.ptr + pos, bytes.len - pos));
    if (h->target_too_long)
        return err_set(e, BG_ELIMIT, pos, "address too long");
    if (!complete)
        return need_more(bytes, e);
    /* Judged before the rest has come: what does not even begin like HTTP is not waited for. */
    if (!chop_cr(&line) || !request_line_parse(line, h))
        return err_set(e, BG_EINVAL, pos, "no HTTP/1.x request line");
    for (pos = next; line_at(bytes, pos, &line, &next) && line.len <= HTTP_LINE_MAX; pos = next) {
        if (!chop_cr(&line))
            return err_set(e, BG_EINVAL, pos, "bare line feed");
        if (line.len == 0) {
            *used = next;
            return host_is_right(h) ? BG_OK : err_set(e, BG_EINVAL, pos, "Host is missing, repeated or malformed");
        }
        if (h->headers_count == HTTP_HEADERS_MAX)
            return err_set(e, BG_ELIMIT, pos, "too many headers");
        if (!http_header_parse(line, &h->headers[h->headers_count++]))
            return err_set(e, BG_EINVAL, pos, "malformed header");
    }
    return bytes.len - pos > HTTP_LINE_MAX ? err_set(e, BG_ELIMIT, pos, "header too long") : need_more(bytes, e);
}

bool http_header_next(const struct http_head *h, const char *name, uint32_t *pos, struct slice *value)
{
    const struct slice wanted = slice_str(name);
    while (*pos < h->headers_count) {
        const struct http_header *header = &h->headers[(*pos)++];
        if (header->name.len != wanted.len || !slice_eq_nocase(header->name, wanted))
            continue;
        *value = header->value;
        return true;
    }
    return false;
}

static bool list_has(struct slice list, const char *token)
{
    struct slice element, rest;
    while (cut(list, ',', &element, &rest)) {
        if (slice_eq_nocase(http_trim(element), slice_str(token)))
            return true;
        list = rest;
    }
    return slice_eq_nocase(http_trim(list), slice_str(token));
}

bool http_header_has(const struct http_head *h, const char *name, const char *token)
{
    uint32_t pos = 0;
    struct slice value;
    while (http_header_next(h, name, &pos, &value)) {
        if (list_has(value, token))
            return true;
    }
    return false;
}

int http_body_length(const struct http_head *h, size_t *len)
{
    enum { DIGITS_MAX = 15 };
    uint32_t pos = 0, other = 0;
    struct slice value;
    *len = 0;
    bool coded = http_header_next(h, "transfer-encoding", &other, &value);
    bool chunked = coded && h->minor && slice_eq_nocase(value, SLICE_LIT("chunked")) &&
                   !http_header_next(h, "transfer-encoding", &other, &value);
    if (!http_header_next(h, "content-length", &pos, &value))
        return chunked ? BG_EMORE : coded ? BG_EINVAL : BG_OK;
    if (coded || value.len == 0 || value.len > DIGITS_MAX)
        return BG_EINVAL;
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] < '0' || value.ptr[i] > '9')
            return BG_EINVAL;
        *len = *len * 10 + (size_t)(value.ptr[i] - '0');
    }
    return http_header_next(h, "content-length", &pos, &value) ? BG_EINVAL : BG_OK;
}

/* Appends s with its escapes decoded. Returns false at a malformed escape, unless s is a path. */
static inline bool percent_decode(struct slice s, bool is_path, struct buf *out)
{
    for (size_t i = 0; i < s.len; i++) {
        int byte = s.ptr[i] == '%' && i + 2 < s.len ? hex_byte(s.ptr + i + 1) : -1;
        if (byte >= 0 && !(is_path && byte == '/')) {
            buf_putc(out, byte);
            i += 2;
        } else if (s.ptr[i] == '%' && !is_path) {
            return false;
        } else {
            buf_putc(out, s.ptr[i] == '+' && !is_path ? ' ' : s.ptr[i]);
        }
    }
    return true;
}

void http_path_decode(struct slice path, struct buf *out)
{
    (void)percent_decode(path, true, out);
}

int http_url_decode(struct slice s, struct buf *out)
{
    size_t start = out->len;
    if (!percent_decode(s, false, out))
        return BG_EINVAL;
    if (!buf_ok(out)) /* half a value must not pass for the value */
        return BG_ENOMEM;
    size_t len = out->len - start;
    return len == 0 || utf8_valid_prefix(out->data + start, len) == len ? BG_OK : BG_EINVAL;
}

/* How a parameter's name relates to the wanted one: 1 the same, 0 another, BG_EINVAL the wanted one with brackets, or a
 * name that cannot be decoded; BG_ENOMEM. */
static int name_matches(struct slice raw, const char *name, struct buf *scratch)
{
    size_t n = strlen(name), start = scratch->len;
    int rc = http_url_decode(raw, scratch);
    if (rc != BG_OK)
        return rc;
    struct slice got = slice_make(scratch->data ? scratch->data + start : NULL, scratch->len - start);
    rc = slice_is(got, name);
    if (!rc && got.len > n && memcmp(got.ptr, name, n) == 0 && got.ptr[n] == '[')
        rc = BG_EINVAL;
    buf_truncate(scratch, start);
    return rc;
}

int http_query_get(struct slice query, const char *name, struct buf *out)
{
    size_t start = out->len;
    int found = BG_EGONE;
    while (query.len) {
        struct slice pair = query, key, value;
        if (!cut(query, '&', &pair, &query))
            query = SLICE_NONE;
        if (!cut(pair, '=', &key, &value))
            key = pair, value = SLICE_NONE;
        int same = name_matches(key, name, out);
        if (same < 0)
            return same;
        if (!same)
            continue;
        buf_truncate(out, start);
        found = http_url_decode(value, out);
        if (found != BG_OK)
            return found;
    }
    return found;
}
