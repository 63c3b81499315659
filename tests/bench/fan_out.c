/*
 * fan_out.c: what one broadcast, and one message to a relay group, costs for each client that gets it, beside a bare
 * write() of such a frame to as many sockets. The edge runs here, in this process; another process has the clients
 * and reads.
 *
 * Usage: fan_out [MEMBERS...]. Each round sends one message and writes once to all; the medians are compared. Of a long
 * relay message the members share the payload.
 */
#include "edge_harness.h"
#include "edge/topics/topics.h"
#include "edge/topics/fanout.h"

#include <signal.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>

enum { ROUNDS = 31, MEMBERS_MAX = 20000, TURN_LIMIT_US = 5000, LONG = 4000 };

static const char short_payload[] = "{\"text\":\"The quick brown fox jumps over the lazy dog\",\"from\":\"somebody\",\"n\":123456}";
static char long_payload[LONG + 1];
static const char *payload = short_payload;
static int bare[MEMBERS_MAX];

static double cpu_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static void die(const char *what)
{
    fprintf(stderr, "fan_out: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* ---- the clients, in their own process ------------------------------------------------------------------ */

static int connect_to(unsigned port, unsigned i)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    struct sockaddr_in from = {.sin_family = AF_INET};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    from.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1 + i % 8);
    int fd = socket(AF_INET, SOCK_STREAM, 0), one = 1;
    setsockopt(fd, IPPROTO_IP, 24 /* IP_BIND_ADDRESS_NO_PORT */, &one, sizeof(one));
    if (fd < 0 || bind(fd, (struct sockaddr *)&from, sizeof(from)) != 0 || connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0)
        die("connect");
    return fd;
}

static void ask(int fd, const void *text, size_t len)
{
    char answer[1024];
    if (write(fd, text, len) != (ssize_t)len || read(fd, answer, sizeof(answer)) <= 0)
        die("the edge does not answer");
}

static void join_room(int fd)
{
    static const char upgrade[] =
        "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    static const char join[] = "[\"1\",\"1\",\"room:a\",\"phx_join\",{}]";
    uint8_t frame[sizeof(join) + 14];
    ask(fd, upgrade, sizeof(upgrade) - 1);
    ask(fd, frame, frame_make(frame, 0x81, join, sizeof(join) - 1));
}

static void read_all(int epoll)
{
    struct epoll_event ev[256];
    static char sink[65536];
    for (int n; (n = epoll_wait(epoll, ev, 256, -1)) > 0 || errno == EINTR;)
        for (int i = 0; i < n; i++)
            if (read(ev[i].data.fd, sink, sizeof(sink)) <= 0)
                return; /* the other process has ended */
}

static void be_clients(unsigned edge_port, unsigned bare_port, unsigned members)
{
    int epoll = epoll_create1(0);
    for (unsigned i = 0; i < 2 * members; i++) {
        bool joins = i % 2 == 0;
        int fd = connect_to(joins ? edge_port : bare_port, i);
        struct epoll_event ev = {.events = EPOLLIN, .data.fd = fd};
        if (joins)
            join_room(fd);
        epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &ev);
    }
    read_all(epoll);
    _exit(0);
}

/* ---- the two ways --------------------------------------------------------------------------------------- */

static int bare_listener(unsigned *port)
{
    struct sockaddr_in at = {.sin_family = AF_INET};
    socklen_t len = sizeof(at);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&at, sizeof(at)) != 0 || listen(fd, 4096) != 0 ||
        getsockname(fd, (struct sockaddr *)&at, &len) != 0)
        die("listen");
    *port = ntohs(at.sin_port);
    return fd;
}

static void accept_all(struct rig *r, int listener, unsigned members)
{
    int one = 1;
    for (unsigned n = 0; n < members || r->metrics.value[METRIC_CHANNEL_JOINED] < members;) {
        rig_turn(r);
        int fd = n < members ? accept(listener, NULL, NULL) : -1;
        if (fd < 0)
            continue;
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
        bare[n++] = fd;
    }
}

static int broadcast(struct rig *r)
{
    return topics_broadcast(edge_topics(r->edge), SLICE_LIT("room:a"), SLICE_LIT("message"), slice_str(payload), false);
}

/* All are in one relay group, too: each gets its messages with the join_ref of his own channel. */
static struct audience group;
static struct member places[MEMBERS_MAX];

static void join_group(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                       struct slice topic, struct slice join_assigns)
{
    (void)ctx;
    (void)config;
    (void)who;
    (void)topic;
    (void)join_assigns;
    audience_join(&group, &places[group.count], channel);
}

static void leave_group(void)
{
    while (group.count > 0)
        audience_leave(&places[group.count - 1]);
    audience_fini(&group);
}

