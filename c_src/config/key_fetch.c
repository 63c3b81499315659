/*
 * key_fetch.c: fetches JWT keys by HTTP.
 *
 * Every well-formed set replaces the keys, because leaving a key out is how an issuer withdraws it. Without jwks_url a
 * fetch begins with the issuer's metadata. Fetches start at least SPACING_US apart, whatever clients send. A client
 * whose key is unknown waits for the next one, so that forged key ids cannot lock out those who have a fresh key.
 */
#include "config/key_fetch.h"

#include <stdlib.h>

#include "base/backoff.h"
#include "base/log.h"
#include "net/http_client.h"

enum { SPACING_US = 5000000, TIMEOUT_US = 10000000, RETRY_MAX_US = 60000000, REFRESH_S = 300 };

/* What a request asks for, in the order of a fetch. */
enum document { OPENID_METADATA, OAUTH_METADATA, KEY_SET };

struct key_fetch {
    struct key_source source;
    struct timers *timers;
    struct metrics *metrics;
    const struct auth_settings *from;
    struct auth_method *to;
    struct http_client *client;
    struct timer next; /* not armed during a fetch */
    bool fetching;
    enum document asked;
    struct buf url;   /* target of the last request, with a final zero byte */
    char *discovered; /* URL of the keys from the metadata; NULL until known */
    uint64_t started_us;
    uint64_t not_before_us;
    uint32_t failures; /* failed fetches in a row */
    char problem[200]; /* reason of the last failure */
    struct buf text;   /* the answer from which the keys in use come */
    struct log_repeat failing, discovery_failing;
};

static void schedule(struct key_fetch *f, uint64_t delay_us)
{
    uint64_t at_us = f->timers->now_us + delay_us;
    if (timer_arm(f->timers, &f->next, at_us > f->not_before_us ? at_us : f->not_before_us) != BG_OK)
        f->source.awaited = false;
}

/* Clients do not wait for an issuer that is down. */
static void refresh(struct key_source *source)
{
    struct key_fetch *f = container_of(source, struct key_fetch, source);
    source->awaited = f->failures == 0;
    if (!f->fetching)
        schedule(f, 0);
}

static const char *keys_url(const struct key_fetch *f)
{
    return f->from->jwks_url ? f->from->jwks_url : f->discovered;
}

static const char *asked_url(const struct key_fetch *f)
{
    return buf_ok(&f->url) ? (const char *)f->url.data : "";
}

/* OpenID Connect Discovery appends its well-known path to the issuer; RFC 8414 puts its own before the issuer's path.
 */
static void put_url(struct key_fetch *f)
{
    const char *issuer = f->from->issuer;
    buf_reset(&f->url);
    if (f->asked == KEY_SET) {
        buf_puts(&f->url, keys_url(f));
    } else {
        const char *host = strstr(issuer, "://") + strlen("://"), *path = host + strcspn(host, "/");
        int path_len = (int)strlen(path) - (path[0] && path[strlen(path) - 1] == '/');
        buf_printf(&f->url,
                   f->asked == OPENID_METADATA ? "%.*s%.*s/.well-known/openid-configuration"
                                               : "%.*s/.well-known/oauth-authorization-server%.*s",
                   (int)(path - issuer), issuer, path_len, path);
    }
    buf_putc(&f->url, '\0');
}

static void fail(struct key_fetch *f, const char *why, uint64_t retry_after_s);

static void ask(struct key_fetch *f, enum document document)
{
    f->asked = document;
    put_url(f);
    if (!buf_ok(&f->url) || http_client_set_url(f->client, asked_url(f)) != BG_OK ||
        http_client_send(f->client, SLICE_NONE) != BG_OK)
        fail(f, "no memory", 0);
}

static int check_answer(const struct http_client_answer *a, struct err *e)
{
    if (a->error)
        return err_set(e, BG_ESYS, 0, "%s%s", a->error, a->untrusted ? " (see jwks_ca_file)" : "");
    return a->status == 200 ? BG_OK : err_set(e, BG_EINVAL, 0, "it answers %u", a->status);
}

static int take_metadata(struct key_fetch *f, const struct http_client_answer *a, struct err *e)
{
    char *url = check_answer(a, e) == BG_OK ? jwt_discovered_keys_url(a->body, f->from->issuer, e) : NULL;
    if (!url)
        return e->code;
    if (!http_client_url_valid(url)) {
        free(url);
        return err_set(e, BG_EINVAL, 0, "its jwks_uri is not a valid URL");
    }
    free(f->discovered);
    f->discovered = url;
    f->discovery_failing = (struct log_repeat){0};
    return BG_OK;
}

