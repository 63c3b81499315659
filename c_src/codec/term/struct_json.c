/*
 * struct_json.c: Date, Time, NaiveDateTime, DateTime and Decimal as the strings that Elixir's to_iso8601 and
 * to_string give (E-229, E-230), and which other structs are treated specially.
 *
 * Only what the modules themselves would build is accepted: another calendar, a month 13 or a missing field is
 * an error, not a guess.
 */
#include "struct_json.h"

#include "bigint.h"
#include "codec/term/transcode.h"
#include "term_tags.h"

const struct response_field response_fields[RESPONSE_FIELDS] = {
    {"error", "null"},      {"async", "false"},     {"success", "false"},  {"result", "null"},
    {"request_id", "null"}, {"can_retry", "false"}, {"has_more", "false"},
};

/* ---- fields ---- */

/* The fields of all structs of the form STRUCT_TEXT. */
enum field {
    CALENDAR,
    YEAR,
    MONTH,
    DAY,
    HOUR,
    MINUTE,
    SECOND,
    MICROSECOND,
    UTC_OFFSET,
    STD_OFFSET,
    TIME_ZONE,
    ZONE_ABBR,
    SIGN,
    COEF,
    EXP,
    OTHER_FIELD
};

struct fields {
    struct slice value[OTHER_FIELD + 1]; /* terms; empty for a field that the struct lacks */
};

static enum field field_named(struct slice name)
{
    static const struct slice names[OTHER_FIELD] = {
        [CALENDAR] = SLICE_LIT("calendar"),
        [YEAR] = SLICE_LIT("year"),
        [MONTH] = SLICE_LIT("month"),
        [DAY] = SLICE_LIT("day"),
        [HOUR] = SLICE_LIT("hour"),
        [MINUTE] = SLICE_LIT("minute"),
        [SECOND] = SLICE_LIT("second"),
        [MICROSECOND] = SLICE_LIT("microsecond"),
        [UTC_OFFSET] = SLICE_LIT("utc_offset"),
        [STD_OFFSET] = SLICE_LIT("std_offset"),
        [TIME_ZONE] = SLICE_LIT("time_zone"),
        [ZONE_ABBR] = SLICE_LIT("zone_abbr"),
        [SIGN] = SLICE_LIT("sign"),
        [COEF] = SLICE_LIT("coef"),
        [EXP] = SLICE_LIT("exp"),
    };
    /* Unrolled, each comparison is one with a constant, and needs no call. */
#pragma GCC unroll 16
    for (enum field i = 0; i < OTHER_FIELD; i++)
        if (name.len == names[i].len && memcmp(name.ptr, names[i].ptr, names[i].len) == 0)
            return i;
    return OTHER_FIELD;
}

static enum field field_of_key(struct slice key)
{
    struct slice name;
    if ((uint8_t)key.ptr[0] == TAG_SMALL_ATOM_UTF8)
        name = slice_make(key.ptr + 2, key.len - 2);
    else if (!term_as_atom(key, &name))
        return OTHER_FIELD;
    return field_named(name);
}

/* term_skip(), without a call for the leaves that nearly all keys and fields are. */
static inline bool take_term(struct term_reader *r, struct slice *term)
{
    const uint8_t *next = short_leaf(r->p, r->end);
    if (!next)
        return term_skip(r, term) == BG_OK;
    *term = slice_make(r->p, (size_t)(next - r->p));
    r->p = next;
    return true;
}

/* Reads the map at the cursor in one pass, since a list of records has hundreds of dates. */
static bool read_fields(struct term_reader *r, struct fields *f)
{
    struct slice key;
    uint32_t pairs;
    *f = (struct fields){0};
    if (term_read_map(r, &pairs))
        return false;
    for (; pairs > 0; pairs--)
        if (!take_term(r, &key) || !take_term(r, &f->value[field_of_key(key)]))
            return false;
    return true;
}

/* An integer field within bounds; false when absent, of another kind or out of bounds. */
static inline bool field_int(const struct fields *f, enum field field, int64_t min, int64_t max, int *v)
{
    struct slice term = f->value[field];
    int64_t n;
    if (term.len == 2 && (uint8_t)term.ptr[0] == TAG_SMALL_INT)
        n = (uint8_t)term.ptr[1];
    else if (!term_as_int(term, &n))
        return false;
    *v = (int)n;
    return n >= min && n <= max;
}

