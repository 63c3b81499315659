/*
 * node_pattern.h: patterns for node names, in which * stands for any text (N-040). The module does no I/O.
 */
#ifndef BEAMGATE_NODE_PATTERN_H
#define BEAMGATE_NODE_PATTERN_H

#include "base/base.h"

/* Returns whether an entry of a list of nodes is a pattern and not a name. */
bool node_is_pattern(struct slice entry);
/* Returns whether some node name could fit the pattern: it has only the characters of names, and no port. */
bool node_pattern_is_valid(struct slice pattern);
/* Returns whether the whole text fits the pattern. */
bool node_glob(struct slice pattern, struct slice text);
/* Returns whether the function fits a pattern of the form SERVICE/FUNCTION. */
bool function_glob(const char *pattern, struct slice service, struct slice function);

/* The functions of an entry of functions[]. The texts are borrowed. */
struct function_filter {
    const char *match;
    char *const *except; /* patterns of the functions that the entry leaves out */
    uint32_t except_count;
};

/* Returns whether the function fits the filter's pattern, and none of its exceptions. */
bool function_filter_fits(const struct function_filter *filter, struct slice service, struct slice function);
/* Does the same for a node name, except that the remote shells of releases fit nothing (N-045). */
bool node_pattern_fits(struct slice pattern, struct slice node);
/* Returns whether a node could fit whose name has this part before the @, which is all that epmd knows (N-041). */
bool node_pattern_fits_alive(struct slice pattern, struct slice alive);

#endif
