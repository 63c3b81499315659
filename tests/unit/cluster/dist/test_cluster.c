/* test_cluster.c: clusters against each other and against hostile sockets, on loopback, without epmd. */
#define _GNU_SOURCE
#include "cluster_rig.h"
#include "caught_log.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>

/* The linker leads the clock here, so that a test can skip time. */
static uint64_t skipped_us;
uint64_t __real_clock_now_us(void);

uint64_t __wrap_clock_now_us(void)
{
    return __real_clock_now_us() + skipped_us;
}

/* A plain socket connected to a node's port, and perhaps a handshake on it. */
struct raw {
    int fd;
    struct dist_handshake h;
    struct buf out;
    enum handshake_result last;
    bool alive_asked;
};

static int raw_connect(const struct rig_node *to)
{
    struct sockaddr_in a = {
        .sin_family = AF_INET, .sin_port = htons(cluster_port(to->cluster)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&a, sizeof(a)), 0);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    return fd;
}

static void raw_begin(struct raw *w, const struct rig_node *to, const struct node_identity *self)
{
    *w = (struct raw){.fd = raw_connect(to), .last = HS_MORE};
    buf_init(&w->out, 4096);
    dist_handshake_init(&w->h, HS_DIALLING, HS_HEAD_TCP, self, slice_str(to->id.name), &w->out);
}

static void raw_end(struct raw *w)
{
    if (w->fd >= 0)
        close(w->fd);
    buf_fini(&w->out);
}

/* One turn of the raw side: says what it has to say, hears what has come. */
static void raw_turn(struct raw *w)
{
    struct err e;
    char in[1024];
    size_t used;
    if (w->out.len && write(w->fd, w->out.data, w->out.len) == (ssize_t)w->out.len)
        buf_reset(&w->out);
    ssize_t n = w->last == HS_MORE ? read(w->fd, in, sizeof(in)) : -1;
    if (n == 0)
        w->last = HS_FAILED;
    if (n <= 0)
        return;
    w->last = dist_handshake_feed(&w->h, slice_make(in, (size_t)n), &used, &w->out, &e);
    if (w->last == HS_ALIVE) {
        w->alive_asked = true;
        w->last = dist_handshake_go_on(&w->h, true, &w->out, &e);
    }
}

static void raw_handshake(struct rig *r, struct raw *w, const struct rig_node *to, const struct node_identity *self)
{
    raw_begin(w, to, self);
    rig_until(r, 2000, (raw_turn(w), w->last != HS_MORE));
}

/* True once the other side has closed. */
static bool fd_closed(int fd)
{
    char c[256];
    ssize_t n;
    while ((n = read(fd, c, sizeof(c))) > 0)
        ;
    return n == 0 || (errno != EAGAIN && errno != EINTR);
}

static void identity(struct node_identity *id, const char *name, const char *cookie)
{
    struct err e;
    assert_int_equal(node_identity_init(id, slice_str(name), slice_str(cookie), &e), BG_OK);
}

static void two_nodes_connect_and_exchange_packets(void **state) /* D-01 */
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    assert_int_equal(rig_send(rig_link(a, b), "from a"), BG_OK);
    assert_int_equal(rig_send(rig_link(b, a), "from b"), BG_OK);
    rig_until(&rig, 2000, a->packets == 1 && b->packets == 1);
    assert_string_equal(b->last_packet, "pfrom a");
    assert_string_equal(a->last_packet, "pfrom b");
    struct dist_link *l = rig_link(a, b);
    uint32_t pos = 0;
    assert_slice_is(dist_link_node(l), "b@127.0.0.1");
    assert_int_equal(dist_link_flags(l), DIST_FLAGS_DEFAULT);
    assert_int_equal(dist_link_creation(l), b->id.creation);
    assert_ptr_equal(cluster_link_by_handle(a->cluster, dist_link_handle(l)), l);
    assert_ptr_equal(cluster_next_link(a->cluster, &pos), l);
    assert_null(cluster_next_link(a->cluster, &pos));
}

static void a_closed_link_is_not_found_any_more(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    struct dist_link *l = rig_link(a, b);
    handle_t h = dist_link_handle(l);
    uint32_t pos = 0;
    dist_link_close(l, "test");
    assert_null(rig_link(a, b));
    assert_null(cluster_link_by_handle(a->cluster, h));
    assert_null(cluster_next_link(a->cluster, &pos));
    assert_int_equal(a->downs, 0); /* told at the end of the turn */
    rig_until(&rig, 1000, a->downs == 1);
    assert_string_equal(a->last_reason, "test");
    rig_until(&rig, 2000, a->ups == 2 && b->ups == 2);
    assert_null(cluster_link_by_handle(a->cluster, h));
}