/* Writes v with leading zeros up to `width` digits, and returns the number of digits. */
static inline size_t write_digits(char *text, uint64_t v, size_t width)
{
    size_t n = 1;
    for (uint64_t rest = v; rest >= 10; rest /= 10)
        n++;
    if (n < width)
        n = width;
    for (size_t i = n; i > 0; i--, v /= 10)
        text[i - 1] = (char)('0' + v % 10);
    return n;
}

/* ---- dates and times ---- */

enum { TEXT_MAX = 64, YEAR_MAX = 9999999 };

struct clock_text {
    char text[TEXT_MAX];
    size_t len;
};

/* Adds the character `before` unless it is 0, and then v, which is not negative, in at least `width` digits. */
static inline void add_number(struct clock_text *t, char before, int v, size_t width)
{
    if (before)
        t->text[t->len++] = before;
    t->len += write_digits(t->text + t->len, (uint64_t)v, width);
}

/* Years have at least four digits, negative ones too. */
static void add_date(struct clock_text *t, int year, int month, int day)
{
    add_number(t, year < 0 ? '-' : '\0', year < 0 ? -year : year, 4);
    add_number(t, '-', month, 2);
    add_number(t, '-', day, 2);
}

/* That the day exists in its month is not checked: Date.new/3 has done so. */
static bool date_text(const struct fields *f, struct clock_text *t)
{
    int year, month, day;
    /* Other calendars print in ways of their own. */
    bool ok = term_is_atom(f->value[CALENDAR], "Elixir.Calendar.ISO") &&
              field_int(f, YEAR, -YEAR_MAX, YEAR_MAX, &year) && field_int(f, MONTH, 1, 12, &month) &&
              field_int(f, DAY, 1, 31, &day);
    if (ok)
        add_date(t, year, month, day);
    return ok;
}

/* microsecond: {value, precision}; precision digits are printed. */
static bool fraction_text(const struct fields *f, struct clock_text *t)
{
    int64_t us, precision;
    struct term_reader r = term_reader(f->value[MICROSECOND]);
    if (!term_read_tuple_of(&r, 2) || term_read_int(&r, &us) || term_read_int(&r, &precision))
        return false;
    if (us < 0 || us > 999999 || precision < 0 || precision > 6)
        return false;
    if (precision > 0) {
        add_number(t, '.', (int)us, 6);
        t->len -= 6 - (size_t)precision;
    }
    return true;
}

/* 60 is a leap second, which older versions of Elixir let through. */
static bool time_text(const struct fields *f, struct clock_text *t)
{
    int hour, minute, second;
    if (!term_is_atom(f->value[CALENDAR], "Elixir.Calendar.ISO") || !field_int(f, HOUR, 0, 23, &hour) ||
        !field_int(f, MINUTE, 0, 59, &minute) || !field_int(f, SECOND, 0, 60, &second))
        return false;
    add_number(t, '\0', hour, 2);
    add_number(t, ':', minute, 2);
    add_number(t, ':', second, 2);
    return fraction_text(f, t);
}

static bool naive_text(const struct fields *f, struct clock_text *t)
{
    if (!date_text(f, t))
        return false;
    t->text[t->len++] = 'T';
    return time_text(f, t);
}

/* Z only for Etc/UTC itself; any other zone shows its offset, even when that is zero, without seconds. */
static bool datetime_text(const struct fields *f, struct clock_text *t)
{
    struct slice zone_text;
    int utc, std;
    if (!naive_text(f, t) || !field_int(f, UTC_OFFSET, -86400, 86400, &utc) ||
        !field_int(f, STD_OFFSET, -86400, 86400, &std) || !term_text(f->value[TIME_ZONE], &zone_text))
        return false;
    if (utc == 0 && std == 0 && slice_is(zone_text, "Etc/UTC")) {
        t->text[t->len++] = 'Z';
        return true;
    }
    int total = utc + std, minutes = (total < 0 ? -total : total) / 60;
    add_number(t, total < 0 ? '-' : '+', minutes / 60, 2);
    add_number(t, ':', minutes % 60, 2);
    return true;
}

typedef bool (*clock_fn)(const struct fields *f, struct clock_text *t);

/* The text goes out whole or not at all. */
static int put_clock(const struct fields *f, struct buf *out, clock_fn fn)
{
    struct clock_text t = {.len = 0};
    if (!fn(f, &t))
        return BG_EINVAL;
    return json_put_string(out, slice_make(t.text, t.len));
}

