/* host_name.c: see host_name.h. */
#include "codec/text/host_name.h"

#include "base/text.h"

struct slice host_name_relative(struct slice name)
{
    return name.len && name.ptr[name.len - 1] == '.' ? slice_make(name.ptr, name.len - 1) : name;
}

bool host_name_same(struct slice a, struct slice b)
{
    a = host_name_relative(a);
    return a.len && !host_name_is_wildcard(a) && slice_eq_nocase(a, host_name_relative(b));
}

bool host_name_is_wildcard(struct slice pattern)
{
    return slice_begins(pattern, SLICE_LIT("*."));
}

static bool is_label_char(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-' || c == '_';
}

bool host_name_fits_wildcard(struct slice name, struct slice pattern)
{
    if (!host_name_is_wildcard(pattern))
        return false;
    size_t label = 0;
    while (label < name.len && is_label_char(name.ptr[label]))
        label++;
    return label && host_name_same(slice_drop(name, label), slice_drop(pattern, 1));
}
