/*
 * asset_rules.c: reads paths and headers for the search and the cache of assets.
 *
 * Requests are read as the node gets them. A key that was made of the client's own head could name a header that the
 * node never saw.
 */
#define _GNU_SOURCE /* for memmem() and memrchr() */
#include "asset_rules.h"

#include <ctype.h>

#include "base/text.h"

enum { YEAR_S = 365 * 24 * 3600, DIGEST_CHARS = 32, HASH_CHARS = 8, REFLECTED_MIN = 8 };

/* Answers depend on these, though applications often leave them out of Vary. */
#define ALWAYS_VARY "accept-encoding,origin,x-forwarded-host,"
#define FOR_SHARED_CACHES "cdn-cache-control,surrogate-control"

/* ---- paths ---- */

static bool is_digest(const char *text)
{
    for (int i = 0; i < DIGEST_CHARS; i++)
        if (!isxdigit((unsigned char)text[i]))
            return false;
    return true;
}

/* A word or a date is taken for none, although one of Vite's hashes in 400 looks like that. */
static bool is_hash(const char *text)
{
    bool has_letter = false, is_word = true;
    for (int i = 0; i < HASH_CHARS; i++) {
        unsigned char c = (unsigned char)text[i];
        if (!isalnum(c) && c != '_' && c != '-')
            return false;
        has_letter = has_letter || isalpha(c);
        is_word = is_word && !isdigit(c) && (i == 0 || !isupper(c));
    }
    return has_letter && !is_word;
}

bool asset_is_digested(struct slice path)
{
    const char *slash = path.len ? memrchr(path.ptr, '/', path.len) : NULL;
    struct slice name = slash ? slice_drop(path, (size_t)(slash - path.ptr) + 1) : SLICE_NONE;
    for (size_t at = HASH_CHARS + 1; at <= name.len; at++) {
        const char *end = name.ptr + at;
        if (at < name.len && *end != '.')
            continue;
        if (at > DIGEST_CHARS && end[-DIGEST_CHARS - 1] == '-' && is_digest(end - DIGEST_CHARS))
            return true;
        if (at < name.len && (end[-HASH_CHARS - 1] == '-' || end[-HASH_CHARS - 1] == '.') && is_hash(end - HASH_CHARS))
            return true;
    }
    return false;
}

bool asset_is_bundled(struct slice path)
{
    static const char *const extensions[] = {".js", ".mjs", ".wasm", ".css", ".woff", ".woff2", ".ttf"};
    const char *dot = path.len ? memrchr(path.ptr, '.', path.len) : NULL;
    return dot && slice_among(slice_drop(path, (size_t)(dot - path.ptr)), extensions, ARRAY_SIZE(extensions));
}

/* ---- headers ---- */

/* The lines are valid, and each ends in CRLF. */
static bool next_header(struct slice *lines, struct http_header *to)
{
    if (!lines->len)
        return false;
    struct slice line = slice_split(lines, '\n');
    line.len--;
    to->name = slice_split(&line, ':');
    to->value = http_trim(line);
    return true;
}

/* An element that ends in '*' stands for all names that begin with the rest. */
static bool is_listed(struct slice name, struct slice list)
{
    while (list.len) {
        struct slice it = slice_split(&list, ',');
        bool is_prefix = it.len && it.ptr[it.len - 1] == '*' && name.len >= --it.len;
        if (slice_eq_nocase(is_prefix ? slice_make(name.ptr, it.len) : name, it))
            return true;
    }
    return false;
}

bool asset_is_plain_request(const struct page_head *request)
{
    struct http_header h;
    if (!slice_is(page_head_method(request), "GET") || request->has_body || request->has_certificate)
        return false;
    for (struct slice lines = page_head_lines(request); next_header(&lines, &h);)
        if (is_listed(h.name, SLICE_LIT("authorization,range,if-*")))
            return false;
    return true;
}

void asset_put_variant(const struct page_head *request, struct slice vary, struct buf *out)
{
    struct http_header h;
    while (vary.len) {
        struct slice name = slice_split(&vary, ',');
        for (struct slice lines = page_head_lines(request); next_header(&lines, &h);) {
            if (slice_eq_nocase(h.name, name)) {
                buf_add_slice(out, h.value);
                buf_putc(out, '\r');
            }
        }
        buf_putc(out, '\n');
    }
}