/* 410 says that the set is gone for good, whereas a 404 may come from a proxy during a deploy. */
static int take_keys(struct key_fetch *f, const struct http_client_answer *a, struct err *e)
{
    bool gone = a->status == 410;
    struct slice text = gone ? SLICE_LIT("{\"keys\":[]}") : a->body;
    if (!gone && check_answer(a, e) != BG_OK)
        return e->code;
    if (f->text.len && slice_eq(text, buf_slice(&f->text)))
        return BG_OK;
    struct jwt_keys *keys = jwt_keys_parse_published(text, f->from->algorithm, e);
    if (!keys)
        return BG_EINVAL;
    jwt_keys_free(f->to->jwt_keys);
    f->to->jwt_keys = keys;
    buf_reset(&f->text);
    buf_add_slice(&f->text, text);
    if (jwt_keys_count(keys))
        log_info("server", "JWT keys fetched", "url=%s keys=%u", log_text(slice_str(asked_url(f))),
                 jwt_keys_count(keys));
    else
        log_error("server", "the issuer has no usable JWT key, so its tokens are refused",
                  "url=%s status=%u reason=\"%s\" hint=\"%s\"", log_text(slice_str(asked_url(f))), a->status,
                  gone ? "the key set is gone" : "the key set has no key that the gateway can use",
                  "check the issuer's keys, and issuer, jwks_url and algorithm in the socket's auth");
    jwt_keys_log_skipped(keys, asked_url(f));
    return BG_OK;
}

static uint64_t interval_us(const struct key_fetch *f)
{
    return (uint64_t)(f->from->jwks_refresh_s ? f->from->jwks_refresh_s : REFRESH_S) * 1000000;
}

static void expire_keys(struct key_fetch *f)
{
    uint64_t max_age_us = (uint64_t)f->from->jwks_max_age_s * 1000000;
    uint64_t since_us = f->source.answered_us ? f->source.answered_us : f->started_us;
    if (!f->to->jwt_keys || !max_age_us || f->timers->now_us - since_us < max_age_us)
        return;
    jwt_keys_free(f->to->jwt_keys);
    f->to->jwt_keys = NULL;
    buf_reset(&f->text);
    f->failing = (struct log_repeat){0};
}

static void fail(struct key_fetch *f, const char *why, uint64_t retry_after_s)
{
    f->fetching = f->source.awaited = false;
    f->source.is_down = true;
    slice_cstr(slice_str(why), f->problem, sizeof(f->problem));
    expire_keys(f);
    metric_inc(f->metrics, METRIC_KEY_FETCH_FAILURES);
    if (log_repeat_pass(&f->failing, why))
        log_error("server",
                  f->to->jwt_keys ? "JWT keys not fetched, the old ones stay in use"
                                  : "JWT keys not fetched, so the tokens of this issuer are refused",
                  "url=%s reason=%s", log_text(slice_str(asked_url(f))), log_long_text(slice_str(why)));
    uint64_t wait_us = retry_after_s < RETRY_MAX_US / 1000000 ? retry_after_s * 1000000 : RETRY_MAX_US;
    if (f->timers->now_us + wait_us > f->not_before_us)
        f->not_before_us = f->timers->now_us + wait_us;
    uint64_t pause_us = backoff_pause(SPACING_US, f->failures++, RETRY_MAX_US);
    schedule(f, pause_us < interval_us(f) ? pause_us : interval_us(f));
}

/* Without its metadata the keys are still fetched from where they were, so that a withdrawal is not missed. */
static void on_metadata(struct key_fetch *f, const struct http_client_answer *a)
{
    struct err why = {0};
    if (f->asked == OPENID_METADATA && (a->status == 404 || a->status == 403)) { /* 403 is 404 on some CDNs. */
        ask(f, OAUTH_METADATA);
    } else if (take_metadata(f, a, &why) == BG_OK) {
        ask(f, KEY_SET);
    } else if (f->discovered) {
        if (log_repeat_pass(&f->discovery_failing, why.text))
            log_warning("server", "the issuer's metadata was not fetched, the old jwks_uri stays in use",
                        "url=%s reason=%s hint=\"%s\"", log_text(slice_str(asked_url(f))),
                        log_long_text(slice_str(why.text)), "if this lasts, check that URL from the gateway's machine");
        ask(f, KEY_SET);
    } else {
        fail(f, why.text, a->retry_after_s);
    }
}

