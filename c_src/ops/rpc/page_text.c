/*
 * page_text.c: see page_text.h. Templates are constants of the program: they are taken to be right, and sections in one
 * another are rendered by recursion, as deep as the template is.
 */
#include "page_text.h"

#include <stdlib.h>
#include <time.h>

#include "cluster/otp/rpc_args.h"

/* Where a template stands. */
struct place {
    struct buf *out;
    const struct rpc_call *call;
    struct slice term;
    struct slice key; /* of the element, in a map */
    unsigned number;  /* of the element */
};

/* ---- finding values ------------------------------------------------------------------------------------ */

static struct slice element(struct slice tuple, unsigned long index)
{
    struct term_reader r = term_reader(tuple);
    struct slice item = SLICE_NONE;
    uint32_t arity;
    if (term_read_tuple(&r, &arity) != BG_OK || index >= arity)
        return SLICE_NONE;
    for (unsigned long i = 0; i <= index; i++)
        if (term_skip(&r, &item) != BG_OK)
            return SLICE_NONE;
    return item;
}

static struct slice argument(const struct rpc_call *call, const char *name)
{
    struct slice value = SLICE_NONE;
    if (!call || call->argc == 0)
        return SLICE_NONE;
    if (*name >= '0' && *name <= '9')
        return (unsigned)(*name - '0') < call->argc ? call->argv[*name - '0'] : SLICE_NONE;
    return rpc_option(call->argv[0], name, &value) ? value : SLICE_NONE;
}

/* Empty when there is none. */
static struct slice find(const struct place *at, const char *path)
{
    struct slice v = at->term;
    char key[64];
    if (*path == '$')
        return argument(at->call, path + 1);
    if (*path == '@')
        return at->key;
    if (*path == '.')
        return v;
    while (*path && v.len) {
        size_t n = strcspn(path, ".");
        slice_cstr(slice_make(path, n), key, sizeof(key));
        if (*key >= '0' && *key <= '9')
            v = element(v, strtoul(key, NULL, 10));
        else if (!term_map_get(v, key, &v))
            return SLICE_NONE;
        path += n + (path[n] == '.');
    }
    return v;
}

/* The elements of a list, or pairs of a map; 0 for anything else. */
static uint32_t open_elements(struct slice term, struct term_reader *r, bool *map)
{
    uint32_t n = 0;
    *r = term_reader(term);
    *map = term.len && term_read_map(r, &n) == BG_OK;
    return *map || (term.len && term_read_list(r, &n) == BG_OK) ? n : 0;
}

static bool is_set(struct slice v)
{
    struct term_reader r = term_reader(v);
    enum term_kind kind = term_peek(&r);
    bool map;
    if (v.len == 0 || term_is_nil(v) || term_is_atom(v, "false"))
        return false;
    return (kind != TERM_NIL && kind != TERM_MAP) || open_elements(v, &r, &map) > 0;
}

/* ---- forms --------------------------------------------------------------------------------------------- */

static void put_inspected(struct buf *out, struct slice v)
{
    if (v.len)
        term_inspect(v, out, PAGE_INSPECT_MAX);
    else
        buf_puts(out, "nil");
}

static void put_value(struct buf *out, struct slice v)
{
    struct slice text;
    if (v.len && term_text(v, &text))
        buf_add_slice(out, term_is_nil(v) ? SLICE_NONE : text);
    else
        put_inspected(out, v);
}

static void put_bytes(struct buf *out, int64_t n)
{
    static const char *const units[] = {"KB", "MB", "GB"};
    double v = (double)n / 1024;
    unsigned unit = 0;
    for (; v >= 1024 && unit < ARRAY_SIZE(units) - 1; unit++)
        v /= 1024;
    if (n < 1024)
        buf_printf(out, "%lld B", (long long)n);
    else
        buf_printf(out, "%.1f %s", v, units[unit]);
}

static void put_time(struct buf *out, int64_t ms)
{
    struct tm tm;
    time_t s = (time_t)(ms / 1000);
    if (ms >= 0 && gmtime_r(&s, &tm))
        buf_printf(out, "%04d-%02d-%02d %02d:%02d:%02d.%03dZ", tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour,
                   tm.tm_min, tm.tm_sec, (int)(ms % 1000));
}

