/*
 * fuzz_dashboard.c: what a node may ask of LiveDashboard's functions. The input is a sequence of calls: a byte that
 * picks the function, then for each argument a byte that picks one that makes sense, or the length of a text or a raw
 * term.
 *
 * Properties: every answer is one well-formed term, each call that waits is answered once, and no process or timer is
 * left.
 */
#include "dashboard_rig.h"

#include "base/log.h"
#include "base/text.h"
#include "fuzz.h"

enum { CALLS_MAX = 100, RAW_TERM = 0x80, TEXT = 0x40, LENGTH = 0x3f };

static struct slice take(struct slice *in, size_t n)
{
    const struct slice taken = slice_make(in->ptr, n < in->len ? n : in->len);
    *in = slice_drop(*in, taken.len);
    return taken;
}

static uint8_t take_byte(struct slice *in)
{
    const struct slice byte = take(in, 1);
    return byte.len ? (uint8_t)byte.ptr[0] : 0;
}

static void put_known(struct buf *b, uint8_t which)
{
    static const char *const atoms[] = {"nil",  "asc",  "desc",     "memory",   "reductions_diff",
                                        "size", "name", "send_oct", "beamgate", "module"};
    const uint32_t number = which % 8;
    if (which < 16)
        term_put_atom(b, atoms[which % ARRAY_SIZE(atoms)]);
    else if (which < 32)
        term_put_uint(b, number);
    else if (which < 40)
        node_put_pid(&rig.self, b, handle_make(number, 1));
    else if (which < 56)
        node_put_ref(&rig.self, b, handle_make(number, which < 48));
    else
        observer_put_port_id(rig.observer, b, number);
}

static void put_argument(struct buf *b, struct slice *in)
{
    const uint8_t what = take_byte(in);
    size_t used;
    if (!(what & (RAW_TERM | TEXT))) {
        put_known(b, what);
        return;
    }
    const struct slice bytes = take(in, what & LENGTH);
    if ((what & RAW_TERM) && bytes.len && term_check(bytes.ptr, bytes.len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK)
        buf_add(b, bytes.ptr, used);
    else
        term_put_binary(b, bytes);
}

static enum rpc_outcome call(struct slice *in, const struct rpc_entry *e)
{
    struct buf args = {0};
    term_put_list(&args, (uint32_t)e->arity);
    for (int i = 0; i < e->arity; i++)
        put_argument(&args, in);
    if (e->arity > 0)
        term_put_nil(&args);
    const enum rpc_outcome outcome = rig_call(e->module, e->function, buf_slice(&args));
    buf_fini(&args);
    return outcome;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice in = slice_make(data, size);
    unsigned waiting = 0;
    log_set_level(LOG_ERROR);
    rig_begin();
    const uint32_t processes = process_count(rig.facts.processes);
    for (unsigned i = 0; i < CALLS_MAX && in.len > 0; i++) {
        const uint8_t which = take_byte(&in);
        if (which < rig.rpc.count)
            waiting += call(&in, &rig.rpc.entries[which]) == RPC_LATER;
        else
            rig_turn();
    }
    rig_finish_lists();
    assert_always(rig.answers == waiting && process_count(rig.facts.processes) == processes);
    rig_end();
    return 0;
}
