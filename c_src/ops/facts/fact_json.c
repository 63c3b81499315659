/* fact_json.c: see fact_json.h. */
#include "ops/facts/fact_json.h"

#include "codec/json/json.h"

static void put_texts(const struct fact_cell *c, struct buf *out)
{
    buf_putc(out, '[');
    for (uint64_t i = 0; i < c->number; i++) {
        buf_puts(out, i ? "," : "");
        json_put_text(out, c->texts[i]);
    }
    buf_putc(out, ']');
}

static void put_cell(enum fact_kind kind, const struct fact_cell *c, struct buf *out)
{
    bool is_text = kind == FACT_TEXT || kind == FACT_ATOM;
    if (kind == FACT_TEXTS)
        put_texts(c, out);
    else if (is_text ? !c->text.ptr : c->number == FACT_UNKNOWN)
        buf_puts(out, "null");
    else if (is_text)
        json_put_text(out, c->text);
    else if (kind == FACT_FLAG)
        buf_puts(out, c->number ? "true" : "false");
    else
        buf_printf(out, "%llu", (unsigned long long)c->number);
}

void fact_put_object(const struct fact_table *t, const struct fact_cell *row, struct buf *out)
{
    const char *before = "{";
    for (uint32_t i = 0; i < t->columns_count; i++) {
        const struct fact_column *c = &t->columns[i];
        if (c->kind == FACT_TERM)
            continue;
        buf_printf(out, "%s\"%s\":", before, c->name);
        put_cell(c->kind, &row[i], out);
        before = ",";
    }
    buf_putc(out, '}');
}
