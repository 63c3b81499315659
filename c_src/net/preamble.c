/*
 * preamble.c: reads the PROXY header and makes the TLS handshake, before HTTP. What follows a step stays in the
 * connection's input, for the next owner.
 */
#include "net/preamble.h"

#include "base/log.h"
#include "codec/http/proxy_header.h"

static void begin(struct preamble_step *step, struct conn *c, conn_fn *changed, void *ctx)
{
    c->changed = changed;
    c->owner = ctx;
    conn_await(c, &step->queue, c->from.accepted_us);
}

static void finish(struct conn *c)
{
    const struct preamble_step *step = container_of(c->queue, struct preamble_step, queue);
    conn_arrived(c);
    step->done(c->owner, c);
}

static const char *why_no_header(const struct conn *c, int rc)
{
    if (c->failure == CONN_LATE)
        return "its header does not come in time";
    if (c->failure == CONN_CROWDED)
        return "too many are waiting for theirs";
    if (rc == BG_EMORE)
        return "it ends before its header does";
    return rc == BG_ELIMIT ? "its header is too long" : "no header of the PROXY protocol";
}

static void on_proxy(struct conn *c)
{
    struct proxy_header h;
    size_t used = 0;
    int rc = c->failure || !c->in.len ? BG_EMORE : proxy_header_parse(buf_slice(&c->in), &h, &used);
    if (rc == BG_OK) {
        if (h.has_address && client_source_believe(&c->from, &h.address))
            c->from.port = h.port;
        c->from.tls = h.tls;
        conn_consume(c, used);
        finish(c);
    } else if (c->failure == CONN_STOPPED) {
        conn_close(c);
    } else if (rc != BG_EMORE || c->failure || c->eof) {
        metric_inc(c->all->limits->metrics, METRIC_PROXY_REFUSED);
        log_limited(LOG_WARNING, "edge", "proxy refused", "peer=%s reason=\"%s\" hint=\"%s\"", c->from.text,
                    why_no_header(c, rc), "with proxy_protocol, each connection must begin with a PROXY header");
        if (c->in.len) /* A load balancer's check may send nothing. */
            client_source_count(&c->from, c->all->limits->metrics, OUTCOME_REFUSED,
                                "no header of the PROXY protocol, which listen.proxy_protocol demands");
        conn_close(c);
    }
}

void preamble_read_proxy(struct preamble_step *step, struct conn *c, void *ctx)
{
    begin(step, c, on_proxy, ctx);
    conn_want(c, PROXY_HEADER_MAX + 1);
}

static void on_handshake(struct conn *c)
{
    struct metrics *m = c->all->limits->metrics;
    if (c->failure == CONN_LATE || c->failure == CONN_BAD_TLS)
        metric_inc(m, METRIC_TLS_REFUSED);
    if (c->failure == CONN_BAD_TLS)
        client_source_count(&c->from, m, OUTCOME_REFUSED,
                            "the TLS handshake fails; check the certificate, and that clients speak TLS");
    if (c->failure == CONN_LATE || c->failure == CONN_CROWDED) {
        conn_reset(c);
    } else if (c->failure || (c->shaking && c->eof)) {
        conn_close(c);
    } else if (!c->shaking) {
        metric_inc(m, METRIC_TLS_HANDSHAKES);
        log_debug("edge", "TLS handshake done", "peer=%s version=%s cipher=%s", c->from.text, tls_version(c->tls),
                  tls_cipher(c->tls));
        finish(c);
    }
}

void preamble_shake(struct preamble_step *step, struct conn *c, struct tls_context *t, void *ctx)
{
    c->from.tls = true;
    begin(step, c, on_handshake, ctx);
    conn_start_tls(c, t);
}
