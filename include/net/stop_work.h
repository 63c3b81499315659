/*
 * stop_work.h: what the connections of a stopping gateway still have to do (P-4240). Each adds its part.
 *
 * Workers hear of a stop one after another. If one ends a session whose poll waits at another, Phoenix opens a new
 * session. The poll gets that 410 while its worker still serves, and 500 afterwards.
 */
#ifndef BEAMGATE_STOP_WORK_H
#define BEAMGATE_STOP_WORK_H

#include <stdbool.h>
#include <stdint.h>

struct stop_work {
    bool runs;            /* whether a client waits for the gateway or a node; if so, the rest may be incomplete */
    bool awaits_client;   /* whether a client has yet to read or send something; it may be slow, or have stalled */
    bool expects_poll;    /* whether a polling client has fetched all its messages, and has yet to ask again */
    uint64_t transferred; /* sum of the kernel's byte counts, which grows while such a client makes progress */
};

#endif
