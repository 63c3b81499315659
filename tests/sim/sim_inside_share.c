/* sim_inside_share.c: see sim_inside.h. */
#include "sim_inside.h"

#include "c_src/functions/request/quotas/request_share.c" /* NOLINT(bugprone-suspicious-include) */

struct shares_view inside_shares(const struct gateway *gw)
{
    const struct shares *all = gw->shares;
    struct shares_view v = {.in_flight = all->in_flight, .kept = all->kept, .queued = all->queued};
    for (int i = 0; i < POOL_KINDS; i++)
        v.pools[i] = (struct pool_view){all->pools[i].places, all->pools[i].room, &all->pools[i].queue};
    return v;
}
