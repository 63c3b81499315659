/* fuzz_http2.c: any bytes behind the preface of HTTP/2, while handlers answer, pause, break off and drain. The first
 * byte chooses the size of the reads, and the second what the handlers do. Nothing may stay behind. */
#include "exchange_rig.h"

enum { INPUT_MAX = 8192 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void act(unsigned page, unsigned choice)
{
    static const char zeros[PIECE];
    const struct http_exchange_head hints = {.status = 103};
    handle_t exchange = w.pages[page].exchange;
    if (choice & 1)
        http_exchange_inform(w.http, exchange, &hints);
    if (choice & 2) {
        respond(page, 200, choice & 4 ? 3 : -1, "a", false);
        http_exchange_write(w.http, exchange, slice_make(zeros, choice & 8 ? PIECE : 2), choice & 16);
    }
    if (choice & 32)
        http_exchange_close(w.http, exchange);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 3 || size > INPUT_MAX)
        return 0;
    size_t piece = data[0] ? (size_t)data[0] * 4 : size;
    unsigned acted = 0;
    start(NULL);
    w.paused = data[1] & 64;
    send_all(SLICE_LIT("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    for (size_t at = 2; at < size && w.count < PAGES_MAX / 2; at += piece) {
        send_all(slice_make(data + at, size - at < piece ? size - at : piece));
        for (; acted < w.count; acted++)
            act(acted, data[1] + acted * 7);
        if (data[1] & 128 && acted)
            http_server_keep_none(w.http);
        w.timers.now_us += SECOND;
        turn();
    }
    pass(61ULL * SECOND);
    /* A reset leaves no port waiting. */
    setsockopt(w.client, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    assert_always(stop(NULL) == 0);
    return 0;
}
