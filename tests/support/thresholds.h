/*
 * thresholds.h: draws sizes on both sides of a size at which the program changes its way. The thresholds are read from
 * the sources, so a test follows a constant that changes, and fails if it is gone. tests/data/thresholds.txt lists
 * them.
 */
#ifndef BEAMGATE_THRESHOLDS_H
#define BEAMGATE_THRESHOLDS_H

#include "unit.h"

#include <ctype.h>

/* Returns the value of `name = 64 * 1024` or `name = 48` in a source file. */
static inline size_t threshold(const char *file, const char *name)
{
    char line[256], start[64];
    size_t value = 0;
    FILE *source = fopen(file, "r");
    if (!source)
        fail_msg("cannot open %s", file);
    snprintf(start, sizeof(start), " %s = ", name);
    while (!value && fgets(line, sizeof(line), source)) {
        char *at = strstr(line, start);
        if (!at)
            continue;
        value = strtoul(at + strlen(start), &at, 10);
        while (strncmp(at, " * ", 3) == 0)
            value *= strtoul(at + 3, &at, 10);
        while (isspace((unsigned char)*at))
            at++;
        if (*at && !strchr(",}/", *at))
            fail_msg("%s in %s is no product of numbers", name, file);
    }
    fclose(source);
    if (!value)
        fail_msg("%s does not define %s", file, name);
    return value;
}

static inline size_t draw_below(size_t bound)
{
    return (size_t)(unit_random() % bound);
}

/* Returns a size within `spread` of the threshold. The spread has to cover what the program counts beside the test's
 * bytes, such as the head of a frame. */
static inline size_t draw_near(size_t size, size_t spread)
{
    const size_t least = size > spread ? size - spread : 0;
    return least + draw_below(size + spread + 1 - least);
}

#endif
