/* metrics_sum.c: merges the workers' pages of metrics. It reads them as text, so those of a later release work too. */
#define _GNU_SOURCE /* memmem, memrchr */
#include "ops/admin/metrics_sum.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/map.h"
#include "base/metrics.h"
#include "base/text.h"

enum { BYTES_MAX = 64 * 1024 * 1024, HELP_MAX = 512, MICRO = 1000000 };
#define ABSENT UINT64_MAX
#define FORGET_US UINT64_C(300000000)

struct family {
    struct list node;
    struct list series;
    bool is_gauge;
    enum metric_merge merge;
    struct slice name;
    struct slice head; /* its lines HELP and TYPE */
};

struct series {
    struct list node;
    struct slice name; /* with its labels */
    bool in_micros;
    uint64_t total;
    uint64_t seen_us;
    uint64_t taken;  /* the number of the last page that had it */
    uint64_t last[]; /* of each source, or ABSENT */
};

struct metrics_sum {
    uint32_t sources;
    uint64_t pages;
    size_t bytes;
    struct list families;
    struct map family_by_name;
    struct map series_by_name;
};

struct metrics_sum *metrics_sum_new(uint32_t sources)
{
    struct metrics_sum *m = calloc(1, sizeof(*m));
    if (!m)
        return NULL;
    m->sources = sources;
    list_init(&m->families);
    map_init(&m->family_by_name);
    map_init(&m->series_by_name);
    return m;
}

void metrics_sum_free(struct metrics_sum *m)
{
    if (!m)
        return;
    for (struct list *at, *one; (at = list_pop(&m->families));) {
        struct family *f = container_of(at, struct family, node);
        while ((one = list_pop(&f->series)))
            free(container_of(one, struct series, node));
        free(f);
    }
    map_fini(&m->family_by_name);
    map_fini(&m->series_by_name);
    free(m);
}

/* ---- reading ------------------------------------------------------------------------------------------- */

struct head {
    struct slice name, help, type, both_lines;
};

/* If line is a HELP line, takes the TYPE line off *rest and returns true. */
static bool read_head(struct slice line, struct slice *rest, struct head *h)
{
    h->help = line;
    if (!slice_take(&h->help, SLICE_LIT("# HELP ")) || !slice_begins(*rest, SLICE_LIT("# TYPE ")))
        return false;
    h->name = slice_split(&h->help, ' ');
    h->type = slice_split(rest, '\n');
    h->both_lines = slice_make(line.ptr, (size_t)(slice_end(h->type) - line.ptr));
    for (int word = 0; word < 3; word++)
        (void)slice_split(&h->type, ' ');
    return h->name.len > 0;
}

/* A value is a whole number, or has six decimals. */
static bool read_value(struct slice text, uint64_t *value, bool *in_micros)
{
    *value = 0;
    *in_micros = text.len > 7 && text.ptr[text.len - 7] == '.';
    for (size_t i = 0; i < text.len; i++) {
        if (*in_micros && i == text.len - 7)
            continue;
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || *value >= UINT64_MAX / 10 - 1)
            return false;
        *value = *value * 10 + (uint64_t)(text.ptr[i] - '0');
    }
    return text.len > 0;
}

static struct family *family_for(struct metrics_sum *m, const struct head *h)
{
    struct family *f = map_get(&m->family_by_name, h->name);
    size_t size = sizeof(*f) + h->name.len + h->both_lines.len;
    if (f || m->bytes + size > BYTES_MAX)
        return f;
    f = calloc(1, size);
    if (!f)
        return NULL;
    char *at = (char *)(f + 1);
    f->name = slice_keep(&at, h->name);
    f->head = slice_keep(&at, h->both_lines);
    f->is_gauge = slice_is(h->type, "gauge");
    struct slice own = h->name;
    (void)slice_take(&own, SLICE_LIT("beamgate_"));
    f->merge = metric_merge_rule(own);
    if (map_put(&m->family_by_name, f->name, f) != BG_OK) {
        free(f);
        return NULL;
    }
    list_init(&f->series);
    list_append(&m->families, &f->node);
    m->bytes += size;
    return f;
}

static size_t series_size(const struct metrics_sum *m, struct slice name)
{
    return sizeof(struct series) + m->sources * sizeof(uint64_t) + name.len;
}

static struct series *series_for(struct metrics_sum *m, struct family *f, struct slice name)
{
    struct series *s = map_get(&m->series_by_name, name);
    if (s || m->bytes + series_size(m, name) > BYTES_MAX)
        return s;
    s = calloc(1, series_size(m, name));
    if (!s)
        return NULL;
    char *at = (char *)(s->last + m->sources);
    s->name = slice_keep(&at, name);
    memset(s->last, 0xff, m->sources * sizeof(uint64_t));
    if (map_put(&m->series_by_name, s->name, s) != BG_OK) {
        free(s);
        return NULL;
    }
    list_append(&f->series, &s->node);
    m->bytes += series_size(m, name);
    return s;
}