static bool one_link_each(const struct rig_node *a, const struct rig_node *b)
{
    const struct dist_link *la = rig_link(a, b), *lb = rig_link(b, a);
    struct dist_link_stats sa, sb;
    if (!la || !lb)
        return false;
    dist_link_stats(la, &sa);
    dist_link_stats(lb, &sb);
    return sa.outgoing != sb.outgoing; /* the two ends of the same connection */
}

static void both_sides_connecting_at_once_end_with_one_link(void **state) /* D-03 */
{
    (void)state;
    struct rig_node *n[2];
    for (int i = 0; i < 2; i++) {
        n[i] = rig_new_node(&rig);
        struct cluster_options o = rig_options(&rig, n[i], i ? "b@127.0.0.1" : "a@127.0.0.1", "secret");
        o.reconnect_min_ms = o.reconnect_max_ms = 1;
        rig_start_with(n[i], &o);
    }
    rig_add_peer(n[0], n[1]);
    rig_add_peer(n[1], n[0]);
    for (unsigned round = 0; round < 300; round++) {
        rig_until(&rig, 3000, one_link_each(n[0], n[1]));
        unsigned ups = n[0]->ups;
        rig_run(&rig, round % 3);
        assert_true(one_link_each(n[0], n[1]));
        assert_int_equal(n[0]->ups, ups); /* and it stays */
        assert_int_equal(n[0]->metrics.value[METRIC_LINKS_UP], 1);
        dist_link_close(rig_link(n[0], n[1]), "next round");
        dist_link_close(rig_link(n[1], n[0]), "next round");
    }
}

/* Whichever of the two connections is up first, the other one ends at the step that it has reached. */
static void a_connection_that_its_node_gives_up_is_no_warning(void **state) /* D-03 */
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, b, a);
    log_catch(LOG_WARNING);
    for (unsigned i = 0; i < 4; i++) {
        const struct linger reset = {.l_onoff = i % 2 != 0};
        struct raw second;
        raw_begin(&second, b, &a->id);
        if (i < 2)
            rig_until(&rig, 1000, (raw_turn(&second), second.alive_asked));
        assert_int_equal(setsockopt(second.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
        raw_end(&second);
        rig_until(&rig, 1000, b->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED] == i + 1);
    }
    assert_string_equal(log_caught(), "");
    assert_int_equal(b->downs, 0);
}

static void a_wrong_cookie_connects_nobody(void **state) /* D-04 */
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "Secret");
    log_catch(LOG_WARNING);
    rig_add_peer(a, b);
    rig_until(&rig, 3000, a->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED] >= 2);
    assert_non_null(strstr(log_caught(), "handshake failed"));
    assert_true(b->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED] >= 1);
    assert_int_equal(a->ups + b->ups, 0);
}

static void idle_connections_disturb_nobody(void **state) /* D-02 */
{
    (void)state;
    enum { IDLE = 200 };
    int idle[IDLE];
    struct rig_node *b = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.handshake_timeout_s = 1;
    rig_start_with(b, &o);
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret");
    for (int i = 0; i < IDLE; i++) {
        idle[i] = raw_connect(b);
        if (i % 4)
            assert_int_equal(write(idle[i], "\0\x20N\0\0", (size_t)i % 4), i % 4); /* some stop in mid packet */
    }
    rig_run(&rig, 20);
    uint64_t began, best = UINT64_MAX;
    rig_add_peer(a, b);
    rig_until(&rig, 1000, rig_link(a, b) && rig_link(b, a));
    for (int i = 0; i < 20; i++) { /* there and back; other work on this machine may disturb some */
        began = clock_now_us();
        rig_send(rig_link(a, b), "ping");
        rig_until(&rig, 1000, b->packets == (unsigned)i + 1);
        rig_send(rig_link(b, a), "pong");
        rig_until(&rig, 1000, a->packets == (unsigned)i + 1);
        uint64_t took = clock_now_us() - began;
        best = took < best ? took : best;
    }
    assert_in_range(best, 0, 10 * 1000);
    /* And their time is limited. */
    for (int i = 0; i < IDLE; i++)
        rig_until(&rig, 2000, fd_closed(idle[i]));
    assert_non_null(rig_link(b, a));
    assert_int_equal(b->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED], IDLE);
    for (int i = 0; i < IDLE; i++)
        close(idle[i]);
}

