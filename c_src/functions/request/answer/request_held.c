/* request_held.c: see request_held.h. A held value counts against the memory quota of the request's client. */
#include "request_held.h"

#include "../quotas/request_share.h"
#include "request_large.h"

bool held_keep_large(struct request *r, enum held_kind kind, struct slice bytes)
{
    assert_always(!answer_is_held(r));
    if (!asker_fits(r->asker, &r->gw->kept, bytes.len) || !large_keep(r, bytes))
        return false;
    r->held.kind = kind;
    share_weigh(r);
    return true;
}

bool held_keep(struct request *r, enum held_kind kind, struct slice bytes)
{
    assert_always(!answer_is_held(r));
    if (large_is(r->gw, bytes) && held_keep_large(r, kind, bytes))
        return true;
    if (!asker_fits(r->asker, &r->gw->kept, bytes.len))
        return false;
    /* Reserve one byte more, so that even an empty value has an address. A Response whose error pointer is NULL counts
     * as a success, so an error with an empty text would otherwise turn into one. */
    if (!buf_reserve(&r->held.bytes, bytes.len + 1)) {
        buf_fini(&r->held.bytes);
        return false;
    }
    buf_add_slice(&r->held.bytes, bytes);
    r->held.kind = kind;
    share_weigh(r);
    return true;
}

bool held_keep_response(struct request *r, const struct response *resp)
{
    if (!resp->error.ptr)
        return held_keep(r, HELD_RESULT, resp->result_term);
    r->held.failure = resp->failure;
    r->held.can_retry = resp->can_retry;
    return held_keep(r, HELD_ERROR, resp->error);
}

struct slice held_value(const struct request *r)
{
    return r->large ? large_value(r) : buf_slice(&r->held.bytes);
}

struct response held_response(const struct request *r)
{
    if (r->held.kind == HELD_RESULT)
        return (struct response){.result_term = held_value(r)};
    return (struct response){.error = held_value(r), .can_retry = r->held.can_retry, .failure = r->held.failure};
}

void held_forget(struct request *r)
{
    r->held.kind = HELD_NOTHING;
    buf_fini(&r->held.bytes);
    large_forget(r);
    share_weigh(r);
}
