/*
 * transcode.h: JSON to Erlang terms and back, in one pass, without a tree (E-220..E-234). The
 * two directions are the hot path of the gateway; each works with an explicit, bounded stack.
 */
#ifndef BEAMGATE_TRANSCODE_H
#define BEAMGATE_TRANSCODE_H

#include "codec/json/json.h"
#include "codec/term/term.h"

/* Appends to out the term of one raw JSON value that json_value() has checked (E-234): objects as
 * maps with binary keys, the first of duplicate keys wins; integers of any size; null as the atom
 * nil. No atom but true, false and nil is ever written. Returns 0, BG_ELIMIT when a nesting or
 * size bound (out's limit) is reached, or BG_ENOMEM; then the caller truncates out to where it was. */
int json_to_term(struct slice raw, struct buf *out, const struct json_limits *lim, struct err *e) MUST_CHECK;

/* Size in bytes of the external term of a checked raw JSON value including the version byte, as
 * erlang:external_size/1 counts it (E-020): arrays of up to 65535 integers 0..255 count as
 * strings. SIZE_MAX when a bound or memory runs out. Never more than 3 * raw.len + 1, and it costs as much
 * as json_to_term(): who only compares with a bound looks at raw.len first. */
size_t json_term_size(struct slice raw, const struct json_limits *lim);

/* The structs of a term whose JSON only their application knows (E-231): those without a form of their own here, and not
 * those within them. A first pass finds them, a second writes the texts that the application gave. A map key that needs
 * String.Chars is found as {key, Key}, and its text must be a string (E-227). */
struct term_structs {
    struct buf found;      /* of the first pass: the structs, one after another, in the order in which they stand in the JSON */
    uint32_t count;
    bool known;            /* their texts are there: this is the second pass */
    struct json_iter text; /* over an array of as many values */
    /* Returns a bit for each form below that the application overrides (E-2311): such structs are found like any other.
     * It is called only when the term has a struct with a form, and must say the same in both passes. NULL: none. */
    unsigned (*overridden)(void *ctx);
    void *ctx;
    bool plain_decimals; /* decimals have no exponent, as Jason writes them (F-5200) */
};

/* The forms are dates, times, decimals and sets. Returns the module of one, such as "Date". */
enum { TERM_STRUCT_FORMS = 6 };
const char *term_struct_form_name(unsigned form);

struct term_to_json_options {
    unsigned max_depth; /* 0: TERM_DEPTH_DEFAULT, which is also the most */
    struct term_structs *structs; /* NULL: such a struct is an error that names its module */
    bool open; /* they are objects of all their fields but __struct__ and __meta__: for what goes to no client */
};

/* Appends to out the JSON of one checked term (E-220..E-234 with their wants: Date, Time, NaiveDateTime, DateTime,
 * Decimal as strings, MapSet as array, Response as its 7 keys; for other structs see above). BG_EINVAL with a text that
 * says what cannot be encoded and where ("cannot encode a tuple as JSON at result.users[3].pos"): tuple, pid, port,
 * reference, function, bitstring, binary that is not UTF-8, improper list, key without a text. BG_EMORE: nothing is
 * wrong, but opt->structs has found some whose texts are needed. BG_ELIMIT for nesting and for out's bound. On failure
 * the caller truncates out to where it was. opt may be NULL. */
int term_to_json(struct slice term, struct buf *out, const struct term_to_json_options *opt, struct err *e) MUST_CHECK;
/* The module, without "Elixir.", of the first struct in a checked term that term_structs would find; false for none. */
bool term_foreign_struct(struct slice term, struct slice *module);

#endif