/* ---- compression ---- */

static bool has_element(struct slice list, const char *wanted)
{
    while (list.len)
        if (slice_eq_nocase(http_trim(slice_split(&list, ',')), slice_str(wanted)))
            return true;
    return false;
}

bool asset_is_compressible(struct slice lines, size_t length)
{
    enum { BYTES_MIN = 1024 }; /* A shorter body fits into one packet anyway. */
    static const struct slice types =
        SLICE_LIT("text/*,application/javascript,application/x-javascript,application/json,application/manifest+json,"
                  "application/xml,application/wasm,image/svg+xml,font/ttf,font/otf");
    static const struct slice about_bytes = SLICE_LIT("content-encoding,content-digest,content-md5,repr-digest,digest");
    struct http_header h;
    bool is_text = false;
    while (length >= BYTES_MIN && next_header(&lines, &h)) {
        bool forbids = slice_eq_nocase(h.name, SLICE_LIT("cache-control")) && has_element(h.value, "no-transform");
        if (forbids || is_listed(h.name, about_bytes))
            return false;
        if (slice_eq_nocase(h.name, SLICE_LIT("content-type")))
            is_text = is_listed(http_trim(slice_split(&h.value, ';')), types);
    }
    return is_text;
}

/* Ranges come from the node, uncompressed. A weak tag keeps a client from joining them to these bytes. */
void asset_put_gzip_lines(struct slice lines, struct buf *out)
{
    struct http_header h;
    bool varies = false;
    while (next_header(&lines, &h)) {
        bool is_strong_tag = slice_eq_nocase(h.name, SLICE_LIT("etag")) && !slice_begins(h.value, SLICE_LIT("W/"));
        varies = varies || (slice_eq_nocase(h.name, SLICE_LIT("vary")) && has_element(h.value, "accept-encoding"));
        if (!slice_eq_nocase(h.name, SLICE_LIT("accept-ranges")))
            buf_printf(out, "%.*s: %s%.*s\r\n", (int)h.name.len, h.name.ptr, is_strong_tag ? "W/" : "",
                       (int)h.value.len, h.value.ptr);
    }
    buf_puts(out, varies ? "" : "vary: accept-encoding\r\n");
    buf_puts(out, "content-encoding: gzip\r\n");
}

/* ---- answers ---- */

struct freshness {
    bool is_public, is_immutable, has_expires, is_forbidden;
    int64_t max_age_s, age_s; /* max_age_s: the least that was named, or -1 */
};

/* Returns 0 for what is no number, and at most a year. */
static int64_t read_seconds(struct slice text)
{
    int64_t seconds = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (!isdigit((unsigned char)text.ptr[i]))
            return 0;
        seconds = seconds * 10 + (text.ptr[i] - '0');
        seconds = seconds > YEAR_S ? YEAR_S : seconds;
    }
    return seconds;
}

static void read_cache_control(struct slice list, struct freshness *f)
{
    while (list.len) {
        struct slice value = http_trim(slice_split(&list, ',')), name = slice_split(&value, '=');
        f->is_public |= slice_eq_nocase(name, SLICE_LIT("public"));
        f->is_immutable |= slice_eq_nocase(name, SLICE_LIT("immutable"));
        f->is_forbidden |= is_listed(name, SLICE_LIT("private,no-store,no-cache"));
        if (is_listed(name, SLICE_LIT("max-age,s-maxage")) && (f->max_age_s < 0 || read_seconds(value) < f->max_age_s))
            f->max_age_s = read_seconds(value);
    }
}

static void read_vary(struct slice list, struct freshness *f, struct buf *vary)
{
    while (list.len) {
        struct slice name = http_trim(slice_split(&list, ','));
        f->is_forbidden |= name.len && memchr(name.ptr, '*', name.len);
        if (name.len && !is_listed(name, buf_slice(vary))) {
            buf_add_slice(vary, name);
            buf_putc(vary, ',');
        }
    }
}

