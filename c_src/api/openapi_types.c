/* openapi_types.c: writes the parts of the OpenAPI document that come from the types of functions. */
#include "openapi_types.h"

#include "codec/json/plain_schema.h"
#include "functions/rules/api_code.h"
#include "functions/rules/json_schema.h"

#define STRING "{\"type\":\"string\"}"

/* A field has messages, or those of an embed, or of a list of embeds. Only in this form can C# read all three. */
static const char field_errors[] =
    "{\"type\":\"object\",\"additionalProperties\":{\"type\":[\"array\",\"object\"],\"additionalProperties\":true,"
    "\"items\":{\"type\":[\"string\",\"object\"],\"additionalProperties\":true}}}";

static const char field_issue[] =
    "{\"type\":\"object\",\"required\":[\"path\",\"code\",\"message\",\"params\"],\"properties\":{\"path\":" STRING
    ",\"code\":" STRING ",\"message\":" STRING ",\"params\":{\"type\":\"object\",\"additionalProperties\":true}}}";

static struct slice find_named(const void *ctx, struct slice name)
{
    const struct named_schemas *named = ctx;
    const struct named_schema *found = named->first ? map_get(&named->by_name, name) : NULL;
    return found ? found->schema : SLICE_NONE;
}

void openapi_put_type(struct buf *out, struct slice schema, const struct named_schemas *named)
{
    plain_schema_put(out, schema.len ? schema : SLICE_LIT("{}"), &(struct schema_names){find_named, named});
}

void openapi_put_schema(struct buf *out, const struct buf *schema, const struct named_schemas *named)
{
    out->failed |= !buf_ok(schema);
    if (buf_ok(out))
        openapi_put_type(out, buf_slice(schema), named);
}

static void put_error_schema(struct buf *out, struct spec_errors errors, unsigned status,
                             const struct named_schemas *named)
{
    struct buf schema = {0};
    json_schema_put_errors(&schema, errors, status, true);
    openapi_put_schema(out, &schema, named);
    buf_fini(&schema);
}

/* As generators expect it, the schema of a stream describes one line, or the data of one event. */
void openapi_put_items(struct buf *out, const struct function_types *types, const struct named_schemas *named)
{
    buf_puts(out, "\"200\":{\"description\":\"A stream: each line has `result`, or a last one `error`. Each event "
                  "`next` has an item, and `complete` or `error` follows.\",\"content\":{\"application/x-ndjson\":{"
                  "\"schema\":{\"type\":\"object\",\"properties\":{\"error\":");
    if (json_schema_has_declared(types->errors))
        put_error_schema(out, types->errors, 0, named);
    else
        buf_puts(out, "{\"$ref\":\"#/components/schemas/Error\"}");
    buf_puts(out, ",\"result\":");
    openapi_put_type(out, types->result, named);
    buf_puts(out, "}}},\"text/event-stream\":{\"schema\":");
    openapi_put_type(out, types->result, named);
    buf_puts(out, "}}}");
}

static void put_response(struct buf *out, struct spec_errors errors, unsigned status, const struct named_schemas *named)
{
    buf_puts(out, "{\"description\":\"The request has failed.\",\"content\":{\"application/json\":{\"schema\":");
    put_error_schema(out, errors, status, named);
    buf_puts(out, "}}}");
}

/* A function that declares details needs its own default, or the common one would widen their type in a client. */
void openapi_put_errors(struct buf *out, bool typed_errors, struct spec_errors errors,
                        const struct named_schemas *named)
{
    for (unsigned status = api_status(API_INVALID); typed_errors && status;
         status = json_schema_next_status(errors, status)) {
        buf_printf(out, ",\"%u\":", status);
        put_response(out, errors, status, named);
    }
    buf_puts(out, ",\"default\":");
    if (typed_errors && json_schema_has_details(errors))
        put_response(out, errors, 0, named);
    else
        buf_puts(out, "{\"$ref\":\"#/components/responses/Error\"}");
}

void openapi_put_named(struct buf *out, const struct named_schemas *named, const struct named_schema *after)
{
    for (const struct named_schema *s = after ? after->next : named->first; s; s = s->next) {
        buf_puts(out, ",\n");
        json_put_text(out, s->name);
        buf_putc(out, ':');
        plain_schema_put_named(out, s->schema.len ? s->schema : SLICE_LIT("{}"),
                               &(struct schema_names){find_named, named});
    }
}

void openapi_put_schemas(struct buf *out, bool typed_errors, struct slice named)
{
    buf_puts(out, "\"schemas\":{\"Error\":");
    if (typed_errors) {
        put_error_schema(out, (struct spec_errors){0}, 0, &(struct named_schemas){0});
        buf_printf(out, ",\"FieldErrors\":%s,\"FieldIssue\":%s", field_errors, field_issue);
    } else {
        buf_puts(out, "{\"type\":\"object\",\"required\":[\"code\",\"message\"],\"properties\":{"
                      "\"code\":" STRING ",\"message\":" STRING ",\"request_id\":{\"type\":[\"string\",\"null\"]},"
                      "\"can_retry\":{\"type\":\"boolean\"}}}");
    }
    buf_add_slice(out, named);
    buf_putc(out, '}');
}
