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

enum stop_signal {
    STOP_SIGNAL_FIRST,    /* It asks for a drain, which `ctl drain` may have begun already. */
    STOP_SIGNAL_REPEATED, /* within a second, as a start script passes on what a platform sends to all processes */
    STOP_SIGNAL_SECOND    /* It ends a drain at once. */
};

/* Notes a SIGTERM or SIGINT, and returns what it means (N-096). */
enum stop_signal process_note_stop_signal(void);
/* Call this when a drain is taken back. The next signal is then the first again. */
void process_forget_stop_signals(void);

#endif
