/*
 * function_check.h: whether the functions that FunConfigs name are there, with as many arguments as calls of them will
 * have: a warning when they arrive instead of an error at the first call.
 */
#ifndef BEAMGATE_FUNCTION_CHECK_H
#define BEAMGATE_FUNCTION_CHECK_H

#include "base/call.h"
#include "functions/rules/config_db.h"

struct function_checks;

/* call is copied, db borrowed. NULL without memory. */
struct function_checks *function_checks_new(const struct call_ops *call, const struct config_db *db) MUST_CHECK;
/* Forgets what is under way. NULL is fine. */
void function_checks_free(struct function_checks *c);
/* Looks, on node, for the functions of a service that the node has brought; the log tells what is missing. A module that
 * is not there says nothing: the functions may run elsewhere. Both are copied. c NULL: nothing happens. */
void function_check(struct function_checks *c, struct slice service, struct slice node);

#endif
