/*
 * facts.c: see facts.h. Ready, for load balancers, means that there is something to serve.
 *
 * Invariant: one part that is missing keeps nobody out who needs another one. What is ready stays so until it drains or
 * stands aside: a service that goes away later is away for every gateway, and its functions stay known.
 */
#include "ops/facts/facts.h"

#include <stdio.h>

#include "cluster/discovery/seen_nodes.h"

#define PATIENCE_US UINT64_C(10000000)

uint64_t facts_uptime_us(const struct facts *f)
{
    uint64_t now = clock_now_us();
    return now > f->started_us ? now - f->started_us : 0;
}

/* What does not fit is cut. */
static void add(char *text, size_t size, const char *before, struct slice more)
{
    size_t n = strlen(text);
    snprintf(text + n, size - n, "%s%.*s", n ? before : "", (int)more.len, more.ptr);
}

bool facts_patient(const struct facts *f)
{
    return clock_now_us() - f->started_us < PATIENCE_US;
}

static bool lacks_pages(const struct facts *f)
{
    bool lacks = false;
    for (uint32_t i = 0; f->pages && i < f->config->applications_count; i++)
        lacks = lacks || (hosted_is_available(f->hosted, i) && pages_are_lacking(f->pages, i));
    return lacks;
}

static bool has_ready_node(const struct facts *f)
{
    struct hosted_node n;
    for (size_t pos = 0; f->hosted && hosted_next_node(f->hosted, &pos, &n);)
        if (strcmp(n.state, "ready") == 0)
            return !lacks_pages(f);
    return false;
}

/* Services that are not required may be missing if another service or an application can be served. */
static bool has_services(const struct facts *f)
{
    const struct pull_progress p = config_puller_progress(f->puller);
    if (p.loaded == p.total)
        return true;
    return (p.loaded > 0 || has_ready_node(f)) && p.required == 0 && (p.untried == 0 || !facts_patient(f));
}

/* Where there is nothing but applications, one of their nodes has to take clients. */
static bool has_applications(const struct facts *f)
{
    return !f->hosted || f->config->services_count > 0 || has_ready_node(f);
}

const char *facts_stands_aside(const struct facts *f)
{
    const char *node;
    if (f->cluster && cluster_name_clash(f->cluster, &node) == NAME_TAKEN)
        return "another gateway has this one's name";
    return f->is_cut_off ? "cut off from the nodes" : NULL;
}

static bool can_serve(const struct facts *f)
{
    return (cluster_registered(f->cluster) || !facts_patient(f)) && has_services(f) && has_applications(f);
}

static bool is_ready(const struct facts *f)
{
    if (facts_stands_aside(f) || f->misses_logouts)
        return false;
    if (f->draining || f->ready)
        return !f->draining;
    return can_serve(f) && !f->is_dialling;
}

uint32_t facts_missing_services(const struct facts *f, char *text, size_t size)
{
    struct config_puller_status status;
    uint32_t missing = 0;
    for (size_t pos = 0; config_puller_next(f->puller, &pos, &status);) {
        if (status.node.len > 0 || status.config->start == PULL_PUSHED)
            continue;
        if (!missing)
            add(text, size, "; ", SLICE_LIT("missing:"));
        add(text, size, missing++ ? ", " : " ", status.config->service);
    }
    return missing;
}

struct unmatched {
    char *text;
    size_t size;
    uint32_t count;
    size_t list_at; /* where the patterns begin in text */
};

/* In the list each pattern follows a space. Several lists of nodes may have the same one. */
static bool is_listed(const char *list, const char *pattern)
{
    size_t n = strlen(pattern);
    for (const char *at = strchr(list, ' '); at; at = strchr(at + 1, ' '))
        if (strncmp(at + 1, pattern, n) == 0 && (at[n + 1] == ',' || at[n + 1] == '\0'))
            return true;
    return false;
}

static void add_unmatched(void *ctx, const struct node_set *set, const char *pattern)
{
    struct unmatched *u = ctx;
    (void)set;
    if (u->count > 0 && is_listed(u->text + u->list_at, pattern))
        return;
    if (u->count++ == 0) {
        add(u->text, u->size, "; ", SLICE_LIT("no connected node matches"));
        u->list_at = strlen(u->text);
    }
    add(u->text, u->size, u->count == 1 ? " " : ", ", slice_str(pattern));
}

