/*
 * json_skim.h: finds one member of a JSON object that is too long to be checked as a whole.
 */
#ifndef BEAMGATE_JSON_SKIM_H
#define BEAMGATE_JSON_SKIM_H

#include "codec/json/json.h"

enum {
    JSON_SKIM_KEYS = 1000,        /* members that are looked at */
    JSON_SKIM_VALUE_BYTES = 65536 /* of the value that is found */
};

/* text is unchecked, begins with an object and may go on behind it. Returns the raw value of the object's first member
 * of that name, which lies in text and has passed json_value(). Returns no pointer if there is no such member, or if
 * its value is invalid or too long. Of the other members only quotes and brackets are followed. */
struct slice json_skim(struct slice text, struct slice name);

#endif
