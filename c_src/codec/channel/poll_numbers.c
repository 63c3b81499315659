/* poll_numbers.c: see poll_numbers.h. Each poll is read here, so a query is passed once, and nothing is allocated. */
#include "codec/channel/poll_numbers.h"

#include "base/hex.h"
#include "base/text.h"

enum { DIGITS_MAX = 16 }; /* as many as JavaScript's largest exact integer has */

enum parameter { ACK, SEQ, RESUME, RESUMABLE, OTHER };

static const char *const names[OTHER] = {"phx:ack", "phx:seq", "phx:resume", "phx:resumable"};

/* Removes the first character from *text, which is not empty, and returns it with %xx decoded. */
static char take_character(struct slice *text)
{
    int escaped = text->len >= 3 && text->ptr[0] == '%' ? hex_byte(text->ptr + 1) : -1;
    char c = escaped < 0 ? text->ptr[0] : (char)escaped;
    *text = slice_drop(*text, escaped < 0 ? 1 : 3);
    return c;
}

/* Plug takes name[...] for the same parameter, with a list or a map as its value. */
static enum parameter parameter_of(struct slice key)
{
    char name[sizeof("phx:resumable")];
    size_t len = 0;
    while (key.len && len < sizeof(name)) {
        name[len] = take_character(&key);
        if (name[len] == '[' || name[0] != 'p')
            break;
        len++;
    }
    enum parameter found = len ? ACK : OTHER;
    while (found < OTHER && !slice_is(slice_make(name, len), names[found]))
        found++;
    return found;
}

struct poll_number poll_number_of(struct slice digits)
{
    struct poll_number number = {.is_given = true};
    if (digits.len == 0 || digits.len > DIGITS_MAX)
        return (struct poll_number){0};
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.ptr[i] < '0' || digits.ptr[i] > '9')
            return (struct poll_number){0};
        number.value = number.value * 10 + (uint64_t)(digits.ptr[i] - '0');
    }
    return number;
}

static enum parameter parameter_for(enum poll_method method)
{
    return method == POLL_GET ? ACK : SEQ;
}

/* Of equal parameters the last counts, as in Plug. */
bool poll_number_read(struct slice query, enum poll_method method, struct poll_number *number)
{
    struct slice digits = SLICE_NONE;
    bool is_named = false, resumes = false;
    while (query.len) {
        struct slice value = slice_split(&query, '&');
        enum parameter parameter = parameter_of(slice_split(&value, '='));
        resumes = resumes || parameter == RESUME;
        if (parameter == parameter_for(method)) {
            is_named = true;
            digits = value;
        }
    }
    *number = poll_number_of(digits);
    number->resumes = resumes && number->is_given && method == POLL_GET;
    return !is_named || (number->is_given && (method == POLL_GET || number->value > 0));
}

void poll_number_put(struct buf *query, enum poll_method method, struct poll_number number)
{
    if (number.is_given)
        buf_printf(query, "&%s=%llu", names[parameter_for(method)], (unsigned long long)number.value);
    if (number.resumes)
        buf_printf(query, "&%s=1", names[RESUME]);
}

bool poll_numbers_has_key(struct slice key)
{
    return parameter_of(key) != OTHER;
}

void poll_numbers_strip(struct buf *out, struct slice query)
{
    bool is_first = true;
    while (query.ptr) {
        struct slice pair = slice_split(&query, '&'), value = pair;
        if (poll_numbers_has_key(slice_split(&value, '=')))
            continue;
        if (!is_first)
            buf_putc(out, '&');
        buf_add_slice(out, pair);
        is_first = false;
    }
}

void poll_answer_end(struct buf *answer, struct poll_number last)
{
    if (last.is_given)
        buf_printf(answer, "],\"last\":%llu}", (unsigned long long)last.value);
    else
        buf_puts(answer, "]}");
}

enum poll_order poll_counts_receive(struct poll_counts *counts, uint64_t number)
{
    if (number <= counts->received)
        return POLL_COPY;
    if (number > counts->received + 1)
        return POLL_GAP;
    counts->received = number;
    return POLL_NEXT;
}

/* A client that has a part of the last answer gets all of it again, and drops that part by its numbers. */
enum poll_receipt poll_counts_acknowledge(struct poll_counts *counts, uint64_t ack)
{
    if (ack < counts->acknowledged || ack > counts->sent)
        return POLL_STRAY;
    if (ack == counts->sent) {
        counts->acknowledged = ack;
        counts->repeats = 0;
        return POLL_ARRIVED;
    }
    if (counts->repeats == POLL_REPEATS_MAX)
        return POLL_KEEPS_MISSING;
    counts->repeats++;
    return POLL_MISSED;
}
