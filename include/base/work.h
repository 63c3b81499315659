/* work.h: a piece of work in flight that is no process, as its part describes it for Observer (O-2704). */
#ifndef BEAMGATE_WORK_H
#define BEAMGATE_WORK_H

#include "base/slots.h"

enum work_kind { WORK_PAGE, WORK_CALL, WORK_CHANNEL, WORK_KINDS };

/* The slices are valid during the call that gets it. */
struct work {
    enum work_kind kind;
    handle_t id;       /* unique among its kind */
    handle_t parent;   /* the process that it belongs to, or HANDLE_NONE */
    uint64_t begun_us; /* 0 if unknown */
    struct slice name; /* such as "GET /basket/7", "shop/checkout" or "MyAppWeb.CartLive" */
    struct slice peer; /* the client's address, or empty */
    struct slice node; /* empty while it is on none */
};

typedef void work_fn(void *ctx, const struct work *w);

#endif
