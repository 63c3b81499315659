/* request_kept.c: see request_kept.h. */
#include "request_kept.h"

#include <stdlib.h>

#include "../checks/request_hook.h"
#include "../nodes/request_choice.h"
#include "../quotas/request_share.h"

/* A call up to this size always keeps its payload. That is cheap: with the default limits, all acknowledged calls of
 * this size together use at most 1/32 of max_kept_bytes. */
enum { SMALL_CALL_BYTES = 8192 };

static void fit(struct buf *b)
{
    uint8_t *data = b->cap > REQUEST_KEEP_BYTES && b->len > 0 ? realloc(b->data, b->len) : NULL;
    if (!data)
        return;
    b->data = data;
    b->cap = b->len;
}

void kept_fit(struct request *r)
{
    fit(&r->text);
    fit(&r->args);
}

void kept_forget_payload(struct request *r)
{
    struct buf rest;
    if (!buf_ok(&r->text))
        return;
    buf_init(&rest, 0);
    buf_add(&rest, r->text.data, r->payload.at);
    if (!buf_ok(&rest)) {
        buf_fini(&rest);
        return;
    }
    buf_fini(&r->text);
    r->text = rest;
    r->payload.len = 0;
    hook_forget(r);
}

/* Returns whether an acknowledged call keeps its payload after it has been sent. The node may turn out not to accept
 * the call, and the payload is then needed to choose another node (E-216). It is given up only when memory is short. */
static bool should_keep_payload(const struct request *r)
{
    bool is_small = r->text.len + r->args.len <= SMALL_CALL_BYTES;
    /* The threshold is a quarter, because one client may use only half of the memory, and still needs room for its next
     * call or result. */
    bool is_memory_ample = r->gw->kept.used < r->gw->o.set.max_kept_bytes / 4;
    return is_small || is_memory_ample || choice_is_in_doubt(r);
}

void kept_note_last_round(struct request *r)
{
    bool may_renew = r->progress.is_acknowledged && !request_has_stream(r) && r->payload.len > 0;
    if (may_renew ? should_keep_payload(r) : r->args.cap <= REQUEST_KEEP_BYTES)
        return;
    if (may_renew)
        kept_forget_payload(r);
    if (r->route.next == r->route.count) {
        buf_shrink(&r->args, REQUEST_KEEP_BYTES);
        r->has_dropped_args = true;
    }
    share_weigh(r);
}
