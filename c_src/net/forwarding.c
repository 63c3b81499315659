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

uint32_t forwarding_make(const struct http_head *h, const struct client_source *from,
                         struct http_header to[FORWARDING_HEADERS])
{
    static const char *const names[FORWARDING_HEADERS] = {"x-forwarded-for", "x-forwarded-proto", "x-forwarded-host"};
    struct slice host = h->authority, sent;
    uint32_t count = 0, pos = 0;
    if (!host.len && !http_header_next(h, "host", &pos, &host))
        host = SLICE_NONE;
    const struct slice values[FORWARDING_HEADERS] = {slice_str(from->text), slice_str(from->tls ? "https" : "http"),
                                                     host};
    for (uint32_t i = 0; i < FORWARDING_HEADERS; i++) {
        pos = 0;
        if (values[i].len && !(from->forwarded && http_header_next(h, names[i], &pos, &sent)))
            to[count++] = (struct http_header){slice_str(names[i]), values[i]};
    }
    return count;
}
