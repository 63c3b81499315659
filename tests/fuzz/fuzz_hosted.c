/*
 * fuzz_hosted.c: any checked terms as what a node says of its application, and any bytes as its clients' messages. All
 * that is sent to the node is well-formed, and everything can be taken apart without a rest.
 *
 * The input is terms, one after another:
 *   a small integer   something happens, see happen()
 *   a binary          a message of a client, whom its length chooses
 *   {N, ...}          an item of a batch; the Id of the Nth request under way takes the place of N
 *   a list            a whole batch
 *   any other term    the answer to the question that waits
 */
#include "fuzz.h"
#include "fuzz_link.h"

#include "hosted_rig.h"

static const struct node_identity self = {.name = "gw@127.0.0.1", .creation = 77, .flags = DIST_FLAGS_DEFAULT};

static void link_up(void)
{
    svc_link_up();
    rig_link(svc_link, true);
}

static void request(unsigned i, unsigned kind)
{
    static const struct {
        enum app_request_kind wish;
        const char *head, *body;
    } kinds[] = {
        {APP_WEBSOCKET, "GET /socket/websocket?quick_rejoin=true HTTP/1.1\r\nHost: h\r\nOrigin: o\r\n\r\n", ""},
        {APP_POLLING, "GET /socket/longpoll HTTP/1.1\r\nHost: h\r\n\r\n", ""},
        {APP_FORWARD, "GET /socket/longpoll HTTP/1.1\r\nHost: h\r\n\r\n", ""},
        {APP_FORWARD, "POST /socket/longpoll?token=t HTTP/1.1\r\nHost: h\r\n\r\n",
         "[\"1\",\"1\",\"a\",\"phx_join\",{}]"},
    };
    if (!rig.clients[i].transport && rig.clients[i].asked == HANDLE_NONE)
        rig_request(i, kinds[kind].wish, kinds[kind].head, slice_str(kinds[kind].body));
}

static void happen(unsigned what)
{
    if (what < 16) {
        request(what % RIG_CLIENTS, what / RIG_CLIENTS);
    } else if (what < 20) {
        rig_leave(&rig.clients[what % RIG_CLIENTS]);
    } else if (what < 24) {
        rig_turn(what == 20 ? 1 : what == 21 ? 20000 : what == 22 ? 1600000 : 16000000);
    } else if (what == 24) {
        svc_link->up = false;
        rig_link(svc_link, false);
        link_up();
    } else if (what == 25) {
        rig_answer(CALL_TIMEOUT, SLICE_NONE);
    } else if (what == 26) {
        rig.clients[0].deaf = !rig.clients[0].deaf;
    } else if (what == 29) {
        (void)hosted_awaits_clients(rig.h, SLICE_LIT("svc@h"), &(struct hosted_wait){0, 7000});
    } else if (what == 30) { /* The node stops without a notice, so first joins are held. */
        rig.h->o.awaits_saves = true;
        hosted_node_shuts_down(rig.h, SLICE_LIT("svc@h"), SHUTDOWN_ENDPOINT_ENDS);
    } else if (what == 31) {
        rig.wants_caller = !rig.wants_caller;
    } else {
        rig_make_ready(svc_link);
    }
}

static void tell_item(uint32_t arity, int64_t nth, struct term_reader rest)
{
    struct buf batch = {0};
    handle_t id = HANDLE_NONE;
    for (uint32_t pos = 0; nth >= 0 && slots_next(&rig.h->exchanges, &pos, &id); nth--)
        ;
    term_put_list(&batch, 1);
    term_put_tuple(&batch, arity);
    term_put_int(&batch, (int64_t)id);
    buf_add(&batch, rest.p, (size_t)(rest.end - rest.p));
    term_put_nil(&batch);
    rig_send(svc_link, "beamgate", SLICE_NONE, buf_slice(&batch));
    buf_fini(&batch);
}

static void take(struct slice term)
{
    struct term_reader r = term_reader(term);
    struct slice bytes;
    uint32_t arity;
    int64_t n;
    if (term_as_int(term, &n)) {
        happen((unsigned)n % 32);
    } else if (term_as_binary(term, &bytes)) {
        (void)session_token_node(bytes, &rig.h->names);
        struct hosted_client *g = rig.clients[bytes.len % RIG_CLIENTS].hosted;
        if (g)
            rig.ops->message(g, utf8_valid_prefix(bytes.ptr, bytes.len) == bytes.len ? FRAME_TEXT : FRAME_BINARY,
                             bytes);
    } else if (term_kind(term) == TERM_LIST) {
        rig_send(svc_link, "beamgate", SLICE_NONE, term);
    } else if (term_read_tuple(&r, &arity) == BG_OK && arity > 0 && term_read_int(&r, &n) == BG_OK) {
        tell_item(arity, n, r);
    } else {
        rig_answer(CALL_RETURN, term);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used;
    rig_begin(&cluster, &self);
    link_up();
    rig_make_ready(svc_link);
    for (; size && term_check(data, size, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK; data += used, size -= used)
        take(slice_make(data, used));
    rig_end(svc_link);
    return 0;
}
