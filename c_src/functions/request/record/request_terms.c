/*
 * request_terms.c: the structs that a service node is shown about a request, as terms: %Request{} (F-100) and
 * %Response{} (F-110). Only writing; who is asked what, and when, is the affair of request_hook.c.
 *
 * Nothing here trusts the payload: the user is the session's where E-002 says so, and the roles always are (E-024 want),
 * or a hook's, which the service itself has given.
 */
#include "request_terms.h"

#include "auth/session_token.h"
#include "codec/term/term_pairs.h"

/* Nothing may stand in for a value that cannot be converted: a callback would judge other arguments than the function
 * gets. So out fails, and nothing is sent. */
void put_raw_or_nil(struct buf *out, struct slice raw, const struct json_limits *lim)
{
    if (raw.len == 0)
        term_put_atom(out, "nil");
    else if (json_to_term(raw, out, lim, NULL) != BG_OK)
        out->failed = true;
}

void put_field(struct buf *out, const char *key, struct slice raw, const struct json_limits *lim)
{
    pair_key(out, key);
    put_raw_or_nil(out, raw, lim);
}

struct slice hooked_field(const struct asked *a, const char *key)
{
    struct slice value;
    return term_map_get(a->hooked, key, &value) ? value : SLICE_LIT("w\3nil");
}

void put_asked(struct buf *out, const struct asked *a, const char *key, struct slice raw, const struct json_limits *lim)
{
    pair_key(out, key);
    if (a->hooked.len)
        term_put_raw(out, hooked_field(a, key));
    else
        put_raw_or_nil(out, raw, lim);
}

void put_user(struct buf *out, const struct asked *a, const struct json_limits *lim)
{
    if (a->overridden)
        pair_binary(out, "user_id", a->who->user_id);
    else
        put_asked(out, a, "user_id", a->f.user_id, lim);
}

static void put_roles(struct buf *out, const struct session *who)
{
    pair_key(out, "user_roles");
    if (who->roles_count == 0) {
        term_put_atom(out, "nil");
        return;
    }
    term_put_list(out, who->roles_count);
    for (uint32_t i = 0; i < who->roles_count; i++)
        term_put_binary(out, who->roles[i]);
    term_put_nil(out);
}

void put_args(struct buf *out, const struct asked *a, const struct json_limits *lim)
{
    if (!a->f.args.ptr)
        term_put_map(out, 0);
    else if (a->hooked.len)
        term_put_raw(out, hooked_field(a, "args"));
    else
        put_raw_or_nil(out, a->f.args, lim);
}

void put_request(struct buf *out, const struct asked *a, const struct json_limits *lim)
{
    if (a->hooked.len && !term_is_nil(hooked_field(a, "__struct__"))) {
        term_put_raw(out, a->hooked);
        return;
    }
    term_put_map(out, 9);
    pair_atom(out, "__struct__", "Elixir.PhoenixGenApi.Structs.Request");
    put_user(out, a, lim);
    put_asked(out, a, "device_id", a->f.device_id, lim);
    put_asked(out, a, "request_type", a->f.request_type, lim);
    put_asked(out, a, "request_id", a->f.request_id, lim);
    put_asked(out, a, "service", a->f.service, lim);
    put_asked(out, a, "version", a->f.version, lim);
    pair_key(out, "args");
    put_args(out, a, lim);
    put_roles(out, a->who);
}

void put_response(struct buf *out, const struct request *r, const struct response *resp)
{
    term_put_map(out, 8);
    pair_atom(out, "__struct__", "Elixir.PhoenixGenApi.Structs.Response");
    put_field(out, "request_id", request_text(r, r->request_id), &r->gw->o.json);
    pair_key(out, "result");
    if (resp->result_term.len)
        term_put_raw(out, resp->result_term);
    else
        put_raw_or_nil(out, resp->result_json, &r->gw->o.json);
    pair_flag(out, "success", !resp->error.ptr);
    pair_binary(out, "error", resp->error);
    pair_flag(out, "async", resp->async);
    pair_flag(out, "has_more", resp->has_more);
    pair_flag(out, "can_retry", resp->can_retry);
}

/* If the client has left, the token is read from request_info, the last of the call's stored arguments. That is not
 * possible if the arguments were large and have been freed. */
struct slice caller_session_token(const struct request *r)
{
    const struct session *who = request_session(r);
    if (who)
        return session_token_of(who->assigns);
    if (!r->fc->request_info || r->has_dropped_args)
        return SLICE_NONE;
    struct term_reader args = term_reader(buf_slice(&r->args));
    struct slice last = SLICE_NONE;
    while (!term_at_end(&args))
        if (term_skip(&args, &last) != BG_OK)
            return SLICE_NONE;
    return session_token_of(last);
}
