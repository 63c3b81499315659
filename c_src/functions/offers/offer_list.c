/*
 * offer_list.c: parses lists of FunConfigs, and stores equal ones only once. Equality is decided by digest. The hash
 * has a secret key, so a node cannot craft a FunConfig that collides with another.
 */
#include "functions/offers/offer_store.h"

#include <stdlib.h>

#include "codec/term/term_pairs.h"

#include "offer_conflicts.h"

enum { DEFINITION_BYTES_MAX = 256 * 1024 * 1024, NODES_COMPARED = 16 };

/* ---- terms ---- */

bool config_term_module(struct slice config, struct slice *module)
{
    struct slice mfa;
    if (!fun_config_field(config, "mfa", &mfa))
        return false;
    struct term_reader r = term_reader(mfa);
    return term_read_tuple_of(&r, 3) && term_read_atom(&r, module) == BG_OK;
}

void config_term_put_with_nodes(struct slice config, struct slice nodes, struct buf *out)
{
    struct slice old = SLICE_NONE;
    bool has_nodes = fun_config_field(config, "nodes", &old);
    assert_always(has_nodes);
    buf_add(out, config.ptr, (size_t)(old.ptr - config.ptr));
    buf_add_slice(out, nodes);
    buf_add(out, slice_end(old), (size_t)(slice_end(config) - slice_end(old)));
}

/* Returns the length of the list and sets *last to its last node. Returns 0 if the term is not a valid list of
 * nodes. */
static uint32_t count_nodes(struct slice nodes, struct slice *last)
{
    struct term_reader r = term_reader(nodes);
    struct slice item;
    uint32_t n = 0;
    if (term_read_list(&r, &n) != BG_OK || n == 0 || n > FUN_CONFIG_LIST_MAX)
        return 0;
    for (uint32_t i = 0; i < n; i++)
        if (term_skip(&r, &item) != BG_OK || !term_text(item, last))
            return 0;
    return term_read_tail(&r) == BG_OK ? n : 0;
}

bool nodes_term_is(struct slice nodes, struct slice node)
{
    struct slice only;
    return count_nodes(nodes, &only) == 1 && slice_eq(only, node);
}

bool nodes_term_has(struct slice nodes, struct slice node)
{
    struct term_reader r = term_reader(nodes);
    struct slice item;
    uint32_t n = 0;
    for (n = term_read_list(&r, &n) == BG_OK ? n : 0; n > 0 && term_skip(&r, &item) == BG_OK; n--)
        if (term_text(item, &item) && slice_eq(item, node))
            return true;
    return false;
}

void nodes_term_put(struct slice node, struct buf *out)
{
    term_put_list(out, 1);
    (node.len <= UINT8_MAX ? term_put_atom_slice : term_put_binary)(out, node);
    term_put_nil(out);
}

/* Hashes a FunConfig without its list of nodes. From OTP 26 on, the order of a map's keys differs between nodes, so the
 * hashes of the pairs are added up, which makes the order irrelevant. */
static uint64_t digest_without(struct slice config, struct slice nodes)
{
    struct term_reader r = term_reader(config);
    struct slice key;
    struct slice value;
    uint32_t n = 0;
    uint64_t sum = 0;
    if (term_read_map(&r, &n) != BG_OK)
        sum = hash_bytes(config.ptr, config.len);
    for (; n > 0 && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; n--)
        sum += hash_bytes(key.ptr, key.len + (value.ptr == nodes.ptr ? 0 : value.len));
    return sum | 1;
}

/* ---- definitions ---- */

static struct slice key_of(const uint64_t *digest)
{
    return slice_make(digest, sizeof(*digest));
}

struct definition *offer_definition_find(const struct offer_service *s, uint64_t digest)
{
    return map_get(&s->definition_by_digest, key_of(&digest));
}

static struct definition *definition_get(struct offer_service *s, struct slice config, uint64_t digest)
{
    struct definition *d = offer_definition_find(s, digest);
    if (d)
        return d;
    struct slice type = fun_config_field_text(config, "request_type");
    struct slice version = fun_config_field_text(config, "version");
    size_t bytes = sizeof(*d) + config.len;
    d = s->store->bytes + bytes <= DEFINITION_BYTES_MAX ? calloc(1, sizeof(*d) + type.len + version.len) : NULL;
    if (!d)
        return NULL;
    char *text = (char *)(d + 1);
    d->digest = digest;
    d->bytes = (uint32_t)bytes;
    d->type = slice_keep(&text, type);
    /* "0.0.0" means no version (F-046). */
    d->version = version.len == 0 || slice_is(version, "0.0.0") ? SLICE_NONE : slice_keep(&text, version);
    if (map_put(&s->definition_by_digest, key_of(&d->digest), d) != BG_OK) {
        free(d);
        return NULL;
    }
    list_append(&s->definitions, &d->link);
    s->store->bytes += bytes;
    return d;
}

