/*
 * toon.h: converts between JSON and TOON (Token-Oriented Object Notation, specification 4), without recursion and
 * without a tree. Both directions keep the order of keys and the exact values of numbers.
 */
#ifndef BEAMGATE_TOON_H
#define BEAMGATE_TOON_H

#include "codec/json/json.h"

/* Appends the TOON of one JSON value, which json_value() has checked or our own writers have made. It indents by two
 * spaces and separates by commas. Returns BG_OK, or BG_ELIMIT if the value nests deeper than JSON_DEPTH_MAX or out has
 * failed; then the caller truncates out. It writes only forms that ToonEx 1.1 reads too (P-3500). */
int toon_from_json(struct slice json, struct buf *out) MUST_CHECK;
/* The same, but exactly as the specification's encoder, whose nested and keyed tables are shorter. */
int toon_canonical_from_json(struct slice json, struct buf *out) MUST_CHECK;

/* Appends the JSON of a TOON document, which need not be checked. Lengths and indentation must be exact. The JSON is
 * well formed, but the caller still applies its own limits with json_value(). Returns BG_OK, BG_EINVAL, or BG_ELIMIT if
 * the document nests deeper than max_depth or out has failed; e->pos is the line, and the caller truncates out. */
int toon_to_json(struct slice toon, unsigned max_depth, struct buf *out, struct err *e) MUST_CHECK;

#endif
