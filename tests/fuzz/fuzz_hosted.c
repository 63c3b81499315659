/*
 * fuzz_hosted.c: any checked terms as what a node says of its application: answers to our questions, and messages to a
 * client whose channels are there. All that is sent back is well-formed, a client that has gone is not touched again,
 * and everything can be taken apart.
 *
 * Input: two bytes, how many questions are answered as Phoenix does before the terms count, and which options are set;
 * then terms, one after another. Small integers are what happens besides: see happens().
 */
#include "fuzz.h"
#include "fuzz_link.h"

#include "hosted_rig.h"

static struct node_identity self = {.name = "gw@127.0.0.1", .creation = 77, .flags = DIST_FLAGS_DEFAULT};

/* ---- what happens ---- */

static void link_up(void)
{
    cluster.link.up = true;
    cluster.link.closed = false;
    cluster.link.handle++;
    node_registry_notify(&w.registry, dist_link_node(&cluster.link), true, &cluster.link);
}

/* {ok | error, Reply} answers the newest join: the terms cannot know its reference. */
static void message(struct slice term)
{
    struct term_reader r = term_reader(term);
    struct buf out;
    uint32_t arity;
    if (!w.guest->channels || term_read_tuple(&r, &arity) != BG_OK || arity != 2 ||
        !(term_read_is_atom(&r, "ok") || term_read_is_atom(&r, "error"))) {
        tell(&cluster.link, term);
        return;
    }
    buf_init(&out, 0);
    term_put_tuple(&out, 2);
    node_put_ref(&self, &out, w.guest->channels->self);
    term_put_raw(&out, term);
    tell(&cluster.link, buf_slice(&out));
    buf_fini(&out);
}

static void happens(int64_t what)
{
    static const char *const frames[] = {
        "[\"1\",\"1\",\"room:1\",\"phx_join\",{}]",  "[\"1\",\"2\",\"room:1\",\"echo\",{\"a\":[1,null]}]",
        "[\"3\",\"3\",\"room:1\",\"phx_join\",{}]",  "[\"1\",\"4\",\"room:1\",\"phx_leave\",{}]",
        "[null,\"5\",\"lv:2\",\"phx_join\",{}]",
    };
    if (what < 8 && w.questions)
        answer((enum call_outcome)what, what == CALL_RETURN ? SLICE_LIT("w\3nil") : SLICE_NONE);
    else if (what < 16 && w.questions)
        answer_well();
    else if (what < 21 && w.guest)
        say(frames[what % 5]);
    else if (what == 21 && w.guest)
        transport_close(&w.client, CLOSE_NORMAL);
    else if (what == 22 && w.guest && w.guest->channels && w.guest->channels->monitor != HANDLE_NONE)
        process_ops(w.pt, w.process)->down(w.guest, w.process, w.guest->channels->monitor, SLICE_LIT("w\4kill"));
    else if (what == 23 && cluster.link.up)
        node_went(&cluster.link);
    else if (what == 23)
        link_up();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used;
    int64_t what;
    if (size < 2)
        return 0;
    cluster.link.writing = false;
    begin(&cluster, &self, data[1] & 1, data[1] >> 1 & 1, data[1] >> 2 & 1);
    link_up();
    for (unsigned well = data[0]; well > 0; well--) {
        turn();
        if (w.questions)
            answer_well();
        else if (w.guest && !w.guest->channels)
            say("[\"1\",\"1\",\"room:1\",\"phx_join\",{}]");
    }
    for (data += 2, size -= 2; size && term_check(data, size, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK;
         data += used, size -= used) {
        struct slice term = slice_make(data, used);
        struct term_reader r = term_reader(term);
        turn();
        if (term_read_int(&r, &what) == BG_OK && what >= 0 && what < 24)
            happens(what);
        else if (w.questions)
            answer(CALL_RETURN, term);
        else if (w.guest)
            message(term);
    }
    end(&cluster.link);
    return 0;
}
