/*
 * key_fetch.c: see key_fetch.h.
 *
 * Only a usable set replaces the keys. Fetches start at least SPACING_US apart, whatever clients send. A client whose
 * key is unknown waits for the next one, so that forged key ids cannot lock out those who have a fresh key.
 */
#include "key_fetch.h"

#include <stdlib.h>

#include "base/backoff.h"
#include "base/log.h"
#include "net/http_client.h"

enum { SPACING_US = 5000000, TIMEOUT_US = 10000000, RETRY_MAX_US = 60000000, REFRESH_S = 300 };

struct key_fetch {
    struct key_source source;
    struct timers *timers;
    struct metrics *metrics;
    const struct auth_settings *from;
    struct auth_method *to;
    struct http_client *client;
    struct timer next; /* It is not armed during a fetch. */
    bool fetching;
    uint64_t not_before_us;
    uint32_t failures; /* So many fetches in a row have failed. */
    struct buf text;   /* The keys in use come from this answer. */
    struct log_repeat failing;
    uint64_t fetched_us; /* It is 0 until this process has fetched a usable answer. */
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

static int take_keys(struct key_fetch *f, const struct http_client_answer *a, struct err *e)
{
    if (a->error)
        return err_set(e, BG_ESYS, 0, "%s", a->error);
    if (a->status != 200)
        return err_set(e, BG_EINVAL, 0, "it answers %u", a->status);
    if (f->text.len && slice_eq(a->body, buf_slice(&f->text)))
        return BG_OK;
    struct jwt_keys *keys = jwt_keys_parse_published(a->body, f->from->algorithm, e);
    if (!keys)
        return BG_EINVAL;
    jwt_keys_free(f->to->jwt_keys);
    f->to->jwt_keys = keys;
    buf_reset(&f->text);
    buf_add_slice(&f->text, a->body);
    log_info("server", "JWT keys fetched", "url=%s keys=%u", log_text(slice_str(f->from->jwks_url)),
             jwt_keys_count(keys));
    jwt_keys_log_skipped(keys, f->from->jwks_url);
    return BG_OK;
}

static void on_answer(void *ctx, const struct http_client_answer *a)
{
    struct key_fetch *f = ctx;
    struct err why = {0};
    uint64_t interval_us = (uint64_t)(f->from->jwks_refresh_s ? f->from->jwks_refresh_s : REFRESH_S) * 1000000;
    f->fetching = f->source.awaited = false;
    if (take_keys(f, a, &why) == BG_OK) {
        f->failures = 0;
        f->fetched_us = f->timers->now_us;
        f->failing = (struct log_repeat){0};
        schedule(f, interval_us);
        return;
    }
    metric_inc(f->metrics, METRIC_KEY_FETCH_FAILURES);
    if (log_repeat_pass(&f->failing, why.text))
        log_error("server",
                  f->to->jwt_keys ? "JWT keys not fetched, the old ones stay in use"
                                  : "JWT keys not fetched, so the tokens of this issuer are refused",
                  "url=%s reason=%s", log_text(slice_str(f->from->jwks_url)), log_text(slice_str(why.text)));
    uint64_t wait_us = a->retry_after_s < RETRY_MAX_US / 1000000 ? a->retry_after_s * 1000000 : RETRY_MAX_US;
    if (f->timers->now_us + wait_us > f->not_before_us)
        f->not_before_us = f->timers->now_us + wait_us;
    uint64_t pause_us = backoff_pause(SPACING_US, f->failures++, RETRY_MAX_US);
    schedule(f, pause_us < interval_us ? pause_us : interval_us);
}

static void on_due(struct timer *t)
{
    struct key_fetch *f = container_of(t, struct key_fetch, next);
    f->fetching = true;
    f->not_before_us = f->timers->now_us + SPACING_US;
    if (http_client_send(f->client, SLICE_NONE) != BG_OK)
        on_answer(f, &(struct http_client_answer){.error = "no memory"});
}

int key_fetch_start(uv_loop_t *loop, struct timers *timers, struct metrics *m, const struct auth_settings *from,
                    struct auth_method *to, struct err *e)
{
    struct key_fetch *f = calloc(1, sizeof(*f));
    const struct http_client_options o = {.loop = loop,
                                          .timers = timers,
                                          .url = from->jwks_url,
                                          .ca_file = from->jwks_ca_file,
                                          .max_body_bytes = JWKS_BYTES_MAX,
                                          .timeout_us = TIMEOUT_US,
                                          .done = on_answer,
                                          .ctx = f};
    struct http_client *client = f ? http_client_new(&o) : NULL;
    if (!client) {
        free(f);
        return err_set(e, BG_ENOMEM, 0, "no memory to fetch %s", from->jwks_url);
    }
    *f = (struct key_fetch){.source.refresh = refresh,
                            .timers = timers,
                            .metrics = m,
                            .from = from,
                            .to = to,
                            .client = client,
                            .next.fn = on_due};
    to->key_source = &f->source;
    if (strncasecmp(from->jwks_url, "https:", 6) != 0)
        log_warning("server", "JWT keys are fetched without TLS: whoever can change them on the way can sign tokens",
                    "url=%s", log_text(slice_str(from->jwks_url)));
    refresh(&f->source);
    return BG_OK;
}

struct slice key_fetch_text(const struct auth_method *method, uint64_t *fetched_us)
{
    const struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    *fetched_us = f->fetched_us;
    return buf_slice(&f->text);
}

void key_fetch_restore(struct auth_method *method, struct slice text)
{
    struct key_fetch *f = container_of(method->key_source, struct key_fetch, source);
    struct err why = {0};
    f->to->jwt_keys = f->to->jwt_keys ? f->to->jwt_keys : jwt_keys_parse_published(text, f->from->algorithm, &why);
    if (f->to->jwt_keys && f->text.len == 0)
        buf_add_slice(&f->text, text);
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
    free(f);
}