static void on_answer(void *ctx, const struct http_client_answer *a)
{
    struct key_fetch *f = ctx;
    struct err why = {0};
    if (f->asked != KEY_SET) {
        on_metadata(f, a);
        return;
    }
    if (take_keys(f, a, &why) != BG_OK) {
        fail(f, why.text, a->retry_after_s);
        return;
    }
    if (!jwt_keys_count(f->to->jwt_keys))
        metric_inc(f->metrics, METRIC_KEY_FETCH_FAILURES);
    f->fetching = f->source.awaited = false;
    f->source.answered_us = f->timers->now_us;
    f->failures = 0;
    f->source.is_down = false;
    f->failing = (struct log_repeat){0};
    schedule(f, interval_us(f));
}

static void on_due(struct timer *t)
{
    struct key_fetch *f = container_of(t, struct key_fetch, next);
    f->fetching = true;
    f->not_before_us = f->timers->now_us + SPACING_US;
    ask(f, f->from->jwks_url ? KEY_SET : OPENID_METADATA);
}

int key_fetch_start(uv_loop_t *loop, struct timers *timers, struct metrics *m, const struct auth_settings *from,
                    struct auth_method *to, struct err *e)
{
    const char *url = from->jwks_url ? from->jwks_url : from->issuer;
    struct key_fetch *f = calloc(1, sizeof(*f));
    const struct http_client_options o = {.loop = loop,
                                          .timers = timers,
                                          .url = url,
                                          .ca_file = from->jwks_ca_file,
                                          .proxy = is_on(from->jwks_proxy),
                                          .max_body_bytes = JWKS_BYTES_MAX,
                                          .timeout_us = TIMEOUT_US,
                                          .done = on_answer,
                                          .ctx = f};
    struct http_client *client = f ? http_client_new(&o) : NULL;
    if (!client) {
        free(f);
        return err_set(e, BG_ENOMEM, 0, "no memory to fetch %s", url);
    }
    *f = (struct key_fetch){.source = {.refresh = refresh, .url = url},
                            .timers = timers,
                            .metrics = m,
                            .from = from,
                            .to = to,
                            .client = client,
                            .started_us = timers->now_us,
                            .next.fn = on_due};
    to->key_source = &f->source;
    if (strncasecmp(url, "https:", 6) != 0)
        log_warning("server", "JWT keys are fetched without TLS: whoever can change them on the way can sign tokens",
                    "url=%s hint=\"%s\"", log_text(slice_str(url)), "use an https URL");
    refresh(&f->source);
    return BG_OK;
}

struct slice key_fetch_text(const struct auth_method *method, uint64_t *fetched_us)
{
    const struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    *fetched_us = f->source.answered_us;
    return buf_slice(&f->text);
}

const char *key_fetch_problem(const struct auth_method *method)
{
    const struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    if (f->failures)
        return f->problem;
    return f->source.answered_us && method->jwt_keys && !jwt_keys_count(method->jwt_keys) ? "it has no usable key"
                                                                                          : NULL;
}

void key_fetch_restore(struct auth_method *method, struct slice text, uint64_t fetched_us)
{
    struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    struct err why = {0};
    if (f->to->jwt_keys)
        return;
    f->to->jwt_keys = jwt_keys_parse_published(text, f->from->algorithm, &why);
    if (!f->to->jwt_keys)
        return;
    buf_add_slice(&f->text, text);
    f->started_us = fetched_us; /* jwks_max_age_s counts from there. */
}

void key_fetch_move(struct auth_method *from, struct auth_method *to)
{
    if (!from->key_source)
        return;
    container_of(from->key_source, struct key_fetch, source)->to = to;
    from->key_source = NULL;
    from->jwt_keys = NULL;
}

void key_fetch_stop(struct auth_method *method)
{
    if (!method->key_source)
        return;
    struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    method->key_source = NULL;
    timer_disarm(f->timers, &f->next);
    http_client_free(f->client);
    buf_fini(&f->text);
    buf_fini(&f->url);
    free(f->discovered);
    free(f);
}
