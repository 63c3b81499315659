/* process_setup.h: keeps the settings that the process has inherited from ending it without a reason. */
#ifndef BEAMGATE_PROCESS_SETUP_H
#define BEAMGATE_PROCESS_SETUP_H

#include "base/base.h"

/* Opens /dev/null for missing standard descriptors, and makes a write beyond the limit on file sizes an error instead
 * of a signal. It also gives OpenSSL its allocator, so it is called before anything is opened or OpenSSL is used. */
void process_prepare(void);
/* Under a limit on address space, starts libuv's pool of threads, which would abort the process if it found no room
 * later. Returns BG_OK, or BG_ESYS with a text. */
int process_start_threads(struct err *e) MUST_CHECK;
/* Notes a SIGTERM or SIGINT. Returns true if it only repeats the first one, within a second: a start script passes on
 * the signal that a platform sends to all processes. */
bool process_signal_repeats(void);

#endif
