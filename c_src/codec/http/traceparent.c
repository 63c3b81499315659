/* traceparent.c: see traceparent.h. */
#include "codec/http/traceparent.h"

#include "base/hex.h"

enum { TRACE_AT = 3, SPAN_AT = 36, FLAGS_AT = 53 };

static bool is_zero(const uint8_t *bytes, size_t n)
{
    uint8_t any = 0;
    for (size_t i = 0; i < n; i++)
        any |= bytes[i];
    return any == 0;
}

int traceparent_parse(struct slice text, struct trace_context *c)
{
    struct trace_context read;
    uint8_t version, flags;
    if (text.len < TRACEPARENT_LEN || text.ptr[TRACE_AT - 1] != '-' || text.ptr[SPAN_AT - 1] != '-' ||
        text.ptr[FLAGS_AT - 1] != '-' || !hex_read(text.ptr, &version, 1) || version == 0xff ||
        !hex_read(text.ptr + TRACE_AT, read.trace_id, TRACE_ID_BYTES) ||
        !hex_read(text.ptr + SPAN_AT, read.span_id, SPAN_ID_BYTES) || !hex_read(text.ptr + FLAGS_AT, &flags, 1))
        return BG_EINVAL;
    if (text.len > TRACEPARENT_LEN && (version == 0 || text.ptr[TRACEPARENT_LEN] != '-'))
        return BG_EINVAL;
    if (is_zero(read.trace_id, TRACE_ID_BYTES) || is_zero(read.span_id, SPAN_ID_BYTES))
        return BG_EINVAL;
    read.sampled = flags & 1;
    *c = read;
    return BG_OK;
}

void traceparent_print(const struct trace_context *c, char out[TRACEPARENT_LEN + 1])
{
    memcpy(out, "00-", TRACE_AT);
    hex_print(c->trace_id, TRACE_ID_BYTES, out + TRACE_AT);
    out[SPAN_AT - 1] = '-';
    hex_print(c->span_id, SPAN_ID_BYTES, out + SPAN_AT);
    memcpy(out + FLAGS_AT - 1, c->sampled ? "-01" : "-00", 4);
}
