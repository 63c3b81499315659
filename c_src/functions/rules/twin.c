/* twin.c: see twin.h. */
#include "functions/rules/twin.h"

/* The package and the generated client have this text too. */
static const char suffix[] = ":changes";
enum { SUFFIX_LEN = sizeof(suffix) - 1 };

static bool has_suffix(struct slice name)
{
    return name.len > SUFFIX_LEN && memcmp(name.ptr + name.len - SUFFIX_LEN, suffix, SUFFIX_LEN) == 0;
}

static struct slice without_suffix(struct slice name)
{
    return slice_make(name.ptr, name.len - SUFFIX_LEN);
}

bool twin_is(const struct fun_config *fc)
{
    return fc->response_type == RESPONSE_STREAM && has_suffix(fc->request_type) &&
           term_map_has_atom(fc->term, TWIN_MARK, "true");
}

struct slice twin_name_of(struct slice request_type, struct twin_name *name)
{
    if (request_type.len == 0 || request_type.len > sizeof(name->bytes) - SUFFIX_LEN)
        return SLICE_NONE;
    memcpy(name->bytes, request_type.ptr, request_type.len);
    memcpy(name->bytes + request_type.len, suffix, SUFFIX_LEN);
    return slice_make(name->bytes, request_type.len + SUFFIX_LEN);
}

bool twin_is_offered(const struct config_db *db, const struct fun_config *fc)
{
    struct twin_name name;
    const struct fun_config *twin = config_db_get(db, fc->service, twin_name_of(fc->request_type, &name), fc->version);
    return twin && twin_is(twin) && !twin->disabled;
}

struct slice twin_listed_name(const struct fun_config *fc)
{
    return twin_is(fc) ? without_suffix(fc->request_type) : fc->request_type;
}

struct slice twin_listed_name_in(const struct config_db *db, struct slice service, struct slice request_type,
                                 struct slice version)
{
    struct fun_config *fc;
    if (!has_suffix(request_type))
        return request_type;
    const bool is_found =
        config_db_find(db, service, request_type, config_db_client_version(db, version), &fc) == CONFIG_FOUND;
    return is_found && !twin_is(fc) ? request_type : without_suffix(request_type);
}
