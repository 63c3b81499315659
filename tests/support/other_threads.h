/* other_threads.h: lets a test wait for detached threads. Valgrind reports one that outlives the program as a leak. */
#ifndef BEAMGATE_OTHER_THREADS_H
#define BEAMGATE_OTHER_THREADS_H

#include "unit.h"

#include <dirent.h>

/* Tells whether the program has a thread beside the caller's. */
static inline bool has_other_threads(void)
{
    DIR *tasks = opendir("/proc/self/task");
    unsigned threads = 0;
    assert_non_null(tasks);
    for (const struct dirent *task = readdir(tasks); task; task = readdir(tasks))
        if (task->d_name[0] != '.')
            threads++;
    closedir(tasks);
    return threads > (getenv("UNDER_EMULATOR") ? 2 : 1); /* qemu has a thread of its own. */
}

#endif
