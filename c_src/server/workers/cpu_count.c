/* cpu_count.c: counts the cores that the process may use, under either version of control groups. */
#include "cpu_count.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "system/workers.h"

/* Reads the first two numbers of a file. What is missing or no number, such as "max", is 0. */
static void read_numbers(const char *directory, const char *name, long long numbers[2])
{
    char path[2 * PATH_MAX], line[64], *rest = NULL;
    numbers[0] = numbers[1] = 0;
    snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *f = fopen(path, "re");
    if (!f)
        return;
    if (fgets(line, sizeof(line), f)) {
        numbers[0] = strtoll(line, &rest, 10);
        numbers[1] = strtoll(rest, NULL, 10);
    }
    fclose(f);
}

static uint32_t quota_in(const char *directory)
{
    long long quota[2], period[2];
    read_numbers(directory, "cpu.max", quota);
    period[0] = quota[1];
    if (quota[0] <= 0) {
        read_numbers(directory, "cpu.cfs_quota_us", quota);
        read_numbers(directory, "cpu.cfs_period_us", period);
    }
    if (quota[0] <= 0 || period[0] <= 0 || quota[0] / period[0] >= UINT32_MAX)
        return UINT32_MAX;
    return (uint32_t)((quota[0] - 1) / period[0] + 1);
}

/* A container may see its own group at the root, under whatever path it is listed. */
static uint32_t quota_up_from(const char *root, const char *controllers, const char *group)
{
    char directory[PATH_MAX];
    uint32_t least = UINT32_MAX;
    if (snprintf(directory, sizeof(directory), "%s/%s%s", root, controllers, group) >= (int)sizeof(directory))
        return least;
    for (char *end = directory + strlen(directory); end && end > directory + strlen(root);) {
        *end = '\0';
        uint32_t cores = quota_in(directory);
        least = cores < least ? cores : least;
        end = strrchr(directory, '/');
    }
    return least;
}

uint32_t cpu_quota(const char *membership, const char *root)
{
    char line[PATH_MAX];
    uint32_t least = UINT32_MAX;
    FILE *f = fopen(membership, "re");
    while (f && fgets(line, sizeof(line), f)) {
        line[strcspn(line, "\n")] = '\0';
        char *controllers = strchr(line, ':'), *group = controllers ? strchr(controllers + 1, ':') : NULL;
        if (!group)
            continue;
        *group = '\0';
        uint32_t cores = quota_up_from(root, controllers + 1, group + 1);
        least = cores < least ? cores : least;
    }
    if (f)
        fclose(f);
    return least;
}

uint32_t cpu_count(void)
{
    long cores = system_cores();
    uint32_t quota = cpu_quota("/proc/self/cgroup", "/sys/fs/cgroup");
    return cores < 1 ? 1 : cores < quota ? (uint32_t)cores : quota;
}
