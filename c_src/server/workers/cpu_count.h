/* cpu_count.h: how many cores this process may keep busy, for `workers: auto`. */
#ifndef BEAMGATE_CPU_COUNT_H
#define BEAMGATE_CPU_COUNT_H

#include <stdint.h>

/* Returns the smallest CPU quota of the control groups in membership and of their ancestors, in cores and rounded up,
 * or UINT32_MAX without one. membership is a file like /proc/self/cgroup, root a directory like /sys/fs/cgroup. */
uint32_t cpu_quota(const char *membership, const char *root);
/* Returns the cores of the CPU affinity, or fewer if there is a quota; at least 1. */
uint32_t cpu_count(void);

#endif
