/* request_info.c: see request_info.h. */
#include "request_info.h"

#include "answer/request_backlog.h"
#include "answer/request_structs.h"
#include "auth/token.h"
#include "codec/term/term_pairs.h"
#include "record/request_terms.h"

/* ---- the caller ---- */

/* All of this comes from the session, and nothing from the payload. */

unsigned info_keys(char *const *names, uint32_t count)
{
    static const struct {
        const char *name;
        enum info_key bit;
    } keys[] = {{"roles", INFO_ROLES}, {"assigns", INFO_ASSIGNS}, {"ip_address", INFO_IP_ADDRESS}};
    unsigned bits = 0;
    for (uint32_t i = 0; i < count; i++)
        for (size_t k = 0; k < ARRAY_SIZE(keys); k++)
            bits |= strcmp(names[i], keys[k].name) == 0 ? (unsigned)keys[k].bit : 0;
    return bits;
}

/* A node rejects a map with a duplicate key, so a claim that the configuration lists twice is written only once. */
void session_put_claims(struct buf *out, const struct session *who, char *const *paths, uint32_t count)
{
    struct term_list_mark map = term_map_open(out);
    struct slice value;
    for (uint32_t i = 0; i < count && who->claims.len; i++) {
        uint32_t first = 0;
        while (strcmp(paths[first], paths[i]) != 0)
            first++;
        if (first < i || !token_find(who->claims, paths[i], &value))
            continue;
        term_put_text(out, paths[i]);
        term_put_raw(out, value);
        map.count++;
    }
    term_map_close(out, &map);
}

void caller_put_roles(struct buf *out, const char *key, const struct session *who)
{
    pair_key(out, key);
    term_put_list(out, who->roles_count);
    for (uint32_t i = 0; i < who->roles_count; i++)
        term_put_binary(out, who->roles[i]);
    if (who->roles_count)
        term_put_nil(out);
}

void caller_put_pairs(struct buf *out, const struct gateway_options *o, const struct session *who)
{
    const struct slice token = session_token_of(who->assigns);
    if (token.len)
        pair_binary(out, "session", token);
    if (o->request_info & INFO_ROLES)
        caller_put_roles(out, "roles", who);
    if (o->request_info & INFO_ASSIGNS) {
        pair_key(out, "assigns");
        if (who->assigns.len)
            term_put_raw(out, who->assigns);
        else
            term_put_map(out, 0);
    }
    if (o->request_info & INFO_IP_ADDRESS)
        pair_binary(out, "ip_address", who->ip_address.len ? who->ip_address : SLICE_NONE);
    if (o->set.claims_count) {
        pair_key(out, "claims");
        session_put_claims(out, who, o->set.claims, o->set.claims_count);
    }
}

/* ---- the producer ---- */

/* On the node, producer.ex of the Elixir package reads these keys. Older versions of the package ignore them. */

/* Periodic checks of the scope are requested for every @expose stream, because only the node knows whether the
 * function's module has a scope. */
static bool asks_scope_checks(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED && r->gw->o.set.scope_check_interval_ms > 0;
}

static bool asks_permission_check(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED && r->fc->permission_callback.present &&
           !r->fc->callback_of_args;
}

/* Appends {Module, Function, {Request, ...}}: the call of the permission callback that allowed the stream, so that the
 * producer can repeat it (F-7403). */
static void put_permission_check(const struct request *r, const struct asked *a, struct buf *out)
{
    const struct mfa *callback = &r->fc->permission_callback;
    term_put_atom(out, "permission_check");
    term_put_tuple(out, 3);
    term_put_atom_slice(out, callback->module);
    term_put_atom_slice(out, callback->function);
    term_put_tuple(out, 1 + callback->args_count);
    put_request(out, a, &r->gw->o.json);
    buf_add_slice(out, callback->args);
}

uint32_t producer_key_count(const struct request *r)
{
    return (uint32_t)encoding_suits_stream(r) + (credit_applies(r) ? CREDIT_KEY_COUNT : 0) +
           (uint32_t)asks_scope_checks(r) + (uint32_t)asks_permission_check(r);
}

void producer_put_pairs(const struct request *r, const struct asked *a, struct buf *out)
{
    if (encoding_suits_stream(r))
        encoding_put_stream_pair(r, out);
    if (credit_applies(r))
        credit_put_pairs(r, out);
    if (asks_scope_checks(r)) {
        term_put_atom(out, "scope_check_interval_ms");
        term_put_uint(out, r->gw->o.set.scope_check_interval_ms);
    }
    if (asks_permission_check(r))
        put_permission_check(r, a, out);
}
