/* openapi_document.c: see openapi_document.h. */
#include "openapi_document.h"

#include <ctype.h>

#include "codec/url_encode.h"
#include "functions/rules/json_schema.h"

#define STRING "{\"type\":\"string\"}"
#define PARAMETER(name) "{\"$ref\":\"#/components/parameters/" name "\"}"
#define ACCEPTED "\"202\":{\"description\":\"The request was accepted, and no result follows.\"}"

static const struct {
    const char *name;
    const char *schema;
    const char *description;
} headers[] = {
    {"Api-Version", STRING, "Calls this version instead of the latest, which is the one described here."},
    {"Connect-Timeout-Ms", "{\"type\":\"integer\",\"minimum\":1}", "Shortens the function's timeout."},
    {"Idempotency-Key", STRING, "A repeated request with this key gets the first one's answer."},
    {"Prefer", "{\"const\":\"respond-async\",\"type\":\"string\"}", "Answers with 202 instead of the result."},
};

static const char *const parameters[] = {
    [RESPONSE_SYNC] = "," PARAMETER("Idempotency-Key"),
    [RESPONSE_ASYNC] = "," PARAMETER("Idempotency-Key") "," PARAMETER("Prefer"),
    [RESPONSE_STREAM] = "",
    [RESPONSE_NONE] = "," PARAMETER("Idempotency-Key"),
};

void openapi_put_head(struct buf *out)
{
    buf_puts(out, "{\"openapi\":\"3.1.0\",\"security\":[{\"bearer\":[]},{}],\"paths\":{");
}

static bool needs_body(const struct fun_config *fc)
{
    const struct arg_spec *user = json_schema_user_arg(fc);
    for (uint32_t i = 0; i < fc->args_count; i++)
        if (&fc->args[i] != user && json_schema_is_required(&fc->args[i]))
            return true;
    return false;
}

static void put_success(struct buf *out, const struct fun_config *fc, struct slice result)
{
    if (fc->response_type == RESPONSE_NONE) {
        buf_puts(out, ACCEPTED);
    } else if (fc->response_type == RESPONSE_STREAM) {
        buf_puts(
            out,
            "\"200\":{\"description\":\"A stream: lines with `result` and perhaps a last one with `error`, or "
            "the events `next`, `complete` and `error`.\",\"content\":{\"application/x-ndjson\":{\"schema\":" STRING
            "},\"text/event-stream\":{\"schema\":" STRING "}}}");
    } else {
        buf_puts(out, "\"200\":{\"description\":\"The result.\",\"content\":{\"application/json\":{\"schema\":");
        buf_add_slice(out, result.len ? result : SLICE_LIT("{}"));
        buf_puts(out, fc->response_type == RESPONSE_ASYNC ? "}}}," ACCEPTED : "}}}");
    }
}

static bool is_word(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (!isalnum((uint8_t)name.ptr[i]) && name.ptr[i] != '_' && name.ptr[i] != '-')
            return false;
    return true;
}

/* Generators make identifiers of it, and stumble over other characters. They use the path if there is none. */
static void put_operation_id(struct buf *out, const struct fun_config *fc)
{
    if (is_word(fc->service) && is_word(fc->request_type))
        buf_printf(out, "\"operationId\":\"%.*s.%.*s\",", (int)fc->service.len, fc->service.ptr,
                   (int)fc->request_type.len, fc->request_type.ptr);
}

void openapi_put_path(struct buf *out, const struct openapi_options *o, const struct fun_config *fc)
{
    struct function_doc doc = function_docs_find(o->docs, fc);
    struct slice base = slice_str(o->path);
    buf_puts(out, "\"/");
    for (struct slice part; (part = http_path_part(&base)).len; buf_putc(out, '/'))
        url_encode(part, out);
    url_encode(fc->service, out);
    buf_putc(out, '/');
    url_encode(fc->request_type, out);
    buf_puts(out, "\":{\"post\":{");
    put_operation_id(out, fc);
    buf_puts(out, "\"tags\":[");
    json_put_text(out, fc->service);
    buf_puts(out, doc.description.len ? "],\"description\":" : "]");
    buf_add_slice(out, doc.description);
    buf_printf(out, ",\"parameters\":[" PARAMETER("Api-Version") "," PARAMETER("Connect-Timeout-Ms") "%s]",
               parameters[fc->response_type]);
    buf_printf(out, ",\"requestBody\":{\"required\":%s,\"content\":{\"application/json\":{\"schema\":",
               needs_body(fc) ? "true" : "false");
    json_schema_put_args(out, fc, &o->limits, true);
    buf_puts(out, "}}},\"responses\":{");
    put_success(out, fc, doc.result);
    buf_puts(out, ",\"default\":{\"$ref\":\"#/components/responses/Error\"}}}}");
}

void openapi_put_tail(struct buf *out, const char *version)
{
    buf_printf(out, "},\"info\":{\"title\":\"beamgate\",\"version\":\"%s\"},\"components\":{\"parameters\":{", version);
    for (size_t i = 0; i < ARRAY_SIZE(headers); i++)
        buf_printf(out, "%s\"%s\":{\"name\":\"%s\",\"in\":\"header\",\"schema\":%s,\"description\":\"%s\"}",
                   i ? "," : "", headers[i].name, headers[i].name, headers[i].schema, headers[i].description);
    buf_puts(out, "},\"securitySchemes\":{\"bearer\":{\"type\":\"http\",\"scheme\":\"bearer\"}},"
                  "\"responses\":{\"Error\":{\"description\":\"The request has failed.\",\"content\":{"
                  "\"application/json\":{\"schema\":{\"$ref\":\"#/components/schemas/Error\"}}}}},"
                  "\"schemas\":{\"Error\":{\"type\":\"object\",\"required\":[\"code\",\"message\"],\"properties\":{"
                  "\"code\":" STRING ",\"message\":" STRING ",\"request_id\":{\"type\":[\"string\",\"null\"]},"
                  "\"can_retry\":{\"type\":\"boolean\"}}}}}}\n");
}