static void handshakes_in_progress_are_bounded_and_newcomers_win(void **state) /* D-02 */
{
    (void)state;
    enum { LIMIT = 10, MANY = 50 };
    struct raw named, late;
    struct node_identity x, y;
    int fd[MANY];
    struct rig_node *b = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.max_pending = LIMIT;
    rig_start_with(b, &o);
    identity(&x, "x@127.0.0.1", "secret");
    identity(&y, "y@127.0.0.1", "secret");
    raw_begin(&named, b, &x); /* said its name: not the first to go */
    assert_true(write(named.fd, named.out.data, named.out.len) > 0);
    buf_reset(&named.out);
    rig_run(&rig, 5);
    for (int i = 0; i < MANY; i++) {
        fd[i] = raw_connect(b);
        rig_run(&rig, 1);
    }
    rig_run(&rig, 10);
    int open = 0;
    for (int i = 0; i < MANY; i++)
        open += !fd_closed(fd[i]);
    assert_int_equal(open, LIMIT - 1);
    assert_false(fd_closed(fd[MANY - 1])); /* the oldest went */
    raw_handshake(&rig, &late, b, &y);
    assert_int_equal(late.last, HS_DONE);
    rig_until(&rig, 1000, (raw_turn(&named), named.last != HS_MORE));
    assert_int_equal(named.last, HS_DONE);
    raw_end(&named);
    raw_end(&late);
    for (int i = 0; i < MANY; i++)
        close(fd[i]);
    rig_until(&rig, 1000, b->downs == 2);
    node_identity_fini(&x);
    node_identity_fini(&y);
}

static void garbage_on_the_port_is_closed_at_once(void **state) /* D-02 */
{
    (void)state;
    static const char *const garbage[] = {"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x02", "\xff\xff\xff\xff\xff", "\1\1"};
    struct rig_node *b = rig_start(&rig, "b@127.0.0.1", "secret");
    for (size_t i = 0; i < ARRAY_SIZE(garbage); i++) {
        int fd = raw_connect(b);
        assert_true(write(fd, garbage[i], strlen(garbage[i])) > 0);
        if (i == 3) {
            rig_run(&rig, 10);
            assert_false(fd_closed(fd)); /* a length of 257: more may come */
            shutdown(fd, SHUT_WR);
        }
        rig_until(&rig, 1000, fd_closed(fd));
        close(fd);
    }
    assert_int_equal(b->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED], ARRAY_SIZE(garbage));
    assert_int_equal(b->ups, 0);
}

static void a_node_that_came_back_replaces_its_old_link(void **state) /* D-03: kill -9 inside the tick window */
{
    (void)state;
    struct raw old, again;
    struct node_identity first, second;
    struct rig_node *b = rig_start(&rig, "b@127.0.0.1", "secret");
    identity(&first, "svc@127.0.0.1", "secret");
    identity(&second, "svc@127.0.0.1", "secret");
    raw_handshake(&rig, &old, b, &first);
    rig_until(&rig, 1000, b->ups == 1);
    raw_handshake(&rig, &again, b, &second);
    assert_true(again.alive_asked);
    assert_int_equal(again.last, HS_DONE);
    assert_int_equal(b->ups, 2);
    assert_int_equal(b->downs, 1);
    assert_non_null(strstr(b->last_reason, "replaced"));
    assert_int_equal(dist_link_creation(cluster_link(b->cluster, SLICE_LIT("svc@127.0.0.1"))), second.creation);
    rig_until(&rig, 1000, fd_closed(old.fd));
    raw_end(&old);
    raw_end(&again);
    rig_until(&rig, 1000, b->downs == 2);
    node_identity_fini(&first);
    node_identity_fini(&second);
}

/* Two gateways on two hosts, each with an epmd of its own, which cannot know of the other. */
static void another_gateway_of_our_name_is_noticed(void **state)
{
    (void)state;
    struct rig_node *svc = rig_start(&rig, "svc@127.0.0.1", "secret");
    struct rig_node *first = rig_start(&rig, "gw@127.0.0.1", "secret"), *second = rig_start(&rig, "gw@127.0.0.1", "secret");
    log_catch(LOG_WARNING);
    rig_connect(&rig, first, svc);
    assert_null(strstr(log_caught(), "have our name"));
    log_catch(LOG_WARNING);
    const char *at;
    rig_add_peer(second, svc);
    rig_until(&rig, 5000, cluster_name_clash(second->cluster, &at) == NAME_TAKEN); /* D-2901 */
    const char *told = strstr(log_caught(), "another node seems to have our name");
    assert_non_null(told);
    assert_non_null(strstr(told, "node.name must differ"));
    assert_string_equal(at, "svc@127.0.0.1");
    rig_run(&rig, 500);
    assert_int_equal(first->downs, 0);
    assert_non_null(rig_link(first, svc));
    assert_int_equal(cluster_name_clash(first->cluster, &at), NAME_OURS);
}

/* A skip of the clock must not end a handshake that is under way: a tie is broken by one attempt only. */
enum { LONG_HANDSHAKE_S = 600 };

static struct rig_node *start_service(const char *name)
{
    struct rig_node *n = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, n, name, "secret");
    o.handshake_timeout_s = LONG_HANDSHAKE_S;
    rig_start_with(n, &o);
    n->id.flags |= DIST_FLAG_NATIVE_RECORDS; /* With our own flags it would count as a gateway. */
    return n;
}

static struct rig_node *start_twin(void)
{
    struct rig_node *n = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, n, "gw@127.0.0.1", "secret");
    o.handshake_timeout_s = LONG_HANDSHAKE_S;
    o.reconnect_min_ms = o.reconnect_max_ms = 2;
    return rig_start_with(n, &o);
}