static void definition_unref(struct offer_service *s, struct definition *d)
{
    if (--d->refs > 0)
        return;
    if (s->cursor == &d->link)
        s->cursor = d->link.next;
    list_remove(&d->link);
    map_del(&s->definition_by_digest, key_of(&d->digest));
    s->store->bytes -= d->bytes;
    fun_config_unref(d->fc);
    free(d);
}

/* ---- lists ---- */

struct offer_list *offer_list_ref(struct offer_list *list)
{
    if (list)
        list->refs++;
    return list;
}

void offer_list_unref(struct offer_list *list)
{
    if (!list || --list->refs > 0)
        return;
    for (uint32_t i = 0; i < list->count; i++)
        definition_unref(list->service, list->items[i].definition);
    list->service->store->push_bytes -= list->push_bytes;
    list_remove(&list->link);
    buf_fini(&list->nodes);
    free(list->push);
    free(list);
}

void offer_list_keep_push(struct offer_list *list, struct kept_push *push, size_t bytes, struct slice version,
                          struct slice nodes)
{
    list->push = push;
    list->push_bytes = bytes;
    list->version = version;
    list->push_nodes = nodes;
    list->service->store->push_bytes += bytes;
}

/* Compares by request type, and then by version. If `version` is NULL, only the type is compared. */
static int compare_key(const struct definition *d, struct slice type, const struct slice *version)
{
    int order = slice_compare(d->type, type);
    return order || !version ? order : slice_compare(d->version, *version);
}

/* A binary search that returns the index of the first item for which compare_key() is at least `least`. With 0 that is
 * the first match, and with 1 the item after the last match. */
