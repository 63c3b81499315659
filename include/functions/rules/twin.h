/*
 * twin.h: the stream `NAME:changes`, which `@expose live:` puts beside the function NAME (F-5800). What an operator
 * says about a function by its name holds for its twin too.
 */
#ifndef BEAMGATE_TWIN_H
#define BEAMGATE_TWIN_H

#include "functions/rules/config_db.h"

/* The key of a FunConfig that tells a twin from another function with such a name. */
#define TWIN_MARK "beamgate_twin"
/* What OpenAPI and the console say about every twin, as JSON. A node gives it the description of its function. */
#define TWIN_DESCRIPTION                                                                                               \
    "\"Signals that a live result may have changed.\\n\\nEach item is `true`, and the first comes at once. After "     \
    "each item, call the function without `:changes`, with the same arguments.\""

/* The request type of a twin. */
struct twin_name {
    char bytes[FUN_CONFIG_NAME_MAX];
};

/* Returns whether the FunConfig is a twin's. */
bool twin_is(const struct fun_config *fc);
/* Returns the name of this function's twin, which lies in *name. Its ptr is NULL if no FunConfig can have it. */
struct slice twin_name_of(struct slice request_type, struct twin_name *name);
/* Returns whether the store has an enabled twin of this version of the function. */
bool twin_is_offered(const struct config_db *db, const struct fun_config *fc);
/* Returns the name by which lists, bounds and limits know a FunConfig: its function's for a twin, and else its own. */
struct slice twin_listed_name(const struct fun_config *fc);
/* Does the same for what a request names. A twin's name that the store lacks counts as a twin, so that a follower is
 * told to retry while the service is still to come. The result is a part of request_type. */
struct slice twin_listed_name_in(const struct config_db *db, struct slice service, struct slice request_type,
                                 struct slice version);

#endif
