/*
 * fuzz_api.c: any bytes as a request, head and body, for the readers of the HTTP API and of MCP. What they accept lies
 * within the stated bounds, and what goes back to the caller is JSON.
 */
#include "c_src/api/api_error.h"
#include "c_src/api/api_query.h"
#include "c_src/api/api_request.h"
#include "c_src/api/json_hash.h"
#include "c_src/api/mcp_name.h"
#include "c_src/api/mcp_request.h"
#include "fuzz.h"

static void check_json(struct slice text)
{
    struct slice json;
    assert_always(api_check_json(text, &json_limits_checked, &json, NULL) == BG_OK);
}

/* The function has an argument of each form, and one that is named like the socket's credential. */
static void read_query(struct slice query)
{
    static struct arg_spec args[] = {
        {.name = SLICE_LIT("any"), .type = ARG_ANY},     {.name = SLICE_LIT("ids"), .type = ARG_LIST_NUM},
        {.name = SLICE_LIT("n"), .type = ARG_NUM},       {.name = SLICE_LIT("tags"), .type = ARG_LIST_STRING},
        {.name = SLICE_LIT("text"), .type = ARG_STRING}, {.name = SLICE_LIT("user"), .type = ARG_STRING}};
    const struct fun_config fc = {.args = args, .args_count = ARRAY_SIZE(args)};
    const struct socket_config socket = {.user_id_param = "user"};
    struct buf out = {0};
    struct slice json;
    struct err e = {0};
    int rc = api_query_read(query, &fc, &socket, &out, &e);
    assert_always(rc == BG_OK || (rc == BG_EINVAL && e.text[0]));
    if (rc == BG_OK)
        assert_always(api_check_json(buf_slice(&out), &json_limits_checked, &json, &e) != BG_EINVAL);
    buf_fini(&out);
}

static void hash_body(struct slice body, struct slice json)
{
    uint64_t with_blanks;
    uint64_t without;
    assert_always(json_hash(body, 1, &with_blanks) && json_hash(json, 1, &without) && with_blanks == without);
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
    (void)api_has_etag(api_header(h, "if-none-match"), SLICE_LIT("\"0\""));
    read_query(h->query);
    buf_fini(&service);
    buf_fini(&function);
    buf_fini(&version);
}

/* A name leads to no function but the one that has it. */
static void check_name(struct slice text)
{
    struct mcp_name service, again;
    struct slice function;
    if (!mcp_name_split(text, &service, &function))
        return;
    mcp_name_portable(mcp_name_text(&service), function, &again);
    assert_always(slice_eq(mcp_name_text(&again), text) && mcp_name_of_service(text, mcp_name_text(&service)));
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
        check_name(r.name);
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
    if (api_check_json(body, &json_limits_default, &json, &e) == BG_OK) {
        read_message(&h, json);
        hash_body(body, json);
    }
    read_query(body);
    write_error(body, api_header(&h, "x-request-id"));
    return 0;
}