/* A counter that is lower than before has begun anew, as that of a link does. */
static int take_sample(struct metrics_sum *m, struct family *f, uint32_t source, struct slice line, uint64_t now_us)
{
    const char *blank = line.len ? memrchr(line.ptr, ' ', line.len) : NULL;
    size_t name_len = blank ? (size_t)(blank - line.ptr) : 0;
    uint64_t value;
    bool in_micros;
    if (!f || name_len == 0 || line.ptr[0] == '#' || !read_value(slice_drop(line, name_len + 1), &value, &in_micros))
        return BG_EINVAL;
    struct series *s = series_for(m, f, slice_make(line.ptr, name_len));
    if (!s)
        return BG_ELIMIT;
    s->total += value >= s->last[source] ? value - s->last[source] : value;
    s->last[source] = value;
    s->in_micros = in_micros;
    s->seen_us = now_us;
    s->taken = m->pages;
    return BG_OK;
}

static void forget_untaken(struct metrics_sum *m, uint32_t source)
{
    struct series *s;
    for (size_t pos = 0; (s = map_next(&m->series_by_name, &pos, NULL));)
        if (s->taken != m->pages)
            s->last[source] = ABSENT;
}

int metrics_sum_take(struct metrics_sum *m, uint32_t source, struct slice page, uint64_t now_us)
{
    struct family *f = NULL;
    int rc = BG_OK;
    m->pages++;
    while (page.len) {
        struct slice line = slice_split(&page, '\n');
        struct head h;
        int one;
        if (read_head(line, &page, &h))
            one = (f = family_for(m, &h)) ? BG_OK : BG_ENOMEM;
        else
            one = take_sample(m, f, source, line, now_us);
        rc = rc == BG_OK ? one : rc;
    }
    forget_untaken(m, source);
    return rc;
}

void metrics_sum_forget(struct metrics_sum *m, uint32_t source)
{
    m->pages++;
    forget_untaken(m, source);
}

/* ---- writing ------------------------------------------------------------------------------------------- */

/* Returns ABSENT if the series has ended. */
static uint64_t value_of(const struct metrics_sum *m, const struct family *f, const struct series *s, uint64_t now_us)
{
    static const char node_label[] = "node=\"";
    uint64_t value = ABSENT;
    for (const uint64_t *one = s->last; one < s->last + m->sources; one++)
        if (*one != ABSENT)
            value = value == ABSENT ? *one : metric_merge(f->merge, value, *one);
    if (f->is_gauge)
        return value;
    bool is_stale = value == ABSENT && now_us - s->seen_us > FORGET_US;
    return is_stale && memmem(s->name.ptr, s->name.len, node_label, strlen(node_label)) ? ABSENT : s->total;
}

static void write_family(struct metrics_sum *m, struct family *f, uint64_t now_us, struct buf *out)
{
    struct list *at, *next;
    buf_add_slice(out, f->head);
    buf_putc(out, '\n');
    list_each_safe (at, next, &f->series) {
        struct series *s = container_of(at, struct series, node);
        unsigned long long value = value_of(m, f, s, now_us);
        if (value == ABSENT) {
            map_del(&m->series_by_name, s->name);
            list_remove(&s->node);
            m->bytes -= series_size(m, s->name);
            free(s);
            continue;
        }
        buf_add_slice(out, s->name);
        if (s->in_micros)
            buf_printf(out, " %llu.%06llu\n", value / MICRO, value % MICRO);
        else
            buf_printf(out, " %llu\n", value);
    }
}

void metrics_sum_write(struct metrics_sum *m, uint64_t now_us, struct buf *out)
{
    for (struct list *at = m->families.next; at != &m->families; at = at->next)
        write_family(m, container_of(at, struct family, node), now_us, out);
}

void metrics_sum_expose(const struct exposition *x, struct slice page)
{
    bool chosen = false;
    while (page.len) {
        struct slice line = slice_split(&page, '\n');
        struct head h;
        if (read_head(line, &page, &h)) {
            char help[HELP_MAX];
            size_t before = x->out->len;
            bool counts = slice_is(h.type, "counter") && h.name.len > strlen("beamgate__total");
            enum exposed_as other = slice_is(h.type, "histogram") ? EXPOSED_HISTOGRAM : EXPOSED_GAUGE;
            (void)slice_take(&h.name, SLICE_LIT("beamgate_"));
            exposition_family(x, counts ? EXPOSED_COUNTER : other, h.name, slice_cstr(h.help, help, sizeof(help)));
            chosen = x->out->len > before;
        } else if (chosen) {
            buf_add_slice(x->out, line);
            buf_putc(x->out, '\n');
        }
    }
    exposition_end(x);
}
