/* mcp_name.h: the name under which a function is a tool. It depends on nothing but the function's own names. No I/O. */
#ifndef BEAMGATE_MCP_NAME_H
#define BEAMGATE_MCP_NAME_H

#include "base/base.h"

enum { MCP_NAME_MAX = 64 };

struct mcp_name {
    size_t len;
    char text[MCP_NAME_MAX];
};

static inline struct slice mcp_name_text(const struct mcp_name *name)
{
    return slice_make(name->text, name->len);
}

/* Tells whether the text has the length and the characters of a tool's name. */
bool mcp_name_is_valid(struct slice text);
/* Makes a name of at most 64 of A-Z a-z 0-9 _ -. It is SERVICE_FUNCTION, with hyphens for the service's underscores, so
 * that the first underscore divides the two. Names that are too long for that, or have any other character than
 * letters, digits and underscores, are cut and get a hyphen and a hash. */
void mcp_name_portable(struct slice service, struct slice function, struct mcp_name *name);
/* Undoes mcp_name_portable() for a name without a hash; *function points into text. Returns false for other texts. */
bool mcp_name_split(struct slice text, struct mcp_name *service, struct slice *function);
/* Tells whether a name may be that of a function of the service. */
bool mcp_name_of_service(struct slice text, struct slice service);

#endif
