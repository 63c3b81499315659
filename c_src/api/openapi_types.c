/* openapi_types.c: writes the parts of the OpenAPI document that come from the types of functions. */
#include "openapi_types.h"

#include "functions/rules/api_code.h"
#include "functions/rules/json_schema.h"

#define STRING "{\"type\":\"string\"}"

/* As generators expect it, the schema of a stream describes one line, or the data of one event. */
void openapi_put_items(struct buf *out, struct slice item, struct spec_errors errors)
{
    buf_puts(out, "\"200\":{\"description\":\"A stream: each line has `result`, or a last one `error`. Each event "
                  "`next` has an item, and `complete` or `error` follows.\",\"content\":{\"application/x-ndjson\":{"
                  "\"schema\":{\"type\":\"object\",\"properties\":{\"error\":");
    if (json_schema_has_declared(errors))
        json_schema_put_errors(out, errors, 0, true);
    else
        buf_puts(out, "{\"$ref\":\"#/components/schemas/Error\"}");
    buf_puts(out, ",\"result\":");
    buf_add_slice(out, item);
    buf_puts(out, "}}},\"text/event-stream\":{\"schema\":");
    buf_add_slice(out, item);
    buf_puts(out, "}}}");
}

static void put_response(struct buf *out, struct spec_errors errors, unsigned status)
{
    buf_puts(out, "{\"description\":\"The request has failed.\",\"content\":{\"application/json\":{\"schema\":");
    json_schema_put_errors(out, errors, status, true);
    buf_puts(out, "}}}");
}

/* A function that declares details needs its own default, or the common one would widen their type in a client. */
void openapi_put_errors(struct buf *out, bool typed_errors, struct spec_errors errors)
{
    for (unsigned status = api_status(API_INVALID); typed_errors && status;
         status = json_schema_next_status(errors, status)) {
        buf_printf(out, ",\"%u\":", status);
        put_response(out, errors, status);
    }
    buf_puts(out, ",\"default\":");
    if (typed_errors && json_schema_has_details(errors))
        put_response(out, errors, 0);
    else
        buf_puts(out, "{\"$ref\":\"#/components/responses/Error\"}");
}

void openapi_put_schemas(struct buf *out, bool typed_errors, const struct named_schemas *named)
{
    buf_puts(out, "\"schemas\":{\"Error\":");
    if (typed_errors) {
        json_schema_put_errors(out, (struct spec_errors){0}, 0, true);
        buf_printf(out, ",\"FieldErrors\":%s", json_schema_field_errors);
    } else {
        buf_puts(out, "{\"type\":\"object\",\"required\":[\"code\",\"message\"],\"properties\":{"
                      "\"code\":" STRING ",\"message\":" STRING ",\"request_id\":{\"type\":[\"string\",\"null\"]},"
                      "\"can_retry\":{\"type\":\"boolean\"}}}");
    }
    for (const struct named_schema *s = named->first; s; s = s->next) {
        buf_puts(out, ",\n");
        json_put_text(out, s->name);
        buf_putc(out, ':');
        buf_add_slice(out, s->schema);
    }
    buf_putc(out, '}');
}
