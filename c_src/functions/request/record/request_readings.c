/*
 * request_readings.c: see request_readings.h. Each reading is stored as the FunConfig's digest (8 bytes), the payload's
 * length (4 bytes), and the payload.
 */
#include "request_readings.h"

#include "base/text.h"

enum { READING_HEAD = 12 };

void gateway_put_reading(struct buf *readings, const struct fun_config *fc, struct slice payload)
{
    uint8_t head[READING_HEAD];
    put_be64(head, fc->digest);
    put_be32(head + 8, (uint32_t)payload.len);
    buf_add(readings, head, sizeof(head));
    buf_add_slice(readings, payload);
}

static bool find(const struct request *r, const struct fun_config *fc, struct slice *payload)
{
    if (r->readings.len == 0 || !buf_ok(&r->text))
        return false;
    for (struct slice rest = request_text(r, r->readings); rest.len >= READING_HEAD;) {
        const uint8_t *head = (const uint8_t *)rest.ptr;
        *payload = slice_make(head + READING_HEAD, get_be32(head + 8));
        if (get_be64(head) == fc->digest)
            return true;
        rest = slice_drop(rest, READING_HEAD + payload->len);
    }
    return false;
}

bool reading_args(const struct request *r, const struct asked *a, const struct fun_config *fc, struct slice *args)
{
    struct request_fields fields;
    struct slice payload;
    *args = a->f.args;
    if (!find(r, fc, &payload))
        return true;
    if (payload.len == 0)
        return false;
    request_fields_read(payload, &fields);
    *args = fields.args;
    return true;
}

/* The reading is copied to the end of request.text, because the payload must come after the request's other texts
 * there. */
bool reading_take(struct request *r, struct asked *a)
{
    struct slice payload;
    if (!find(r, r->fc, &payload) || payload.len == 0 || slice_eq(payload, a->payload))
        return true;
    struct buf copy = {0};
    buf_add_slice(&copy, payload);
    bool is_copied = buf_ok(&copy);
    if (is_copied)
        r->payload = request_keep(r, buf_slice(&copy));
    buf_fini(&copy);
    if (!is_copied || !buf_ok(&r->text))
        return false;
    request_recall(r, a->who, a);
    return true;
}
