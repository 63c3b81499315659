/*
 * struct_json.h: how Elixir's own structs look in JSON. Private to the codec layer.
 */
#ifndef BEAMGATE_STRUCT_JSON_H
#define BEAMGATE_STRUCT_JSON_H

#include "codec/json/json.h"
#include "codec/term/term.h"

enum struct_form {
    STRUCT_OBJECT,  /* an object of its fields without __struct__ and __meta__ (E-231) */
    STRUCT_TEXT,    /* one string, written by struct_put_text() (E-229, E-230) */
    STRUCT_SET,     /* MapSet: an array of the keys of its field `map` (E-233) */
    STRUCT_RESPONSE /* its 7 keys (E-2321) */
};

/* What becomes of a struct whose module is `module` ("Elixir.Date"). */
enum struct_form struct_form(struct slice module);

enum decimal_form {
    DECIMAL_SCIENTIFIC, /* as Decimal.to_string/1 writes it (E-230) */
    DECIMAL_PLAIN       /* without an exponent, unless that takes over 100 digits (F-5200) */
};

/* Appends the string of the struct at the cursor, whose form is STRUCT_TEXT, and steps over it. BG_EINVAL when a field
 * is missing or not what the module keeps there (then out holds nothing new, and the cursor stays). */
int struct_put_text(struct slice module, struct term_reader *r, enum decimal_form decimals, struct buf *out);

/* The same with the text that String.Chars gives, which is what a map key needs (E-227). */
int struct_put_key(struct slice module, struct term_reader *r, struct buf *out);

/* The bit of a module of form STRUCT_TEXT or STRUCT_SET in term_structs.overridden. */
unsigned struct_form_bit(struct slice module);

/* The keys of a Response in the order clients have always seen them (V-14), and what a missing field means (F-110). */
enum { RESPONSE_FIELDS = 7 };
struct response_field {
    const char *key;
    const char *absent; /* JSON */
};
extern const struct response_field response_fields[RESPONSE_FIELDS];

#endif
