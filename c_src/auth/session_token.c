/* session_token.c: see session_token.h. */
#include "auth/session_token.h"

struct slice session_token_of(struct slice assigns)
{
    struct slice value;
    struct slice token;
    const bool has_token = assigns.len && term_map_get(assigns, "session", &value) && term_as_binary(value, &token);
    return has_token ? token : SLICE_NONE;
}
