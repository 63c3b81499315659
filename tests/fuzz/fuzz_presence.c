/*
 * fuzz_presence.c: any checked terms as messages of another node to the replica. It never breaks, what it sends back is a
 * good term, and all memory comes back. Each term is also read as the child specification of a tracker's shard.
 */
#include "fuzz.h"
#include "c_src/messaging/presence/presence_periods.h"
#include "messaging/presence/presence_replica.h"
#include "codec/term/term.h"

static void check_whole(struct slice msg)
{
    size_t used = 0;
    assert_always(term_check(msg.ptr, msg.len, TERM_DEPTH_MAX, &used, NULL) == BG_OK && used == msg.len);
}

static void on_changed(void *ctx, struct presence *p, bool joined)
{
    (void)ctx;
    (void)joined;
    assert_always(p->key.len >= 2 && p->meta.len >= 2 && p->meta.ptr[0] == '{');
}

static void on_send(void *ctx, struct slice node, struct slice msg)
{
    (void)ctx;
    assert_always(slice_is(node, "a@127.0.0.1"));
    check_whole(msg);
}

/* Whatever the options are, heartbeats have pauses, and a node may be silent for as long as by default (T-026). */
static void check_periods(struct slice childspec)
{
    const struct presence_periods usual = PRESENCE_PERIODS_DEFAULT;
    struct presence_periods one = usual, all = usual;
    if (!presence_periods_read(childspec, &one))
        assert_always(one.sign_of_life_us == usual.sign_of_life_us && one.silence_us == usual.silence_us);
    presence_periods_merge(&all, &one);
    assert_always(all.sign_of_life_us >= 10000 && all.sign_of_life_us <= usual.sign_of_life_us);
    assert_always(all.silence_us >= usual.silence_us && all.silence_us < INT64_MAX / 2); /* it is added to the clock */
}

/* Input: terms one after another. Between two of them somebody joins or leaves here, and a heartbeat is written. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct presence_budget budget = {.max_bytes = 65536};
    struct buf out = {0}, pid = {0}, meta = {0};
    const struct presence_replica_options o = {.node = SLICE_LIT("gw1@127.0.0.1"), .creation = 7, .vsn = 1797522823735801,
                                               .silence_us = 10, .budget = &budget, .changed = on_changed, .send = on_send};
    struct presence_replica *r = presence_replica_new(&o);
    uint64_t clock = 0, now_us = 0;
    size_t used;
    assert_always(r);
    term_put_pid(&pid, &(struct term_pid){o.node, 1, 2, 3});
    term_put_map(&meta, 1);
    term_put_atom(&meta, "phx_ref");
    term_put_text(&meta, "r");
    for (; size && term_check(data, size, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK; data += used, size -= used) {
        check_periods(slice_make(data, used));
        int rc = presence_replica_receive(r, SLICE_LIT("a@127.0.0.1"), slice_make(data, used), now_us += 4);
        assert_always(rc == BG_OK || rc == BG_EINVAL || rc == BG_ELIMIT);
        presence_replica_work(r);
        struct presence *p = NULL;
        if (clock)
            presence_replica_leave(r, clock);
        else
            p = presence_replica_join(r, buf_slice(&pid), SLICE_LIT("t"), SLICE_LIT("k"), buf_slice(&meta));
        clock = p ? p->clock : 0;
        assert_always(presence_replica_heartbeat(r, &out));
        check_whole(buf_slice(&out));
        presence_replica_look(r, now_us);
    }
    presence_replica_free(r);
    assert_always(budget.bytes + budget.message_bytes == 0);
    buf_fini(&out);
    buf_fini(&pid);
    buf_fini(&meta);
    return 0;
}
