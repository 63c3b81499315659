/*
 * node_probe.c: learns a node's name from the start of a handshake. cluster.c passes on the events of every link that
 * belongs to a probe. Such a link has no node name, so TLS checks the certificate's authority but not its host; the
 * attempt that follows checks both.
 */
#include "cluster/dist/node_probe.h"

#include "cluster_internal.h"

void node_probe_cancel(struct node_probe *probe)
{
    struct dist_link *l = probe->link;
    if (!l)
        return;
    list_remove(&probe->item);
    probe->link = NULL;
    l->probe = NULL;
    dist_link_close(l, "the probe has ended");
}

void probe_failed(struct node_probe *probe, const char *why)
{
    node_probe_cancel(probe);
    probe->fn(probe, &(struct probe_result){.why = why});
}

void probe_refused(struct node_probe *probe, const char *why)
{
    node_probe_cancel(probe);
    probe->fn(probe, &(struct probe_result){.why = why, .is_refused = true});
}

/* A closed link keeps its handshake until the end of the loop's turn. */
void probe_named(struct node_probe *probe)
{
    const struct dist_handshake *hs = probe->link->hs;
    node_probe_cancel(probe);
    probe->fn(probe, &(struct probe_result){.node = hs->peer, .creation = hs->peer_creation});
}

void node_probe_begin(struct cluster *c, struct node_probe *probe, const struct sockaddr *address)
{
    struct dist_link *l = dist_link_new(&c->host, true);
    if (!l) {
        probe_failed(probe, "out of memory");
        return;
    }
    l->probe = probe;
    probe->link = l;
    list_append(&c->probes, &probe->item);
    dist_link_deadline(l, cluster_patience_us(c) / 2);
    int status = dist_link_connect(l, "", address);
    if (status != 0)
        probe_failed(probe, dist_dial_why(status));
}

void probes_cancel(struct cluster *c)
{
    while (!list_empty(&c->probes))
        node_probe_cancel(container_of(c->probes.next, struct node_probe, item));
}