static void of_two_owners_the_one_that_has_waited_gives_way(void **state) /* D-2901 */
{
    (void)state;
    const char *at;
    struct rig_node *svc = start_service("svc@127.0.0.1"), *first = start_twin(), *second = start_twin();
    rig_connect(&rig, first, svc);
    rig_add_peer(second, svc);
    rig_until(&rig, 5000, cluster_name_clash(second->cluster, &at) == NAME_TAKEN);
    cluster_remove_peer(second->cluster, slice_str(svc->id.name));
    rig_connect(&rig, second, start_service("web@127.0.0.1"));
    skipped_us += 31 * 1000000;
    rig_add_peer(second, svc);
    rig_until(&rig, 5000, first->downs > 0);
    rig_until(&rig, 5000, cluster_name_clash(second->cluster, &at) == NAME_TAKEN || first->downs > 64);
    assert_int_equal(first->downs, 64);
    rig_until(&rig, 5000, rig_link(first, svc));
}

static void an_owner_that_has_never_waited_keeps_its_name(void **state) /* D-2901 */
{
    (void)state;
    struct rig_node *svc = start_service("svc@127.0.0.1"), *first = start_twin();
    rig_connect(&rig, first, svc);
    skipped_us += 31 * 1000000;
    struct rig_node *second = start_twin();
    rig_connect(&rig, second, start_service("web@127.0.0.1"));
    skipped_us += 31 * 1000000;
    rig_add_peer(second, svc);
    rig_until(&rig, 5000, first->ups > 70);
    const char *at;
    assert_int_equal(cluster_name_clash(first->cluster, &at), NAME_CONTESTED);
}

static void a_link_that_is_taken_once_is_no_contest(void **state) /* D-2901 */
{
    (void)state;
    const char *at;
    struct rig_node *svc = start_service("svc@127.0.0.1"), *gone = start_twin(), *next = start_twin();
    rig_connect(&rig, gone, svc);
    cluster_remove_peer(gone->cluster, slice_str(svc->id.name));
    rig_add_peer(next, svc);
    rig_until(&rig, 5000, cluster_name_clash(next->cluster, &at) == NAME_TAKEN);
    rig_connect(&rig, next, start_service("a@127.0.0.1"));
    skipped_us += UINT64_C(11000000);
    rig_until(&rig, 5000, rig_link(next, svc));
    assert_int_equal(cluster_name_clash(next->cluster, &at), NAME_OURS);
}

static void a_tie_is_broken_only_once(void **state) /* D-2901 */
{
    (void)state;
    const char *at;
    struct rig_node *svc = start_service("svc@127.0.0.1"), *owner = start_twin(), *next = start_twin();
    rig_connect(&rig, owner, svc);
    skipped_us += UINT64_C(20000000);
    rig_connect(&rig, next, start_service("a@127.0.0.1"));
    skipped_us += UINT64_C(11000000);
    rig_add_peer(next, svc);
    rig_until(&rig, 5000, cluster_name_clash(next->cluster, &at) == NAME_TAKEN || owner->downs > 1);
    assert_int_equal(owner->downs, 1);
    assert_non_null(rig_link(owner, svc));
}

/* A node that is dialled at once is expected again, which cluster_want() tells. */
static void a_twin_that_gives_way_keeps_its_backoff(void **state) /* D-2901 */
{
    (void)state;
    const char *at;
    const struct slice web = SLICE_LIT("web@127.0.0.1");
    struct rig_node *svc = start_service("svc@127.0.0.1"), *twin = start_twin();
    rig_connect(&rig, start_twin(), svc);
    rig_add_peer(twin, rig_start(&rig, web.ptr, "another cookie"));
    rig_until(&rig, 5000, !cluster_want(twin->cluster, web, false));
    cluster_dial_now(twin->cluster, web);
    assert_true(cluster_want(twin->cluster, web, false));

    rig_until(&rig, 5000, !cluster_want(twin->cluster, web, false));
    rig_add_peer(twin, svc);
    rig_until(&rig, 5000, cluster_name_clash(twin->cluster, &at) == NAME_TAKEN);
    cluster_dial_now(twin->cluster, web);
    assert_false(cluster_want(twin->cluster, web, false));
}

static void a_stranger_with_a_borrowed_name_takes_nothing_down(void **state) /* D-04 */
{
    (void)state;
    struct raw stranger;
    struct node_identity liar;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    identity(&liar, "a@127.0.0.1", "guess");
    raw_handshake(&rig, &stranger, b, &liar);
    assert_true(stranger.alive_asked);
    assert_int_equal(stranger.last, HS_FAILED);
    rig_run(&rig, 20);
    assert_int_equal(b->downs, 0);
    assert_non_null(rig_link(b, a));
    raw_end(&stranger);
    node_identity_fini(&liar);
}

