/*
 * presence_text.c: see presence_text.h.
 */
#include "messaging/presence/presence_text.h"

#include <stdlib.h>

#include "codec/json.h"
#include "codec/term_pairs.h"

static int by_key(const void *a, const void *b)
{
    const struct presence *p = *(struct presence *const *)a, *q = *(struct presence *const *)b;
    return slice_compare(p->key, q->key);
}

void presence_sort(struct presence **all, uint32_t n)
{
    if (n > 1)
        qsort(all, n, sizeof(struct presence *), by_key);
}

/* One behind the last with the key of all[i]. */
static uint32_t end_of_key(struct presence *const *all, uint32_t n, uint32_t i)
{
    uint32_t end = i + 1;
    while (end < n && slice_eq(all[end]->key, all[i]->key))
        end++;
    return end;
}

void presence_put_json(struct presence *const *all, uint32_t n, struct buf *out)
{
    buf_putc(out, '{');
    for (uint32_t i = 0, end; i < n; i = end) {
        end = end_of_key(all, n, i);
        if (i)
            buf_putc(out, ',');
        buf_add_slice(out, all[i]->key);
        buf_puts(out, ":{\"metas\":[");
        for (uint32_t k = i; k < end; k++) {
            if (k > i)
                buf_putc(out, ',');
            buf_add_slice(out, all[k]->meta);
        }
        buf_putc(out, ']');
        buf_add_slice(out, buf_slice(&all[i]->extra));
        buf_putc(out, '}');
    }
    buf_putc(out, '}');
}

static int compare_who(const struct presence_change *a, const struct presence_change *b)
{
    int order = slice_compare(a->who->key, b->who->key);
    return order ? order : slice_compare(a->who->meta, b->who->meta);
}

static int by_who_newest_first(const void *a, const void *b)
{
    const struct presence_change *p = *(const struct presence_change *const *)a, *q = *(const struct presence_change *const *)b;
    int order = compare_who(p, q);
    return order ? order : (p < q) - (p > q);
}

/* A change is outdated when a join of the same presence follows it. */
static void find_outdated(const struct presence_change *all, uint32_t n, bool *outdated)
{
    const struct presence_change *sorted[PRESENCE_CHANGES_MAX], *join = NULL;
    for (uint32_t i = 0; i < n; i++)
        sorted[i] = &all[i];
    if (n > 1)
        qsort(sorted, n, sizeof(const struct presence_change *), by_who_newest_first);
    for (uint32_t i = 0; i < n; i++) {
        outdated[sorted[i] - all] = join && compare_who(join, sorted[i]) == 0;
        join = sorted[i]->joined ? sorted[i] : join;
    }
}

void presence_put_diff(const struct presence_change *all, uint32_t n, struct buf *out)
{
    struct presence *joins[PRESENCE_CHANGES_MAX], *leaves[PRESENCE_CHANGES_MAX];
    bool outdated[PRESENCE_CHANGES_MAX] = {false};
    uint32_t joined = 0, left = 0;
    assert_always(n <= PRESENCE_CHANGES_MAX);
    find_outdated(all, n, outdated);
    for (uint32_t i = 0; i < n; i++)
        if (!outdated[i])
            *(all[i].joined ? &joins[joined++] : &leaves[left++]) = all[i].who;
    presence_sort(joins, joined);
    presence_sort(leaves, left);
    buf_puts(out, "{\"joins\":");
    presence_put_json(joins, joined, out);
    buf_puts(out, ",\"leaves\":");
    presence_put_json(leaves, left, out);
    buf_putc(out, '}');
}

/* The last of {Pid, Topic, Key, Meta}. */
static struct slice meta_term(const struct presence *p)
{
    struct term_reader t = term_reader(p->value);
    struct slice element = SLICE_NONE;
    uint32_t n;
    if (term_read_tuple(&t, &n) == BG_OK)
        while (!term_at_end(&t) && term_skip(&t, &element) == BG_OK)
            continue;
    return element;
}

void presence_put_term(struct presence *const *all, uint32_t n, struct buf *out)
{
    struct buf room = {0};
    struct term_list_mark map = term_map_open(out);
    for (uint32_t i = 0, end; i < n; i = end, map.count++) {
        end = end_of_key(all, n, i);
        term_put_binary(out, json_string_in(all[i]->key, &room));
        term_put_map(out, 1);
        pair_key(out, "metas");
        term_put_list(out, end - i);
        for (uint32_t k = i; k < end; k++)
            term_put_raw(out, meta_term(all[k]));
        term_put_nil(out);
    }
    term_map_close(out, &map);
    out->failed = out->failed || !buf_ok(&room);
    buf_fini(&room);
}

/* The first with that key; n: there is none. */
static uint32_t find_key(struct presence *const *all, uint32_t n, struct slice key)
{
    uint32_t low = 0, high = n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (slice_compare(all[middle]->key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < n && slice_eq(all[low]->key, key) ? low : n;
}

/* An entry's members but metas, each behind a comma. */
static void put_extra(struct slice entry, struct buf *out)
{
    struct json_iter it;
    struct slice key, value;
    for (json_iter_init(&it, entry); json_iter_next(&it, &key, &value);) {
        if (json_string_is(key, SLICE_LIT("metas")))
            continue;
        buf_putc(out, ',');
        buf_add_slice(out, key);
        buf_putc(out, ':');
        buf_add_slice(out, value);
    }
}

bool presence_take_fetched(struct presence *const *all, uint32_t n, struct slice json)
{
    struct json_reader r = json_reader(json);
    struct buf extra = {0};
    struct json_iter it;
    struct slice entries, key, entry;
    bool ok = json_value(&r, &json_limits_checked, &entries, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK &&
              json_kind(entries) == JSON_OBJECT;
    if (ok)
        json_iter_init(&it, entries);
    while (ok && json_iter_next(&it, &key, &entry)) {
        uint32_t i = find_key(all, n, key), end = i < n ? end_of_key(all, n, i) : n;
        ok = json_kind(entry) == JSON_OBJECT;
        buf_reset(&extra);
        put_extra(entry, &extra);
        for (; ok && i < end; i++)
            presence_extra(all[i], buf_slice(&extra));
    }
    buf_fini(&extra);
    return ok;
}
