/*
 * mfa_rules.h: which functions of other nodes a FunConfig may name (S-081..S-083).
 */
#ifndef BEAMGATE_MFA_RULES_H
#define BEAMGATE_MFA_RULES_H

#include "functions/rules/fun_config.h"

/* One allowed module, or one function of it when function is not empty. */
struct mfa_rule {
    struct slice module;
    struct slice function;
};

struct mfa_rules {
    bool restricted; /* only what allow names; false: everything but the modules of S-081 */
    const struct mfa_rule *allow;
    size_t allow_count;
};

/* Reads {Module, Function, Args}, or returns false. *mfa points into term and memory. */
bool mfa_read(struct slice term, struct arena *memory, struct mfa *mfa);
/* Some modules are never allowed, some only where allow names them (S-081). rules NULL: nothing is named. */
bool mfa_rules_allow(const struct mfa_rules *rules, struct slice module, struct slice function);
/* The same for a function that names nodes: erlang:nodes and Node.list are always allowed. */
bool mfa_rules_allow_nodes(const struct mfa_rules *rules, const struct mfa *nodes);
/* Every function that the config names: its own, hooks, permission callback and nodes function (S-083 want); of the
 * last, erlang:nodes and Node.list are allowed, since they give names only. NULL when all are allowed, else one that is not. */
const struct mfa *mfa_rules_refused(const struct mfa_rules *rules, const struct fun_config *fc);

#endif