static void read_header(const struct http_header *h, struct freshness *f, struct asset_terms *to)
{
    static const struct slice replayed = SLICE_LIT(
        "content-*,cache-control,etag,last-modified,expires,vary,accept-ranges,access-control-*,cross-origin-*,"
        "strict-transport-security,x-content-type-options,x-frame-options,x-xss-protection,x-download-options,"
        "x-permitted-cross-domain-policies,x-robots-tag,referrer-policy,permissions-policy,timing-allow-origin,"
        "service-worker-allowed,sourcemap,server,alt-svc,link,reporting-endpoints,report-to,nel,origin-agent-cluster,"
        "document-policy,clear-site-data,surrogate-key," FOR_SHARED_CACHES);
    if (is_listed(h->name, SLICE_LIT(FOR_SHARED_CACHES))) {
        struct freshness shared = {0};
        read_cache_control(h->value, &shared);
        f->is_forbidden |= shared.is_forbidden;
    }
    if (slice_eq_nocase(h->name, SLICE_LIT("cache-control")))
        read_cache_control(h->value, f);
    if (slice_eq_nocase(h->name, SLICE_LIT("vary")))
        read_vary(h->value, f, &to->vary);
    if (slice_eq_nocase(h->name, SLICE_LIT("age")))
        f->age_s = read_seconds(h->value);
    f->has_expires |= slice_eq_nocase(h->name, SLICE_LIT("expires"));
    f->is_forbidden |= slice_eq_nocase(h->name, SLICE_LIT("set-cookie"));
    if (is_listed(h->name, replayed))
        buf_printf(&to->replayed, "%.*s: %.*s\r\n", (int)h->name.len, h->name.ptr, (int)h->value.len, h->value.ptr);
    else if (!is_listed(h->name, SLICE_LIT("date,age,x-request-id,server-timing,trace*")))
        to->omitted = h->name;
}

/* Returns the name of a header outside the key whose value the answer repeats, or SLICE_NONE. Browsers' Sec- headers
 * have words, such as same-origin, that answers use too. */
static struct slice find_reflected(const struct page_head *request, const struct asset_terms *terms)
{
    struct http_header asked, told;
    for (struct slice lines = page_head_lines(request); next_header(&lines, &asked);) {
        if (is_listed(asked.name, buf_slice(&terms->vary)) || is_listed(asked.name, SLICE_LIT("host,sec-*")))
            continue;
        for (struct slice kept = buf_slice(&terms->replayed); next_header(&kept, &told);)
            if (asked.value.len >= REFLECTED_MIN
                    ? memmem(told.value.ptr, told.value.len, asked.value.ptr, asked.value.len) != NULL
                    : slice_eq(told.value, asked.value))
                return asked.name;
    }
    return SLICE_NONE;
}

bool asset_judge(const struct page_head *request, struct slice lines, struct asset_terms *to)
{
    enum { LINES_MAX = 8192 };
    struct freshness f = {.max_age_s = -1};
    struct http_header h;
    if (lines.len > LINES_MAX)
        return false;
    buf_puts(&to->vary, ALWAYS_VARY);
    while (next_header(&lines, &h))
        read_header(&h, &f, to);
    if (f.max_age_s < 0 && f.is_immutable && !f.has_expires)
        f.max_age_s = YEAR_S;
    if (!f.is_public || f.is_forbidden || f.max_age_s <= f.age_s || (!f.is_immutable && f.max_age_s < YEAR_S))
        return false;
    to->age_s = (uint32_t)f.age_s;
    to->max_age_s = (uint32_t)f.max_age_s;
    if (!buf_ok(&to->vary) || !buf_ok(&to->replayed))
        return false;
    to->reflected = find_reflected(request, to);
    return !to->reflected.len;
}

/* A visitor can provoke a reflection, so one says nothing about the file. */
bool asset_is_immutable(const struct page_head *request, struct slice lines)
{
    struct asset_terms terms = {0};
    bool is_immutable = asset_judge(request, lines, &terms) || terms.reflected.len;
    buf_fini(&terms.vary);
    buf_fini(&terms.replayed);
    return is_immutable;
}