/* A stranger claims the peer's name again and again and says nothing more: our own attempt waits, but not for ever. */
static void a_stranger_with_a_borrowed_name_keeps_nobody_apart(void **state) /* D-02 */
{
    (void)state;
    struct raw stranger;
    struct node_identity liar;
    struct rig_node *a = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, a, "a@127.0.0.1", "secret");
    o.handshake_timeout_s = 1;
    rig_start_with(a, &o);
    struct rig_node *b = rig_start(&rig, "b@127.0.0.1", "secret");
    identity(&liar, "b@127.0.0.1", "guess");
    raw_begin(&stranger, a, &liar);
    raw_turn(&stranger);
    rig_run(&rig, 20);
    rig_add_peer(a, b);
    rig_run(&rig, 100);
    assert_null(rig_link(a, b)); /* it might have been b */
    for (int i = 0; i < 40 && !rig_link(a, b); i++) {
        struct raw next;
        raw_begin(&next, a, &liar);
        raw_turn(&next);
        rig_run(&rig, 50);
        raw_end(&stranger);
        stranger = next;
    }
    assert_non_null(rig_link(a, b));
    raw_end(&stranger);
    node_identity_fini(&liar);
}

/* The other end of a node's dialling: a plain listening socket that accepts as `self`. */
static int raw_listen(uint16_t *port)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(a);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&a, len) | listen(fd, 5), 0);
    getsockname(fd, (struct sockaddr *)&a, &len);
    *port = ntohs(a.sin_port);
    return fd;
}

/* x has both connections in progress, ours answered with ok and its own, and finishes them one after the other. x > a:
 * the one that x began stays. */
static void of_two_proved_connections_that_of_the_greater_name_stays(void **state) /* D-03 */
{
    (void)state;
    struct raw in = {.last = HS_MORE}, out;
    struct node_identity x;
    struct err e;
    char peer[64];
    uint16_t port;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret");
    identity(&x, "x@127.0.0.1", "secret");
    int server = raw_listen(&port);
    snprintf(peer, sizeof(peer), "x@127.0.0.1:%u", port);
    assert_int_equal(cluster_add_peer(a->cluster, slice_str(peer)), BG_OK);
    rig_until(&rig, 1000, (in.fd = accept4(server, NULL, NULL, SOCK_NONBLOCK)) >= 0);
    buf_init(&in.out, 4096);
    dist_handshake_init(&in.h, HS_ACCEPTING, HS_HEAD_TCP, &x, SLICE_NONE, &in.out);
    rig_until(&rig, 1000, (raw_turn(&in), in.last == HS_NAMED));
    raw_begin(&out, a, &x);
    rig_until(&rig, 1000, (raw_turn(&out), out.h.step == HS_WAIT_ACK)); /* its reply is not sent yet */
    in.last = dist_handshake_status(&in.h, HS_STATUS_OK, &in.out, &e);
    rig_until(&rig, 1000, (raw_turn(&in), in.last == HS_DONE));
    raw_turn(&in); /* the ack */
    rig_until(&rig, 1000, a->ups == 1);
    struct dist_link_stats st;
    dist_link_stats(a->last_link, &st);
    assert_true(st.outgoing);
    rig_until(&rig, 1000, (raw_turn(&out), out.last == HS_DONE));
    assert_int_equal(a->ups, 2);
    assert_int_equal(a->downs, 1);
    dist_link_stats(a->last_link, &st);
    assert_false(st.outgoing);
    rig_until(&rig, 1000, fd_closed(in.fd));
    close(server);
    raw_end(&in);
    raw_end(&out);
    rig_until(&rig, 1000, a->downs == 2);
    node_identity_fini(&x);
}

static void a_node_that_is_no_peer_any_more_is_not_looked_for(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    cluster_remove_peer(a->cluster, SLICE_LIT("b@127.0.0.1"));
    cluster_remove_peer(a->cluster, SLICE_LIT("nobody@127.0.0.1"));
    rig_run(&rig, 100);
    assert_int_equal(a->downs, 0); /* what is up stays */
    uint16_t port = cluster_port(b->cluster);
    rig_stop(&rig, b);
    rig_until(&rig, 1000, a->downs == 1);
    struct cluster_options o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.listen_port = port;
    rig_start_with(b, &o);
    rig_run(&rig, 500);
    assert_int_equal(a->ups, 1);
    rig_add_peer(a, b); /* and again: an attempt is under way when it is removed */
    cluster_remove_peer(a->cluster, SLICE_LIT("b@127.0.0.1"));
    rig_run(&rig, 300);
    assert_int_equal(a->ups, 1);
    rig_add_peer(a, b);
    rig_until(&rig, 2000, a->ups == 2);
}

static unsigned attempts_failed;

static void count_failed(void *ctx, struct slice node, uint64_t began_us)
{
    (void)ctx, (void)node, (void)began_us;
    attempts_failed++;
}

