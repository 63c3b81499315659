/*
 * http_client.c: HTTP requests by libcurl on the event loop.
 *
 * Names are resolved by host_lookup.c and handed to libcurl, because libcurl waits for its own resolver thread when a
 * request is dropped, which would block the loop for as long as a name server is silent. For the same reason it is
 * decided here, and not by libcurl, whether a request goes through the proxy.
 */
#include "net/http_client.h"

#include <curl/curl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/text.h"
#include "codec/http/http_head.h"

enum { CA_FILE_MAX = 16 * 1024 * 1024, HEAD_KEPT_MAX = 64 * 1024 };

struct http_client {
    struct http_client_options o;
    CURLM *multi;
    CURL *easy;
    char *host, *port;               /* the server's or the proxy's, from libcurl; an IPv6 address in brackets */
    const char *ca_file, *ca_folder; /* each possibly NULL */
    bool by_folder;                  /* whether the folder is in use; else the file */
    bool tried_both;                 /* whether this request has changed from one to the other */
    struct stat ca_file_seen;        /* state of the file from which libcurl's cache comes */
    struct curl_slist *headers, *addresses;
    struct host_lookups *hosts;
    struct host_lookup lookup;
    struct list sockets;
    struct timer deadline;
    struct timer wakeup; /* the timer that libcurl asks for */
    bool transferring;
    struct buf head, body;
    char error[CURL_ERROR_SIZE];
};

/* A socket that libcurl wants watched. It frees itself when its handle is closed. */
struct watched_socket {
    uv_poll_t poll;
    struct list in_client;
    struct http_client *client;
    curl_socket_t fd;
};

/* ---- the end of a request ---- */

static void stop(struct http_client *c)
{
    host_lookup_cancel(&c->lookup);
    timer_disarm(c->o.timers, &c->deadline);
    if (c->transferring)
        curl_multi_remove_handle(c->multi, c->easy);
    c->transferring = false;
}

static void finish(struct http_client *c, const char *error, bool untrusted)
{
    long status = 0;
    curl_off_t retry_after = 0;
    struct buf head = c->head, body = c->body;
    if (c->transferring) {
        curl_easy_getinfo(c->easy, CURLINFO_RESPONSE_CODE, &status);
        curl_easy_getinfo(c->easy, CURLINFO_RETRY_AFTER, &retry_after);
    }
    stop(c);
    buf_init(&c->head, HEAD_KEPT_MAX);
    buf_init(&c->body, c->o.max_body_bytes);
    const struct http_client_answer answer = {.status = (unsigned)status,
                                              .error = error,
                                              .untrusted = untrusted,
                                              .head = buf_slice(&head),
                                              .body = error ? SLICE_NONE : buf_slice(&body),
                                              .retry_after_s = retry_after > 0 ? (uint64_t)retry_after : 0};
    c->o.done(c->o.ctx, &answer);
    buf_fini(&head);
    buf_fini(&body);
}

struct slice http_client_header(const struct http_client_answer *answer, const char *name)
{
    for (struct slice rest = answer->head; rest.len;) {
        struct slice line = slice_split(&rest, '\n');
        if (slice_eq_nocase(slice_split(&line, ':'), slice_str(name)))
            return http_trim(slice_split(&line, '\r'));
    }
    return SLICE_NONE;
}

static const char *error_text(struct http_client *c, CURLcode code)
{
    long tunnel = 0;
    if (code == CURLE_OK)
        return NULL;
    if (!buf_ok(&c->body))
        return "the answer is too large";
    if (curl_easy_getinfo(c->easy, CURLINFO_HTTP_CONNECTCODE, &tunnel) == CURLE_OK && tunnel >= 300) {
        (void)snprintf(c->error, sizeof(c->error), "the proxy answers %ld", tunnel);
        return c->error;
    }
    /* Other details hold durations, so that a lasting failure would look new each time. */
    return code == CURLE_PEER_FAILED_VERIFICATION && c->error[0] ? c->error : curl_easy_strerror(code);
}

static void on_deadline(struct timer *t)
{
    finish(container_of(t, struct http_client, deadline), "it does not answer in time", false);
}

/* ---- libcurl on the loop ---- */

static void transfer(struct http_client *c);

