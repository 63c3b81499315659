/*
 * json_hash.c: hashes the meaning of a JSON text. Tokens are chained in their order, but an object counts as the sum of
 * its members.
 */
#include "json_hash.h"

#include "base/map.h"
#include "codec/json/json.h"

struct container {
    uint64_t before; /* hash up to the beginning of an object */
    uint64_t sum;    /* sum of its members so far */
    bool is_object;
};

static uint64_t chain(uint64_t secret, uint64_t hash, char kind, const void *bytes, size_t len)
{
    return hash_keyed((const uint64_t[]){secret + (uint8_t)kind, hash}, len ? bytes : "", len);
}

static uint64_t chain_scalar(uint64_t secret, uint64_t hash, struct slice raw, struct buf *room)
{
    if (json_kind(raw) == JSON_STRING) {
        struct slice text = json_string_in(raw, room);
        return chain(secret, hash, '"', text.ptr, text.len);
    }
    for (size_t i = 0; json_kind(raw) == JSON_NUMBER && i < raw.len; i++) {
        if (raw.ptr[i] == '.' || raw.ptr[i] == 'e' || raw.ptr[i] == 'E') {
            double number = json_number_double(raw);
            return chain(secret, hash, '.', &number, sizeof(number));
        }
    }
    return chain(secret, hash, '0', raw.ptr, raw.len);
}

bool json_hash(struct slice json, uint64_t secret, uint64_t *hash)
{
    struct container stack[JSON_DEPTH_MAX + 1];
    struct container *in = stack;
    struct buf room = {0};
    const char *end = slice_end(json);
    uint64_t h = 0;
    bool ok = true;
    *in = (struct container){0};
    for (const char *p = json_skip_space(json.ptr, end), *next; ok && p < end; p = json_skip_space(next, end)) {
        next = p + 1;
        if (*p == '{' || *p == '[') {
            *++in = (struct container){.before = h, .is_object = *p == '{'};
            h = in->is_object ? 0 : chain(secret, h, '[', NULL, 0);
        } else if (*p == ']') {
            h = chain(secret, h, ']', NULL, 0);
            in--;
        } else if (*p == '}') {
            in->sum += h;
            h = chain(secret, in->before, '}', &in->sum, sizeof(in->sum));
            in--;
        } else if (*p == ',' && in->is_object) {
            in->sum += h;
            h = 0;
        } else if (*p != ',' && *p != ':') {
            next = json_skip(p, end);
            h = chain_scalar(secret, h, slice_make(p, (size_t)(next - p)), &room);
            ok = buf_ok(&room);
        }
    }
    buf_fini(&room);
    *hash = h;
    return ok;
}