static int relay(struct rig *r)
{
    struct message *m =
        message_new(edge_fanout(r->edge), MESSAGE_PUSH, SLICE_NONE, SLICE_NONE, slice_str(payload));
    int rc = m ? audience_send(&group, m) : BG_ENOMEM;
    message_unref(m);
    return rc;
}

/* One message for everybody; *longest_us: the CPU time of the longest turn. Returns that of all. */
static double send_all(struct rig *r, int (*send_one)(struct rig *r), unsigned members, double *longest_us)
{
    uint64_t until = r->metrics.value[METRIC_CLIENT_FRAMES_OUT] + members;
    double before = cpu_us();
    if (send_one(r) != BG_OK)
        die("send");
    while (r->metrics.value[METRIC_CLIENT_FRAMES_OUT] < until) {
        double begun = cpu_us();
        rig_turn(r);
        double took = cpu_us() - begun;
        *longest_us = took > *longest_us ? took : *longest_us;
    }
    return cpu_us() - before;
}

static double write_all(unsigned members)
{
    char frame[LONG + 100] = "\x81\x7e";
    int n = snprintf(frame + 4, sizeof(frame) - 4, "[null,null,\"room:a\",\"message\",%s]", payload);
    put_be16((uint8_t *)frame + 2, (uint16_t)n);
    double before = cpu_us();
    for (unsigned i = 0; i < members; i++)
        if (write(bare[i], frame, (size_t)n + 4) < 0)
            die("write");
    return cpu_us() - before;
}

static int by_size(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double median(double *list)
{
    qsort(list, ROUNDS, sizeof(*list), by_size);
    return list[ROUNDS / 2];
}

static void compare(struct rig *r, const char *what, int (*send_one)(struct rig *r), unsigned members)
{
    double ours[ROUNDS], theirs[ROUNDS], ratio[ROUNDS];
    double longest = 0;
    for (int i = 0; i < ROUNDS; i++) {
        theirs[i] = write_all(members) / members;
        ours[i] = send_all(r, send_one, members, &longest) / members;
        ratio[i] = ours[i] / theirs[i];
    }
    double times = median(ratio);
    printf("%s to %5u clients: %.2f us each, a bare write %.2f us: %.2f times (budget 1.25, %s), longest turn %.1f ms "
           "(budget 5, %s)\n", what, members, median(ours), median(theirs), times, times <= 1.25 ? "met" : "missed",
           longest / 1000, longest <= TURN_LIMIT_US ? "met" : "missed");
}

static void run(unsigned members)
{
    static const struct channel_watch watch = {.joined = join_group};
    static struct rig r;
    unsigned port;
    int listener = bare_listener(&port);
    rig_init(&r);
    r.channels[0].broadcasts = true;
    r.socket.timeout_ms = 0; /* the clients send no heartbeats */
    for (enum limit which = 0; which < LIMIT_COUNT; which++)
        if (r.limits.value[which] && which != LIMIT_HEAD_BYTES && which != LIMIT_HEADERS)
            r.limits.value[which] = 1000000;
    limit_ready(&r.limits);
    rig_start(&r);
    audience_init(&group, edge_fanout(r.edge));
    edge_watch_channels(r.edge, &watch);
    pid_t clients = fork();
    if (clients == 0)
        be_clients(edge_port(r.edge, 0), port, members);
    accept_all(&r, listener, members);
    compare(&r, "broadcast", broadcast, members);
    compare(&r, "relay message", relay, members);
    payload = long_payload;
    compare(&r, "long relay message", relay, members);
    payload = short_payload;
    leave_group();
    kill(clients, SIGKILL);
    waitpid(clients, NULL, 0);
    for (unsigned i = 0; i < members; i++)
        close(bare[i]);
    close(listener);
    rig_stop(&r);
}

/* Returns for how many clients there are files: each takes two. */
static unsigned raise_files(void)
{
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    rlim_t most = (files.rlim_cur - 100) / 2;
    return most < MEMBERS_MAX ? (unsigned)most : MEMBERS_MAX;
}

int main(int argc, char **argv)
{
    static const char *const usual[] = {"", "1000", "10000"};
    unsigned most = raise_files();
    memset(long_payload, 'x', LONG);
    long_payload[0] = long_payload[LONG - 1] = '"';
    signal(SIGPIPE, SIG_IGN);
    log_set_level(LOG_ERROR);
    for (int i = 1; i < (argc > 1 ? argc : 3); i++) {
        unsigned members = (unsigned)atoi(argc > 1 ? argv[i] : usual[i]);
        if (members == 0)
            die("a number of clients is wrong");
        run(members < most ? members : most);
    }
    return 0;
}
