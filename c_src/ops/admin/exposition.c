/*
 * exposition.c: see exposition.h. Prometheus refuses a whole page for one label that is not UTF-8, so that is seen to here.
 */
#include "ops/admin/exposition.h"

#include "base/text.h"
#include "codec/json/json.h"

/* The bounds of histogram.c in seconds (test_exposition). Written as OpenMetrics wants it in both formats, so that a bound
 * has the same name whichever is asked for. */
static const char *const bounds[HISTOGRAM_BOUNDS] = {
    "0.00025", "0.0005", "0.001", "0.0025", "0.005", "0.01", "0.025", "0.05", "0.075",
    "0.1",     "0.25",   "0.5",   "0.75",   "1.0",   "2.5",  "5.0",   "7.5",  "10.0",
};

static struct slice without(struct slice text, const char *first)
{
    (void)slice_take(&text, slice_str(first));
    return text;
}

/* Whether the reader wants this family. */
static bool is_chosen(const struct exposition *x, struct slice name)
{
    bool others = true;
    struct slice rest = x->chosen;
    while (rest.len) {
        struct slice item = slice_split(&rest, ',');
        bool excluded = slice_begins(item, slice_str("-"));
        if (slice_eq(without(without(item, "-"), "beamgate_"), name))
            return !excluded;
        others = others && excluded;
    }
    return others;
}

static void put_name(struct buf *out, struct slice name)
{
    if (!slice_begins(name, slice_str("process_")))
        buf_puts(out, "beamgate_");
    buf_add_slice(out, name);
}

void exposition_family(const struct exposition *x, enum exposed_as type, struct slice name, const char *help)
{
    static const char *const types[] = {
        [EXPOSED_COUNTER] = "counter", [EXPOSED_GAUGE] = "gauge", [EXPOSED_HISTOGRAM] = "histogram"};
    if (!is_chosen(x, name))
        return;
    if (x->open_metrics && type == EXPOSED_COUNTER)
        name.len -= strlen("_total");
    buf_puts(x->out, "# HELP ");
    put_name(x->out, name);
    buf_printf(x->out, " %s\n# TYPE ", help);
    put_name(x->out, name);
    buf_printf(x->out, " %s\n", types[type]);
}

static void put_character(struct buf *out, char c)
{
    if (c == '\n')
        buf_puts(out, "\\n");
    else if ((unsigned char)c < ' ')
        buf_add_slice(out, UTF8_REPLACEMENT);
    else if (c == '"' || c == '\\')
        buf_printf(out, "\\%c", c);
    else
        buf_putc(out, c);
}

void exposition_label(struct buf *labels, const char *name, struct slice value)
{
    buf_printf(labels, "%s%s=\"", labels->len ? "," : "", name);
    while (value.len) {
        const struct slice piece = utf8_take_piece(&value, UTF8_REPLACEMENT);
        for (size_t i = 0; i < piece.len; i++)
            put_character(labels, piece.ptr[i]);
    }
    buf_putc(labels, '"');
}

static void put_labels(struct buf *out, struct slice labels)
{
    if (!labels.len)
        return;
    buf_putc(out, '{');
    buf_add_slice(out, labels);
    buf_putc(out, '}');
}

void exposition_number(const struct exposition *x, struct slice name, struct slice labels, uint64_t value)
{
    if (!is_chosen(x, name))
        return;
    put_name(x->out, name);
    put_labels(x->out, labels);
    buf_printf(x->out, " %llu\n", (unsigned long long)value);
}

static void put_seconds(struct buf *out, uint64_t us)
{
    buf_printf(out, " %llu.%06llu\n", (unsigned long long)(us / 1000000), (unsigned long long)(us % 1000000));
}

void exposition_time(const struct exposition *x, struct slice name, struct slice labels, uint64_t us)
{
    if (!is_chosen(x, name))
        return;
    put_name(x->out, name);
    put_labels(x->out, labels);
    put_seconds(x->out, us);
}

void exposition_histogram(const struct exposition *x, struct slice name, struct slice labels, const struct histogram *h)
{
    uint64_t sum = 0;
    if (!is_chosen(x, name))
        return;
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++) {
        sum += h->bucket[i];
        put_name(x->out, name);
        buf_puts(x->out, "_bucket{");
        buf_add_slice(x->out, labels);
        buf_printf(x->out, "%sle=\"%s\"} %llu\n", labels.len ? "," : "", i < HISTOGRAM_BOUNDS ? bounds[i] : "+Inf",
                   (unsigned long long)sum);
    }
    put_name(x->out, name);
    buf_puts(x->out, "_sum");
    put_labels(x->out, labels);
    put_seconds(x->out, h->sum_us);
    put_name(x->out, name);
    buf_puts(x->out, "_count");
    put_labels(x->out, labels);
    buf_printf(x->out, " %llu\n", (unsigned long long)sum);
}

void exposition_end(const struct exposition *x)
{
    if (x->open_metrics)
        buf_puts(x->out, "# EOF\n");
}