/* The table below wants one signature; these give it. */
static int put_date(const struct fields *f, struct buf *out)
{
    return put_clock(f, out, date_text);
}

static int put_time(const struct fields *f, struct buf *out)
{
    return put_clock(f, out, time_text);
}

static int put_naive(const struct fields *f, struct buf *out)
{
    return put_clock(f, out, naive_text);
}

static int put_datetime(const struct fields *f, struct buf *out)
{
    return put_clock(f, out, datetime_text);
}

/* String.Chars puts a space where ISO 8601 has the T. */
static void space_for_t(struct clock_text *t)
{
    char *at = memchr(t->text, 'T', t->len);
    if (at)
        *at = ' ';
}

static int put_naive_key(const struct fields *f, struct buf *out)
{
    struct clock_text t = {.len = 0};
    if (!naive_text(f, &t))
        return BG_EINVAL;
    space_for_t(&t);
    return json_put_string(out, slice_make(t.text, t.len));
}

/* Outside Etc/UTC the offset is followed by the zone: "2026-03-01 10:00:00+01:00 CET Europe/Berlin". */
static int put_datetime_key(const struct fields *f, struct buf *out)
{
    struct clock_text t = {.len = 0};
    struct slice abbreviation, zone;
    struct buf text = {0};
    if (!datetime_text(f, &t) || !term_text(f->value[ZONE_ABBR], &abbreviation) ||
        !term_text(f->value[TIME_ZONE], &zone))
        return BG_EINVAL;
    space_for_t(&t);
    buf_add(&text, t.text, t.len);
    if (t.text[t.len - 1] != 'Z') {
        buf_putc(&text, ' ');
        buf_add_slice(&text, abbreviation);
        buf_putc(&text, ' ');
        buf_add_slice(&text, zone);
    }
    int rc = buf_ok(&text) ? json_put_string(out, buf_slice(&text)) : BG_ENOMEM;
    buf_fini(&text);
    return rc;
}

/* ---- decimal ---- */

enum { EXPONENT_MAX = 1000000000, PLAIN_DIGITS_MAX = 100 };

/* The digits of a non-negative integer term; 0 when it is none or too large. */
static size_t term_digits(struct slice term, char *text)
{
    struct term_reader r = term_reader(term);
    struct term_big big;
    int64_t v;
    if (term_read_int(&r, &v) == BG_OK)
        return v < 0 ? 0 : write_digits(text, (uint64_t)v, 1);
    if (!term_read_big(&r, &big) || big.negative || big.len > BIG_BYTES_MAX)
        return 0;
    return big_to_decimal(big.bytes, big.len, text);
}

/* 0.00123 or 1.23 or 12300, all digits shown. */
static void put_plain(struct buf *out, const char *digits, size_t n, int exponent)
{
    size_t fraction = exponent < 0 ? (size_t)-exponent : 0;
    size_t whole = n > fraction ? n - fraction : 0;
    if (whole)
        buf_add(out, digits, whole);
    else
        buf_putc(out, '0');
    for (int i = 0; i < exponent; i++)
        buf_putc(out, '0');
    if (fraction == 0)
        return;
    buf_putc(out, '.');
    for (size_t i = n; i < fraction; i++)
        buf_putc(out, '0');
    buf_add(out, digits + whole, n - whole);
}

/* 1.23E+10 */
static void put_scientific(struct buf *out, const char *digits, size_t n, int exponent)
{
    buf_add(out, digits, 1);
    if (n > 1) {
        buf_putc(out, '.');
        buf_add(out, digits + 1, n - 1);
    }
    buf_printf(out, "E%+d", exponent);
}

/* coef as an atom: NaN, inf, and the kinds of NaN that Decimal 1.x had. */
static const char *decimal_special(struct slice coef)
{
    static const char *const names[][2] = {{"NaN", "NaN"}, {"inf", "Infinity"}, {"qNaN", "NaN"}, {"sNaN", "NaN"}};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (term_is_atom(coef, names[i][0]))
            return names[i][1];
    return NULL;
}

/* Tells whether a decimal with n digits in its coefficient is written without an exponent. */
static bool is_plain(enum decimal_form form, int n, int exponent)
{
    const bool is_plain_in_each_form = exponent == 0 || (exponent < 0 && exponent + n - 1 >= -6);
    const int digits = exponent > 0 ? n + exponent : 1 - exponent; /* of those that have an exponent otherwise */
    return is_plain_in_each_form || (form == DECIMAL_PLAIN && digits <= PLAIN_DIGITS_MAX);
}

