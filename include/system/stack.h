/* stack.h: what the report of a crash needs beyond POSIX. The portable form knows no build id and no frames. */
#ifndef BEAMGATE_SYSTEM_STACK_H
#define BEAMGATE_SYSTEM_STACK_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>

/* A place in the code. An address outside all known code could be any data, so it is not kept. */
struct stack_frame {
    const char *library; /* the file's name; "" for the program, and NULL if the place is not known */
    size_t offset;       /* the address as addr2line takes it for that file */
};

/* Takes the next frame. Returns false to end the walk. */
typedef bool stack_frame_fn(struct stack_frame frame);

/* Notes where the program and its libraries lie, and loads the unwinder. It is called once, before there are threads.
 * The other functions allocate nothing, so a signal's handler may call them, with its own info and context. */
void system_stack_prepare(void);
/* Returns the program's build id in hexadecimal digits, or NULL. */
const char *system_build_id(void);
/* Returns whether the signal will come again when its handler returns, because an instruction has caused it. */
bool system_is_fault(const siginfo_t *info);
/* Returns the place that the signal has interrupted. */
struct stack_frame system_stack_top(const void *context);
/* Calls fn for that place and for each of its callers, or never if there is no unwinder. On a damaged stack, the walk
 * may itself fault or hang. */
void system_stack_walk(const siginfo_t *info, void *context, stack_frame_fn *fn);

#endif
