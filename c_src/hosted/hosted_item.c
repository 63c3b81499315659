/* hosted_item.c: parses the items of a node's batch. */
#include "hosted_item.h"

#include <ctype.h>

#include "base/text.h"
#include "codec/json/json.h"
#include "codec/text/base64.h"

enum { POLL_TOKEN_MAX = 2048 };

enum { CODE_PROCESS_ENDED = 1006, CODE_CRASHED = 1011 };

static bool read_number(struct term_reader *r, int64_t lowest, int64_t highest, int64_t *to)
{
    return term_read_int(r, to) == BG_OK && *to >= lowest && *to <= highest;
}

static bool read_frame(struct term_reader *r, struct item *to)
{
    to->kind = ITEM_FRAME;
    if (term_read_is_atom(r, "text"))
        to->type = FRAME_TEXT;
    else if (term_read_is_atom(r, "binary"))
        to->type = FRAME_BINARY;
    else if (term_read_is_atom(r, "ping"))
        to->type = FRAME_PING;
    else if (term_read_is_atom(r, "pong"))
        to->type = FRAME_PONG;
    else
        return false;
    return term_read_binary(r, &to->bytes) == BG_OK;
}

static bool read_tagged(struct term_reader *r, struct item *to)
{
    struct slice tag;
    uint32_t arity;
    if (term_read_tuple(r, &arity) != BG_OK || arity == 0 || term_read_atom(r, &tag) != BG_OK)
        return false;
    if (arity == 2 && slice_is(tag, "credit")) {
        to->kind = ITEM_CREDIT;
        return read_number(r, 0, UINT32_MAX, &to->number);
    }
    if (arity == 4 && slice_is(tag, "upgraded")) {
        to->kind = ITEM_UPGRADED;
        bool is_read = term_read_pid(r, &to->pid) == BG_OK && term_skip(r, &to->headers) == BG_OK &&
                       term_skip(r, &to->options) == BG_OK;
        if (is_read && !term_map_get(to->options, "caller", &to->caller))
            to->caller = SLICE_NONE;
        return is_read;
    }
    if (arity == 4 && slice_is(tag, "response")) {
        to->kind = ITEM_RESPONSE;
        return read_number(r, 0, INT64_MAX, &to->number) && term_skip(r, &to->headers) == BG_OK &&
               term_read_binary(r, &to->bytes) == BG_OK;
    }
    if (arity == 3 && slice_is(tag, "view")) {
        int64_t channel = 0;
        bool is_read = term_read_int(r, &channel) == BG_OK && term_read_binary(r, &to->bytes) == BG_OK;
        to->kind = ITEM_VIEW;
        to->number = 0;
        to->channel = (handle_t)channel;
        return is_read;
    }
    if ((arity == 3 || arity == 4) && slice_is(tag, "session")) {
        to->kind = ITEM_SESSION;
        return term_read_pid(r, &to->pid) == BG_OK &&
               (term_read_is_atom(r, "nil") || term_read_binary(r, &to->bytes) == BG_OK) &&
               (arity == 3 || term_skip(r, &to->caller) == BG_OK);
    }
    to->kind = ITEM_CLOSE;
    if (arity != 3 || !slice_is(tag, "close") || !read_number(r, 0, INT64_MAX, &to->number))
        return false;
    to->is_crash = to->number == CODE_PROCESS_ENDED;
    return term_read_binary(r, &to->bytes) == BG_OK;
}

bool item_read(struct term_reader *r, struct item *to)
{
    uint32_t arity;
    int64_t id;
    to->bytes = to->caller = SLICE_NONE;
    to->pid = (struct term_pid){0};
    if (term_read_tuple(r, &arity) != BG_OK) {
        to->kind = term_read_is_atom(r, "forget") ? ITEM_FORGET : ITEM_PROBED;
        to->number = to->kind == ITEM_PROBED && term_read_is_atom(r, "ready");
        return to->kind == ITEM_FORGET || to->number || term_read_is_atom(r, "not_ready");
    }
    if ((arity != 2 && arity != 3) || term_read_int(r, &id) != BG_OK)
        return false;
    to->id = (handle_t)id;
    if (arity == 3)
        return read_frame(r, to);
    switch (term_peek(r)) {
    case TERM_INT:
        to->kind = ITEM_REPEAT;
        return read_number(r, 0, UINT32_MAX, &to->number);
    case TERM_ATOM:
        if (term_read_is_atom(r, "crashed")) {
            *to = (struct item){.kind = ITEM_CLOSE, .id = to->id, .number = CODE_CRASHED, .is_crash = true};
            return true;
        }
        to->kind = term_read_is_atom(r, "too_large") ? ITEM_TOO_LARGE : ITEM_IDLE;
        if (to->kind == ITEM_TOO_LARGE || term_read_is_atom(r, "idle"))
            return true;
        to->kind = term_read_is_atom(r, "leaving") ? ITEM_LEAVING : ITEM_LEFT;
        if (to->kind == ITEM_LEAVING || term_read_is_atom(r, "left"))
            return true;
        to->kind = ITEM_UNAVAILABLE;
        return term_read_is_atom(r, "unavailable");
    default:
        return read_tagged(r, to);
    }
}

