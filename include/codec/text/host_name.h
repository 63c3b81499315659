/* host_name.h: compares host names as DNS does: neither case nor a final dot counts (H-011). Origins have a stricter
 * rule, in origin.h. */
#ifndef BEAMGATE_HOST_NAME_H
#define BEAMGATE_HOST_NAME_H

#include "base/base.h"

/* Returns the name without its final dot, if it has one. */
struct slice host_name_relative(struct slice name);
/* Tells whether both name the same host. An empty name or a wildcard equals none. */
bool host_name_same(struct slice a, struct slice b);
/* Tells whether the pattern begins with "*.". */
bool host_name_is_wildcard(struct slice pattern);
/* Tells whether the pattern is a wildcard, and the name has exactly one label in place of its star. */
bool host_name_fits_wildcard(struct slice name, struct slice pattern);

#endif
