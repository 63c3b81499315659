/*
 * term_pairs.h: terms of named values: maps and property lists with atoms as keys, and lists and maps whose length is
 * known last.
 *
 * Everything is appended to a buffer, whose sticky failure is looked at once.
 */
#ifndef BEAMGATE_TERM_PAIRS_H
#define BEAMGATE_TERM_PAIRS_H

#include "codec/term/term.h"

/* Begins a list; elements follow, counted in the mark; term_list_close() writes their number and the tail. */
struct term_list_mark {
    size_t at;
    uint32_t count;
};
struct term_list_mark term_list_open(struct buf *b);
void term_list_close(struct buf *b, const struct term_list_mark *m);
/* The same for a short list whose elements nobody has counted. */
void term_list_end(struct buf *b, struct term_list_mark m);
/* The same for a map, whose pairs are counted. */
struct term_list_mark term_map_open(struct buf *b);
void term_map_close(struct buf *b, const struct term_list_mark *m);

/* A list of character codes, which is what Erlang calls a string, from UTF-8. What is not UTF-8 goes byte by byte; cut
 * at 65535 bytes. */
void term_put_string(struct buf *b, const char *text);

/* A binary; nil where ptr is NULL. */
void term_put_optional(struct buf *b, struct slice bytes);

/* Pairs of a map, whose head has their number. After pair_key() the value follows. */
void pair_key(struct buf *b, const char *key);
void pair_uint(struct buf *b, const char *key, uint64_t v);
void pair_atom(struct buf *b, const char *key, const char *atom);
void pair_flag(struct buf *b, const char *key, bool v);
void pair_text(struct buf *b, const char *key, const char *text); /* as a binary */
void pair_term(struct buf *b, const char *key, struct slice term);
void pair_binary(struct buf *b, const char *key, struct slice bytes); /* ptr NULL: nil */
void pair_name(struct buf *b, const char *key, struct slice atom);    /* empty: nil */

/* Elements {key, Value} of a property list. After prop_key() the value follows. */
void prop_key(struct buf *b, const char *key);
void prop_uint(struct buf *b, const char *key, uint64_t v);
void prop_atom(struct buf *b, const char *key, const char *atom);
void prop_nil(struct buf *b, const char *key); /* {key, []} */

#endif
