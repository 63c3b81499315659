/*
 * config_document.c: builds the tree of config_document.h from libyaml's events.
 *
 * An alias shares the children of its anchor, and each node knows its size with all aliases written out. So the limit
 * on aliases is checked before anything is expanded (N-063). libyaml's own loader has neither this limit nor one on
 * depth.
 */
#define _GNU_SOURCE /* memmem */
#include "config_document.h"

#include <stdlib.h>
#include <yaml.h>

#include "base/map.h"
#include "config_schema.h"

enum { DEPTH_MAX = 32, NODE_BYTES = 16, COPIES_MAX_MIB = 4 };

#define STANDARD_TAG "tag:yaml.org,2002:"

struct open_node {
    struct config_node *node;
    struct config_node **tail;
    struct slice anchor;
};

struct builder {
    const char *name;
    struct config_report *report;
    struct config_document document;
    struct map anchors;
    struct open_node open[DEPTH_MAX];
    unsigned depth;
    size_t document_line;
    size_t copied; /* bytes that aliases and merge keys have added */
    bool failed;
};

#define FAIL(b, line, ...) (config_error((b)->report, (b)->name, (line), __VA_ARGS__), (void)((b)->failed = true))

bool config_node_is_null(const struct config_node *node)
{
    return node->plain && (!node->text.len || slice_is(node->text, "~") || strcasecmp(node->text.ptr, "null") == 0);
}

static struct config_node *new_node(struct builder *b, enum node_kind kind, size_t line, struct slice text)
{
    struct config_node *n = calloc(1, sizeof(*n) + text.len + 1);
    assert_always(n); /* Running out of memory while the configuration is read is fatal. */
    *n = (struct config_node){.kind = kind, .line = line, .size = NODE_BYTES + text.len};
    n->text = slice_make(slice_cstr(text, (char *)(n + 1), text.len + 1), text.len);
    n->allocated = b->document.allocated;
    return b->document.allocated = n;
}

static struct config_node *copy_node(struct builder *b, const struct config_node *of, size_t line)
{
    struct config_node *n = new_node(b, of->kind, line, SLICE_LIT("")), *allocated = n->allocated;
    *n = *of;
    n->next = NULL;
    n->allocated = allocated;
    b->copied += of->size;
    if (b->copied > (size_t)COPIES_MAX_MIB << 20 && !b->failed)
        FAIL(b, line, "aliases and merge keys expand to more than %d MiB; use fewer of them", COPIES_MAX_MIB);
    return n;
}

static void append(struct open_node *parent, struct config_node *child)
{
    child->next = NULL;
    *parent->tail = child;
    parent->tail = &child->next;
    parent->node->count++;
    parent->node->size += child->size;
}

static void note_keys(struct map *keys, struct config_node *mapping)
{
    for (struct config_node *key = mapping->first; key; key = key->next->next)
        assert_always(map_put(keys, key->text, key) == BG_OK);
}

/* Adds the pairs that the mapping lacks. Its own keys win, and so does an earlier source over a later one. */
static void merge(struct builder *b, struct open_node *to, struct config_node *sources)
{
    struct map keys;
    map_init(&keys);
    note_keys(&keys, to->node);
    for (struct config_node *s = sources->kind == NODE_LIST ? sources->first : sources; s && !b->failed; s = s->next) {
        if (s->kind != NODE_MAPPING) {
            FAIL(b, sources->line, "<< needs a group of keys or a list of them, as in <<: *name");
            break;
        }
        for (const struct config_node *key = s->first; key; key = key->next->next) {
            if (map_get(&keys, key->text))
                continue;
            append(to, copy_node(b, key, sources->line));
            append(to, copy_node(b, key->next, sources->line));
        }
        note_keys(&keys, s);
    }
    map_fini(&keys);
}

