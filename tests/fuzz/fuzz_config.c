/*
 * fuzz_config.c: any bytes as a configuration file. It is either refused with a message, or all its values are inside
 * their ranges. A byte order mark changes nothing.
 */
#include <stdint.h>
#include <stdlib.h>

#include "c_src/config/config_schema.h"

static void check_text(const struct option *o, const char *text)
{
    assert_always(text[0] && strlen(text) <= (o->kind == OPT_TEXT ? o->max : 1024) && (!o->check || !o->check(text)));
}

/* Holds each value against its row of the table. */
static void check_section(const struct section *s, const char *object)
{
    for (const struct option *o = s->options; o < s->options + s->count; o++) {
        const void *member = object + o->offset;
        if (o->kind == OPT_SECTION) {
            /* acme may be left out, and requires its hosts only if it is written. */
            bool is_left_out = strcmp(o->key, "acme") == 0 && ((const struct acme_settings *)member)->hosts_count == 0;
            if (!is_left_out)
                check_section(o->child, member);
        } else if (o->kind == OPT_NUMBER) {
            uint32_t v = o->size == sizeof(uint16_t) ? *(const uint16_t *)member : *(const uint32_t *)member;
            assert_always(v >= o->min && v <= o->max);
        } else if (o->kind == OPT_SWITCH && o->fallback != TOGGLE_UNSET) {
            assert_always(*(const enum toggle *)member == TOGGLE_ON || *(const enum toggle *)member == TOGGLE_OFF);
        } else if (o->kind == OPT_TEXT && (*(char *const *)member || o->required || o->text_fallback)) {
            assert_always(*(char *const *)member && **(char *const *)member);
        } else if (o->kind == OPT_SECTIONS || o->kind == OPT_TEXTS) {
            uint32_t count = *(const uint32_t *)(const void *)(object + o->count_offset);
            assert_always(count <= o->max && (count || !o->required));
            for (uint32_t i = 0; i < count; i++)
                if (o->child)
                    check_section(o->child, *(char *const *)member + i * o->size);
                else
                    check_text(o, (*(char **const *)member)[i]);
        }
    }
}

static void on_difference(void *ctx, const char *path, bool live)
{
    (void)ctx;
    (void)live;
    assert_always(!path);
}

static struct server_config *parse(struct slice text)
{
    struct config_report r;
    config_report_init(&r);
    struct server_config *c = config_parse("F", text, &r);
    assert_always((c == NULL) == (r.errors > 0) && (c || r.text.len));
    config_report_fini(&r);
    return c;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_make(data, size);
    struct buf copy = {0};
    assert_always(setenv("N", "4000", 0) == 0 && setenv("E", "", 0) == 0);
    struct server_config *c = parse(text);
    if (c) {
        check_section(&config_section, (const char *)c);
        assert_always(c->sockets_count || c->applications_count);
    }
    if (c && data[0] < 0x80) {
        buf_puts(&copy, "\xef\xbb\xbf");
        buf_add_slice(&copy, text);
        struct server_config *marked = parse(buf_slice(&copy));
        assert_always(marked);
        config_diff(c, marked, on_difference, NULL);
        config_free(marked);
    }
    config_free(c);
    buf_fini(&copy);
    return 0;
}