/* Decimal.to_string/2 with :scientific or :normal. */
static int put_decimal_as(enum decimal_form form, const struct fields *f, struct buf *out)
{
    struct slice coef = f->value[COEF];
    char digits[BIG_DIGITS_MAX];
    int sign, exponent = 0;
    if (!field_int(f, SIGN, -1, 1, &sign) || sign == 0)
        return BG_EINVAL;
    size_t n = term_digits(coef, digits);
    const char *special = n == 0 ? decimal_special(coef) : NULL;
    if (!special && (n == 0 || !field_int(f, EXP, -EXPONENT_MAX, EXPONENT_MAX, &exponent)))
        return BG_EINVAL;
    buf_puts(out, sign < 0 ? "\"-" : "\"");
    if (special)
        buf_puts(out, special);
    else if (is_plain(form, (int)n, exponent))
        put_plain(out, digits, n, exponent);
    else
        put_scientific(out, digits, n, exponent + (int)n - 1);
    buf_putc(out, '"');
    return BG_OK;
}

static int put_decimal(const struct fields *f, struct buf *out)
{
    return put_decimal_as(DECIMAL_SCIENTIFIC, f, out);
}

static int put_plain_decimal(const struct fields *f, struct buf *out)
{
    return put_decimal_as(DECIMAL_PLAIN, f, out);
}

/* ---- which is which ---- */

typedef int (*put_fn)(const struct fields *f, struct buf *out);

static const struct known_struct {
    struct slice module;
    enum struct_form form;
    put_fn put;
    put_fn put_key;
} known_structs[TERM_STRUCT_FORMS + 1] = {
    {SLICE_LIT("Elixir.Date"), STRUCT_TEXT, put_date, put_date},
    {SLICE_LIT("Elixir.Time"), STRUCT_TEXT, put_time, put_time},
    {SLICE_LIT("Elixir.NaiveDateTime"), STRUCT_TEXT, put_naive, put_naive_key},
    {SLICE_LIT("Elixir.DateTime"), STRUCT_TEXT, put_datetime, put_datetime_key},
    {SLICE_LIT("Elixir.Decimal"), STRUCT_TEXT, put_decimal, put_decimal},
    {SLICE_LIT("Elixir.MapSet"), STRUCT_SET, NULL, NULL},
    /* No application overrides this one. */
    {SLICE_LIT("Elixir.PhoenixGenApi.Structs.Response"), STRUCT_RESPONSE, NULL, NULL},
};

/* Seven names: a linear search costs less than hashing. */
static const struct known_struct *known(struct slice module)
{
    for (size_t i = 0; i < ARRAY_SIZE(known_structs); i++)
        if (slice_eq(module, known_structs[i].module))
            return &known_structs[i];
    return NULL;
}

enum struct_form struct_form(struct slice module)
{
    const struct known_struct *k = known(module);
    return k ? k->form : STRUCT_OBJECT;
}

static int put_read(put_fn put, struct term_reader *r, struct buf *out)
{
    struct term_reader at = *r;
    struct fields f;
    int rc = read_fields(&at, &f) ? put(&f, out) : BG_EINVAL;
    if (rc == BG_OK)
        *r = at;
    return rc;
}

/* Only for modules that struct_form() calls STRUCT_TEXT: anything else is our own mistake. */
int struct_put_text(struct slice module, struct term_reader *r, enum decimal_form decimals, struct buf *out)
{
    const struct known_struct *k = known(module);
    assert_always(k && k->put);
    return put_read(k->put == put_decimal && decimals == DECIMAL_PLAIN ? put_plain_decimal : k->put, r, out);
}

int struct_put_key(struct slice module, struct term_reader *r, struct buf *out)
{
    const struct known_struct *k = known(module);
    assert_always(k && k->put_key);
    return put_read(k->put_key, r, out);
}

unsigned struct_form_bit(struct slice module)
{
    const struct known_struct *k = known(module);
    assert_always(k);
    return 1U << (k - known_structs);
}

const char *term_struct_form_name(unsigned form)
{
    assert_always(form < TERM_STRUCT_FORMS);
    return known_structs[form].module.ptr + strlen("Elixir.");
}