/* Takes the merge key out of a complete mapping and puts the merged pairs at its end. */
static void resolve_merge_key(struct builder *b, struct open_node *mapping)
{
    struct config_node *key = mapping->node->first, *sources = NULL;
    mapping->node->first = NULL;
    mapping->node->count = 0;
    mapping->node->size = NODE_BYTES;
    mapping->tail = &mapping->node->first;
    while (key) {
        struct config_node *value = key->next, *next = value->next;
        if (!key->plain || !slice_is(key->text, "<<")) {
            append(mapping, key);
            append(mapping, value);
        } else if (sources) {
            FAIL(b, key->line, "<< is given twice; write <<: [*first, *second]");
        } else {
            sources = value;
            sources->next = NULL;
        }
        key = next;
    }
    if (sources)
        merge(b, mapping, sources);
}

/* Gives a complete node to its parent. An anchor counts only from here on, so no node can contain itself. */
static void finish(struct builder *b, struct config_node *n, struct slice anchor)
{
    if (anchor.len)
        assert_always(map_put(&b->anchors, anchor, n) == BG_OK);
    if (b->depth)
        append(&b->open[b->depth - 1], n);
    else if (b->document.root && !config_node_is_null(n))
        FAIL(b, b->document_line, "a second document (---) begins here; the file must be one");
    else if (!config_node_is_null(n))
        b->document.root = n;
}

/* Returns a copy of an anchor's name that lives as long as the document. A tag such as !vault or !env asks for a value
 * that only another tool can supply. It gets a warning and no error, because files of released versions must load. */
static struct slice take_properties(struct builder *b, const yaml_char_t *anchor, const char *tag, size_t line)
{
    if (tag && (strncmp(tag, STANDARD_TAG, strlen(STANDARD_TAG)) != 0 || strcmp(tag, STANDARD_TAG "binary") == 0))
        config_warning(b->report, b->name, line,
                       "a tag (!name) has no effect, and the text behind it is the value; write ${NAME} for a "
                       "variable, or quotes around a value that begins with !");
    return anchor ? new_node(b, NODE_SCALAR, line, slice_str((const char *)anchor))->text : SLICE_NONE;
}

static void on_scalar(struct builder *b, const yaml_event_t *ev, size_t line)
{
    const char *tag = (const char *)ev->data.scalar.tag;
    yaml_scalar_style_t style = ev->data.scalar.style;
    struct config_node *n = new_node(b, NODE_SCALAR, line, slice_make(ev->data.scalar.value, ev->data.scalar.length));
    n->plain = tag ? strcmp(tag, STANDARD_TAG "str") != 0 : style == YAML_PLAIN_SCALAR_STYLE;
    n->block = style == YAML_LITERAL_SCALAR_STYLE || style == YAML_FOLDED_SCALAR_STYLE;
    finish(b, n, take_properties(b, ev->data.scalar.anchor, tag, line));
}

static void on_start(struct builder *b, enum node_kind kind, const yaml_char_t *anchor, const yaml_char_t *tag,
                     size_t line)
{
    struct config_node *n = new_node(b, kind, line, SLICE_LIT(""));
    if (b->depth == DEPTH_MAX)
        FAIL(b, line, "lists and groups are nested more than %d deep", DEPTH_MAX);
    else
        b->open[b->depth++] = (struct open_node){n, &n->first, take_properties(b, anchor, (const char *)tag, line)};
}

static void on_end(struct builder *b)
{
    struct open_node *o = &b->open[--b->depth];
    if (o->node->kind == NODE_MAPPING)
        resolve_merge_key(b, o);
    finish(b, o->node, o->anchor);
}

static void on_alias(struct builder *b, const char *anchor, size_t line)
{
    const struct config_node *target = map_get(&b->anchors, slice_str(anchor));
    if (target)
        finish(b, copy_node(b, target, line), SLICE_NONE);
    else
        FAIL(b, line,
             "this alias (*name) has no complete anchor (&name) above it; a string that begins with * needs quotes");
}

