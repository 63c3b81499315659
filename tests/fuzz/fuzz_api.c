/*
 * fuzz_api.c: any bytes as a request, head and body, for the readers of the HTTP API and of MCP. What they accept lies
 * within the stated bounds, and what goes back to the caller is JSON.
 */
#include "c_src/api/api_error.h"
#include "c_src/api/api_request.h"
#include "c_src/api/mcp_request.h"
#include "fuzz.h"

static void check_json(struct slice text)
{
    struct slice json;
    assert_always(api_check_json(text, &json_limits_checked, &json, NULL) == BG_OK);
}

static void read_call(const struct http_head *h)
{
    struct buf service = {0};
    struct buf function = {0};
    struct buf version = {0};
    struct api_request r;
    if (api_request_names(h->path, &service, &function))
        assert_always(service.len && function.len && utf8_valid_prefix(function.data, function.len) == function.len);
    if (!api_request_read(h, &r, &version)) {
        assert_always(!r.has_version || api_is_id(buf_slice(&version), 255));
        assert_always(!r.key.ptr || (r.key.len > 0 && r.key.len <= 255));
    }
    (void)api_is_json(h);
    buf_fini(&service);
    buf_fini(&function);
    buf_fini(&version);
}

static void read_message(const struct http_head *h, struct slice json)
{
    struct buf room = {0};
    struct mcp_request r;
    enum mcp_error error = mcp_request_read(h, json, &r, &room);
    check_json(r.id);
    assert_always((error == MCP_FINE) == (r.message == NULL));
    if (error == MCP_FINE && r.progress_token.len)
        check_json(r.progress_token);
    if (error == MCP_FINE && r.method == MCP_CALL) {
        struct slice named = api_header(h, "mcp-name");
        assert_always(!r.arguments.len || json_kind(r.arguments) == JSON_OBJECT);
        assert_always(named.ptr ? slice_eq(named, r.name) || named.ptr[0] == '=' : !r.modern);
    }
    buf_fini(&room);
}

static void write_error(struct slice message, struct slice id)
{
    struct buf text = {0};
    struct buf out = {0};
    json_put_text(&text, message);
    const struct api_outcome error = {API_EXHAUSTED, true, buf_slice(&text)};
    api_put_error(&out, &error, id);
    check_json(buf_slice(&out));
    assert_always(api_retry_after(&error) > 0);
    buf_fini(&text);
    buf_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http_head h;
    struct slice json;
    struct err e;
    size_t used;
    if (http_head_parse(slice_make(data, size), &h, &used, &e) != BG_OK)
        return 0;
    struct slice body = slice_make(data + used, size - used);
    read_call(&h);
    if (api_check_json(body, &json_limits_default, &json, &e) == BG_OK)
        read_message(&h, json);
    write_error(body, api_header(&h, "x-request-id"));
    return 0;
}
