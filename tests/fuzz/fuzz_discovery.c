/*
 * fuzz_discovery.c: any bytes as the list of an epmd, as the answer to a probe, and as a pattern with a name.
 */
#include "cluster/discovery/node_pattern.h"
#include "cluster/dist/dist_handshake.h"
#include "cluster/dist/epmd.h"
#include "fuzz.h"

static void run_names(struct slice in)
{
    struct slice names;
    struct slice alive;
    uint16_t port = 0;
    if (epmd_parse_names(in, &names) != BG_OK)
        return;
    while (epmd_next_name(&names, &alive, &port) == BG_OK) {
        assert_always(port != 0 && alive.len > 0 && alive.len <= NODE_NAME_MAX);
        assert_always(alive.ptr > in.ptr && slice_end(alive) < slice_end(in));
    }
    assert_always(names.len == 0);
}

/* A probe must never come as far as the cookie. */
static void run_probe(struct slice in)
{
    static const struct node_identity self = {.name = "bob@127.0.0.1", .flags = DIST_FLAGS_DEFAULT};
    struct dist_handshake h;
    struct buf out;
    struct err e = {0};
    enum handshake_result r = HS_MORE;
    buf_init(&out, 0);
    dist_handshake_init(&h, HS_DIALLING, HS_HEAD_TCP, &self, SLICE_LIT(""), &out);
    while (in.len && r == HS_MORE) {
        size_t used = 0;
        r = dist_handshake_feed(&h, in, &used, &out, &e);
        if (r == HS_ALIVE)
            r = dist_handshake_go_on(&h, true, &out, &e);
        assert_always(r != HS_DONE && h.step != HS_WAIT_ACK);
        in = slice_make(in.ptr + used, in.len - used);
    }
    assert_always(r != HS_NAMED || node_name_is_valid(slice_str(h.peer)));
    buf_fini(&out);
}

/* No node that fits may be passed over because of the part that epmd knows. */
static void run_pattern(struct slice in)
{
    const char *space = memchr(in.ptr, ' ', in.len);
    struct slice alive;
    struct slice host;
    if (!space)
        return;
    struct slice pattern = slice_make(in.ptr, (size_t)(space - in.ptr));
    struct slice name = slice_make(space + 1, in.len - pattern.len - 1);
    if (node_pattern_is_valid(pattern) && node_name_split(name, &alive, &host) && node_pattern_fits(pattern, name))
        assert_always(node_pattern_fits_alive(pattern, alive));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    run_names(slice_make(data, size));
    run_probe(slice_make(data, size));
    run_pattern(slice_make(data, size));
    return 0;
}