static void on_event(struct builder *b, const yaml_event_t *ev)
{
    size_t line = ev->start_mark.line + 1;
    if (ev->type == YAML_SCALAR_EVENT)
        on_scalar(b, ev, line);
    else if (ev->type == YAML_ALIAS_EVENT)
        on_alias(b, (const char *)ev->data.alias.anchor, line);
    else if (ev->type == YAML_MAPPING_START_EVENT)
        on_start(b, NODE_MAPPING, ev->data.mapping_start.anchor, ev->data.mapping_start.tag, line);
    else if (ev->type == YAML_SEQUENCE_START_EVENT)
        on_start(b, NODE_LIST, ev->data.sequence_start.anchor, ev->data.sequence_start.tag, line);
    else if (ev->type == YAML_MAPPING_END_EVENT || ev->type == YAML_SEQUENCE_END_EVENT)
        on_end(b);
    else if (ev->type == YAML_DOCUMENT_START_EVENT)
        b->document_line = line;
}

/* Reports libyaml's error with its most likely cause. An error of the encoding comes with an offset and no line. */
static void report_syntax(struct builder *b, const yaml_parser_t *p, struct slice text)
{
    static const char *const hints[][2] = {
        {"cannot start any token", " (a tab? indent with blanks)"},
        {"did not find expected key", " (is this line indented as its neighbours are?)"},
        {"did not find expected '-' indicator", " (is this line indented as its neighbours are?)"},
        {"mapping values are not",
         " (is this line indented as its neighbours are? a value such as \"::\" needs quotes)"},
        {"did not find expected node", " (inside [ ] and { }, a value that begins with a colon needs quotes)"},
        {"did not find expected ','", " (a missing bracket? inside [ ] and { }, ${NAME} needs quotes)"},
        {"expected alphabetic or numeric", " (a value that begins with * or & needs quotes)"},
        {"invalid Unicode character escape",
         " (write an emoji itself, not as two \\u escapes; Python's json.dump needs ensure_ascii=False)"},
        {"control characters", " (save the file as UTF-8)"},
        {"UTF-", " (save the file as UTF-8)"},
    };
    const char *why = p->problem ? p->problem : "not readable as YAML", *hint = "";
    size_t line = p->error == YAML_READER_ERROR ? 1 : p->problem_mark.line + 1;
    for (size_t i = 0; p->error == YAML_READER_ERROR && i < p->problem_offset && i < text.len; i++)
        line += text.ptr[i] == '\n';
    for (size_t i = 0; i < ARRAY_SIZE(hints); i++)
        hint = strstr(why, hints[i][0]) ? hints[i][1] : hint;
    if (text.len && memmem(text.ptr, text.len, "nodes: {", 8) && strstr(why, "expected node"))
        hint = " (write a function that names nodes as nodes_module, nodes_function and nodes_args)";
    if (text.len && memmem(text.ptr, text.len, "```", 3) && !memchr(text.ptr, '\t', text.len) &&
        strstr(why, "any token"))
        hint = " (remove the lines with ```, which belong to Markdown)";
    if (p->error != YAML_READER_ERROR && text.len && memmem(text.ptr, text.len, "\xc2\xa0", 2))
        hint = " (the file holds a no-break space, U+00A0; was it copied from a web page?)";
    FAIL(b, line, "not YAML: %s%s%s%s", p->context ? p->context : "", p->context ? ", " : "", why, hint);
}

struct config_document config_document_parse(const char *name, struct slice text, struct config_report *report)
{
    struct builder b = {.name = name, .report = report};
    yaml_parser_t parser;
    map_init(&b.anchors);
    assert_always(yaml_parser_initialize(&parser));
    yaml_parser_set_input_string(&parser, (const uint8_t *)(text.len ? text.ptr : ""), text.len);
    for (bool end = false; !end && !b.failed;) {
        yaml_event_t ev;
        if (yaml_parser_parse(&parser, &ev))
            on_event(&b, &ev);
        else
            report_syntax(&b, &parser, text);
        end = ev.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&ev);
    }
    if (!b.failed && !b.document.root)
        FAIL(&b, 0, "the file is empty");
    yaml_parser_delete(&parser);
    map_fini(&b.anchors);
    b.document.root = b.failed ? NULL : b.document.root;
    return b.document;
}

