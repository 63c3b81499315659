/*
 * args.h: from the client's `args` object to the argument terms of the call (E-100..E-131): which names are
 * required and allowed, what each type accepts, how it is converted, and in which order it is passed.
 */
#ifndef BEAMGATE_ARGS_H
#define BEAMGATE_ARGS_H

#include "codec/json/json.h"
#include "functions/rules/fun_config.h"

struct args_limits {
    uint32_t string_max_bytes; /* F-067 */
    uint32_t list_max_items;
    uint32_t map_max_items;
    struct json_limits json;
};

/* Appends to out the client's part of the argument list, one term after another, and its length to *count.
 * args: the raw, checked JSON of the request's args; an empty slice or null counts as {} (E-023).
 * Returns 0; BG_EINVAL with the text for the client in message when an argument is not acceptable (out then
 * holds a part: truncate it, and *count is that argument's place in fc->args from 1, or 0); BG_ELIMIT
 * or BG_ENOMEM when out failed. */
int args_build(const struct fun_config *fc, struct slice args, const struct args_limits *lim, struct buf *out,
               uint32_t *count, struct buf *message) MUST_CHECK;
/* The same for args that are a checked term, as a before hook returns them (E-9501). Values are checked by the same
 * rules, and are appended unchanged. One that does not fit its type is tried as its JSON. */
int args_build_from_term(const struct fun_config *fc, struct slice args, const struct args_limits *lim, struct buf *out,
                         uint32_t *count, struct buf *message) MUST_CHECK;
/* Either of the two, for a wrapper of @expose. An argument that is missing or of another type becomes {refused, missing} or
 * {refused, wrong}, which the wrapper names together with the faults that only it can find (F-221). */
int args_build_for_wrapper(const struct fun_config *fc, struct slice args, bool is_term, const struct args_limits *lim,
                           struct buf *out, uint32_t *count, struct buf *message) MUST_CHECK;
/* Appends a JSON object with a list of one message for each argument that is wrong, missing or unknown (E-208), as many
 * as fit into max_bytes, and then with "$issues" (E-2080) if that fits too. Nothing is appended unless args is an object,
 * null or empty. is_term: args is a hook's. */
void args_put_errors(const struct fun_config *fc, struct slice args, bool is_term, const struct args_limits *lim,
                     size_t max_bytes, struct buf *out);
/* For a FunConfig without arguments, whose args args_build() ignores: returns 0 if there are none, or else BG_EINVAL with
 * the text for the client in message. */
int args_check_none(const struct fun_config *fc, struct slice args, bool is_term, const struct args_limits *lim,
                    struct buf *message);
/* Returns the start of a message of args_build() that holds nothing which the client has sent. It may be empty. */
struct slice args_message_head(struct slice message);
/* With how many arguments the function is called: its own, the client's and request_info. */
uint32_t args_arity(const struct fun_config *fc);

#endif