/* The pause between attempts grows to minutes here; a call that has no other node does not wait for it. */
static void a_call_brings_the_next_attempt_forward(void **state)
{
    (void)state;
    struct rig_node *a = rig_new_node(&rig), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    struct cluster_options o = rig_options(&rig, a, "a@127.0.0.1", "secret");
    o.reconnect_max_ms = 600000;
    o.events.unreachable = count_failed;
    rig_start_with(a, &o);
    uint16_t port = cluster_port(b->cluster);
    rig_connect(&rig, a, b);
    assert_true(cluster_want(a->cluster, SLICE_LIT("b@127.0.0.1"), true));
    rig_stop(&rig, b);
    rig_until(&rig, 1000, a->downs == 1);
    attempts_failed = 0;
    rig_until(&rig, 5000, attempts_failed == 6); /* the next is 640 to 1280 ms away */
    assert_false(cluster_want(a->cluster, SLICE_LIT("b@127.0.0.1"), false)); /* it has others: no hurry, no wait */
    o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.listen_port = port;
    rig_start_with(b, &o);
    cluster_want(a->cluster, SLICE_LIT("b@127.0.0.1"), true);
    assert_in_range(timers_next(&rig.timers), 0, clock_now_us() + o.reconnect_min_ms * UINT64_C(1000));
    rig_until(&rig, 2000, a->ups == 2);
}

/* What no connection can be made to is no peer, and nothing to wait for. */
static void names_that_cannot_be_called_are_not_looked_for(void **state)
{
    static const char *const names[] = {"a@127.0.0.1", "b@127.0.0.1:4711", "nobody", "@", ""};
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"); /* without epmd */
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_false(cluster_want(a->cluster, slice_str(names[i]), true));
    assert_int_equal(rig.timers.count, 0);
    /* A node without a port is not waited for either, but it is reached once there is a default port (N-044). */
    struct rig_node *b = rig_start(&rig, "b@127.0.0.1", "secret");
    assert_false(cluster_want(a->cluster, SLICE_LIT("b@127.0.0.1"), true));
    cluster_set_default_port(a->cluster, cluster_port(b->cluster));
    rig_until(&rig, 5000, a->ups == 1);
}

/* At night one line a minute can be read; one for each attempt cannot. */
static void a_peer_that_refuses_is_mentioned_once_however_long_the_reason(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    b->id.flags = 0; /* so old that the list of what it lacks is long */
    log_catch(LOG_WARNING);
    rig_add_peer(a, b);
    rig_until(&rig, 5000, a->metrics.value[METRIC_LINK_HANDSHAKES_REFUSED] >= 4);
    const char *first = strstr(log_caught(), "cannot connect");
    assert_non_null(first);
    assert_non_null(strstr(first, "lacks EXTENDED_REFERENCES"));
    assert_null(strstr(first + 1, "cannot connect"));
}

/* A firewall that drops packets: nothing refuses, nothing answers. Here a listener whose queue is full. */
static void an_address_that_never_answers_is_given_up_and_said(void **state)
{
    (void)state;
    struct rig_node *a = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, a, "a@127.0.0.1", "secret");
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(to);
    char peer[64];
    int fd[4];
    o.handshake_timeout_s = 1;
    rig_start_with(a, &o);
    for (size_t i = 0; i < ARRAY_SIZE(fd); i++)
        fd[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(fd[0], (struct sockaddr *)&to, len), 0);
    assert_int_equal(listen(fd[0], 0), 0);
    assert_int_equal(getsockname(fd[0], (struct sockaddr *)&to, &len), 0);
    for (size_t i = 1; i < ARRAY_SIZE(fd); i++)
        (void)connect(fd[i], (struct sockaddr *)&to, len); /* one is taken, the others wait */
    snprintf(peer, sizeof(peer), "x@127.0.0.1:%u", ntohs(to.sin_port));
    log_catch(LOG_WARNING);
    assert_int_equal(cluster_add_peer(a->cluster, slice_str(peer)), BG_OK);
    rig_until(&rig, 5000, poll(&(struct pollfd){.fd = log_pipe[0], .events = POLLIN}, 1, 0) == 1);
    assert_non_null(strstr(log_caught(), "its address does not answer in time"));
    for (size_t i = 0; i < ARRAY_SIZE(fd); i++)
        close(fd[i]);
}

/* Not a node that is away: it was not called. */
static void a_lack_of_file_descriptors_is_called_so(void **state)
{
    (void)state;
    struct rlimit was;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret");
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &was), 0);
    log_catch(LOG_WARNING);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){1, was.rlim_max}), 0); /* poll() wants one */
    assert_int_equal(cluster_add_peer(a->cluster, SLICE_LIT("x@127.0.0.1:1")), BG_OK);
    rig_until(&rig, 1000, poll(&(struct pollfd){.fd = log_pipe[0], .events = POLLIN}, 1, 0) == 1);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &was), 0);
    assert_non_null(strstr(log_caught(), "reason=\"no file descriptor is free\" hint=\"raise LimitNOFILE"));
}

