/*
 * fuzz_batch_answers.c: any term as a runner's list of answers, and any bytes as the encoded exit reason in one.
 *
 * Properties: each call ends once, with a well-formed value or none; an answer for one call ends no other.
 */
#include "base/log.h"
#include "base/slots.h"
#include "cluster/otp/remote_call.h"
#include "fuzz.h"
#include "fuzz_link.h"

enum { CALLS = 4 };

static struct node_identity self = {.name = "gw@127.0.0.1", .creation = 77, .flags = DIST_FLAGS_DEFAULT};
static struct remote_calls *rc;
static unsigned ends[CALLS + 1];

static void on_done(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    size_t used;
    (void)owner;
    assert_always(ends[tag]++ == 0 && outcome != CALL_CONNECTING);
    assert_always(!value.len ||
                  (term_check(value.ptr, value.len, TERM_DEPTH_MAX, &used, NULL) == BG_OK && used == value.len));
}

static handle_t call(uint64_t tag)
{
    enum call_outcome why;
    assert_always(remote_call_begin(rc, SLICE_LIT("svc@h"), CALL_BATCH, SLICE_LIT("m"), SLICE_LIT("f"), 0, &why));
    return remote_call_commit(rc, 1000, on_done, NULL, tag);
}

static void receive(handle_t to, struct slice term)
{
    struct buf b = {0};
    term_put_tuple(&b, 2);
    term_put_uint(&b, to);
    term_put_raw(&b, term);
    assert_always(remote_call_on_message(rc, svc_link, SLICE_NONE, buf_slice(&b)));
    buf_fini(&b);
}

/* The handles are those that an empty table gives in this order. Returns the runner's. */
static handle_t start_runner(struct timers *timers)
{
    struct buf pid = {0}, encoded = {0};
    struct term_ref ref;
    const handle_t runner = handle_make(2, 2);
    term_put_pid(&pid, &(struct term_pid){SLICE_LIT("svc@h"), 50, 0, 99});
    remote_call_cancel(rc, call(CALLS));
    receive(handle_make(0, 1), buf_slice(&pid));
    (void)call(CALLS);
    timers_run(timers, timers->now_us, 0);
    receive(handle_make(1, 2), SLICE_LIT("w\6loaded"));
    node_put_ref(&self, &encoded, runner);
    struct term_reader r = term_reader(buf_slice(&encoded));
    assert_always(term_read_ref(&r, &ref) == BG_OK && remote_call_on_spawn_reply(rc, svc_link, &ref, buf_slice(&pid)));
    buf_fini(&encoded);
    buf_fini(&pid);
    return runner;
}

static void answer_with_bytes(handle_t runner, handle_t to, struct slice bytes)
{
    struct buf b = {0};
    term_put_list(&b, 1);
    term_put_tuple(&b, 2);
    term_put_uint(&b, to);
    term_put_binary(&b, bytes);
    term_put_nil(&b);
    receive(runner, buf_slice(&b));
    buf_fini(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct metrics metrics;
    struct timers timers;
    handle_t calls[CALLS];
    size_t used;
    log_set_level(LOG_ERROR);
    memset(ends, 0, sizeof(ends));
    timers_init(&timers, 1);
    svc_link_up();
    rc = remote_calls_new(&self, &cluster, &timers, &metrics, 2 * CALLS);
    assert_always(rc);
    remote_calls_set_pid(rc, handle_make(9, 1));
    const handle_t runner = start_runner(&timers);
    for (unsigned i = 0; i < CALLS; i++)
        calls[i] = call(i);
    timers_run(&timers, timers.now_us, 0);

    answer_with_bytes(runner, calls[0], slice_make(data, size));
    for (unsigned i = 0; i < CALLS; i++)
        assert_always(ends[i] == (i == 0));
    if (term_check(data, size, TERM_DEPTH_DEFAULT - 1, &used, NULL) == BG_OK)
        receive(runner, slice_make(data, used));

    svc_link->up = false;
    remote_call_on_link_down(rc, svc_link);
    for (unsigned i = 0; i <= CALLS; i++)
        assert_always(ends[i] == 1);
    assert_always(remote_calls_in_flight(rc) == 0 && timers.count == 0);
    remote_calls_free(rc);
    timers_fini(&timers);
    return 0;
}
