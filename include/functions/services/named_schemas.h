/* named_schemas.h: collects the named schemas to which the functions of one document refer. */
#ifndef BEAMGATE_NAMED_SCHEMAS_H
#define BEAMGATE_NAMED_SCHEMAS_H

#include "base/map.h"
#include "functions/services/function_docs.h"

struct named_schema {
    struct named_schema *next;
    struct named_schema *next_unread; /* private to named_schemas_take(), like the next member */
    uint64_t search;
    struct slice name;
    struct slice schema; /* checked JSON */
    char bytes[];
};

/* Schemas in the order in which they were first used. All zero at the start. */
struct named_schemas {
    struct named_schema *first, *last;
    struct map by_name;
    size_t bytes;
    uint64_t searches;
};

/* Returns the types of a function, and copies the schemas to which they refer. The types have no references if a name
 * already stands for another schema, as two services may have it, or if there is no room. They last for this turn. */
struct function_types named_schemas_take(struct named_schemas *all, const struct function_docs *docs,
                                         const struct fun_config *fc);
/* Frees the schemas, and leaves *all as at the start. */
void named_schemas_fini(struct named_schemas *all);

#endif
