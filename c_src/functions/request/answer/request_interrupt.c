/* request_interrupt.c: see request_interrupt.h. */
#include "request_interrupt.h"

#include "request_answer.h"
#include "request_lifecycle.h"

void request_interrupt(struct gateway *gw, handle_t request, const struct failure *f)
{
    struct request *r = request_find(gw, request);
    if (!r || request_is(r, REQUEST_ABANDONED))
        return;
    if (!f)
        request_finish(r);
    else if (!request_is(r, REQUEST_ANSWERING))
        finish_at_once(r, f);
}
