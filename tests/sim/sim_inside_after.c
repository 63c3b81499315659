/* sim_inside_after.c: see sim_inside.h. */
#include "sim_inside.h"

#include "c_src/functions/request/answer/request_after.c" /* NOLINT(bugprone-suspicious-include) */

const struct list *inside_after_hooks(const struct gateway *gw)
{
    return &gw->after_hooks->running;
}

const struct lasting *inside_after_quota(const struct gateway *gw)
{
    return &gw->after_hooks->alone;
}