static uint32_t search(const struct offer_list *list, struct slice type, const struct slice *version, int least)
{
    uint32_t low = 0;
    for (uint32_t high = list->count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        if (compare_key(list->items[middle].definition, type, version) < least)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static const struct offer_item *find(const struct offer_list *list, struct slice type, const struct slice *version,
                                     uint32_t *count)
{
    *count = 0;
    if (!list)
        return NULL;
    uint32_t first = search(list, type, version, 0);
    *count = search(list, type, version, 1) - first;
    return list->items + first;
}

const struct offer_item *offer_list_find(const struct offer_list *list, struct slice type, uint32_t *count)
{
    return find(list, type, NULL, count);
}

const struct offer_item *offer_list_find_version(const struct offer_list *list, struct slice type, struct slice version,
                                                 uint32_t *count)
{
    return find(list, type, &version, count);
}

static struct slice nodes_at(const struct offer_list *list, uint32_t at)
{
    return slice_make(list->nodes.data + at + 4, get_be32(list->nodes.data + at));
}

struct slice offer_item_nodes(const struct offer_list *list, const struct offer_item *item)
{
    return item->nodes_at == OFFER_NAMES_SENDER ? SLICE_NONE : nodes_at(list, item->nodes_at);
}

bool offer_list_names(const struct offer_list *list, struct slice node)
{
    for (uint32_t at = 0; at < list->nodes.len; at += 4 + (uint32_t)nodes_at(list, at).len)
        if (nodes_term_has(nodes_at(list, at), node))
            return true;
    return false;
}

static void each_node(struct slice nodes, void (*fn)(void *ctx, struct slice node), void *ctx)
{
    struct term_reader r = term_reader(nodes);
    struct slice item;
    uint32_t n = 0;
    for (n = term_read_list(&r, &n) == BG_OK ? n : 0; n > 0 && term_skip(&r, &item) == BG_OK; n--)
        if (term_text(item, &item))
            fn(ctx, item);
}

void offer_list_each_node(const struct offer_list *list, void (*fn)(void *ctx, struct slice node), void *ctx)
{
    if (!list)
        return;
    for (uint32_t at = 0; at < list->nodes.len; at += 4 + (uint32_t)nodes_at(list, at).len)
        each_node(nodes_at(list, at), fn, ctx);
    each_node(list->push_nodes, fn, ctx);
}

static uint32_t keep_nodes(struct offer_list *list, struct slice nodes)
{
    uint8_t length[4];
    uint32_t at = 0;
    for (unsigned i = 0; i < NODES_COMPARED && at < list->nodes.len; i++) {
        if (slice_eq(nodes_at(list, at), nodes))
            return at;
        at += 4 + (uint32_t)nodes_at(list, at).len;
    }
    at = (uint32_t)list->nodes.len;
    put_be32(length, (uint32_t)nodes.len);
    buf_add(&list->nodes, length, sizeof(length));
    buf_add_slice(&list->nodes, nodes);
    return at;
}

/* ---- comparing ---- */

static uint64_t digest_of(struct slice config)
{
    struct slice nodes;
    struct slice last;
    bool has_list = fun_config_field(config, "nodes", &nodes) && count_nodes(nodes, &last) > 0;
    return digest_without(config, has_list ? nodes : SLICE_LIT(""));
}

/* For each request type, adds up the digests of its FunConfigs in the list, and subtracts the digests of those in
 * `configs`. A sum other than zero means a change. The sum is kept at the index of the type's first item. */
void offer_list_put_changed(const struct offer_list *list, struct slice configs, struct buf *out)
{
    uint64_t *differences = calloc(list->count + 1, sizeof(*differences));
    struct term_reader r = term_reader(configs);
    struct slice config;
    uint32_t left = 0;
    uint32_t count = 0;
    if (!differences) {
        out->failed = true;
        return;
    }
    for (const struct offer_item *item = list->items; item < list->items + list->count; item++)
        differences[offer_list_find(list, item->definition->type, &count) - list->items] += item->definition->digest;
    for (left = term_read_list(&r, &left) == BG_OK ? left : 0; left > 0 && term_skip(&r, &config) == BG_OK; left--) {
        const struct offer_item *first = offer_list_find(list, fun_config_field_text(config, "request_type"), &count);
        if (count > 0)
            differences[first - list->items] -= digest_of(config);
    }
    struct term_list_mark types = term_list_open(out);
    for (uint32_t i = 0; i < list->count; i++) {
        if (differences[i] != 0) {
            term_put_binary(out, list->items[i].definition->type);
            types.count++;
        }
    }
    term_list_close(out, &types);
    free(differences);
}

/* ---- reading ---- */

int offer_reader_begin(struct offer_reader *o, struct slice list)
{
    o->r = term_reader(list);
    if (term_read_list(&o->r, &o->left) != BG_OK)
        return BG_EINVAL;
    if (o->left > OFFER_LIST_MAX)
        return BG_ELIMIT;
    o->list = malloc(sizeof(*o->list) + o->left * sizeof(o->list->items[0]));
    if (!o->list)
        return BG_ENOMEM;
    *o->list = (struct offer_list){.service = o->service, .refs = 1, .release = 1, .digest = o->salt};
    o->list->push_nodes = SLICE_LIT("");
    list_init(&o->list->link);
    return BG_OK;
}

static void refuse(struct offer_reader *o, struct slice config, struct slice type, const struct fun_config_reasons *why)
{
    for (uint32_t i = 0; i < why->count; i++)
        o->refused_hash = o->refused_hash * 31 + hash_bytes(why->text[i], strlen(why->text[i]));
    o->refused_hash += hash_bytes(type.ptr, type.len);
    if (o->refused++ == 0) {
        slice_cstr(type, o->first_type, sizeof(o->first_type));
        slice_cstr(slice_str(why->text[0]), o->first_reason, sizeof(o->first_reason));
    }
    config_failed_record(o->service->store->failed, config, o->service->name, why, o->source,
                         o->source == CONFIG_PULL ? o->sender : SLICE_NONE, clock_wall_ms());
    metric_inc(o->service->store->metrics, METRIC_CONFIGS_FAILED);
}

/* Adds the reason for a forbidden MFA, in the form in which PhoenixGenApi prints the error of ConfigDb.add (S-071). The
 * MFA's arguments are left out, because they may hold secrets. */
static void mfa_reason(struct fun_config_reasons *why, const struct mfa *m)
{
    struct buf term = {.limit = FUN_CONFIG_REASON_MAX};
    struct buf text = {.limit = FUN_CONFIG_REASON_MAX};
    term_put_tuple(&term, 2);
    term_put_atom_slice(&term, m->module);
    term_put_atom_slice(&term, m->function);
    if (buf_ok(&term))
        term_inspect(buf_slice(&term), &text, FUN_CONFIG_REASON_MAX / 2);
    fun_config_reason(why, "mfa_not_allowed: %.*s", (int)text.len, text.data ? (const char *)text.data : "");
    buf_fini(&text);
    buf_fini(&term);
}

/* Validates one FunConfig, and adds the reasons for a refusal to *why. The module is checked first, because S-057
 * prescribes that order. */
static void judge(struct offer_reader *o, struct slice config, struct definition *d, struct fun_config_reasons *why)
{
    const struct offer_store *store = o->service->store;
    struct slice module;
    if (o->has_module && config_term_module(config, &module) && !o->has_module(o->ctx, module, why))
        return;
    if (!d->fc) {
        d->fc = fun_config_from_term(config, o->service->name, why);
        if (!d->fc)
            return;
        d->is_disabled = d->fc->disabled;
        d->fc->digest = d->digest;
        if (fun_config_set_origin(d->fc, o->sender) != BG_OK)
            fun_config_reason(why, "out of memory");
    }
    const struct mfa *forbidden = mfa_rules_refused(store->rules, d->fc);
    if (forbidden)
        mfa_reason(why, forbidden);
    else if (!config_db_get(store->db, o->service->name, d->type, d->version) && ++o->added > config_db_room(store->db))
        fun_config_reason(why, "the gateway's limit of functions, or of versions of one function, is reached");
    o->denied += why->count > 0;
}

/* Records in the list's flags how this FunConfig specifies its nodes. A function that is built into the gateway runs on
 * no node, so its list or nodes function is ignored. */
static void note_naming(struct offer_list *list, const struct offer_item *item)
{
    const struct fun_config *fc = item->definition->fc;
    if (item->is_refused)
        list->has_refused = true;
    else if (item->nodes_at == OFFER_NAMES_SENDER)
        list->names_sender = true;
    else if (fc->is_native)
        return;
    else if (fc->nodes_kind == NODES_LIST)
        list->names_nodes = true;
    else
        list->asks_for_nodes = true;
    if (!item->is_refused && fc->nodes_kind == NODES_MFA && !fun_config_names_connected(fc))
        list->calls_nodes_function = true;
}

static bool read_item(struct offer_reader *o, struct slice config)
{
    struct offer_list *list = o->list;
    struct fun_config_reasons why;
    struct slice nodes;
    struct slice last;
    why.count = 0;
    uint32_t named = fun_config_field(config, "nodes", &nodes) ? count_nodes(nodes, &last) : 0;
    nodes = named ? nodes : SLICE_LIT("");
    struct definition *d = definition_get(o->service, config, digest_without(config, nodes));
    if (!d)
        return false;
    d->refs++;
    offer_conflicts_note(o, config);
    judge(o, config, d, &why);
    if (why.count > 0)
        refuse(o, config, d->type, &why);
    o->stored += why.count == 0;
    bool names_sender = named == 1 && slice_eq(last, o->sender);
    list->items[list->count] = (struct offer_item){d, names_sender ? OFFER_NAMES_SENDER : keep_nodes(list, nodes),
                                                   (uint16_t)list->count, why.count > 0};
    note_naming(list, &list->items[list->count++]);
    const uint64_t parts[] = {d->digest, why.count > 0, names_sender ? 0 : hash_bytes(nodes.ptr, nodes.len)};
    list->release += hash_bytes(parts, 2 * sizeof(parts[0]));
    list->digest += hash_bytes(parts, sizeof(parts));
    return buf_ok(&list->nodes);
}

static int compare_items(const void *a, const void *b)
{
    const struct offer_item *x = a;
    const struct offer_item *y = b;
    int order = compare_key(x->definition, y->definition->type, &y->definition->version);
    return order ? order : x->position - y->position;
}

static bool is_partly_refused(const struct offer_list *list)
{
    for (const struct offer_item *item = list->items + 1; item < list->items + list->count; item++)
        if (item->is_refused != item[-1].is_refused && slice_eq(item->definition->type, item[-1].definition->type))
            return true;
    return false;
}

static bool end_with(struct offer_reader *o, struct offer_list *list)
{
    offer_list_unref(o->list);
    o->list = offer_list_ref(list);
    return true;
}

bool offer_reader_step(struct offer_reader *o, bool at_once)
{
    struct slice config;
    for (; o->left > 0 && (at_once || offer_store_may_work(o->service->store)); o->left--)
        if (term_skip(&o->r, &config) != BG_OK || !read_item(o, config))
            return end_with(o, NULL);
    if (o->left > 0)
        return false;
    list_each (known, struct offer_list, link, &o->service->lists) {
        if (known->digest == o->list->digest) {
            end_with(o, known);
            offer_conflicts_report(o, false);
            return true;
        }
    }
    qsort(o->list->items, o->list->count, sizeof(o->list->items[0]), compare_items);
    o->list->is_partly_refused = is_partly_refused(o->list);
    list_append(&o->service->lists, &o->list->link);
    offer_conflicts_report(o, true);
    return true;
}
