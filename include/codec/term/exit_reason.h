/* exit_reason.h: reads the reasons with which calls on other nodes fail. */
#ifndef BEAMGATE_EXIT_REASON_H
#define BEAMGATE_EXIT_REASON_H

#include "base/base.h"

/* The slices point into the reason. */
struct undefined_function {
    struct slice module;
    struct slice function;
    uint32_t arity;
};

/* Reads {undef, [{Module, Function, Arguments or Arity, _} | _]}. Returns false for any other reason. */
bool exit_reason_undefined(struct slice reason, struct undefined_function *out);
/* Returns whether the reason says that this very function is undefined, with any arity. */
bool exit_reason_lacks(struct slice reason, struct slice module, struct slice function);

#endif
