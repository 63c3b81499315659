/* config_report.c: collects the errors and warnings about a configuration, each with its place in the file. */
#include "config_schema.h"

enum { REPORT_MAX_BYTES = 64 * 1024 };

void config_report_init(struct config_report *r)
{
    memset(r, 0, sizeof(*r));
    buf_init(&r->text, REPORT_MAX_BYTES);
}

void config_report_fini(struct config_report *r)
{
    buf_fini(&r->text);
}

static void PRINTF_LIKE(5, 0)
    add_line(struct config_report *r, const char *name, size_t line, const char *word, const char *fmt, va_list ap)
{
    /* Flags become a text that the user never sees. */
    if (line && strncmp(name, "--", 2) != 0 && strcmp(name, CONFIG_RUN_NAME) != 0)
        buf_printf(&r->text, "%s:%zu: %s", name, line, word);
    else
        buf_printf(&r->text, "%s: %s", name, word);
    buf_vprintf(&r->text, fmt, ap);
    buf_putc(&r->text, '\n');
}

void config_error(struct config_report *r, const char *name, size_t line, const char *fmt, ...)
{
    va_list ap;
    if (++r->errors > CONFIG_PROBLEMS_MAX)
        return;
    va_start(ap, fmt);
    add_line(r, name, line, "", fmt, ap);
    va_end(ap);
}

void config_warning(struct config_report *r, const char *name, size_t line, const char *fmt, ...)
{
    va_list ap;
    r->warnings++;
    va_start(ap, fmt);
    add_line(r, name, line, "warning: ", fmt, ap);
    va_end(ap);
}

void config_note(struct config_report *r, bool error, const char *name, const char *text)
{
    if (error)
        config_error(r, name, 0, "%s", text);
    else
        config_warning(r, name, 0, "%s", text);
}

size_t config_line_of(const struct config_source *source, const char *path)
{
    const struct config_place *place = map_get(&source->places, slice_str(path));
    return place ? place->line : 0;
}