static void a_link_that_was_silent_too_long_is_told_with_the_option(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    log_catch(LOG_WARNING);
    dist_link_close(rig_link(a, b), "net_tick_timeout");
    rig_until(&rig, 1000, a->downs == 1);
    const char *told = strstr(log_caught(), "reason=\"net_tick_timeout\"");
    assert_non_null(told);
    assert_non_null(strstr(told, "node.tick_interval_s"));
}

static void a_link_is_made_again_when_the_peer_is_back(void **state) /* D-08 */
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    uint16_t port = cluster_port(b->cluster);
    uint32_t creation = b->id.creation;
    rig_stop(&rig, b);
    rig_until(&rig, 1000, a->downs == 1);
    rig_run(&rig, 300); /* some attempts fail */
    assert_int_equal(a->ups, 1);
    struct cluster_options o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.listen_port = port;
    rig_start_with(b, &o);
    rig_until(&rig, 1000, rig_link(a, b));
    assert_int_equal(dist_link_creation(rig_link(a, b)), b->id.creation);
    assert_int_not_equal(b->id.creation, creation);
}

static void an_accepted_link_of_a_peer_counts(void **state)
{
    (void)state;
    struct node_identity x;
    struct raw w;
    struct rig_node *b = rig_start(&rig, "b@127.0.0.1", "secret");
    identity(&x, "x@127.0.0.1", "secret");
    /* Nothing listens where x is said to be. */
    assert_int_equal(cluster_add_peer(b->cluster, SLICE_LIT("x@127.0.0.1:9")), BG_OK);
    rig_run(&rig, 100);
    raw_handshake(&rig, &w, b, &x);
    assert_int_equal(w.last, HS_DONE);
    rig_run(&rig, 300);
    assert_int_equal(b->ups, 1);
    assert_int_equal(b->downs, 0);
    raw_end(&w);
    rig_until(&rig, 1000, b->downs == 1);
    node_identity_fini(&x);
}

static void never_told(void *ctx)
{
    (void)ctx;
    fail_msg("the first caller of cluster_stop() was told");
}

static void run_no_timers(uv_timer_t *t)
{
    (void)t;
}

static void stopping_sends_what_was_queued(void **state) /* D-17 */
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    rig_connect(&rig, a, b);
    static char block[100000];
    memset(block, 'x', sizeof(block) - 1);
    for (int i = 0; i < 100; i++)
        assert_int_equal(rig_send(rig_link(a, b), block), BG_OK);
    uv_timer_start(&rig.wake, run_no_timers, 1, 2); /* Under valgrind, sending can outlast the time to drain. */
    cluster_stop(a->cluster, never_told, NULL);
    assert_int_equal(a->downs, 1);
    cluster_stop(a->cluster, rig_stopped, a); /* impatient */
    assert_int_equal(a->downs, 1);
    rig_until(&rig, 3000, a->stopped);
    rig_until(&rig, 1000, b->downs == 1);
    assert_int_equal(b->packets, 100);
    assert_int_equal(b->packet_bytes, 100u * sizeof(block));
}

static void echo(struct rig_node *n, struct dist_link *l, struct slice packet)
{
    (void)n;
    struct buf *out = dist_link_begin(l, LINK_PROTOCOL);
    assert_non_null(out);
    buf_add(out, packet.ptr + 1, packet.len - 1);
    assert_int_equal(dist_link_commit(l), BG_OK);
}

static void packets_may_be_answered_inside_the_callback(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret"), *b = rig_start(&rig, "b@127.0.0.1", "secret");
    b->on_packet = echo;
    rig_connect(&rig, a, b);
    for (int i = 0; i < 5000; i++)
        assert_int_equal(rig_send(rig_link(a, b), "0123456789"), BG_OK);
    rig_until(&rig, 2000, a->packets == 5000);
    assert_int_equal(a->packet_sum, b->packet_sum);
}

static void peers_with_impossible_names_are_refused(void **state)
{
    (void)state;
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret");
    static const char *const bad[] = {"",        "x",
                                      "x@",      "@y",
                                      "x@y",     "x@y:",
                                      "x@y:0",   "x@y:70000",
                                      "x@y:1a",  "a@127.0.0.1:4",
                                      "x y@z:4", "x@y:99999999999"};
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        if (cluster_add_peer(a->cluster, slice_str(bad[i])) != BG_EINVAL)
            fail_msg("accepted \"%s\"", bad[i]);
    assert_int_equal(cluster_add_peer(a->cluster, SLICE_LIT("x@127.0.0.1:9")), BG_OK);
    assert_int_equal(cluster_add_peer(a->cluster, SLICE_LIT("x@127.0.0.1:9")), BG_OK);
}

