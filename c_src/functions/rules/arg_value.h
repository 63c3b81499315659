/*
 * arg_value.h: reads the value of an argument in either of its forms. It is raw JSON that has been checked when a
 * client sent it, and a checked term when a before hook returned it (E-9501). Each function is told which by is_term.
 */
#ifndef BEAMGATE_ARG_VALUE_H
#define BEAMGATE_ARG_VALUE_H

#include "codec/json/json.h"
#include "codec/term/term.h"

/* Returns the kind of JSON that would become such a term, or JSON_BAD if none would. */
enum json_kind arg_term_kind(struct slice term);

static inline enum json_kind arg_kind(bool is_term, struct slice value)
{
    return is_term ? arg_term_kind(value) : json_kind(value);
}

/* Returns the text of a string or key, which is empty for a term that has none. The caller finishes room. */
static inline struct slice arg_text(bool is_term, struct slice value, struct buf *room)
{
    struct slice text;
    buf_init(room, 0);
    if (!is_term) {
        return json_string_in(value, room);
    }
    return term_text(value, &text) ? text : SLICE_NONE;
}

/* Returns whether a key has this name. An atom counts like a string. */
static inline bool arg_key_is(bool is_term, struct slice key, struct slice name)
{
    struct slice text;
    return is_term ? term_text(key, &text) && slice_eq(text, name) : json_string_is(key, name);
}

/* A walk over the items of a list or the pairs of a map. */
struct arg_items {
    bool is_term;
    struct json_iter json;
    struct term_reader terms;
    uint32_t left;
    enum term_kind kind;
};

void arg_terms_init(struct arg_items *it, struct slice container);
bool arg_terms_next(struct arg_items *it, struct slice *key, struct slice *value);

static inline void arg_items_init(struct arg_items *it, bool is_term, struct slice container)
{
    it->is_term = is_term;
    if (is_term) {
        arg_terms_init(it, container);
    } else {
        json_iter_init(&it->json, container);
    }
}

/* Returns false at the end. The slices last as long as the container. An item of a list has no key. */
static inline bool arg_items_next(struct arg_items *it, struct slice *key, struct slice *value)
{
    return it->is_term ? arg_terms_next(it, key, value) : json_iter_next(&it->json, key, value);
}

#endif
