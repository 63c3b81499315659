/* otlp_json.c: see otlp_json.h. Names of attributes are those of OpenTelemetry's conventions for RPC. */
#include "otlp_json.h"

#include "base/hex.h"
#include "base/text.h"
#include "codec/http/baggage.h"
#include "codec/json/json.h"

enum { KIND_SERVER = 2, KIND_CLIENT = 3, STATUS_ERROR = 2 };

static void put_attribute(struct buf *out, const char *key, struct slice value, bool first)
{
    buf_printf(out, "%s{\"key\":\"%s\",\"value\":{\"stringValue\":", first ? "" : ",", key);
    json_put_text(out, value);
    buf_puts(out, "}}");
}

/* These are ours; a name may stand there only once. */
static bool is_ours_to_tell(struct slice key)
{
    return slice_is(key, "service.name") || slice_is(key, "service.version") || slice_is(key, "service.instance.id");
}

/* What the operator says about this gateway. */
static void put_others(struct buf *out, struct slice attributes)
{
    struct slice key;
    struct buf value;
    char name[BAGGAGE_KEY_MAX + 1];
    buf_init(&value, 0);
    while (baggage_next(&attributes, &key, &value) == BG_OK) {
        slice_cstr(key, name, sizeof(name));
        if (!is_ours_to_tell(key))
            put_attribute(out, name, buf_slice(&value), false);
        buf_reset(&value);
    }
    buf_fini(&value);
}

void otlp_put_head(struct buf *out, const char *service_name, const char *instance, const char *attributes)
{
    buf_puts(out, "{\"resourceSpans\":[{\"resource\":{\"attributes\":[");
    put_attribute(out, "service.name", slice_str(service_name), true);
    put_attribute(out, "service.version", SLICE_LIT(BEAMGATE_VERSION), false);
    put_attribute(out, "service.instance.id", slice_str(instance), false);
    if (attributes)
        put_others(out, slice_str(attributes));
    buf_puts(out, "]},\"scopeSpans\":[{\"scope\":{\"name\":\"beamgate\",\"version\":\"" BEAMGATE_VERSION "\"},\"spans\":[");
}

void otlp_put_tail(struct buf *out)
{
    buf_puts(out, "]}]}]}");
}

static void put_ids(struct buf *out, const struct trace_span *s)
{
    char trace[2 * TRACE_ID_BYTES + 1], id[2 * SPAN_ID_BYTES + 1];
    hex_print(s->context.trace_id, TRACE_ID_BYTES, trace);
    hex_print(s->context.span_id, SPAN_ID_BYTES, id);
    buf_printf(out, "{\"traceId\":\"%s\",\"spanId\":\"%s\",", trace, id);
    if (!s->parent)
        return;
    hex_print(s->parent, SPAN_ID_BYTES, id);
    buf_printf(out, "\"parentSpanId\":\"%s\",", id);
}

/* What a span is called must be one of few: of a function that does not exist it is not the client's text. */
static void put_name(struct buf *out, const struct trace_span *s)
{
    struct buf name;
    buf_init(&name, 0);
    buf_add_slice(&name, s->is_call ? s->module : s->service);
    buf_putc(&name, s->is_call ? '.' : '/');
    buf_add_slice(&name, s->is_call ? s->function : s->request_type);
    struct slice text = name.len > 1 ? buf_slice(&name) : SLICE_LIT("unknown function");
    buf_puts(out, "\"name\":");
    json_put_text(out, text);
    buf_puts(out, ",\"attributes\":[");
    put_attribute(out, "rpc.system.name", slice_str(s->is_call ? "erlang" : s->by_http ? "http" : "phoenix_channels"), true);
    put_attribute(out, s->is_call ? "code.function.name" : "rpc.method", text, false);
    buf_fini(&name);
}

/* What the caller has done wrong is no error of ours: the conventions want no status then. */
static bool is_ours(const char *error)
{
    static const char *const classes[] = {"internal", "timeout", "unavailable"};
    return slice_among(slice_optional(error), classes, ARRAY_SIZE(classes));
}

void otlp_put_span(struct buf *out, const struct trace_span *s)
{
    put_ids(out, s);
    put_name(out, s);
    if (s->node.len)
        put_attribute(out, "server.address", s->node, false);
    if (s->error)
        put_attribute(out, "error.type", slice_str(s->error), false);
    if (s->waited.name) {
        put_attribute(out, "beamgate.waited_for", slice_str(s->waited.name), false);
        buf_printf(out, ",{\"key\":\"beamgate.waited_ms\",\"value\":{\"doubleValue\":%.1f}}", (double)s->waited.us / 1000);
    }
    buf_printf(out, "],\"kind\":%d,\"startTimeUnixNano\":\"%llu000\",\"endTimeUnixNano\":\"%llu000\"",
               s->is_call ? KIND_CLIENT : KIND_SERVER, (unsigned long long)s->start_us, (unsigned long long)s->end_us);
    if (is_ours(s->error))
        buf_printf(out, ",\"status\":{\"code\":%d}", STATUS_ERROR);
    buf_putc(out, '}');
}

/* Returns a member of an answer that is a JSON object, or nothing. */
static struct slice member_of(struct slice answer, struct slice name)
{
    static const struct json_limits limits = {.max_depth = 8, .max_keys = 64};
    struct json_reader r = json_reader(answer);
    struct slice all;
    if (!answer.len || json_peek(&r) != JSON_OBJECT || json_value(&r, &limits, &all, NULL) != BG_OK)
        return SLICE_NONE;
    return json_member(all, name);
}

void otlp_read_status(struct slice answer, struct buf *message)
{
    struct slice text = member_of(answer, SLICE_LIT("message"));
    if (text.ptr && json_kind(text) == JSON_STRING)
        json_string_text(text, message);
}

bool otlp_is_page(struct slice answer)
{
    const char *first = answer.len ? json_skip_space(answer.ptr, slice_end(answer)) : NULL;
    return first && first < slice_end(answer) && *first == '<';
}

uint32_t otlp_read_rejected(struct slice answer, uint32_t sent, struct buf *message)
{
    struct slice partial = member_of(answer, SLICE_LIT("partialSuccess"));
    uint64_t rejected = 0;
    if (!partial.ptr || json_kind(partial) != JSON_OBJECT)
        return 0;
    struct slice text = json_member(partial, SLICE_LIT("errorMessage")), n = json_member(partial, SLICE_LIT("rejectedSpans"));
    if (text.ptr && json_kind(text) == JSON_STRING)
        json_string_text(text, message);
    /* Protobuf's JSON writes a number of 64 bits with or without quotes. */
    for (size_t i = n.len && n.ptr[0] == '"'; i < n.len && n.ptr[i] >= '0' && n.ptr[i] <= '9' && rejected < sent; i++)
        rejected = rejected * 10 + (uint64_t)(n.ptr[i] - '0');
    return rejected < sent ? (uint32_t)rejected : sent;
}