static void drive(struct http_client *c, curl_socket_t fd, int events)
{
    int left = 0;
    curl_multi_socket_action(c->multi, fd, events, &left);
    const CURLMsg *m = curl_multi_info_read(c->multi, &left);
    if (!m || m->msg != CURLMSG_DONE)
        return;
    CURLcode code = m->data.result;
    bool untrusted = code == CURLE_PEER_FAILED_VERIFICATION;
    if ((untrusted || code == CURLE_SSL_CACERT_BADFILE) && c->ca_file && c->ca_folder && !c->tried_both) {
        curl_multi_remove_handle(c->multi, c->easy);
        c->transferring = false;
        c->tried_both = true;
        c->by_folder = !c->by_folder;
        transfer(c);
    } else {
        finish(c, error_text(c, code), untrusted);
    }
}

static void on_wakeup(struct timer *t)
{
    drive(container_of(t, struct http_client, wakeup), CURL_SOCKET_TIMEOUT, 0);
}

/* If the timer cannot be armed, the deadline ends the request. */
static int set_wakeup(CURLM *multi, long ms, void *ctx)
{
    struct http_client *c = ctx;
    (void)multi;
    if (ms < 0)
        timer_disarm(c->o.timers, &c->wakeup);
    else
        (void)timer_arm_in(c->o.timers, &c->wakeup, ms ? (uint64_t)(ms + 1) * 1000 : 0); /* libcurl rounds down. */
    return 0;
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    const struct watched_socket *s = container_of(poll, struct watched_socket, poll);
    int ready = (events & UV_READABLE ? CURL_CSELECT_IN : 0) | (events & UV_WRITABLE ? CURL_CSELECT_OUT : 0);
    drive(s->client, s->fd, status < 0 ? CURL_CSELECT_IN | CURL_CSELECT_OUT : ready);
}

static void on_unwatched(uv_handle_t *handle)
{
    free(container_of(handle, struct watched_socket, poll));
}

static void unwatch(struct watched_socket *s)
{
    list_remove(&s->in_client);
    uv_close((uv_handle_t *)&s->poll, on_unwatched);
}

static struct watched_socket *watched_socket_new(struct http_client *c, curl_socket_t fd)
{
    struct watched_socket *s = calloc(1, sizeof(*s));
    if (!s || uv_poll_init_socket(c->o.loop, &s->poll, fd) != 0) {
        free(s);
        return NULL;
    }
    s->client = c;
    s->fd = fd;
    list_append(&c->sockets, &s->in_client);
    curl_multi_assign(c->multi, fd, s);
    return s;
}

/* If the socket cannot be watched, the deadline ends the request. */
static int set_watch(CURL *easy, curl_socket_t fd, int what, void *ctx, void *socket_ctx)
{
    struct watched_socket *s = socket_ctx;
    (void)easy;
    if (what == CURL_POLL_REMOVE) {
        if (s)
            unwatch(s);
        return 0;
    }
    s = s ? s : watched_socket_new(ctx, fd);
    if (s)
        uv_poll_start(&s->poll, (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0),
                      on_ready);
    return 0;
}

/* A proxy's answer or an interim one may come first. */
static size_t on_head_line(char *data, size_t size, size_t count, void *head)
{
    const struct slice line = slice_make(data, size * count);
    if (slice_begins(line, SLICE_LIT("HTTP/")))
        buf_reset(head);
    buf_add_slice(head, line);
    return line.len;
}

static size_t on_body(char *data, size_t size, size_t count, void *ctx)
{
    struct buf *body = ctx;
    buf_add(body, data, size * count);
    return buf_ok(body) ? size * count : 0;
}

/* Replaces the multi handle, and so drops its connections and its parsed copy of the CA file. */
static bool renew_multi(struct http_client *c)
{
    CURLM *multi = curl_multi_init();
    if (!multi)
        return false;
    curl_multi_cleanup(c->multi);
    c->multi = multi;
    curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, set_watch);
    curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, c);
    curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_wakeup);
    curl_multi_setopt(multi, CURLMOPT_TIMERDATA, c);
    return true;
}

/* ---- certificate authorities ---- */

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value && value[0] ? value : NULL;
}

/* Of the system's folder OpenSSL reads only the certificates that it needs, whereas parsing the system's bundle holds
 * the loop up. So the folder is tried first, and whichever of the two has verified the server stays in use. */