/* A gateway may well be the only one. */
static void note_empty(void *ctx, const struct node_set *set, const char *pattern)
{
    (void)pattern;
    *(bool *)ctx |= set->count == 0 && strcmp(set->name, "node.gateways") != 0;
}

bool facts_lacks_nodes(const struct facts *f)
{
    bool lacks = hosted_unavailable(f->hosted) > 0;
    if (f->nodes)
        node_registry_unmatched(f->nodes, note_empty, &lacks);
    return lacks;
}

void facts_add_cause(const struct facts *f, char *reason, size_t size)
{
    struct missing_node m;
    if (!f->nodes || node_registry_unmatched(f->nodes, NULL, NULL) == 0)
        return;
    for (size_t pos = 0; cluster_next_missing(f->cluster, &pos, &m);) {
        if (m.doubts_cookie) {
            add(reason, size, "; ", SLICE_LIT("likely cause:"));
            add(reason, size, " ", m.node);
            add(reason, size, " ", SLICE_LIT("has another cookie"));
            return;
        }
    }
    const struct dist_link *l;
    for (uint32_t pos = 0; (l = cluster_next_link(f->cluster, &pos)) != NULL;) {
        struct slice node = dist_link_node(l);
        if (dist_link_is_hidden(l) && node_registry_is_visitor(f->nodes, node) && node_registry_fits(f->nodes, node)) {
            add(reason, size, "; ", node);
            add(reason, size, " ", SLICE_LIT("is hidden, and serves only if it is listed by its name or discovered"));
            return;
        }
    }
    const struct seen_node *refusing = seen_nodes_find_refusing(f->seen);
    if (refusing) {
        char cause[sizeof(refusing->address) + sizeof(refusing->refusal) + 64];
        snprintf(cause, sizeof(cause), "likely cause: the node at %s refuses the gateway (%s)", refusing->address,
                 refusing->refusal);
        add(reason, size, "; ", slice_str(cause));
    } else if (f->seen && f->seen->dns_fails)
        add(reason, size, "; ",
            SLICE_LIT("likely cause: a name of discovery.dns cannot be looked up, or has only SRV records"));
    else if (f->seen && f->seen->dns_answers && list_empty(&f->seen->all))
        add(reason, size, "; ", SLICE_LIT("likely cause: no node answers at the addresses of discovery.dns"));
}

static void put_reason(const struct facts *f, char *reason, size_t size)
{
    const struct pull_progress p = config_puller_progress(f->puller);
    snprintf(reason, size, "%s", f->draining ? "draining" : "");
    const char *aside = facts_stands_aside(f);
    if (aside)
        add(reason, size, "; ", slice_str(aside));
    if (f->misses_logouts)
        add(reason, size, "; ", SLICE_LIT("too many PubSubs to hear logouts: set pubsub.names"));
    if (!cluster_registered(f->cluster))
        add(reason, size, "; ", SLICE_LIT("not registered with epmd"));
    if (f->is_dialling && can_serve(f))
        add(reason, size, "; ", SLICE_LIT("still connecting to nodes"));
    if (hosted_unavailable(f->hosted) > 0)
        add(reason, size, "; ", SLICE_LIT("no node of an application is ready"));
    if (lacks_pages(f))
        add(reason, size, "; ", SLICE_LIT("no node of an application takes pages"));
    if (p.loaded < p.total) {
        char loaded[64];
        snprintf(loaded, sizeof(loaded), "%u of %u services loaded", p.loaded, p.total);
        add(reason, size, "; ", slice_str(loaded));
    }
    facts_missing_services(f, reason, size);
    if (f->nodes)
        node_registry_unmatched(f->nodes, add_unmatched, &(struct unmatched){reason, size, 0, 0});
}

bool facts_ready(const struct facts *f, char *reason, size_t size)
{
    if (reason)
        put_reason(f, reason, size);
    return is_ready(f);
}

bool facts_doubts_cookie(const struct facts *f, const struct node_set *nodes)
{
    struct missing_node m;
    for (size_t pos = 0; f->cluster && cluster_next_missing(f->cluster, &pos, &m);)
        if (m.doubts_cookie && node_set_find(nodes, m.node) < nodes->count)
            return true;
    return false;
}
