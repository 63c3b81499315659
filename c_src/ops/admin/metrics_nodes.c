/* metrics_nodes.c: the families of the metrics page that have a series for each node of an application (O-164). */
#include <stdio.h>

#include "metrics_page.h"

enum family { PAGES, PAGE_FAILURES, PAGES_IN_FLIGHT, SOCKET_ATTEMPTS, SOCKET_FAILURES, CLIENTS, AVOIDED, FAMILIES };

static const struct {
    enum exposed_as type;
    const char *name, *help;
} families[FAMILIES] = {
    [PAGES] = {EXPOSED_HISTOGRAM, "node_page_duration_seconds", "pages on a node, to the head of their response"},
    [PAGE_FAILURES] = {EXPOSED_COUNTER, "node_page_failures_total", "pages that got 5xx, broke off or were late"},
    [PAGES_IN_FLIGHT] = {EXPOSED_GAUGE, "node_pages_in_flight", "pages in flight on a node"},
    [SOCKET_ATTEMPTS] = {EXPOSED_COUNTER, "node_socket_attempts_total", "connects and first joins on a node"},
    [SOCKET_FAILURES] = {EXPOSED_COUNTER, "node_socket_failures_total", "connects and first joins that failed"},
    [CLIENTS] = {EXPOSED_GAUGE, "node_clients", "clients whose socket is on a node"},
    [AVOIDED] = {EXPOSED_GAUGE, "node_avoided", "processes that avoid a node because it fails"},
};

static void put_node(struct metrics_page *p, enum family family, const struct hosted_node *n)
{
    const struct slice name = slice_str(families[family].name);
    const uint64_t values[FAMILIES] = {
        [PAGE_FAILURES] = n->traffic->page_failures,
        [PAGES_IN_FLIGHT] = pages_in_flight_on(p->f->pages, n->application, n->name),
        [SOCKET_ATTEMPTS] = n->traffic->socket_attempts,
        [SOCKET_FAILURES] = n->traffic->socket_failures,
        [CLIENTS] = n->clients,
        [AVOIDED] = n->avoided_percent > 0,
    };
    char application[16];
    (void)snprintf(application, sizeof(application), "%u", n->application);
    buf_reset(&p->labels);
    exposition_label(&p->labels, "application", slice_str(application));
    exposition_label(&p->labels, "node", n->name);
    if (family == PAGES)
        exposition_histogram(&p->x, name, buf_slice(&p->labels), &n->traffic->pages);
    else
        exposition_number(&p->x, name, buf_slice(&p->labels), values[family]);
}

/* A family is written in one step, because the nodes may change their places between two turns of the loop. */
bool metrics_put_application_nodes(struct metrics_page *p)
{
    enum { NODES_MAX = 200 };
    enum family family = (enum family)p->at++;
    struct hosted_node n;
    if (!p->f->hosted || family == FAMILIES)
        return false;
    exposition_family(&p->x, families[family].type, slice_str(families[family].name), families[family].help);
    for (size_t pos = 0; pos < NODES_MAX && hosted_next_node(p->f->hosted, &pos, &n);)
        put_node(p, family, &n);
    return true;
}
