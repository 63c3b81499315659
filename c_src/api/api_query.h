/* api_query.h: reads the arguments of a GET from its query, by the types of the function. It does no I/O. */
#ifndef BEAMGATE_API_QUERY_H
#define BEAMGATE_API_QUERY_H

#include "edge/auth/socket_config.h"
#include "functions/rules/fun_config.h"

/* An argument may always be written with this before its name, and must be if api_query_reserves() the name. */
#define API_QUERY_PREFIX "args."

/* How the value of an argument is written in a query. */
enum query_form {
    QUERY_TEXT,     /* the text itself */
    QUERY_LITERAL,  /* a number, true, false or null */
    QUERY_TEXTS,    /* one parameter of that name for each text */
    QUERY_LITERALS, /* one parameter of that name for each number */
    QUERY_JSON
};

/* Returns the form of an argument of that type. */
enum query_form api_query_form(enum arg_type type);
/* Tells whether the gateway itself reads the parameter: it is a credential of the socket, the version or the trace. */
bool api_query_reserves(const struct socket_config *socket, struct slice name);
/* Appends the arguments as a JSON object whose depth and keys are not yet checked. A value of the wrong type and an
 * unknown name become strings, so that the pipeline refuses them as it does in a body. Returns BG_OK, BG_ENOMEM, or
 * BG_EINVAL if the query is malformed or can be read in two ways; e has a message for the caller then. */
int api_query_read(struct slice query, const struct fun_config *fc, const struct socket_config *socket, struct buf *out,
                   struct err *e) MUST_CHECK;

#endif
