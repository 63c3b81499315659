/* sim_inside_backlog.c: see sim_inside.h. */
#include "sim_inside.h"

#include "c_src/functions/request/answer/request_backlog.c" /* NOLINT(bugprone-suspicious-include) */

bool inside_backlog_timer_runs(const struct gateway *gw)
{
    return timer_armed(&gw->backlogs->timer);
}
