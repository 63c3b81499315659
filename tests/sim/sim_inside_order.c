/* sim_inside_order.c: see sim_inside.h. */
#include "sim_inside.h"

#include "c_src/functions/request/quotas/channel_order.c" /* NOLINT(bugprone-suspicious-include) */

struct list *inside_lines(const struct gateway *gw)
{
    return &gw->lines->open;
}
