/* json_schema.h: describes the arguments and errors of a function in JSON Schema 2020-12, for OpenAPI, MCP and
 * TypeScript. */
#ifndef BEAMGATE_JSON_SCHEMA_H
#define BEAMGATE_JSON_SCHEMA_H

#include "functions/rules/api_code.h"
#include "functions/rules/args.h"

/* Returns the argument that must equal the user's id (E-052), or NULL. Over HTTP and MCP the gateway fills it in. */
const struct arg_spec *json_schema_user_arg(const struct fun_config *fc);

/* Tells whether a request must bring the argument (E-102, E-103). */
static inline bool json_schema_is_required(const struct arg_spec *arg)
{
    return !arg->allow_nil && !arg->default_term.ptr;
}

/* Appends the schema of the `args` object. parameters, which may be empty, narrows it as for arg_shapes_describe().
 * limits supplies the bounds that an argument does not set itself, unless they are 0. With without_user, the argument
 * that json_schema_user_arg() returns is left out. The text is valid JSON whatever the names are, unless out has
 * failed. */
void json_schema_put_args(struct buf *out, const struct fun_config *fc, struct slice parameters,
                          const struct args_limits *limits, bool without_user);
/* Does the same without the user, and without what some assistants refuse: it has anyOf in place of each array of
 * types, the names of tool_arg.h, and only the limits that the function has set. */
void json_schema_put_tool_args(struct buf *out, const struct fun_config *fc, struct slice parameters);

/* The schema of the details of invalid_argument: messages by field, nested as a changeset is. */
extern const char json_schema_field_errors[];

/* Returns the lowest HTTP status above `after` among a function's errors (function_types.errors), or 0. */
unsigned json_schema_next_status(struct spec_errors errors, unsigned after);
/* Tells whether any of these errors has details. */
bool json_schema_has_details(struct spec_errors errors);
/* Tells whether any of them has a code of its own. */
bool json_schema_has_declared(struct spec_errors errors);
/* Appends the schema of the typed errors with this status, or with 0 of all, as a union that `code` discriminates.
 * for_http adds the other members of an HTTP error, and refers to the schema FieldErrors by its name. */
void json_schema_put_errors(struct buf *out, struct spec_errors errors, unsigned status, bool for_http);

#endif
