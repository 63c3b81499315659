/* request_interrupt.h: the one way to end a request from outside (E-218). */
#ifndef BEAMGATE_REQUEST_INTERRUPT_H
#define BEAMGATE_REQUEST_INTERRUPT_H

#include "request_record.h"

/* Ends the request at once, whatever it waits for. Its client gets the failure, or no further frame if that is NULL.
 * A function that runs keeps its place (E-217). Nothing happens to a request that has ended, and a failure does not
 * replace a last answer that is on its way. */
void request_interrupt(struct gateway *gw, handle_t request, const struct failure *f);

#endif
