/* messaging_health.c: see messaging_health.h. */
#include "messaging_health.h"

void check_relay_guard(const struct server *s, struct health *h)
{
    if (s->config->relay_groups.client_functions_count == 0 && config_db_offers_relay(s->db))
        health_error(h, SLICE_NONE,
                     "A FunConfig offers handle_relay, whose calls fail until relay_groups.client_functions names a "
                     "function. Set it to [leave_group, group_info], and restart the gateway.");
}

void check_logouts(const struct server *s, struct health *h)
{
    if (s->facts.misses_logouts)
        health_error(h, SLICE_NONE,
                     "The nodes have too many PubSubs, so logouts may not close their sockets, and the gateway is not "
                     "ready. Name your endpoint's PubSub in pubsub.names, and restart the gateway.");
}
