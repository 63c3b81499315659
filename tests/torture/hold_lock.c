/*
 * hold_lock.c: stands for a worker that has stopped inside a shared table. It holds the table's lock until its standard
 * input ends. Usage: hold_lock SHARED_FILE keys|sticky
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/shared_memory.h"

/* A table begins with its lock. */
int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    enum shared_region region = strcmp(argv[2], "keys") == 0 ? SHARED_IDEMPOTENCY : SHARED_STICKY;
    pthread_mutex_t *lock = mmap(NULL, sizeof(pthread_mutex_t), PROT_READ | PROT_WRITE, MAP_SHARED,
                                 open(argv[1], O_RDWR | O_CLOEXEC), (off_t)(SHARED_REGION_BYTES * region));
    if (lock == MAP_FAILED || pthread_mutex_lock(lock) != 0 || puts("locked") < 0 || fflush(stdout) != 0)
        return 1;
    (void)getchar();
    return pthread_mutex_unlock(lock);
}
