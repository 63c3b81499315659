/* acme_state.c: see acme_state.h. */
#include "acme/acme_state.h"

#include <jansson.h>
#include <stdlib.h>

#include "acme_crypto.h"

enum { FORMAT_VERSION = 1 };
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

/* ---- the stored form ---- */

struct field {
    const char *name;
    size_t offset;
    size_t text_size; /* 0 for a number */
};

#define TEXT(member) offsetof(struct acme_state, member), sizeof(((struct acme_state *)0)->member)
#define NUMBER(member) offsetof(struct acme_state, member), 0

static const struct field state_fields[] = {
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

#define NAME_TEXT(member) offsetof(struct acme_name, member), sizeof(((struct acme_name *)0)->member)
#define NAME_NUMBER(member) offsetof(struct acme_name, member), 0

static const struct field name_fields[] = {
    {"host", NAME_TEXT(host)},
    {"reason", NAME_TEXT(reason)},
    {"failures", NAME_NUMBER(failures)},
    {"failed_at_1", NAME_NUMBER(failed_at[0])},
    {"failed_at_2", NAME_NUMBER(failed_at[1])},
    {"failed_at_3", NAME_NUMBER(failed_at[2])},
    {"failed_at_4", NAME_NUMBER(failed_at[3])},
    {"failed_at_5", NAME_NUMBER(failed_at[4])},
};

/* A stored names' document may lack the following fields. */
static const struct field optional_name_fields[] = {
    {"retries", NAME_NUMBER(retries.count)},
    {"pause_began_at", NAME_NUMBER(retries.pause_began_at)},
    {"forgiven_at", NAME_NUMBER(forgiven_at)},
    {"retry_after_s", NAME_NUMBER(retry_after_s)},
};

static const struct field optional_shared_fields[] = {
    {"attempts_retries", NUMBER(attempts.retries.count)},
    {"attempts_pause_began_at", NUMBER(attempts.retries.pause_began_at)},
};

/* Returns false without memory. */
static bool encode_fields(const struct field *fields, size_t count, const void *from, json_t *object)
{
    bool ok = true;
    for (const struct field *f = fields; ok && f < fields + count; f++) {
        const void *member = (const char *)from + f->offset;
        json_t *value = f->text_size ? json_string(member) : json_integer(*(const int64_t *)member);
        ok = json_object_set_new(object, f->name, value) == 0;
    }
    return ok;
}

/* Takes the reference to the document. */
static void put_document(struct buf *out, json_t *document, bool is_whole)
{
    acme_put_json(out, is_whole ? document : NULL, JSON_INDENT(2));
    buf_putc(out, '\n');
    json_decref(document);
}

void acme_state_encode(const struct acme_state *s, struct buf *out)
{
    json_t *all = json_pack("{si}", "version", FORMAT_VERSION);
    put_document(out, all, encode_fields(state_fields, ARRAY_SIZE(state_fields), s, all));
}

void acme_names_encode(const struct acme_state *s, struct buf *out)
{
    json_t *all = json_pack("{si s[]}", "version", FORMAT_VERSION, "names");
    bool ok = encode_fields(optional_shared_fields, ARRAY_SIZE(optional_shared_fields), s, all);
    for (uint32_t i = 0; ok && i < s->names_count; i++) {
        json_t *name = json_object();
        ok = json_array_append_new(json_object_get(all, "names"), name) == 0 &&
             encode_fields(name_fields, ARRAY_SIZE(name_fields), &s->names[i], name) &&
             encode_fields(optional_name_fields, ARRAY_SIZE(optional_name_fields), &s->names[i], name);
    }
    put_document(out, all, ok);
}

static bool decode_field(const struct field *f, const json_t *value, void *to)
{
    void *member = (char *)to + f->offset;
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

static int decode_fields(const struct field *fields, size_t count, const json_t *object, void *to, struct err *e)
{
    for (const struct field *f = fields; f < fields + count; f++)
        if (!decode_field(f, json_object_get(object, f->name), to))
            return err_set(e, BG_EINVAL, 0, "%s is damaged", f->name);
    return BG_OK;
}

static int check_version(const json_t *all, struct err *e)
{
    const json_t *version = json_object_get(all, "version");
    if (!json_is_integer(version))
        return err_set(e, BG_EINVAL, 0, "it is damaged");
    if (json_integer_value(version) != FORMAT_VERSION)
        return err_set(e, BG_EINVAL, 0, "it has format %lld, which only a later release can read",
                       json_integer_value(version));
    return BG_OK;
}

int acme_state_decode(struct slice text, struct acme_state *s, struct err *e)
{
    json_t *all = json_loadb(text.ptr, text.len, 0, NULL);
    memset(s, 0, sizeof(*s));
    int rc = check_version(all, e);
    if (rc == BG_OK)
        rc = decode_fields(state_fields, ARRAY_SIZE(state_fields), all, s, e);
    if (rc == BG_OK && s->order.token[0] && !acme_is_token(s->order.token))
        rc = err_set(e, BG_EINVAL, 0, "order_token is damaged");
    if (rc != BG_OK)
        memset(s, 0, sizeof(*s));
    json_decref(all);
    return rc;
}

/* Returns false if a field is there but damaged. */
static bool decode_optional_fields(const struct field *fields, size_t count, const json_t *object, void *to)
{
    for (const struct field *f = fields; f < fields + count; f++) {
        const json_t *value = json_object_get(object, f->name);
        if (value && !decode_field(f, value, to))
            return false;
    }
    return true;
}

static bool decode_names(const json_t *all, struct acme_state *s)
{
    const json_t *names = json_object_get(all, "names");
    if (!json_is_array(names) || json_array_size(names) > ACME_HOSTS_MAX)
        return false;
    for (; s->names_count < json_array_size(names); s->names_count++) {
        const json_t *from = json_array_get(names, s->names_count);
        struct acme_name *to = &s->names[s->names_count];
        if (decode_fields(name_fields, ARRAY_SIZE(name_fields), from, to, NULL) != BG_OK ||
            !decode_optional_fields(optional_name_fields, ARRAY_SIZE(optional_name_fields), from, to))
            return false;
    }
    return decode_optional_fields(optional_shared_fields, ARRAY_SIZE(optional_shared_fields), all, s);
}

static void clear_names(struct acme_state *s)
{
    memset(s->names, 0, sizeof(s->names));
    s->names_count = 0;
    s->attempts.retries = (struct acme_retries){0};
}

int acme_names_decode(struct slice text, struct acme_state *s, struct err *e)
{
    json_t *all = json_loadb(text.ptr, text.len, 0, NULL);
    bool has_version = json_is_integer(json_object_get(all, "version"));
    int rc = has_version ? check_version(all, e) : BG_OK;
    clear_names(s);
    s->names_were_damaged = rc == BG_OK && !(has_version && decode_names(all, s));
    if (s->names_were_damaged)
        clear_names(s);
    json_decref(all);
    return rc;
}
