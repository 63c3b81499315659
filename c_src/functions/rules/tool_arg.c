/* tool_arg.c: see tool_arg.h. Assistants keep these names, so the rule must not change. */
#include "functions/rules/tool_arg.h"

#include "codec/json/json.h"

static bool is_allowed(char c)
{
    const bool is_alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    return is_alphanumeric || c == '_' || c == '.' || c == '-';
}

static bool is_portable(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (!is_allowed(name.ptr[i]))
            return false;
    return name.len > 0 && name.len <= TOOL_ARG_MAX;
}

/* Other bytes are dropped at the end, as the ? of Elixir's names, and become underscores elsewhere. */
static struct slice made_portable(struct slice name, char room[TOOL_ARG_MAX])
{
    size_t len = name.len < TOOL_ARG_MAX ? name.len : TOOL_ARG_MAX;
    while (len > 0 && !is_allowed(name.ptr[len - 1]))
        len--;
    for (size_t i = 0; i < len; i++)
        room[i] = (char)(is_allowed(name.ptr[i]) ? name.ptr[i] : '_');
    return len ? slice_make(room, len) : SLICE_LIT("_");
}

bool tool_arg_collides(const struct fun_config *fc, const struct arg_spec *arg)
{
    char room[TOOL_ARG_MAX], other[TOOL_ARG_MAX];
    const struct slice name = made_portable(arg->name, room);
    for (uint32_t i = 0; i < fc->args_count; i++)
        if (&fc->args[i] != arg && slice_eq(made_portable(fc->args[i].name, other), name))
            return true;
    return false;
}

bool tool_arg_any_unportable(const struct fun_config *fc)
{
    for (uint32_t i = 0; i < fc->args_count; i++)
        if (!is_portable(fc->args[i].name))
            return true;
    return false;
}

struct slice tool_arg_name(const struct fun_config *fc, const struct arg_spec *arg, char room[TOOL_ARG_MAX])
{
    return is_portable(arg->name) || tool_arg_collides(fc, arg) ? arg->name : made_portable(arg->name, room);
}

const struct arg_spec *tool_arg_of_alias(const struct fun_config *fc, struct slice key)
{
    const struct arg_spec *found = NULL;
    char room[TOOL_ARG_MAX];
    for (uint32_t i = 0; i < fc->args_count; i++) {
        if (!json_string_is(key, made_portable(fc->args[i].name, room)))
            continue;
        if (found || is_portable(fc->args[i].name))
            return NULL;
        found = &fc->args[i];
    }
    return found;
}
