/* request_stages.h: the way back into the state machine of request.c. */
#ifndef BEAMGATE_REQUEST_STAGES_H
#define BEAMGATE_REQUEST_STAGES_H

#include "record/request_record.h"

/* Resumes a request whose stage has waited. It is request.go_on until the call begins. */
go_on_fn request_resume;

/* These create and free gateway.names. */
bool stages_init(struct gateway *gw) MUST_CHECK;
void stages_fini(struct gateway *gw);

#endif
