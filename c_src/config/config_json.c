/* config_json.c: see config_json.h. */
#include "config/config_json.h"

#include "base/file.h"
#include "codec/json/json.h"
#include "config_document.h"
#include "config_schema.h"

enum { FILE_BYTES_MAX = 16 << 20, DEPTH_MAX = 64 };

/* A list or mapping that is being written. */
struct level {
    const struct config_node *next; /* first child that is not written yet */
    size_t written;                 /* number of children before it */
    bool is_mapping;
};

static struct level open_level(struct buf *out, const struct config_node *node)
{
    bool is_mapping = node->kind == NODE_MAPPING;
    buf_puts(out, is_mapping ? "{" : "[");
    return (struct level){.next = node->first, .is_mapping = is_mapping};
}

/* Returns false if aliases nest the document too deeply. */
static bool put_document(struct buf *out, const struct config_node *root)
{
    struct level levels[DEPTH_MAX] = {open_level(out, root)};
    size_t depth = 1;
    while (depth > 0 && depth < DEPTH_MAX) {
        struct level *level = &levels[depth - 1];
        const struct config_node *node = level->next;
        if (!node) {
            buf_puts(out, level->is_mapping ? "}" : "]");
            depth--;
            continue;
        }
        bool is_key = level->is_mapping && level->written % 2 == 0;
        if (level->written > 0)
            buf_puts(out, level->is_mapping && !is_key ? ":" : ",");
        level->next = node->next;
        level->written++;
        if (!is_key && config_node_is_null(node))
            buf_puts(out, "null");
        else if (is_key || node->kind == NODE_SCALAR)
            json_put_text(out, node->text);
        else
            levels[depth++] = open_level(out, node);
    }
    return depth == 0;
}

static bool put_text(struct buf *out, const char *path, struct slice text, struct config_report *report)
{
    struct config_document document = config_document_parse(path, text, report);
    bool is_mapping = document.root && document.root->kind == NODE_MAPPING;
    bool is_written = is_mapping && put_document(out, document.root) && buf_ok(out);
    if (document.root && !is_written)
        config_error(report, path, 0, "this is not a valid configuration; run `beamgate --check` to see why");
    config_document_fini(&document);
    return is_written;
}

bool config_json_read(const char *path, struct buf *out, struct config_report *report)
{
    struct buf text = {0};
    struct err e = {0};
    bool is_read = file_read_disk(path, FILE_BYTES_MAX, &text, NULL, &e) == BG_OK;
    if (!is_read)
        config_error(report, path, 0, "cannot be read: %s", e.text);
    bool is_written = is_read && put_text(out, path, buf_slice(&text), report);
    buf_fini(&text);
    return is_written;
}
