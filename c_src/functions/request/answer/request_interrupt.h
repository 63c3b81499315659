/* request_interrupt.h: the only way for code outside the pipeline to end a request early (E-218). */
#ifndef BEAMGATE_REQUEST_INTERRUPT_H
#define BEAMGATE_REQUEST_INTERRUPT_H

#include "../record/request_record.h"

/* Ends the request at once, whatever it waits for. The client is sent the failure f, or nothing more if f is NULL. If
 * the function is still running on a node, the call counts against the limits until it returns (E-217). Does nothing if
 * the request has already ended. If the final answer is already on its way, f does not replace it. */
void request_interrupt(struct gateway *gw, handle_t request, const struct failure *f);

#endif
