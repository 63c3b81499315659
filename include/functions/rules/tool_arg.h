/* tool_arg.h: the names under which strict MCP shows a function's arguments. Some assistants refuse all tools if one
 * name is not 1 to 64 of A-Z a-z 0-9 _ . - */
#ifndef BEAMGATE_TOOL_ARG_H
#define BEAMGATE_TOOL_ARG_H

#include "functions/rules/fun_config.h"

enum { TOOL_ARG_MAX = 64 };

/* Tells whether an argument of fc has a name that is not of that kind. */
bool tool_arg_any_unportable(const struct fun_config *fc);
/* Tells whether another argument of fc has the same portable name. */
bool tool_arg_collides(const struct fun_config *fc, const struct arg_spec *arg);
/* Returns the name to show for an argument of fc: a portable one, which may lie in room, or the argument's own if
 * another argument would get the same. */
struct slice tool_arg_name(const struct fun_config *fc, const struct arg_spec *arg, char room[TOOL_ARG_MAX]);
/* Returns the argument that is shown under a name which is not its own, or NULL. key is a checked JSON string. */
const struct arg_spec *tool_arg_of_alias(const struct fun_config *fc, struct slice key);

#endif
