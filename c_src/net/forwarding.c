/* forwarding.c: knows the headers that name a client's address, host or scheme. */
#include "net/forwarding.h"

#include "base/text.h"

bool forwarding_is_untrusted(struct slice name, const struct client_source *from, const char *address_header)
{
    static const struct slice prefix = SLICE_LIT("x-forwarded-");
    if (from->forwarded)
        return false;
    return (name.len > prefix.len && slice_eq_nocase(slice_make(name.ptr, prefix.len), prefix)) ||
           slice_eq_nocase(name, SLICE_LIT("forwarded")) || slice_eq_nocase(name, SLICE_LIT("x-real-ip")) ||
           slice_eq_nocase(name, SLICE_LIT("x-client-ip")) ||
           (address_header && slice_eq_nocase(name, slice_str(address_header)));
}