static const struct config_node *value_of(const struct config_node *mapping, struct slice key)
{
    for (const struct config_node *k = mapping->first; k; k = k->next->next)
        if (slice_eq(k->text, key))
            return k->next;
    return NULL;
}

bool config_document_has(const struct config_document *document, const char *key)
{
    return document->root && document->root->kind == NODE_MAPPING && value_of(document->root, slice_str(key));
}

static struct config_node *lay(struct builder *b, const struct config_node *upper, const struct config_node *lower,
                               bool by_entry);

static void lay_keys(struct builder *b, struct open_node *to, const struct config_node *upper,
                     const struct config_node *lower)
{
    for (const struct config_node *key = upper->first; key; key = key->next->next) {
        append(to, copy_node(b, key, 0));
        append(to, lay(b, key->next, value_of(lower, key->text), slice_is(key->text, "applications")));
    }
    for (const struct config_node *key = lower->first; key; key = key->next->next) {
        if (!value_of(upper, key->text)) {
            append(to, copy_node(b, key, 0));
            append(to, copy_node(b, key->next, 0));
        }
    }
}

/* The last entry of the shorter list stands for those that it lacks. */
static void lay_entries(struct builder *b, struct open_node *to, const struct config_node *upper,
                        const struct config_node *lower)
{
    for (append(to, lay(b, upper, lower, false)); upper->next || lower->next; append(to, lay(b, upper, lower, false))) {
        upper = upper->next ? upper->next : upper;
        lower = lower->next ? lower->next : lower;
    }
}

/* Aliases share nodes, so the result is new. One side is always our own text, which bounds the recursion. */
static struct config_node *lay(struct builder *b, const struct config_node *upper, const struct config_node *lower,
                               bool by_entry)
{
    b->copied = 0;
    if (lower && (config_node_is_null(upper) || (upper->kind == NODE_LIST && !upper->count)))
        return copy_node(b, lower, 0);
    if (!lower || upper->kind != lower->kind || (upper->kind != NODE_MAPPING && !(by_entry && lower->count)))
        return copy_node(b, upper, 0);
    struct config_node *n = new_node(b, upper->kind, upper->line, SLICE_LIT(""));
    struct open_node to = {.node = n, .tail = &n->first};
    if (upper->kind == NODE_MAPPING)
        lay_keys(b, &to, upper, lower);
    else
        lay_entries(b, &to, upper->first, lower->first);
    return n;
}

/* Returns the root, whose nodes now belong to the builder. */
static const struct config_node *adopt(struct builder *b, struct slice text)
{
    struct config_document other = config_document_parse(b->name, text, b->report);
    struct config_node **end = &other.allocated;
    while (*end)
        end = &(*end)->allocated;
    *end = b->document.allocated;
    b->document.allocated = other.allocated;
    return other.root;
}

void config_document_lay_between(struct config_document *document, struct slice below, struct slice above,
                                 struct config_report *report)
{
    struct builder b = {.name = CONFIG_RUN_NAME, .report = report, .document = *document};
    const struct config_node *lower = adopt(&b, below), *upper = above.len ? adopt(&b, above) : NULL;
    if (lower && document->root && document->root->kind == NODE_MAPPING) {
        b.document.root = lay(&b, document->root, lower, false);
        if (upper)
            b.document.root = lay(&b, upper, b.document.root, false);
    }
    *document = b.document;
}

void config_document_fini(struct config_document *document)
{
    while (document->allocated) {
        struct config_node *n = document->allocated;
        document->allocated = n->allocated;
        free(n);
    }
}
