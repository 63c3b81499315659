/* request_id.c: see request_id.h. */
#include "functions/request/request_id.h"

#include "request_record.h"

struct slice request_id_find(const struct gateway *gw, handle_t request)
{
    const struct request *r = request_find(gw, request);
    return r ? request_text(r, r->request_id) : SLICE_LIT("");
}