static void find_authorities(struct http_client *c)
{
    char *file = NULL, *folder = NULL;
    c->ca_file = c->o.ca_file;
    if (c->ca_file)
        return;
#if CURL_AT_LEAST_VERSION(7, 84, 0)
    curl_easy_getinfo(c->easy, CURLINFO_CAINFO, &file);
    curl_easy_getinfo(c->easy, CURLINFO_CAPATH, &folder);
#endif
    c->ca_file = variable("SSL_CERT_FILE") ? variable("SSL_CERT_FILE") : file;
    c->ca_folder = variable("SSL_CERT_DIR") ? variable("SSL_CERT_DIR") : folder;
    c->by_folder = c->ca_folder != NULL;
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
           a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

/* libcurl keeps a parsed file for a day, whether it changes or not. */
static bool set_authorities(struct http_client *c)
{
    struct stat now;
    if (!c->ca_file && !c->ca_folder)
        return true;
    if (!c->by_folder && stat(c->ca_file, &now) == 0 && !is_same_file(&now, &c->ca_file_seen)) {
        if (!renew_multi(c))
            return false;
        c->ca_file_seen = now;
    }
    return curl_easy_setopt(c->easy, CURLOPT_CAINFO, c->by_folder ? NULL : c->ca_file) == CURLE_OK &&
           curl_easy_setopt(c->easy, CURLOPT_CAPATH, c->by_folder ? c->ca_folder : NULL) == CURLE_OK;
}

int http_client_check_ca_file(const char *path, struct err *e)
{
    struct buf text = {0};
    struct err why = {0};
    int rc = file_read(path, CA_FILE_MAX, &text, NULL, &why);
    BIO *bio = rc == BG_OK && text.len ? BIO_new_mem_buf(text.data, (int)text.len) : NULL;
    X509 *first = bio ? PEM_read_bio_X509_AUX(bio, NULL, NULL, NULL) : NULL;
    if (rc != BG_OK)
        rc = err_set(e, BG_ESYS, 0, "%s: cannot be read: %s", path, why.text);
    else if (!first)
        rc = err_set(e, BG_EINVAL, 0, "%s: holds no certificate in PEM form", path);
    X509_free(first);
    BIO_free(bio);
    ERR_clear_error();
    buf_fini(&text);
    return rc;
}

/* ---- the start of a request ---- */

static void transfer(struct http_client *c)
{
    c->transferring = set_authorities(c) && curl_multi_add_handle(c->multi, c->easy) == CURLM_OK;
    if (!c->transferring)
        finish(c, "no memory", false);
}

/* Gives libcurl the line HOST:PORT:ADDRESS,ADDRESS, which replaces an earlier one. */
static bool set_addresses(struct http_client *c, const struct host_addresses *found)
{
    struct buf line;
    buf_init(&line, 0);
    buf_printf(&line, "%s:%s:", c->host, c->port);
    for (unsigned i = 0; i < found->count; i++) {
        char text[INET6_ADDRSTRLEN] = "";
        uv_ip_name((const struct sockaddr *)&found->at[i], text, sizeof(text));
        buf_printf(&line, found->at[i].ss_family == AF_INET6 ? "%s[%s]" : "%s%s", i ? "," : "", text);
    }
    buf_putc(&line, '\0');
    curl_slist_free_all(c->addresses);
    c->addresses = buf_ok(&line) ? curl_slist_append(NULL, (const char *)line.data) : NULL;
    buf_fini(&line);
    return curl_easy_setopt(c->easy, CURLOPT_RESOLVE, c->addresses) == CURLE_OK && c->addresses;
}

static void on_resolved(struct host_lookup *q, const struct host_addresses *found, const char *why)
{
    struct http_client *c = container_of(q, struct http_client, lookup);
    if (found->count && (c->host[0] == '[' || set_addresses(c, found)))
        transfer(c);
    else
        finish(c, found->count ? "no memory" : why, false);
}

static struct slice without_brackets(struct slice host)
{
    return host.len >= 2 && host.ptr[0] == '[' ? slice_make(host.ptr + 1, host.len - 2) : host;
}

int http_client_send(struct http_client *c, struct slice body)
{
    struct slice host = without_brackets(slice_str(c->host));
    assert_always(!timer_armed(&c->deadline));
    c->tried_both = false;
    curl_easy_setopt(c->easy, CURLOPT_HTTPHEADER, c->headers);
    curl_easy_setopt(c->easy, CURLOPT_POSTFIELDSIZE, (long)body.len);
    curl_easy_setopt(c->easy, CURLOPT_POSTFIELDS, body.ptr);
    curl_easy_setopt(c->easy, CURLOPT_POST, body.ptr ? 1L : 0L);
    if (timer_arm_in(c->o.timers, &c->deadline, c->o.timeout_us) == BG_OK &&
        host_lookup_begin(c->hosts, host, &c->lookup) == BG_OK)
        return BG_OK;
    stop(c);
    return BG_ENOMEM;
}

/* ---- the client ---- */

/* The portable program has that of libcurl_on_demand.c in its place. */
__attribute__((weak)) const char *http_client_unavailable(void)
{
    return NULL;
}

static bool lacks(CURLU *url, CURLUPart part)
{
    char *text = NULL;
    bool absent = curl_url_get(url, part, &text, 0) != CURLUE_OK;
    curl_free(text);
    return absent;
}

static bool is_ascii(const char *text)
{
    while (*text > ' ' && *text < 0x7f)
        text++;
    return !*text;
}

/* The caller frees *host and *port with curl_free(), also after a failure. */
static bool split_url(const char *text, char **host, char **port)
{
    const char *rest = strstr(text, "://");
    bool web = strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0;
    CURLU *url = web && rest && rest[3] != '/' && is_ascii(text) ? curl_url() : NULL;
    bool ok = url && curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK && lacks(url, CURLUPART_USER) &&
              lacks(url, CURLUPART_PASSWORD) && lacks(url, CURLUPART_FRAGMENT) &&
              curl_url_get(url, CURLUPART_HOST, host, 0) == CURLUE_OK && is_ascii(*host) && strlen(*host) <= 253 &&
              curl_url_get(url, CURLUPART_PORT, port, CURLU_DEFAULT_PORT) == CURLUE_OK;
    curl_url_cleanup(url);
    return ok;
}

bool http_client_url_valid(const char *url)
{
    char *host = NULL, *port = NULL;
    if (http_client_unavailable())
        return false;
    bool ok = split_url(url, &host, &port);
    curl_free(host);
    curl_free(port);
    return ok;
}

static const char *proxy_variable(void)
{
    return variable("https_proxy") ? variable("https_proxy") : variable("HTTPS_PROXY");
}

/* The URL of a proxy may lack its scheme, and may have a user. The caller frees as for split_url(). */
static bool split_proxy(const char *text, char **host, char **port)
{
    bool web = !strstr(text, "://") || strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0;
    CURLU *url = web ? curl_url() : NULL;
    bool ok = url && curl_url_set(url, CURLUPART_URL, text, CURLU_GUESS_SCHEME) == CURLUE_OK &&
              curl_url_get(url, CURLUPART_HOST, host, 0) == CURLUE_OK && is_ascii(*host) && strlen(*host) <= 253 &&
              curl_url_get(url, CURLUPART_PORT, port, CURLU_DEFAULT_PORT) == CURLUE_OK;
    curl_url_cleanup(url);
    return ok;
}

bool http_client_proxy_valid(void)
{
    char *host = NULL, *port = NULL;
    const char *proxy = proxy_variable();
    if (!proxy || http_client_unavailable())
        return !proxy;
    bool ok = split_proxy(proxy, &host, &port);
    curl_free(host);
    curl_free(port);
    return ok;
}

bool http_client_host_listed(struct slice list, struct slice host)
{
    host = without_brackets(host);
    while (list.len) {
        struct slice name = without_brackets(http_trim(slice_split(&list, ',')));
        if (slice_is(name, "*"))
            return true;
        if (!slice_take(&name, SLICE_LIT("*.")))
            slice_take(&name, SLICE_LIT("."));
        size_t above = host.len - name.len;
        if (name.len && name.len <= host.len && (!above || host.ptr[above - 1] == '.') &&
            slice_eq_nocase(slice_drop(host, above), name))
            return true;
    }
    return false;
}

static void forget_host(struct http_client *c)
{
    curl_free(c->host);
    curl_free(c->port);
    c->host = c->port = NULL;
}

int http_client_set_url(struct http_client *c, const char *url)
{
    const char *exceptions = variable("no_proxy") ? variable("no_proxy") : variable("NO_PROXY");
    const char *proxy = c->o.proxy && strncasecmp(url, "https:", 6) == 0 ? proxy_variable() : NULL;
    forget_host(c);
    bool ok = split_url(url, &c->host, &c->port);
    if (ok && http_client_host_listed(slice_optional(exceptions), slice_str(c->host)))
        proxy = NULL;
    if (ok && proxy) {
        forget_host(c);
        ok = split_proxy(proxy, &c->host, &c->port) &&
             curl_easy_setopt(c->easy, CURLOPT_PROXYPORT, strtol(c->port, NULL, 10)) == CURLE_OK;
    }
    ok = ok && curl_easy_setopt(c->easy, CURLOPT_URL, url) == CURLE_OK &&
         curl_easy_setopt(c->easy, CURLOPT_PROXY, proxy ? proxy : "") == CURLE_OK;
    return ok ? BG_OK : BG_ENOMEM;
}

int http_client_add_header(struct http_client *c, struct slice name, struct slice value)
{
    struct buf line;
    buf_init(&line, 0);
    buf_add_slice(&line, name);
    buf_puts(&line, value.len ? ": " : ";"); /* The second form is libcurl's for an empty value. */
    buf_add_slice(&line, value);
    buf_putc(&line, '\0');
    struct curl_slist *all = buf_ok(&line) ? curl_slist_append(c->headers, (const char *)line.data) : NULL;
    buf_fini(&line);
    c->headers = all ? all : c->headers;
    return all ? BG_OK : BG_ENOMEM;
}

static bool configure(struct http_client *c)
{
    curl_easy_setopt(c->easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(c->easy, CURLOPT_ERRORBUFFER, c->error);
    curl_easy_setopt(c->easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(c->easy, CURLOPT_WRITEDATA, &c->body);
    curl_easy_setopt(c->easy, CURLOPT_HEADERFUNCTION, on_head_line);
    curl_easy_setopt(c->easy, CURLOPT_HEADERDATA, &c->head);
    /* With HTTP/1.1 a request that times out takes its connection along, so that a dead one is not used again. */
    curl_easy_setopt(c->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(c->easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    /* A resumed session would not be verified against a CA file that has changed. */
    curl_easy_setopt(c->easy, CURLOPT_SSL_SESSIONID_CACHE, 0L);
    c->headers = curl_slist_append(NULL, "Expect:"); /* A large body does not wait for 100 Continue. */
    find_authorities(c);
    return c->headers && curl_easy_setopt(c->easy, CURLOPT_NOPROXY, "") == CURLE_OK &&
           curl_easy_setopt(c->easy, CURLOPT_ACCEPT_ENCODING, "gzip") == CURLE_OK &&
           curl_easy_setopt(c->easy, CURLOPT_USERAGENT, "beamgate/" BEAMGATE_VERSION) == CURLE_OK;
}

struct http_client *http_client_new(const struct http_client_options *o)
{
    struct http_client *c = calloc(1, sizeof(*c));
    if (!c || http_client_unavailable() || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(c);
        return NULL;
    }
    c->o = *o;
    c->deadline.fn = on_deadline;
    c->wakeup.fn = on_wakeup;
    c->lookup.fn = on_resolved;
    list_init(&c->sockets);
    buf_init(&c->head, HEAD_KEPT_MAX);
    buf_init(&c->body, o->max_body_bytes);
    c->hosts = host_lookups_new(o->loop, o->resolve ? o->resolve : getaddrinfo);
    c->easy = curl_easy_init();
    if (c->hosts && c->easy && renew_multi(c) && configure(c) && http_client_set_url(c, o->url) == BG_OK)
        return c;
    http_client_free(c);
    return NULL;
}

void http_client_free(struct http_client *c)
{
    if (!c)
        return;
    stop(c);
    curl_easy_cleanup(c->easy);
    curl_multi_cleanup(c->multi);
    while (!list_empty(&c->sockets))
        unwatch(container_of(c->sockets.next, struct watched_socket, in_client));
    timer_disarm(c->o.timers, &c->wakeup);
    host_lookups_free(c->hosts);
    curl_slist_free_all(c->headers);
    curl_slist_free_all(c->addresses);
    forget_host(c);
    buf_fini(&c->head);
    buf_fini(&c->body);
    free(c);
    curl_global_cleanup();
}
