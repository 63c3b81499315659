/* shared_rig.h: a shared memory for tests, and child processes that stand for other workers. */
#ifndef BEAMGATE_SHARED_RIG_H
#define BEAMGATE_SHARED_RIG_H

#define _GNU_SOURCE /* memfd_create */
#include "unit.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "base/shared_memory.h"

static struct metrics metrics;
static struct shared_memory memory;

static inline int shared_setup(void **state)
{
    (void)state;
    memset(&metrics, 0, sizeof(metrics));
    log_set_level(LOG_ERROR);
    return shared_memory_open(&memory, memfd_create("test", 0), &metrics, NULL);
}

static inline int shared_teardown(void **state)
{
    (void)state;
    return close(memory.fd);
}

/* Runs prepare in a new member, and returns when that is done. The member then calls repeat, or sleeps, until it is
 * killed. It has a copy of all that the test has made so far. */
static inline pid_t other_worker(void (*prepare)(void), void (*repeat)(void))
{
    int ready[2];
    char byte = 0;
    assert_int_equal(pipe(ready), 0);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        assert_always(shared_memory_open(&memory, memory.fd, &metrics, NULL) == BG_OK);
        prepare();
        assert_always(write(ready[1], &byte, 1) == 1);
        for (;;)
            repeat ? repeat() : (void)pause();
    }
    close(ready[1]);
    assert_int_equal(read(ready[0], &byte, 1), 1);
    close(ready[0]);
    return pid;
}

/* Fails if the worker has ended by itself. */
static inline void kill_worker(pid_t pid)
{
    int status = 0;
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

#endif
