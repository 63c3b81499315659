/*
 * term_pattern.h: tells whether a term is of a type, for the payloads of declared errors (E-3202).
 *
 * Invariant: a term matches only if a pattern allows each of its parts. What is not understood does not match.
 *
 * beamgate_docs_payload.erl writes a type as a JSON array of alternatives. Each is an object with a `kind`, and with
 * optional members that narrow it:
 *
 *   atom                     `names`
 *   integer, float, number   `min` and `max`
 *   binary                   `min` and `max` of its bytes
 *   list                     `min` and `max` of its length; `items`, a type
 *   map                      `fields`, a type for each atom key; `required`, their names; `keys` and `values`, the
 *                            types of all other pairs. A struct is no map.
 *   struct                   `names` of modules. Its fields are not looked at.
 */
#ifndef BEAMGATE_TERM_PATTERN_H
#define BEAMGATE_TERM_PATTERN_H

#include "codec/term/term.h"

/* Both are checked. Nothing matches empty patterns, or without memory. Each part of the term meets each pattern at most
 * once. */
bool term_matches(struct slice term, struct slice patterns);

#endif
