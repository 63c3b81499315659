/*
 * named_schemas.h: collects the named JSON schemas that the functions in one generated document, such as an OpenAPI
 * description, refer to.
 */
#ifndef BEAMGATE_NAMED_SCHEMAS_H
#define BEAMGATE_NAMED_SCHEMAS_H

#include "base/map.h"
#include "functions/services/function_docs.h"

struct named_schema {
    struct named_schema *next;
    struct named_schema *next_unread; /* this field and `search` are private to named_schemas_take() */
    uint64_t search;
    struct slice name;
    struct slice schema; /* valid JSON */
    char bytes[];
};

/* The collected schemas, in the order in which they were first used. Start with all fields zero. */
struct named_schemas {
    struct named_schema *first, *last;
    struct map by_name;
    size_t bytes;
    uint64_t searches;
};

/* Returns the function's types, and collects the schemas that they refer to in *all. It returns the types without
 * references instead if there is no room, or if a name is already taken by a different schema, for example of another
 * service. The types are valid until control returns to the event loop. */
struct function_types named_schemas_take(struct named_schemas *all, const struct function_docs *docs,
                                         const struct fun_config *fc);
/* Frees the schemas, and leaves *all as at the start. */
void named_schemas_fini(struct named_schemas *all);

#endif
