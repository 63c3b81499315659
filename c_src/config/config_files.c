/*
 * config_files.c: see config_files.h. Each file is judged by the part that will use it, so that what passes here starts.
 */
#include "config/config_files.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "codec/text/text_file.h"
#include "config/auth_setup.h"
#include "config/tls_setup.h"
#include "config_acme.h"

/* Phoenix.Token refuses a shorter secret_key_base, so this is probably not the application's (N-066). */
static void warn_of_secret(const struct auth_settings *a, const struct auth_method *method, const char *where,
                           struct config_report *report)
{
    struct buf secret = {0};
    bool is_phoenix = method->type == AUTH_PHOENIX_TOKEN || method->type == AUTH_PHOENIX_ENCRYPTED;
    bool is_usable = !a->secret_file || config_auth_secret(a->secret_file, &secret, report) == BG_OK;
    if (is_usable && is_phoenix && method->secret_bytes < AUTH_SECRET_MIN)
        config_note(report, false, where,
                    "the secret is shorter than 20 bytes, so tokens are easy to forge; is it the secret_key_base?");
    file_wipe(&secret);
}

static void check_auth(const struct server_config *c, struct config_report *report)
{
    for (uint32_t i = 0; i < c->sockets_count; i++) {
        for (uint32_t k = 0; k < c->sockets[i].auth_count; k++) {
            struct auth_method method = {0};
            struct err e = {0};
            char where[48];
            snprintf(where, sizeof(where), "sockets[%u].auth[%u]", i, k);
            if (auth_setup(&c->sockets[i].auth[k], &method, &e) != BG_OK)
                config_note(report, true, where, e.text);
            else
                warn_of_secret(&c->sockets[i].auth[k], &method, where, report);
            auth_clear(&method, 1);
        }
    }
}

static void check_readable(const char *where, const char *path, size_t max_bytes, struct config_report *report)
{
    struct buf text = {0};
    struct err e, why = {.text = "is empty"};
    if (!path)
        return;
    int rc = text_file_read(path, max_bytes, &text, NULL, &why);
    if (rc == BG_ELIMIT)
        err_set(&why, rc, 0, "is larger than %zu MiB", max_bytes >> 20);
    err_set(&e, rc, 0, "%s: %s", path, why.text);
    if (rc != BG_OK || text.len == 0)
        config_note(report, true, where, e.text);
    buf_fini(&text);
}

static void check_admin_token(const char *path, struct config_report *report)
{
    struct buf secret;
    buf_init(&secret, 0);
    if (path && config_secret_file(path, &secret, report) == BG_OK && memchr(secret.data, '\n', secret.len))
        config_note(report, false, path, "the token has several lines, which no request can send; write it on one");
    file_wipe(&secret);
}

/* A file that the gateway makes itself needs a folder where it may. The folder may come with the start (systemd). */
static void check_folder(const char *where, const char *path, struct config_report *report)
{
    char folder[1024];
    struct err e;
    const char *slash = path ? strrchr(path, '/') : NULL;
    if (!path)
        return;
    snprintf(folder, sizeof(folder), "%.*s", slash ? (int)(slash - path) + 1 : 1, slash ? path : ".");
    if (access(folder, W_OK | X_OK) == 0)
        return;
    err_set(&e, BG_ESYS, 0, "%s: nothing can be written there: %s", folder, strerror(errno));
    config_note(report, false, where, e.text);
}

int config_check_files(const struct server_config *c, struct config_report *report)
{
    enum { PHOENIX_JS_MAX = 4 * 1024 * 1024 };
    unsigned before = report->errors;
    tls_check_files(c, report);
    config_check_acme_files(c, report);
    check_auth(c, report);
    if (is_on(c->console.enabled))
        check_readable("console.phoenix_js", c->console.phoenix_js, PHOENIX_JS_MAX, report);
    for (const struct application_settings *a = c->applications; a && a < c->applications + c->applications_count; a++) {
        check_readable("applications[].down_page", a->down_page, CONFIG_DOWN_PAGE_MAX, report);
        if (a->down_page && !is_on(a->pages))
            config_note(report, false, "applications[].down_page", "it is not shown, since `pages` is off");
    }
    check_admin_token(c->admin.token_file, report);
    check_folder("push.snapshot_file", c->push.snapshot_file, report);
    check_folder("control.socket", c->control.socket, report);
    return report->errors == before ? BG_OK : BG_EINVAL;
}
