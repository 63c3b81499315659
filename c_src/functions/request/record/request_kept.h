/* request_kept.h: how long a request keeps its payload and its arguments, which count against max_kept_bytes. */
#ifndef BEAMGATE_REQUEST_KEPT_H
#define BEAMGATE_REQUEST_KEPT_H

#include "request_record.h"

/* Gives back the unused memory of its texts and its arguments. Slices of them are not valid afterwards. */
void kept_fit(struct request *r);
/* Drops the payload, and what a hook has put in its place. Without memory it keeps them. */
void kept_forget_payload(struct request *r);
/* Drops what is large and no other call can need, once the call of its last round has been sent. */
void kept_note_last_round(struct request *r);

#endif
