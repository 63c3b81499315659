/*
 * poll_token.c: see poll_token.h. The numbers are written in hexadecimal, which no part of a URL has to escape.
 */
#include "codec/channel/poll_token.h"

#include <openssl/hmac.h>

#include "base/hex.h"

static const struct slice beginning = SLICE_LIT("bglp-");

static void put_hex(struct buf *out, const uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        buf_putc(out, hex_char(bytes[i] >> 4));
        buf_putc(out, hex_char(bytes[i]));
    }
}

/* HMAC-SHA256 of both parts, cut to n bytes. All zero, which no token is signed with, when OpenSSL has no memory. */
static void put_mac(struct slice key, struct slice a, struct slice b, uint8_t *mac, size_t n)
{
    uint8_t full[EVP_MAX_MD_SIZE] = {0};
    unsigned len;
    struct buf text;
    buf_init(&text, 0);
    buf_add_slice(&text, a);
    buf_add_slice(&text, b);
    if (buf_ok(&text))
        HMAC(EVP_sha256(), key.ptr, (int)key.len, text.data, text.len, full, &len);
    memcpy(mac, full, n);
    buf_fini(&text);
}

uint64_t poll_gateway_id(struct slice key, struct slice node)
{
    uint8_t id[8];
    put_mac(key, SLICE_LIT("gateway "), node, id, sizeof(id));
    return get_be64(id);
}

void poll_token_sign(struct poll_token *t, struct slice key, struct slice path)
{
    put_mac(key, slice_make(t, offsetof(struct poll_token, mac)), path, t->mac, sizeof(t->mac));
}

bool poll_token_is_signed(const struct poll_token *t, struct slice key, struct slice path)
{
    static const uint8_t none[POLL_MAC];
    struct poll_token right = *t;
    poll_token_sign(&right, key, path);
    return memcmp(right.mac, none, sizeof(none)) != 0 &&
           slice_eq_secret(slice_make(right.mac, sizeof(right.mac)), slice_make(t->mac, sizeof(t->mac)));
}

void poll_token_put(struct buf *out, const struct poll_token *t)
{
    uint8_t numbers[16];
    put_be64(numbers, t->gateway);
    put_be64(numbers + 8, t->session);
    buf_add_slice(out, beginning);
    put_hex(out, numbers, sizeof(numbers));
    put_hex(out, t->secret, sizeof(t->secret));
    put_hex(out, t->mac, sizeof(t->mac));
}

int poll_token_parse(struct slice text, struct poll_token *t)
{
    uint8_t numbers[16];
    const char *p = text.ptr + beginning.len;
    if (text.len != POLL_TOKEN_LEN || memcmp(text.ptr, beginning.ptr, beginning.len) != 0 ||
        !hex_read(p, numbers, sizeof(numbers)) || !hex_read(p + 2 * sizeof(numbers), t->secret, sizeof(t->secret)) ||
        !hex_read(p + 2 * (sizeof(numbers) + sizeof(t->secret)), t->mac, sizeof(t->mac)))
        return BG_EINVAL;
    t->gateway = get_be64(numbers);
    t->session = get_be64(numbers + 8);
    return BG_OK;
}

bool poll_token_of(const struct http_head *h, struct poll_token *t)
{
    uint32_t pos = 0;
    struct slice shown;
    struct buf param;
    if (http_header_next(h, "x-phoenix-longpoll-token", &pos, &shown))
        return poll_token_parse(shown, t) == BG_OK;
    buf_init(&param, HTTP_TARGET_MAX);
    bool found = http_query_get(h->query, "token", &param) == BG_OK && poll_token_parse(buf_slice(&param), t) == BG_OK;
    buf_fini(&param);
    return found;
}
