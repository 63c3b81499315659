/* function_list.c: see function_list.h. */
#include "functions/rules/function_list.h"

#include <stdlib.h>

#include "cluster/discovery/node_pattern.h"
#include "functions/rules/twin.h"

static bool fits_any(const struct function_list *l, struct slice service, struct slice function)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (function_glob(l->patterns[i], service, function))
            return true;
    return false;
}

bool function_list_has(const struct function_list *l, const struct fun_config *fc)
{
    return !function_list_limits(l) || fits_any(l, fc->service, twin_listed_name(fc));
}

bool function_list_has_name(const struct function_list *l, const struct config_db *db, struct slice service,
                            struct slice request_type, struct slice version)
{
    return !function_list_limits(l) || fits_any(l, service, twin_listed_name_in(db, service, request_type, version));
}

uint64_t function_list_hash(const struct function_list *l, uint64_t seed)
{
    uint64_t hash = seed;
    for (uint32_t i = 0; i < l->count; i++)
        hash = hash_keyed((const uint64_t[]){hash, 0}, l->patterns[i], strlen(l->patterns[i]));
    return hash_keyed((const uint64_t[]){hash, 0}, &l->count, sizeof(l->count));
}

int function_list_copy(struct function_list *to, const struct function_list *from)
{
    struct function_list copy = {.patterns = (char **)calloc(from->count + 1, sizeof(char *))};
    if (!copy.patterns)
        return BG_ENOMEM;
    for (; copy.count < from->count; copy.count++) {
        copy.patterns[copy.count] = strdup(from->patterns[copy.count]);
        if (!copy.patterns[copy.count]) {
            function_list_fini(&copy);
            return BG_ENOMEM;
        }
    }
    function_list_fini(to);
    *to = copy;
    return BG_OK;
}

void function_list_fini(struct function_list *l)
{
    for (uint32_t i = 0; i < l->count; i++)
        free(l->patterns[i]);
    free((void *)l->patterns);
    *l = (struct function_list){0};
}
