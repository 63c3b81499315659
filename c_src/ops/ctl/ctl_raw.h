/* ctl_raw.h: reads a row that jansson refuses, since it has an integer beyond 64 bits or U+0000 in a key. */
#ifndef BEAMGATE_CTL_RAW_H
#define BEAMGATE_CTL_RAW_H

#include "base/base.h"

/* Raw JSON within the line. */
struct ctl_raw_row {
    struct slice whole;
    struct slice result; /* of a Response that has succeeded, or else empty */
    bool has_failed;     /* whether it is a Response with an error */
    struct slice error;  /* of such a Response, or empty */
    struct slice reason; /* likewise */
};

/* Reads a line {"row": {...}}. Returns false if the line is anything else. */
bool ctl_raw_read_row(struct slice line, struct ctl_raw_row *row);

#endif