static const char *mark(struct slice status)
{
    return status.len == 0                         ? "❌"
           : term_is_atom(status, "ok")            ? "✅"
           : term_is_atom(status, "degraded")      ? "⚠️ "
           : term_is_atom(status, "not_available") ? "➖" /* switched off, or not built: no failure */
                                                   : "❌";
}

static void put_number(struct buf *out, char form, struct slice v)
{
    struct term_reader r = term_reader(form == 'u' ? element(v, 0) : v);
    int64_t n;
    if (term_read_int(&r, &n) != BG_OK)
        buf_putc(out, '?');
    else if (form == 'b')
        put_bytes(out, n);
    else if (form == 't')
        put_time(out, n);
    else
        buf_printf(out, "%dh %dm %ds", (int)(n / 3600000), (int)(n / 60000 % 60), (int)(n / 1000 % 60));
}

static void put_form(struct buf *out, char form, struct slice v)
{
    struct term_reader r;
    bool map;
    switch (form) {
    case 'i': put_inspected(out, v); break;
    case 'n': buf_printf(out, "%u", open_elements(v, &r, &map)); break;
    case 'm': buf_puts(out, mark(v)); break;
    case 's': buf_printf(out, "%s ", mark(v)); put_value(out, v); break;
    case 'd': put_value(out, v); buf_puts(out, term_is_atom(v, "infinity") ? "" : "ms"); break;
    case 'b':
    case 't':
    case 'u': put_number(out, form, v); break;
    default: put_value(out, v); break;
    }
}

/* Blanks until what was appended since `from` has width characters (String.pad_trailing). */
static void pad(struct buf *out, size_t from, unsigned long width)
{
    unsigned long n = 0;
    for (size_t i = from; buf_ok(out) && i < out->len; i++)
        n += (out->data[i] & 0xc0) != 0x80; /* characters, not bytes */
    for (; n < width; n++)
        buf_putc(out, ' ');
}

static void put_tag(const struct place *at, char *tag)
{
    size_t from = at->out->len;
    char *form = strchr(tag, ':');
    if (*tag == '+') {
        buf_printf(at->out, "%u", at->number);
        return;
    }
    if (*tag == ',' || *tag == ';') {
        if (at->number > 1)
            buf_printf(at->out, "%c ", *tag);
        return;
    }
    if (form)
        *form++ = '\0';
    put_form(at->out, form ? *form : '\0', find(at, tag));
    if (form)
        pad(at->out, from, strtoul(form + (*form > '9'), NULL, 10));
}

/* ---- templates ----------------------------------------------------------------------------------------- */

static const char *render(const struct place *at, const char *text, bool shown);

static void each(const struct place *at, const char *body, struct slice elements)
{
    struct place inner = *at;
    struct term_reader r;
    bool map;
    uint32_t n = open_elements(elements, &r, &map);
    for (inner.number = 1; inner.number <= n && buf_ok(at->out); inner.number++) {
        if ((map && term_skip(&r, &inner.key) != BG_OK) || term_skip(&r, &inner.term) != BG_OK)
            return;
        (void)render(&inner, body, true);
    }
}

static void section(const struct place *at, const char *tag, const char *body)
{
    struct slice v = find(at, tag + 1);
    struct place inner = *at;
    inner.term = v;
    if (*tag == '#')
        each(at, body, v);
    else if (*tag == '>')
        (void)render(&inner, body, true);
    else if (is_set(v) == (*tag == '?'))
        (void)render(at, body, true);
}

/* Until the section or the text ends; returns what follows. Not shown: only looks for the end. */
static const char *render(const struct place *at, const char *text, bool shown)
{
    char tag[80];
    for (;;) {
        size_t n = strcspn(text, "{");
        if (shown)
            buf_add(at->out, text, n);
        text += n;
        if (*text == '\0')
            return text;
        n = strcspn(text, "}");
        slice_cstr(slice_make(text + 1, n - 1), tag, sizeof(tag));
        text += n + 1;
        if (*tag == '/')
            return text;
        if (strchr("#?^>", *tag)) {
            if (shown)
                section(at, tag, text);
            text = render(at, text, false);
        } else if (shown) {
            put_tag(at, tag);
        }
    }
}

void page_text(struct buf *out, const char *text, struct slice term, const struct rpc_call *call)
{
    const struct place at = {.out = out, .call = call, .term = term};
    (void)render(&at, text, true);
}
