/* background_call.c: see background_call.h. It only marks the calls, which call_drain.c then leaves out. */
#include "cluster/otp/background_call.h"

#include "remote_call_internal.h"

static handle_t commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct remote_calls *rc = ((struct way_ctx *)ctx)->calls;
    rc->open->is_background = true;
    return remote_call_commit(rc, timeout_us, done, owner, tag);
}

struct call_ops background_call_ops(struct remote_calls *rc, enum call_way way)
{
    struct call_ops ops = remote_calls_ops(rc, way);
    ops.commit = commit;
    return ops;
}
