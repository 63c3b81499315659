/*
 * sim_edge.c: see sim_edge.h. What other parts of the gateway call of edge.c.
 */
#include "sim_edge.h"

struct fanout *edge_fanout(struct edge *ed)
{
    return &ed->phoenix.fanout;
}

void edge_watch_channels(struct edge *ed, const struct channel_watch *w)
{
    ed->phoenix.watch[ed->phoenix.watches++] = w;
}

struct client_ops edge_client_ops(struct edge *ed)
{
    return ed->clients.session ? ed->clients : phoenix_client_ops(&ed->phoenix);
}