static bool consists_of(struct slice text, const char *besides_alphanumerics)
{
    for (size_t i = 0; i < text.len; i++)
        if (!isalnum((unsigned char)text.ptr[i]) && !(text.ptr[i] && strchr(besides_alphanumerics, text.ptr[i])))
            return false;
    return text.len > 0;
}

static bool is_header_value(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] == '\r' || text.ptr[i] == '\n' || text.ptr[i] == '\0')
            return false;
    return true;
}

static bool belongs_to_connection(struct slice name)
{
    static const char *const names[] = {
        "connection",        "content-length", "date", "keep-alive", "sec-websocket-accept", "sec-websocket-extensions",
        "transfer-encoding", "upgrade"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (slice_eq_nocase(name, slice_str(names[i])))
            return true;
    return false;
}

bool item_put_headers(struct slice headers, struct buf *out)
{
    struct term_reader r = term_reader(headers);
    struct slice name, value;
    uint32_t count;
    if (term_read_list(&r, &count) != BG_OK)
        return false;
    while (count-- > 0) {
        if (!term_read_tuple_of(&r, 2) || term_read_binary(&r, &name) != BG_OK ||
            term_read_binary(&r, &value) != BG_OK || !consists_of(name, "!#$%&'*+-.^_`|~") || !is_header_value(value))
            return false;
        if (!belongs_to_connection(name)) {
            buf_add_slice(out, name);
            buf_puts(out, ": ");
            buf_add_slice(out, value);
            buf_puts(out, "\r\n");
        }
    }
    return buf_ok(out);
}

uint32_t item_number(struct slice map, const char *key, uint32_t fallback)
{
    struct slice value;
    int64_t n;
    if (!term_map_get(map, key, &value))
        return fallback;
    if (term_as_int(value, &n) && n >= 0)
        return n < UINT32_MAX ? (uint32_t)n : UINT32_MAX;
    return term_is_atom(value, "infinity") ? 0 : fallback;
}

struct slice item_text(struct slice map, const char *key)
{
    struct slice value, text;
    return term_map_get(map, key, &value) && !term_is_nil(value) && term_text(value, &text) ? text : SLICE_NONE;
}

bool poll_reply_read(struct slice body, struct poll_reply *to)
{
    struct json_reader r = json_reader(body);
    struct slice object;
    if (json_value(&r, &json_limits_default, &object, NULL) != BG_OK || json_kind(object) != JSON_OBJECT)
        return false;
    struct slice status = json_member(object, SLICE_LIT("status")), token = json_member(object, SLICE_LIT("token"));
    if (json_kind(status) != JSON_NUMBER)
        return false;
    double number = json_number_double(status);
    to->status = number >= 100 && number < 600 ? (unsigned)number : 0;
    if (json_kind(token) != JSON_STRING || !json_string_plain(token, &to->token) || to->token.len > POLL_TOKEN_MAX ||
        !consists_of(to->token, "-._~="))
        to->token = SLICE_NONE;
    to->last = poll_number_of(json_member(object, SLICE_LIT("last")));
    to->messages = json_member(object, SLICE_LIT("messages"));
    if (json_kind(to->messages) != JSON_ARRAY)
        to->messages = SLICE_NONE;
    return to->status != 0;
}

/* A Phoenix.Token is Algorithm.Payload.Signature. This one's payload is {{v1, Endpoint, Pid, Topic}, Time, MaxAge}. */
struct slice session_token_node(struct slice token, struct buf *scratch)
{
    const char *dot = token.len && token.len <= POLL_TOKEN_MAX ? memchr(token.ptr, '.', token.len) : NULL;
    const char *end = dot ? memchr(dot + 1, '.', (size_t)(slice_end(token) - dot - 1)) : NULL;
    size_t used;
    buf_reset(scratch);
    if (!end || base64_decode(slice_make(dot + 1, (size_t)(end - dot - 1)), scratch) != BG_OK || scratch->len < 2 ||
        scratch->data[0] != TERM_VERSION ||
        term_check(scratch->data + 1, scratch->len - 1, TERM_DEPTH_DEFAULT, &used, NULL) != BG_OK)
        return SLICE_NONE;
    struct term_reader r = term_reader(slice_make(scratch->data + 1, used));
    struct slice endpoint;
    struct term_pid pid;
    bool named = term_read_tuple_of(&r, 3) && term_read_tagged_of(&r, "v1", 4) && term_skip(&r, &endpoint) == BG_OK &&
                 term_read_pid(&r, &pid) == BG_OK;
    return named ? pid.node : SLICE_NONE;
}
