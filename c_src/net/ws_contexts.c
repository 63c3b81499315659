/*
 * ws_contexts.c: keeps the contexts of libwebsockets, and the memory into which they read.
 */
#include "ws_contexts.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "system/system.h"
#include "ws_internal.h"

enum {
    RANGE_MIN = 512,
    RANGE_PART = 32, /* divisor by which higher ranges grow, so that all tables take a bounded amount for each client */
    TX_PACKET = 1 << 24, /* more than any chunk, so that each is one send() */
    SLOT = WS_READ_LARGE + 20,
    SPARE_FDS = 8 /* room for a context's three descriptors, and for those that other threads open meanwhile */
};

/* --- permessage-deflate ------------------------------------------------------------------------------------------- */

#if !defined(LWS_WITHOUT_EXTENSIONS) && LWS_LIBRARY_VERSION_MAJOR == 4 && LWS_LIBRARY_VERSION_MINOR <= 3

/* This extension does nothing: with it the library names it in the 101, and lets RSV1 through (W-018). */
static int on_extension(struct lws_context *context, const struct lws_extension *extension, struct lws *wsi,
                        enum lws_extension_callback_reasons reason, void *user, void *in, size_t len)
{
    static const struct lws_ext_options options[] = {{"server_no_context_takeover", EXTARG_NONE},
                                                     {"client_no_context_takeover", EXTARG_NONE},
                                                     {"server_max_window_bits=15", EXTARG_NONE},
                                                     {"server_max_window_bits=8", EXTARG_NONE},
                                                     {NULL, EXTARG_NONE}};
    (void)context, (void)extension, (void)wsi, (void)user, (void)len;
    if (reason == LWS_EXT_CB_CONSTRUCT)
        *(const struct lws_ext_options **)in = options;
    return 0;
}

static const struct lws_extension extension_list[] = {{"permessage-deflate", on_extension, ""}, {NULL, NULL, NULL}};
static const struct lws_extension *const extensions = extension_list;

#else

static const struct lws_extension *const extensions = NULL;

#endif

#define DEFLATE_LINE                                                                                                   \
    "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; client_no_context_takeover"

const char *ws_extension_line(enum deflate_offer offer)
{
    if (offer == DEFLATE_NONE || extensions == NULL)
        return NULL;
    if (offer == DEFLATE_SMALL_WINDOW)
        return DEFLATE_LINE "; server_max_window_bits=8\r\n";
    return offer == DEFLATE_WINDOW_NAMED ? DEFLATE_LINE "; server_max_window_bits=15\r\n" : DEFLATE_LINE "\r\n";
}

/* --- large reads (W-044) ------------------------------------------------------------------------------------------ */

/* The library reads as much as its buffer for each client holds, but writes only control frames into it. So that buffer
 * is the descriptor's slot in a mapping, whose pages take no memory until they are touched. The allocator is global. */
static struct {
    uint8_t *base, *next;
    size_t slots;
    size_t stride; /* SLOT in whole pages, since madvise() erases whole ones */
} lazy = {.stride = SLOT};

static void *reallocate(void *p, size_t size, const char *reason)
{
    size_t slot = ((uintptr_t)p - (uintptr_t)lazy.base) / lazy.stride;
    (void)reason;
    if (!p && lazy.next && size >= WS_READ_LARGE && size <= SLOT) {
        p = lazy.next;
        lazy.next = NULL;
        return p;
    }
    if (slot >= lazy.slots && size)
        return realloc(p, size);
    if (slot >= lazy.slots)
        free(p);
    else if (!size && slot >= RANGE_MIN) /* The lowest descriptors are soon used again. */
        madvise(p, lazy.stride, MADV_DONTNEED);
    return size && size <= SLOT ? p : NULL;
}

static void map_slots(rlim_t files)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), stride = (SLOT + page - 1) / page * page;
    if (lazy.base || files > SIZE_MAX / stride / 1024)
        return;
    void *base = system_reserve(files * stride);
    if (!base)
        return;
    lazy.base = base;
    lazy.slots = files;
    lazy.stride = stride;
    lws_set_allocator(reallocate);
}

/* --- contexts ----------------------------------------------------------------------------------------------------- */

