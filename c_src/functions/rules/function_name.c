/* function_name.c: see function_name.h. */
#include "functions/rules/function_name.h"

#include "base/text.h"

void function_name_put(struct buf *out, struct slice module, struct slice function)
{
    const struct slice prefix = SLICE_LIT("Elixir.");
    if (slice_begins(module, prefix))
        module = slice_make(module.ptr + prefix.len, module.len - prefix.len);
    else
        buf_putc(out, ':');
    buf_add_slice(out, module);
    buf_putc(out, '.');
    buf_add_slice(out, function);
}
