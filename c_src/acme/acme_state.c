/* acme_state.c: the schedule of orders, and the stored form of the state. */
#include "acme/acme_state.h"

#include <jansson.h>
#include <stdlib.h>

#include "acme_crypto.h"

enum { FORMAT_VERSION = 1, MINUTE_S = 60, HOUR_S = 3600, DAY_S = 86400 };
#define NUMBER_MAX (INT64_C(1) << 40) /* beyond the year 9999, and far from an overflow */

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void acme_target_digest(const struct acme_target *t, char digest[ACME_DIGEST_SIZE])
{
    char *sorted[ACME_HOSTS_MAX];
    struct buf text = {0};
    assert_always(t->hosts_count <= ACME_HOSTS_MAX);
    memcpy((void *)sorted, (const void *)t->hosts, t->hosts_count * sizeof(*sorted));
    qsort((void *)sorted, t->hosts_count, sizeof(*sorted), compare_names);
    buf_puts(&text, t->url);
    for (uint32_t i = 0; i < t->hosts_count; i++)
        buf_printf(&text, " %s", sorted[i]);
    acme_digest(buf_slice(&text), digest);
    buf_fini(&text);
}

/* ---- the schedule ---- */

/* Let's Encrypt advises to renew with a third of the lifetime left, or half of a short one. If our clock is far ahead,
 * each new certificate looks due, so a tenth of the lifetime must also have passed since its order. */
static int64_t renewal_at(const struct acme_certificate *c, int64_t now)
{
    int64_t lifetime = c->not_after - c->not_before;
    int64_t advised = c->not_after - lifetime / (lifetime < 10 * DAY_S ? 2 : 3);
    int64_t earliest = c->ordered_at + lifetime / 10;
    bool clock_went_back = c->ordered_at > now;
    return clock_went_back || advised > earliest ? advised : earliest;
}

/* Let's Encrypt allows five failed validations an hour. */
static int64_t backoff_s(int64_t attempts)
{
    static const int64_t first[] = {0, 5, MINUTE_S, 10 * MINUTE_S};
    if (attempts < (int64_t)ARRAY_SIZE(first))
        return first[attempts];
    return attempts < 24 ? HOUR_S : 6 * HOUR_S;
}

static int64_t retry_at(const struct acme_attempts *a, int64_t now)
{
    int64_t pause = backoff_s(a->count) > a->retry_after_s ? backoff_s(a->count) : a->retry_after_s;
    bool clock_went_far_back = a->last_at > now + pause;
    return clock_went_far_back ? now : a->last_at + pause;
}

int64_t acme_state_due_at(const struct acme_state *s, const char *target, int64_t now)
{
    int64_t renewal = strcmp(s->certificate.target, target) == 0 ? renewal_at(&s->certificate, now) : now;
    int64_t retry = strcmp(s->attempts.target, target) == 0 ? retry_at(&s->attempts, now) : now;
    return renewal > retry ? renewal : retry;
}

/* ---- the stored form ---- */

#define TEXT(member) offsetof(struct acme_state, member), sizeof(((struct acme_state *)0)->member)
#define NUMBER(member) offsetof(struct acme_state, member), 0

static const struct field {
    const char *name;
    size_t offset;
    size_t text_size; /* 0 for a number */
} fields[] = {
    {"account_key", TEXT(account_key)},
    {"certificate_target", TEXT(certificate.target)},
    {"certificate_key", TEXT(certificate.key)},
    {"certificate_chain", TEXT(certificate.chain)},
    {"certificate_ordered_at", NUMBER(certificate.ordered_at)},
    {"certificate_not_before", NUMBER(certificate.not_before)},
    {"certificate_not_after", NUMBER(certificate.not_after)},
    {"attempts_target", TEXT(attempts.target)},
    {"attempts_count", NUMBER(attempts.count)},
    {"attempts_last_at", NUMBER(attempts.last_at)},
    {"attempts_retry_after_s", NUMBER(attempts.retry_after_s)},
    {"attempts_reason", TEXT(attempts.reason)},
    {"order_url", TEXT(order.url)},
    {"order_key", TEXT(order.key)},
    {"order_ordered_at", NUMBER(order.ordered_at)},
    {"order_token", TEXT(order.token)},
    {"order_proof", TEXT(order.proof)},
};

void acme_state_encode(const struct acme_state *s, struct buf *out)
{
    json_t *all = json_pack("{si}", "version", FORMAT_VERSION);
    for (const struct field *f = fields; f < fields + ARRAY_SIZE(fields); f++) {
        const void *member = (const char *)s + f->offset;
        json_t *value = f->text_size ? json_string(member) : json_integer(*(const int64_t *)member);
        if (json_object_set_new(all, f->name, value) != 0)
            out->failed = true;
    }
    acme_put_json(out, all, JSON_INDENT(2));
    buf_putc(out, '\n');
    json_decref(all);
}

static bool decode_field(const struct field *f, const json_t *value, struct acme_state *s)
{
    void *member = (char *)s + f->offset;
    if (f->text_size) {
        bool fits = json_is_string(value) && json_string_length(value) < f->text_size;
        if (fits)
            slice_cstr(slice_str(json_string_value(value)), member, f->text_size);
        return fits;
    }
    int64_t number = json_integer_value(value);
    *(int64_t *)member = number;
    return json_is_integer(value) && number >= 0 && number < NUMBER_MAX;
}

static int decode_fields(const json_t *all, struct acme_state *s, struct err *e)
{
    const json_t *version = json_object_get(all, "version");
    if (!json_is_integer(version))
        return err_set(e, BG_EINVAL, 0, "it is damaged");
    if (json_integer_value(version) != FORMAT_VERSION)
        return err_set(e, BG_EINVAL, 0, "it has format %lld, of a later release", json_integer_value(version));
    for (const struct field *f = fields; f < fields + ARRAY_SIZE(fields); f++)
        if (!decode_field(f, json_object_get(all, f->name), s))
            return err_set(e, BG_EINVAL, 0, "%s is damaged", f->name);
    if (s->order.token[0] && !acme_is_token(s->order.token))
        return err_set(e, BG_EINVAL, 0, "order_token is damaged");
    return BG_OK;
}

int acme_state_decode(struct slice text, struct acme_state *s, struct err *e)
{
    json_t *all = json_loadb(text.ptr, text.len, 0, NULL);
    int rc = decode_fields(all, s, e);
    if (rc != BG_OK)
        memset(s, 0, sizeof(*s));
    json_decref(all);
    return rc;
}