/* Returns the number of the range with this descriptor, and sets *end to the first descriptor beyond it. */
static size_t range_of(int fd, rlim_t *end)
{
    size_t range = 0;
    for (*end = RANGE_MIN; *end <= (rlim_t)fd; range++)
        *end += *end / RANGE_PART > RANGE_MIN ? *end / RANGE_PART : RANGE_MIN;
    return range;
}

/* Returns a limit of open files that leaves SPARE_FDS descriptors free, or 0 if not so many are left. */
static rlim_t limit_with_room(void)
{
    int fds[SPARE_FDS];
    size_t n = 0;
    while (n < SPARE_FDS && (fds[n] = system_socket(AF_UNIX, SOCK_DGRAM, SOCKET_BLOCKING)) >= 0)
        n++;
    rlim_t limit = n == SPARE_FDS ? (rlim_t)fds[n - 1] + 1 : 0;
    while (n)
        close(fds[--n]);
    return limit;
}

static void context_free(struct ws_context *x)
{
    if (x->lws)
        lws_context_destroy(x->lws);
    *x = (struct ws_context){0};
}

static void context_start(struct ws_context *x, struct ws_contexts *all)
{
    static const lws_retry_bo_t no_keepalive; /* The library sends no pings of its own. */
    struct lws_protocols *small = all->protocols[0], *large = all->protocols[1];
    *small = *large = (struct lws_protocols){.name = "", .callback = all->callback, .tx_packet_size = TX_PACKET};
    small->rx_buffer_size = WS_READ_SMALL;
    large->rx_buffer_size = WS_READ_LARGE;
    struct lws_context_creation_info info = {
        .port = CONTEXT_PORT_NO_LISTEN_SERVER,
        .protocols = small,
        .extensions = extensions,
        .options = LWS_SERVER_OPTION_EXPLICIT_VHOSTS,
        .alpn = "http/1.1",
        .max_http_header_data = 1024,
        /* the library's buffer for reading, and for writing a 101 */
        .pt_serv_buf_size = lazy.base ? SLOT : WS_HEADERS_MAX + 2048,
        .retry_and_idle_policy = &no_keepalive,
        .vhost_name = "small",
        .gid = (gid_t)-1,
        .uid = (uid_t)-1,
        .user = all->owner,
    };
    lws_set_log_level(0, NULL);
    x->lws = lws_create_context(&info);
    x->small = x->lws ? lws_create_vhost(x->lws, &info) : NULL;
    info.protocols = large;
    info.vhost_name = "large";
    x->large = x->small && lazy.base ? lws_create_vhost(x->lws, &info) : NULL;
}

/* The library sizes its tables by the limit of open files, and walks through one of them at each close. So it gets to
 * see a limit that just covers the range. */
static void context_init(struct ws_context *x, struct ws_contexts *all, rlim_t end)
{
    struct rlimit real;
    rlim_t room = limit_with_room();
    if (!room || getrlimit(RLIMIT_NOFILE, &real) != 0)
        return;
    if (end == RANGE_MIN)
        map_slots(real.rlim_cur);
    struct rlimit shown = {.rlim_cur = end > room ? end : room, .rlim_max = real.rlim_max};
    if (shown.rlim_cur < real.rlim_cur)
        setrlimit(RLIMIT_NOFILE, &shown);
    context_start(x, all);
    setrlimit(RLIMIT_NOFILE, &real);
    if (!x->small)
        context_free(x);
}

struct lws_vhost *ws_vhost_for(struct ws_contexts *all, int fd, bool large)
{
    rlim_t end;
    size_t range = range_of(fd, &end);
    assert_always(range < WS_CONTEXTS_MAX);
    struct ws_context *x = &all->of_range[range];
    lazy.next = NULL;
    if (!x->lws)
        context_init(x, all, end);
    if (x->large && large && (size_t)fd < lazy.slots)
        lazy.next = lazy.base + (size_t)fd * lazy.stride;
    return lazy.next ? x->large : x->small;
}

void ws_contexts_fini(struct ws_contexts *all)
{
    for (size_t i = 0; i < WS_CONTEXTS_MAX; i++)
        context_free(&all->of_range[i]);
}
