/*
 * crash_report.c: the handler of fatal signals. The heap may be damaged or locked, so nothing here allocates, and
 * neither does the log. Formatting and unwinding are still not formally safe in a handler. So the first line is written
 * before the stack is touched, and an alarm ends a report that hangs.
 *
 * A report has only places in the code. Registers and the faulting address are left out, since they may hold a client's
 * data.
 */
#include "crash_report.h"

#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "system/stack.h"

enum {
    HANDLER_STACK_BYTES = 128 * 1024,
    FRAMES_MAX = 64,
    FRAME_TEXT_BYTES = 48,
    REPORT_TIMEOUT_S = 2,
    LOG_WAIT_MS = 100,
    SIGNAL_EXIT_BASE = 128
};

static const struct {
    int number;
    const char *name;
} fatal_signals[] = {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"},   {SIGILL, "SIGILL"}, {SIGFPE, "SIGFPE"},
                     {SIGABRT, "SIGABRT"}, {SIGTRAP, "SIGTRAP"}, {SIGSYS, "SIGSYS"}};

/* The report under way. A fault of the unwinder finds here what is known so far. */
static struct {
    int signal;
    struct stack_frame frames[FRAMES_MAX];
    size_t count;
} report;

/* ---- the lines ---- */

static const char *signal_name(int number)
{
    for (size_t i = 0; i < ARRAY_SIZE(fatal_signals); i++)
        if (fatal_signals[i].number == number)
            return fatal_signals[i].name;
    return NULL;
}

/* Writes 0x1a2b for the program, libc.so.6+0x1a2b for a library, or "unknown". Returns the length. */
static size_t put_frame(char text[FRAME_TEXT_BYTES], struct stack_frame frame)
{
    if (frame.library)
        (void)snprintf(text, FRAME_TEXT_BYTES, "%.24s%s0x%zx", frame.library, frame.library[0] ? "+" : "",
                       frame.offset);
    else
        (void)snprintf(text, FRAME_TEXT_BYTES, "unknown");
    return strlen(text);
}

/* The log drops a line that finds no room, and these lines are worth a short wait. */
static void wait_for_log(void)
{
    (void)poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, LOG_WAIT_MS);
}

static void log_crash(struct stack_frame top)
{
    char at[FRAME_TEXT_BYTES];
    put_frame(at, top);
    wait_for_log();
    log_error("crash", "fatal signal", "signal=%s version=%s build_id=%s at=%s pid=%d hint=\"%s\"",
              signal_name(report.signal), BEAMGATE_VERSION, system_build_id(), at, (int)getpid(),
              "please report the lines with part=crash, as docs/troubleshooting.md describes");
}

static void log_stack(void)
{
    char text[FRAMES_MAX * FRAME_TEXT_BYTES];
    size_t len = 0;
    if (report.count == 0)
        return;
    for (size_t i = 0; i < report.count; i++) {
        len += put_frame(text + len, report.frames[i]);
        text[len++] = ' ';
    }
    wait_for_log();
    log_error("crash", "stack", "frames=\"%.*s\" pid=%d", (int)len - 1, text, (int)getpid());
}

static bool add_frame(struct stack_frame frame)
{
    if (report.count == FRAMES_MAX)
        return false;
    report.frames[report.count++] = frame;
    return true;
}

/* ---- the handlers ---- */

/* The handler takes the signal once, also from inside another handler of the same signal. */
static void handle_once(int number, void (*handler)(int))
{
    sigset_t one;
    sigemptyset(&one);
    sigaddset(&one, number);
    sigaction(number, &(struct sigaction){.sa_handler = handler, .sa_flags = SA_ONSTACK | SA_RESETHAND}, NULL);
    sigprocmask(SIG_UNBLOCK, &one, NULL);
}

/* Process 1 of a container survives a signal that it sends itself. */
static _Noreturn void end_by_signal(void)
{
    handle_once(report.signal, SIG_DFL);
    (void)raise(report.signal);
    _exit(SIGNAL_EXIT_BASE + report.signal);
}

static void on_timeout(int number)
{
    (void)number;
    end_by_signal();
}

static void on_damaged_stack(int number)
{
    (void)number;
    log_stack();
    end_by_signal();
}

/* A bad instruction runs again after the return, so that the kernel's log and a core dump show the fault itself. */
static void on_fatal_signal(int number, siginfo_t *info, void *context)
{
    report.signal = number;
    handle_once(SIGALRM, on_timeout);
    alarm(REPORT_TIMEOUT_S);
    log_crash(system_stack_top(context));
    handle_once(SIGSEGV, on_damaged_stack);
    system_stack_walk(info, context, add_frame);
    handle_once(SIGSEGV, SIG_DFL);
    log_stack();
    if (!system_is_fault(info))
        end_by_signal();
}

/* The handler has a stack of its own, since the crash may be an overflow of the usual one. */
void crash_report_install(void)
{
    static char handler_stack[HANDLER_STACK_BYTES];
    const struct sigaction ours = {.sa_sigaction = on_fatal_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESETHAND};
    stack_t present;
    system_stack_prepare();
    tzset(); /* The time of the log's first line would otherwise allocate. */
    if (sigaltstack(NULL, &present) == 0 && (present.ss_flags & SS_DISABLE))
        sigaltstack(&(stack_t){.ss_sp = handler_stack, .ss_size = sizeof(handler_stack)}, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(fatal_signals); i++) {
        struct sigaction other;
        sigaction(fatal_signals[i].number, NULL, &other);
        if (other.sa_handler == SIG_DFL || other.sa_handler == SIG_IGN)
            sigaction(fatal_signals[i].number, &ours, NULL);
    }
}
