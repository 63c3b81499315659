/*
 * rpc_args.h: what the functions of the rpc table share: their arguments taken apart, and common answers.
 */
#ifndef BEAMGATE_RPC_ARGS_H
#define BEAMGATE_RPC_ARGS_H

#include "cluster/otp/rpc_server.h"

/* Each appends the value and returns how the function ends. */
enum rpc_outcome rpc_put_atom(struct buf *out, const char *name);
enum rpc_outcome rpc_put_count(struct buf *out, size_t n);
enum rpc_outcome rpc_badarg(struct buf *out); /* error:badarg */
enum rpc_outcome rpc_put_error(struct buf *out, const char *reason); /* the value {error, reason} */
void rpc_put_pair(struct buf *out, const char *a, const char *b);    /* {a, b} */
/* Of an ETS table's info, what has a meaning where there is none. */
void rpc_put_table(struct buf *out, const char *name, uint64_t size);

/* The value of {key, Value} in a keyword list, of several the first as in Keyword.get; ptr NULL when there is none, or
 * no list. False when options is no proper list of pairs with atom keys. */
bool rpc_option(struct slice options, const char *key, struct slice *value);
/* True when wanted, an atom, a text or a list of both, names the service. */
bool rpc_names_service(struct slice wanted, struct slice service);

#endif
