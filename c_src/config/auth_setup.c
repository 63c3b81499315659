/*
 * auth_setup.c: see auth_setup.h. The one place where secrets of clients' tokens are read. Here they live on only as
 * derived keys, and no message holds a byte of them.
 */
#include "config/auth_setup.h"

#include "base/map.h"
#include "codec/text/text_file.h"
#include "net/http_client.h"

static const struct {
    const char *word;
    enum auth_type type;
    const char *param; /* where the token is looked for when the file does not say */
} types[] = {
    {"phoenix_token", AUTH_PHOENIX_TOKEN, "token"},
    {"phoenix_encrypted", AUTH_PHOENIX_ENCRYPTED, "token"},
    {"jwt", AUTH_JWT, "token"},
    {"remote", AUTH_REMOTE, NULL},
    {"param", AUTH_PARAM, NULL},
    {"application", AUTH_APPLICATION, NULL},
    {"none", AUTH_NONE, NULL},
};

static int read_secret(const struct auth_settings *from, struct buf *secret, struct err *e)
{
    struct config_report report;
    if (from->secret) {
        buf_puts(secret, from->secret);
        return BG_OK;
    }
    config_report_init(&report);
    int rc = config_auth_secret(from->secret_file, secret, &report);
    struct slice text = buf_slice(&report.text);
    if (text.len)
        text.len--; /* its line end */
    if (rc != BG_OK)
        err_set(e, rc, 0, "%.*s", (int)text.len, text.ptr);
    config_report_fini(&report);
    return rc;
}

static int make_phoenix_key(const struct auth_settings *from, struct auth_method *to, struct err *e)
{
    const struct phoenix_key_rule rule = {from->key_iterations, from->key_length, from->key_digest};
    struct buf secret;
    buf_init(&secret, 0);
    int rc = read_secret(from, &secret, e);
    if (rc == BG_OK && phoenix_token_key(buf_slice(&secret), slice_str(from->salt), &rule, &to->key) != BG_OK)
        rc = err_set(e, BG_EINVAL, 0, "no key could be derived from the secret");
    to->secret_hash = hash_bytes(secret.data, secret.len);
    to->secret_bytes = secret.len;
    file_wipe(&secret);
    return rc;
}

/* A whole file, of at most JWKS_BYTES_MAX bytes. */
static int read_keys_file(const char *path, struct buf *out, struct err *e)
{
    struct err why;
    int rc = text_file_read(path, JWKS_BYTES_MAX, out, NULL, &why);
    return rc == BG_OK ? BG_OK : err_set(e, BG_ESYS, 0, "%s: cannot be read: %s", path, why.text);
}

const char *auth_keys_file(const struct auth_settings *from)
{
    return from->jwks_file ? from->jwks_file : from->key_file;
}

bool auth_fetches_keys(const struct auth_settings *from)
{
    return strcmp(from->type, "jwt") == 0 && !config_auth_has_own_keys(from);
}

static struct jwt_keys *load_keys(const struct auth_settings *from, struct auth_method *to, struct err *e)
{
    struct err why = {0};
    struct buf text = {0};
    struct jwt_keys *keys = NULL;
    const char *path = auth_keys_file(from);
    int rc = path ? read_keys_file(path, &text, e) : read_secret(from, &text, e);
    if (rc == BG_OK) {
        to->secret_hash = hash_bytes(text.data, text.len);
        to->secret_bytes = text.len;
        keys = from->jwks_file ? jwt_keys_parse(buf_slice(&text), from->algorithm, &why)
                               : jwt_keys_new(from->algorithm, buf_slice(&text), &why);
        if (!keys)
            err_set(e, why.code, 0, "%s: %s", path ? path : "the JWT secret", why.text);
    }
    file_wipe(&text);
    return keys;
}

struct jwt_keys *auth_load_keys(const struct auth_settings *from, struct err *e)
{
    struct auth_method unused;
    return load_keys(from, &unused, e);
}

static int make_key(const struct auth_settings *from, struct auth_method *to, struct err *e)
{
    if (to->type == AUTH_PHOENIX_TOKEN || to->type == AUTH_PHOENIX_ENCRYPTED)
        return make_phoenix_key(from, to, e);
    if (to->type != AUTH_JWT)
        return BG_OK;
    if (from->jwks_ca_file && http_client_check_ca_file(from->jwks_ca_file, e) != BG_OK)
        return e->code;
    if (is_on(from->jwks_proxy) && !http_client_proxy_valid())
        return err_set(e, BG_EINVAL, 0, "jwks_proxy: HTTPS_PROXY is not an http:// or https:// URL");
    if (auth_fetches_keys(from))
        return BG_OK; /* The server fetches the keys once it runs. */
    to->jwt_keys = load_keys(from, to, e);
    return to->jwt_keys ? BG_OK : BG_EINVAL;
}

/* Where applications usually have them. */
static void assigns_paths(struct auth_method *m)
{
    m->user_id_path = m->user_id_path ? m->user_id_path : "user_id";
    m->roles_path = m->roles_path ? m->roles_path : "roles";
    m->device_id_path = m->device_id_path ? m->device_id_path : "device_id";
}

int auth_setup(const struct auth_settings *from, struct auth_method *to, struct err *e)
{
    size_t i = 0;
    while (i < ARRAY_SIZE(types) && strcmp(from->type, types[i].word) != 0)
        i++;
    assert_always(i < ARRAY_SIZE(types)); /* config_auth.c knows the same words */
    *to = (struct auth_method){
        .type = types[i].type,
        .param = from->param ? from->param : types[i].param,
        .user_id_path = from->user_id_path,
        .roles_path = from->roles_path,
        .device_id_path = from->device_id_path,
        .max_age_s = from->max_age_s,
        .close_on_expiry = is_on(from->close_on_expiry),
        .is_renewable = is_on(from->renewable),
        .jwt_rules = {.issuer = from->issuer,
                      .audiences = (const char *const *)from->audience,
                      .audiences_count = from->audience_count,
                      .required = buf_slice(&from->required_claims),
                      .leeway_s = from->leeway_s,
                      .max_age_s = from->max_age_s},
    };
    if (to->type == AUTH_JWT && !to->user_id_path)
        to->user_id_path = "sub";
    if (to->type == AUTH_REMOTE)
        assigns_paths(to);
    return make_key(from, to, e);
}

bool auth_is_long_secret(const char *path, size_t bytes, struct err *e)
{
    if (bytes < AUTH_SECRET_MIN)
        err_set(e, BG_EINVAL, 0, "%s: the secret is shorter than %d bytes", path, AUTH_SECRET_MIN);
    return bytes >= AUTH_SECRET_MIN;
}

void auth_clear(struct auth_method *methods, uint32_t count)
{
    for (uint32_t i = 0; methods && i < count; i++)
        jwt_keys_free(methods[i].jwt_keys);
    if (methods)
        explicit_bzero(methods, count * sizeof(*methods));
}
