/* arg_value.c: reads arguments that are terms. See arg_value.h. */
#include "arg_value.h"

enum { SMALL_INTEGER_TAG = 97 };

static enum json_kind atom_kind(struct slice atom)
{
    if (term_is_nil(atom)) {
        return JSON_NULL;
    }
    if (term_is_atom(atom, "true")) {
        return JSON_TRUE;
    }
    return term_is_atom(atom, "false") ? JSON_FALSE : JSON_BAD;
}

enum json_kind arg_term_kind(struct slice term)
{
    switch (term_kind(term)) {
    case TERM_INT:
    case TERM_BIG:
    case TERM_FLOAT:
        return JSON_NUMBER;
    case TERM_BINARY:
        return JSON_STRING;
    case TERM_NIL:
    case TERM_STRING:
    case TERM_LIST:
        return JSON_ARRAY;
    case TERM_MAP:
        return JSON_OBJECT;
    case TERM_ATOM:
        return atom_kind(term);
    default:
        return JSON_BAD;
    }
}

void arg_terms_init(struct arg_items *it, struct slice container)
{
    struct slice bytes;
    it->terms = term_reader(container);
    it->kind = term_peek(&it->terms);
    if (term_read_string(&it->terms, &bytes) == BG_OK) {
        it->terms = term_reader(bytes);
        it->left = (uint32_t)bytes.len;
    } else if (term_read_map(&it->terms, &it->left) != BG_OK && term_read_list(&it->terms, &it->left) != BG_OK) {
        it->left = 0;
    }
}

/* A list of bytes holds no term that a slice could point to. */
static struct slice byte_term(uint8_t byte)
{
    static uint8_t terms[256][2];
    terms[byte][0] = SMALL_INTEGER_TAG;
    terms[byte][1] = byte;
    return slice_make(terms[byte], sizeof(terms[byte]));
}

bool arg_terms_next(struct arg_items *it, struct slice *key, struct slice *value)
{
    *key = SLICE_NONE;
    if (it->left == 0) {
        return false;
    }
    it->left--;
    if (it->kind == TERM_STRING) {
        *value = byte_term(*it->terms.p++);
        return true;
    }
    return (it->kind != TERM_MAP || term_skip(&it->terms, key) == BG_OK) && term_skip(&it->terms, value) == BG_OK;
}