static void a_taken_port_is_an_error_with_a_text(void **state)
{
    (void)state;
    struct err e = {0};
    struct rig_node *a = rig_start(&rig, "a@127.0.0.1", "secret");
    struct rig_node *b = rig_new_node(&rig);
    struct cluster_options o = rig_options(&rig, b, "b@127.0.0.1", "secret");
    o.listen_port = cluster_port(a->cluster);
    assert_null(cluster_new(&o, &e));
    assert_non_null(strstr(e.text, "in use"));
    o.listen_address = "nonsense";
    assert_null(cluster_new(&o, &e));
    assert_int_equal(e.code, BG_EINVAL);
    o.listen_address = NULL; /* any: IPv6 and IPv4 in one */
    o.listen_port = 0;
    rig_start_with(b, &o);
    int fd = raw_connect(b);
    close(fd);
}

static void ipv6_is_listened_on(void **state) /* D-07 */
{
    (void)state;
    static const char *const address[] = {"::1", NULL};
    for (size_t i = 0; i < ARRAY_SIZE(address); i++) {
        struct rig r;
        struct raw w = {.last = HS_MORE};
        struct node_identity x;
        rig_init(&r);
        struct rig_node *b = rig_new_node(&r);
        struct cluster_options o = rig_options(&r, b, "b@host", "secret");
        o.listen_address = address[i];
        rig_start_with(b, &o);
        struct sockaddr_in6 a = {
            .sin6_family = AF_INET6, .sin6_port = htons(cluster_port(b->cluster)), .sin6_addr = IN6ADDR_LOOPBACK_INIT};
        identity(&x, "x@host", "secret");
        w.fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_int_equal(connect(w.fd, (struct sockaddr *)&a, sizeof(a)), 0);
        fcntl(w.fd, F_SETFL, O_NONBLOCK);
        buf_init(&w.out, 4096);
        dist_handshake_init(&w.h, HS_DIALLING, HS_HEAD_TCP, &x, SLICE_LIT("b@host"), &w.out);
        rig_until(&r, 2000, (raw_turn(&w), w.last != HS_MORE));
        assert_int_equal(w.last, HS_DONE);
        struct dist_link_stats st;
        dist_link_stats(cluster_link(b->cluster, SLICE_LIT("x@host")), &st);
        assert_memory_equal(st.address, "[::1]:", 6);
        raw_end(&w);
        rig_until(&r, 1000, b->downs == 1);
        node_identity_fini(&x);
        rig_fini(&r);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(two_nodes_connect_and_exchange_packets),
        RIG_TEST(a_closed_link_is_not_found_any_more),
        RIG_TEST(both_sides_connecting_at_once_end_with_one_link),
        RIG_TEST(a_connection_that_its_node_gives_up_is_no_warning),
        RIG_TEST(a_wrong_cookie_connects_nobody),
        RIG_TEST(idle_connections_disturb_nobody),
        RIG_TEST(handshakes_in_progress_are_bounded_and_newcomers_win),
        RIG_TEST(garbage_on_the_port_is_closed_at_once),
        RIG_TEST(a_node_that_came_back_replaces_its_old_link),
        RIG_TEST(another_gateway_of_our_name_is_noticed),
        RIG_TEST(of_two_owners_the_one_that_has_waited_gives_way),
        RIG_TEST(an_owner_that_has_never_waited_keeps_its_name),
        RIG_TEST(a_link_that_is_taken_once_is_no_contest),
        RIG_TEST(a_tie_is_broken_only_once),
        RIG_TEST(a_twin_that_gives_way_keeps_its_backoff),
        RIG_TEST(a_stranger_with_a_borrowed_name_takes_nothing_down),
        RIG_TEST(a_stranger_with_a_borrowed_name_keeps_nobody_apart),
        RIG_TEST(of_two_proved_connections_that_of_the_greater_name_stays),
        RIG_TEST(a_node_that_is_no_peer_any_more_is_not_looked_for),
        RIG_TEST(a_peer_that_refuses_is_mentioned_once_however_long_the_reason),
        RIG_TEST(an_address_that_never_answers_is_given_up_and_said),
        RIG_TEST(a_lack_of_file_descriptors_is_called_so),
        RIG_TEST(a_link_that_was_silent_too_long_is_told_with_the_option),
        RIG_TEST(a_link_is_made_again_when_the_peer_is_back),
        RIG_TEST(an_accepted_link_of_a_peer_counts),
        RIG_TEST(stopping_sends_what_was_queued),
        RIG_TEST(packets_may_be_answered_inside_the_callback),
        RIG_TEST(a_call_brings_the_next_attempt_forward),
        RIG_TEST(names_that_cannot_be_called_are_not_looked_for),
        RIG_TEST(peers_with_impossible_names_are_refused),
        RIG_TEST(a_taken_port_is_an_error_with_a_text),
        cmocka_unit_test(ipv6_is_listened_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
