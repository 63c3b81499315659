/*
 * function_list.h: the functions that a way into the gateway offers: a channel, the HTTP API or MCP (F-5700). A twin is
 * listed under its function's name.
 */
#ifndef BEAMGATE_FUNCTION_LIST_H
#define BEAMGATE_FUNCTION_LIST_H

#include "functions/rules/config_db.h"

/* Patterns SERVICE/FUNCTION, with * for any characters. A list without patterns has every function. */
struct function_list {
    char **patterns;
    uint32_t count;
};

/* Returns whether the list may lack a function. l may be NULL, here and in the next two: it then has every function. */
static inline bool function_list_limits(const struct function_list *l)
{
    return l && l->count > 0;
}

/* Returns whether the list has the function of this FunConfig. */
bool function_list_has(const struct function_list *l, const struct fun_config *fc);
/* Returns whether the list has the function that a request names, whether the store has it or not. */
bool function_list_has_name(const struct function_list *l, const struct config_db *db, struct slice service,
                            struct slice request_type, struct slice version);
/* Returns a hash of `seed` and the patterns. */
uint64_t function_list_hash(const struct function_list *l, uint64_t seed);
/* Replaces the patterns of a list that owns them, or is zeroed, by a copy. With BG_ENOMEM, the list stays as it was. */
int function_list_copy(struct function_list *to, const struct function_list *from) MUST_CHECK;
/* Frees what function_list_copy() has made. */
void function_list_fini(struct function_list *l);

#endif
