/* exit_reason.c: see exit_reason.h. */
#include "codec/term/exit_reason.h"

#include "codec/term/term.h"

bool exit_reason_undefined(struct slice reason, struct undefined_function *out)
{
    struct term_reader t = term_reader(reason);
    uint32_t n = 0;
    bool has_stack = term_read_tagged_of(&t, "undef", 2) && term_read_list(&t, &n) == BG_OK && n > 0;
    if (!has_stack || term_read_tuple(&t, &n) != BG_OK || n < 3)
        return false;
    return term_read_atom(&t, &out->module) == BG_OK && term_read_atom(&t, &out->function) == BG_OK &&
           term_read_arity(&t, &out->arity);
}

bool exit_reason_lacks(struct slice reason, struct slice module, struct slice function)
{
    struct undefined_function lacked;
    return exit_reason_undefined(reason, &lacked) && slice_eq(lacked.module, module) &&
           slice_eq(lacked.function, function);
}
