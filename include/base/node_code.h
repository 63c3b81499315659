/*
 * node_code.h: the code of erl_src/node/, as the build embeds it in the program. node_loader.h brings it to a node.
 *
 * The file NAME.erl becomes a module, which its user declares as `extern const struct node_module NAME`. A file with
 * the attribute -scripts([FUNCTION/N]) becomes an `extern const struct node_script NAME_FUNCTION` for each instead.
 */
#ifndef BEAMGATE_NODE_CODE_H
#define BEAMGATE_NODE_CODE_H

#include "base/buf.h"

enum { NODE_MODULES_MAX = 64 };

struct node_module {
    const char *name;                     /* name on nodes, ending with a hash of the sources of the set */
    unsigned index;                       /* place in node_modules */
    const struct node_module *const *set; /* the module and all that it calls, up to a NULL */
    struct slice required;                /* list term of the modules that -requires names */
    struct slice bytecode;
    struct slice source; /* the preprocessed forms, as term_to_binary/1 writes them */
};

/* A script is a function that erl_eval runs, so it needs no compiler and loads nothing. */
struct node_script {
    unsigned arity;
    struct slice expressions; /* a list term, whose arguments are the variables '1', '2' and so on */
};

/* All modules, up to a NULL. */
extern const struct node_module *const node_modules[];
/* The release of OTP that has compiled the bytecode. */
extern const unsigned node_code_otp;

#endif
