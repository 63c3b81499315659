/* session_token.c: see session_token.h. */
#define _GNU_SOURCE /* memmem */
#include "auth/session_token.h"

enum {
    SECRET_MIN = 16,  /* A shorter token is no secret, and would match other text. */
    ID_SHOWN_MAX = 40 /* more than a UUID, and less than 32 bytes in Base64 */
};

struct slice session_token_of(struct slice assigns)
{
    struct slice value;
    struct slice token;
    const bool has_token = assigns.len && term_map_get(assigns, "session", &value) && term_as_binary(value, &token);
    return has_token ? token : SLICE_NONE;
}

struct slice session_token_hide(struct slice token, struct slice term, struct buf *copy)
{
    static const struct slice hidden = SLICE_LIT("\x77\x06hidden"); /* the atom */
    size_t used = 0;
    if (token.len < SECRET_MIN || term.len < token.len || !memmem(term.ptr, term.len, token.ptr, token.len))
        return term;
    buf_add_slice(copy, term);
    if (!buf_ok(copy))
        return hidden;
    const uint8_t *end = copy->data + copy->len;
    uint8_t *at = memmem(copy->data, copy->len, token.ptr, token.len);
    while (at) {
        memset(at, '*', token.len);
        at += token.len;
        at = memmem(at, (size_t)(end - at), token.ptr, token.len);
    }
    /* A match may have covered the term's own tags. */
    const bool is_term = term_check(copy->data, copy->len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK;
    return is_term && used == copy->len ? buf_slice(copy) : hidden;
}

struct slice session_id_shown(struct slice id)
{
    const char *colon = id.len ? memchr(id.ptr, ':', id.len) : NULL;
    const size_t prefix = colon ? (size_t)(colon - id.ptr) + 1 : 0;
    return id.len - prefix > ID_SHOWN_MAX ? slice_make(id.ptr, prefix) : id;
}
