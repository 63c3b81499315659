/*
 * ctl_print.c: see ctl_print.h. Works on what jansson has read, at the client's side only: nothing here runs in a
 * gateway.
 *
 * Invariant: all text goes through ctl_put_safe(), since names of services, users and errors are other people's.
 */
#define _GNU_SOURCE /* wcwidth */
#include "ctl_print.h"

#include <stdlib.h>
#include <wchar.h>

#include "system/system.h"

enum { GAP = 2 };
static const struct slice ellipsis = SLICE_LIT("\xe2\x80\xa6");

/* ---- characters ---------------------------------------------------------------------------------------- */

/* The next character and its length. Anything that is no UTF-8 counts as one byte that is no character. */
static size_t next_char(struct slice s, wchar_t *c)
{
    mbstate_t state = {0};
    size_t n = mbrtowc(c, s.ptr, s.len, &state);
    if (n <= s.len)
        return n ? n : 1;
    *c = (wchar_t)-1;
    return 1;
}

/* Marks and overrides of the writing direction, with which a name could pass for another one. */
static bool turns_direction(wchar_t c)
{
    return c == 0x61c || (c >= 0x200e && c <= 0x200f) || (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

/* Columns of a character, or -1 when it must not be sent. wcwidth() knows only what the locale knows. */
static int char_width(wchar_t c)
{
    if (c == (wchar_t)-1 || c < 0x20 || (c >= 0x7f && c < 0xa0) || turns_direction(c))
        return -1;
    int w = wcwidth(c);
    return w < 0 ? 1 : w;
}

void ctl_put_safe(struct slice text, struct buf *out)
{
    wchar_t c;
    for (size_t n; text.len > 0; text = slice_make(text.ptr + n, text.len - n)) {
        n = next_char(text, &c);
        if (char_width(c) >= 0)
            buf_add(out, text.ptr, n);
        else if (c == '\n')
            buf_puts(out, "\\n");
        else if (c == '\t')
            buf_puts(out, "\\t");
        else if (n == 1)
            buf_printf(out, "\\x%02x", (uint8_t)*text.ptr);
        else
            buf_printf(out, "\\u{%x}", (unsigned)c);
    }
}

size_t ctl_width(struct slice text)
{
    size_t width = 0;
    wchar_t c;
    for (size_t n; text.len > 0; text = slice_make(text.ptr + n, text.len - n)) {
        n = next_char(text, &c);
        int w = char_width(c);
        width += w > 0 ? (size_t)w : 0;
    }
    return width;
}

void ctl_put_cut(struct slice text, size_t width, struct buf *out)
{
    size_t used = 0;
    wchar_t c;
    if (ctl_width(text) <= width) {
        buf_add_slice(out, text);
        return;
    }
    for (size_t n; text.len > 0; text = slice_make(text.ptr + n, text.len - n)) {
        n = next_char(text, &c);
        int w = char_width(c);
        if (used + (w > 0 ? (size_t)w : 0) + 1 > width)
            break;
        used += w > 0 ? (size_t)w : 0;
        buf_add(out, text.ptr, n);
    }
    buf_add_slice(out, ellipsis);
}

/* ---- values -------------------------------------------------------------------------------------------- */

static void put_duration(uint64_t ms, struct buf *out)
{
    uint64_t s = ms / 1000;
    if (ms < 1000)
        buf_printf(out, "%llums", (unsigned long long)ms);
    else if (s < 60)
        buf_printf(out, "%llus", (unsigned long long)s);
    else if (s < 3600)
        buf_printf(out, "%llum%02llus", (unsigned long long)(s / 60), (unsigned long long)(s % 60));
    else
        buf_printf(out, "%lluh%02llum", (unsigned long long)(s / 3600), (unsigned long long)(s / 60 % 60));
}

static void put_bytes(uint64_t n, struct buf *out)
{
    static const char *const unit[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double v = (double)n;
    unsigned i = 0;
    for (; v >= 1024 && i + 1 < ARRAY_SIZE(unit); i++)
        v /= 1024;
    buf_printf(out, i ? "%.1f %s" : "%.0f %s", v, unit[i]);
}

static void put_value(const json_t *v, struct buf *out)
{
    switch (json_typeof(v)) {
    case JSON_STRING: ctl_put_safe(slice_make(json_string_value(v), json_string_length(v)), out); break;
    case JSON_INTEGER: buf_printf(out, "%lld", (long long)json_integer_value(v)); break;
    case JSON_REAL: buf_printf(out, "%.17g", json_real_value(v)); break;
    case JSON_TRUE: buf_puts(out, "yes"); break;
    case JSON_FALSE: buf_puts(out, "no"); break;
    default: buf_puts(out, "-"); break;
    }
}

/* In one line, with commas between. */
static void put_values(const json_t *list, struct buf *out)
{
    size_t i;
    const json_t *item;
    json_array_foreach (list, i, item) {
        buf_puts(out, i ? ", " : "");
        put_value(item, out);
    }
}

static bool is_limit(enum fact_kind kind)
{
    return kind == FACT_MAX_BYTES || kind == FACT_MAX_MS;
}

static void put_cell(const json_t *v, enum fact_kind kind, struct buf *out)
{
    size_t start = out->len;
    if (json_is_integer(v) && is_limit(kind) && json_integer_value(v) == 0)
        buf_puts(out, "none");
    else if (json_is_integer(v) && (kind == FACT_BYTES || kind == FACT_MAX_BYTES))
        put_bytes((uint64_t)json_integer_value(v), out);
    else if (json_is_integer(v) && (kind == FACT_DURATION_MS || kind == FACT_MAX_MS))
        put_duration((uint64_t)json_integer_value(v), out);
    else if (json_is_array(v))
        put_values(v, out);
    else if (v)
        put_value(v, out);
    if (out->len == start)
        buf_putc(out, '-');
}

/* ---- tables -------------------------------------------------------------------------------------------- */

/* The parent of workers adds it to rows that it does not merge. */
static const struct fact_column worker_column = FACT_COLUMN("worker", NUMBER, "WORKER", EACH);

struct table {
    const struct fact_column *column[FACT_COLUMNS_MAX + 1]; /* those with a title, and the worker */
    size_t width[FACT_COLUMNS_MAX + 1];
    unsigned count;
    struct buf cell;
};

static bool is_number(const struct fact_column *c)
{
    return c->kind == FACT_NUMBER || c->kind == FACT_BYTES || c->kind == FACT_DURATION_MS || is_limit(c->kind);
}

static struct slice cell_text(struct table *t, const json_t *row, const struct fact_column *c)
{
    buf_reset(&t->cell);
    put_cell(json_object_get(row, c->name), c->kind, &t->cell);
    return buf_slice(&t->cell);
}

/* Names share a line, and each sentence has its own, as has a lone text. */
static void put_below(const json_t *items, struct buf *out)
{
    bool ends_line = true;
    if (json_is_string(items)) {
        buf_puts(out, "    ");
        put_value(items, out);
        buf_putc(out, '\n');
    }
    for (size_t i = 0; i < json_array_size(items); i++) {
        buf_puts(out, ends_line ? "    " : ", ");
        put_value(json_array_get(items, i), out);
        ends_line = i + 1 == json_array_size(items) || (buf_ok(out) && out->data[out->len - 1] == '.');
        if (ends_line)
            buf_putc(out, '\n');
    }
}

static int compare_values(const json_t *a, const json_t *b)
{
    if (json_is_integer(a) && json_is_integer(b))
        return (json_integer_value(a) > json_integer_value(b)) - (json_integer_value(a) < json_integer_value(b));
    const char *x = json_string_value(a), *y = json_string_value(b);
    return strcmp(x ? x : "", y ? y : "");
}

static int compare_rows(const void *a, const void *b, void *table)
{
    const struct fact_table *t = table;
    int order = 0;
    for (unsigned i = 0; i < t->keys && order == 0; i++)
        order = compare_values(json_object_get(*(json_t *const *)a, t->columns[i].name),
                               json_object_get(*(json_t *const *)b, t->columns[i].name));
    return order;
}

/* By the key where that is text; numbers come in an order that means something. */
static json_t **list_of(const struct fact_table *t, json_t *rows, bool by_key)
{
    size_t n = json_array_size(rows);
    json_t **list = calloc(n + 1, sizeof(*list));
    void *table = (void *)(uintptr_t)t; /* system_sort takes no const; the comparison reads only */
    assert_always(list); /* a command line: nobody is served by it */
    for (size_t i = 0; i < n; i++)
        list[i] = json_array_get(rows, i);
    if (by_key && !is_number(&t->columns[0]))
        system_sort(list, n, sizeof(*list), compare_rows, table);
    return list;
}

static void choose_columns(struct table *t, const struct fact_table *from)
{
    for (unsigned i = 0; i < from->columns_count; i++) {
        const struct fact_column *c = &from->columns[i];
        if (c->title && c->title[0])
            t->column[t->count++] = c;
    }
}

static void measure(struct table *t, json_t *const *rows)
{
    for (unsigned i = 0; i < t->count; i++) {
        t->width[i] = strlen(t->column[i]->title);
        for (json_t *const *row = rows; *row; row++) {
            size_t w = ctl_width(cell_text(t, *row, t->column[i]));
            t->width[i] = w > t->width[i] ? w : t->width[i];
        }
    }
}

/* Takes from the widest column of text, one by one, until the table fits or none can give more. */
static void fit(struct table *t, size_t width)
{
    size_t total = 0;
    for (unsigned i = 0; i < t->count; i++)
        total += t->width[i] + (i ? GAP : 0);
    for (; width > 0 && total > width; total--) {
        unsigned widest = t->count;
        for (unsigned i = 0; i < t->count; i++)
            if (!is_number(t->column[i]) && t->width[i] > strlen(t->column[i]->title) &&
                (widest == t->count || t->width[i] > t->width[widest]))
                widest = i;
        if (widest == t->count)
            return;
        t->width[widest]--;
    }
}

/* Numbers stand at the right; the last column gets no blanks behind it. */
static void put_padded(const struct table *t, unsigned column, struct slice text, struct buf *out)
{
    bool right = is_number(t->column[column]), last = column + 1 == t->count;
    size_t w = ctl_width(text), width = t->width[column], pad = w < width ? width - w : 0;
    buf_printf(out, "%*s", right ? (int)pad : 0, "");
    ctl_put_cut(text, width, out);
    buf_printf(out, "%*s", right || last ? 0 : (int)pad, "");
    buf_puts(out, last ? "\n" : "  ");
}

void ctl_print_table(const struct fact_table *from, json_t *rows, bool by_key, size_t width, struct buf *out)
{
    struct table t = {.count = 0};
    json_t **list = list_of(from, rows, by_key);
    buf_init(&t.cell, 0);
    choose_columns(&t, from);
    if (json_object_get(list[0], worker_column.name))
        t.column[t.count++] = &worker_column;
    measure(&t, list);
    fit(&t, width);
    for (unsigned i = 0; i < t.count; i++)
        put_padded(&t, i, slice_str(t.column[i]->title), out);
    for (json_t **row = list; *row; row++) {
        for (unsigned i = 0; i < t.count; i++)
            put_padded(&t, i, cell_text(&t, *row, t.column[i]), out);
        for (const struct fact_column *c = from->columns; c < from->columns + from->columns_count; c++)
            if (c->title && !c->title[0])
                put_below(json_object_get(*row, c->name), out);
    }
    buf_fini(&t.cell);
    free(list);
}

/* ---- trees --------------------------------------------------------------------------------------------- */

static bool is_container(const json_t *v)
{
    return json_is_object(v) || json_is_array(v);
}

/* A list of names reads better in one line. */
static bool is_line(const json_t *v)
{
    size_t i;
    const json_t *item;
    json_array_foreach (v, i, item)
        if (is_container(item))
            return false;
    return !json_is_object(v);
}

static void put_tree(const json_t *v, int depth, struct buf *out);

/* What stands behind a key or a dash. Depth is bounded by jansson's own limit at reading. */
static void put_branch(const json_t *v, int depth, struct buf *out)
{
    if (!is_line(v)) {
        buf_putc(out, '\n');
        put_tree(v, depth + 1, out);
        return;
    }
    buf_putc(out, ' ');
    put_cell(v, FACT_TEXT, out);
    buf_putc(out, '\n');
}

static void put_tree(const json_t *v, int depth, struct buf *out)
{
    const char *key;
    json_t *value;
    size_t i;
    json_object_foreach ((json_t *)(uintptr_t)v, key, value) {
        buf_printf(out, "%*s", 2 * depth, "");
        ctl_put_safe(slice_str(key), out);
        buf_putc(out, ':');
        put_branch(value, depth, out);
    }
    json_array_foreach (v, i, value) {
        buf_printf(out, "%*s-", 2 * depth, "");
        put_branch(value, depth, out);
    }
}

void ctl_print_tree(const json_t *value, struct buf *out)
{
    if (is_line(value)) {
        put_cell(value, FACT_TEXT, out);
        buf_putc(out, '\n');
    } else {
        put_tree(value, 0, out);
    }
}

void ctl_print_line(const json_t *row, struct buf *out)
{
    const char *key, *before = "";
    json_t *value;
    json_object_foreach ((json_t *)(uintptr_t)row, key, value) {
        buf_puts(out, before);
        ctl_put_safe(slice_str(key), out);
        buf_putc(out, '=');
        if (is_container(value)) {
            char *text = json_dumps(value, JSON_COMPACT);
            ctl_put_safe(slice_str(text ? text : "?"), out);
            free(text);
        } else {
            put_value(value, out);
        }
        before = "  ";
    }
    buf_putc(out, '\n');
}

/* ---- health -------------------------------------------------------------------------------------------- */

/* What is not there is no failure: a part may be switched off. */
static bool is_well(const json_t *check)
{
    const char *status = json_string_value(json_object_get(check, "status"));
    return !status || strcmp(status, "ok") == 0 || strcmp(status, "not_available") == 0;
}

static void put_check(const char *name, const json_t *check, int depth, struct buf *out)
{
    const json_t *status = json_object_get(check, "status"), *reason = json_object_get(check, "reason");
    buf_printf(out, "%*s", 2 * depth, "");
    ctl_put_safe(slice_str(name), out);
    buf_puts(out, ": ");
    put_cell(status, FACT_TEXT, out);
    if (json_string_length(reason) > 0) {
        buf_puts(out, ", ");
        put_value(reason, out);
    }
    buf_putc(out, '\n');
}

json_t *ctl_findings(const json_t *health)
{
    return json_object_get(json_object_get(json_object_get(health, "checks"), "beamgate"), "findings");
}

void ctl_print_health(json_t *value, bool all, struct buf *out)
{
    const char *name, *part;
    json_t *check, *inner, *finding;
    size_t i, count = json_array_size(ctl_findings(value));
    if (count && is_well(value))
        json_object_set_new(value, "status", json_sprintf("serving, with %zu finding%s", count, count > 1 ? "s" : ""));
    if (all) {
        ctl_print_tree(value, out);
        return;
    }
    put_check("status", value, 0, out);
    json_array_foreach (ctl_findings(value), i, finding) {
        buf_puts(out, "  ");
        put_value(json_object_get(finding, "severity"), out);
        buf_puts(out, ": ");
        put_value(json_object_get(finding, "text"), out);
        buf_putc(out, '\n');
    }
    json_object_foreach (json_object_get(value, "checks"), name, check) {
        if (is_well(check) && (count || strcmp(name, "phoenix_gen_api") == 0)) /* That check cannot fail. */
            continue;
        put_check(name, check, 1, out);
        json_object_foreach (json_object_get(check, "checks"), part, inner)
            if (!is_well(inner))
                put_check(part, inner, 2, out);
    }
}
