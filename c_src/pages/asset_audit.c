/*
 * asset_audit.c: asks the nodes whether they still have the digested files that are kept (U-2451).
 *
 * Once its node has left, a deleted file cannot be told from an asset of an earlier version. So the question must not
 * wait for a visitor.
 */
#include "pages_internal.h"

enum {
    PACE_US = 100000,  /* least time between two requests */
    IDLE_US = 1000000, /* wait while no answer has its turn */
    PASSED_MAX = 256   /* answers that are passed over in one turn */
};

/* Without its origin, any node is asked until one says whether it has the file. */
static struct page_node *node_for(const struct pages *all, const struct asset_audit *audit)
{
    struct page_node *other = NULL;
    list_each (n, struct page_node, of_app, &all->apps[audit->application].nodes) {
        if (n->identity == audit->origin && page_node_is_ready(n))
            return n;
        if (!audit->is_former && !n->reloads_code && page_node_is_sound(n))
            other = n;
    }
    return other;
}

void asset_probe_end(struct asset_probe *probe, unsigned status, struct slice lines)
{
    probe->audit.key = buf_slice(&probe->key);
    if (status)
        asset_audited(probe->all->assets, &probe->audit, probe->node, status, asset_is_immutable(&probe->head, lines));
    buf_fini(&probe->key);
    buf_fini(&probe->head.text);
    probe->all = NULL;
}

/* The key's x-forwarded-host has passed the filter before. The address is nobody's, so that it opens no guard. */
static bool make_head(struct pages *all, struct slice key, struct page_head *to)
{
    struct client_source from = {.text = "0.0.0.0", .forwarded = true};
    struct http_head h;
    struct err e;
    size_t used;
    buf_reset(&all->text);
    from.tls = asset_audit_put_request(all->assets, key, &all->text);
    from.local_port = from.tls ? 443 : 80;
    if (!buf_ok(&all->text) || http_head_parse(buf_slice(&all->text), &h, &used, &e) != BG_OK ||
        !page_head_make(to, &h, &from, NULL, false))
        return false;
    /* These lines go only to an endpoint's own port. */
    buf_printf(&to->text, "x-forwarded-for: %s\r\nx-forwarded-proto: %s\r\n", from.text, from.tls ? "https" : "http");
    return buf_ok(&to->text);
}

/* Nodes that keep all probes waiting cannot report anything, so the answer then loses only its turn. */
static void begin_probe(struct pages *all, struct page_node *n, const struct asset_audit *audit)
{
    struct asset_probe *probe = all->probes;
    while (probe < all->probes + ASSET_PROBES && probe->all)
        probe++;
    if (probe == all->probes + ASSET_PROBES)
        return;
    *probe = (struct asset_probe){.all = all, .audit = *audit, .node = n->identity};
    buf_add_slice(&probe->key, audit->key);
    if (!buf_ok(&probe->key) || !make_head(all, audit->key, &probe->head) || !pool_probe(n, probe))
        asset_probe_end(probe, 0, SLICE_NONE);
}

static void on_turn(struct timer *t)
{
    struct pages *all = container_of(t, struct pages, audits);
    struct asset_audit audit;
    struct page_node *n = NULL;
    unsigned taken = 0;
    for (; !n && taken < PASSED_MAX && asset_audit_next(all->assets, &audit); taken++)
        if (audit.key.len && (n = node_for(all, &audit)))
            begin_probe(all, n, &audit);
    if (asset_cache_has_audits(all->assets))
        timer_arm_in(all->o.timers, t, taken ? PACE_US : IDLE_US);
}

void asset_audits_start(struct pages *all)
{
    all->audits.fn = on_turn;
    if (!timer_armed(&all->audits) && asset_cache_has_audits(all->assets))
        timer_arm_in(all->o.timers, &all->audits, IDLE_US);
}
