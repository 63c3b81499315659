/*
 * sim_edge.c: see sim_edge.h. What other parts of the gateway call of edge.c.
 */
#include "sim_edge.h"

void socket_config_default(struct socket_config *c)
{
    *c = (struct socket_config){.path = "/socket", .max_channels = 100, .max_frame_bytes = 10000000, .max_topic_bytes = 1024};
}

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
