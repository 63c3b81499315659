/* posix_stack.c: the portable form of stack.h. macOS writes its own report of a crash, which has the stack. */
#include "system/stack.h"

void system_stack_prepare(void)
{
}

const char *system_build_id(void)
{
    return NULL;
}

/* The caller then raises the signal again, which ends the process after a fault too. */
bool system_is_fault(const siginfo_t *info)
{
    (void)info;
    return false;
}

struct stack_frame system_stack_top(const void *context)
{
    (void)context;
    return (struct stack_frame){0};
}

void system_stack_walk(const siginfo_t *info, void *context, stack_frame_fn *fn)
{
    (void)info, (void)context, (void)fn;
}
