/*
 * token_renewal.c: the topic beamgate:token, on which a client renews the token of its open socket (P-087).
 *
 * It looks like a channel, so that every Phoenix client can use it and learns the time that is left at each reconnect.
 * But the gateway keeps nothing for it. Whatever was decided by the first token stays decided, so the new one must say
 * the same about its user.
 */
#include <stdio.h>

#include "base/text.h"
#include "phoenix_internal.h"

static const char token_topic[] = "\"beamgate:token\"";
static const struct slice json_empty = SLICE_LIT("{}");

bool token_renewal_has_topic(const struct phoenix_socket *s, struct slice topic)
{
    if (!slice_is(topic, token_topic))
        return false;
    for (uint32_t i = 0; i < s->config->auth_count; i++)
        if (s->config->auth[i].is_renewable)
            return true;
    return false;
}

void token_renewal_note_unmatched(const struct phoenix_socket *s, struct slice topic)
{
    if (slice_is(topic, token_topic))
        log_limited(LOG_INFO, "edge", "a client wants to renew its token, but no method of the socket is renewable",
                    "conn=%u path=%s hint=\"set sockets[].auth[].renewable\"", s->transport->id, s->config->path);
}

static bool may_renew(const struct phoenix_socket *s)
{
    return s->extra && s->extra->is_renewable;
}

static bool has_role(struct slice roles, struct slice wanted)
{
    while (roles.len)
        if (slice_eq(slice_split(&roles, '\0'), wanted))
            return true;
    return false;
}

static bool has_all_roles(struct slice roles, struct slice wanted)
{
    while (wanted.len)
        if (!has_role(roles, slice_split(&wanted, '\0')))
            return false;
    return true;
}

/* Issuers list roles in no fixed order. */
static bool are_roles_equal(struct slice a, struct slice b)
{
    return slice_eq(a, b) || (has_all_roles(a, b) && has_all_roles(b, a));
}

static bool is_claim_equal(struct slice first, struct slice fresh, const char *path)
{
    struct slice a, b;
    const bool is_in_first = token_find(first, path, &a);
    const bool is_in_fresh = token_find(fresh, path, &b);
    return is_in_first == is_in_fresh && (!is_in_first || term_equal(a, b));
}

/* Returns what the fresh token says differently, or NULL. */
static const char *difference(const struct phoenix_socket *s, const struct identity *fresh)
{
    const struct slice roles = slice_make(slice_end(client_user(s)), s->person.roles_len);
    const struct slice claims = buf_slice(&fresh->assigns);
    if (!is_claim_equal(client_assigns(s), claims, "iss"))
        return "it has another issuer";
    if (!slice_eq(client_user(s), buf_slice(&fresh->user_id)))
        return "it has another user";
    if (!are_roles_equal(roles, buf_slice(&fresh->roles)))
        return "it has other roles";
    if (!slice_eq(client_session(s, NULL)->device_id, buf_slice(&fresh->device_id)))
        return "it has another device";
    for (uint32_t i = 0; i < s->config->claims_count; i++)
        if (!is_claim_equal(client_assigns(s), claims, s->config->claims[i]))
            return "one of requests.claims has another value";
    return NULL;
}

/* Moves the socket's expiry and returns NULL, or returns why not. */
static const char *take_token(struct phoenix_socket *s, const struct channel_frame *f)
{
    const bool is_object = !f->binary && json_kind(f->payload) == JSON_OBJECT;
    const struct slice raw = is_object ? json_member(f->payload, SLICE_LIT("token")) : SLICE_NONE;
    if (!may_renew(s))
        return "the socket's first token does not expire, or its method is not renewable";
    if (!raw.len || json_kind(raw) != JSON_STRING)
        return "the payload has no string named token";
    struct identity fresh;
    struct buf room = {0};
    identity_init(&fresh);
    const char *why = edge_verify_token(s->config, json_string_in(raw, &room), (uint64_t)clock_wall_ms(), &fresh);
    if (!why)
        why = difference(s, &fresh);
    if (!why && expiry_set(s->extra->expiry, fresh.expires_ms ? fresh.expires_ms : UINT64_MAX) != BG_OK)
        why = "there is no memory";
    identity_fini(&fresh);
    buf_fini(&room);
    return why;
}

static void reply_time_left(struct phoenix_socket *s, const struct channel_frame *f)
{
    char response[64] = "{}";
    if (may_renew(s))
        (void)snprintf(response, sizeof(response), "{\"expires_in_ms\":%llu}",
                       (unsigned long long)expiry_left_ms(s->extra->expiry));
    client_reply(s, f->join_ref, f->ref, f->topic, "ok", slice_str(response));
}

/* As at a connect, only the log says what is wrong with a token. */
static void renew(struct phoenix_socket *s, const struct channel_frame *f)
{
    const char *why = take_token(s, f);
    if (!why) {
        log_client("edge", "the client's token is renewed", "conn=%u", s->transport->id);
        reply_time_left(s, f);
        return;
    }
    metric_inc(s->px->metrics, METRIC_CLIENT_AUTH_REFUSED);
    log_limited(LOG_INFO, "edge", "a token's renewal is refused", "conn=%u path=%s reason=%s", s->transport->id,
                s->config->path, log_long_text(slice_str(why)));
    client_reply_error(s, f->join_ref, f, SLICE_LIT("{\"reason\":\"unauthorized\"}"));
}

void token_renewal_event(struct phoenix_socket *s, const struct channel_frame *f, struct slice event)
{
    if (slice_is(event, "phx_join"))
        reply_time_left(s, f);
    else if (slice_is(event, "phx_leave"))
        client_reply(s, f->join_ref, f->ref, f->topic, "ok", json_empty);
    else if (!slice_is(event, "renew"))
        client_reply_error(s, f->join_ref, f, SLICE_LIT("{\"reason\":\"unknown event\"}"));
    else if (s->token_expired) /* It may have lost streams and broadcasts, which only a new connection tells it. */
        client_reply_error(s, f->join_ref, f, SLICE_LIT("{\"reason\":\"token expired\"}"));
    else if (channel_joins_too_often(s)) /* A signature costs far more than another message. */
        client_reply_error(s, f->join_ref, f, SLICE_LIT("{\"reason\":\"too many renewals\"}"));
    else
        renew(s, f);
}
